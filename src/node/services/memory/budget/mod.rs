//! The memory budget that all client connections share (`limits.client_memory_bytes`). It is the
//! share of their pool. The [memory service](super) defines the terms.
//!
//! Each connection has an [`Account`], to which it charges what it holds: received bytes, queued
//! transactions, unanswered requests and unsent replies.
//!
//! - While most of the budget is free, connections only report what they hold.
//! - Beyond that, a connection reserves memory before it grows, and waits if there is none. A
//!   reservation covers the whole request or transaction, unless that grows fourfold, so most
//!   connections finish without waiting again. Small requests, one at a time, need no reservation.
//! - An eighth of the budget is the *small share*, for connections that need little. It is counted
//!   separately, so it stays available when large connections have exceeded the budget.
//! - The budget may be held by connections that all wait for more. One connection at a time may
//!   therefore exceed it (the *overdraft*; see [`Account::grant`] for how long).
//! - Stored values in replies are charged when they arrive, without a reservation. The read window
//!   of the [reply queue](crate::node::client::reply_queue) limits how many arrive at once.
//! - What only waits for a slow client does not count, as far as it can be [borrowed](borrowing).
//! - The thread `client-memory` serves the waiting connections, and evicts those that hold counted
//!   memory without making progress.
//!
//! A request that gets no memory before its deadline is refused. If unread replies still threaten
//! the server, [`pressure`](super::pressure) stops the applier.
//!
//! The budget does not cover a few KiB per connection, or the memory that the allocator retains. A
//! freed buffer stays resident for a moment; `MIMALLOC_ARENA_PURGE_MULT=0` returns it to the system
//! at once, at some cost in speed.

pub mod account;
mod borrowing;
#[cfg(test)]
mod tests;
mod waiters;

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize};
use std::time::Instant;

pub use self::account::Account;
use self::waiters::Waiters;
use super::gauge::Gauge;
use super::policy::borrowing::Borrowing;
use super::policy::copies_bytes;
use super::shares::PoolLimit;
use super::socket_buffers::SocketBuffers;
use crate::kv::bytes::Bytes;
use crate::locks::Mutex;
use crate::node::notifier::Notifier;
use crate::server::gateway::ClientId;

/// A connection is small if its reservation and the values in its replies are below this size. That
/// includes the estimate for a PREFIX without a limit.
const SMALL_CONNECTION_BYTES: usize = 1024 * 1024;

/// This fraction of the budget is set aside for small connections.
const SMALL_SHARE_DIVISOR: usize = 8;

/// Up to this fraction of the budget, connections grow without reservations and are not sampled.
const PLENTIFUL_DIVISOR: usize = 4;

/// Memory is scarce once more than this many quarters of the budget are in use.
const SCARCE_QUARTERS: usize = 3;

/// One connection may read ahead this many quarters of the budget.
const READ_AHEAD_QUARTERS: usize = 3;

#[derive(Default)]
pub struct ClientBudget {
    pub limit_bytes: usize,
    /// The operator has set `limits.client_memory_bytes`, which restricts borrowing.
    is_explicit: bool,
    pool: PoolLimit,
    /// The limit, plus what may be borrowed.
    allowed_bytes: AtomicUsize,
    borrowing: Mutex<Borrowing>,
    /// The part of `used_bytes` that is charged to small connections.
    small_bytes: AtomicUsize,
    /// What waits for slow clients. A shared value counts for each of them.
    slow_bytes: AtomicUsize,
    /// The number of connections whose socket has been full since their output was last empty.
    full_sockets: AtomicUsize,
    pub sockets: SocketBuffers,
    /// Locked after a connection and the change buffer, never before them.
    waiters: Mutex<Waiters>,
    /// The length of `waiters`, for reading without the lock.
    waiting: AtomicUsize,
    is_overdrawn: AtomicBool,
    /// How many [`ChargedValue`]s exist for each value.
    values: Mutex<HashMap<ValueKey, usize>>,
    evictions: AtomicU64,
    refused_at: Mutex<Option<Instant>>,
    /// Wakes the thread `client-memory`.
    enforcer: Option<Notifier>,
    gauge: Arc<Gauge>,
}

impl ClientBudget {
    /// An unused budget. `enforcer` is notified when a connection begins to wait.
    pub fn new(
        pool: PoolLimit,
        is_explicit: bool,
        enforcer: Notifier,
        gauge: &Arc<Gauge>,
    ) -> Arc<ClientBudget> {
        let budget = ClientBudget::with_limit(pool.share_bytes);
        let enforcer = Some(enforcer);
        let gauge = Arc::clone(gauge);
        Arc::new(ClientBudget { pool, is_explicit, enforcer, gauge, ..budget })
    }

    fn with_limit(limit_bytes: usize) -> ClientBudget {
        ClientBudget { limit_bytes, allowed_bytes: limit_bytes.into(), ..ClientBudget::default() }
    }

    /// A budget for tests that do not concern memory.
    #[cfg(test)]
    pub fn unlimited() -> Arc<ClientBudget> {
        Arc::new(ClientBudget::with_limit(usize::MAX))
    }

    /// The part of the budget that large connections cannot reserve.
    pub fn small_share_bytes(&self) -> usize {
        self.limit_bytes / SMALL_SHARE_DIVISOR
    }

    /// The most that one connection may read ahead. The rest is for its replies and for others.
    pub fn read_ahead_bytes_max(&self) -> usize {
        self.limit_bytes / 4 * READ_AHEAD_QUARTERS
    }

    /// What the connections hold or have reserved.
    pub fn used_bytes(&self) -> usize {
        self.gauge.client_bytes.load(Relaxed)
    }

    pub fn waiting(&self) -> usize {
        self.waiting.load(Relaxed)
    }

    /// Whether a connection has the overdraft.
    pub fn is_overdrawn(&self) -> bool {
        self.is_overdrawn.load(Relaxed)
    }

    /// Whether a connection may grow by `bytes` without a reservation.
    pub fn is_plentiful(&self, bytes: usize) -> bool {
        let is_little = |held_bytes: usize| {
            held_bytes.saturating_add(bytes) <= self.limit_bytes / PLENTIFUL_DIVISOR
        };
        is_little(self.used_bytes()) || is_little(self.counted_bytes())
    }

    /// Whether the server has memory for the copies of a request, which the budget does not cover.
    pub fn has_memory_for_copies(&self, request_bytes: usize) -> bool {
        let Some(bytes) = copies_bytes(self.limit_bytes, request_bytes) else { return true };
        let fits = self.gauge.admits_large(bytes);
        if !fits {
            self.recall(self.gauge.measure().recalled_for_large(bytes));
        }
        fits
    }

    /// Whether a reservation may well fail, so that sockets must be read in small steps.
    pub fn is_scarce(&self) -> bool {
        self.counted_bytes() > self.limit_bytes / 4 * SCARCE_QUARTERS || self.waiting() > 0
    }

    /// Whether the connections hold enough that they must be watched.
    pub fn needs_enforcer(&self) -> bool {
        self.used_bytes() > self.limit_bytes / PLENTIFUL_DIVISOR || self.waiting() > 0
    }

    /// Whether the limit is exceeded by more than twice the limit or twice the longest reply,
    /// whichever is larger. The overdraft and a burst of replies do not explain that much.
    pub fn is_far_exceeded(&self) -> bool {
        let margin_bytes =
            self.limit_bytes.max(crate::config::limits::REPLY_BYTES_MAX).saturating_mul(2);
        self.counted_bytes().saturating_sub(self.limit_bytes) > margin_bytes
    }

    /// The connection whose [`Account::grant`] is next.
    pub fn next_waiter(&self) -> Option<ClientId> {
        self.waiters.lock().next()
    }

    /// The connection that waits for the least, if it is small. It need not wait for its turn.
    pub fn small_waiter(&self) -> Option<ClientId> {
        let (client, bytes) = self.waiters.lock().smallest()?;
        (bytes <= SMALL_CONNECTION_BYTES).then_some(client)
    }

    /// Records that a connection was closed to free its memory.
    pub fn count_eviction(&self) {
        self.evictions.fetch_add(1, Relaxed);
    }

    /// The number of evictions since the start.
    pub fn evictions(&self) -> u64 {
        self.evictions.load(Relaxed)
    }

    /// Records that a request was refused because it got no memory before its deadline.
    pub fn record_refusal(&self, now: Instant) {
        *self.refused_at.lock() = Some(now);
    }

    /// The time of the last such refusal.
    pub fn refused_at(&self) -> Option<Instant> {
        *self.refused_at.lock()
    }

    /// Charges `value` until the result is dropped. All replies that refer to the same value share
    /// one charge, as they share its memory.
    pub fn charge_value(self: &Arc<Self>, value: &Bytes) -> ChargedValue {
        let key = ValueKey { address: value.as_ptr().addr(), bytes: value.len() };
        let mut values = self.values.lock();
        let count = values.entry(key).or_default();
        if *count == 0 {
            self.gauge.client_bytes.fetch_add(value.len(), Relaxed);
        }
        *count += 1;
        ChargedValue { budget: Arc::clone(self), key }
    }

    fn fits_large(&self, bytes: usize) -> bool {
        self.counted_bytes().saturating_add(bytes) <= self.limit_bytes - self.small_share_bytes()
    }

    fn fits_small(&self, bytes: usize) -> bool {
        self.small_bytes.load(Relaxed) + bytes <= self.small_share_bytes()
            || self.counted_bytes() + bytes <= self.limit_bytes
    }
}

/// Identifies a value by its memory, because two equal values may each have their own.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
struct ValueKey {
    address: usize,
    bytes: usize,
}

/// See [`ClientBudget::charge_value`]. It must be dropped before its value.
pub struct ChargedValue {
    budget: Arc<ClientBudget>,
    key: ValueKey,
}

impl ChargedValue {
    /// The memory of these values, each counted once.
    pub fn distinct_bytes<'a>(values: impl Iterator<Item = &'a ChargedValue>) -> usize {
        let distinct: foldhash::HashSet<_> = values.map(|value| value.key).collect();
        distinct.into_iter().map(|key| key.bytes).sum()
    }
}

impl Drop for ChargedValue {
    fn drop(&mut self) {
        if let Entry::Occupied(mut count) = self.budget.values.lock().entry(self.key) {
            *count.get_mut() -= 1;
            if *count.get() == 0 {
                count.remove();
                self.budget.gauge.client_bytes.fetch_sub(self.key.bytes, Relaxed);
            }
        }
    }
}
