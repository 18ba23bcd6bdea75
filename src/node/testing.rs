//! Servers without threads, for the unit tests of `node`.

use std::sync::Arc;

use crossbeam_channel::{Receiver, bounded};

use super::error::ShutdownReason;
use super::links::{Link, Links};
use super::notifier::{Wakeups, notifier};
use super::shared_server::{ApplyBatch, Channels, SharedServer};
use crate::raft::quorum::Membership;
use crate::raft::types::ServerId;
use crate::raft::{self, Recovered, SnapshotOptions};
use crate::server::{Server, gateway};

/// A shared server, and the receiving ends of its channels.
pub struct Harness {
    pub server: Arc<SharedServer>,
    pub links: Arc<Links>,
    pub log_writer: Wakeups,
    pub batches: Wakeups<ApplyBatch>,
    pub shutdown: Receiver<ShutdownReason>,
}

impl Harness {
    /// The links to all peers are down.
    pub fn new(server: Server) -> Harness {
        let links = Arc::new(Links::default());
        for peer in server.raft().peers() {
            links.add(peer, Link::new(notifier().0, notifier().0));
        }
        let (log_writer, log_writer_wakeups) = notifier();
        let (applier, batches) = notifier();
        let (shutdown, reasons) = bounded(4);
        let snapshotter = notifier().0;
        let channels =
            Channels { log_writer, links: Arc::clone(&links), applier, snapshotter, shutdown };
        let server = Arc::new(SharedServer::new(server, channels));
        Harness { server, links, log_writer: log_writer_wakeups, batches, shutdown: reasons }
    }

    /// A server that hears from no peer, so its requests stay pending.
    pub fn follower_of_three() -> Harness {
        Harness::new(server(1, 3, Recovered::default(), SnapshotOptions::NEVER))
    }
}

/// Server `id` of a cluster of `size`.
pub fn server(id: u32, size: u32, recovered: Recovered, snapshots: SnapshotOptions) -> Server {
    let raft_options = raft::Options {
        heartbeat_ticks: 2,
        election_min_ticks: 10,
        election_max_ticks: 20,
        append_bytes_max: 1000,
        window_bytes_max: 1000,
        quick_commits: u32::MAX,
        backlog_bytes_max: 100_000,
        snapshots,
    };
    let gateway_options = gateway::Options {
        pending_bytes_max: 20_000,
        deadline_ticks: 500,
        resend_ticks: 20,
        backoff_ticks: 2,
        forward_bytes_max: 1000,
        ..gateway::Options::default()
    };
    let membership = Membership::new((1..=size).map(ServerId));
    Server::new(ServerId(id), membership, raft_options, gateway_options, recovered, 1, 1)
}

/// The leader of a cluster of one.
pub fn leader_of_one() -> Server {
    let mut server = server(1, 1, Recovered::default(), SnapshotOptions::NEVER);
    elect(&mut server);
    server
}

/// Ticks the only member of a cluster until it leads.
pub fn elect(server: &mut Server) {
    while !server.raft().is_leader() {
        server.tick(0);
        persist_all(server);
    }
}

/// Does the log writer's job without a disk.
pub fn persist_all(server: &mut Server) {
    while let Some(write) = server.take_write(usize::MAX) {
        server.persisted(write.ticket);
    }
}
