//! A cluster for tests. Messages take one tick, and nothing else takes time.

use std::collections::{BTreeMap, BTreeSet};

use crate::config::limits::TICK_MS;
use crate::kv::StateMachine;
use crate::kv::budget::EntryBudget;
use crate::kv::cluster::ClusterVersion;
use crate::raft::quorum::Membership;
use crate::raft::types::{HardState, Index, ServerId};
use crate::raft::{ConnectionId, Recovered};
use crate::server::{LocalHandoff, Server, execute};

#[derive(Default)]
pub(super) struct Cluster {
    hosts: BTreeMap<u32, (Server, StateMachine)>,
    stopped: BTreeSet<u32>,
    ticks: u64,
}

impl Cluster {
    /// A settled cluster that server 1 leads.
    pub(super) fn at_version(size: u32, version: ClusterVersion) -> Cluster {
        let mut cluster = Cluster::default();
        for id in 1..=size {
            cluster.start(id, Membership::new((1..=size).map(ServerId)), Recovered::default());
            cluster.upgrade(id, version);
        }
        while !cluster.server(1).raft().is_leader() {
            cluster.server(1).tick(0);
            cluster.exchange();
        }
        cluster.run(20);
        assert_eq!(cluster.leader().cluster().version(), version);
        cluster
    }

    /// Starts a server, which is not connected yet. Its incarnation follows from the time.
    pub(super) fn start(&mut self, id: u32, members: Membership, recovered: Recovered) {
        let ((raft, gateway), incarnation) = (Default::default(), self.ticks + 1);
        let seed = u64::from(id);
        let server =
            Server::new(ServerId(id), members, raft, gateway, recovered, incarnation, seed);
        self.hosts.insert(id, (server, StateMachine::default()));
    }

    /// Restarts a server from its log, with another budget.
    pub(super) fn restart(&mut self, id: u32, budget: EntryBudget) {
        self.stop(id);
        let raft = self.server(id).raft();
        let recovered = Recovered {
            hard_state: HardState { current_term: raft.current_term(), voted_for: raft.leader() },
            entries: raft.log().slice(Index(1), usize::MAX),
            ..Recovered::default()
        };
        let members = raft.log().membership_at(Index::ZERO).clone();
        self.start(id, members, recovered);
        self.server(id).set_own_budget(budget);
        self.upgrade(id, ClusterVersion::V7);
    }

    /// Gives a server another binary, and connects it.
    pub(super) fn upgrade(&mut self, id: u32, version: ClusterVersion) {
        self.server(id).support_version(version);
        self.reconnect(id);
    }

    pub(super) fn reconnect(&mut self, id: u32) {
        self.stopped.remove(&id);
        for other in self.running().into_iter().filter(|&other| other != id) {
            for (from, to) in [(id, other), (other, id)] {
                let version = self.server(from).supported_version(ServerId(from));
                let (server, from) = (self.server(to), ServerId(from));
                server.report_version(from, version.expect("a server knows its own"));
                server.connected(from, ConnectionId(1));
                server.link_renewed(from);
            }
        }
    }

    pub(super) fn stop(&mut self, id: u32) {
        self.stopped.insert(id);
        for other in self.running() {
            self.server(other).disconnected(ServerId(id), ConnectionId(1));
            self.server(id).disconnected(ServerId(other), ConnectionId(1));
        }
    }

    fn running(&self) -> Vec<u32> {
        self.hosts.keys().copied().filter(|id| !self.stopped.contains(id)).collect()
    }

    pub(super) fn server(&mut self, id: u32) -> &mut Server {
        &mut self.hosts.get_mut(&id).expect("it exists").0
    }

    pub(super) fn machine(&self, id: u32) -> &StateMachine {
        &self.hosts[&id].1
    }

    pub(super) fn leader_id(&self) -> Option<u32> {
        let raft = |id: &u32| self.hosts[id].0.raft();
        let leaders = self.running().into_iter().filter(|id| raft(id).is_leader());
        leaders.max_by_key(|id| raft(id).current_term())
    }

    pub(super) fn leader(&mut self) -> &mut Server {
        self.server(self.leader_id().expect("there is a leader"))
    }

    pub(super) fn run(&mut self, ticks: usize) {
        for _ in 0..ticks {
            self.ticks += 1;
            let now_ms = TICK_MS * self.ticks;
            self.running().into_iter().for_each(|id| self.server(id).tick(now_ms));
            self.exchange();
        }
    }

    pub(super) fn run_until(&mut self, what: &str, is_done: impl Fn(&mut Cluster) -> bool) {
        for _ in 0..1000 {
            if self.leader_id().is_some() && is_done(self) {
                return;
            }
            self.run(1);
        }
        panic!("timed out: {what}");
    }

    fn exchange(&mut self) {
        let (running, mut batches) = (self.running(), Vec::new());
        for &from in &running {
            let (server, machine) = self.hosts.get_mut(&from).expect("it exists");
            if let Some(write) = server.take_write(usize::MAX) {
                server.persisted(write.ticket);
            }
            server.take_events();
            let (tasks, now) = (server.take_tasks(usize::MAX), server.log_time());
            let executed = execute(machine, tasks, now, &mut LocalHandoff::default());
            server.observe_cluster(machine.cluster());
            server.observe_applied(Index(machine.applied_index()));
            server.finished(executed.finished, executed.store, executed.hash);
            for to in server.work().send {
                batches.push((from, to.0, server.take_outgoing(to)));
            }
        }
        for (from, to, batch) in batches.into_iter().filter(|(_, to, _)| running.contains(to)) {
            self.server(to).receive(ServerId(from), batch);
        }
    }
}
