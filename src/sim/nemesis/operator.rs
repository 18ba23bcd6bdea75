//! A simulated operator, who issues admin commands at random while the faults are active.
//!
//! Some clusters start with a subset of their servers, and the operator adds and removes members.
//! Every server that believes it is the leader gets such commands, so two leaders may pursue
//! conflicting changes (S78, S79).

use super::Kinds;
use crate::raft::quorum::Membership;
use crate::raft::types::ServerId;
use crate::server::Server;
use crate::sim::base::{HostId, PerTenThousand, Random, id_of};

/// The initial membership of a run, and how often it changes.
#[derive(Clone, Debug)]
pub struct MembershipPlan {
    initial: Membership,
    /// The probability, per tick, that a leader is asked to add or remove a server.
    change_rate: PerTenThousand,
    /// The kinds of fault with which changes are interrupted, if they are.
    interruptions: Option<Kinds>,
    /// Set if the servers start from empty disks and join by themselves: the allowed faults.
    bootstrap: Option<Kinds>,
}

impl MembershipPlan {
    /// One seed in four has membership changes. Most of these interrupt them with any `allowed`
    /// fault, even of a kind that the seed has not drawn.
    pub(crate) fn draw(
        random: &mut Random,
        servers: usize,
        kinds: Kinds,
        allowed: Kinds,
    ) -> MembershipPlan {
        let all = || (0..servers as HostId).map(id_of);
        if servers < 2 || kinds == Kinds::NONE || !random.chance(2_500) {
            return MembershipPlan::fixed(Membership::new(all()));
        }
        if allowed.partitions && servers >= 3 && random.chance(7_000) {
            let initial = Membership::new(all().take(random.between(3, servers as u64) as usize));
            let fixed = MembershipPlan::fixed(initial);
            return MembershipPlan { change_rate: 1_000, interruptions: Some(allowed), ..fixed };
        }
        let chosen: Vec<_> = all().filter(|_| random.chance(6_000)).collect();
        let initial = Membership::new(if chosen.is_empty() { vec![id_of(0)] } else { chosen });
        let change_rate = random.pick(&[30, 200, 1_000]);
        MembershipPlan { change_rate, ..MembershipPlan::fixed(initial) }
    }

    /// The first hosts found the cluster, and the others join it.
    pub(crate) fn bootstrapped(founders: usize, allowed: Kinds) -> MembershipPlan {
        let initial = Membership::new((0..founders as HostId).map(id_of));
        MembershipPlan { bootstrap: Some(allowed), ..MembershipPlan::fixed(initial) }
    }

    fn fixed(initial: Membership) -> MembershipPlan {
        MembershipPlan { initial, change_rate: 0, interruptions: None, bootstrap: None }
    }

    pub(crate) fn is_fixed(&self) -> bool {
        !self.may_change() && self.bootstrap.is_none()
    }

    pub(crate) fn loses_disks(&self) -> bool {
        self.bootstrap.is_some_and(|allowed| allowed.disks)
    }

    pub(crate) fn initial(&self) -> &Membership {
        &self.initial
    }

    pub(crate) fn interruptions(&self) -> Option<Kinds> {
        self.interruptions
    }

    /// How many servers may have to be added before all are voters.
    pub(crate) fn joins_max(&self, servers: usize) -> u64 {
        if self.is_fixed() { 0 } else { servers as u64 }
    }

    /// Whether the operator adds and removes servers.
    pub(crate) fn may_change(&self) -> bool {
        self.change_rate > 0
    }

    /// The membership that a server without a snapshot starts from. Empty if it joins later.
    pub(crate) fn initial_for(&self, host: HostId) -> Membership {
        match self.initial.contains(id_of(host)) {
            true => self.initial.clone(),
            false => Membership::default(),
        }
    }

    /// Occasionally asks `leader` to add or remove a random server. It may refuse.
    pub(crate) fn change_at_random(
        &self,
        leader: &mut Server,
        servers: usize,
        random: &mut Random,
    ) {
        if random.chance(self.change_rate) {
            let server = any_server(random, servers);
            // With fewer than three voters, no majority can replace a leader's change.
            let is_too_small = leader.raft().membership().servers().count() < 3;
            let add = random.chance(5_000) || (is_too_small && self.interruptions.is_some());
            let _refused =
                if add { leader.add_server(server) } else { leader.remove_server(server) };
        }
    }

    /// Asks `leader` to add a server that is not a member. Recovery needs every server to be one,
    /// or it could not require all logs to converge. A refused request is repeated on a later tick.
    pub(crate) fn add_missing(&self, leader: &mut Server, servers: usize) {
        let members = leader.raft().membership();
        if let Some(missing) = (0..servers as HostId).map(id_of).find(|id| !members.contains(*id)) {
            let _refused = leader.add_server(missing);
        }
    }
}

/// An admin command. A leader steps down or transfers leadership; others take a snapshot.
#[derive(Clone, Copy, Debug)]
pub(crate) struct AdminRequest {
    pub(crate) step_down: bool,
    /// `None` lets the leader choose its successor.
    pub(crate) transfer_to: Option<ServerId>,
}

impl AdminRequest {
    /// Draws a request with probability `rate`.
    pub(crate) fn draw(random: &mut Random, rate: PerTenThousand, servers: usize) -> Option<Self> {
        if !random.chance(rate) {
            return None;
        }
        let target = any_server(random, servers);
        let transfer_to = random.chance(5_000).then_some(target);
        Some(AdminRequest { step_down: random.chance(1_000), transfer_to })
    }
}

fn any_server(random: &mut Random, servers: usize) -> ServerId {
    id_of(random.below(servers as u64) as HostId)
}
