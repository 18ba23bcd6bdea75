//! The requests of one client connection. Each is accepted, started when the order of the
//! connection allows it, and completed exactly once.

use std::collections::VecDeque;

use super::ext::backpressure::WaitReason;
use super::ext::growth::is_small;
use super::ext::large;
use super::ext::pause::Pause;
use super::ext::throttle::Window;
use super::reads::applied_index;
use super::request::Footprint;
use super::sequence_map::{IDLE_CAPACITY, SequenceMap};
use super::{Answer, Answered, ClientId, Gateway, Refusal, RequestKind, Slot, is_large};
use crate::kv::read_context::ReadClock;
use crate::kv::request::{Growth, Statement, WorkKind};
use crate::server::coverage::{self, Branch};

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct ClientState {
    /// Requests that wait for capacity, in order. They follow those in `queue`.
    pub(super) waiting: VecDeque<(Slot, RequestKind)>,
    /// Present while the client is in `Backpressure::turns`.
    pub(super) wait_reason: Option<WaitReason>,
    /// Requests that are admitted but not started, in order.
    pub(super) queue: VecDeque<(Slot, RequestKind)>,
    /// The first request in `queue` is a write that may be slow, and waits for the throttle.
    pub(super) is_throttled: bool,
    pub(super) pause: Pause,
    /// Limits the started writes that may be slow.
    pub(super) window: Window,
    /// All requests that are accepted and not answered. Deadlines increase with slots.
    pub(super) pending: SequenceMap<Slot, PendingRequest>,
    /// The number of pending writes that have started.
    pub(super) writes_started: usize,
    /// The number of pending reads that have started, not counting piggybacked ones.
    pub(super) reads_started: usize,
    /// How many of `reads_started` are WAITINDEX.
    pub(super) waits_started: usize,
    /// The sequence number of the last write started, or 0.
    last_write: u64,
    /// The started reads that have not been released for execution, in order. The statement is
    /// `None` while `Reads` holds the read, and `Some` once the read waits only for earlier
    /// requests of this connection.
    pub(super) unreleased_reads: VecDeque<(Slot, Option<Statement>)>,
    /// Copies of the reads that were released before an earlier read was answered, in order. If the
    /// earlier read executes again, so must they.
    pub(super) released_reads: VecDeque<(Slot, Statement)>,
    /// The refusal that extends to the rest of the current pipeline.
    pub(super) refusal: Option<Refusal>,
    /// Up to this tick, the time that passes does not count toward the deadline of a request.
    extended_until: u64,
    /// The client has hung up, so answers are discarded.
    pub(super) closed: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct PendingRequest {
    pub(super) accepted_at: u64,
    /// Later than `accepted_at` if the request has waited for capacity.
    pub(super) admitted_at: u64,
    /// How much later than usual the deadline is: see [`large`] and `ext::throttle`.
    pub(super) extension_ticks: u64,
    /// Counts toward the gateway's totals once the request is admitted.
    pub(super) footprint: Footprint,
    pub(super) stage: Stage,
    /// The request is a read that need not be linearizable.
    pub(super) is_stale: bool,
    /// For a read that executes again, the clock at its first execution. Boxed because it is rare.
    pub(super) first_clock: Option<Box<ReadClock>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stage {
    /// Waiting for capacity.
    Waiting,
    /// In the connection's queue.
    Queued,
    /// A write with this sequence number.
    Write(u64),
    Read,
    /// A WAITINDEX.
    Wait,
    PiggybackedRead,
    ReadIndex,
}

/// What remains to be done after a request has completed.
#[derive(Default)]
pub(super) struct FollowUp {
    pub(super) client_is_connected: bool,
    /// The connection has no other pending request.
    was_last: bool,
    /// The connection has requests that have not started.
    has_queue: bool,
    /// Reads that piggybacked on this write. The write was never applied here, so they have no
    /// position in the log at which to execute.
    orphaned_reads: Vec<(Slot, Statement)>,
}

impl ClientState {
    /// Records a request that has been accepted at tick `now`. It waits for the earlier requests,
    /// so it inherits what is left of their deadline extensions.
    pub(super) fn add_pending(&mut self, slot: Slot, now: u64, footprint: Footprint, stage: Stage) {
        let inherited = if self.pending.is_empty() { now } else { self.extended_until.max(now) };
        self.extended_until = inherited;
        if is_large(footprint.bytes) {
            self.extended_until += large::extension_ticks(footprint.bytes); // ext::large
        }
        let request = PendingRequest {
            accepted_at: now,
            admitted_at: now,
            extension_ticks: self.extended_until - now,
            footprint,
            stage,
            is_stale: false,
            first_clock: None,
        };
        self.pending.push(slot, request);
    }

    /// A write waits until the earlier reads are answered. Requests after a WAITINDEX wait for it,
    /// because they must see the entry that it waits for. A read can start despite earlier writes:
    /// it waits for them, and for earlier reads, just before it executes.
    pub(super) fn may_start(&self, slot: Slot, request: &RequestKind) -> bool {
        match request {
            _ if self.pause.holds(slot) => false, // ext::pause
            RequestKind::Wait { .. } | RequestKind::ReadIndex => true,
            _ if self.waits_started > 0 || self.is_throttled => false,
            RequestKind::Write(_) => self.reads_started == 0,
            RequestKind::Read(_) | RequestKind::StaleRead(_) => true,
        }
    }

    /// The number of reads that have been released and not answered.
    pub(super) fn reads_executing(&self) -> usize {
        self.reads_started - self.unreleased_reads.len()
    }

    /// Makes sure that no request from `first` on is started or released.
    pub(super) fn discard_from(&mut self, first: Slot) {
        self.waiting.retain(|(slot, _)| *slot < first);
        self.queue.retain(|(slot, _)| *slot < first);
        self.unreleased_reads.retain(|(slot, _)| *slot < first);
    }
}

/// Removes `slot` from a queue in slot order, if it is there.
fn remove_slot<T>(queue: &mut VecDeque<(Slot, T)>, slot: Slot) {
    // Requests mostly complete in order.
    if queue.pop_front_if(|(first, _)| *first == slot).is_none()
        && let Ok(position) = queue.binary_search_by_key(&slot, |(slot, _)| *slot)
    {
        queue.remove(position);
    }
}

impl Gateway {
    pub(super) fn accept(
        &mut self,
        client: ClientId,
        slot: Slot,
        request: RequestKind,
        footprint: Footprint,
    ) {
        self.pending_requests += 1;
        self.charge(footprint);
        let state = self.clients.entry(client).or_default();
        state.add_pending(slot, self.now, footprint, Stage::Queued);
        self.start_or_queue(client, slot, request);
    }

    /// Adds an admitted request to the totals.
    pub(super) fn charge(&mut self, Footprint { bytes, growth, databases, .. }: Footprint) {
        self.pending_growth += growth;
        for database in (databases & self.limited_databases).iter() {
            self.pending_database_growth[database.position()] += growth; // ext::growth
        }
        if is_small(growth) {
            self.pending_small_growth += growth; // ext::growth
        }
        match is_large(bytes) {
            false => self.pending_bytes += bytes,
            true => self.charge_large(bytes), // ext::large
        }
        let bytes_max = self.options.pending_bytes_max;
        assert!(self.pending_bytes <= bytes_max, "admitted requests stay within the limit");
    }

    fn release(&mut self, Footprint { bytes, growth, databases, .. }: Footprint) {
        self.pending_growth -= growth;
        for database in (databases & self.limited_databases).iter() {
            self.pending_database_growth[database.position()] -= growth; // ext::growth
        }
        if is_small(growth) {
            self.pending_small_growth -= growth; // ext::growth
        }
        match is_large(bytes) {
            false => self.pending_bytes -= bytes,
            true => self.release_large(bytes), // ext::large
        }
    }

    pub(super) fn start_or_queue(&mut self, client: ClientId, slot: Slot, request: RequestKind) {
        let state = self.clients.get_mut(&client).expect("the request is pending");
        if state.queue.is_empty() && state.may_start(slot, &request) {
            self.start(client, slot, request);
        } else {
            state.queue.push_back((slot, request));
        }
    }

    /// The client has disconnected. Writes that have started continue, and their answers are
    /// discarded. Its other requests are dropped at once, so that short-lived clients cannot use up
    /// `Options::pending_bytes_max`.
    pub fn hang_up(&mut self, client: ClientId) {
        let first_dropped = match self.clients.get(&client) {
            None => return,
            Some(it) if it.is_throttled => self.first_dropped_slot(client), // ext::throttle
            Some(_) => Slot(0),
        };
        let state = self.clients.get_mut(&client).expect("it was just found");
        state.closed = true;
        state.discard_from(first_dropped);
        let mut dropped = Vec::new();
        for (slot, request) in state.pending.iter() {
            match request.stage {
                Stage::Write(sequence) => drop(self.writes.take_reads(sequence)),
                Stage::Queued if slot < first_dropped => {}
                stage => dropped.push((slot, stage)),
            }
        }
        for (slot, stage) in dropped {
            self.remove_pending(client, slot);
            // Thousands of clients can hang up at once, so the next tick removes all their reads
            // in one pass.
            self.has_abandoned_reads |=
                matches!(stage, Stage::Read | Stage::Wait | Stage::ReadIndex);
        }
        self.release_if_idle(client);
    }

    /// Starts as many of the connection's queued requests as its order allows.
    pub(super) fn start_queued(&mut self, client: ClientId) {
        while let Some(state) = self.clients.get_mut(&client)
            && let Some((slot, request)) = state.queue.front()
            && state.may_start(*slot, request)
            && let Some((slot, request)) = state.queue.pop_front()
        {
            self.start(client, slot, request);
        }
    }

    fn start(&mut self, client: ClientId, slot: Slot, request: RequestKind) {
        let state = self.clients.get_mut(&client).expect("the request is pending");
        let pending = state.pending.get_mut(slot).expect("only accepted requests start");
        let kind = pending.footprint.kind;
        // ext::throttle
        if kind != WorkKind::NONE
            && !self.throttle.try_start((client, slot), kind, &mut state.window, self.now)
        {
            coverage::reached(Branch::WriteThrottled);
            state.is_throttled = true;
            state.queue.push_front((slot, request));
            return self.throttle.turns.push_back(client);
        }
        pending.stage = match request {
            RequestKind::Write(command) => {
                let origin = (self.id, self.incarnation);
                state.last_write = self.writes.start(origin, client, slot, command);
                Stage::Write(state.last_write)
            }
            RequestKind::Read(statement) => {
                // Piggybacking must not let this read overtake an earlier one.
                let piggybacked = match (state.writes_started, state.reads_started) {
                    (1.., 0) => self.writes.piggyback(state.last_write, slot, statement),
                    _ => Err(statement),
                };
                match piggybacked {
                    Ok(()) => Stage::PiggybackedRead,
                    Err(statement) => {
                        self.reads.start(client, slot, statement);
                        Stage::Read
                    }
                }
            }
            RequestKind::StaleRead(statement) => {
                pending.is_stale = true;
                self.reads.start_stale(client, slot, statement);
                Stage::Read
            }
            RequestKind::Wait { index, ticks } => {
                // Leave half of the deadline to the requests queued behind it.
                let latest = pending.accepted_at + self.options.deadline_ticks / 2;
                let until = self.now.saturating_add(ticks).min(latest).max(self.now);
                self.reads.start_wait(client, slot, index, until);
                state.waits_started += 1;
                Stage::Wait
            }
            RequestKind::ReadIndex => {
                self.reads.start(client, slot, applied_index());
                Stage::ReadIndex
            }
        };
        match pending.stage {
            Stage::Write(_) => state.writes_started += 1,
            Stage::Read | Stage::Wait => {
                state.reads_started += 1;
                state.unreleased_reads.push_back((slot, None));
            }
            Stage::PiggybackedRead | Stage::ReadIndex | Stage::Queued | Stage::Waiting => {}
        }
    }

    /// Answers a request, if it is still pending. A refusal may extend to the later requests of its
    /// pipeline.
    pub(super) fn answer(&mut self, client: ClientId, slot: Slot, answer: Answer) {
        let is_pending = |it: &ClientState| it.pending.get(slot).is_some();
        match answer {
            Answer::Refused(refusal)
                if refusal.invites_retry() && self.clients.get(&client).is_some_and(is_pending) =>
            {
                self.refuse_pipeline(client, slot, refusal); // ext::pipeline
            }
            answer => self.answer_alone(client, slot, answer),
        }
    }

    /// Answers one request, and starts the requests that were waiting for it.
    pub(super) fn answer_alone(&mut self, client: ClientId, slot: Slot, answer: Answer) {
        let refusal = match &answer {
            Answer::Refused(refusal) => *refusal,
            _ => Refusal::NotInTime,
        };
        let follow_up = self.remove_pending(client, slot);
        if follow_up.client_is_connected {
            self.answers.push(Answered { client, slot, answer });
        }
        for (slot, _) in follow_up.orphaned_reads {
            self.answer(client, slot, Answer::Refused(refusal));
        }
        if follow_up.was_last {
            self.release_if_idle(client);
        } else if follow_up.has_queue {
            self.start_queued(client);
        }
    }

    /// Removes a request that is answered or abandoned. Does nothing if it is no longer pending.
    pub(super) fn remove_pending(&mut self, client: ClientId, slot: Slot) -> FollowUp {
        let mut follow_up = FollowUp::default();
        let Some(state) = self.clients.get_mut(&client) else { return follow_up };
        let Some(request) = state.pending.remove(slot) else { return follow_up };
        self.pending_requests -= 1;
        match request.stage {
            Stage::Waiting => remove_slot(&mut state.waiting, slot),
            Stage::Queued => remove_slot(&mut state.queue, slot),
            Stage::PiggybackedRead | Stage::ReadIndex => {}
            Stage::Write(sequence) => {
                follow_up.orphaned_reads = self.writes.finish(sequence);
                assert!(state.writes_started > 0, "a client's started writes are counted");
                state.writes_started -= 1;
                self.backpressure.write_ticks = self.now - request.admitted_at;
                if request.footprint.kind != WorkKind::NONE {
                    self.throttle.finish((client, slot), &mut state.window); // ext::throttle
                }
            }
            Stage::Read | Stage::Wait => {
                assert!(state.reads_started > 0, "a client's started reads are counted");
                state.waits_started -= usize::from(request.stage == Stage::Wait);
                state.reads_started -= 1;
                remove_slot(&mut state.unreleased_reads, slot);
                remove_slot(&mut state.released_reads, slot);
            }
        }
        if !state.unreleased_reads.is_empty() {
            self.reads.release(client, state);
        }
        follow_up.client_is_connected = !state.closed;
        follow_up.was_last = state.pending.is_empty();
        follow_up.has_queue = !state.queue.is_empty();
        if request.stage != Stage::Waiting {
            self.release(request.footprint);
        }
        if self.pending_requests == 0 {
            let is_clear = self.pending_bytes == 0 && self.pending_growth == Growth::NONE;
            assert!(is_clear, "a request gives back all that it was charged");
        }
        follow_up
    }

    /// Shrinks a connection without pending requests, or removes it if its client has hung up.
    pub(super) fn release_if_idle(&mut self, client: ClientId) {
        if let Some(state) = self.clients.get_mut(&client)
            && state.pending.is_empty()
        {
            state.queue.shrink_to(IDLE_CAPACITY);
            state.waiting.shrink_to_fit();
            state.unreleased_reads.shrink_to(IDLE_CAPACITY);
            state.released_reads.shrink_to(IDLE_CAPACITY);
            if state.closed {
                self.clients.remove(&client);
                self.clients.shrink_to(2 * self.clients.len());
            }
        }
    }
}
