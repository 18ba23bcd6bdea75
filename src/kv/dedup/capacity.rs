//! How much memory the ONCE table may take.
//!
//! The table is not part of the store. It evicts its oldest clients instead of refusing new ones,
//! so counting it would only make the store full. From cluster version 7 on, it is kept in
//! proportion to the servers' memory and to the store's limit in two other ways.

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
    pub(super) fn limit(self, bytes: usize, bytes_max: usize) -> usize {
        if self.version < since::ENTRY_BUDGETS {
            return bytes_max;
        }
        let mib = (self.budget.memory_bytes >> 20).clamp(SMALLEST_SIZE_MIB, FULL_SIZE_MIB);
        let scaled_bytes = bytes_max as u64 * mib / FULL_SIZE_MIB;
        scaled_bytes.min(self.reserve_bytes.unwrap_or(u64::MAX).max(bytes as u64)) as usize
    }
}
