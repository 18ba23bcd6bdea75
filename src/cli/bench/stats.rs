//! The statistics of a run: latencies, failures by class, and write outages.

use std::collections::BTreeMap;
use std::fmt;
use std::time::{Duration, Instant, SystemTime};

use hdrhistogram::Histogram;
use serde::Serialize;

use super::gaps::Gaps;
use super::wire::ErrorClass;
use super::workload::{Outcome, Request};

/// Resolution of the histograms.
const LATENCY_NANOS_MIN: u64 = 100;

/// Two minutes. Longer latencies are recorded as this.
const LATENCY_NANOS_MAX: u64 = 120_000_000_000;

/// Significant digits of the histograms.
const LATENCY_DIGITS: u8 = 3;

pub struct Stats {
    /// Latencies of successful writes, in nanoseconds.
    pub writes: Histogram<u64>,
    /// Latencies of successful reads, in nanoseconds.
    pub reads: Histogram<u64>,
    /// Reads that found no such key.
    pub reads_absent: u64,
    /// Requests in flight at the end, which may or may not have been executed.
    pub unfinished: u64,
    /// Requests of an open loop that were overdue at the end.
    pub unsent: u64,
    pub failures: Failures,
    pub gaps: Gaps,
    pub started_at: Instant,
    /// Wall-clock time of the start, for finding a gap in the servers' logs.
    pub started_wall: SystemTime,
    pub elapsed: Duration,
}

#[derive(Clone, Debug, Default)]
pub struct Failures {
    pub requests: FailedRequests,
    pub connections: FailedConnections,
    /// The first message of each kind of failure.
    pub examples: BTreeMap<&'static str, String>,
}

/// The names are those of the report.
#[derive(Clone, Copy, Debug, Default, Serialize)]
pub struct FailedRequests {
    /// Error replies: not executed, safe to retry.
    pub refused: u64,
    /// Error replies: possibly executed.
    pub unknown: u64,
    /// The connection ended before the reply.
    pub lost: u64,
    /// Error replies: the request was invalid.
    pub wrong: u64,
    /// Replies that no correct store could have sent.
    pub nonsense: u64,
}

#[derive(Clone, Copy, Debug, Default, Serialize)]
pub struct FailedConnections {
    /// Established connections that failed or timed out.
    pub cut: u64,
    pub not_made: u64,
}

impl Stats {
    /// `gap` is the minimum length of a write outage that is kept.
    pub fn new(now: Instant, gap: Duration) -> Stats {
        let histogram = || {
            Histogram::new_with_bounds(LATENCY_NANOS_MIN, LATENCY_NANOS_MAX, LATENCY_DIGITS)
                .expect("the bounds are in order and three digits are allowed")
        };
        Stats {
            writes: histogram(),
            reads: histogram(),
            reads_absent: 0,
            unfinished: 0,
            unsent: 0,
            failures: Failures::default(),
            gaps: Gaps::new(now, gap),
            started_at: now,
            started_wall: SystemTime::now(),
            elapsed: Duration::ZERO,
        }
    }

    pub fn record(&mut self, request: &Request, outcome: Outcome, now: Instant) {
        match outcome {
            Outcome::Done | Outcome::Absent => {
                let nanos = (now - request.due_at).as_nanos() as u64;
                let latencies = if request.is_read { &mut self.reads } else { &mut self.writes };
                latencies.saturating_record(nanos);
                self.reads_absent += u64::from(outcome == Outcome::Absent);
                if !request.is_read {
                    self.gaps.record_success(now);
                }
            }
            Outcome::Failed(ErrorClass::Refused) => self.failures.requests.refused += 1,
            Outcome::Failed(ErrorClass::Unknown) => self.failures.requests.unknown += 1,
            Outcome::Failed(ErrorClass::InvalidRequest) => self.failures.requests.wrong += 1,
            Outcome::InvalidReply => self.failures.requests.nonsense += 1,
            Outcome::Lost => self.failures.requests.lost += 1,
        }
    }

    /// Ends the measurement, with `unfinished` requests still in flight.
    pub fn finish(&mut self, now: Instant, unfinished: usize) {
        self.elapsed = now - self.started_at;
        self.unfinished = unfinished as u64;
        self.gaps.record_success(now); // closes a gap that lasts until the end
    }

    pub fn succeeded(&self) -> u64 {
        self.writes.len() + self.reads.len()
    }

    /// Requests that completed, successfully or not.
    pub fn completed(&self) -> u64 {
        self.succeeded() + self.failures.failed_requests()
    }
}

impl Failures {
    pub fn failed_requests(&self) -> u64 {
        let FailedRequests { refused, unknown, lost, wrong, nonsense } = self.requests;
        refused + unknown + lost + wrong + nonsense
    }

    pub fn keep_example(&mut self, kind: &'static str, text: impl FnOnce() -> String) {
        self.examples.entry(kind).or_insert_with(text);
    }
}

impl fmt::Display for Failures {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let FailedRequests { refused, unknown, lost, wrong, nonsense } = self.requests;
        let FailedConnections { cut, not_made } = self.connections;
        write!(
            f,
            "refused {refused}, unknown {unknown}, lost {lost}, wrong {wrong}, nonsense \
             {nonsense}; connections cut {cut}, not made {not_made}"
        )?;
        for (kind, text) in &self.examples {
            write!(f, "; {kind}, first: {text}")?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::bench::gaps::{GAPS_KEPT, Gap};

    fn ms(ms: u64) -> Duration {
        Duration::from_millis(ms)
    }

    #[test]
    fn each_outcome_is_counted_once_in_its_class() {
        let start = Instant::now();
        let mut stats = Stats::new(start, ms(20));
        let write = Request::new(start, false, 1);
        let read = Request { is_read: true, ..write };
        let ends = [
            (write, Outcome::Done),
            (read, Outcome::Done),
            (read, Outcome::Absent),
            (write, Outcome::Failed(ErrorClass::Refused)),
            (write, Outcome::Failed(ErrorClass::Unknown)),
            (read, Outcome::Failed(ErrorClass::InvalidRequest)),
            (read, Outcome::InvalidReply),
            (write, Outcome::Lost),
        ];
        for (number, (request, outcome)) in ends.into_iter().enumerate() {
            stats.record(&request, outcome, start + ms(1));
            assert_eq!(stats.completed(), number as u64 + 1);
        }
        assert_eq!((stats.writes.len(), stats.reads.len(), stats.reads_absent), (1, 2, 1));
        let FailedRequests { refused, unknown, wrong, nonsense, lost } = stats.failures.requests;
        assert_eq!([refused, unknown, wrong, nonsense, lost], [1, 1, 1, 1, 1]);
        assert_eq!(stats.succeeded(), 3);
    }

    #[test]
    fn percentiles_are_accurate_to_three_digits() {
        let start = Instant::now();
        let mut stats = Stats::new(start, ms(20));
        let request = Request::new(start, false, 1);
        for micros in 1..=10_000 {
            stats.record(&request, Outcome::Done, start + Duration::from_micros(micros));
        }
        for (percent, micros) in [(50.0, 5000.0), (90.0, 9000.0), (99.9, 9990.0)] {
            let found = stats.writes.value_at_percentile(percent) as f64 / 1000.0;
            assert!((found - micros).abs() <= micros / 500.0, "p{percent} is {found} µs");
        }
    }

    /// Failed writes and successful reads do not end a gap.
    #[test]
    fn gaps_are_found_at_the_start_middle_and_end() {
        let start = Instant::now();
        let mut stats = Stats::new(start, ms(20));
        let request = Request::new(start, false, 1);
        for at in [30, 31, 32, 132, 133, 134, 135, 136] {
            stats.record(&request, Outcome::Done, start + ms(at));
        }
        assert_eq!(stats.gaps.recent.take(), Some(Gap { start: ms(32), length: ms(100) }));
        assert_eq!(stats.gaps.recent.take(), None);
        stats.record(&request, Outcome::Failed(ErrorClass::Refused), start + ms(150));
        let read = Request { is_read: true, ..request };
        stats.record(&read, Outcome::Done, start + ms(150));
        assert_eq!(
            (stats.gaps.current(start + ms(155)), stats.gaps.current(start + ms(156))),
            (None, Some(ms(20)))
        );
        stats.finish(start + ms(176), 3);
        assert_eq!(stats.unfinished, 3);
        let times = |gap: &Gap| (gap.start.as_millis(), gap.length.as_millis());
        let over_threshold = &stats.gaps.kept;
        let more = stats.gaps.overflow;
        assert_eq!(
            over_threshold.iter().map(times).collect::<Vec<_>>(),
            [(0, 30), (32, 100), (136, 40)]
        );
        assert_eq!((times(&stats.gaps.longest), more), ((32, 100), 0));
    }

    #[test]
    fn gaps_beyond_the_bound_are_counted() {
        let start = Instant::now();
        let mut stats = Stats::new(start, ms(20));
        let request = Request::new(start, false, 1);
        for number in 1..=GAPS_KEPT as u64 + 5 {
            stats.record(&request, Outcome::Done, start + ms(20 * number));
        }
        stats.finish(start + ms(20 * (GAPS_KEPT as u64 + 5) + 21), 0);
        let over_threshold = &stats.gaps.kept;
        let more = stats.gaps.overflow;
        assert_eq!((over_threshold.len(), more), (GAPS_KEPT, 6));
        assert_eq!(stats.gaps.longest.length, ms(21));
    }
}
