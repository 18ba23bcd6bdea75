//! Linearizable reads without log entries: the gateway's half of ReadIndex (diss. §6.4).
//!
//! The gateway requests a read index from the leader, and executes the read once the local state
//! machine has applied that index. A read moves through `unsent`, `in_flight`, `confirmed` and
//! `ready`.
//!
//! Reads that arrive together share one ReadIndex request. A read joins only a request that has not
//! been sent: one in flight may have been answered before the read arrived, with an index that is
//! too old. A reply therefore confirms the reads of its own request and of earlier ones, but never
//! of later ones (S23).
//!
//! A connection's reads are released in the order they were sent, whichever is confirmed first.
//! They all execute on the local state machine, so a later one never sees an older state.

use std::collections::{BTreeMap, BTreeSet};

use super::client::{ClientState, Stage};
use super::message::{PeerMessage, ReadRequestId};
use super::{Answer, PendingRead};
use super::{ClientId, Gateway, Slot};
use crate::kv::read_context::ReadClock;
use crate::kv::reply::{ReadResult, integer};
use crate::kv::request::{Action, Query, Statement};
use crate::raft::types::{Index, ServerId};
use crate::server::coverage::{self, Branch};

/// The reads that have started and not been handed to the state machine.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Reads {
    /// Waiting for the next ReadIndex request.
    unsent: Vec<PendingRead>,
    /// Waiting for the reply to the ReadIndex request with this number.
    in_flight: BTreeMap<u64, Vec<PendingRead>>,
    /// Waiting for the state machine to apply this index.
    confirmed: BTreeMap<Index, Vec<PendingRead>>,
    /// Waiting for no index: stale reads, and reads whose wait for an index has timed out.
    unconditional: Vec<PendingRead>,
    /// The WAITINDEX requests and retries in `confirmed`, by the tick at which they stop waiting.
    waits: BTreeSet<(u64, Index, ClientId, Slot)>,
    /// The lowest read index that has been confirmed since this server started.
    lowest_read_index: Option<Index>,
    /// The index at which reads were last released.
    applied: Index,
    /// The tick at which `applied` last rose.
    pub(super) applied_at: u64,
    /// The server's last report of the time.
    pub(super) clock: ReadClock,
    /// Released reads whose result will be discarded, because an earlier read of their connection
    /// executes again (`ext::overdue`).
    pub(super) superseded: BTreeMap<(ClientId, Slot), PendingRead>,
    /// May execute now.
    ready: Vec<PendingRead>,
    /// The number of the last ReadIndex request, whether our own or a peer's.
    last_number: u64,
    /// Another request is due for the reads in flight. See [`Reads::hedge`].
    hedging: bool,
    /// While we lead: peers' ReadIndex requests, by the number that the local core knows them by.
    requesters: BTreeMap<u64, (ServerId, ReadRequestId)>,
    /// After a refusal by a server that was not the leader: the tick at which to retry.
    backoff_until: Option<u64>,
    /// The last tick at which a request was confirmed or retried, or none was in flight.
    pub(super) progress_at: u64,
}

/// The statement of a request that reads no data.
pub(super) fn applied_index() -> Statement {
    Statement::in_first(Action::Query(Query::AppliedIndex))
}

impl Reads {
    pub(super) fn start(&mut self, client: ClientId, slot: Slot, statement: Statement) {
        let read = PendingRead { client, slot, statement };
        self.unsent.push(read);
    }

    /// A stale read needs no read index. It is not `ready` yet, because it must wait for the
    /// earlier requests of its connection.
    pub(super) fn start_stale(&mut self, client: ClientId, slot: Slot, statement: Statement) {
        let read = PendingRead { client, slot, statement };
        self.unconditional.push(read);
    }

    /// Starts a WAITINDEX: a read of the applied index that waits for `index` until tick `until`.
    pub(super) fn start_wait(&mut self, client: ClientId, slot: Slot, index: Index, until: u64) {
        self.wait_for(index, PendingRead { client, slot, statement: applied_index() }, until);
    }

    /// Executes a read once `index` is applied, or at tick `until`.
    pub(super) fn wait_for(&mut self, index: Index, read: PendingRead, until: u64) {
        self.waits.insert((until, index, read.client, read.slot));
        self.confirmed.entry(index).or_default().push(read);
    }

    /// Releases the WAITINDEX requests that have timed out. Thousands can wait for the same index
    /// and time out together, so each index is scanned only once.
    pub(super) fn expire_waits(&mut self, now: u64) {
        if self.waits.is_empty() {
            return;
        }
        let later = self.waits.split_off(&(now + 1, Index::ZERO, ClientId(0), Slot(0)));
        let mut by_index: BTreeMap<Index, BTreeSet<(ClientId, Slot)>> = BTreeMap::new();
        for (_, index, client, slot) in std::mem::replace(&mut self.waits, later) {
            by_index.entry(index).or_default().insert((client, slot));
        }
        for (index, due) in by_index {
            let Some(reads) = self.confirmed.remove(&index) else { continue };
            let is_due = |read: &PendingRead| due.contains(&(read.client, read.slot));
            let (expired, waiting): (Vec<_>, Vec<_>) = reads.into_iter().partition(is_due);
            if !waiting.is_empty() {
                self.confirmed.insert(index, waiting);
            }
            if !expired.is_empty() {
                coverage::reached(Branch::WaitExpired);
                self.unconditional.extend(expired);
            }
        }
    }

    /// Whether a ReadIndex request is due.
    pub(super) fn has_unsent(&self) -> bool {
        let hedging = self.hedging && !self.in_flight.is_empty();
        self.backoff_until.is_none() && (!self.unsent.is_empty() || hedging)
    }

    /// Whether requests are in flight and none has been confirmed for `ticks`.
    pub(super) fn are_stalled(&mut self, now: u64, ticks: u64) -> bool {
        if self.in_flight.is_empty() {
            self.progress_at = now;
        }
        now - self.progress_at >= ticks
    }

    /// Schedules another request, and accepts whichever reply arrives first.
    ///
    /// A late reply may be slow and not lost. If `resend` were used here, a link on which every
    /// reply takes longer than `resend_ticks` would never confirm a read.
    pub(super) fn hedge(&mut self, now: u64) {
        self.progress_at = now;
        self.hedging = true;
    }

    /// Treats the requests in flight as lost. Their reads join the next one, ahead of newer reads.
    pub(super) fn resend(&mut self, now: u64) {
        self.progress_at = now;
        let mut reads: Vec<PendingRead> =
            std::mem::take(&mut self.in_flight).into_values().flatten().collect();
        reads.append(&mut self.unsent);
        self.unsent = reads;
        self.backoff_until = None;
    }

    pub(super) fn end_backoff(&mut self, now: u64) {
        if self.backoff_until.is_some_and(|until| now >= until) {
            self.backoff_until = None;
        }
    }

    pub(super) fn retain(&mut self, keep: impl Fn(&PendingRead) -> bool) {
        self.unsent.retain(&keep);
        self.unconditional.retain(&keep);
        self.ready.retain(&keep);
        self.superseded.retain(|_, read| keep(read));
        for reads in self.in_flight.values_mut().chain(self.confirmed.values_mut()) {
            reads.retain(&keep);
        }
        self.in_flight.retain(|_, reads| !reads.is_empty());
        self.confirmed.retain(|_, reads| !reads.is_empty());
    }

    /// The reads that wait for an index, or for an earlier read to execute again.
    pub(super) fn unreleased(&self) -> impl Iterator<Item = &PendingRead> {
        let by_number = self.in_flight.values().chain(self.confirmed.values()).flatten();
        by_number.chain(&self.unsent).chain(&self.unconditional).chain(self.superseded.values())
    }

    /// Releases the connection's reads that no earlier write or read holds back.
    pub(super) fn release(&mut self, client: ClientId, state: &mut ClientState) {
        if state.writes_started > 0 {
            return;
        }
        while let Some((slot, Some(statement))) =
            state.unreleased_reads.pop_front_if(|(_, statement)| statement.is_some())
        {
            if state.reads_executing() > 1 {
                state.released_reads.push_back((slot, statement.clone()));
            }
            self.ready.push(PendingRead { client, slot, statement });
        }
    }

    /// Starts a ReadIndex request for all unsent reads, and returns its number.
    fn start_request(&mut self) -> Option<u64> {
        if !self.has_unsent() {
            return None;
        }
        self.last_number += 1;
        self.hedging = false;
        if !self.unsent.is_empty() {
            self.in_flight.insert(self.last_number, std::mem::take(&mut self.unsent));
        }
        Some(self.last_number)
    }
}

impl Gateway {
    /// Reports the clock, which must not be older than the executions that are reported next.
    pub(crate) fn observe_read_clock(&mut self, clock: ReadClock) {
        self.reads.clock = clock;
    }

    /// If this server leads: the number of a ReadIndex request to pass to the local core. Report
    /// the result to `read_confirmed` or `read_failed` under this number.
    pub fn next_read_request(&mut self) -> Option<u64> {
        if self.is_leader() { self.reads.start_request() } else { None }
    }

    /// Registers a peer's ReadIndex request. Returns the number to pass to the local core.
    pub fn register_peer_read(&mut self, from: ServerId, request: ReadRequestId) -> u64 {
        self.reads.last_number += 1;
        self.reads.requesters.insert(self.reads.last_number, (from, request));
        self.reads.last_number
    }

    /// The local core has confirmed a ReadIndex request, our own or a peer's.
    pub fn read_confirmed(&mut self, number: u64, read_index: Index) {
        match self.reads.requesters.remove(&number) {
            // A peer's request may have been sent long ago, so it does not confirm our own reads.
            Some((requester, request)) => {
                self.send(requester, PeerMessage::ReadIndexReply { request, read_index });
            }
            None => self.confirm(number, read_index),
        }
    }

    /// The local core could not confirm a ReadIndex request, because it is not the leader.
    pub fn read_failed(&mut self, number: u64) {
        if let Some((requester, request)) = self.reads.requesters.remove(&number) {
            self.send(requester, PeerMessage::ReadRefused { request });
        }
        if let Some(reads) = self.reads.in_flight.remove(&number) {
            coverage::reached(Branch::OwnReadFailed);
            self.reads.unsent.extend(reads);
        }
    }

    pub(super) fn take_read_request(&mut self) -> Option<PeerMessage> {
        let sequence = self.reads.start_request()?;
        let request = ReadRequestId { incarnation: self.incarnation, sequence };
        Some(PeerMessage::ReadIndexRequest { request })
    }

    /// Handles the leader's reply to a ReadIndex request. Every incarnation reuses the same
    /// numbers, so a reply to an earlier one is ignored.
    pub fn handle_read_index_reply(&mut self, request: ReadRequestId, read_index: Index) {
        if request.incarnation == self.incarnation {
            self.confirm(request.sequence, read_index);
        }
    }

    /// The receiver of a ReadIndex request was not the leader. Retries after a backoff.
    pub fn handle_read_refused(&mut self, request: ReadRequestId) {
        if request.incarnation != self.incarnation {
            return;
        }
        if self.reads.in_flight.range(..=request.sequence).next().is_some() {
            coverage::reached(Branch::ReadRefused);
            self.reads.resend(self.now);
            self.reads.backoff_until = Some(self.now + self.options.backoff_ticks);
        }
    }

    /// Whether any read has yet to get its read index.
    pub(crate) fn awaits_read_index(&self) -> bool {
        !self.reads.in_flight.is_empty() || !self.reads.unsent.is_empty()
    }

    /// Whether `take_ready_reads(applied)` has reads to release.
    pub fn has_queries(&self, applied: Index) -> bool {
        let confirmed = self.reads.confirmed.first_key_value();
        !self.reads.ready.is_empty()
            || !self.reads.unconditional.is_empty()
            || confirmed.is_some_and(|(&index, _)| index <= applied)
    }

    /// Takes the reads that may execute on a state machine that has applied index `applied`.
    pub(crate) fn take_ready_reads(&mut self, applied: Index) -> Vec<PendingRead> {
        if applied > self.reads.applied {
            self.reads.applied = applied;
            self.reads.applied_at = self.now;
        }
        for read in std::mem::take(&mut self.reads.unconditional) {
            self.release_or_block(read);
        }
        while let Some(entry) = self.reads.confirmed.first_entry()
            && *entry.key() <= applied
        {
            for read in entry.remove() {
                self.release_or_block(read);
            }
        }
        std::mem::take(&mut self.reads.ready)
    }

    /// The state machine has executed a read.
    pub(crate) fn read_executed(&mut self, client: ClientId, slot: Slot, result: ReadResult) {
        let answer = match result {
            ReadResult::Reply(reply) if self.reads.superseded.is_empty() => {
                Some(Answer::Done(reply))
            }
            result => self.answer_or_retry(client, slot, result), // ext::overdue
        };
        if let Some(answer) = answer {
            self.answer(client, slot, answer);
        }
        if !self.backpressure.turns.is_empty() {
            self.admit_waiting(); // ext::backpressure
        }
    }

    /// Confirms one of our requests and all earlier ones, whose replies may have been lost. That is
    /// safe because their reads had all arrived before this request was sent.
    fn confirm(&mut self, number: u64, read_index: Index) {
        while let Some(entry) = self.reads.in_flight.first_entry()
            && *entry.key() <= number
        {
            let mut reads = entry.remove();
            reads.retain(|read| !self.answer_with_index(read, read_index));
            match self.reads.confirmed.get_mut(&read_index) {
                Some(confirmed) => confirmed.extend(reads),
                None => drop(self.reads.confirmed.insert(read_index, reads)),
            }
            self.reads.progress_at = self.now;
            let lowest = self.reads.lowest_read_index.get_or_insert(read_index);
            *lowest = read_index.min(*lowest);
        }
    }

    /// Answers a request that wants only the read index. Returns whether `read` is one.
    fn answer_with_index(&mut self, read: &PendingRead, read_index: Index) -> bool {
        let stage = || Some(self.clients.get(&read.client)?.pending.get(read.slot)?.stage);
        let wants_index = matches!(read.statement.action, Action::Query(Query::AppliedIndex))
            && stage() == Some(Stage::ReadIndex);
        if wants_index {
            self.answer(read.client, read.slot, Answer::Done(integer(read_index.0)));
        }
        wants_index
    }

    /// Whether a state at this index is known to have every entry that was committed when this
    /// server started. Any read index since the start covers those entries.
    pub(crate) fn has_reached_read_index(&self, applied: Index) -> bool {
        self.reads.lowest_read_index.is_some_and(|index| applied >= index)
    }

    /// A read executes only after the earlier requests of its connection.
    pub(super) fn release_or_block(&mut self, read: PendingRead) {
        let client = read.client;
        let Some(state) = self.clients.get_mut(&client) else { return };
        let reads = &mut state.unreleased_reads;
        let Ok(position) = reads.binary_search_by_key(&read.slot, |(slot, _)| *slot) else {
            return; // it has been refused
        };
        reads[position].1 = Some(read.statement);
        self.reads.release(client, state);
    }
}
