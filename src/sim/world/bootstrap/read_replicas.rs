//! Read replicas, and an operator who adds, removes and promotes them.
//!
//! In most of the runs whose cluster grows, some of the new hosts are read replicas. They have
//! clients, suffer all faults and lose their disks like the other hosts.

use super::addresses_of;
use crate::server::Admission;
use crate::sim::base::{CheckResult, Feature, HostId, HostSet, PerTenThousand, Random};
use crate::sim::base::{hosts_in, id_of, stream};
use crate::sim::check::read_replicas::check_no_vote;
use crate::sim::world::World;

/// The probability, per tick of a leader, that the operator removes or starts to promote a replica.
const CHANGE_RATE: PerTenThousand = 300;

/// The hosts that are added as read replicas, and what the operator does with them.
#[derive(Debug)]
pub(super) struct ReadReplicas {
    random: Random,
    /// Those that must have no vote. A host leaves this set when its promotion is first requested.
    pub(super) hosts: HostSet,
    to_promote: HostSet,
    /// The operator removes these from time to time, and adds them again.
    to_remove: HostSet,
}

impl ReadReplicas {
    pub(super) fn draw(seed: u64, founders: usize, servers: usize) -> ReadReplicas {
        let mut random = Random::stream(seed, stream::READ_REPLICAS);
        let mut hosts = 0;
        let mut to_promote = 0;
        let mut to_remove = 0;
        let has_replicas = Feature::ReadReplicas.is_high(seed);
        for host in (founders..servers).filter(|_| has_replicas) {
            match random.below(6) {
                0 if hosts != 0 => continue,
                1 | 2 => to_promote |= 1 << host,
                3 => to_remove |= 1 << host,
                _ => {}
            }
            hosts |= 1 << host;
        }
        ReadReplicas { random, hosts, to_promote, to_remove }
    }

    pub(super) fn contains(&self, host: HostId) -> bool {
        self.hosts & 1 << host != 0
    }

    /// Whether an empty server on `host` must wait for the operator, because it would add itself to
    /// a vacant place as a voter. `has_joined` says that the host has been in the cluster.
    pub(super) fn must_only_join(&self, host: HostId, has_joined: bool) -> bool {
        self.contains(host) && (!has_joined || self.to_remove & 1 << host != 0)
    }
}

impl World {
    /// The hosts that must have no vote.
    pub(in crate::sim::world) fn read_replica_hosts(&self) -> HostSet {
        self.bootstrap.as_ref().map_or(0, |run| run.replicas.hosts)
    }

    /// At each tick of `host`: checks its membership and, if it leads, lets the operator act.
    pub(in crate::sim::world) fn run_read_replicas(&mut self, host: HostId) -> CheckResult {
        let Some(run) = &self.bootstrap else { return Ok(()) };
        let ReadReplicas { hosts, to_promote, to_remove, .. } = run.replicas;
        check_no_vote(self.server(host).raft(), hosts)?;
        if self.server(host).raft().is_leader() {
            hosts_in(to_promote).for_each(|replica| self.promote(host, replica));
            hosts_in(to_remove).for_each(|replica| self.remove_or_add_again(host, replica));
        }
        Ok(())
    }

    fn is_change_due(&mut self, leader: HostId, replica: HostId) -> bool {
        let id = self.id(replica);
        !self.nemesis.stopped
            && !self.is_empty(replica)
            && self.server(leader).is_read_replica(id)
            && self.run().replicas.random.chance(CHANGE_RATE)
    }

    /// Like `member promote`, the operator repeats the request until it is done.
    fn promote(&mut self, leader: HostId, replica: HostId) {
        let id = self.id(replica);
        if self.run().replicas.contains(replica) && self.is_change_due(leader, replica) {
            self.trace(|| format!("the operator promotes {id}"));
            self.run().replicas.hosts &= !(1 << replica);
        }
        if !self.run().replicas.contains(replica) && self.server(leader).is_read_replica(id) {
            let _step = self.server(leader).promote(id);
        }
    }

    /// A replica that is running gets its id back. `admit_joiners` adds one whose disk is empty.
    fn remove_or_add_again(&mut self, leader: HostId, replica: HostId) {
        let id = self.id(replica);
        let place = id_of(replica).0;
        if self.is_change_due(leader, replica) {
            self.trace(|| format!("the operator removes {id}"));
            let _refused = self.server(leader).remove_server(id);
        } else if self.is_up(replica) {
            let leader = self.server(leader);
            if leader.occupant(place).is_none() && leader.raft().is_connected(id) {
                let addresses = Some(addresses_of(place));
                let _step = leader.admit(Admission {
                    addresses,
                    is_read_replica: true,
                    ..Admission::new(place)
                });
            }
        }
    }
}
