//! Decides which clients to evict. A connection is evicted only if it has stalled, its memory
//! cannot be borrowed, others need memory, and the eviction helps them. The largest go first.

use std::cmp::Reverse;
use std::time::Duration;

/// How long a connection may stall before it can be evicted. The timeout of the largest connections
/// falls to the minimum while evictions do not free enough.
pub const STALL_TIMEOUT: Duration = Duration::from_secs(1);
const STALL_TIMEOUT_MIN: Duration = Duration::from_millis(250);

/// A connection is not evicted while a stalled connection is more than this many times larger. Nor
/// is it evicted if the budget is more than this many times what it and all smaller stalled
/// connections hold. Neither exception applies to the holder of the overdraft.
const SIZE_RATIO_MAX: usize = 16;

/// A connection counts as a borrower if less than this fraction of its memory is not borrowed. That
/// remainder allows for the buffers of its requests.
const UNBORROWED_DIVISOR: usize = 4;

/// Stuck pipelines that hold no more than this fraction of the limit are not a deadlock.
const DEADLOCK_DIVISOR: usize = 4;

/// A connection that holds memory and waits for its client.
#[derive(Clone, Copy, Default)]
pub struct Stall {
    /// What it holds or has reserved, including values that other connections may share.
    pub bytes: usize,
    /// The part of `bytes` that may be borrowed.
    pub slow_bytes: usize,
    /// The part of `bytes` that takes no memory, because its replies repeat a value.
    pub repeated_bytes: usize,
    /// For how long it has been seen to make no progress.
    pub duration: Duration,
    /// It waits for the client to read. Otherwise it waits for input, or is blocked on a key.
    pub has_unread_replies: bool,
    /// It also waits for a reservation.
    pub is_waiting: bool,
    /// It keeps other connections from getting the overdraft.
    pub has_overdraft: bool,
}

/// The budget of the connections at one moment.
#[derive(Clone, Copy, Debug)]
pub struct ClientLoad {
    /// The clients' share.
    pub limit_bytes: usize,
    /// The limit, plus what may be borrowed.
    pub allowed_bytes: usize,
    pub used_bytes: usize,
    /// The part of `used_bytes` that only waits for slow clients.
    pub slow_bytes: usize,
    /// The connections that wait for a reservation.
    pub waiting: usize,
    /// An entry or a large request has recalled memory from the connections.
    pub is_recalled: bool,
}

impl ClientLoad {
    /// The slow memory that fits between the limit and `allowed_bytes`.
    fn borrowable_bytes(&self) -> usize {
        self.slow_bytes.min(self.allowed_bytes.saturating_sub(self.limit_bytes))
    }

    fn counted_bytes(&self) -> usize {
        self.used_bytes.saturating_sub(self.borrowable_bytes())
    }

    /// The part of the connection's memory that does not count as borrowed.
    ///
    /// The connections borrow as one pool, so no borrowed byte belongs to a particular connection.
    /// Either the slow memory of every connection counts as borrowed, or none does. It counts as
    /// borrowed if the excess, which is the slow memory that cannot be borrowed, is at most half of
    /// all slow memory and takes at most half of the limit.
    ///
    /// For example, with a limit of 32 MiB and 200 MiB allowed, 168 MiB can be borrowed. With 180
    /// MiB of slow memory, the excess is 12 MiB. Requests can take turns in the rest of the limit,
    /// so the slow memory counts as borrowed. With 195 MiB, the excess of 27 MiB leaves them too
    /// little, so each stalled connection counts in full and may be evicted.
    fn unborrowed_of(&self, stall: Stall) -> usize {
        let can_borrow = self.slow_bytes - self.borrowable_bytes()
            <= self.borrowable_bytes().min(self.limit_bytes / 2);
        stall.bytes - if can_borrow { stall.slow_bytes } else { 0 }
    }

    /// What the connection takes from the others, and so what its eviction gives them.
    fn counted_of(&self, stall: Stall) -> usize {
        self.unborrowed_of(stall).min(stall.bytes - stall.repeated_bytes)
    }

    /// Whether the connection's memory is borrowed, apart from its buffers for requests.
    pub fn lends_to(&self, stall: Stall) -> bool {
        self.unborrowed_of(stall) < stall.bytes / UNBORROWED_DIVISOR
    }

    /// The connections that may be evicted, in order. `timeout` applies to the largest.
    pub fn candidates<T>(
        &self,
        mut stalled: Vec<(T, Stall)>,
        timeout: Duration,
    ) -> Vec<(T, Stall)> {
        stalled.sort_by_key(|(_, stall)| Reverse(self.counted_of(*stall)));
        let largest_bytes = stalled.first().map_or(0, |(_, stall)| self.counted_of(*stall));
        let mut remaining_bytes: usize = stalled.iter().map(|it| self.counted_of(it.1)).sum();
        stalled.retain(|(_, stall)| {
            let bytes = self.counted_of(*stall);
            let helps = bytes >= largest_bytes / SIZE_RATIO_MAX
                && remaining_bytes >= self.limit_bytes / SIZE_RATIO_MAX;
            remaining_bytes -= bytes;
            let timeout = if bytes >= largest_bytes / 2 { timeout } else { STALL_TIMEOUT };
            (helps || stall.has_overdraft) && stall.duration >= timeout
        });
        stalled
    }

    /// Whether a candidate must still be evicted, after the evictions before it. Its memory is
    /// needed if another connection waits, if the others exceed the limit by themselves, or if a
    /// recall is not yet met. The others can exceed the limit without waiting, because a single GET
    /// needs no reservation.
    pub fn needs_memory_of(&self, stall: Stall) -> bool {
        let is_needed = self.waiting > usize::from(stall.is_waiting)
            || self.counted_bytes().saturating_sub(self.counted_of(stall)) > self.limit_bytes
            || self.is_recalled && self.used_bytes > self.allowed_bytes;
        is_needed && !self.lends_to(stall)
    }

    /// Whether the stuck pipelines, which hold `stuck_bytes`, are the main reason why the budget is
    /// used up. They need not hold all of it, because they may queue behind a large request that
    /// waits for their memory.
    ///
    /// A pipeline is *stuck* if the server has no memory for the rest of its input, and its client
    /// has read nothing for `limits.request_arrival_ms`. A client that sends everything before it
    /// reads would wait like this forever.
    pub fn is_deadlocked(&self, stuck_bytes: usize) -> bool {
        stuck_bytes > (self.counted_bytes() / 2).max(self.limit_bytes / DEADLOCK_DIVISOR)
    }

    /// The timeout after a round of evictions. It falls while they do not suffice, because
    /// thousands of stalled clients are admitted only a few at a time.
    pub fn shorter_timeout(&self, timeout: Duration) -> Option<Duration> {
        let is_exhausted = self.waiting > 0 || self.counted_bytes() > self.limit_bytes;
        is_exhausted.then(|| STALL_TIMEOUT_MIN.max(timeout / 2))
    }

    /// Whether to drop a listener, such as a subscriber, that has a backlog of `bytes`. Messages
    /// cannot wait, so there is no timeout. `fair_bytes` is the listener's part of the budget, and
    /// it may borrow `slow_bytes_max`.
    pub fn drops_listener(&self, bytes: usize, fair_bytes: usize, slow_bytes_max: usize) -> bool {
        let borrowed_bytes = if self.used_bytes > self.allowed_bytes { 0 } else { slow_bytes_max };
        let is_exceeded = self.counted_bytes() > self.limit_bytes;
        bytes.saturating_sub(borrowed_bytes)
            > if is_exceeded { fair_bytes } else { self.limit_bytes }
    }
}
