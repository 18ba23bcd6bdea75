//! Servers that can be stopped, frozen and started in any place. Messages take one tick, so that a
//! test can interfere between any two steps.

use std::collections::{BTreeMap, BTreeSet};

use raft_server::gateway::{Level, Space};
use raft_server::kv::StateMachine;
use raft_server::kv::cluster::ClusterVersion;
use raft_server::kv::roster::{Addresses, Record, State};
use raft_server::naming::place;
use raft_server::raft::quorum::Membership;
use raft_server::raft::types::{Index, ServerId};
use raft_server::raft::{ConnectionId, Recovered};
use raft_server::server::{
    self, Admission, AdmissionError, AdmissionStep, LocalHandoff, Messages, Server,
};

use crate::support::{new_server, options};

/// Longer than a server must be silent to be replaced, which is 60 ticks.
pub const SILENCE_TICKS: usize = 65;

/// The number of places in every server's file.
const CONFIGURED_PLACES: u32 = 5;

#[derive(Clone)]
struct Host {
    server: Server,
    machine: StateMachine,
    directory: u64,
    version: ClusterVersion,
}

#[derive(Clone, Default)]
pub struct Cluster {
    hosts: BTreeMap<u32, Host>,
    /// Their connections are closed.
    stopped: BTreeSet<u32>,
    /// They keep their connections, but get no ticks, and their messages are lost.
    pub frozen: BTreeSet<u32>,
    /// They run, but their messages are lost.
    pub isolated: BTreeSet<u32>,
    /// They do not apply entries.
    pub stalled: BTreeSet<u32>,
    ticks: u64,
}

pub fn addresses(host: &str) -> Addresses {
    Addresses { client: format!("{host}:1"), peer: format!("{host}:2"), http: None }
}

/// The request of `serve --bootstrap`.
pub fn join(place: u32, directory: u64) -> Admission {
    let mut request = Admission::new(place);
    request.directory = Some(directory);
    request
}

/// The request of `member replace`.
pub fn replace(server: u32) -> Admission {
    let mut request = Admission::new(place(server));
    request.replaces = Some(ServerId(server));
    request
}

/// The request of `member add`.
pub fn add(place: u32, host: &str) -> Admission {
    let mut request = Admission::new(place);
    request.addresses = Some(addresses(host));
    request
}

impl Cluster {
    pub fn new(size: u32) -> Cluster {
        Cluster::at_version(size, ClusterVersion::V6)
    }

    /// A settled cluster that server 1 leads.
    pub fn at_version(size: u32, version: ClusterVersion) -> Cluster {
        let mut cluster = Cluster::default();
        for id in 1..=size {
            cluster.insert(new_server(ServerId(id), size), u64::from(id), version);
        }
        while !cluster.server(1).raft().is_leader() {
            cluster.server(1).tick(0);
            cluster.exchange();
        }
        cluster.run(20);
        assert_eq!(cluster.leader().cluster().version(), version);
        cluster
    }

    /// Starts a server in a new directory, as after `init --join`.
    pub fn start(&mut self, id: u32, directory: u64) {
        let raft = self.server(1).raft().options().clone();
        let (membership, recovered) = (Membership::default(), Recovered::default());
        let server =
            Server::new(ServerId(id), membership, raft, options(), recovered, 1, directory);
        self.insert(server, directory, ClusterVersion::V6);
    }

    fn insert(&mut self, mut server: Server, directory: u64, version: ClusterVersion) {
        let id = server.raft().id();
        server.report_directory(id, directory, true);
        for place in 1..=CONFIGURED_PLACES {
            server.report_addresses(ServerId(place), addresses(&format!("host{place}")));
        }
        let machine = StateMachine::default();
        self.hosts.insert(id.0, Host { server, machine, directory, version });
        self.upgrade(id.0, version);
    }

    /// Gives a server another binary, and connects it.
    pub fn upgrade(&mut self, id: u32, version: ClusterVersion) {
        let host = self.hosts.get_mut(&id).expect("it exists");
        host.version = version;
        host.server.support_version(version);
        self.reconnect(id);
    }

    pub fn reconnect(&mut self, id: u32) {
        self.stopped.remove(&id);
        for other in self.running().into_iter().filter(|&other| other != id) {
            for (from, to) in [(id, other), (other, id)] {
                let Host { directory, version, .. } = self.hosts[&from];
                let has_log = self.server(from).raft().log().last_index() > Index::ZERO;
                let (server, from) = (self.server(to), ServerId(from));
                server.report_version(from, version);
                server.report_directory(from, directory, has_log);
                server.connected(from, ConnectionId(1));
                server.link_renewed(from);
            }
        }
    }

    pub fn stop(&mut self, id: u32) {
        self.stopped.insert(id);
        for other in self.running() {
            self.server(other).disconnected(ServerId(id), ConnectionId(1));
            self.server(id).disconnected(ServerId(other), ConnectionId(1));
        }
    }

    /// Stops a server for good.
    pub fn destroy(&mut self, id: u32) {
        self.stop(id);
        self.hosts.remove(&id);
    }

    pub fn set_disk(&mut self, id: u32, level: Level) {
        self.server(id).set_free_space(if level == Level::None { 0 } else { u64::MAX });
        self.server(id).set_space(Space { level, used_bytes: 9, limit_bytes: 10 });
    }

    fn running(&self) -> Vec<u32> {
        self.hosts.keys().copied().filter(|id| !self.stopped.contains(id)).collect()
    }

    fn active(&self) -> Vec<u32> {
        self.running().into_iter().filter(|id| !self.frozen.contains(id)).collect()
    }

    pub fn server(&mut self, id: u32) -> &mut Server {
        &mut self.hosts.get_mut(&id).expect("it exists").server
    }

    pub fn machine(&self, id: u32) -> &StateMachine {
        &self.hosts[&id].machine
    }

    /// The active leader with the highest term.
    pub fn leader_id(&self) -> Option<u32> {
        let raft = |id: &u32| self.hosts[id].server.raft();
        let leaders = self.active().into_iter().filter(|id| raft(id).is_leader());
        leaders.max_by_key(|id| raft(id).current_term())
    }

    pub fn leader(&mut self) -> &mut Server {
        self.server(self.leader_id().expect("there is a leader"))
    }

    pub fn voters(&mut self) -> Vec<u32> {
        self.leader().raft().membership().servers().map(|server| server.0).collect()
    }

    pub fn record(&mut self, place: u32) -> Record {
        self.leader().roster().get(place).expect("the place has a record").clone()
    }

    pub fn state(&mut self, place: u32) -> (u32, State) {
        let record = self.record(place);
        (record.server, record.state)
    }

    pub fn run(&mut self, ticks: usize) {
        for _ in 0..ticks {
            self.ticks += 1;
            for id in self.active() {
                let now_ms = 10 * self.ticks;
                self.server(id).tick(now_ms);
            }
            self.exchange();
        }
    }

    fn exchange(&mut self) {
        let (active, mut frames) = (self.active(), Vec::<(u32, u32, Messages)>::new());
        for &from in &active {
            let host = self.hosts.get_mut(&from).expect("it exists");
            host.work(!self.stalled.contains(&from));
            for to in host.server.work().send {
                frames.push((from, to.0, host.server.take_messages(to)));
            }
        }
        for (from, to, frame) in frames {
            if active.contains(&to) && ![from, to].iter().any(|id| self.isolated.contains(id)) {
                self.server(to).step(ServerId(from), frame);
            }
        }
    }

    pub fn run_until(&mut self, what: &str, mut is_done: impl FnMut(&mut Cluster) -> bool) {
        for _ in 0..1000 {
            if self.leader_id().is_some() && is_done(self) {
                return;
            }
            self.run(1);
        }
        panic!("timed out: {what}");
    }

    /// Polls the leader until it admits or refuses. A refusal must leave it exactly as it was.
    pub fn admit(&mut self, request: &Admission) -> Result<u32, AdmissionError> {
        let mut result = None;
        self.run_until("the admission ends", |cluster| {
            let before = cluster.leader().clone();
            result = match cluster.leader().admit(request.clone()) {
                Ok(AdmissionStep::Admitted(server)) => Some(Ok(server.0)),
                Ok(_) => None,
                Err(error) => {
                    assert!(*cluster.leader() == before, "{error}, but something has changed");
                    Some(Err(error))
                }
            };
            result.is_some()
        });
        result.expect("the admission has ended")
    }

    pub fn is_member(&mut self, id: u32) -> bool {
        let record = self.leader().roster().of_server(id);
        record.is_some_and(|it| it.state == State::Member) && self.voters().contains(&id)
    }

    pub fn await_member(&mut self, id: u32) {
        self.run_until("it becomes a member", |cluster| cluster.is_member(id));
    }

    pub fn transfer(&mut self, to: u32) {
        self.leader().transfer_leadership(Some(ServerId(to))).expect("it is ready");
        self.run_until("it leads", |cluster| cluster.leader_id() == Some(to));
    }
}

impl Host {
    fn work(&mut self, may_apply: bool) {
        let Host { server, machine, .. } = self;
        if let Some(write) = server.take_write(usize::MAX) {
            server.persisted(write.ticket);
        }
        server.take_events();
        if may_apply && server.has_tasks() {
            let (tasks, now) = (server.take_tasks(usize::MAX), server.log_time());
            let executed = server::execute(machine, tasks, now, &mut LocalHandoff::default());
            server.observe_cluster(machine.cluster());
            server.observe_applied(Index(machine.applied_index()));
            server.finished(executed.finished, executed.store, executed.hash);
        }
    }
}
