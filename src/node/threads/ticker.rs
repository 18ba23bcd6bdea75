//! The ticker: the core's only source of time for heartbeats and timeouts.
//!
//! Missed ticks are not made up. A process that was paused (SIGSTOP, a sleeping laptop) would
//! otherwise start an election on waking, before it has read its leader's heartbeats.

use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::limits::TICK_MS;
use crate::node::client::wake_all;
use crate::node::commands::topology;
use crate::node::context::Node;
use crate::node::shared::readiness::Observation;
use crate::server::Server;

/// The body of the thread.
pub fn run(node: &Node) {
    for now in crossbeam_channel::tick(Duration::from_millis(TICK_MS)) {
        let timeouts = node.server.tick();
        node.clients.complete(timeouts).iter().for_each(|client| client.wake());
        node.readiness.tick(&node.server.read(Observation::of), Instant::now());
        node.clients.sample_rates(now);
        let subscribers = node.changes.tick(node.server.read(Server::health));
        wake_all(node.clients.announce_changes(subscribers).iter().map(Arc::as_ref));
        topology::tick(node);
    }
}
