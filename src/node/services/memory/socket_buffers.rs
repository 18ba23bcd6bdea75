//! Limits the unsent replies that the kernel holds, because a cgroup counts them.
//!
//! The connections divide a fixed amount equally. What a socket does not accept stays in the
//! connection's output, where it is counted and where long values are shared.

use std::sync::atomic::Ordering::Relaxed;

use crate::config::memory::Pool;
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

/// Lends spare memory for the replies that sockets of the usual size would hold. Otherwise a few
/// paused readers would use up the budget, and be evicted from a server that has memory for them.
pub fn lend(node: &Node) {
    let (budget, gauge) = (&node.memory.budget, &node.memory.gauge);
    if budget.borrowed_bytes.load(Relaxed) == 0 && budget.is_plentiful(0) {
        return;
    }
    let clients = node.clients.all().into_iter();
    let wanted_bytes: usize = clients.map(|it| it.with_connection(|it| it.withheld_bytes())).sum();
    let spare_bytes = gauge.free_bytes().saturating_sub(gauge.plan.bytes(Pool::Entry)) as usize;
    // Replies that share a value take less than their sum.
    budget.borrowed_bytes.store(wanted_bytes.min(budget.used_bytes()).min(spare_bytes), Relaxed);
}
