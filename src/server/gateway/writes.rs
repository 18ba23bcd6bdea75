//! Sends writes to the leader, and retries them until they are applied (§8, diss. §6.3).
//!
//! Each write gets the next sequence number when it starts. A cursor separates the writes that have
//! been sent to the current leader from the rest. A retry, called an *attempt*, moves the cursor
//! back to the oldest pending write, as in go-back-N. The leader accepts an attempt's messages only
//! in order (`inbox`), so one gateway's writes enter the log in sequence order.
//!
//! Every command also carries a *low-water mark*: the lowest sequence number that is still pending.
//! The state machine executes nothing below the mark, and so need not remember those requests.

use super::ext::large;
use super::message::PeerMessage;
use super::sequence_map::SequenceMap;
use super::{Answer, ClientId, Gateway, PendingRead, Slot, is_large};
use crate::kv::reply::Reply;
use crate::kv::request::{RequestId, Statement, encoding};
use crate::raft::types::{Command, Entry, Payload, ServerId};
use crate::server::coverage::{self, Branch};

/// After a refusal, large writes wait for this fraction of their deadline's extension.
const LARGE_BACKOFF_DIVISOR: u64 = 16;

/// A shorter command executes in a fraction of any deadline.
const SLOW_COMMAND_BYTES_MIN: usize = 256 * 1024;

/// The writes that have started and not completed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Writes {
    pub(super) last_sequence: u64,
    pub(super) started: SequenceMap<u64, PendingWrite>,
    /// Sequence numbers below this have been sent in the current attempt.
    cursor: u64,
    attempt: u64,
    /// The number of the next message in this attempt.
    part: u64,
    /// After a refusal by the leader: the tick at which to start the next attempt.
    backoff_until: Option<u64>,
    /// The last tick at which a write was answered, an attempt started, or no write was in flight.
    pub(super) progress_at: u64,
    /// The highest sequence number of an abandoned write.
    last_abandoned: u64,
    /// The number of writes that have piggybacked reads.
    pub(super) with_reads: usize,
    /// The total size of the large writes in `started`.
    pub(super) large_bytes: usize,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct PendingWrite {
    pub(super) client: ClientId,
    pub(super) slot: Slot,
    pub(super) command: Command,
    /// The write has been forwarded or proposed at least once, so it can no longer be refused.
    pub(super) sent: bool,
    /// The write has timed out after it was sent. See [`Writes::abandon`].
    pub(super) abandoned: bool,
    /// The reads that piggyback on it.
    pub(super) reads: Vec<(Slot, Statement)>,
}

impl Writes {
    /// Tags the command with a new request ID and queues it. Returns its sequence number.
    pub(super) fn start(
        &mut self,
        (server, incarnation): (ServerId, u64),
        client: ClientId,
        slot: Slot,
        mut command: Command,
    ) -> u64 {
        self.last_sequence += 1;
        let sequence = self.last_sequence;
        let low_water_mark = self.started.first_key().unwrap_or(sequence);
        let request = RequestId { server: server.0, incarnation, sequence };
        encoding::tag(&mut command.0, request, low_water_mark);
        self.large_bytes += large_bytes(&command);
        let write =
            PendingWrite { client, slot, command, sent: false, abandoned: false, reads: vec![] };
        self.started.push(sequence, write);
        sequence
    }

    /// Removes a write that has been answered, and returns the reads that still piggyback on it. An
    /// abandoned write stays until no older write is pending.
    pub(super) fn finish(&mut self, sequence: u64) -> Vec<(Slot, Statement)> {
        let reads = self.take_reads(sequence);
        if self.started.get(sequence).is_some_and(|write| !write.abandoned) {
            self.discard(sequence);
        } else if self.started.first_key().is_some_and(|oldest| oldest < sequence) {
            coverage::reached(Branch::AbandonedWriteKept);
        }
        while let Some(first) = self.started.first_key()
            && self.started.get(first).is_some_and(|write| write.abandoned)
        {
            self.discard(first);
        }
        reads
    }

    fn discard(&mut self, sequence: u64) {
        let write = self.started.remove(sequence);
        self.large_bytes -= write.map_or(0, |write| large_bytes(&write.command));
    }

    /// How much longer than usual the pending writes may take, because of their size.
    pub(super) fn extension_ticks(&self) -> u64 {
        match self.large_bytes {
            0 => 0,
            bytes => large::extension_ticks(bytes), // ext::large
        }
    }

    /// Removes a write that the state machine has seen, even if it was abandoned.
    fn remove(&mut self, sequence: u64) {
        if let Some(write) = self.started.get_mut(sequence) {
            write.abandoned = false;
            self.finish(sequence);
        }
    }

    /// Attaches a read to a write that has not been sent, or else returns the read. A write that
    /// has been sent may precede, in the log, other writes that completed before the read arrived.
    pub(super) fn piggyback(
        &mut self,
        sequence: u64,
        slot: Slot,
        statement: Statement,
    ) -> Result<(), Statement> {
        let Some(write) = self.started.get_mut(sequence) else { return Err(statement) };
        if write.sent {
            return Err(statement);
        }
        self.with_reads += usize::from(write.reads.is_empty());
        write.reads.push((slot, statement));
        Ok(())
    }

    pub(super) fn take_reads(&mut self, sequence: u64) -> Vec<(Slot, Statement)> {
        let Some(write) = self.started.get_mut(sequence) else { return Vec::new() };
        self.with_reads -= usize::from(!write.reads.is_empty());
        std::mem::take(&mut write.reads)
    }

    pub(super) fn was_sent(&self, sequence: u64) -> bool {
        self.started.get(sequence).is_some_and(|write| write.sent)
    }

    /// Marks a write that timed out after it was sent.
    ///
    /// A delayed copy of it must not execute after a later write of the same connection. So later
    /// writes are resent with a low-water mark above it (`next_unsent`). The mark cannot rise while
    /// an older write of another client is pending. Until then, the abandoned write is still resent
    /// in its place in the sequence.
    pub(super) fn abandon(&mut self, sequence: u64) {
        coverage::reached(Branch::WriteAbandoned);
        self.last_abandoned = self.last_abandoned.max(sequence);
        if let Some(write) = self.started.get_mut(sequence) {
            write.abandoned = true;
        }
    }

    /// Whether writes are in flight and none has been answered for `ticks`.
    pub(super) fn are_stalled(&mut self, now: u64, ticks: u64) -> bool {
        if self.started.first_key().is_none_or(|oldest| oldest >= self.cursor) {
            self.progress_at = now;
        }
        now - self.progress_at >= ticks
    }

    pub(super) fn has_unsent(&self) -> bool {
        self.backoff_until.is_none()
            && self.started.last_key().is_some_and(|newest| newest >= self.cursor)
    }

    /// Starts over from the oldest pending write.
    pub(super) fn start_attempt(&mut self, now: u64) {
        self.progress_at = now;
        self.cursor = 0;
        self.attempt += 1;
        self.part = 0;
        self.backoff_until = None;
    }

    pub(super) fn end_backoff(&mut self, now: u64) {
        if self.backoff_until.is_some_and(|until| now >= until) {
            self.start_attempt(now);
        }
    }

    /// The next command to send, with its low-water mark raised above all abandoned writes if
    /// possible.
    fn next_unsent(&mut self) -> Option<(u64, &Command)> {
        if self.backoff_until.is_some() {
            return None;
        }
        let oldest = self.started.first_key()?;
        let (sequence, _) = self.started.first_from(self.cursor)?;
        let command = &mut self.started.get_mut(sequence)?.command;
        // The mark must pass the discarded writes even while a later abandoned write is kept.
        if encoding::low_water_mark(&command.0) < oldest.min(self.last_abandoned + 1) {
            coverage::reached(Branch::LowWaterMarkRaised);
            encoding::raise_low_water_mark(&mut command.0, oldest);
        }
        Some((sequence, command))
    }

    fn mark_sent(&mut self, sequence: u64) {
        assert!(sequence >= self.cursor, "writes are sent in sequence order");
        self.cursor = sequence + 1;
        if let Some(write) = self.started.get_mut(sequence) {
            write.sent = true;
        }
    }
}

pub(super) fn large_bytes(command: &Command) -> usize {
    if is_large(command.len()) { command.len() } else { 0 }
}

impl Gateway {
    /// If this server leads: the next write to propose, with its sequence number. Returns the same
    /// write until `proposed` is called for it.
    pub fn next_proposal(&mut self) -> Option<(u64, Command)> {
        if !self.is_leader() {
            return None;
        }
        self.writes.next_unsent().map(|(sequence, command)| (sequence, command.clone()))
    }

    /// Records that the local core has appended the write.
    pub fn proposed(&mut self, sequence: u64) {
        self.writes.mark_sent(sequence);
    }

    /// Builds the next message of the current attempt.
    pub(super) fn take_forward(&mut self) -> Option<PeerMessage> {
        let mut commands = Vec::new();
        let mut bytes = 0;
        while let Some((sequence, command)) = self.writes.next_unsent() {
            bytes += command.len();
            if bytes > self.options.forward_bytes_max && !commands.is_empty() {
                break;
            }
            commands.push(command.clone());
            self.writes.mark_sent(sequence);
        }
        if commands.is_empty() {
            return None;
        }
        let part = self.writes.part;
        self.writes.part += 1;
        let incarnation = self.incarnation;
        let attempt = self.writes.attempt;
        Some(PeerMessage::Forward { incarnation, attempt, part, commands })
    }

    /// The leader did not append all of an attempt. Some of the writes may be in a log all the
    /// same, so they stay pending and are resent after a backoff.
    pub fn handle_forward_refused(&mut self, from: ServerId, incarnation: u64, attempt: u64) {
        let is_current = (incarnation, attempt) == (self.incarnation, self.writes.attempt);
        if is_current && self.follows(from) {
            coverage::reached(Branch::ForwardRefused);
            let extension_ticks = self.writes.extension_ticks() / LARGE_BACKOFF_DIVISOR;
            self.writes.backoff_until =
                Some(self.now + self.options.backoff_ticks + extension_ticks);
        } else {
            coverage::reached(Branch::RefusalOutdated);
        }
    }

    /// Gives a long write more time, because it is about to be applied.
    pub(crate) fn extend_while_applying(&mut self, entry: &Entry) {
        if let Payload::Command(command) = &entry.payload
            && command.len() >= SLOW_COMMAND_BYTES_MIN
        {
            self.extend_deadline_of(command); // ext::large
        }
    }

    /// Takes the reads that must execute right after this entry, which is about to be applied.
    pub(crate) fn take_reads_after(&mut self, entry: &Entry) -> Vec<PendingRead> {
        let Payload::Command(command) = &entry.payload else { return Vec::new() };
        if self.writes.with_reads == 0 {
            return Vec::new();
        }
        // A control entry has no request ID.
        let Ok(request) = encoding::request_id(&command.0) else { return Vec::new() };
        let Some(&PendingWrite { client, .. }) = self.pending_write(request) else {
            return Vec::new();
        };
        let reads = self.writes.take_reads(request.sequence).into_iter();
        let state = self.clients.get(&client);
        reads
            .filter(|(slot, _)| state.is_some_and(|it| it.pending.get(*slot).is_some()))
            .map(|(slot, statement)| PendingRead { client, slot, statement })
            .collect()
    }

    /// The state machine has applied an entry, in `elapsed_us`. `reply` is `None` for a duplicate,
    /// which answers no client: only the first copy has a reply.
    pub(crate) fn write_applied(
        &mut self,
        request: RequestId,
        reply: Option<Reply>,
        elapsed_us: u64,
    ) {
        let Some(reply) = reply else { return };
        self.observe_entry_time(ServerId(request.server), elapsed_us); // ext::throttle
        let Some(&PendingWrite { client, slot, .. }) = self.pending_write(request) else { return };
        self.writes.progress_at = self.now;
        if !self.throttle.started.is_empty() {
            self.observe_write_time(client, slot, elapsed_us); // ext::throttle
        }
        self.answer(client, slot, Answer::Done(reply));
        // An abandoned write was answered earlier, so `answer` has not removed it.
        self.writes.remove(request.sequence);
        if !self.backpressure.turns.is_empty() {
            self.admit_waiting(); // ext::backpressure
        }
    }

    /// The state machine was restored from a snapshot. The pending writes that the snapshot covers
    /// will never be applied here, so their outcome is unknown. The others stay pending.
    pub fn restored(&mut self, is_covered: impl Fn(RequestId) -> bool) {
        let server = self.id.0;
        let incarnation = self.incarnation;
        let covered: Vec<_> = (self.writes.started.iter())
            .filter(|&(sequence, _)| is_covered(RequestId { server, incarnation, sequence }))
            .map(|(sequence, write)| (sequence, write.client, write.slot))
            .collect();
        if !covered.is_empty() {
            coverage::reached(Branch::WriteInSnapshot);
        }
        for (sequence, client, slot) in covered {
            self.answer(client, slot, Answer::Unknown);
            self.writes.remove(sequence);
        }
    }

    /// Whether this request is one of this gateway's pending writes.
    pub fn is_pending(&self, request: RequestId) -> bool {
        self.pending_write(request).is_some()
    }

    pub(crate) fn origin_of(&self, request: RequestId) -> Option<(ClientId, Slot)> {
        self.pending_write(request).map(|write| (write.client, write.slot))
    }

    /// The client's request that this entry executes, if it is one of the pending writes.
    pub(crate) fn origin_of_entry(&self, entry: &Entry) -> Option<(ClientId, Slot)> {
        let Payload::Command(command) = &entry.payload else { return None };
        self.origin_of(encoding::request_id(&command.0).ok()?)
    }

    fn pending_write(&self, request: RequestId) -> Option<&PendingWrite> {
        let is_ours = (request.server, request.incarnation) == (self.id.0, self.incarnation);
        if is_ours { self.writes.started.get(request.sequence) } else { None }
    }
}
