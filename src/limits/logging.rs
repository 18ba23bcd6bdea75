//! Limits on log lines.

/// Capacity of the queue of lines waiting for stderr. Further lines are dropped and counted (S69).
pub const LOG_LINES_MAX: usize = 8192;

/// A longer log message is truncated. Together with [`LOG_LINES_MAX`] it bounds the queue's memory.
pub const LOG_MESSAGE_BYTES_MAX: usize = 4096;

/// Dropped lines are reported within this time, even if nothing else is logged.
pub const LOG_DROPPED_REPORT_MS: u64 = 1000;
