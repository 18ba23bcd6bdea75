use std::collections::VecDeque;

use super::*;
use crate::kv::cluster::{ClusterVersion, Control};
use crate::kv::reply::Reply;
use crate::kv::request::{RequestId, encoding};
use crate::raft::types::Command;
use crate::server::gateway::{Refusal, RequestKind};

/// One server's waiters and state machine. Submitted requests wait until the test runs them.
struct Harness {
    waiters: Waiters,
    machine: StateMachine,
    submitted: VecDeque<(ClientId, WaiterRequest)>,
    events: Vec<Event>,
    /// For each ended wait, the client and what it got.
    ended: Vec<String>,
    attempts: usize,
}

fn statement(line: &str) -> Statement {
    let mut words = line.split(' ');
    let name = words.next().expect("a name").as_bytes();
    let call = Call::new(name, words.map(Into::into).collect(), 1 << 20).expect("a call");
    Statement { database: Database::FIRST, action: Action::Call(call) }
}

fn render(outcome: &Reply) -> String {
    match outcome {
        Reply::Value(value) => String::from_utf8_lossy(value).into_owned(),
        Reply::Double(text) => String::from_utf8_lossy(text).into_owned(),
        Reply::Error(error) => error.resp_message(),
        Reply::List(_) | Reply::Keyed(_) => {
            outcome.children().iter().map(render).collect::<Vec<_>>().join(" ")
        }
        Reply::NullList => "null".to_owned(),
        other => format!("{other:?}"),
    }
}

impl Harness {
    /// Clients 1, 2, … are blocked in these commands.
    fn blocked_in(lines: &[&str]) -> Harness {
        let mut machine = StateMachine::default();
        let raise = Control::RaiseVersion(ClusterVersion::LATEST);
        machine.apply_next_control(0, &raise);
        let waiters = Default::default();
        let submitted = Default::default();
        let events = Default::default();
        let ended = Default::default();
        let mut harness = Harness { waiters, machine, submitted, events, ended, attempts: 0 };
        (1..).zip(lines).for_each(|(client, line)| harness.join(client, line));
        assert!(harness.settle().is_empty());
        assert_eq!(harness.waiters.blocked_count(), lines.len());
        assert_eq!(harness.machine.applied_index(), 1, "waiting adds nothing to the log");
        harness
    }

    fn join(&mut self, client: u64, line: &str) {
        let call = BlockingCall::of(&statement(line).action).expect("a blocking call");
        let call = call.announcing_consumer();
        let request = self.waiters.join(ClientId(client), Database::FIRST, call, 0);
        self.submitted.push_back((ClientId(client), request));
    }

    fn execute(&mut self, request: WaiterRequest) -> Answer {
        match request.encode(0, Default::default()).kind {
            RequestKind::Write(Command(mut command)) => {
                let index = self.machine.applied_index() + 1;
                let id = RequestId { server: 1, incarnation: 1, sequence: index };
                encoding::tag(&mut command, id, index);
                let body = encoding::decode_committed(index, &command);
                let applied =
                    self.machine.apply_body(index, 0, body, &mut self.events).expect("a request");
                Answer::Done(applied.reply.expect("a new request"))
            }
            RequestKind::Read(query) | RequestKind::StaleRead(query) => {
                self.machine.read_as_is(&query, 0, usize::MAX).into()
            }
            RequestKind::Wait { .. } | RequestKind::ReadIndex => unreachable!("no waiter sends it"),
        }
    }

    /// Executes one batch. `next` is the oldest submitted request, and the rest are other writes.
    fn batch(&mut self, lines: &[&str]) {
        let mut answers = Vec::new();
        for line in lines {
            if *line == "next" {
                let (client, request) = self.submitted.pop_front().expect("a request");
                answers.push((client, self.execute(request)));
            } else {
                self.execute(WaiterRequest { statement: statement(line), is_stale: false });
            }
            self.waiters.observe_locks(&self.machine.lock_results().collect::<Vec<_>>());
        }
        self.waiters.observe(&self.machine, &std::mem::take(&mut self.events), false);
        answers.into_iter().for_each(|(client, answer)| self.waiters.answered(client, answer));
        self.take_orders();
    }

    fn take_orders(&mut self) {
        self.waiters.check_invariants();
        for (client, order) in self.waiters.take_orders() {
            let result = match order {
                Order::Submit(request) => {
                    self.attempts +=
                        usize::from(matches!(request.statement.action, Action::Call(_)));
                    self.submitted.push_back((client, request));
                    continue;
                }
                Order::Block => continue,
                Order::Finish(Answer::Done(outcome)) => render(&outcome),
                Order::Finish(answer) => format!("{answer:?}"),
                Order::Dismiss(unhealthy) => unhealthy.name().to_owned(),
            };
            self.ended.push(format!("{}: {result}", client.0));
        }
    }

    /// Runs requests until there are none. Returns the waits that have ended since the last call.
    fn settle(&mut self) -> Vec<String> {
        self.take_orders();
        for _ in 0..100 {
            if self.submitted.is_empty() {
                return std::mem::take(&mut self.ended);
            }
            self.batch(&["next"]);
        }
        panic!("the waiters keep submitting");
    }

    fn after(&mut self, lines: &[&str]) -> Vec<String> {
        self.batch(lines);
        self.settle()
    }
}

#[test]
fn each_element_wakes_one_waiter_in_the_order_of_arrival() {
    let mut it = Harness::blocked_in(&["BLPOP q 0"; 5]);
    assert_eq!(it.after(&["RPUSH q a"]), ["1: q a"]);
    it.batch(&["RPUSH q b c d"]);
    assert_eq!(it.submitted.len(), 3, "a burst is served in one round");
    assert_eq!(it.settle(), ["2: q b", "3: q c", "4: q d"]);
    assert_eq!(it.attempts, 4);
}

#[test]
fn a_waiter_claims_only_the_key_and_the_count_that_it_will_pop() {
    let lines = ["BLMPOP 0 2 a b LEFT COUNT 9", "BLPOP b b 0", "BLPOP a 0", "BZPOPMIN b 0"];
    let mut it = Harness::blocked_in(&lines);
    assert_eq!(it.after(&["RPUSH b x", "RPUSH a y z"]), ["1: a y z", "2: b x"]);
    assert_eq!(it.attempts, 2);
}

#[test]
fn a_waiter_that_loses_to_another_server_keeps_its_place() {
    let mut it = Harness::blocked_in(&["BLPOP q 0"; 3]);
    it.batch(&["RPUSH q a b"]);
    it.batch(&["LPOP q 2", "next"]);
    assert_eq!(it.after(&["next", "RPUSH q c"]), ["1: q c"]);
    it.join(4, "BLPOP q 0");
    assert_eq!(it.after(&["next", "RPUSH q d e"]), ["2: q d", "3: q e"]);
}

#[test]
fn a_timeout_or_unblock_waits_for_the_attempt_in_flight() {
    let mut it = Harness::blocked_in(&["BLPOP q 1", "BLPOP q 0", "BLPOP q 1", "BLPOP q 1"]);
    it.batch(&["RPUSH q a b c"]);
    assert!(!it.waiters.tick(1000, Ok(())), "a timeout is never early");
    assert!(it.waiters.tick(1001, Ok(())) && it.waiters.unblock(ClientId(2), true));
    it.take_orders();
    assert_eq!(it.after(&["LPOP q"]), ["4: null", "1: q b", "2: q c", "3: null"]);
    assert!(it.waiters.is_empty() && !it.waiters.unblock(ClientId(2), true));
}

#[test]
fn null_is_the_answer_only_once_the_keys_are_known_to_have_been_empty() {
    let mut it = Harness::blocked_in(&[]);
    it.join(1, "BLPOP q 0.001");
    it.waiters.tick(5, Ok(()));
    it.batch(&["next"]);
    assert!(!it.submitted[0].1.is_stale, "the server may lag");
    assert_eq!(it.after(&["RPUSH q a"]), ["1: q a"]);

    // The element that client 2 has claimed stays in the list if its attempt is refused.
    it.batch(&["RPUSH q b"]);
    it.join(2, "BLPOP q 0");
    it.batch(&["next"]);
    it.submitted.clear();
    it.join(3, "BLPOP q 0.001");
    it.waiters.tick(5, Ok(()));
    assert_eq!(it.settle(), ["3: q b"]);
}

#[test]
fn the_element_of_a_failed_attempt_goes_to_the_next_in_line() {
    let mut it = Harness::blocked_in(&["BLPOP q 0", "BLPOP q 0", "BLPOP q 0", "BLPOP q 0"]);
    it.batch(&["RPUSH q a"]);
    for answer in [Some(Answer::Unknown), Some(Answer::Refused(Refusal::Stopping)), None] {
        let (client, _) = it.submitted.pop_front().expect("an attempt");
        match answer {
            Some(answer) => it.waiters.answered(client, answer),
            None => it.waiters.leave(client),
        }
        it.take_orders();
    }
    assert_eq!(it.settle(), ["1: Unknown", "2: stopping", "4: q a"]);
}

#[test]
fn a_key_of_another_type_fails_a_new_command_and_not_a_blocked_one() {
    let lines = ["BLPOP a b 0", "BLMPOP 0 2 a b LEFT", "BLMOVE c a LEFT LEFT 0"];
    let mut it = Harness::blocked_in(&lines);
    it.batch(&["RPUSH a x"]);
    assert!(it.after(&["LPOP a", "SADD a x"]).is_empty());
    assert_eq!(it.after(&["RPUSH b y z"]), ["1: b y", "2: b z"]);
    it.join(4, "BLPOP a 0");
    let ended = it.after(&["RPUSH c x"]);
    assert!(ended[0].starts_with("3: WRONGTYPE") && ended[1].starts_with("4: WRONGTYPE"));
}

#[test]
fn a_change_without_an_event_for_the_key_wakes_its_waiters() {
    for is_restored in [true, false] {
        let mut it = Harness::blocked_in(&["BLPOP q 0"]);
        it.execute(WaiterRequest { statement: statement("RPUSH q a"), is_stale: false });
        let mut gap = it.events.pop().expect("an event");
        gap.key = Default::default();
        gap.effect = crate::kv::store::Effect::Gap;
        it.waiters.observe(
            &it.machine,
            &Vec::from_iter((!is_restored).then_some(gap)),
            is_restored,
        );
        assert_eq!(it.settle(), ["1: q a"]);
    }
}

#[test]
fn an_unhealthy_server_dismisses_its_waiters_but_not_their_attempts() {
    let mut it = Harness::blocked_in(&["BLPOP q 0"; 2]);
    it.batch(&["RPUSH q a"]);
    assert!(it.waiters.tick(0, Err(Unhealthy::CutOff)));
    assert_eq!(it.settle(), ["2: cut-off", "1: q a"]);
}

#[test]
fn a_paused_pop_takes_nothing_until_it_is_resumed_or_dismissed() {
    let mut it = Harness::blocked_in(&["BLPOP q 0", "BLPOP q 0", "BLMOVE from to LEFT LEFT 0"]);
    it.waiters.pause_pops(Pause { plain: true, pipelined: false });
    assert_eq!(it.after(&["RPUSH q a", "RPUSH from b"]), ["3: b"]);
    it.waiters.pause_pops(Pause::default());
    assert_eq!(it.settle(), ["1: q a"]);

    it.waiters.pause_pops(Pause { plain: true, pipelined: false });
    assert!(it.after(&["RPUSH q c"]).is_empty());
    it.waiters.dismiss_paused(Unhealthy::Stopping);
    assert_eq!(it.settle(), ["2: stopping"]);
    assert_eq!(it.attempts, 2);
}

#[test]
fn pops_that_are_pipelined_behind_a_write_have_a_pause_of_their_own() {
    for (pipelined, served) in [(false, vec!["2: q a"]), (true, vec![])] {
        let mut it = Harness::blocked_in(&["BLPOP q 0"; 2]);
        it.waiters.mark_as_pipelined(ClientId(2));
        it.waiters.pause_pops(Pause { plain: true, pipelined });
        assert_eq!(it.after(&["RPUSH q a b"]), served);
    }
}

#[test]
fn a_stream_entry_wakes_every_reader_and_one_consumer_of_each_group() {
    let mut it = Harness::blocked_in(&["XREAD BLOCK 0 STREAMS t s 5 $"; 2]);
    it.batch(&["XGROUP CREATE s g $ MKSTREAM", "XGROUP CREATE s h $", "SADD t x"]);
    for (client, group) in [(3, "g"), (4, "g"), (5, "h"), (6, "h")] {
        it.join(client, &format!("XREADGROUP GROUP {group} c BLOCK 0 STREAMS s >"));
    }
    assert!(it.settle().is_empty());
    it.attempts = 0;
    let served = [1, 2, 3, 5].map(|client| format!("{client}: s 1-1 f v"));
    assert_eq!(it.after(&["XADD s 1-1 f v"]), served);
    assert_eq!(it.attempts, 4);
    assert!(it.after(&["XGROUP DESTROY s g"])[0].starts_with("4: NOGROUP"));
    assert!(it.after(&["SWAPDB 0 1"])[0].starts_with("6: NOGROUP"));
}

#[test]
fn a_consumer_exists_while_it_waits_and_fails_if_its_key_changes_type() {
    let mut it = Harness::blocked_in(&[]);
    it.batch(&["XGROUP CREATE s g $ MKSTREAM", "SADD t x"]);
    it.join(1, "XREADGROUP GROUP g ana BLOCK 0 STREAMS s >");
    assert!(it.settle().is_empty());
    assert_eq!((it.attempts, it.waiters.blocked_count()), (1, 1));
    let consumers = it.machine.read_as_is(&statement("XINFO CONSUMERS s g"), 0, usize::MAX);
    assert_eq!(consumers.into_reply().children().len(), 1);
    assert!(it.after(&["SUNIONSTORE s t"])[0].starts_with("1: WRONGTYPE"));
}

#[test]
fn a_read_of_the_last_entry_waits_only_while_there_is_none() {
    let mut it = Harness::blocked_in(&["XREAD BLOCK 0 STREAMS s +"]);
    assert_eq!(it.after(&["XADD s 1-1 f v"]), ["1: s 1-1 f v"]);
    it.batch(&["XADD s 2-1 f w"]);
    it.join(2, "XREAD BLOCK 0 STREAMS s +");
    assert_eq!(it.settle(), ["2: s 2-1 f w"]);
}

impl Harness {
    /// Lease 2 holds the lock `k` with token 4, and client 1 waits for 100 ms with lease 3.
    fn waiting_for_lock() -> Harness {
        let mut harness = Harness::blocked_in(&[]);
        harness.batch(&["LEASE GRANT 1000", "LEASE GRANT 1000", "LOCK k a LEASE 2"]);
        harness.join(1, "LOCK k b LEASE 3 WAIT 100");
        assert!(harness.settle().is_empty());
        harness
    }
}

#[test]
fn the_waiter_for_a_lock_learns_its_outcome_without_another_entry() {
    let mut harness = Harness::waiting_for_lock();
    assert_eq!(harness.after(&["UNLOCK k 4", "UNLOCK k 6"]), ["1: Integer(6)"]);
    assert_eq!(harness.attempts, 1);
    assert!(Harness::waiting_for_lock().after(&["LEASE REVOKE 3"])[0].starts_with("1: NOLEASE"));
}

#[test]
fn the_timeout_of_a_lock_never_hides_a_grant() {
    let timed_out = || {
        let mut harness = Harness::waiting_for_lock();
        harness.waiters.tick(101, Ok(()));
        harness.take_orders();
        harness
    };
    assert_eq!(timed_out().after(&["UNLOCK k 4", "next"]), ["1: Integer(6)"]);
    let mut harness = timed_out();
    assert_eq!(harness.after(&["next", "UNLOCK k 4"]), ["1: Nothing"]);
    assert!(!harness.machine.has_key(b"k"));

    let mut harness = timed_out();
    harness.submitted.clear();
    harness.waiters.answered(ClientId(1), Answer::Refused(Refusal::NotInTime));
    assert_eq!(harness.settle(), ["1: Unknown"]);
}

#[test]
fn a_lock_that_was_granted_within_a_snapshot_reaches_its_waiter() {
    let mut harness = Harness::waiting_for_lock();
    harness.execute(WaiterRequest { statement: statement("UNLOCK k 4"), is_stale: false });
    harness.waiters.observe(&harness.machine, &[], true);
    assert_eq!(harness.settle(), ["1: Integer(6)"]);
}

#[test]
fn a_wait_for_a_lock_without_a_limit_never_ends_in_null() {
    let mut harness = Harness::waiting_for_lock();
    harness.join(2, "LOCK k b LEASE 3 WAIT 0");
    assert!(harness.settle().is_empty());
    let late_request = ["LOCKQUEUE k b LEASE 3 WAIT 1", "LOCKLEAVE k 3 7"];
    assert_eq!(harness.after(&late_request), ["1: Nothing", "2: Unknown"]);
}
