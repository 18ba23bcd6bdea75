//! Limits on scheduled backups.

use std::ops::RangeInclusive;

/// How long a scheduled backup waits for a linearizable read before it counts as failed. Elections
/// and most starts take less.
pub(crate) const BACKUP_READ_WAIT_S_MAX: u64 = 30;

/// How long it waits for its snapshot. The disk may have hung.
pub(crate) const BACKUP_SNAPSHOT_WAIT_S_MAX: u64 = 3600;

/// The delay after a failure. It doubles each time, but never exceeds the interval of the backups.
pub(crate) const BACKUP_RETRY_S: RangeInclusive<u64> = 1..=300;
