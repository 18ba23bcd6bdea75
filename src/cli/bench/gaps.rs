//! Write outages: the gaps between consecutive successful writes, across all clients.

use std::time::{Duration, Instant};

/// Bounds the memory of a long run. Further gaps are only counted.
pub const GAPS_KEPT: usize = 1000;

/// A period without a successful write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Gap {
    /// Relative to the start of the measurement.
    pub start: Duration,
    pub length: Duration,
}

pub struct Gaps {
    origin: Instant,
    last: Instant,
    /// Minimum length of a gap that is kept.
    threshold: Duration,
    /// It may be below the threshold.
    pub longest: Gap,
    /// The first gaps that reach the threshold, in order.
    pub kept: Vec<Gap>,
    /// Gaps that reached the threshold after `kept` was full.
    pub overflow: u64,
    /// The longest gap that has reached the threshold since the last progress report took one.
    pub recent: Option<Gap>,
}

impl Gaps {
    pub fn new(now: Instant, threshold: Duration) -> Gaps {
        let longest = Gap { start: Duration::ZERO, length: Duration::ZERO };
        let kept = Vec::new();
        let overflow = 0;
        let recent = None;
        Gaps { origin: now, last: now, threshold, longest, kept, overflow, recent }
    }

    pub fn record_success(&mut self, now: Instant) {
        let gap = Gap { start: self.last - self.origin, length: now - self.last };
        self.last = now;
        if gap.length > self.longest.length {
            self.longest = gap;
        }
        if gap.length < self.threshold {
            return;
        }
        if self.kept.len() < GAPS_KEPT {
            self.kept.push(gap);
        } else {
            self.overflow += 1;
        }
        if self.recent.is_none_or(|recent| gap.length > recent.length) {
            self.recent = Some(gap);
        }
    }

    /// The time since the last success, if it reaches the threshold.
    pub fn current(&self, now: Instant) -> Option<Duration> {
        Some(now - self.last).filter(|current| *current >= self.threshold)
    }
}
