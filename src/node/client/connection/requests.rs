//! From a [`Connection`]'s bytes to the gateway's requests.
//!
//! Each request that the session admits gets a place in the reply queue, and is then submitted.
//! Consecutive pipelined SETs are merged into one log entry, and GETs into one query. The reply
//! queue splits the answer again, so the client sees no difference.

use std::sync::atomic::Ordering::Relaxed;
use std::time::Instant;

use super::{Close, Connection, DriverAction, Submission};
use crate::kv::request::{Cost, Proposal};
use crate::node::client::reply_queue::{Merged, PendingReply};
use crate::protocol::session::{Incoming, Step};
use crate::protocol::types::request::ClientRequest;
use crate::server::gateway::Slot;
use crate::server::gateway::answer::Answer;
use crate::server::gateway::request::{Request, RequestKind};

/// Bytes of immediate replies (PING, HELP, errors) built in one turn. Bounds how long one
/// connection can occupy a thread that serves many.
const TURN_BYTES_MAX: usize = 256 * 1024;

/// The state of one call to `take_requests`.
pub struct Turn<'a> {
    pub(super) requests: &'a mut Vec<Submission>,
    /// The last read or write, held back so that the next can be merged into it.
    pub(super) last: Option<Unsubmitted>,
    pub(super) reply_bytes: usize,
}

/// A read or write that later ones may still be merged into.
pub(super) struct Unsubmitted {
    slot: Slot,
    request: ClientRequest,
    cost: Cost,
}

/// Why there is no next request.
pub enum NoRequest {
    /// All received bytes have been parsed, and more may be read.
    NeedsInput,
    /// The connection waits for a reservation of memory.
    NeedsMemory,
    /// A partly received request has waited too long for memory, and its refusal ends the input.
    Closing,
}

impl Connection {
    /// Parses and submits requests for as long as that is possible.
    pub(super) fn take_requests(
        &mut self,
        received: &mut Vec<u8>,
        now: Instant,
        requests: &mut Vec<Submission>,
    ) -> DriverAction {
        let mut turn = Turn { requests, last: None, reply_bytes: 0 };
        if !received.is_empty() {
            self.observe_input(now);
        }
        self.on_turn();
        self.pipeline.is_timing_pause = false;
        self.session.lend_buffer(received);
        let action = loop {
            if let Some(action) = self.take_request(now, &mut turn) {
                break action;
            }
        };
        self.session.reclaim_buffer(received);
        self.submit_last(&mut turn);
        if self.memory.uses_budget && !self.wants_changes() {
            self.release_reservation();
        }
        if self.pipeline.is_withholding {
            return self.await_pause(action, now);
        }
        action
    }

    /// More input is about to be parsed, so the pipeline has not paused.
    pub(super) fn observe_input(&mut self, now: Instant) {
        self.pipeline.last_input = Some(now);
        self.pipeline.is_withholding = self.pipeline.refusal.is_some();
        self.ext.blocking.observe_input();
    }

    /// Handles one request. If there is none, returns what the driver must do.
    fn take_request(&mut self, now: Instant, turn: &mut Turn<'_>) -> Option<DriverAction> {
        // The deadline applies only while the server waits for the client to send.
        let deadline = self.request_deadline.take();
        if !self.is_ordinary()
            && let Some(action) = self.obstacle()
        {
            return Some(action);
        }
        if !self.replies.has_capacity() {
            return Some(DriverAction::Wait);
        }
        if turn.reply_bytes > TURN_BYTES_MAX {
            return Some(DriverAction::Continue);
        }
        let incoming = match self.parse_if_memory_allows(now) {
            Ok(incoming) => incoming,
            Err(NoRequest::NeedsInput) => return Some(self.read_more(deadline, now)),
            Err(NoRequest::NeedsMemory) => return Some(DriverAction::Wait),
            Err(NoRequest::Closing) => return Some(DriverAction::Continue),
        };
        if !self.ext.blocking.is_idle()
            && let Step::Execute(ClientRequest::Write(proposal)) = &incoming.step
            && self.ext.blocking.must_wait(proposal.statements(), &self.replies)
        {
            self.postpone_parsed(incoming);
            return Some(DriverAction::Wait);
        }
        let is_plain = incoming.profile.is_plain && incoming.filter.is_none();
        if is_plain && self.is_ordinary() && matches!(incoming.step, Step::Execute(_)) {
            let pending = self.begin_request(&incoming);
            if let Step::Execute(request) = incoming.step {
                self.queue_request(request, incoming.profile.cost, pending, turn);
            }
        } else {
            self.route(incoming, turn);
        }
        None
    }

    /// The next request. Its `bytes` include the estimate for its execution.
    fn parse_if_memory_allows(&mut self, now: Instant) -> Result<Incoming, NoRequest> {
        if self.memory.uses_budget || !self.replies.budget().is_plentiful(0) {
            return self.next_within_budget(now);
        }
        let (mut incoming, estimate) = self.parse_request().ok_or(NoRequest::NeedsInput)?;
        if estimate > 0 && !self.replies.budget().is_plentiful(estimate) {
            self.memory.paused = Some(Box::new((incoming, estimate)));
            return self.next_within_budget(now);
        }
        incoming.bytes += estimate;
        Ok(incoming)
    }

    /// The next request from the session, and the memory that its execution takes.
    pub(super) fn parse_request(&mut self) -> Option<(Incoming, usize)> {
        let mut incoming = match self.ext.monitor.is_observed {
            false => self.session.next_request(|words| self.replies.meter.observe(words)),
            true => self.ext.monitor.next_request(&mut self.session, &mut self.replies.meter),
        }?;
        let cost = &incoming.profile.cost;
        if let Step::Execute(ClientRequest::Write(Proposal::Transaction { .. })) = incoming.step {
            incoming.bytes += cost.bytes; // the queued commands have left the session
        }
        let estimate = self.estimate(cost);
        Some((incoming, estimate))
    }

    /// All received bytes have been parsed. A client may idle between requests, but not within one.
    fn read_more(&mut self, deadline: Option<Instant>, now: Instant) -> DriverAction {
        if self.session.is_closed() {
            self.close(Close::AfterReply);
            return DriverAction::Continue;
        }
        if self.session.has_partial_request() {
            self.request_deadline = Some(deadline.unwrap_or(now + self.request_timeout));
        } else {
            self.pipeline.has_earlier_write = false;
        }
        DriverAction::Read { deadline: self.request_deadline }
    }

    /// Counts a request, and prepares its place in the reply queue.
    pub(super) fn begin_request(&mut self, incoming: &Incoming) -> PendingReply {
        self.requests_parsed += 1;
        PendingReply {
            arrival: Some(self.replies.meter.begin(incoming.command, &incoming.step)),
            returns_values: incoming.profile.returns_values,
            is_lookup: incoming.profile.is_lookup,
            ..PendingReply::new(incoming.protocol, incoming.bytes, None)
        }
    }

    /// Gives a read or write its place, and merges it into the one before it if possible.
    pub(super) fn queue_request(
        &mut self,
        mut request: ClientRequest,
        cost: Cost,
        mut pending: PendingReply,
        turn: &mut Turn<'_>,
    ) {
        use ClientRequest::{Read, Write};
        let merged = turn.last.as_mut().map_or(Merged::No, |last| {
            let (kind, batch, next) = match (&mut last.request, &mut request) {
                (Write(Proposal::Single(batch)), Write(Proposal::Single(next))) => {
                    (Merged::Set, batch, next)
                }
                (Read(batch), Read(next)) => (Merged::Get, batch, next),
                _ => return Merged::No,
            };
            if !batch.coalesce(next) {
                return Merged::No;
            }
            last.cost += cost;
            kind
        });
        pending.is_write = matches!(request, Write(_));
        pending.merged = merged;
        let slot = self.replies.push(pending);
        if merged == Merged::No {
            self.submit_last(turn);
            turn.last = Some(Unsubmitted { slot, request, cost });
        }
    }

    /// Encodes the last read or write, into which nothing more will be merged.
    pub(super) fn submit_last(&mut self, turn: &mut Turn<'_>) {
        let Some(Unsubmitted { slot, request, cost }) = turn.last.take() else { return };
        let revision = self.access.revision.expect("only a user's request is submitted");
        let request = match request {
            ClientRequest::Write(proposal) => match self.on_write(slot, &proposal) {
                Ok(annotations) => {
                    let cost = Cost { is_pausable: self.session.is_redis_client(), ..cost };
                    Request::annotated(&proposal, revision, cost, &annotations)
                }
                Err(refusal) => return self.accept_answer(slot, Answer::Done(refusal)),
            },
            ClientRequest::Read(it) => Request { kind: RequestKind::Read(it), cost },
            ClientRequest::StaleRead(it) if !self.settings.allows_stale_reads.load(Relaxed) => {
                Request { kind: RequestKind::Read(it), cost }
            }
            ClientRequest::StaleRead(it) => Request { kind: RequestKind::StaleRead(it), cost },
            _ => unreachable!("only reads and writes are held back"),
        };
        turn.requests.push((self.id, slot, request));
    }
}
