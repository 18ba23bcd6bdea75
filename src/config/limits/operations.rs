//! Limits on log lines, HTTP, the dashboard, injected faults and restores.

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

/// The longest slow log. It is kept in memory, at up to a few KiB per entry.
pub(crate) const SLOW_ENTRIES_MAX: usize = 10_000;

// The HTTP port.

/// After a response, further input is discarded for this long. See [`HTTP_LINGER_BYTES_MAX`].
pub(crate) const HTTP_LINGER_MS_MAX: u64 = 1000;

/// The most input that is discarded after a response, such as the body of a POST.
pub(crate) const HTTP_LINGER_BYTES_MAX: u64 = 4 * 1024 * 1024;

// The servers' reports for the live dashboard.

/// How many events are kept for each Raft rule, so that a flood of one kind does not push out the
/// others.
pub(crate) const REPORT_EVENTS_PER_RULE_MAX: usize = 32;

/// How long a report waits for the server mutex.
pub(crate) const REPORT_LOCK_MS_MAX: u64 = 50;

/// Viewers share a report that is younger than this.
pub(crate) const REPORT_INTERVAL_MS_MIN: u64 = 100;

// The faults that FAULT injects. See also `FAULT_MS_MAX`.

/// A server that is paused or crashed without a duration returns by itself after this long, which
/// is more than a lesson takes.
pub(crate) const FAULT_OUTAGE_MS_MAX: u64 = 2 * 60 * 60 * 1000;

/// The highest factor of slow motion. A tick then takes one second.
pub(crate) const SLOW_FACTOR_MAX: u64 = 100;

// The id of a cluster that is restored with `restore --replace`.

use super::transport::CLUSTER_ID_BYTES_MAX;

/// Maximum length of `--name`.
pub const RESTORE_NAME_BYTES_MAX: usize = 48;

/// Maximum length of the id with its suffix. In a handshake, it shares
/// [`CLUSTER_NAME_BYTES_MAX`](super::CLUSTER_NAME_BYTES_MAX) with an index of up to 16 digits, a
/// term of up to 12, a hash of 16, and three separators.
pub const RESTORED_CLUSTER_ID_BYTES_MAX: usize = CLUSTER_ID_BYTES_MAX + 17;
