//! Limits on the faults that FAULT injects. See also `FAULT_MS_MAX`.

/// A server that is paused or crashed without a duration returns by itself after this long, which
/// is more than a lesson takes.
pub(crate) const FAULT_OUTAGE_MS_MAX: u64 = 2 * 60 * 60 * 1000;

/// The duration of a crash when no other server is running that could restart the crashed one.
pub(crate) const LAST_CRASH_MS: u64 = 5000;

/// The highest factor of slow motion. A tick then takes one second.
pub(crate) const SLOW_FACTOR_MAX: u64 = 100;

/// In slow motion a message takes this long, times the factor.
pub(crate) const SLOW_MESSAGE_MS_MAX: u64 = 15;

/// Maximum size of the delayed frames of one connection. Further ones wait in the socket. It is
/// above a leader's flow-control window, so a delay does not limit replication.
pub(crate) const DELAYED_BYTES_MAX: usize = 32 * 1024 * 1024;
