//! The invariants of a gateway: its counters and queues agree with its pending requests.
//!
//! The clients' `pending` maps are the truth, and everything else is derived from them so that a
//! request costs little. These checks count it all again, which is too slow for a real server. The
//! simulator runs them at every tick, and the tests after every step. What costs only a comparison
//! is also asserted where the counter changes.

use std::collections::BTreeSet;

use super::client::{ClientState, Stage};
use super::ext::growth::is_small;
use super::{ClientId, Gateway, RequestKind, Slot, is_large};
use crate::config::limits::DATABASES;
use crate::kv::request::Growth;

impl Gateway {
    /// Panics if this gateway's state violates an invariant.
    pub(crate) fn check_invariants(&self) {
        self.check_totals();
        self.clients.values().for_each(check_client);
        self.check_turns();
        self.check_writes();
        self.check_reads();
        self.throttle.check_invariants();
    }

    fn check_totals(&self) {
        let mut requests = 0;
        let mut bytes = 0;
        let mut large_bytes = 0;
        let mut growth = Growth::NONE;
        let mut small_growth = Growth::NONE;
        let mut database_growth = [Growth::NONE; DATABASES];
        for (_, request) in self.clients.values().flat_map(|state| state.pending.iter()) {
            requests += 1;
            if request.stage != Stage::Waiting {
                let charged_bytes = self.charged_bytes(request.footprint.bytes);
                bytes += charged_bytes;
                large_bytes += if is_large(request.footprint.bytes) { charged_bytes } else { 0 };
                growth += request.footprint.growth;
                for database in (request.footprint.databases & self.limited_databases).iter() {
                    database_growth[database.position()] += request.footprint.growth;
                }
                if is_small(request.footprint.growth) {
                    small_growth += request.footprint.growth;
                }
            }
        }
        assert_eq!(self.pending_requests, requests, "every pending request is counted");
        assert_eq!(self.pending_bytes, bytes, "the size of every admitted request is counted");
        assert_eq!(self.pending_large_bytes, large_bytes, "every large request is counted");
        assert_eq!(self.pending_growth, growth, "the growth of every admitted write is counted");
        assert_eq!(self.pending_small_growth, small_growth, "every small write is counted");
        assert_eq!(self.pending_database_growth, database_growth, "it is counted in its database");
    }

    /// A client that has lost its turn would wait until its deadline.
    fn check_turns(&self) {
        for (client, state) in &self.clients {
            let has_turn = state.wait_reason.is_some() && self.backpressure.turns.contains(client);
            assert!(state.waiting.is_empty() || has_turn, "a waiting client has a turn");
            assert!(
                !state.is_throttled || self.throttle.turns.contains(client),
                "a throttled client has a turn"
            );
            let slots = (*client, Slot(0))..=(*client, Slot(u64::MAX));
            let in_lanes = self.throttle.started.range(slots).count() as u64;
            assert_eq!(state.window.in_flight, in_lanes, "a client's window counts its writes");
        }
    }

    fn check_writes(&self) {
        let mut unanswered = 0;
        let mut with_reads = 0;
        let mut large_bytes = 0;
        for (sequence, write) in self.writes.started.iter() {
            let request = self.clients.get(&write.client).and_then(|it| it.pending.get(write.slot));
            let is_pending = request.is_some_and(|it| it.stage == Stage::Write(sequence));
            assert_ne!(is_pending, write.abandoned, "a write is either pending or abandoned");
            assert!(write.sent || !write.abandoned, "only a write that was sent is abandoned");
            unanswered += usize::from(is_pending);
            with_reads += usize::from(!write.reads.is_empty());
            large_bytes += super::writes::large_bytes(&write.command);
        }
        let started: usize = self.clients.values().map(|state| state.writes_started).sum();
        assert_eq!(started, unanswered, "a write that has started is kept until it is answered");
        assert_eq!(self.writes.with_reads, with_reads, "writes with piggybacked reads are counted");
        assert_eq!(self.writes.large_bytes, large_bytes, "every large write is counted");
    }

    /// A read that no list holds would block its client's later requests until its deadline.
    fn check_reads(&self) {
        let held: BTreeSet<(ClientId, Slot)> =
            self.reads.unreleased().map(|read| (read.client, read.slot)).collect();
        for (&client, state) in &self.clients {
            for (slot, statement) in &state.unreleased_reads {
                let is_held = statement.is_some() || held.contains(&(client, *slot));
                assert!(is_held, "a read that has started is kept until it is released");
            }
        }
    }
}

fn check_client(state: &ClientState) {
    let count = |is_counted: fn(Stage) -> bool| {
        state.pending.iter().filter(|(_, request)| is_counted(request.stage)).count()
    };
    let waiting = count(|stage| stage == Stage::Waiting);
    assert_eq!(state.waiting.len(), waiting, "every request that waits for capacity is in line");
    let queued = count(|stage| stage == Stage::Queued);
    assert_eq!(state.queue.len(), queued, "every request that has not started is queued");
    let writes = count(|stage| matches!(stage, Stage::Write(_)));
    assert_eq!(state.writes_started, writes, "a client's started writes are counted");
    let reads = count(|stage| matches!(stage, Stage::Read | Stage::Wait));
    assert_eq!(state.reads_started, reads, "a client's started reads are counted");
    let waits = count(|stage| stage == Stage::Wait);
    assert_eq!(state.waits_started, waits, "a client's WAITINDEX requests are counted");

    assert!(state.unreleased_reads.len() <= reads, "only a read that has started is held back");
    let is_stuck = state.queue.front().is_some_and(|(slot, it)| state.may_start(*slot, it));
    assert!(!is_stuck, "a queued request starts as soon as its client's order allows it");
    let is_write = |(_, it): &(Slot, RequestKind)| matches!(it, RequestKind::Write(_));
    let only_writes = count(|_| true) == writes + queued && state.queue.iter().all(is_write);
    assert!(!state.closed || only_writes, "only writes outlast a client that has hung up");
    assert!(!state.closed || !state.pending.is_empty(), "an idle client that hung up is removed");
}
