//! The thread that enforces the [memory budget](super::budget::ClientBudget) of the client
//! connections: it gives freed memory to those that wait, and evicts stalled ones.
//!
//! Eviction closes the socket without an error reply, because some of the connection's requests may
//! have been executed.

use std::mem;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use super::budget::{Account, ClientBudget};
use super::policy::borrowing::needed_for_overdraft;
use super::policy::eviction::{STALL_TIMEOUT, Stall};
use super::pressure::POLL_INTERVAL;
use crate::config::memory::Pool;
use crate::node::client::connection::Close;
use crate::node::client::{Client, ClientSocket};
use crate::node::clock;
use crate::node::context::Node;
use crate::node::notifier::Wakeups;
use crate::server::gateway::ClientId;

/// How often the progress of all connections is sampled, unless most of the budget is free.
const SAMPLE_INTERVAL: Duration = Duration::from_millis(50);

/// For this long after a request was refused for lack of memory, each sample may end one [stuck
/// pipeline](super::policy::eviction::ClientLoad::is_deadlocked).
const RECENT_REFUSAL: Duration = Duration::from_secs(2);

#[derive(Default)]
pub struct Enforcer {
    sampled_at: Option<Instant>,
    was_needed: bool,
    /// Since when the server has lacked the memory for the overdraft.
    overdraft_lacking_since: Option<Instant>,
    /// For how long nobody could get the overdraft, while no work was about to free memory.
    lacking_for: Duration,
    /// The shortened timeout for stalls, and when it was set.
    timeout: Option<(Duration, Instant)>,
}

pub fn run(node: &Node, wakeups: &Wakeups) {
    let budget = &node.memory.budget;
    let mut enforcer = Enforcer::default();
    loop {
        wakeups.wait_timeout(if budget.waiting() > 0 { POLL_INTERVAL } else { SAMPLE_INTERVAL });
        enforcer.step(node, Instant::now());
    }
}

impl Enforcer {
    pub fn step(&mut self, node: &Node, now: Instant) {
        let budget = &node.memory.budget;
        if grant_reservations(node) {
            self.overdraft_lacking_since = None;
        } else if now - *self.overdraft_lacking_since.get_or_insert(now) > STALL_TIMEOUT {
            let memory = node.memory.gauge.measure();
            budget.recall(memory.recalled_for_large(memory.plan.bytes(Pool::Entry)));
        }
        if self.sampled_at.is_some_and(|at| now - at < SAMPLE_INTERVAL) {
            return;
        }
        self.sampled_at = Some(now);
        if budget.waiting() > 0 {
            node.memory.shares.report_full(Pool::Clients);
        }
        if node.config.limits.end_stuck_pipelines && self.is_overdraft_out_of_reach(node) {
            end_deadlock(node, now);
        }
        // Take one more sample after the memory has been freed. It wakes the connections that were
        // held back because the others held so much.
        let is_needed =
            mem::replace(&mut self.was_needed, budget.needs_enforcer()) || self.was_needed;
        let recent = self.timeout.filter(|(_, set_at)| now - *set_at <= STALL_TIMEOUT);
        let timeout = recent.map_or(STALL_TIMEOUT, |(timeout, _)| timeout);
        if is_needed && evict_stalled(node, now, timeout) {
            self.timeout = budget.load().shorter_timeout(timeout).map(|it| (it, now)).or(recent);
        }
    }

    /// Whether nobody could get the overdraft for `limits.request_arrival_ms`. Each call counts as
    /// one [`SAMPLE_INTERVAL`].
    fn is_overdraft_out_of_reach(&mut self, node: &Node) -> bool {
        if node.memory.budget.is_overdrawn() || may_overdraw(node) {
            self.lacking_for = Duration::ZERO;
        } else if !node.memory.gauge.measure().will_free_memory() {
            self.lacking_for += SAMPLE_INTERVAL;
        }
        self.lacking_for >= Duration::from_millis(node.config.limits.request_arrival_ms)
    }
}

fn may_overdraw(node: &Node) -> bool {
    let budget = &node.memory.budget;
    let gauge = &node.memory.gauge;
    let entry_bytes = gauge.plan.bytes(Pool::Entry);
    let slow_bytes = budget.load().slow_bytes;
    budget.waiting() == 0
        || gauge.admits_large(needed_for_overdraft(entry_bytes, slow_bytes as u64))
}

/// Without the overdraft, clients that send their whole pipeline before they read can wait for each
/// other indefinitely. The rest of the largest pipeline is then refused, so that its client reads.
/// A client that will read later by itself looks the same, so nothing is done until another request
/// has been refused. A request that is only waiting may yet be served.
fn end_deadlock(node: &Node, now: Instant) {
    if node.memory.budget.refused_at().is_none_or(|at| at + RECENT_REFUSAL < now) {
        return;
    }
    let size = |client: &Client| {
        client.with_connection_and_stall(|it, full_since| it.stuck_pipeline_bytes(full_since, now))
    };
    let sizes = Vec::from_iter(node.clients.all().into_iter().map(|it| (size(&it), it)));
    let stuck_bytes = sizes.iter().map(|(bytes, _)| bytes).sum();
    let load = node.memory.budget.load();
    log::debug!("no overdraft: stuck={stuck_bytes} {load:?}");
    if load.is_deadlocked(stuck_bytes)
        && let Some((_, client)) = sizes.iter().max_by_key(|(bytes, _)| bytes)
    {
        // A client may have read too little to wake its driver.
        client.flush(&mut Vec::new(), ClientSocket::send_nonblocking);
        client.with_connection_and_stall(|connection, full_since| {
            let is_stuck = connection.stuck_pipeline_bytes(full_since, now) > 0;
            connection.close_if(is_stuck.then_some(Close::StuckPipeline));
        });
        client.wake();
    }
}

/// Returns `false` if the next connection needs the overdraft, and the server has no memory for it.
fn grant_reservations(node: &Node) -> bool {
    let budget = &node.memory.budget;
    // Serve only as many connections as wait now, because a connection may queue again at once.
    let serve = |next: fn(&ClientBudget) -> Option<ClientId>, grant: fn(&mut Account) -> bool| {
        let waiters = (0..budget.waiting()).map_while(|_| node.clients.get(next(budget)?));
        waiters
            .take_while(|it| it.with_connection(|it| grant(it.account())))
            .inspect(|it| it.wake())
            .count()
    };
    let may_overdraw = may_overdraw(node);
    let grant = if may_overdraw { Account::grant } else { Account::grant_if_free };
    let granted = serve(ClientBudget::next_waiter, grant);
    serve(ClientBudget::small_waiter, Account::grant_if_free);
    may_overdraw || granted > 0
}

/// Samples all connections, wakes those whose request may be due, and evicts as many as necessary.
/// Returns whether it evicted any.
fn evict_stalled(node: &Node, now: Instant, timeout: Duration) -> bool {
    let budget = &node.memory.budget;
    let evictions = budget.evictions();
    let mut stalled = Vec::new();
    budget.follow(&node.memory.gauge.measure());
    for client in node.clients.all() {
        let (stall, is_due) =
            client.with_connection(|it| (it.observe_stall(now), it.is_retry_due(now)));
        if is_due {
            client.wake();
        }
        if stall.is_some_and(|it| it.duration >= timeout && budget.load().lends_to(it)) {
            client.with_connection(|it| it.account().revoke_overdraft());
        }
        // A request that is refused for lack of memory can be repeated, but a pop cannot.
        if let Some(stall) = stall.filter(|it| !it.duration.is_zero())
            && !client.with_connection(|it| it.would_lose_elements())
        {
            stalled.push((client, stall));
        }
    }
    let evictable = stalled.iter().filter(|(_, stall)| stall.duration >= STALL_TIMEOUT);
    let stalled_bytes = evictable.map(|(_, it)| it.slow_bytes.min(it.bytes - it.repeated_bytes));
    node.memory.gauge.stalled_bytes.store(stalled_bytes.sum(), Relaxed);
    for (client, stall) in budget.load().candidates(stalled, timeout) {
        if budget.load().needs_memory_of(stall) && is_caused_by_client(&client, stall, now) {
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
/// the server is running out of memory. Those with popped elements go last. Returns whether there
/// was one.
pub fn evict_largest_unread(node: &Node) -> bool {
    let rank = |client: &Client| {
        client.with_connection(|it| (!it.would_lose_elements(), it.account().unread_bytes()))
    };
    let ranked = node.clients.all().into_iter().map(|client| (rank(&client), client));
    let unread = ranked.filter(|((_, bytes), _)| *bytes > 0);
    let Some(((_, bytes), client)) = unread.max_by_key(|(rank, _)| *rank) else { return false };
    evict(node, &client, bytes, "reads its replies too slowly", clock::now());
    true
}

/// Whether the socket confirms that the client is the cause of the stall. On a busy server, a
/// connection also stalls while it waits for its driver.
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
