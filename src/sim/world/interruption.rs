//! Applies the fault injector's interruptions of membership changes and of upgrades.

use super::World;
use crate::raft::Raft;
use crate::sim::base::{HostId, TICK};
use crate::sim::nemesis::{Interruption, Kinds, Links, PendingChange};

impl World {
    /// Continues an interruption, or interrupts a membership change. `host` has just ticked and
    /// received the operator's commands, so it has not yet sent a change that either has caused.
    pub(super) fn interrupt_after_tick(&mut self, host: HostId) {
        let server = &mut self.hosts[usize::from(host)].running().server;
        self.nemesis.interruption.take_if(|it| it.is_over(self.now));
        if let Some(interruption) = &self.nemesis.interruption {
            if interruption.wants_snapshot(host, &mut self.random) {
                server.request_snapshot();
            }
            return;
        }
        let raft = server.raft();
        if let Some(kinds) = self.plan.members.interruptions()
            && raft.is_leader()
            && has_uncommitted_change(raft)
        {
            self.start_interruption(host, kinds);
        }
    }

    /// `leader` has appended an entry that raises the cluster version, in the step that just ended.
    /// Strikes seldom reach an upgrade, because the raise at the start of a run uses them up.
    pub(super) fn interrupt_upgrade(&mut self, leader: HostId) {
        if let Some(kinds) = self.plan.upgrade_interruption
            && !self.nemesis.stopped
            && self.nemesis.interruption.is_none()
            && self.is_upgrading(leader)
            && let Some(blocked) = self.start_interruption(leader, kinds)
        {
            self.plan.upgrade_interruption = None;
            // The entry may have left in the same step.
            self.drop_in_flight(blocked);
        }
    }

    /// Returns the links that the interruption blocks, if one is possible.
    fn start_interruption(&mut self, leader: HostId, kinds: Kinds) -> Option<Links> {
        let raft = self.hosts[usize::from(leader)].running().server.raft();
        let change = PendingChange {
            leader,
            previous: raft.log().membership_at(raft.commit_index()),
            servers: self.plan.servers,
            now: self.now,
            election_timeout: u64::from(self.plan.raft.election_max_ticks) * TICK,
        };
        let interruption = Interruption::draw(&mut self.random, &change, kinds)?;
        let blocked = interruption.blocked;
        interruption.faults.iter().for_each(|fault| self.add_to_schedule(*fault));
        self.nemesis.interruption = Some(interruption);
        Some(blocked)
    }
}

fn has_uncommitted_change(raft: &Raft) -> bool {
    raft.log().membership_index() > raft.commit_index()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::types::{EntryId, SnapshotId};
    use crate::sim::base::{HOSTS_MAX, Trace};
    use crate::sim::nemesis::Kinds;
    use crate::sim::plan::Plan;

    /// A membership entry in a server's log, and that server's state when the entry arrived.
    #[derive(Clone, Copy)]
    struct Held {
        entry: EntryId,
        incarnation: u32,
        snapshot: SnapshotId,
        has_restarted: bool,
        has_new_snapshot: bool,
    }

    /// How often a membership entry was replaced, by circumstance.
    #[derive(Debug, Default)]
    struct Replaced {
        after_snapshot: u32,
        after_snapshot_and_restart: u32,
        by_install: u32,
        by_truncation: u32,
    }

    fn count_replaced_changes(plan: Plan, replaced: &mut Replaced) {
        let seed = plan.seed;
        let mut world = World::new(plan, Trace::off());
        let mut held: [Option<Held>; HOSTS_MAX] = [None; HOSTS_MAX];
        while world.stats.steps < 6_000 {
            assert_eq!(world.step(), Ok(()), "seed {seed}");
            for (host, held) in world.hosts.iter().zip(&mut held) {
                let Some(process) = &host.process else { continue };
                let raft = process.server.raft();
                let incarnation = host.incarnation;
                let log = raft.log();
                let snapshot = raft.snapshots().newest();
                let Some(it) = held else {
                    *held = has_uncommitted_change(raft).then(|| Held {
                        entry: log.id_at(log.membership_index()),
                        incarnation,
                        snapshot,
                        has_restarted: false,
                        has_new_snapshot: false,
                    });
                    continue;
                };
                let is_in_log = log.term_at(it.entry.index) == Some(it.entry.term);
                if is_in_log && raft.commit_index() < it.entry.index {
                    it.has_new_snapshot |= snapshot != it.snapshot;
                    it.has_restarted |= it.has_new_snapshot && incarnation != it.incarnation;
                    it.incarnation = incarnation;
                    continue;
                }
                let mut committed = world.safety.committed().map(|entry| entry.id);
                if !is_in_log && !committed.any(|id| id == it.entry) {
                    let is_install = log.base().index >= it.entry.index;
                    replaced.after_snapshot += u32::from(it.has_new_snapshot);
                    replaced.after_snapshot_and_restart += u32::from(it.has_restarted);
                    replaced.by_install += u32::from(is_install);
                    replaced.by_truncation += u32::from(!is_install);
                }
                *held = None;
            }
        }
    }

    #[test]
    #[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
    fn changes_are_often_replaced_after_snapshots_and_restarts() {
        let mut replaced = Replaced::default();
        let plans = (0..80).map(|seed| Plan::draw(seed, None, Kinds::ALL));
        for plan in plans.filter(|plan| plan.members.may_change()) {
            count_replaced_changes(plan, &mut replaced);
        }
        let Replaced { after_snapshot, after_snapshot_and_restart, by_install, by_truncation } =
            replaced;
        let counts = [after_snapshot, after_snapshot_and_restart, by_install, by_truncation];
        println!("{replaced:?}");
        assert!(counts.iter().all(|count| *count >= 3), "{replaced:?}");
    }
}
