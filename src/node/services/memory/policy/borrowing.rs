//! How much the connections may hold beyond their share.
//!
//! An eviction loses replies, so slow clients may also take the memory that is kept free for an
//! entry, until it is recalled. The replies of different clients share pages. So an eviction makes
//! space for the other clients at once, but may return nothing to the system until most of them are
//! gone.
//!
//! In the [example of the memory service](super::super), 54 MiB are free and the connections hold
//! 90 MiB. Suppose the kernel holds another 10 MiB for their sockets. They must leave free the
//! share of the process, or what is recalled if that is more, and a margin. In MiB:
//!
//! ```text
//!                  free   sockets   left free   margin   spare   allowed
//! no recall         54  -   10    -    16     -   4    =   24    90 + 24 = 114
//! 64 are recalled   54  -   10    -    64     -   4    =  -24    90 - 24 =  66
//! ```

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
    /// What the connections must leave free, or 0 if nothing has been recalled.
    pub recalled_bytes: u64,
    /// The most that the kernel has held for their sockets. The present amount would be too low,
    /// because the kernel keeps the output of an evicted client.
    socket_bytes: u64,
    /// The most that the connections have held since memory was last spare. Their allowance is
    /// computed from this peak. Otherwise an eviction that returns no page would lower the
    /// allowance by as much as it has freed, and every client would be evicted in turn.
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
    /// The most that the connections may hold, borrowed memory included.
    ///
    /// `rule` is the rule of all pools. It takes what a pool holds and what is spare, and returns
    /// about their sum, but never less than the pool's share.
    pub fn allowed_bytes(
        &mut self,
        memory: &Measured,
        NonResident { socket_bytes, unallocated_bytes }: NonResident,
        rule: impl Fn(usize, isize) -> usize,
    ) -> usize {
        let share_bytes = memory.share(Pool::Clients);
        let used_bytes = memory.client_bytes;
        // After a large peak, a recall can remain unmet although the connections hold little,
        // because their remaining replies keep the pages of the freed replies resident. Only an
        // entry's share is worth evicting them for. A large request recalls more as a margin, which
        // it no longer needs once the connections are within their share.
        let pins_pages = self.peak_bytes > share_bytes.saturating_mul(PINNING_PEAK_FACTOR)
            && memory.free_bytes() < self.recalled_bytes.min(memory.share(Pool::Entry))
            && memory.unread_bytes > share_bytes / PINNING_UNREAD_DIVISOR;
        // The borrowing is over, and with it the recall.
        if used_bytes <= share_bytes && !pins_pages {
            *self = Borrowing::default();
        }
        self.socket_bytes = self.socket_bytes.max(socket_bytes);
        // Reservations and the unused part of the share can become resident at any moment.
        let later_bytes = unallocated_bytes + share_bytes.saturating_sub(used_bytes);
        let kept_bytes = self.recalled_bytes.max(memory.share(Pool::Process));
        let spare_bytes = memory.spare_bytes(kept_bytes + self.socket_bytes + later_bytes);
        self.peak_bytes = if spare_bytes < 0 { self.peak_bytes.max(used_bytes) } else { 0 };
        if pins_pages {
            // `spare_bytes` is negative here. The result may be below the share, which `rule` would
            // not allow, so that the clients with those remaining replies can be evicted too.
            return (used_bytes as usize).saturating_add_signed(spare_bytes);
        }
        rule(self.peak_bytes.max(used_bytes) as usize, spare_bytes)
    }
}

/// How much of `slow_bytes` is borrowed, and so does not count against `limit_bytes`.
///
/// Requests in progress may use only half of what the slow memory leaves of `allowed_bytes`,
/// because they are copied into the log. For example, with a limit of 32 MiB and 200 MiB allowed,
/// 160 MiB of slow memory leave 40 MiB, so requests get 20 MiB. The result is 148 MiB: the other 12
/// MiB count against the limit, which leaves those 20 MiB.
pub fn borrowed_bytes(slow_bytes: usize, allowed_bytes: usize, limit_bytes: usize) -> usize {
    let copies_bytes = allowed_bytes.saturating_sub(slow_bytes) / 2;
    slow_bytes.min((allowed_bytes - copies_bytes).saturating_sub(limit_bytes))
}

/// What must be free before a connection gets the overdraft, which comes out of the memory for an
/// entry. Unfinished pipelines may have borrowed some of that memory for their first replies, and
/// can give it back only after an overdraft. So slow memory counts as free, up to a quarter of the
/// entry's share.
pub fn needed_for_overdraft(entry_bytes: u64, slow_bytes: u64) -> u64 {
    entry_bytes - slow_bytes.min(entry_bytes / OVERDRAFT_DISCOUNT_DIVISOR)
}
