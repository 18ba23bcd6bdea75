//! The input half of a [`Connection`]: gives each parsed request a place in the reply queue, and
//! routes it to the gateway or to the driver.

use std::time::Instant;

use super::blocking::blocking_call;
use super::feed::Feed;
use super::memory::Next;
use super::{Action, Blocked, Connection, LoginRequest, Phase, Submission};
use crate::gateway::Slot;
use crate::gateway::request::Request;
use crate::kv::command::Database;
use crate::kv::request::{Proposal, Query};
use crate::limits::TICK_MS;
use crate::node::client::activity::is_lookup;
use crate::node::client::coalesce::Unsubmitted;
use crate::node::client::read_window::returns_values;
use crate::node::client::reply_queue::{Place, Response};
use crate::protocol::session::{Incoming, Step};
use crate::protocol::types::request::{ClientRequest, ServerCommand};
use crate::protocol::{Protocol, Reply};
use crate::raft::types::Index;

/// Bytes of immediate replies (PING, HELP, errors) built in one `advance`. Bounds how long one
/// connection can occupy a thread that serves many.
const TURN_BYTES_MAX: usize = 256 * 1024;

/// What even the shortest immediate reply counts against [`TURN_BYTES_MAX`].
const REPLY_BYTES_MIN: usize = 256;

/// The state of one call to `parse`.
struct Turn<'a> {
    requests: &'a mut Vec<Submission>,
    /// The last request for the gateway, held back so that the next can be merged into it.
    last: Option<(Slot, Unsubmitted)>,
    reply_bytes: usize,
}

impl Connection {
    pub(super) fn parse(
        &mut self,
        received: &mut Vec<u8>,
        now: Instant,
        requests: &mut Vec<Submission>,
    ) -> Action {
        let mut turn = Turn { requests, last: None, reply_bytes: 0 };
        if !received.is_empty() {
            self.pipeline.observe_input(now);
        }
        self.subscriber.is_publishing = false;
        self.session.lend_buffer(received);
        let action = loop {
            if let Some(action) = self.obstacle(&turn) {
                self.request_deadline = None; // the delay is ours, not the client's
                break action;
            }
            let next = self.next_request(now);
            if !matches!(next, Next::NeedsInput) {
                self.request_deadline = None;
            }
            match next {
                Next::Request(incoming) => self.route(incoming, &mut turn),
                Next::NeedsInput => break self.read_more(now),
                Next::NeedsMemory => break Action::Wait,
                Next::Closing => break Action::Continue,
            }
        };
        self.session.reclaim_buffer(received);
        self.submit_last(&mut turn);
        if !self.wants_changes() {
            self.release_reservation();
        }
        self.await_pause(action, now)
    }

    /// Reports a request that the end of the input has cut off.
    pub(super) fn parse_last(&mut self) {
        self.explain_partial_line();
        if let Some(incoming) = self.session.end_input() {
            self.report_incomplete(incoming);
        }
    }

    /// Says why a line has no ending, if the encoding or the line endings of the input explain it.
    pub(super) fn explain_partial_line(&mut self) {
        if let Some(incoming) = self.session.reject_partial_line() {
            self.report_incomplete(incoming);
        }
    }

    fn report_incomplete(&mut self, incoming: Incoming) {
        let mut turn = Turn { requests: &mut Vec::new(), last: None, reply_bytes: 0 };
        self.route(incoming, &mut turn);
        assert!(turn.last.is_none(), "an incomplete request is never executed");
    }

    /// What must happen before the next request is parsed, if anything.
    fn obstacle(&mut self, turn: &Turn<'_>) -> Option<Action> {
        if self.phase != Phase::Open {
            return Some(Action::Continue);
        }
        if self.is_suspended() {
            return Some(Action::Wait);
        }
        if self.pipeline.take_end() {
            return Some(Action::EndPipeline);
        }
        let is_ready = |blocked: &mut Blocked| match blocked {
            Blocked::EarlierReplies(slot, command) => {
                self.replies.has_reached(*slot) || matches!(**command, ServerCommand::Feed { .. })
            }
            _ => false,
        };
        if let Some(Blocked::EarlierReplies(slot, command)) = self.blocked.take_if(is_ready) {
            self.blocked = Some(Blocked::Command(slot));
            let Some(refusal) = self.refuse_command(&command) else {
                return Some(Action::Execute(command));
            };
            self.complete_command(refusal);
            Some(Action::Continue)
        } else if let Some(Blocked::Select(slot, database)) = self.blocked
            && self.replies.has_reached(slot)
        {
            self.blocked = None;
            self.select(slot, database);
            Some(Action::Continue)
        } else if let Some(action) = self.run_local_step().or_else(|| self.advance_wait()) {
            Some(action)
        } else if self.blocked.is_some() {
            Some(self.begin_authentication().unwrap_or(Action::Wait))
        } else if !self.adopt_revision()
            || !self.replies.has_capacity()
            || self.has_too_many_unread_replies()
        {
            Some(Action::Wait)
        } else {
            (turn.reply_bytes > TURN_BYTES_MAX).then_some(Action::Continue)
        }
    }

    /// All received bytes have been parsed. A client may idle between requests, but not within one.
    fn read_more(&mut self, now: Instant) -> Action {
        if self.session.is_closed() {
            self.phase = Phase::Draining { then_linger: true };
            return Action::Continue;
        }
        let deadline = self.request_deadline.unwrap_or(now + self.request_timeout);
        self.request_deadline = self.session.has_partial_request().then_some(deadline);
        Action::Read { deadline: self.request_deadline }
    }

    fn route(&mut self, incoming: Incoming, turn: &mut Turn<'_>) {
        let Incoming { step, protocol, bytes, filter, command } = incoming;
        if matches!(step, Step::Execute(ClientRequest::Server(ServerCommand::LearnVersion))) {
            return self.learn_version();
        }
        let arrival = self.replies.meter.begin(command);
        let record_bytes = self.replies.trace.begin(command, &step, arrival.at);
        let place =
            Place { arrival: Some(arrival), record_bytes, ..Place::new(protocol, bytes, None) };
        self.requests_parsed += 1;
        self.report_denial();
        self.count_unauthenticated_request();
        match step {
            Step::Execute(request) => match self.refuse_request(&request) {
                Some(refusal) => self.respond(Response::Reply(refusal), place, turn),
                None => {
                    let (returns_values, is_lookup) =
                        (returns_values(&request), is_lookup(&request));
                    let place = Place { returns_values, is_lookup, filter, ..place };
                    self.route_request(request, place, turn);
                }
            },
            Step::Reply(reply) => self.respond_or_subscribe(Response::Reply(reply), place, turn),
            Step::Push(pushes) => {
                let pushed_bytes: usize = pushes.iter().map(Reply::bytes).sum();
                turn.reply_bytes += pushed_bytes.max(REPLY_BYTES_MIN);
                let place = Place { bytes: bytes + pushed_bytes, ..place };
                self.respond_or_subscribe(Response::Pushes(pushes), place, turn);
            }
            Step::Close(reason) => {
                self.protocol_error = Some(reason.to_string());
                self.respond(Response::Close(reason), place, turn);
            }
        }
    }

    fn route_request(&mut self, request: ClientRequest, place: Place, turn: &mut Turn<'_>) {
        self.subscriber.observe(request.statements());
        if let Some(command) = blocking_call(&request) {
            self.submit_last(turn); // only adjacent requests are merged
            self.confirm_rights(turn);
            return self.schedule_wait(command, place);
        }
        match request {
            ClientRequest::Write(proposal) => self.propose(proposal, place, turn),
            ClientRequest::Read(statement) => {
                self.submit(Unsubmitted::Read(statement), place, turn);
            }
            ClientRequest::StaleRead(statement) => {
                self.submit(Unsubmitted::StaleRead(statement), place, turn);
            }
            ClientRequest::MemoryUsage { database, key } => {
                let query = self.usages.query(self.replies.next_slot(), key);
                self.submit(Unsubmitted::query(database, query), place, turn);
            }
            ClientRequest::Watch { database, keys } => {
                let watch = Unsubmitted::query(database, Query::Watch { keys });
                self.blocked = Some(Blocked::Watch(self.submit(watch, place, turn)));
            }
            ClientRequest::Select(database) => {
                self.blocked = Some(Blocked::Select(self.replies.push(place), database));
            }
            ClientRequest::WaitIndex { index, wait_ms } => {
                let (index, ticks) = (Index(index), wait_ms.div_ceil(TICK_MS));
                self.submit(Unsubmitted::Other(Request::wait(index, ticks)), place, turn);
            }
            ClientRequest::Server(command) => {
                if let ServerCommand::Feed { prefix, .. } = &command {
                    let slot = self.replies.next_slot();
                    self.feed = Some(Feed::new(prefix.clone(), place.protocol, slot));
                }
                self.schedule(command, place);
            }
            ClientRequest::Authenticate { user, password } => {
                let (slot, credentials) =
                    (self.replies.push(place), LoginRequest { user, password });
                self.blocked = Some(Blocked::BeforeAuthentication(slot, Box::new(credentials)));
            }
            ClientRequest::Quit => self.respond(Response::Reply(Reply::Ok), place, turn),
        }
    }

    /// Puts a linearizable read ahead of a write, if the connection's rights are in doubt.
    fn confirm_rights(&mut self, turn: &mut Turn<'_>) {
        if self.needs_confirming_read() {
            let silent = Place::new(Protocol::Silence, 0, None);
            self.submit_last(turn);
            self.submit(Unsubmitted::query(Database::FIRST, Query::AppliedIndex), silent, turn);
        }
    }

    fn propose(&mut self, mut proposal: Proposal, place: Place, turn: &mut Turn<'_>) {
        self.settings.prepare_scripts(&mut proposal);
        self.confirm_rights(turn);
        let slot = self.replies.next_slot();
        if let Proposal::Transaction { watches, .. } = &proposal {
            self.pipeline.observe_exec(slot, watches);
            self.usages.add_transaction(slot, self.session.take_usage_steps());
            self.expect_local_steps(slot);
        }
        self.submit(Unsubmitted::Write(proposal), Place { is_write: true, ..place }, turn);
    }

    /// A request that the session has answered. If it changes subscriptions, the response waits
    /// until the cluster has recorded that.
    fn respond_or_subscribe(&mut self, response: Response, place: Place, turn: &mut Turn<'_>) {
        let request = self.session.take_subscription_request();
        let is_optional = request.as_ref().is_some_and(|it| it.is_for_sentinel);
        let Some(proposal) = request.and_then(|it| self.subscription_write(it)) else {
            return self.respond(response, place, turn);
        };
        if let Some(refusal) = self.pipeline_refusal().or_else(|| self.session.exclusion_reply()) {
            self.respond(Response::Reply(refusal), place, turn);
            return self.end_subscriptions_silently();
        }
        self.propose(proposal, place, turn);
        self.await_confirmation(response, is_optional);
    }

    /// A request whose reply is known at once.
    fn respond(&mut self, response: Response, mut place: Place, turn: &mut Turn<'_>) {
        self.submit_last(turn); // only adjacent requests are merged
        if let Response::Reply(reply) = &response {
            self.pipeline.observe_reply(reply);
            place.bytes += reply.bytes();
            turn.reply_bytes += reply.bytes().max(REPLY_BYTES_MIN);
        }
        self.replies.push(Place { response: Some(response), ..place });
    }

    /// A request for the gateway.
    fn submit(&mut self, request: Unsubmitted, place: Place, turn: &mut Turn<'_>) -> Slot {
        let is_merged = turn.last.as_mut().is_some_and(|(_, last)| last.merge(&request));
        let slot = self.replies.push(Place { is_merged, ..place });
        if !is_merged {
            self.submit_last(turn);
            turn.last = Some((slot, request));
        }
        slot
    }

    fn submit_last(&self, turn: &mut Turn<'_>) {
        if let Some((slot, request)) = turn.last.take() {
            let revision = self.access.revision.expect("only a user's request is submitted");
            turn.requests.push((self.id, slot, request.encode(revision)));
        }
    }

    /// A request for the driver.
    pub(super) fn schedule(&mut self, command: ServerCommand, place: Place) {
        let slot = self.replies.push(place);
        self.blocked = Some(Blocked::EarlierReplies(slot, Box::new(command)));
    }
}
