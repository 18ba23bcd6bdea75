//! Makes the applier wait, and refuses connections, while memory is short.
//!
//! Most memory is allocated by the applier, or because of what it has done. While that thread is
//! stopped, requests wait in the log and in their connections.

use std::collections::VecDeque;
use std::sync::atomic::Ordering::Relaxed;
use std::thread;
use std::time::{Duration, Instant};

use super::policy::eviction::STALL_TIMEOUT;
use super::policy::{NextBatch, Wait};
use super::{Memory, enforcer, slow_reads};
use crate::config::memory::Pool;
use crate::node::clock;
use crate::node::context::Node;
use crate::server::apply::Task;

/// Polling keeps wake-ups out of the code that frees memory.
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(2);

pub fn refuses_connection(node: &Node) -> bool {
    let admits = || node.memory.gauge.measure().admits_connection(node.clients.count() as u64);
    if admits() {
        return false;
    }
    // A large reply that has just been sent stays resident until its pages are returned.
    mimalloc::collect(true);
    let refuses = !admits();
    if refuses {
        node.memory.shares.report_full(Pool::Connections);
    }
    refuses
}

/// Whether the applier must wait before it goes on. If so, the holder of the memory is notified.
pub fn must_wait(node: &Node, is_simple: bool, tasks: &VecDeque<Task>) -> bool {
    let Memory { gauge, budget, slow_reads: reads, pacing, shares, .. } = &node.memory;
    // Usually there is nothing to wait for, and then nothing is measured.
    let has_work = gauge.has_slow_reads() || gauge.snapshots.is_running() || gauge.has_garbage();
    if !has_work && budget.used_bytes() <= budget.limit_bytes / 2 {
        return false;
    }
    let memory = gauge.measure();
    let log_bytes = || node.server.read(|it| it.reloaded_log_bytes());
    let batch = NextBatch {
        is_simple,
        is_bounded: memory.must_clients_free(gauge.plan.bytes(Pool::Entry))
            && tasks.iter().all(Task::is_bounded),
        have_reads_borrowed: reads.charged_bytes() > reads.floor_bytes,
        view_bytes: if memory.has_slow_reads { slow_reads::view_bytes(node, &memory) } else { 0 },
        is_log_too_long: memory.has_snapshot && pacing.is_log_too_long(log_bytes()),
    };
    let Some(wait) = memory.applier_waits_for(batch) else { return false };
    match wait {
        Wait::Clients => budget.recall(gauge.plan.bytes(batch.recalls())),
        Wait::Reads => _ = reads.recalls.fetch_add(1, Relaxed),
        Wait::Views => reads.must_drop_views.store(true, Relaxed),
        Wait::Snapshot | Wait::Garbage => {}
    }
    shares.report_full(match wait {
        Wait::Clients => Pool::Clients,
        Wait::Reads | Wait::Views => Pool::SlowReads,
        Wait::Snapshot => Pool::Snapshots,
        Wait::Garbage => Pool::Garbage,
    });
    true
}

/// Returns whether slow clients must give memory back, so that `wanted_bytes` are free.
pub fn recall_from_clients(node: &Node, wanted_bytes: u64) -> bool {
    let must_free = node.memory.gauge.measure().must_clients_free(wanted_bytes);
    if must_free {
        node.memory.budget.recall(wanted_bytes);
    }
    must_free
}

/// Waits while `is_blocked`, and frees what can be freed meanwhile.
#[inline]
pub fn wait_while(node: &Node, is_blocked: impl Fn() -> bool) {
    let mut since = None;
    while is_still_blocked(node, &mut since, &is_blocked) {
        thread::sleep(POLL_INTERVAL);
    }
}

/// One step of a wait. `since` is kept between the steps, and is `None` while nothing is blocked.
#[inline]
pub fn is_still_blocked(
    node: &Node,
    since: &mut Option<Instant>,
    is_blocked: impl Fn() -> bool,
) -> bool {
    *since = is_blocked().then(|| free_memory(node, *since, &is_blocked)).filter(|_| is_blocked());
    since.is_some()
}

/// Returns unused pages to the system. Once the wait has lasted [`STALL_TIMEOUT`], it also evicts
/// the clients with the most unread replies, as far as they cause the wait. Returns the time from
/// which the next timeout counts.
#[cold]
fn free_memory(node: &Node, since: Option<Instant>, is_blocked: &dyn Fn() -> bool) -> Instant {
    mimalloc::collect(true);
    let since = since.unwrap_or_else(clock::now);
    if clock::since(since) < STALL_TIMEOUT {
        return since;
    }
    let must_evict = || recall_from_clients(node, node.memory.budget.recalled_bytes());
    while is_blocked() && must_evict() && enforcer::evict_largest_unread(node) {
        mimalloc::collect(true);
    }
    clock::now()
}
