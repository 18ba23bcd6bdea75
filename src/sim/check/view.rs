//! A read-only view of the whole cluster at one instant.

use crate::kv::StateMachine;
use crate::raft::Raft;
use crate::raft::types::Term;
use crate::server::Server;
use crate::sim::base::{HOSTS_MAX, HostId, HostSet, all_hosts};
use crate::sim::nemesis::Outage;
use crate::sim::plan::Plan;
use crate::sim::workload::Clients;

/// A running server and its state machine.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ServerView<'a> {
    pub(crate) server: &'a Server,
    pub(crate) state: &'a StateMachine,
}

impl<'a> ServerView<'a> {
    pub(crate) fn raft(self) -> &'a Raft {
        self.server.raft()
    }
}

/// What the cluster-wide checkers may look at.
#[derive(Debug)]
pub(crate) struct ClusterView<'a> {
    pub(crate) plan: &'a Plan,
    /// Indexed by host. `None` if the server is down or the cluster has no such host.
    pub(crate) servers: [Option<ServerView<'a>>; HOSTS_MAX],
    /// The id of each host's data directory.
    pub(crate) directories: [u64; HOSTS_MAX],
    pub(crate) clients: &'a Clients,
    /// The minority outage in progress, if any.
    pub(crate) outage: Option<Outage>,
}

impl<'a> ClusterView<'a> {
    pub(crate) fn server(&self, host: HostId) -> Option<ServerView<'a>> {
        self.servers[usize::from(host)]
    }

    /// The servers that are up, in the order of their hosts.
    pub(crate) fn running(&self) -> impl Iterator<Item = (HostId, ServerView<'a>)> {
        (0..).zip(self.servers).filter_map(|(host, server)| Some((host, server?)))
    }

    /// `host` and every host with which it can exchange messages despite the outage.
    pub(crate) fn reachable_from(&self, host: HostId) -> HostSet {
        let all = all_hosts(self.plan.servers);
        self.outage.map_or(all, |outage| outage.reachable_from(host) & all)
    }

    /// The leader that can reach a majority, and its term. `None` unless there is exactly one.
    pub(crate) fn leader_with_quorum(&self) -> Option<(HostId, Term)> {
        let mut leaders = self.running().filter(|(host, server)| {
            let reachable = self.reachable_from(*host).count_ones() as usize;
            server.raft().is_leader() && reachable > self.plan.servers / 2
        });
        let (host, leader) = leaders.next()?;
        leaders.next().is_none().then_some((host, leader.raft().current_term()))
    }

    /// The hosts that cannot be expected to serve clients while the outage lasts.
    pub(crate) fn unavailable(&self) -> HostSet {
        match self.leader_with_quorum() {
            Some((leader, _)) => all_hosts(self.plan.servers) & !self.reachable_from(leader),
            None => (0..self.plan.servers as HostId)
                .filter(|host| self.reachable_from(*host) == 0)
                .fold(0, |hosts, host| hosts | 1 << host),
        }
    }

    pub(crate) fn highest_term(&self) -> Option<Term> {
        self.running().map(|(_, server)| server.raft().current_term()).max()
    }
}
