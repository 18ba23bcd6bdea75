//! Makes the applier wait while memory is short.
//!
//! Most memory is allocated by the applier, or because of what it has done. While that thread is
//! stopped, requests wait in the log and in their connections. (Large requests and new connections
//! are checked when they arrive.) The applier waits only for memory that is freed without its help:
//!
//! | pool | is freed when |
//! |---|---|
//! | snapshots, log | the snapshot is complete; `pacing` usually avoids this wait |
//! | slow reads | they have noticed that they must stop |
//! | garbage | the reclaimer has freed it |
//! | clients | they have read their replies, or have been evicted |

use std::sync::atomic::Ordering::Relaxed;
use std::thread;
use std::time::{Duration, Instant};

use super::{enforcer, slow_reads};
use crate::config::memory::Pool;
use crate::node::context::Node;

/// Polling keeps wake-ups out of the code that frees memory.
const POLL_INTERVAL: Duration = Duration::from_millis(2);

/// For how long everyone waits for the clients with the most unread replies.
const UNREAD_WAIT_MAX: Duration = Duration::from_secs(1);

/// What an idle connection takes, including the kernel's record of its socket.
const CONNECTION_BYTES: u64 = 8 * 1024;

/// The resident stack and heap pages of a connection's thread. If no pool counted them, they would
/// look like fragmentation.
const THREAD_RESIDENT_BYTES: u64 = 60 * 1024;

/// What all connections would take if they were idle.
pub fn connection_bytes(node: &Node) -> u64 {
    let gauge = &node.memory.gauge;
    let resident_bytes = gauge.client_threads.load(Relaxed) * THREAD_RESIDENT_BYTES;
    node.clients.count() as u64 * CONNECTION_BYTES + resident_bytes + gauge.client_thread_bytes()
}

pub fn refuses_connection(node: &Node) -> bool {
    if !lacks_memory_for_connection(node) {
        return false;
    }
    // A large reply that has just been sent stays resident until its pages are returned.
    mimalloc::collect(true);
    let refuses = lacks_memory_for_connection(node);
    if refuses {
        node.memory.shares.report_full(Pool::Connections);
    }
    refuses
}

/// Whether another connection would leave too little memory for an entry. A shortage that passes
/// by itself is no reason, unless nearly nothing is left.
fn lacks_memory_for_connection(node: &Node) -> bool {
    let (gauge, bytes) = (&node.memory.gauge, node.clients.count() as u64 * CONNECTION_BYTES);
    let is_passing = node.memory.slow_reads.has_work()
        || gauge.snapshots.is_running()
        || gauge.entry.is_running()
        || gauge.has_garbage()
        || may_have_excess(node);
    // Few entries need their whole share, so the kernel's memory for the threads may come out of
    // it.
    let entry_bytes = gauge.plan.bytes(Pool::Entry).saturating_sub(gauge.client_thread_bytes());
    let kept_bytes = if is_passing { 0 } else { entry_bytes };
    bytes > gauge.plan.bytes(Pool::Connections) && gauge.free_or_reserved_bytes() <= kept_bytes
}

/// Whether the applier must wait before it goes on. `is_simple` says that it has only reads and
/// short commands to execute. The first tests are cheap, and usually false.
pub fn must_wait(node: &Node, is_simple: bool) -> bool {
    let (memory, gauge) = (&node.memory, &node.memory.gauge);
    let needed = if is_simple { Pool::Process } else { Pool::Entry };
    let is_short = || gauge.is_short_for(needed);
    let log_bytes = || node.server.read(|server| server.reloaded_log_bytes());
    let pool = if may_have_excess(node) && recall_from_clients(node, gauge.plan.bytes(needed)) {
        Pool::Clients
    } else if memory.slow_reads.has_work() && is_short() && slow_reads::recall_memory(node) {
        Pool::SlowReads
    } else if gauge.snapshots.is_running()
        && (is_short() || memory.pacing.is_log_too_long(log_bytes()))
    {
        Pool::Snapshots
    } else if gauge.has_garbage() && is_short() {
        Pool::Garbage
    } else {
        return false;
    };
    memory.shares.report_full(pool);
    true
}

/// Waits while `is_blocked`, and frees what can be freed meanwhile.
#[inline]
pub fn wait_while(node: &Node, is_blocked: impl Fn() -> bool) {
    if is_blocked() {
        free_memory_while(node, &is_blocked);
    }
}

#[cold]
fn free_memory_while(node: &Node, is_blocked: &dyn Fn() -> bool) {
    let mut since = Instant::now();
    mimalloc::collect(true);
    while is_blocked() {
        thread::sleep(POLL_INTERVAL);
        if since.elapsed() >= UNREAD_WAIT_MAX {
            while is_blocked()
                && recall_from_clients(node, node.memory.budget.kept_bytes())
                && enforcer::evict_largest_unread(node)
            {
                mimalloc::collect(true);
            }
            since = Instant::now();
        }
        mimalloc::collect(true);
    }
}

/// What the connections may hold while memory is short.
///
/// Replies are charged only when they exist, and one connection may exceed the budget anyway. So
/// usually only twice the budget shows that clients do not keep up. But a fragmented heap may not
/// leave that much, so the amount falls with the free memory, down to half the budget.
fn tolerated_bytes(node: &Node) -> usize {
    let limit_bytes = node.memory.budget.limit_bytes;
    let free_bytes = node.memory.gauge.free_or_reserved_bytes().try_into().unwrap_or(usize::MAX);
    (limit_bytes / 2).saturating_add(free_bytes).min(limit_bytes.saturating_mul(2))
}

/// Whether the connections hold more than is always tolerated. This takes no system call.
fn may_have_excess(node: &Node) -> bool {
    node.memory.budget.used_bytes() > node.memory.budget.limit_bytes / 2
}

/// Returns whether less than `wanted_bytes` is free because slow clients hold too much. They must
/// then give it back. The requests of other clients would not be freed by waiting.
pub fn recall_from_clients(node: &Node, wanted_bytes: u64) -> bool {
    if node.memory.gauge.free_bytes() >= wanted_bytes {
        return false;
    }
    let (budget, bytes_max) = (&node.memory.budget, tolerated_bytes(node));
    budget.recall(wanted_bytes);
    let clients = || node.clients.all().into_iter();
    let sizes = || clients().map(|it| it.with_connection(|it| it.bytes_awaiting_client()));
    budget.used_bytes() > bytes_max && sizes().sum::<usize>() > bytes_max / 2
}
