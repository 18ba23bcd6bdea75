//! Decides when this server sends its Redis clients away, and closes the connections that it has
//! then. `connection.rs` says which ones, and why.

use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use super::role;
use crate::node::client::Connection;
use crate::node::context::Node;
use crate::node::ext::tracking::Invalidator;
use crate::server::{Server, Unhealthy};

/// A younger connection may be a tool's that has only logged in so far. If it is an application's,
/// it is closed after its first refusal.
const AGE_MIN: Duration = Duration::from_secs(1);

/// Call it at each tick, after the master watch.
pub fn tick(node: &Node) {
    let leaderless_ticks = node.sentinel.watch.lock().leaderless_ticks();
    let reason = node.server.read(|server| match server.exclusion() {
        Some(exclusion) => Some(Unhealthy::Excluded(exclusion)),
        None => (leaderless_ticks > timeout_ticks(server)).then_some(Unhealthy::CutOff),
    });
    let was_cut_off = node.sentinel.is_cut_off.swap(reason.is_some(), Relaxed);
    role::publish(node); // first, because a client that is sent away reconnects and asks for it
    if let Some(reason) = reason.filter(|_| !was_cut_off) {
        close_connections(node, reason);
    }
}

/// It ends before the requests that were sent at the time of the failure reach their deadline.
/// Their clients would otherwise send another, and wait for a second deadline. It always leaves
/// time for three elections.
fn timeout_ticks(server: &Server) -> u64 {
    let election_ticks = u64::from(server.raft().options().election_max_ticks);
    let deadline_ticks = server.gateway().options().deadline_ticks;
    deadline_ticks.saturating_sub(2 * election_ticks).max(3 * election_ticks)
}

fn close_connections(node: &Node, reason: Unhealthy) {
    // ext::tracking: a library may go on using its cache until it has reconnected.
    let mut invalidator = Invalidator::new(node);
    invalidator.invalidate_all();
    invalidator.into_receivers().iter().for_each(|client| client.wake());

    let mut clients = node.clients.all();
    clients
        .retain(|it| it.opened.elapsed() >= AGE_MIN && it.with_connection(Connection::send_away));
    for client in &clients {
        // A driver that is blocked in a read would not notice.
        if client.with_connection(|connection| connection.is_drained()) {
            client.socket.end_tls();
            client.abort();
        } else {
            client.wake();
        }
    }
    if !clients.is_empty() {
        log::warn!("closing the connections of Redis clients count={}: {reason}", clients.len());
    }
}
