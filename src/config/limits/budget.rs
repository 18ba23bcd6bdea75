//! The defaults and the ranges of `limits.entry_time_ms` and `limits.entry_memory_bytes`.

/// The nominal time of one entry until the log records a budget. Part of the log format.
pub(crate) const ENTRY_TIME_MS: u32 = 1_000;

/// The default of `limits.entry_time_ms`: two fifths of a request's deadline. A request then
/// survives two endless scripts in a row, or one that takes twice as long as it is charged. A very
/// long deadline is meant for slow links, and does not make a longer stall acceptable. A short
/// deadline does not lower the time below the default of release 0.1.2.
pub(crate) fn default_entry_time_ms(request_deadline_ms: u64) -> u32 {
    (request_deadline_ms / 5 * 2).clamp(ENTRY_TIME_MS.into(), 10_000) as u32
}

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
