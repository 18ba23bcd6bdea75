//! The recent rates of requests and bytes, from samples of their totals.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

/// As in Redis, a rate is the average over 16 intervals of this length.
const INTERVAL: Duration = Duration::from_millis(100);
const INTERVALS: usize = 16;

/// Samples of the totals of requests, input bytes and output bytes.
#[derive(Default)]
pub struct Rates {
    samples: VecDeque<(Instant, [u64; 3])>,
}

impl Rates {
    /// Keeps the totals, unless the last sample is too recent.
    pub fn sample(&mut self, now: Instant, totals: [u64; 3]) {
        if self.samples.back().is_none_or(|(at, _)| now.duration_since(*at) >= INTERVAL) {
            self.samples.push_back((now, totals));
        }
        if self.samples.len() > INTERVALS + 1 {
            self.samples.pop_front();
        }
    }

    /// The growth of each total per second.
    pub fn per_second(&self) -> [f64; 3] {
        match (self.samples.front(), self.samples.back()) {
            (Some((start, first)), Some((end, last))) if start < end => {
                let seconds = end.duration_since(*start).as_secs_f64();
                std::array::from_fn(|total| (last[total] - first[total]) as f64 / seconds)
            }
            _ => [0.0; 3],
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rate_follows_only_the_recent_samples() {
        let mut rates = Rates::default();
        let start = Instant::now();
        assert_eq!(rates.per_second(), [0.0; 3]);
        // Requests stop after 3 s, and bytes go on.
        for ms in (0..=5000).step_by(10) {
            rates.sample(start + Duration::from_millis(ms), [ms.min(3000), 2 * ms, 0]);
            if ms == 3000 {
                assert_eq!(rates.per_second().map(f64::round), [1000.0, 2000.0, 0.0]);
            }
        }
        assert_eq!(rates.per_second().map(f64::round), [0.0, 2000.0, 0.0]);
    }
}
