//! The percentiles of the durations since the last look, for the dashboard's charts.
//!
//! The buckets of the metrics are too wide for that: the next bound is up to 2.5 times the last.
//! Here a bucket holds the durations whose leading bits are equal, and stands for the shortest of
//! them. A percentile is therefore at most 2 % too low, and never above the slowest event.

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

/// The bits that count after the leading one.
const PRECISION_BITS: u32 = 6;

/// Enough for `u32::MAX` microseconds, which is over an hour.
const BUCKETS: usize = (u32::BITS - PRECISION_BITS + 1) as usize * (1 << PRECISION_BITS);

/// Threads update it without a lock.
pub struct Percentiles(Box<[AtomicU64]>);

impl Default for Percentiles {
    fn default() -> Percentiles {
        Percentiles((0..BUCKETS).map(|_| AtomicU64::new(0)).collect())
    }
}

impl Percentiles {
    /// Records `count` events that each took `duration`.
    pub fn record(&self, duration: Duration, count: u64) {
        let us = u32::try_from(duration.as_micros()).unwrap_or(u32::MAX);
        let shift = (us | 1).ilog2().saturating_sub(PRECISION_BITS);
        self.0[((shift << PRECISION_BITS) + (us >> shift)) as usize].fetch_add(count, Relaxed);
    }

    /// The median and the 99th percentile of the events since the last call, if there were any.
    pub fn take_us(&self) -> [Option<u64>; 2] {
        let mut total = 0;
        let totals = Vec::from_iter(self.0.iter().map(|count| {
            total += count.swap(0, Relaxed);
            total
        }));
        [50, 99].map(|percent| {
            let bucket = totals.partition_point(|below| below * 100 < total * percent) as u64;
            let shift = (bucket >> PRECISION_BITS).saturating_sub(1);
            (total > 0).then_some((bucket - (shift << PRECISION_BITS)) << shift)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_percentile_is_close_below_the_true_one_and_describes_only_the_last_interval() {
        let percentiles = Percentiles::default();
        for fast_us in (0..300).chain([53_000, 101_000, 1 << 31]) {
            let slow_us = 2 * fast_us - fast_us.min(1);
            percentiles.record(Duration::from_micros(fast_us), 98);
            percentiles.record(Duration::from_micros(slow_us), 1);
            percentiles.record(Duration::MAX, 1);
            for (found, exact) in percentiles.take_us().into_iter().zip([fast_us, slow_us]) {
                let range = exact - exact / 50..=exact;
                assert!(found.is_some_and(|it| range.contains(&it)), "{found:?} for {exact}");
            }
        }
        assert_eq!(percentiles.take_us(), [None; 2]);
    }
}
