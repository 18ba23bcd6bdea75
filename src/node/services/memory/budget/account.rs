//! One connection's part of the budget.

use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;

use super::waiters::{Ticket, Waiters};
use super::{ClientBudget, SMALL_CONNECTION_BYTES};
use crate::node::notifier::Notifier;
use crate::server::gateway::ClientId;

/// Charges are rounded down to a multiple of this, so ordinary requests write to no shared counter.
/// The remainder is part of the fixed cost of a connection, which `limits.connections` bounds.
pub const CHARGE_UNIT_BYTES: usize = 8 * 1024;

/// What a connection holds or has reserved, whichever is more, is charged to the budget.
pub struct Account {
    budget: Arc<ClientBudget>,
    client: ClientId,
    held_bytes: usize,
    reserved_bytes: usize,
    /// The values in its replies. They are charged on their own, but can make the connection large.
    shared_bytes: usize,
    parts: Parts,
    /// While the connection waits: its place in the queue, and the reservation that it wants.
    wanted: Option<(Ticket, usize)>,
    has_overdraft: bool,
    /// The overdraft has been used for reading ahead.
    is_long_overdraft: bool,
}

/// What one connection has added to the sums of the budget and the gauge.
#[derive(Default, PartialEq, Eq)]
struct Parts {
    charged_bytes: usize,
    /// `charged_bytes` if the connection is small, and otherwise 0.
    small_bytes: usize,
    slow_bytes: usize,
    unread_bytes: usize,
    unallocated_bytes: usize,
    full_sockets: usize,
}

impl Account {
    pub fn new(budget: &Arc<ClientBudget>, client: ClientId) -> Account {
        Account {
            budget: Arc::clone(budget),
            client,
            held_bytes: 0,
            reserved_bytes: 0,
            shared_bytes: 0,
            parts: Parts::default(),
            wanted: None,
            has_overdraft: false,
            is_long_overdraft: false,
        }
    }

    pub fn budget(&self) -> &ClientBudget {
        &self.budget
    }

    /// What the connection may hold without another reservation.
    pub fn reserved_bytes(&self) -> usize {
        self.reserved_bytes
    }

    /// The reservation that the connection waits for, or 0.
    pub fn wanted_bytes(&self) -> usize {
        self.wanted.map_or(0, |(_, bytes)| bytes)
    }

    pub fn is_waiting(&self) -> bool {
        self.wanted.is_some()
    }

    /// Reports what the connection holds: memory of its own, and values that others may share.
    pub fn hold(&mut self, bytes: usize, shared_bytes: usize) {
        self.held_bytes = bytes;
        self.shared_bytes = shared_bytes;
        self.charge();
    }

    /// Reports the connection's slow memory, what it has yet to send, and whether its socket is
    /// full.
    pub fn wait_for_client(&mut self, slow_bytes: usize, unsent_bytes: usize, is_full: bool) {
        let Account { budget, parts, .. } = self;
        let unread_bytes = slow_bytes.max(unsent_bytes);
        replace_charge(&budget.slow_bytes, &mut parts.slow_bytes, slow_bytes);
        replace_charge(&budget.gauge.unread_bytes, &mut parts.unread_bytes, unread_bytes);
        replace_charge(&budget.full_sockets, &mut parts.full_sockets, is_full.into());
    }

    /// The memory that only the client can free, by reading or by completing its request.
    pub fn unread_bytes(&self) -> usize {
        self.parts.unread_bytes
    }

    /// Replaces the reservation by one of `total_bytes`, which includes what is held. If that is
    /// not possible now, the connection has no reservation and waits for [`grant`](Self::grant).
    /// `is_new` says that it has no replies outstanding.
    pub fn reserve(&mut self, total_bytes: usize, is_new: bool) -> bool {
        self.release();
        let budget = Arc::clone(&self.budget);
        let mut waiters = budget.waiters.lock();
        if (self.is_small(total_bytes) || waiters.len() == 0) && self.fits(total_bytes) {
            self.accept(total_bytes, &mut waiters);
            return true;
        }
        let bytes = total_bytes + self.shared_bytes;
        let ticket = waiters.insert(self.wanted.map(|(ticket, _)| ticket), self.client, bytes);
        if is_new && self.wanted.is_none() {
            waiters.add_newcomer(ticket);
        }
        self.wanted = Some((ticket, total_bytes));
        if budget.waiting.swap(waiters.len(), Relaxed) == 0 {
            budget.enforcer.iter().for_each(Notifier::notify);
        }
        false
    }

    /// Makes the reservation that the connection waits for, if it fits. That does not count as a
    /// turn in the queue.
    pub fn grant_if_free(&mut self) -> bool {
        let Some((_, total_bytes)) = self.wanted else { return true };
        let budget = Arc::clone(&self.budget);
        let mut waiters = budget.waiters.lock();
        let fits = self.fits(total_bytes);
        if fits {
            self.accept(total_bytes, &mut waiters);
        }
        fits
    }

    /// Makes the reservation that the connection waits for, if necessary as the overdraft. Returns
    /// `false` if the connection must keep waiting.
    ///
    /// The lifetime of the overdraft:
    ///
    /// 1. It begins here, if the reservation does not fit and no connection has the overdraft.
    /// 2. Its holder does not wait for the rest of a large request, a transaction or a pipeline
    ///    that it reads ahead ([`extend_overdraft`](Self::extend_overdraft)). For anything else it
    ///    waits like others.
    /// 3. It ends when the holder has no reservation, and has given back what it took: its replies
    ///    are sent, and that work is over ([`end_overdraft`](Self::end_overdraft)).
    ///
    /// If the overdraft ended sooner, it would pass from one connection to the next, each leaving
    /// more memory held. A holder that stalls loses the overdraft if its memory can be borrowed,
    /// and can be evicted otherwise. One with unsent popped elements is not evicted: refusing
    /// the large requests of others loses nothing.
    pub fn grant(&mut self) -> bool {
        let Some((_, total_bytes)) = self.wanted else { return true };
        let budget = Arc::clone(&self.budget);
        let mut waiters = budget.waiters.lock();
        if !self.fits(total_bytes) {
            if budget.is_overdrawn.swap(true, Relaxed) {
                return false;
            }
            self.has_overdraft = true;
        }
        waiters.end_turn();
        self.accept(total_bytes, &mut waiters);
        true
    }

    /// Makes the reservation that the connection waits for, if it has the overdraft.
    pub fn extend_overdraft(&mut self) -> bool {
        let Some((_, total_bytes)) = self.wanted.filter(|_| self.has_overdraft) else {
            return false;
        };
        let budget = Arc::clone(&self.budget);
        self.accept(total_bytes, &mut budget.waiters.lock());
        true
    }

    /// Gives up the reservation. What is held stays charged.
    pub fn release(&mut self) {
        self.reserved_bytes = 0;
        self.charge();
    }

    /// The connection does not need the reservation that it was waiting for.
    pub fn stop_waiting(&mut self) {
        if self.is_waiting() {
            let budget = Arc::clone(&self.budget);
            self.leave(&mut budget.waiters.lock());
        }
    }

    /// Whether the budget knows nothing of this connection: no charge, reservation or wait.
    pub fn is_unused(&self) -> bool {
        self.parts == Parts::default()
            && self.reserved_bytes == 0
            && !self.is_waiting()
            && !self.has_overdraft
    }

    /// Whether this is the one connection that may exceed the budget.
    pub fn has_overdraft(&self) -> bool {
        self.has_overdraft
    }

    /// Returns whether the connection has the overdraft. If so, records that it reads ahead with
    /// it.
    pub fn read_ahead_on_overdraft(&mut self) -> bool {
        self.is_long_overdraft = self.has_overdraft;
        self.has_overdraft
    }

    /// Lets another connection have the overdraft, unless a reservation is still in use.
    pub fn end_overdraft(&mut self) {
        if self.reserved_bytes == 0 {
            self.revoke_overdraft();
        }
    }

    pub fn revoke_overdraft(&mut self) {
        if std::mem::take(&mut self.has_overdraft) {
            if std::mem::take(&mut self.is_long_overdraft) {
                self.budget.waiters.lock().end_long_turn();
            }
            self.budget.is_overdrawn.store(false, Relaxed);
        }
    }

    fn is_small(&self, own_bytes: usize) -> bool {
        own_bytes + self.shared_bytes < SMALL_CONNECTION_BYTES
    }

    /// Whether the budget has space for this connection to hold `total_bytes`.
    pub fn fits(&self, total_bytes: usize) -> bool {
        let bytes = total_bytes.saturating_sub(self.parts.charged_bytes);
        if self.is_small(total_bytes) {
            self.budget.fits_small(bytes)
        } else {
            self.budget.fits_large(bytes)
        }
    }

    fn accept(&mut self, total_bytes: usize, waiters: &mut Waiters) {
        self.reserved_bytes = total_bytes;
        self.charge();
        self.leave(waiters);
    }

    fn leave(&mut self, waiters: &mut Waiters) {
        if let Some((ticket, _)) = self.wanted.take() {
            waiters.remove(ticket);
            self.budget.waiting.store(waiters.len(), Relaxed);
        }
    }

    fn charge(&mut self) {
        let bytes = self.held_bytes.max(self.reserved_bytes);
        let bytes = bytes - bytes % CHARGE_UNIT_BYTES;
        let small_bytes = if self.is_small(bytes) { bytes } else { 0 };
        replace_charge(&self.budget.gauge.client_bytes, &mut self.parts.charged_bytes, bytes);
        replace_charge(&self.budget.small_bytes, &mut self.parts.small_bytes, small_bytes);
        let unallocated = bytes.saturating_sub(self.held_bytes);
        replace_charge(
            &self.budget.gauge.unallocated_bytes,
            &mut self.parts.unallocated_bytes,
            unallocated,
        );
    }
}

fn replace_charge(total: &AtomicUsize, charged_bytes: &mut usize, bytes: usize) {
    if bytes != *charged_bytes {
        // Atomic addition wraps, so this also subtracts.
        total.fetch_add(bytes.wrapping_sub(*charged_bytes), Relaxed);
        *charged_bytes = bytes;
    }
}

impl Drop for Account {
    fn drop(&mut self) {
        self.stop_waiting();
        self.wait_for_client(0, 0, false);
        self.held_bytes = 0;
        self.release();
        self.end_overdraft();
    }
}
