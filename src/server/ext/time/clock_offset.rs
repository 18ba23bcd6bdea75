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

use super::Server;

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
    recorded_at_ms: u64,
}

impl Server {
    /// Reports the last result of `take_clock_offset` before this start. Without it, the time for
    /// which the server was down does not count.
    pub fn restore_clock_offset(&mut self, offset_ms: i64) {
        self.recorded_offset = Some(RecordedOffset { offset_ms, recorded_at_ms: 0 });
        self.publish_log_time();
    }

    /// This server's wall clock minus log time, if the one on disk must be replaced, which is rare.
    /// Call it after each `take_write`, and make the result durable before that write. Also call it
    /// after the last `persisted`, and now and then while idle.
    pub fn take_clock_offset(&mut self) -> Option<i64> {
        if self.restart.is_some() {
            return None; // the log clock has missed the downtime
        }
        let actual_ms = self.wall_clock_ms()?.checked_signed_diff(self.running_estimate().0)?;
        if !self.recorded_offset.is_none_or(|it| self.must_replace(it, actual_ms)) {
            return None;
        }
        let (offset_ms, recorded_at_ms) =
            (actual_ms.saturating_add(MARGIN_MS), self.clock.monotonic_ms());
        self.recorded_offset = Some(RecordedOffset { offset_ms, recorded_at_ms });
        Some(offset_ms)
    }

    fn must_replace(&self, recorded: RecordedOffset, actual_ms: i64) -> bool {
        let excess_ms = recorded.offset_ms.saturating_sub(actual_ms);
        let is_old = self.clock.monotonic_ms() - recorded.recorded_at_ms >= LOWER_AFTER_MS;
        let excess_ms_max = if is_old { 2 * MARGIN_MS } else { CLOCK_OFFSET_EXCESS_MS_MAX };
        // A new leader's time says nothing about the entries that a crash would leave on disk.
        let log = self.raft.log();
        let is_term_durable = log.term_at(self.raft.durable().index()) == Some(log.last().term);
        excess_ms < 0 || excess_ms > excess_ms_max && is_term_durable
    }
}
