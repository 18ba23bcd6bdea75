//! How much memory the ONCE table may take.
//!
//! The table is not part of the store. It evicts its oldest clients instead of refusing new ones,
//! so counting it would only make the store full. From cluster version 7 on, it is kept in
//! proportion to the servers' memory and to the store's limit in two other ways. From version 8
//! on, the members state a limit for the table, which [`OnceLimits`] divides among its parts.

use crate::config::limits::{
    ONCE_BYTES_MAX, ONCE_GENERATIONS_MAX, ONCE_LARGE_BYTES_MAX, ONCE_LARGE_CLIENT_BYTES,
    ONCE_REPLIES_BYTES_MAX,
};
use crate::kv::budget::EntryBudget;
use crate::kv::cluster::{ClusterVersion, since};

/// With less memory for an entry, the limits of the table shrink in proportion, down to a sixth.
/// Both numbers are part of the log format.
const FULL_SIZE_MIB: u64 = 384;
const SMALLEST_SIZE_MIB: u64 = 64;

/// What the limits of the table depend on in one entry.
#[derive(Clone, Copy, Debug, Default)]
pub(in crate::kv) struct Capacity {
    pub(in crate::kv) version: ClusterVersion,
    pub(in crate::kv) budget: EntryBudget,
    /// The reserve of the store, if that is full. The table then grows no further than this.
    pub(in crate::kv) reserve_bytes: Option<u64>,
}

impl Capacity {
    /// The limit on a part of the table that has `bytes`, and whose usual limit is `bytes_max`.
    /// Its `share`, if it has one, takes the place of the proportion to the entry's budget.
    pub(super) fn limit(self, bytes: usize, bytes_max: usize, share: Option<usize>) -> usize {
        if self.version < since::ENTRY_BUDGETS {
            return bytes_max;
        }
        let mib = (self.budget.memory_bytes >> 20).clamp(SMALLEST_SIZE_MIB, FULL_SIZE_MIB);
        let scaled_bytes = share.map_or(bytes_max as u64 * mib / FULL_SIZE_MIB, |it| it as u64);
        scaled_bytes.min(self.reserve_bytes.unwrap_or(u64::MAX).max(bytes as u64)) as usize
    }
}

const GENERATION_BYTES: usize = 1024 * 1024;
/// One full generation of evicted clients, and one that is filling up and takes twice as much.
/// These are kept under any limit, because without them a retry could execute again.
const EVICTED_BYTES_MIN: usize = 3 * GENERATION_BYTES;

/// The limits on the parts of the table. How they are computed is part of the log format.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct OnceLimits {
    pub(super) ordinary_bytes: usize,
    pub(super) large_bytes: usize,
    /// The number of full generations of evicted clients.
    pub(super) generations: usize,
}

impl OnceLimits {
    /// The ordinary clients get half of what is not kept under any limit, up to their usual limit.
    /// Most of the remainder goes to further generations, because a forgotten name can execute a
    /// command twice, while a forgotten reply is only unknown.
    pub(super) fn of(bytes: u64) -> OnceLimits {
        let bytes = usize::try_from(bytes).unwrap_or(usize::MAX);
        let spare_bytes = bytes.saturating_sub(EVICTED_BYTES_MIN);
        let floor_bytes = (bytes / 2).min(GENERATION_BYTES);
        let ordinary_bytes = (spare_bytes / 2).clamp(floor_bytes, ONCE_BYTES_MAX);
        let remainder = spare_bytes.saturating_sub(ordinary_bytes);
        let further = (remainder / 4 * 3 / GENERATION_BYTES).min(ONCE_GENERATIONS_MAX - 1);
        let large_bytes = (remainder - further * GENERATION_BYTES).min(ONCE_LARGE_BYTES_MAX);
        OnceLimits { ordinary_bytes, large_bytes, generations: 1 + further }
    }

    /// A client above this size counts as large, so that it cannot evict all ordinary ones.
    pub(super) fn large_client_bytes(self) -> usize {
        (self.ordinary_bytes / 8).clamp(2 * ONCE_REPLIES_BYTES_MAX, ONCE_LARGE_CLIENT_BYTES)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_shares_fit_in_the_limit_and_reach_the_usual_sizes_at_290_mib() {
        for mib in 4..400 {
            let OnceLimits { ordinary_bytes, large_bytes, generations } = OnceLimits::of(mib << 20);
            let evicted_bytes = EVICTED_BYTES_MIN + (generations - 1) * GENERATION_BYTES;
            assert!((ordinary_bytes + large_bytes + evicted_bytes) as u64 <= mib << 20, "{mib}");
        }
        let usual = OnceLimits {
            ordinary_bytes: ONCE_BYTES_MAX,
            large_bytes: ONCE_LARGE_BYTES_MAX,
            generations: ONCE_GENERATIONS_MAX,
        };
        assert_eq!([290 << 20, u64::MAX].map(OnceLimits::of), [usual; 2]);
        assert_ne!(OnceLimits::of(289 << 20), usual);
        assert_eq!(OnceLimits::of(0).generations, 1);
    }
}
