//! Limits on log lines.

/// Capacity of the queue of lines waiting for stderr. Further lines are dropped and counted (S69).
pub const LOG_LINES_MAX: usize = 8192;

/// A longer log message is truncated. Together with [`LOG_LINES_MAX`] it bounds the queue's memory.
pub const LOG_MESSAGE_BYTES_MAX: usize = 4096;

/// Dropped lines are reported within this time, even if nothing else is logged.
pub const LOG_DROPPED_REPORT_MS: u64 = 1000;

/// How many lines about recurring events of one kind, such as failed handshakes, may come at once.
pub(crate) const SAMPLED_LINES_BURST: u32 = 64;

/// After [`SAMPLED_LINES_BURST`], one such line is logged in this time.
pub(crate) const SAMPLED_LINE_INTERVAL_MS: u64 = 1000;
