//! Follows each request from its connection to the gateway and back, and checks every step.
//!
//! - The gateway answers each request once, by its deadline, and in order unless only reads meet.
//! - The bytes of a reply are the gateway's answer to that very request. So merging, splitting and
//!   the order of replies are invisible to the client.
//! - A request that has not reached the gateway gets an error, which must have a reason.
//!
//! The history then takes the gateway's answer, with the times at which the client saw the bytes.

use super::{Awaited, Link, Purpose, Role};
use crate::kv::reply::Reply;
use crate::node::simulated::{Submitted, to_reply};
use crate::server::gateway::answer::{Answer, Answered};
use crate::server::gateway::request::RequestKind;
use crate::server::gateway::{ClientId, Slot};
use crate::sim::base::{CheckResult, Feature, HostId, Violation, ensure, id_of};
use crate::sim::check::Origin;
use crate::sim::workload::{Outcome, client_of};
use crate::sim::world::World;
use crate::sim::world::links::Leaving;

/// An answer may arrive this long after its deadline: only the next tick notices the deadline, and
/// the applier may wake up late.
const GRACE_TICKS: u64 = 4;

const IS_ANSWERED: &str = "Every request is answered";
const IS_OWN_REPLY: &str = "A reply is the answer to its request";

impl Link {
    /// The request as the checkers know it.
    pub(in crate::sim::world) fn origin_of(&self, purpose: &Purpose) -> Option<Origin> {
        match (purpose, &self.role) {
            (Purpose::Operation(_, position), Role::Client(id)) => Some((*id, *position)),
            (Purpose::Wait(.., Some(number)), _) => Some((client_of(*number), Slot(0))),
            _ => None,
        }
    }

    /// The wait in `slot` has ended with this answer.
    pub(in crate::sim::world) fn finish_wait(&mut self, answer: Answer) {
        let is_wait = |it: &&mut Awaited| matches!(it.purpose, Purpose::Wait(..));
        let wait = self.awaited.iter_mut().find(is_wait).expect("the link has a wait");
        wait.submitted = Some((Slot(u64::MAX), None));
        wait.answer = Some(answer);
    }
}

impl World {
    /// The connection has parsed `count` more requests, and these go to the gateway.
    pub(in crate::sim::world) fn follow_requests(
        &mut self,
        (host, client): (HostId, ClientId),
        count: u64,
        submitted: Vec<Submitted>,
    ) {
        let number = self.link_at(host, client).expect("a link outlasts its connection");
        let process = self.hosts[usize::from(host)].running();
        let link = self.links.all.get_mut(&number).expect("the link exists");
        link.parsed += count as usize;
        for Submitted { slot, request, later, merged } in submitted {
            let is_write = matches!(request.kind, RequestKind::Write(_));
            if request.kind == RequestKind::ReadIndex {
                link.start_slots.insert(slot, process.ticks);
                continue;
            }
            link.in_gateway.insert(slot, (process.ticks, is_write));
            let Some(first) = later.map(|later| link.parsed - 1 - later) else { continue };
            for position in 0..=merged {
                let part = (merged > 0 && !is_write).then_some(position);
                link.awaited[first + position].submitted = Some((slot, part));
            }
            if let Some(origin) = link.origin_of(&link.awaited[first].purpose) {
                process.origins.insert((client, slot), origin);
                link.unproven.push(origin);
            }
            if merged > 0 {
                self.coverage.exercise(Feature::Merging);
            }
        }
    }

    /// An answer of the gateway is about to reach its connection.
    pub(in crate::sim::world) fn follow_answer(
        &mut self,
        host: HostId,
        it: &Answered,
    ) -> CheckResult {
        let Answered { client, slot, answer } = it;
        let Some(number) = self.link_at(host, *client) else { return Ok(()) };
        let is_scarce = self.process(host).memory.is_scarce();
        let link = self.link(number);
        if link.start_slots.remove(slot).is_some() {
            link.take_read_index(answer);
            return Ok(());
        }
        if let Role::Consumer(wait) = link.role
            && !link.in_gateway.contains_key(slot)
        {
            wait.into_iter().for_each(|wait| self.on_answer_for_wait(wait, answer));
            return Ok(());
        }
        if matches!(link.role, Role::Locker(_)) && !link.in_gateway.contains_key(slot) {
            return Ok(()); // the server has made this request for a waiter
        }
        let Some((_, is_write)) = link.in_gateway.remove(slot) else {
            return ensure(false, "A request is answered once", || format!("{it:?}"));
        };
        let mut earlier = link.in_gateway.range(..slot);
        let overtakes = answer.is_done() && earlier.any(|(_, earlier)| earlier.1 || is_write);
        ensure(
            !overtakes || link.has_ended(),
            "A connection's requests are executed in order",
            || format!("{it:?} overtook the answer to an earlier request"),
        )?;
        for awaited in &mut link.awaited {
            let Some((_, part)) = awaited.submitted.filter(|it| it.0 == *slot) else { continue };
            awaited.may_lose_view = is_scarce && matches!(answer, Answer::Deferred(_));
            awaited.answer =
                Some(match (part, answer.is_done().then(|| to_reply(answer.clone()))) {
                    (Some(at), Some(Reply::List(mut all))) => Answer::Done(all.swap_remove(at)),
                    (_, Some(reply)) => Answer::Done(reply),
                    (_, None) => answer.clone(),
                });
        }
        Ok(())
    }

    /// Call at each tick of `host`.
    pub(in crate::sim::world) fn check_links(&mut self, host: HostId) -> CheckResult {
        let process = self.hosts[usize::from(host)].running();
        let ticks = process.ticks;
        let is_server_idle = process.is_idle_for_clients();
        for number in process.links.values() {
            let link = self.links.all.get_mut(number).expect("the link exists");
            let arrivals = link.in_gateway.iter().map(|(slot, it)| (slot, &it.0));
            let oldest = arrivals.chain(&link.start_slots).map(|(it, at)| (ticks - at, *it)).max();
            if let Some((waited, slot)) = oldest.filter(|_| !link.has_ended()) {
                let is_in_time = waited <= self.plan.gateway.deadline_ticks + GRACE_TICKS;
                ensure(is_in_time, IS_ANSWERED, || {
                    format!(
                        "at {}, {slot:?} of {link:?} has waited for {waited} ticks",
                        id_of(host)
                    )
                })?;
            } else if is_server_idle && link.socket.lock().is_idle() {
                // Nothing is left that could make the server send anything.
                let is_waiting =
                    matches!(link.role, Role::Consumer(Some(_)) | Role::Locker(Some(_)));
                ensure(link.awaited.is_empty() || is_waiting, IS_ANSWERED, || {
                    format!("{} has forgotten {:?}", id_of(host), link.awaited)
                })?;
                link.check_nothing_is_missed(&process.state)?;
            }
        }
        Ok(())
    }

    /// Lets the client read the complete replies that have arrived.
    pub(super) fn read_replies(&mut self, number: u32) -> CheckResult {
        while let link = self.link(number)
            && !link.has_left()
            && let Some(length) = reply_length(&link.received)
        {
            let bytes: Vec<u8> = link.received.drain(..length).collect();
            let arrived_bytes = link.socket.lock().arrived_before(link.read_bytes);
            link.read_bytes += length as u64;
            let is_confirmation = bytes.starts_with(b">3\r\n$9\r\nsubscribe");
            if bytes[0] == b'>' && !is_confirmation {
                let feature = link.take_push(&bytes)?;
                feature.into_iter().for_each(|it| self.coverage.exercise(it));
            } else if let Some(awaited) = link.awaited.pop_front() {
                link.parsed = link.parsed.saturating_sub(1);
                self.take_reply(number, awaited, &bytes, arrived_bytes)?;
            } else {
                // Only the reason for closing the connection answers no request.
                let text = || format!("nothing was asked, and {} arrives", bytes.escape_ascii());
                ensure(bytes[0] == b'-', IS_OWN_REPLY, text)?;
            }
        }
        Ok(())
    }

    /// `arrived_bytes` of the input had reached the server when it began to send this reply.
    fn take_reply(
        &mut self,
        number: u32,
        awaited: Awaited,
        bytes: &[u8],
        arrived_bytes: u64,
    ) -> CheckResult {
        if bytes.starts_with(b"-TRYAGAIN the memory for clients") {
            self.check_refusal(self.links.all[&number].host)?;
        }
        let link = self.links.all.get_mut(&number).expect("the link exists");
        let outcome = link.judge(&awaited, bytes)?;
        if bytes[0] == b'-' {
            link.has_failed = true;
            link.database = None;
        }
        for later in link.awaited.iter().filter(|it| it.ends_at <= arrived_bytes) {
            if let (Outcome::Refused, Purpose::Operation(op_id, _)) = (&outcome, &later.purpose) {
                self.clients.history[*op_id].follows_refusal = true;
            }
        }
        let host = link.host;
        let origin = link.origin_of(&awaited.purpose);
        self.waits.deliveries.received.extend(origin);
        if matches!(link.role, Role::Consumer(_)) {
            // It had read its earlier replies before it sent this request.
            let awaited = link.awaited.iter().filter_map(|it| link.origin_of(&it.purpose));
            link.unproven = awaited.chain(origin).collect();
        }
        let is_success = bytes[0] != b'-';
        match awaited.purpose {
            Purpose::Operation(op_id, _) => {
                link.cache_result(&self.clients.history[op_id].asked, &outcome);
                self.finish_operation(host, op_id, outcome);
            }
            Purpose::Wait(..) if matches!(&outcome, Outcome::Done(it) if it.may_have_popped()) => {
                let earlier = std::mem::replace(&mut link.last_taken, origin);
                return self.check_pop_is_final(number, earlier);
            }
            Purpose::Lock(call) => return self.finish_lock_call(&call, bytes),
            Purpose::Login if !is_success => return self.leave_link(number, Leaving::Closes),
            Purpose::UserRead(key, since) if is_success => {
                self.finish_user_read(number, key, since)
            }
            Purpose::UserWrite => self.finish_user_write(is_success),
            Purpose::Tracking if is_success => link.cache = Some(Default::default()),
            Purpose::Listening if is_success => link.begin_listening(bytes),
            Purpose::Listening => return self.leave_link(number, Leaving::Closes),
            _ => {}
        }
        Ok(())
    }
}

impl Link {
    fn judge(&self, awaited: &Awaited, bytes: &[u8]) -> Result<Outcome, Violation> {
        let text = || format!("{} arrives for {awaited:?}", bytes.escape_ascii());
        let has_code = |code: &str| bytes[1..].starts_with(code.as_bytes());
        let is_checked = matches!(awaited.purpose, Purpose::Operation(..) | Purpose::Wait(..));
        // A server that replaces its state refuses the slow reads of the old state.
        if has_code("OOM this read") && awaited.may_lose_view {
            return Ok(Outcome::Rejected);
        }
        if is_checked && awaited.submitted.is_some() {
            let expected = awaited.answer.clone().map(|answer| match to_reply(answer) {
                Reply::Watched { .. } => Reply::Ok,
                reply => reply,
            });
            let mut encoded = Vec::new();
            expected.iter().for_each(|reply| self.protocol.encode_into(reply, &mut encoded));
            ensure(bytes == encoded, IS_OWN_REPLY, text)?;
            return Ok(awaited.answer.clone().expect("a reply is never empty").into());
        }
        if bytes[0] != b'-' {
            ensure(!is_checked, IS_OWN_REPLY, text)?;
            return Ok(Outcome::Done(Reply::Ok));
        }
        if ["TRYAGAIN", "NOLEADER", "CLUSTERDOWN"].into_iter().any(has_code) {
            return Ok(Outcome::Refused);
        }
        let is_too_new = ["cluster version", "DB index", "NOSCRIPT"]
            .iter()
            .any(|reason| String::from_utf8_lossy(bytes).contains(reason));
        let may_fail = matches!(self.role, Role::User(_) | Role::Listener(_))
            || matches!(awaited.purpose, Purpose::Lock(_)) && !has_code("ERR");
        ensure(is_too_new || self.has_failed || may_fail, "A valid request gets no error", text)?;
        Ok(Outcome::Rejected)
    }
}

/// The length of the reply at the start of `bytes`, if all of it is there.
fn reply_length(bytes: &[u8]) -> Option<usize> {
    let header = memchr::memchr(b'\n', bytes)? + 1;
    let count = || {
        let digits = str::from_utf8(&bytes[1..header - 2]).ok();
        usize::try_from(digits.and_then(|it| it.parse::<i64>().ok()).expect("a reply is RESP")).ok()
    };
    let items = match bytes[0] {
        b'$' | b'=' => {
            let length = header + count().map_or(0, |count| count + 2);
            return (length <= bytes.len()).then_some(length);
        }
        b'*' | b'~' | b'>' => count().unwrap_or(0),
        b'%' => 2 * count().unwrap_or(0),
        _ => 0,
    };
    (0..items).try_fold(header, |at, _| Some(at + reply_length(&bytes[at..])?))
}
