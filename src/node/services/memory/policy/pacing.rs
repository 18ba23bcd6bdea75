//! Lets a snapshot finish before the writes beside it have used up the memory.
//!
//! While a snapshot is written, the log grows and overwritten values stay alive. The *headroom* is
//! how much more of that fits before the applier must wait. It may fall in step
//! with the snapshot's progress. If it falls faster, the snapshot first loses its throttle. After
//! that the applier pauses before each batch, the longer the more headroom is missing.

use std::time::Duration;

use super::Measured;
use crate::config::memory::Pool;

/// Below these fractions of its largest headroom, a new snapshot is urgent and writes are slowed.
const URGENT_BELOW: f64 = 0.95;
const SLOWED_BELOW: f64 = 0.9;

/// Both fractions fall by this much until the snapshot is written. The remaining headroom is for
/// the next snapshot, which follows at once if a voter is down.
const USED_BY_END: f64 = 0.35;

/// The largest headroom counts as at least this fraction of what the store and `kept_bytes` leave.
const HEADROOM_MIN_DIVISOR: u64 = 4;

/// The pause when no headroom is left.
pub const FULL_PAUSE: Duration = Duration::from_millis(500);

/// The headroom of one snapshot.
pub struct Headroom {
    /// The size of the log at which no headroom is left. Where memory cannot be measured, only this
    /// limits the headroom.
    pub log_bytes_max: u64,
    /// The free memory that does not count as headroom: the share of an entry, but at most half of
    /// what the store leaves.
    kept_bytes: u64,
    /// The largest headroom so far, with which the present headroom is compared.
    most_bytes: u64,
    pub is_urgent: bool,
}

impl Headroom {
    pub fn new(memory: &Measured, store_bytes: u64, log_bytes: u64) -> Headroom {
        let rest_bytes = memory.limit_bytes.saturating_sub(store_bytes);
        let kept_bytes = memory.share(Pool::Entry).min(rest_bytes / 2);
        Headroom {
            log_bytes_max: log_bytes.saturating_add(memory.plan.replay_bytes_max()),
            kept_bytes,
            // The copies of earlier snapshots leave gaps that stay resident. Without this floor,
            // each snapshot would use up a part of the rest, until no headroom is left.
            most_bytes: ((rest_bytes - kept_bytes) / HEADROOM_MIN_DIVISOR).max(1),
            is_urgent: kept_bytes < memory.share(Pool::Entry),
        }
    }

    /// The pause before a full batch of entries, when `percent` of the snapshot is written.
    pub fn pause(&mut self, memory: &Measured, log_bytes: u64, percent: u64) -> Duration {
        let bytes = memory.free_bytes().saturating_sub(self.kept_bytes);
        self.most_bytes = self.most_bytes.max(bytes);
        let log_headroom_bytes = self.log_bytes_max.saturating_sub(log_bytes);
        let left_of_log = log_headroom_bytes as f64 / memory.plan.replay_bytes_max() as f64;
        let left = left_of_log.min(bytes as f64 / self.most_bytes as f64);
        let planned = USED_BY_END * percent.min(100) as f64 / 100.0;
        self.is_urgent |= left < URGENT_BELOW - planned;
        let missing = (1.0 - left / (SLOWED_BELOW - planned)).max(0.0);
        // The curve is steep, because a short write can still copy a whole row group of the store.
        FULL_PAUSE.mul_f64(missing.powi(4))
    }
}
