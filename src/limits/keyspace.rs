//! Limits of the reads that visit many keys or elements.

/// Maximum number of keys or elements that a read visits on another thread than the applier.
pub const DEFERRED_WORK_MAX: usize = 1 << 30;

/// Maximum number of keys that SCAN visits for one page, whatever COUNT requests. Transactions
/// below cluster version 5 have [`SCAN_KEYS_MAX`](super::SCAN_KEYS_MAX).
pub const SCAN_COUNT_MAX: usize = 1_000_000;

/// Number of keys that RANDOMKEY draws. If all have expired, or are hidden from the user, it visits
/// every key instead.
pub const RANDOM_KEY_TRIES_MAX: usize = 100;
