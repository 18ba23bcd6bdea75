//! Lends the spare memory to the pools that need more than their share. When nothing is spare, the
//! pool that has borrowed most must shrink. The others may borrow only as much as that pool may
//! keep.
//!
//! The ticker measures what is spare. Between two ticks, each pool deducts what it borrows.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicIsize, AtomicUsize};
use std::time::{Duration, Instant};

use crate::config::memory::{MemoryPlan, POOLS, Pool};
use crate::locks::Mutex;
use crate::node::clock;

/// What the pools know of each other.
#[derive(Default)]
pub struct Shares {
    /// Negative if this much must be given back.
    spare_bytes: AtomicIsize,
    /// The most that a pool has borrowed since the last tick, and in the tick before. A pool
    /// shrinks only when it checks its limit, so a pool that has not checked it lately does not
    /// count.
    largest_bytes: AtomicUsize,
    last_largest_bytes: AtomicUsize,
    /// When each pool has last waited, dropped or refused.
    full_at: Mutex<[Option<Instant>; POOLS]>,
}

/// The limit of one pool.
pub struct PoolLimit {
    shares: Arc<Shares>,
    pool: Pool,
    pub(super) share_bytes: usize,
    pub ceiling_bytes: usize,
    borrowed_bytes: AtomicUsize,
}

impl Shares {
    pub fn limit(self: &Arc<Self>, pool: Pool, plan: &MemoryPlan) -> PoolLimit {
        let share_bytes = plan.size(pool);
        let ceiling_bytes = plan.ceiling_bytes(pool);
        let shares = Arc::clone(self);
        let borrowed_bytes = AtomicUsize::new(0);
        PoolLimit { shares, pool, share_bytes, ceiling_bytes, borrowed_bytes }
    }

    pub(super) fn tick(&self, spare_bytes: isize) {
        self.spare_bytes.store(spare_bytes, Relaxed);
        self.last_largest_bytes.store(self.largest_bytes.swap(0, Relaxed), Relaxed);
    }

    /// A client has had to wait for the pool, or has lost something.
    pub fn report_full(&self, pool: Pool) {
        self.full_at.lock()[pool as usize] = Some(clock::now());
    }

    pub(super) fn was_full(&self, pool: Pool, within: Duration) -> bool {
        self.full_at.lock()[pool as usize].is_some_and(|at| clock::since(at) < within)
    }
}

impl PoolLimit {
    /// Records that the pool holds `used_bytes`, and returns the most that it may hold.
    pub fn bytes_max(&self, used_bytes: usize) -> usize {
        let shares = &self.shares;
        let borrowed = used_bytes.saturating_sub(self.share_bytes);
        let growth =
            borrowed.cast_signed() - self.borrowed_bytes.swap(borrowed, Relaxed).cast_signed();
        let spare = shares.spare_bytes.fetch_sub(growth, Relaxed).saturating_sub(growth);
        self.bytes_max_with(used_bytes, spare)
    }

    /// Like [`bytes_max`](Self::bytes_max), for a pool that has just measured what is `spare`.
    pub(super) fn bytes_max_with(&self, used_bytes: usize, spare: isize) -> usize {
        let shares = &self.shares;
        let borrowed = used_bytes.saturating_sub(self.share_bytes);
        shares.largest_bytes.fetch_max(borrowed, Relaxed);
        let largest = shares.last_largest_bytes.load(Relaxed).max(borrowed);
        let allowed = if spare < 0 { largest } else { borrowed }.saturating_add_signed(spare);
        self.share_bytes.saturating_add(allowed).min(self.ceiling_bytes)
    }

    /// Whether the pool may hold this much. If not, it is reported as full.
    #[inline]
    pub fn allows(&self, bytes: usize) -> bool {
        let fits = bytes <= self.share_bytes || bytes <= self.bytes_max(bytes);
        if !fits {
            self.report_full();
        }
        fits
    }

    pub fn is_memory_short(&self) -> bool {
        self.shares.spare_bytes.load(Relaxed) < 0
    }

    pub fn report_full(&self) {
        self.shares.report_full(self.pool);
    }
}

/// A pool that cannot borrow.
#[cfg(test)]
impl From<usize> for PoolLimit {
    fn from(bytes: usize) -> PoolLimit {
        PoolLimit { share_bytes: bytes, ceiling_bytes: bytes, ..PoolLimit::default() }
    }
}

impl Default for PoolLimit {
    fn default() -> PoolLimit {
        let shares = Default::default();
        let share_bytes = Default::default();
        let ceiling_bytes = Default::default();
        let borrowed_bytes = Default::default();
        PoolLimit { shares, pool: Pool::Process, share_bytes, ceiling_bytes, borrowed_bytes }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pools_borrow_what_is_spare_and_the_largest_borrower_gives_way() {
        let shares = Arc::<Shares>::default();
        let [large, small] = [Pool::Changes, Pool::Subscribers].map(|pool| PoolLimit {
            shares: Arc::clone(&shares),
            pool,
            ceiling_bytes: 500,
            ..PoolLimit::from(10)
        });
        shares.tick(1000);
        assert_eq!(large.bytes_max(0), 500);
        shares.tick(100);
        assert!(large.allows(90));
        assert_eq!(small.bytes_max(20), 30, "nothing is lent twice");

        shares.tick(-30);
        assert!(small.allows(20) && !large.allows(90));
        assert_eq!(large.bytes_max(90), 60);
        let was_full = |pool| shares.was_full(pool, Duration::MAX);
        assert_eq!([Pool::Changes, Pool::Subscribers].map(was_full), [true, false]);

        shares.tick(-1000);
        assert_eq!([large.bytes_max(60), small.bytes_max(20)], [10, 10], "a share is a floor");
    }
}
