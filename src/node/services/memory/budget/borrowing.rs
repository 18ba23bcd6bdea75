//! What only waits for a slow client is borrowed, by the rule of [`shares`](super::super::shares).
//!
//! The budget then limits just the work in progress, and a slow client is evicted only if the
//! server lacks memory. An eviction loses replies, so the clients may also keep the memory that is
//! meant for an entry, until an entry or a large request *recalls* it.
//!
//! With `limits.client_memory_bytes`, a connection borrows only for the replies that its socket
//! would hold if [`socket_buffers`](super::super::socket_buffers) did not limit it.

use std::sync::atomic::Ordering::Relaxed;

use super::MemoryBudget;
use crate::config::memory::Pool;
use crate::node::services::memory::socket_buffers::USUAL_SOCKET_BYTES;

impl MemoryBudget {
    /// Measures how much the connections may hold, borrowed memory included.
    pub fn measure(&self) -> usize {
        let Some(gauge) = &self.gauge else { return self.limit_bytes };
        let used_bytes = self.used_bytes();
        if used_bytes <= self.limit_bytes {
            self.recalled_bytes.store(0, Relaxed);
            self.most_full_sockets.store(0, Relaxed);
        }
        let sockets = self.full_sockets.load(Relaxed);
        let sockets = self.most_full_sockets.fetch_max(sockets, Relaxed).max(sockets);
        let not_resident_bytes = sockets * self.sockets.full_bytes()
            + self.sockets.input_growth_bytes.load(Relaxed)
            + self.unallocated_bytes.load(Relaxed)
            + self.limit_bytes.saturating_sub(used_bytes);
        let spare_bytes = gauge.spare_bytes(self.kept_bytes() + not_resident_bytes as u64);
        let bytes = self.pool.bytes_max_with(used_bytes, spare_bytes);
        self.allowed_bytes.store(bytes, Relaxed);
        bytes
    }

    /// Makes the connections leave this much free, for as long as they go on borrowing.
    pub fn recall(&self, bytes: u64) {
        self.recalled_bytes.fetch_max(bytes, Relaxed);
    }

    pub fn is_recalled(&self) -> bool {
        self.recalled_bytes.load(Relaxed) > 0
    }

    /// What the connections must leave free.
    pub fn kept_bytes(&self) -> u64 {
        let margin_bytes = self.gauge.as_ref().map_or(0, |it| it.plan.bytes(Pool::Process));
        self.recalled_bytes.load(Relaxed).max(margin_bytes)
    }

    /// What counts against the limit: all that is not borrowed.
    pub fn counted_bytes(&self) -> usize {
        let bytes_max = self.allowed_bytes.load(Relaxed) - self.limit_bytes;
        self.used_bytes().saturating_sub(self.slow_bytes.load(Relaxed).min(bytes_max))
    }

    /// Whether the connections could not hold `bytes` more. Replies that share short values
    /// are charged more than they take, so only a new measurement can tell.
    pub fn lacks_memory_for(&self, bytes: usize) -> bool {
        let wanted_bytes = self.used_bytes().saturating_add(bytes);
        wanted_bytes > self.allowed_bytes.load(Relaxed) && wanted_bytes > self.measure()
    }

    /// The most that one connection may borrow for its replies.
    pub fn slow_reply_bytes_max(&self) -> usize {
        if self.is_explicit { self.sockets.shortfall_bytes() } else { usize::MAX }
    }

    /// Whether memory should be borrowed for further replies to a client that has yet to read
    /// `unsent_bytes`. Otherwise its requests can wait, which loses nothing.
    pub fn lends_for_more(&self, unsent_bytes: usize) -> bool {
        unsent_bytes < USUAL_SOCKET_BYTES
            && self.used_bytes() <= self.allowed_bytes.load(Relaxed) / 2
    }
}
