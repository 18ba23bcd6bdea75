//! A cluster in memory. Disks and state machines take no time, and messages either none or a tick.

use std::collections::{BTreeMap, BTreeSet};

use super::support::{execute, options, raft_options};
use crate::config::limits::TICK_MS;
use crate::kv::StateMachine;
use crate::kv::cluster::ClusterVersion;
use crate::kv::roster::Addresses;
use crate::raft::message::Message;
use crate::raft::quorum::Membership;
use crate::raft::types::{Bytes, HardState, Index, ServerId};
use crate::raft::{ConnectionId, Recovered};
use crate::server::{LocalHandoff, Server, gateway};

/// The number of places in every server's file.
const CONFIGURED_PLACES: u32 = 5;

/// What a test chooses about its cluster.
#[derive(Clone)]
pub(super) struct Setup {
    pub size: u32,
    pub version: ClusterVersion,
    pub gateway: gateway::Options,
    /// A message takes a tick, so that a test can interfere between any two steps.
    pub has_latency: bool,
    /// The servers report their data directories and addresses, which the roster needs.
    pub has_directories: bool,
    pub has_wall_clocks: bool,
}

impl Default for Setup {
    fn default() -> Setup {
        Setup {
            size: 3,
            // It is never raised, so the log has only the test's entries.
            version: ClusterVersion::V1,
            gateway: options(),
            has_latency: false,
            has_directories: false,
            has_wall_clocks: false,
        }
    }
}

#[derive(Clone)]
pub(super) struct Host {
    pub server: Server,
    pub machine: StateMachine,
    /// The highest cluster version that its binary supports.
    pub version: ClusterVersion,
    directory: u64,
    /// When it last connected to its peers, as a value of `Cluster::counter`.
    connected_at: u64,
    /// The true time at which its monotonic clock read zero.
    pub started_ms: i64,
    /// Its wall clock minus the true time.
    pub error_ms: i64,
    /// The clock offset on its disk.
    pub offset_ms: Option<i64>,
}

#[derive(Clone)]
pub(super) struct Cluster {
    setup: Setup,
    pub hosts: BTreeMap<u32, Host>,
    /// The true time of day.
    pub now_ms: i64,
    /// Numbers incarnations, connections and requests.
    counter: u64,
    /// Their connections are closed.
    stopped: BTreeSet<u32>,
    /// They keep their connections, but get no ticks, and their messages are lost.
    pub frozen: BTreeSet<u32>,
    /// They run, but their messages are lost.
    pub isolated: BTreeSet<u32>,
    /// They do not apply entries.
    pub stalled: BTreeSet<u32>,
    pub disks_hang: bool,
}

pub(super) fn addresses(host: &str) -> Addresses {
    Addresses { client: format!("{host}:1"), peer: format!("{host}:2"), http: None }
}

/// Starting and stopping servers.
impl Cluster {
    /// A settled cluster that server 1 leads.
    pub fn new(setup: Setup) -> Cluster {
        let Setup { size, version, .. } = setup;
        let hosts = Default::default();
        let stopped = Default::default();
        let frozen = Default::default();
        let isolated = Default::default();
        let stalled = Default::default();
        let now_ms = 1_800_000_000_000;
        let counter = 0;
        let disks_hang = false;
        let mut cluster = Cluster {
            setup,
            hosts,
            now_ms,
            counter,
            stopped,
            frozen,
            isolated,
            stalled,
            disks_hang,
        };
        for id in 1..=size {
            cluster.add(id, Membership::new((1..=size).map(ServerId)), id.into(), version);
        }
        cluster.report_clocks();
        while !cluster.server(1).raft().is_leader() {
            cluster.server(1).tick(0);
            cluster.exchange(&mut |_, _| false);
        }
        cluster.run(20);
        assert_eq!(cluster.leader().cluster().version(), version);
        cluster
    }

    /// Starts a server in a new directory, as after `init --join`.
    pub fn join(&mut self, id: u32, directory: u64, version: ClusterVersion) {
        self.add(id, Membership::default(), directory, version);
    }

    fn add(&mut self, id: u32, members: Membership, directory: u64, version: ClusterVersion) {
        let host = Host {
            server: self.new_server(id, members, Recovered::default()),
            machine: StateMachine::default(),
            version,
            directory,
            connected_at: 0,
            started_ms: self.now_ms,
            error_ms: 0,
            offset_ms: None,
        };
        self.hosts.insert(id, host);
        self.start(id);
    }

    /// Starts a server again with its whole log, and with an empty state machine.
    pub fn restart(&mut self, id: u32) {
        let raft = self.server(id).raft();
        let voted_for = Some(ServerId(id));
        let recovered = Recovered {
            hard_state: HardState { current_term: raft.current_term(), voted_for },
            entries: raft.log().slice(Index(1), usize::MAX),
            ..Recovered::default()
        };
        let members = raft.log().membership_at(Index::ZERO).clone();
        let server = self.new_server(id, members, recovered);
        let now_ms = self.now_ms;
        let host = self.host(id);
        host.server = server;
        host.machine = StateMachine::default();
        host.started_ms = now_ms;
        self.frozen.remove(&id);
        self.start(id);
    }

    fn new_server(&mut self, id: u32, members: Membership, recovered: Recovered) -> Server {
        let gateway = self.setup.gateway.clone();
        let incarnation = self.next_number();
        let seed = incarnation;
        Server::new(ServerId(id), members, raft_options(), gateway, recovered, incarnation, seed)
    }

    fn start(&mut self, id: u32) {
        let Host { server, version, directory, error_ms, offset_ms, .. } =
            self.hosts.get_mut(&id).expect("it exists");
        if self.setup.has_directories {
            server.report_directory(ServerId(id), *directory, true);
            for place in 1..=CONFIGURED_PLACES {
                server.report_addresses(ServerId(place), addresses(&format!("host{place}")));
            }
        }
        if self.setup.has_wall_clocks {
            offset_ms.iter().for_each(|offset_ms| server.restore_clock_offset(*offset_ms));
            server.init_log_time((self.now_ms + *error_ms) as u64);
        }
        let version = *version;
        self.upgrade(id, version);
    }

    /// Gives a server another binary, and connects it.
    pub fn upgrade(&mut self, id: u32, version: ClusterVersion) {
        self.host(id).version = version;
        self.server(id).support_version(version);
        self.reconnect(id);
    }

    pub fn reconnect(&mut self, id: u32) {
        self.stopped.remove(&id);
        let connection = self.next_number();
        let has_directories = self.setup.has_directories;
        self.host(id).connected_at = connection;
        for other in self.running().into_iter().filter(|&other| other != id) {
            for (from, to) in [(id, other), (other, id)] {
                let Host { directory, version, .. } = self.hosts[&from];
                let has_log = self.server(from).raft().log().last_index() > Index::ZERO;
                let server = self.server(to);
                let from = ServerId(from);
                server.report_version(from, version.max(ClusterVersion::OLDEST_SERVED));
                if has_directories {
                    server.report_directory(from, directory, has_log);
                }
                server.connected(from, ConnectionId(connection));
                server.link_renewed(from);
            }
        }
    }

    pub fn stop(&mut self, id: u32) {
        self.stopped.insert(id);
        for other in self.running() {
            let newest = self.hosts[&id].connected_at.max(self.hosts[&other].connected_at);
            self.server(other).disconnected(ServerId(id), ConnectionId(newest));
            self.server(id).disconnected(ServerId(other), ConnectionId(newest));
        }
    }

    /// Stops a server for good.
    pub fn destroy(&mut self, id: u32) {
        self.stop(id);
        self.hosts.remove(&id);
    }
}

/// Looking at servers.
impl Cluster {
    pub fn next_number(&mut self) -> u64 {
        self.counter += 1;
        self.counter
    }

    pub fn host(&mut self, id: u32) -> &mut Host {
        self.hosts.get_mut(&id).expect("it exists")
    }

    pub fn server(&mut self, id: u32) -> &mut Server {
        &mut self.host(id).server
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

    /// What the monotonic clock of a server reads.
    pub fn monotonic_ms(&self, id: u32) -> u64 {
        (self.now_ms - self.hosts[&id].started_ms) as u64
    }

    fn running(&self) -> Vec<u32> {
        self.hosts.keys().copied().filter(|id| !self.stopped.contains(id)).collect()
    }

    fn active(&self) -> Vec<u32> {
        self.running().into_iter().filter(|id| !self.frozen.contains(id)).collect()
    }
}

/// Letting time pass. A function `is_lost` gets the sender and the receiver of each frame.
impl Cluster {
    pub fn run(&mut self, ticks: usize) {
        self.run_losing(ticks, |_, _| false);
    }

    pub fn run_losing(&mut self, ticks: usize, mut is_lost: impl FnMut(u32, u32) -> bool) {
        for _ in 0..ticks {
            self.now_ms += TICK_MS as i64;
            self.report_clocks();
            for id in self.active() {
                let now_ms = self.monotonic_ms(id);
                self.server(id).tick(now_ms);
            }
            while self.exchange(&mut is_lost) && !self.setup.has_latency {}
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

    /// Does all the work that needs no tick.
    pub fn settle(&mut self) {
        self.settle_losing(|_, _| false);
    }

    pub fn settle_losing(&mut self, mut is_lost: impl FnMut(u32, u32) -> bool) {
        while self.exchange(&mut is_lost) {}
    }

    pub fn report_clocks(&mut self) {
        for id in self.active().into_iter().filter(|_| self.setup.has_wall_clocks) {
            let host = self.hosts.get_mut(&id).expect("it exists");
            host.server.set_time((self.now_ms - host.started_ms) as u64);
            host.server.set_time_of_day((self.now_ms + host.error_ms) as u64);
        }
    }

    /// Lets every server write, apply and send once. Returns whether any had something to do.
    fn exchange(&mut self, is_lost: &mut dyn FnMut(u32, u32) -> bool) -> bool {
        let active = self.active();
        let mut frames = Vec::new();
        let mut is_busy = false;
        for &from in &active {
            let host = self.hosts.get_mut(&from).expect("it exists");
            is_busy |= host.work(!self.disks_hang, !self.stalled.contains(&from));
            for to in host.server.peers_with_messages() {
                frames.push((from, to.0, host.server.take_outgoing(to)));
            }
        }
        is_busy |= !frames.is_empty();
        for (from, to, mut frame) in frames {
            for message in &mut frame.raft {
                if let Message::InstallSnapshot(part) = message {
                    part.data = Bytes(vec![0_u8; part.length_bytes as usize].into());
                }
            }
            let is_cut = [from, to].iter().any(|id| self.isolated.contains(id));
            if active.contains(&to) && !is_cut && !is_lost(from, to) {
                self.server(to).receive(ServerId(from), frame);
            }
        }
        is_busy
    }
}

impl Host {
    /// Returns whether there was something to do.
    fn work(&mut self, may_write: bool, may_apply: bool) -> bool {
        let Host { server, machine, offset_ms, .. } = self;
        let write = if may_write { server.take_write(usize::MAX) } else { None };
        write.iter().for_each(|write| server.persisted(write.ticket));
        *offset_ms = server.take_clock_offset().or(*offset_ms);
        server.take_events();
        let has_tasks = may_apply && server.has_tasks();
        if has_tasks {
            execute(server, machine, &mut LocalHandoff::default());
        }
        server.check_invariants();
        write.is_some() || has_tasks
    }
}
