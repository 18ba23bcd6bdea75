//! The *clock offset*: this server's own wall clock minus log time.
//!
//! A server keeps it on disk, so that after a restart it measures its [downtime](super::downtime)
//! on one clock. The replicated offset of the time of day would not do: it belongs to the leader's
//! wall clock, and the skew between two hosts would count as downtime.
//!
//! # Invariant
//!
//! When an entry reaches the disk, the recorded offset is at least the actual one. Too high an
//! offset gives keys time back after a restart; too low a one would expire them early.

use super::{Clocks, Time};
use crate::raft::Raft;

/// An offset is recorded this much too high, so that jitter does not cause another write.
const MARGIN_MS: i64 = 10;

/// A recorded offset that is too high by more than this is lowered at once.
pub(crate) const CLOCK_OFFSET_EXCESS_MS_MAX: i64 = 50;

/// A smaller excess is corrected only this long after the last write.
const LOWER_AFTER_MS: u64 = 1000;

/// The offset on disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct RecordedOffset {
    pub(super) offset_ms: i64,
    /// On the monotonic clock.
    pub(super) recorded_at_ms: u64,
}

impl Time {
    /// The offset to record, if the one on disk must be replaced.
    pub(super) fn next_clock_offset(&mut self, now: Clocks, raft: &Raft) -> Option<i64> {
        if self.restart.is_some() {
            return None; // the log clock has missed the downtime
        }
        let actual_ms = now.wall_ms?.checked_signed_diff(self.running_estimate(now).0)?;
        if let Some(recorded) = self.recorded_offset {
            let excess_ms = recorded.offset_ms.saturating_sub(actual_ms);
            self.may_need_clock_offset = !(0..=2 * MARGIN_MS).contains(&excess_ms);
            let is_old = now.monotonic_ms - recorded.recorded_at_ms >= LOWER_AFTER_MS;
            let excess_ms_max = if is_old { 2 * MARGIN_MS } else { CLOCK_OFFSET_EXCESS_MS_MAX };
            // A new leader's time says nothing about the entries that a crash would leave on disk.
            let log = raft.log();
            let is_term_durable = log.term_at(raft.durable().index()) == Some(log.last().term);
            if excess_ms >= 0 && (excess_ms <= excess_ms_max || !is_term_durable) {
                return None;
            }
        }
        let offset_ms = actual_ms.saturating_add(MARGIN_MS);
        self.recorded_offset = Some(RecordedOffset { offset_ms, recorded_at_ms: now.monotonic_ms });
        Some(offset_ms)
    }
}
