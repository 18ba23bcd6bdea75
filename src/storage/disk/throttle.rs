//! Throttling of background I/O.
//!
//! Every commit waits for a sync of the journal, and that sync queues behind whatever else the disk
//! is doing. Writing a large snapshot at full speed would stall commits for seconds. Background
//! work is therefore split into small steps, with a pause after each.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use crate::config::limits::{
    THROTTLE_CHUNK_BYTES, THROTTLE_CHUNK_BYTES_MAX, THROTTLE_PAUSE_FACTOR, THROTTLE_PAUSE_MS_MAX,
};

/// How fast a long job may use the disk.
#[derive(Clone, Debug)]
pub enum Throttle {
    /// Full speed: something waits for the job, or nothing else needs the disk.
    Full,
    /// Throttled: each step is followed by a pause in proportion to its duration, unless the job
    /// has become urgent.
    Considerate(Urgency),
}

/// A flag that lifts the throttle, for when the disk fills or the log grows faster than snapshots
/// compact it. Clones share the flag.
#[derive(Clone, Debug, Default)]
pub struct Urgency {
    is_on: Arc<AtomicBool>,
    is_awaited: Arc<AtomicBool>,
}

impl Urgency {
    /// Sets or clears the flag. Takes effect at the next pause.
    pub fn set(&self, is_on: bool) {
        self.is_on.store(is_on, Ordering::Relaxed);
    }

    /// Lifts the throttle too, for a caller that waits for the job to free memory.
    pub(crate) fn set_awaited(&self, is_awaited: bool) {
        self.is_awaited.store(is_awaited, Ordering::Relaxed);
    }

    /// Whether the flag is set.
    pub fn is_on(&self) -> bool {
        self.is_on.load(Ordering::Relaxed)
    }
}

impl Throttle {
    /// Runs one step of a job, then pauses if the job is throttled.
    pub fn run<T>(&self, step: impl FnOnce() -> T) -> T {
        let started = Instant::now();
        let result = step();
        let pause = self.pause_after(started.elapsed());
        if !pause.is_zero() {
            thread::sleep(pause);
        }
        result
    }

    /// How much to write between two syncs.
    pub fn sync_interval_bytes(&self) -> u64 {
        if self.is_lifted() { THROTTLE_CHUNK_BYTES_MAX } else { THROTTLE_CHUNK_BYTES }
    }

    /// Whether the urgency flag is set. Space may then be short, so optional files should not be
    /// created.
    pub fn is_urgent(&self) -> bool {
        matches!(self, Throttle::Considerate(urgency) if urgency.is_on())
    }

    fn is_lifted(&self) -> bool {
        let Throttle::Considerate(urgency) = self else { return true };
        urgency.is_on() || urgency.is_awaited.load(Ordering::Relaxed)
    }

    fn pause_after(&self, step: Duration) -> Duration {
        let pause =
            (step * THROTTLE_PAUSE_FACTOR).min(Duration::from_millis(THROTTLE_PAUSE_MS_MAX));
        if self.is_lifted() { Duration::ZERO } else { pause }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn ms(count: u64) -> Duration {
        Duration::from_millis(count)
    }

    #[test]
    fn the_pause_is_proportional_to_the_step_and_bounded() {
        let throttle = Throttle::Considerate(Urgency::default());
        assert_eq!(throttle.pause_after(ms(2)), ms(2 * u64::from(THROTTLE_PAUSE_FACTOR)));
        assert_eq!(throttle.pause_after(ms(10_000)), ms(THROTTLE_PAUSE_MS_MAX));
    }

    #[test]
    fn urgent_and_full_speed_jobs_do_not_pause() {
        let urgency = Urgency::default();
        let throttle = Throttle::Considerate(urgency.clone());
        urgency.set(true);
        assert_eq!(throttle.pause_after(ms(10)), ms(0));
        assert_eq!(Throttle::Full.pause_after(ms(10)), ms(0));
        urgency.set(false);
        assert_ne!(throttle.pause_after(ms(10)), ms(0));
    }

    #[test]
    fn run_pauses_and_returns_the_result() {
        let started = Instant::now();
        let result = Throttle::Considerate(Urgency::default()).run(|| {
            thread::sleep(ms(3));
            7
        });
        assert_eq!(result, 7);
        assert!(started.elapsed() >= ms(3) * (1 + THROTTLE_PAUSE_FACTOR));
    }
}
