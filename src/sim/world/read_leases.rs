//! The check of read leases: while a leader could still use one, nobody who has its entry campaigns
//! or is free to, and nobody is elected.
//!
//! That can go unnoticed by clients, so it is reported only at the end of the run. If a client has
//! read a stale value, the check of the history shows that instead.

use super::World;
use crate::raft::event::Event;
use crate::raft::types::EntryId;
use crate::sim::base::{HostId, Violation, id_of};

const ELECTIONS_WAIT: &str = "Elections wait for a lease";

impl World {
    /// Call with each event of the core of `host`.
    pub(super) fn check_read_leases(&mut self, host: HostId, event: &Event) {
        let (Event::BecamePreCandidate { term }
        | Event::BecameCandidate { term, .. }
        | Event::BecameLeader { term, .. }) = *event
        else {
            return;
        };
        let Some(process) = &self.host(host).process else { return };
        let forbids = |lease: &EntryId| {
            let is_elected = matches!(event, Event::BecameLeader { .. });
            lease.term < term && (is_elected || process.server.raft().log().contains(*lease))
        };
        if let Some(lease) = self.host_ids().filter_map(|it| self.read_lease_of(it)).find(forbids) {
            let detail = format!("the lease {lease} holds, and {} {event}", id_of(host));
            self.report_at_end(Err(Violation { property: ELECTIONS_WAIT, detail }));
        }
    }

    /// Call after each step of `host`. A timeout rarely falls into a lease, so this does not wait
    /// for one.
    pub(super) fn check_read_lease_wait(&mut self, host: HostId) {
        // A server learns the time with its first tick, and cannot campaign before.
        let Some(process) = self.host(host).process.as_ref().filter(|it| it.ticks > 0) else {
            return;
        };
        let raft = process.server.raft();
        if raft.is_leader() || raft.is_candidacy_postponed() {
            return;
        }
        let binds =
            |lease: &EntryId| raft.log().contains(*lease) && raft.membership().contains(raft.id());
        if let Some(lease) = self.host_ids().filter_map(|it| self.read_lease_of(it)).find(binds) {
            let detail = format!("the lease {lease} holds, and {} may campaign", id_of(host));
            self.report_at_end(Err(Violation { property: ELECTIONS_WAIT, detail }));
        }
    }

    pub(super) fn read_lease_of(&self, host: HostId) -> Option<EntryId> {
        let machine = self.host(host);
        let process = machine.process.as_ref()?;
        process.server.read_lease_at(process.clock_at(self.now, machine.tick_percent) / 1000)
    }
}
