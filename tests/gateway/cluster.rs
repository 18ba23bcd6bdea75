//! Three servers that exchange messages in memory.

use std::collections::{BTreeMap, btree_map};
use std::ops::RangeFrom;

use raft_server::gateway::{Answer, Answered, ClientId, Request, Slot};
use raft_server::kv::StateMachine;
use raft_server::raft::message::Message;
use raft_server::raft::types::{self, ServerId};
use raft_server::server::Server;

use crate::support::*;

/// Each server has one client that only writes and one that only reads, each with one request at a
/// time, so that progress of one cannot hide that the other is waiting.
pub struct Cluster {
    pub servers: Vec<(Server, StateMachine)>,
    pub ticks: u64,
    /// The number of frames sent, and the number of the frame to drop.
    pub sent: usize,
    lost: usize,
    /// The tick at which each waiting client submitted its request.
    pub submitted: BTreeMap<(usize, ClientId), u64>,
    /// The longest that a client has waited, in ticks.
    pub longest: u64,
}

impl Cluster {
    /// Elects a leader. Frame number `lost`, counted from then on, is dropped silently.
    pub fn losing(lost: usize) -> Cluster {
        let servers = (1..=3).map(|id| (new_server(ServerId(id), 3), StateMachine::default()));
        let mut cluster = Cluster {
            servers: servers.collect(),
            ticks: 0,
            sent: 0,
            lost: usize::MAX,
            submitted: BTreeMap::new(),
            longest: 0,
        };
        let is_led = |(server, _): &(Server, StateMachine)| {
            server.raft().leader().is_some() && server.raft().status().committed_in_term
        };
        while !cluster.servers.iter().all(is_led) {
            cluster.tick();
        }
        (cluster.sent, cluster.lost) = (0, lost);
        cluster
    }

    pub fn tick(&mut self) {
        self.ticks += 1;
        for (server, _) in &mut self.servers {
            server.tick(10 * self.ticks);
        }
        while self.work() {}
    }

    /// All servers do the work that is ready. Returns whether a server has sent something.
    pub fn work(&mut self) -> bool {
        let mut is_busy = false;
        for at in 0..self.servers.len() {
            let (server, machine) = &mut self.servers[at];
            drain(server, machine);
            for Answered { client, answer, .. } in server.take_answers() {
                assert!(matches!(answer, Answer::Done(_)), "{answer:?}");
                let submitted =
                    self.submitted.remove(&(at, client)).expect("it has a pending request");
                self.longest = self.longest.max(self.ticks - submitted);
            }
            let from = server.raft().id();
            for to in 0..self.servers.len() {
                let (server, _) = &mut self.servers[at];
                let peer = ServerId(to as u32 + 1);
                if peer == from || !server.has_messages(peer) {
                    continue;
                }
                let mut frame = server.take_messages(peer);
                for message in &mut frame.raft {
                    if let Message::InstallSnapshot(part) = message {
                        part.data = types::Bytes(vec![0_u8; part.length_bytes as usize].into());
                    }
                }
                is_busy = true;
                self.sent += 1;
                if self.sent != self.lost {
                    self.servers[to].0.step(from, frame);
                }
            }
        }
        is_busy
    }

    /// Idle clients submit a request: first the writers, then in separate frames the readers.
    pub fn submit(&mut self) {
        for (client, request) in [(ALICE, increment as fn() -> Request), (BOB, count)] {
            for (at, (server, _)) in self.servers.iter_mut().enumerate() {
                if let btree_map::Entry::Vacant(free) = self.submitted.entry((at, client)) {
                    free.insert(self.ticks);
                    server.submit([(client, Slot(self.ticks), request())]);
                }
            }
            while self.work() {}
        }
    }
}

/// Every server does its work and sends its messages. Returns whether there were any.
pub fn exchange(cluster: &mut Cluster, is_lost: &impl Fn(usize, usize) -> bool) -> bool {
    let mut is_busy = false;
    for at in 0..3 {
        let (server, machine) = &mut cluster.servers[at];
        drain(server, machine);
        let from = server.raft().id();
        for to in (0..3).filter(|to| *to != at) {
            let (server, _) = &mut cluster.servers[at];
            let peer = ServerId(to as u32 + 1);
            if server.has_messages(peer) {
                let frame = server.take_messages(peer);
                is_busy = true;
                if !is_lost(at, to) {
                    cluster.servers[to].0.step(from, frame);
                }
            }
        }
    }
    is_busy
}

/// Sends `count` writes, one after the other, as one client of this server.
pub fn increments(cluster: &mut Cluster, at: usize, slots: &mut RangeFrom<u64>, count: usize) {
    for slot in slots.take(count) {
        cluster.submitted.insert((at, ClientId(77)), cluster.ticks);
        cluster.servers[at].0.submit([(ClientId(77), Slot(slot), increment())]);
        while cluster.work() {}
        cluster.tick();
    }
}
