//! How much time and memory one log entry may take.
//!
//! Every server executes every entry, so an entry that runs for long stalls the whole cluster, and
//! one that allocates too much kills it. Whether an entry is stopped must not depend on a server's
//! speed or settings, so the budget is replicated state, and what is spent is counted, not measured.

use serde::{Deserialize, Serialize};

/// The limits of one entry, from cluster version 7 on. Earlier versions have fixed limits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct EntryBudget {
    /// Nominal time in a release build. Fixed factors convert it to counted work.
    pub(crate) time_ms: u32,
    /// All that the entry may allocate, whether it stores it or not, including its reply.
    pub(crate) memory_bytes: u64,
}

impl Default for EntryBudget {
    fn default() -> EntryBudget {
        EntryBudget { time_ms: 1_000, memory_bytes: 384 << 20 }
    }
}
