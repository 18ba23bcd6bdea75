//! How a run that starts from empty disks ends: every place has a member, or every empty server has
//! reported that the majority is lost. Without a majority, a damaged server waits forever, and so
//! do the empty servers beside it.

use super::addresses_of;
use crate::config::limits::{FOUNDING_DELAY_MS, MAJORITY_LOST_DELAY_MS};
use crate::raft::types::ServerId;
use crate::server::Admission;
use crate::server::bootstrap::Mode;
use crate::sim::base::{CheckResult, HostId, Micros, id_of};
use crate::sim::check::bootstrap::has_one_member_per_place;
use crate::sim::check::liveness;
use crate::sim::world::World;

/// The rounds that one server may need to found the cluster or to be admitted, other than those
/// that it spends waiting for the cluster.
const ROUNDS_MAX: u64 = 10;

impl World {
    /// At each tick of `host`: if it leads, the operator has the places of the servers admitted
    /// that only join, as with `member add` or `member replace`.
    pub(in crate::sim::world) fn admit_joiners(&mut self, host: HostId) {
        if self.bootstrap.is_none() || !self.server(host).raft().is_leader() {
            return;
        }
        for joiner in self.host_ids() {
            if !self.place(joiner).is_some_and(|it| it.is_empty && it.mode == Mode::Join) {
                continue;
            }
            let place = id_of(joiner).0;
            let token = self.host(joiner).directory;
            let is_replica = self.run().replicas.contains(joiner);
            let leader = self.server(host);
            let latest = leader.roster().get(place).map(|record| ServerId(record.server));
            let replaces = leader.occupant(place).or(latest);
            let is_admitted = replaces.is_some_and(|server| {
                leader.roster().is_non_voter(server.0) && !leader.is_other_directory(server, token)
            });
            if !is_admitted {
                let addresses = Some(addresses_of(place));
                // `member replace` does not say that the successor is a read replica too.
                let is_read_replica = is_replica && leader.occupant(place).is_none();
                let _step = leader.admit(Admission {
                    addresses,
                    replaces,
                    is_read_replica,
                    ..Admission::new(place)
                });
            }
        }
    }

    /// The time that the empty servers add to the bound on recovery.
    pub(in crate::sim::world) fn bootstrap_time_max(&self) -> Micros {
        self.bootstrap.as_ref().map_or(0, |run| {
            let delays = (FOUNDING_DELAY_MS + MAJORITY_LOST_DELAY_MS) * 1000 / run.plan.clock_speed;
            let each = delays + run.plan.creation_max + ROUNDS_MAX * run.plan.round_timeout;
            each * self.plan.servers as u64
        })
    }

    /// Whether no server is missing from the cluster.
    pub(in crate::sim::world) fn is_complete(&self) -> bool {
        self.bootstrap.is_none()
            || has_one_member_per_place(&self.view(), self.read_replica_hosts())
    }

    /// Call when the faults stop.
    pub(in crate::sim::world) fn note_remaining_damage(&mut self) {
        if let Some(run) = &mut self.bootstrap {
            let is_damaged = run.places.iter().any(|place| place.is_damaged);
            run.may_wait_forever = run.has_risked_majority && is_damaged;
        }
    }

    /// Whether there are empty servers, and all have reported that the majority is lost or may be
    /// unable to.
    pub(in crate::sim) fn has_lost_majority(&self) -> bool {
        if self.bootstrap.as_ref().is_some_and(|run| run.may_wait_forever) {
            return true;
        }
        let places = self.bootstrap.iter().flat_map(|run| &run.places);
        let mut empty = places.filter(|place| place.is_empty).peekable();
        empty.peek().is_some() && empty.all(|place| place.has_reported_loss)
    }

    /// Checks that a cluster whose majority was reported lost has stayed stopped.
    pub(in crate::sim::world) fn check_loss(&mut self) -> CheckResult {
        if self.has_lost_majority() {
            self.run_until(self.now + 3 * liveness::stability_time(&self.view()))?;
        }
        let committed = self.safety.committed_count();
        self.bootstrap.as_ref().map_or(Ok(()), |run| run.checker.check_verdict(committed))
    }
}
