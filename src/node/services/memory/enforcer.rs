//! The thread that enforces the [memory budget](super::budget::MemoryBudget) of the client
//! connections: it gives freed memory to those that wait, and evicts stalled ones.
//!
//! A connection is evicted only if it is its client that makes no progress, its memory cannot be
//! borrowed, others need memory, and the eviction helps them. The largest go first. Eviction closes
//! the socket without an error reply, because some of its requests may have been executed.

use std::cmp::Reverse;
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::budget::MemoryBudget;
use crate::config::memory::Pool;
use crate::node::client::{Client, ClientSocket, Connection, Stall};
use crate::node::context::Node;
use crate::node::notifier::Wakeups;
use crate::server::gateway::ClientId;

/// How often freed memory is handed out while connections wait. Polling keeps wake-ups out of the
/// code that frees memory.
const GRANT_INTERVAL: Duration = Duration::from_millis(2);

/// How often the progress of all connections is sampled, unless most of the budget is free.
const SAMPLE_INTERVAL: Duration = Duration::from_millis(50);

/// How long a connection may stall. For the largest ones the timeout is halved, down to the
/// minimum, while evictions do not suffice: thousands of stalled clients are admitted only a few at
/// a time.
const STALL_TIMEOUT: Duration = Duration::from_secs(1);
const STALL_TIMEOUT_MIN: Duration = Duration::from_millis(250);

/// A connection is spared while one that is this many times larger has stalled too.
const SIZE_RATIO_MAX: usize = 16;

pub fn run(node: &Node, wakeups: &Wakeups) {
    let budget = &node.memory.budget;
    let (mut sampled_at, mut evicted_at) = (Instant::now(), Instant::now());
    let (mut timeout, mut was_needed, mut granted_at) = (STALL_TIMEOUT, false, Instant::now());
    loop {
        wakeups.wait_timeout(if budget.waiting() > 0 { GRANT_INTERVAL } else { SAMPLE_INTERVAL });
        let now = Instant::now();
        if grant_reservations(node) {
            granted_at = now;
        } else if now - granted_at > STALL_TIMEOUT {
            budget.recall(node.memory.gauge.plan.bytes(Pool::Entry));
        }
        if now - sampled_at < SAMPLE_INTERVAL {
            continue;
        }
        sampled_at = now;
        // One more sample wakes the connections that have waited for the others.
        if !std::mem::replace(&mut was_needed, budget.needs_enforcer()) && !was_needed {
            continue;
        }
        if budget.waiting() > 0 {
            node.memory.shares.report_full(Pool::Clients);
        }
        if now - evicted_at > STALL_TIMEOUT {
            timeout = STALL_TIMEOUT;
        }
        if evict_stalled(node, now, timeout) && budget.is_exhausted() {
            (timeout, evicted_at) = (STALL_TIMEOUT_MIN.max(timeout / 2), now);
        }
    }
}

/// Returns `false` if the next connection needs the overdraft, and the server has no memory for it.
fn grant_reservations(node: &Node) -> bool {
    let (budget, gauge) = (&node.memory.budget, &node.memory.gauge);
    // Only as many as wait now: a connection may be back in the queue at once.
    let serve = |next: fn(&MemoryBudget) -> Option<ClientId>,
                 grant: fn(&mut Connection) -> bool| {
        let waiters = (0..budget.waiting()).map_while(|_| node.clients.get(next(budget)?));
        waiters.take_while(|it| it.with_connection(grant)).inspect(|it| it.wake()).count()
    };
    // The overdraft comes out of the memory that is kept free for an entry.
    let may_overdraw = budget.waiting() == 0 || gauge.admits_large(gauge.plan.bytes(Pool::Entry));
    let granted = match may_overdraw {
        true => serve(MemoryBudget::next_waiter, Connection::grant_reservation),
        false => serve(MemoryBudget::next_waiter, Connection::grant_free_reservation),
    };
    serve(MemoryBudget::small_waiter, Connection::grant_free_reservation);
    may_overdraw || granted > 0
}

/// Samples all connections, wakes those whose request may be due, and evicts as many as necessary.
/// Returns whether it evicted any.
fn evict_stalled(node: &Node, now: Instant, timeout: Duration) -> bool {
    let budget = &node.memory.budget;
    let can_borrow = !budget.lacks_memory_for(budget.limit_bytes / 2);
    let sample = |client: Arc<Client>| {
        let (stall, is_due) =
            client.with_connection(|it| (it.observe_stall(now), it.is_retry_due(now)));
        if is_due {
            client.wake();
        }
        let mut stall = stall.filter(|it| !it.duration.is_zero())?;
        if can_borrow && stall.slow_bytes > stall.bytes / 4 * 3 {
            if stall.duration >= timeout {
                client.with_connection(Connection::revoke_overdraft);
            }
            return None;
        }
        stall.bytes -= if can_borrow { stall.slow_bytes } else { 0 };
        Some((client, stall))
    };
    let mut stalled: Vec<_> = node.clients.all().into_iter().filter_map(sample).collect();
    stalled.sort_by_key(|(_, stall)| Reverse(stall.bytes));
    let largest_bytes = stalled.first().map_or(0, |(_, stall)| stall.bytes);
    let evictions = budget.evictions();
    let mut remaining_bytes: usize = stalled.iter().map(|(_, stall)| stall.bytes).sum();
    for (client, stall) in stalled {
        // If the stalled connections hold little, evicting them would not help the others.
        let helps = stall.bytes >= largest_bytes / SIZE_RATIO_MAX
            && remaining_bytes >= budget.small_share_bytes() / 2;
        remaining_bytes -= stall.bytes;
        if !(helps || stall.has_overdraft) || !do_others_need_memory(budget, stall) {
            continue;
        }
        let timeout = if stall.bytes >= largest_bytes / 2 { timeout } else { STALL_TIMEOUT };
        if stall.duration >= timeout && is_caused_by_client(&client, stall, now) {
            let cause = match stall.has_unread_replies {
                true => "does not read its replies",
                false if client.with_connection(|it| it.is_wait_idle()) => "is blocked on a key",
                false => "does not complete its request or transaction",
            };
            evict(node, &client, stall.bytes, cause, now);
            grant_reservations(node);
        }
    }
    budget.evictions() > evictions
}

/// Evicts the connection with the most unsent replies, even if its client is reading them, because
/// the server is running out of memory. Returns whether there was one.
pub fn evict_largest_unread(node: &Node) -> bool {
    let size = |client: &Client| client.with_connection(|it| it.bytes_awaiting_client());
    let sizes = node.clients.all().into_iter().map(|client| (size(&client), client));
    let Some((bytes @ 1.., client)) = sizes.max_by_key(|(bytes, _)| *bytes) else { return false };
    evict(node, &client, bytes, "reads its replies too slowly", Instant::now());
    true
}

/// Whether another connection waits, the others alone exceed the budget, or borrowed memory has been
/// recalled. Connections can exceed it without waiting, because a single GET needs no reservation.
fn do_others_need_memory(budget: &MemoryBudget, stall: Stall) -> bool {
    budget.waiting() > usize::from(stall.is_waiting)
        || budget.counted_bytes().saturating_sub(stall.bytes) > budget.limit_bytes
        || budget.is_recalled() && budget.lacks_memory_for(0)
}

/// Checks the socket. On a busy server, a connection also stalls while it waits for its driver.
fn is_caused_by_client(client: &Client, stall: Stall, now: Instant) -> bool {
    if stall.has_unread_replies {
        client.flush(&mut Vec::new(), ClientSocket::send_nonblocking);
        client.wake();
    } else if client.socket.has_input() && !client.with_connection(|it| it.is_blocked_on_keys()) {
        return false;
    }
    let again = client.with_connection(|connection| connection.observe_stall(now));
    again.is_some_and(|again| again.duration >= stall.duration)
}

fn evict(node: &Node, client: &Client, bytes: usize, cause: &'static str, now: Instant) {
    let budget = &node.memory.budget;
    budget.count_eviction();
    node.memory.shares.report_full(Pool::Clients);
    if let Some(times) = node.client_warnings.count(cause, now) {
        log::warn!(
            "evicting client {} times={times}: it holds {bytes} bytes and {cause}, while \
             limits.client_memory_bytes ({}) is used up",
            client.address,
            budget.limit_bytes
        );
    }
    client.abort();
}
