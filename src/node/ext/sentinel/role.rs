//! Decides the role that this server reports in INFO, HELLO, ROLE and CLUSTER.
//!
//! Some clients write to the first server that calls itself master, whatever the sentinels say. So
//! a server gives up that name once it cannot write. It keeps the name during an election and just
//! after its start, when a write only waits, because clients remember a role for a long time.

use std::sync::atomic::Ordering::Relaxed;

use super::topology::live_leader;
use crate::node::context::Node;
use crate::protocol::topology::RedisRole;
use crate::server::Server;

pub(super) fn role(server: &Server) -> RedisRole {
    if live_leader(server) == Some(server.raft().id()) {
        RedisRole::Leader
    } else if server.reason_to_send_clients_away().is_some() || server.health().is_err() {
        RedisRole::Unavailable
    } else {
        RedisRole::Follower
    }
}

/// Passes the current role on to the connections, which answer HELLO by themselves.
pub(super) fn publish(node: &Node) {
    let is_unavailable = !node.server.read(role).accepts_writes();
    if node.sentinel.is_unavailable.swap(is_unavailable, Relaxed) != is_unavailable {
        node.settings.advance_generation();
    }
}
