//! The requests of one client connection. Each is accepted, started when the order of the
//! connection allows it, and completed exactly once.

use std::collections::VecDeque;

use super::sequence_map::{IDLE_CAPACITY, SequenceMap};
use super::{Answer, Answered, ClientId, Gateway, Refusal, Request, Slot};
use crate::kv::command::Query;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Connection {
    /// Requests that are accepted but not started, in order.
    queue: VecDeque<(Slot, Request)>,
    /// All requests that are accepted and not answered. Deadlines increase with slots.
    pub(super) pending: SequenceMap<Slot, PendingRequest>,
    /// The number of pending writes that have started.
    pub(super) writes_started: usize,
    /// The number of pending reads that have started, not counting piggybacked ones.
    reads_started: usize,
    /// How many of `reads_started` are WAITINDEX.
    waits_started: usize,
    /// The sequence number of the last write started, or 0.
    last_write: u64,
    /// Reads that wait only for an earlier write of this connection.
    pub(super) blocked_reads: Vec<(Slot, Query)>,
    /// The client has hung up, so answers are discarded.
    closed: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct PendingRequest {
    pub(super) accepted_at: u64,
    bytes: usize,
    pub(super) stage: Stage,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stage {
    /// In the connection's queue.
    Queued,
    /// A write with this sequence number.
    Write(u64),
    Read,
    /// A WAITINDEX.
    Wait,
    PiggybackedRead,
}

/// What remains to be done after a request has completed.
#[derive(Default)]
struct Completion {
    client_is_connected: bool,
    /// The connection has no other pending request.
    was_last: bool,
    /// The connection has requests that have not started.
    has_queue: bool,
    /// Reads that piggybacked on this write. The write was never applied here, so they have no
    /// position in the log at which to execute.
    orphaned_reads: Vec<(Slot, Query)>,
}

impl Connection {
    /// A write waits until the earlier reads are answered. Requests after a WAITINDEX wait for it,
    /// because they must see the entry that it waits for. A read can start despite earlier writes:
    /// it waits for them later, just before it executes.
    fn may_start(&self, request: &Request) -> bool {
        match request {
            Request::Wait { .. } => true,
            _ if self.waits_started > 0 => false,
            Request::Write(_) => self.reads_started == 0,
            Request::Read(_) | Request::StaleRead(_) => true,
        }
    }
}

impl Gateway {
    /// Accepts a client's next request, or refuses it at once. A client's slots must increase.
    pub fn submit(&mut self, client: ClientId, slot: Slot, request: Request) {
        let bytes = request.bytes();
        if let Some(refusal) = self.refusal(&request, bytes) {
            self.answers.push(Answered { client, slot, answer: Answer::Refused(refusal) });
            return;
        }
        self.pending_requests += 1;
        self.pending_bytes += bytes;
        let pending = PendingRequest { accepted_at: self.now, bytes, stage: Stage::Queued };
        let connection = self.connections.entry(client).or_default();
        connection.pending.push(slot, pending);
        if connection.queue.is_empty() && connection.may_start(&request) {
            self.start(client, slot, request);
        } else {
            connection.queue.push_back((slot, request));
        }
    }

    /// The client has disconnected. Writes that have started continue, and their answers are
    /// discarded. Its other requests are dropped at once, so that short-lived clients cannot use up
    /// `Options::pending_bytes_max`.
    pub fn hang_up(&mut self, client: ClientId) {
        let Some(connection) = self.connections.get_mut(&client) else { return };
        connection.closed = true;
        connection.queue.clear();
        connection.blocked_reads.clear();
        let mut dropped = Vec::new();
        for (slot, request) in connection.pending.iter() {
            match request.stage {
                Stage::Write(sequence) => drop(self.writes.take_reads(sequence)),
                stage => dropped.push((slot, stage)),
            }
        }
        for (slot, stage) in dropped {
            self.complete(client, slot);
            // Thousands of clients can hang up at once, so the next tick removes all their reads
            // in one pass.
            self.has_abandoned_reads |= matches!(stage, Stage::Read | Stage::Wait);
        }
        self.release_if_idle(client);
    }

    /// Starts as many of the connection's queued requests as its order allows.
    fn start_queued(&mut self, client: ClientId) {
        while let Some(connection) = self.connections.get_mut(&client)
            && let Some((_, request)) = connection.queue.front()
            && connection.may_start(request)
            && let Some((slot, request)) = connection.queue.pop_front()
        {
            self.start(client, slot, request);
        }
    }

    fn start(&mut self, client: ClientId, slot: Slot, request: Request) {
        let connection = self.connections.get_mut(&client).expect("submit adds the connection");
        let pending = connection.pending.get_mut(slot).expect("only accepted requests start");
        pending.stage = match request {
            Request::Write(command) => {
                let origin = (self.id, self.incarnation);
                connection.last_write = self.writes.start(origin, client, slot, command);
                Stage::Write(connection.last_write)
            }
            Request::Read(query) => {
                // Piggybacking must not let this read overtake an earlier one.
                let piggybacked = match connection.reads_started {
                    0 => self.writes.piggyback(connection.last_write, slot, query),
                    _ => Err(query),
                };
                match piggybacked {
                    Ok(()) => Stage::PiggybackedRead,
                    Err(query) => {
                        self.reads.start(client, slot, query);
                        Stage::Read
                    }
                }
            }
            Request::StaleRead(query) => {
                self.reads.start_stale(client, slot, query);
                Stage::Read
            }
            Request::Wait { index, ticks } => {
                // Leave half of the deadline to the requests queued behind it.
                let latest = pending.accepted_at + self.options.deadline_ticks / 2;
                let until = self.now.saturating_add(ticks).min(latest).max(self.now);
                self.reads.start_wait(client, slot, index, until);
                connection.waits_started += 1;
                Stage::Wait
            }
        };
        match pending.stage {
            Stage::Write(_) => connection.writes_started += 1,
            Stage::Read | Stage::Wait => connection.reads_started += 1,
            Stage::PiggybackedRead | Stage::Queued => {}
        }
    }

    /// Answers a request, and starts the requests that were waiting for it.
    pub(super) fn answer(&mut self, client: ClientId, slot: Slot, answer: Answer) {
        let refusal = match &answer {
            Answer::Refused(refusal) => *refusal,
            _ => Refusal::NotInTime,
        };
        let completion = self.complete(client, slot);
        if completion.client_is_connected {
            self.answers.push(Answered { client, slot, answer });
        }
        for (slot, _) in completion.orphaned_reads {
            self.answer(client, slot, Answer::Refused(refusal));
        }
        if completion.was_last {
            self.release_if_idle(client);
        } else if completion.has_queue {
            self.start_queued(client);
        }
    }

    /// Removes a request that is answered or abandoned. Does nothing if it is no longer pending.
    fn complete(&mut self, client: ClientId, slot: Slot) -> Completion {
        let mut completion = Completion::default();
        let Some(connection) = self.connections.get_mut(&client) else { return completion };
        let Some(request) = connection.pending.remove(slot) else { return completion };
        self.pending_requests -= 1;
        self.pending_bytes -= request.bytes;
        match request.stage {
            Stage::Queued => connection.queue.retain(|(queued, _)| *queued != slot),
            Stage::PiggybackedRead => {}
            Stage::Write(sequence) => {
                completion.orphaned_reads = self.writes.finish(sequence);
                connection.writes_started -= 1;
                if connection.writes_started == 0 {
                    let reads = std::mem::take(&mut connection.blocked_reads);
                    self.reads.unblock(client, reads);
                }
            }
            Stage::Read | Stage::Wait => {
                connection.waits_started -= usize::from(request.stage == Stage::Wait);
                connection.reads_started -= 1;
                connection.blocked_reads.retain(|(blocked, _)| *blocked != slot);
            }
        }
        completion.client_is_connected = !connection.closed;
        completion.was_last = connection.pending.is_empty();
        completion.has_queue = !connection.queue.is_empty();
        completion
    }

    /// Shrinks a connection without pending requests, or removes it if its client has hung up.
    fn release_if_idle(&mut self, client: ClientId) {
        if let Some(connection) = self.connections.get_mut(&client)
            && connection.pending.is_empty()
        {
            connection.queue.shrink_to(IDLE_CAPACITY);
            if connection.closed {
                self.connections.remove(&client);
            }
        }
    }
}
