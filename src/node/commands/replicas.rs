//! WAIT and WAITAOF: how many other servers are known to hold a connection's writes.
//!
//! The command runs after the connection's earlier requests have been answered, so this server's
//! commit index covers every write that it has acknowledged.

use std::thread;
use std::time::{Duration, Instant};

use crate::config::limits::STATE_HASH_EVERY_MS;
use crate::kv::reply::Reply;
use crate::kv::request::Proposal;
use crate::node::context::Node;
use crate::server::gateway::request::Request;
use crate::server::{Server, Unhealthy};

/// The interval between checks doubles from 1 ms up to this.
const INTERVAL_MAX: Duration = Duration::from_millis(STATE_HASH_EVERY_MS / 4);

/// Waits until `wanted` other servers hold the writes. `on_disk` is `None` for WAIT. For WAITAOF it
/// says whether this server's own disk must have them too.
pub fn wait(node: &Node, wanted: usize, on_disk: Option<bool>, wait_ms: u64) -> Reply {
    let wait_max = Duration::from_millis(wait_ms.min(node.config.limits.request_deadline_ms));
    let deadline = Instant::now() + wait_max;
    let mut interval = Duration::from_millis(1);
    let index = node.server.read(|server| server.raft().commit_index());
    loop {
        let (replicas, is_local, is_stopping) = node.server.read(|server| {
            let is_local = server.raft().status().durable_index >= index;
            let is_stopping = server.health() == Err(Unhealthy::Stopping);
            (server.known_replicas(index, on_disk.is_some()), is_local, is_stopping)
        });
        let is_enough = replicas >= wanted && (is_local || on_disk != Some(true));
        let left = deadline.saturating_duration_since(Instant::now());
        if is_enough || is_stopping || left.is_zero() {
            let replicas = Reply::Integer(replicas as i64);
            return match on_disk {
                Some(_) => Reply::List(vec![Reply::Integer(is_local.into()), replicas]),
                None => replicas,
            };
        }
        thread::sleep(interval.min(left));
        let lacks_hash = |it: &Server| !it.raft().is_leader() && it.last_hashed_index() < index;
        if interval == INTERVAL_MAX && on_disk.is_none() && node.server.read(lacks_hash) {
            append_empty_entry(node, deadline);
        }
        interval = INTERVAL_MAX.min(2 * interval);
    }
}

/// A follower learns how far another follower is only from its state hashes. Those are sent after
/// the first entry of each period, so an idle log needs one more entry.
fn append_empty_entry(node: &Node, deadline: Instant) {
    let empty = Proposal::Transaction { watches: Vec::new(), statements: Vec::new() };
    let request = Request::write(&empty, 0);
    let timeout = deadline.saturating_duration_since(Instant::now());
    node.execute(request, timeout);
}
