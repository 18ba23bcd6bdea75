//! The schedule of an open loop: request number `n` is due `n / rate` seconds after the start.

use std::num::NonZeroU64;
use std::time::{Duration, Instant};

const NANOS_PER_SECOND: u128 = 1_000_000_000;

/// Only counts the requests, so a backlog of overdue ones takes no memory.
pub struct Schedule {
    rate: NonZeroU64,
    start: Instant,
    sent: u64,
}

impl Schedule {
    pub fn new(rate: NonZeroU64, start: Instant) -> Schedule {
        Schedule { rate, start, sent: 0 }
    }

    /// The time at which the next request is due. It may be in the past.
    pub fn next_due(&self) -> Instant {
        let nanos = u128::from(self.sent) * NANOS_PER_SECOND / u128::from(self.rate.get());
        self.start + Duration::from_nanos(nanos as u64)
    }

    pub fn advance(&mut self) {
        self.sent += 1;
    }

    pub fn overdue(&self, now: Instant) -> u64 {
        let due = (now - self.start).as_nanos() * u128::from(self.rate.get()) / NANOS_PER_SECOND;
        (due as u64).saturating_sub(self.sent)
    }
}
