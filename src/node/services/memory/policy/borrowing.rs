//! How much the connections may hold beyond their share.
//!
//! An eviction loses replies, so slow clients may also take the memory of an entry, until it is
//! recalled. The replies of different clients share pages, so an eviction makes space for the other
//! clients at once, but may return nothing to the system until most of them are gone.

use super::Measured;
use crate::config::memory::Pool;

/// Once the connections have held this many times their share, the few replies that survive the
/// evictions can keep many pages resident.
const PINNING_PEAK_FACTOR: u64 = 2;

/// Unread replies up to this fraction of the share are not worth further evictions.
const PINNING_UNREAD_DIVISOR: u64 = 16;

/// See [`needed_for_overdraft`].
const OVERDRAFT_DISCOUNT_DIVISOR: u64 = 4;

/// What has happened since the connections began to borrow.
#[derive(Default)]
pub struct Borrowing {
    /// What they must leave free.
    pub recalled_bytes: u64,
    /// The most in their sockets, because the kernel keeps the output of an evicted client.
    socket_bytes: u64,
    /// The most that they have held since memory was last spare.
    peak_bytes: u64,
}

/// Memory that the connections take, or will take, but that is not in the resident size.
#[derive(Clone, Copy)]
pub struct NonResident {
    /// What the kernel holds for their sockets.
    pub socket_bytes: u64,
    /// What they have reserved and not yet allocated.
    pub unallocated_bytes: u64,
}

impl Borrowing {
    /// Their share, plus what they may borrow by the `rule` of all pools, which takes what they
    /// hold and what is spare. Their sockets and reservations are not resident, and so are given
    /// here.
    pub fn allowed_bytes(
        &mut self,
        memory: &Measured,
        NonResident { socket_bytes, unallocated_bytes }: NonResident,
        rule: impl Fn(usize, isize) -> usize,
    ) -> usize {
        let (share_bytes, used_bytes) = (memory.share(Pool::Clients), memory.client_bytes);
        let pins_pages = self.peak_bytes > share_bytes.saturating_mul(PINNING_PEAK_FACTOR)
            && memory.free_bytes() < self.recalled_bytes
            && memory.unread_bytes > share_bytes / PINNING_UNREAD_DIVISOR;
        if used_bytes <= share_bytes && !pins_pages {
            *self = Borrowing::default();
        }
        self.socket_bytes = self.socket_bytes.max(socket_bytes);
        let later_bytes = unallocated_bytes + share_bytes.saturating_sub(used_bytes);
        let kept_bytes = self.recalled_bytes.max(memory.share(Pool::Process));
        let spare_bytes = memory.spare_bytes(kept_bytes + self.socket_bytes + later_bytes);
        self.peak_bytes = if spare_bytes < 0 { self.peak_bytes.max(used_bytes) } else { 0 };
        if pins_pages {
            return (used_bytes as usize).saturating_add_signed(spare_bytes);
        }
        rule(self.peak_bytes.max(used_bytes) as usize, spare_bytes)
    }
}

/// How much of `slow_bytes` does not count against the budget. The requests in progress get only
/// half of what slow clients leave, because they are copied into the log.
pub fn borrowed_bytes(slow_bytes: usize, allowed_bytes: usize, limit_bytes: usize) -> usize {
    let copies_bytes = allowed_bytes.saturating_sub(slow_bytes) / 2;
    slow_bytes.min((allowed_bytes - copies_bytes).saturating_sub(limit_bytes))
}

/// What must be free before a connection gets the overdraft, which comes out of the memory for an
/// entry. Unfinished pipelines may have borrowed some of that for their first replies, and can give
/// it back only after an overdraft. So up to a quarter counts as free.
pub fn needed_for_overdraft(entry_bytes: u64, slow_bytes: u64) -> u64 {
    entry_bytes - slow_bytes.min(entry_bytes / OVERDRAFT_DISCOUNT_DIVISOR)
}
