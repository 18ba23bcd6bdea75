//! The thread that enforces the [memory budget](super::budget::MemoryBudget) of the client
//! connections: it gives freed memory to those that wait, and evicts stalled ones.
//!
//! A connection is evicted only if it is its client that makes no progress, other connections need
//! memory, and the eviction helps them. The largest go first. Eviction closes the socket without an
//! error reply, because some of the connection's requests may have been executed.

use std::cmp::Reverse;
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::budget::MemoryBudget;
use super::socket_buffers;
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
    let mut timeout = STALL_TIMEOUT;
    loop {
        wakeups.wait_timeout(if budget.waiting() > 0 { GRANT_INTERVAL } else { SAMPLE_INTERVAL });
        grant_reservations(node);
        let now = Instant::now();
        if now - sampled_at < SAMPLE_INTERVAL {
            continue;
        }
        sampled_at = now;
        socket_buffers::lend(node);
        if budget.is_plentiful(0) && !budget.is_exhausted() {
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

fn grant_reservations(node: &Node) {
    let budget = &node.memory.budget;
    // Only as many as wait now: a connection may be back in the queue at once.
    let serve = |next: fn(&MemoryBudget) -> Option<ClientId>,
                 grant: fn(&mut Connection) -> bool| {
        for _ in 0..budget.waiting() {
            match next(budget).and_then(|id| node.clients.get(id)) {
                Some(client) if client.with_connection(grant) => client.wake(),
                _ => return,
            }
        }
    };
    // The overdraft comes out of the memory that is kept free for an entry.
    let gauge = &node.memory.gauge;
    match budget.waiting() > 0 && !gauge.admits_large(gauge.plan.bytes(Pool::Entry)) {
        true => serve(MemoryBudget::next_waiter, Connection::grant_free_reservation),
        false => serve(MemoryBudget::next_waiter, Connection::grant_reservation),
    }
    serve(MemoryBudget::small_waiter, Connection::grant_free_reservation);
}

/// Samples all connections, wakes those whose request may be due, and evicts as many as necessary.
/// Returns whether it evicted any.
fn evict_stalled(node: &Node, now: Instant, timeout: Duration) -> bool {
    let budget = &node.memory.budget;
    let sample = |client: Arc<Client>| {
        let (stall, is_due) = client.with_connection(|it| {
            (it.observe_stall(now), it.is_overdue(now) || it.awaits_free_memory())
        });
        if is_due {
            client.wake();
        }
        let stall = stall?;
        (!stall.duration.is_zero()).then_some((client, stall))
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
    let unsent_bytes = |client: &Client| client.with_connection(|it| it.unsent_bytes());
    let sizes = node.clients.all().into_iter().map(|client| (unsent_bytes(&client), client));
    let Some((bytes @ 1.., client)) = sizes.max_by_key(|(bytes, _)| *bytes) else { return false };
    evict(node, &client, bytes, "reads its replies too slowly", Instant::now());
    true
}

/// Whether another connection waits, or the others alone exceed the budget. They can do so without
/// waiting, because a single GET needs no reservation.
fn do_others_need_memory(budget: &MemoryBudget, stall: Stall) -> bool {
    budget.waiting() > usize::from(stall.is_waiting)
        || budget.counted_bytes().saturating_sub(stall.bytes) > budget.limit_bytes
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
