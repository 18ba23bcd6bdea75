//! A histogram of durations that threads update without a lock.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// The inclusive upper bounds of the buckets, in microseconds. A last bucket takes the rest.
pub(crate) const BOUNDS_US: [u64; 16] = [
    100, 250, 500, 1_000, 2_500, 5_000, 10_000, 25_000, 50_000, 100_000, 250_000, 500_000,
    1_000_000, 2_500_000, 5_000_000, 10_000_000,
];

/// Counts durations by size.
#[derive(Debug, Default)]
pub(crate) struct Histogram {
    buckets: [AtomicU64; BOUNDS_US.len() + 1],
    sum_us: AtomicU64,
}

/// The contents of a [`Histogram`] at one time.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Distribution {
    /// The count of each bucket alone, not including the lower ones.
    pub buckets: [u64; BOUNDS_US.len() + 1],
    pub sum: Duration,
}

impl Histogram {
    /// Records `count` events that each took `duration`.
    pub fn record(&self, duration: Duration, count: u64) {
        let duration_us = u64::try_from(duration.as_micros()).unwrap_or(u64::MAX);
        let bucket = BOUNDS_US.partition_point(|bound_us| *bound_us < duration_us);
        self.buckets[bucket].fetch_add(count, Ordering::Relaxed);
        self.sum_us.fetch_add(duration_us.saturating_mul(count), Ordering::Relaxed);
    }

    /// An event that is being recorded may be in the buckets and not yet in the sum.
    pub fn read(&self) -> Distribution {
        Distribution {
            buckets: self.buckets.each_ref().map(|bucket| bucket.load(Ordering::Relaxed)),
            sum: Duration::from_micros(self.sum_us.load(Ordering::Relaxed)),
        }
    }
}

impl Distribution {
    pub fn count(&self) -> u64 {
        self.buckets.iter().sum()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_duration_is_in_the_first_bucket_whose_bound_it_does_not_exceed() {
        let histogram = Histogram::default();
        for (duration_us, count) in [(0, 1), (100, 2), (101, 4), (10_000_001, 8)] {
            histogram.record(Duration::from_micros(duration_us), count);
        }
        let read = histogram.read();
        assert_eq!([read.buckets[0], read.buckets[1], read.buckets[BOUNDS_US.len()]], [3, 4, 8]);
        assert_eq!((read.count(), read.sum.as_micros()), (15, 80_000_612));
    }
}
