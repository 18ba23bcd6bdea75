//! Replaces a host's disk with an empty one, or damages it so that its server cannot start.

use super::{Place, Timer, draw_mode};
use crate::kv::cluster::ClusterVersion;
use crate::raft::quorum::Membership;
use crate::raft::types::Index;
use crate::server::bootstrap::Mode;
use crate::sim::base::{HostId, HostSet, PerTenThousand, host_of, hosts_in, id_of};
use crate::sim::nemesis::{CrashKind, Wipes};
use crate::sim::world::World;
use crate::sim::world::disk::Disk;
use crate::sim::world::queue::Event;

/// The probability that a randomly timed wipe is skipped while some disk is still empty. Otherwise
/// most wipes would hit empty disks, and few servers would get as far as being admitted.
const AWAITS_REPLACEMENT: PerTenThousand = 8_000;

impl World {
    /// Schedules the next randomly timed wipe.
    pub(in crate::sim::world) fn schedule_wipe(&mut self) {
        if let Some(run) = self.bootstrap.as_mut().filter(|run| run.wipes.left > 0) {
            let interval = run.wipes.interval(&mut run.random);
            self.set_timer(interval, Timer::Wipe(None));
        }
    }

    /// May schedule a wipe of `host` shortly from now. Call it at moments when losing the disk is
    /// most likely to expose a bug.
    pub(super) fn aim_wipe(&mut self, host: HostId) {
        let Some(run) = &mut self.bootstrap else { return };
        if let Some(delay) = run.wipes.aim(&mut run.random) {
            self.set_timer(delay, Timer::Wipe(Some(1 << host)));
        }
    }

    /// Call it when `leader` has appended a membership entry. May schedule wipes of the leader and
    /// of the server that the entry promotes.
    pub(in crate::sim::world) fn aim_wipe_at_change(&mut self, leader: HostId) {
        let raft = self.server(leader).raft();
        let before = raft.log().membership_at(raft.commit_index());
        let promoted = raft.membership().servers().find(|voter| !before.contains(*voter));
        promoted.map(host_of).into_iter().chain([leader]).for_each(|host| self.aim_wipe(host));
    }

    pub(in crate::sim::world) fn wipe_all(&mut self, victims: Option<HostSet>) {
        if self.nemesis.stopped {
            return;
        }
        let victims = victims.unwrap_or_else(|| {
            self.schedule_wipe();
            let is_replacing = self.host_ids().any(|host| self.is_empty(host));
            if is_replacing && self.run().random.chance(AWAITS_REPLACEMENT) {
                return 0;
            }
            let servers = self.plan.servers;
            let leader = self.newest_leader();
            Wipes::victims(&mut self.run().random, servers, leader)
        });
        for host in hosts_in(victims) {
            // Data counts only once there has been a leader. Before that, an operator would create
            // the cluster again instead of repairing a disk.
            let has_data = !self.is_empty(host) && self.stats.leaders > 0;
            let run = self.run();
            let is_damage = has_data && run.damage_random.chance(run.damage_rate);
            // A run that damages disks tests repair, so it skips hosts that have no data to repair.
            if (has_data || run.damage_rate == 0) && self.may_wipe(host, is_damage) {
                self.run().has_risked_majority |= !self.keeps_majority_without(host);
                self.wipe(host, is_damage);
                self.damage_another(is_damage);
            }
        }
    }

    /// Sometimes schedules a fault on a second disk. A server finds damage when it starts, and a
    /// power failure restarts several servers at once, so several may find damage together.
    fn damage_another(&mut self, is_damage: bool) {
        let servers = self.plan.servers;
        let run = self.run();
        if is_damage && run.damage_random.chance(5_000) {
            let other = run.damage_random.position(servers);
            self.set_timer(0, Timer::Wipe(Some(1 << other)));
        }
    }

    fn may_wipe(&self, victim: HostId, is_damage: bool) -> bool {
        let Some(run) = self.bootstrap.as_ref().filter(|run| run.wipes.left > 0) else {
            return false;
        };
        // A server repairs a damaged disk only with `--bootstrap`, so spare one that must use
        // `--join`.
        if is_damage && run.replicas.must_only_join(victim, !self.is_empty(victim)) {
            return false;
        }
        // If the last disk with data were wiped, the servers would found a second cluster, and the
        // checkers can follow only one.
        let is_last = self.host_ids().all(|host| host == victim || self.is_empty(host));
        if is_last && self.stats.leaders > 0 && !is_damage {
            return false;
        }
        !run.wipes.spares_majority || self.keeps_majority_without(victim)
    }

    fn keeps_majority_without(&self, victim: HostId) -> bool {
        let run = self.bootstrap.as_ref().expect("only such runs lose disks");
        // Any server may be about to be promoted, even one that has just lost its disk.
        let keeps_majority = |voters: &Membership| {
            let grown = self.host_ids().map(|host| voters.with(self.id(host)));
            grown.chain([voters.clone()]).all(|it| run.checker.keeps_majority(&it, self.id(victim)))
        };
        let committed = self.safety.committed().last().map(|entry| entry.id).unwrap_or_default();
        self.memberships.since(committed).all(keeps_majority)
    }

    pub(super) fn wipe(&mut self, host: HostId, is_damage: bool) {
        let id = self.id(host);
        let had_id = !self.is_empty(host);
        let whose = if had_id { format!("which was {id}") } else { "which was empty".to_owned() };
        let what = if is_damage { "finds its disk damaged" } else { "loses its disk" };
        self.trace(|| format!("FAULT: {}, {whose}, {what}", id_of(host)));
        self.stats.faults += 1;
        self.crash(host, CrashKind::PowerLost);
        self.true_time.on_wipe(host);
        let mut place = self.place_after_wipe(host);
        if is_damage {
            place.is_damaged = true;
            place.mode = Mode::Bootstrap;
        }
        let run = self.bootstrap.as_mut().expect("only such runs lose disks");
        let machine = &mut self.hosts[usize::from(host)];
        let token = run.random.bits();
        run.wipes.left -= 1;
        run.checker.on_wipe(id, machine.disk.durable(), token);
        machine.disk = Disk::new(token, host.into(), &self.plan.disk);
        machine.directory = token;
        machine.clock_offset_ms = None;
        machine.committed = Index::ZERO;
        machine.compacted = None;
        run.places[usize::from(host)] = place;
        if run.places.iter().all(|place| place.is_empty && !place.is_damaged) {
            run.checker.on_all_empty();
            run.places.iter_mut().for_each(|place| place.has_reported_loss = false);
        }
        self.queue.push(self.now + run.wipes.downtime(&mut run.random), Event::Restart(host));
        self.record_wipe(host, what);
    }

    /// Once the cluster is running, a new disk comes with the file that lists all places.
    fn place_after_wipe(&mut self, host: HostId) -> Place {
        let servers = self.plan.servers;
        let has_run = self.stats.leaders > 0;
        let has_roster = (self.view().running())
            .any(|(_, it)| it.server.cluster().version() >= ClusterVersion::OLDEST_SERVED);
        let has_joined = !self.is_empty(host);
        let run = self.run();
        let mode = match has_roster {
            _ if run.replicas.must_only_join(host, has_joined) => Mode::Join,
            true => draw_mode(&mut run.random, &run.plan),
            false => Mode::Bootstrap,
        };
        let file_places = if has_run { servers } else { run.places[usize::from(host)].file_places };
        Place::empty(file_places, mode)
    }
}
