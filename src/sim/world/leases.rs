//! The check of leases: while a leader could still use one, nobody who has its entry campaigns, and
//! nobody is elected.
//!
//! That can go unnoticed by clients, so it is reported only at the end of the run. If a client has
//! read a stale value, the check of the history shows that instead.

use super::World;
use crate::raft::event::Event;
use crate::raft::types::EntryId;
use crate::sim::base::{HostId, Violation, id_of};

impl World {
    /// Call with each event of the core of `host`.
    pub(super) fn check_leases(&mut self, host: HostId, event: &Event) {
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
        if let Some(lease) = self.host_ids().filter_map(|it| self.lease_of(it)).find(forbids) {
            let (id, step) = (id_of(host), self.stats.steps);
            self.broken_lease.get_or_insert(Violation {
                property: "Elections wait for a lease",
                detail: format!("at step {step}, the lease {lease} holds, and {id} {event}"),
            });
        }
    }

    fn lease_of(&self, host: HostId) -> Option<EntryId> {
        let machine = self.host(host);
        let process = machine.process.as_ref()?;
        process.server.lease_at(process.clock_at(self.now, machine.tick_percent) / 1000)
    }
}
