//! The slow memory of the connections is borrowed, by the rule of [`shares`](super::super::shares).
//!
//! With `limits.client_memory_bytes`, a connection borrows only for the replies that its socket
//! would hold if [`socket_buffers`](super::super::socket_buffers) did not limit it.

use std::sync::atomic::Ordering::Relaxed;

use super::ClientBudget;
use crate::node::services::memory::policy::Measured;
use crate::node::services::memory::policy::borrowing::{NonResident, borrowed_bytes};
use crate::node::services::memory::policy::eviction::ClientLoad;
use crate::node::services::memory::socket_buffers::USUAL_SOCKET_BYTES;

impl ClientBudget {
    /// Sets how much the connections may hold, borrowed memory included.
    pub fn follow(&self, memory: &Measured) {
        let socket_bytes = self.full_sockets.load(Relaxed) * self.sockets.full_bytes()
            + self.sockets.input_growth_bytes.load(Relaxed);
        let non_resident = NonResident {
            socket_bytes: socket_bytes as u64,
            unallocated_bytes: self.gauge.unallocated_bytes.load(Relaxed) as u64,
        };
        let rule = |used_bytes, spare_bytes| self.pool.bytes_max_with(used_bytes, spare_bytes);
        let bytes = self.borrowing.lock().allowed_bytes(memory, non_resident, rule);
        self.allowed_bytes.store(bytes, Relaxed);
    }

    pub fn load(&self) -> ClientLoad {
        ClientLoad {
            limit_bytes: self.limit_bytes,
            allowed_bytes: self.allowed_bytes.load(Relaxed),
            used_bytes: self.used_bytes(),
            slow_bytes: self.slow_bytes.load(Relaxed).min(self.used_bytes()),
            waiting: self.waiting(),
            is_recalled: self.recalled_bytes() > 0,
        }
    }

    /// Makes the connections leave this much free, until they have stopped borrowing.
    pub fn recall(&self, bytes: u64) {
        let recalled_bytes = &mut self.borrowing.lock().recalled_bytes;
        *recalled_bytes = bytes.max(*recalled_bytes);
    }

    pub fn recalled_bytes(&self) -> u64 {
        self.borrowing.lock().recalled_bytes
    }

    /// What counts against the limit: all that is not borrowed.
    pub fn counted_bytes(&self) -> usize {
        let used_bytes = self.used_bytes();
        let allowed_bytes = self.allowed_bytes.load(Relaxed);
        let slow_bytes = self.slow_bytes.load(Relaxed).min(used_bytes);
        used_bytes - borrowed_bytes(slow_bytes, allowed_bytes, self.limit_bytes)
    }

    /// See [`ClientLoad::drops_listener`]. Listeners that share short messages are charged more
    /// than they take, so a new measurement must confirm the result.
    pub fn drops_listener(&self, bytes: usize, fair_bytes: usize) -> bool {
        let fair_bytes = fair_bytes.min(self.limit_bytes);
        let drops = || self.load().drops_listener(bytes, fair_bytes, self.slow_reply_bytes_max());
        if bytes <= fair_bytes || !drops() {
            return false;
        }
        self.follow(&self.gauge.measure());
        drops()
    }

    /// Whether no setting limits the borrowing, and the system can tell what is spare.
    pub fn lends_freely(&self) -> bool {
        !self.is_explicit && self.gauge.is_measuring()
    }

    /// The most that one connection may borrow for its replies.
    pub fn slow_reply_bytes_max(&self) -> usize {
        if self.lends_freely() { usize::MAX } else { self.sockets.shortfall_bytes() }
    }

    /// Whether to execute further requests of a client that has yet to read `unsent_bytes`. That is
    /// allowed while a socket of the usual size would hold those bytes, and the connections hold at
    /// most half of what they may. Otherwise the requests can wait, which loses nothing.
    pub fn lends_for_more(&self, unsent_bytes: usize) -> bool {
        unsent_bytes < USUAL_SOCKET_BYTES
            && self.used_bytes() <= self.allowed_bytes.load(Relaxed) / 2
    }
}
