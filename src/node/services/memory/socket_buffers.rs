//! Limits the unsent replies that the kernel holds, because a cgroup counts them.
//!
//! The connections divide a fixed amount equally. What a socket does not accept stays in the
//! connection's output, where it is counted and where long values are shared.

use std::sync::atomic::Ordering::Relaxed;

use crate::node::client::Client;
use crate::node::context::Node;
use crate::transport::socket::limit_unsent_bytes;

/// The amount is this fraction of the memory.
const MEMORY_DIVISOR: u64 = 32;

/// A socket keeps what it has accepted when its part shrinks, so the first parts must not be large.
const PARTS_MIN: u64 = 32;

/// With less, a long reply would take many more system calls.
const SOCKET_BYTES_MIN: u64 = 32 * 1024;

/// What a socket of Linux accepts by default.
const SOCKET_BYTES_MAX: u64 = 4 << 20;

/// Gives a new connection its part, and the others too if their number has changed much.
pub fn divide(node: &Node, new: &Client) {
    let count = (node.clients.count() as u64 + 1).next_power_of_two().max(PARTS_MIN);
    let part_bytes = (node.memory.gauge.plan.memory_bytes / MEMORY_DIVISOR / count)
        .clamp(SOCKET_BYTES_MIN, SOCKET_BYTES_MAX);
    let limit = |client: &Client, bytes: u64| {
        limit_unsent_bytes(client.socket.tcp(), (bytes < SOCKET_BYTES_MAX).then_some(bytes as u32));
    };
    let withheld_bytes = &node.memory.budget.withheld_socket_bytes;
    let mut bytes = SOCKET_BYTES_MAX - withheld_bytes.load(Relaxed) as u64;
    if part_bytes < bytes || part_bytes > 2 * bytes {
        bytes = part_bytes;
        withheld_bytes.store((SOCKET_BYTES_MAX - bytes) as usize, Relaxed);
        node.clients.all().iter().for_each(|client| limit(client, bytes));
    }
    limit(new, bytes);
}
