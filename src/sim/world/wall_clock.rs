//! A host's wall clock. In most runs it is wrong, and steps forward and back.

use crate::sim::base::{HostId, Micros, Random, START_UNIX_MS, stream};

const HOUR_MS: i64 = 3_600_000;

/// How far a clock may be from the true time: less than a TTL, about as much, and far more.
const ERRORS_MS: [i64; 9] = [0, 0, 0, -30, 30, -700, 700, -HOUR_MS, HOUR_MS];

#[derive(Debug)]
pub(super) struct WallClock {
    random: Random,
    error_ms: i64,
    next_step_at: Micros,
    last_reading_ms: u64,
}

impl WallClock {
    /// Whether every wall clock shows the true time throughout the run with this seed.
    fn are_all_right(seed: u64) -> bool {
        Random::stream(seed, stream::WALL_CLOCKS).chance(3_000)
    }

    pub(super) fn new(seed: u64, host: HostId) -> WallClock {
        let random = Random::stream(seed, stream::WALL_CLOCK + u64::from(host));
        let next_step_at = if WallClock::are_all_right(seed) { Micros::MAX } else { 0 };
        WallClock { random, error_ms: 0, next_step_at, last_reading_ms: 0 }
    }

    /// Reads the clock, in milliseconds since the Unix epoch. It first steps, if that is due.
    pub(super) fn read(&mut self, now: Micros, may_step: bool) -> u64 {
        if may_step && now >= self.next_step_at {
            self.error_ms = self.random.pick(&ERRORS_MS);
            self.next_step_at = now + self.random.between(100_000, 4_000_000);
        }
        self.last_reading_ms = (START_UNIX_MS + now / 1000).saturating_add_signed(self.error_ms);
        self.last_reading_ms
    }

    /// Brings the next step forward. A clock that is always right has none.
    pub(super) fn step_at_next_reading(&mut self) {
        if self.next_step_at != Micros::MAX {
            self.next_step_at = 0;
        }
    }

    pub(super) fn step(&mut self, by_ms: i64) {
        self.error_ms += by_ms;
    }

    pub(super) fn error_ms(&self) -> i64 {
        self.error_ms
    }

    pub(super) fn last_reading_ms(&self) -> u64 {
        self.last_reading_ms
    }
}
