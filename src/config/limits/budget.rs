//! The defaults and the ranges of `limits.entry_time_ms` and `limits.entry_memory_bytes`.

/// The default nominal time of one entry: a fifth of the default deadline of a request.
pub(crate) const ENTRY_TIME_MS: u32 = 1_000;

/// Less would stop ordinary scripts.
pub(crate) const ENTRY_TIME_MS_MIN: u32 = 10;

/// No client waits longer.
pub(crate) const ENTRY_TIME_MS_CEILING: u32 = 60_000;

/// The default memory of one entry on a large server: what a write may create at cluster version 6.
pub(crate) const ENTRY_MEMORY_BYTES: u64 = 384 << 20;

/// A quarter of the smallest server that `generate` accepts, and enough for ordinary scripts.
pub(crate) const ENTRY_MEMORY_BYTES_MIN: u64 = 16 << 20;

/// Well below the 4 GiB that the length of a string can express.
pub(crate) const ENTRY_MEMORY_BYTES_CEILING: u64 = 1 << 30;
