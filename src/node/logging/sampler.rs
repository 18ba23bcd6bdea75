//! Keeps recurring events from flooding the log.
//!
//! A refused peer redials and a refused client reconnects for as long as they run. Such an event is
//! logged the 1st, 2nd, 4th, 8th … time that it happens. Its text can come from the network and
//! differ each time, so the rate of all lines of one sampler is limited too.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use crate::config::limits::{SAMPLED_LINE_INTERVAL_MS, SAMPLED_LINES_BURST};
use crate::locks::Mutex;

const LINE_INTERVAL: Duration = Duration::from_millis(SAMPLED_LINE_INTERVAL_MS);

/// An event's count restarts after this long without an occurrence.
const RESET_AFTER: Duration = Duration::from_secs(60);

/// Distinct events tracked at once. The text can come from the network, so it needs a bound.
const EVENTS_MAX: usize = 64;

/// A peer that redials with its usual backoff has tried this often after a few seconds.
const PERSISTENT_TIMES: u64 = 16;

/// The level for an event that is normal for a moment, and a problem if it goes on.
pub fn level_if_persistent(times: u64) -> log::Level {
    if times < PERSISTENT_TIMES { log::Level::Info } else { log::Level::Warn }
}

/// Counts events by their text.
#[derive(Debug, Default)]
pub struct LogSampler {
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    events: BTreeMap<String, Event>,
    lines: LeakyBucket,
}

#[derive(Clone, Copy, Debug)]
struct Event {
    times: u64,
    /// The count in its last line.
    logged_times: u64,
    last: Instant,
}

impl LogSampler {
    /// Counts an occurrence. Returns the count if this one should be logged.
    pub fn count(&self, text: &str, now: Instant) -> Option<u64> {
        let mut state = self.state.lock();
        let known = state.events.get(text).copied();
        let known = known.filter(|event| now.duration_since(event.last) < RESET_AFTER);
        if known.is_none() && state.events.len() >= EVENTS_MAX {
            state.events.clear();
        }
        let (times, logged_times) = known.map_or((1, 0), |it| (it.times + 1, it.logged_times));
        let is_logged = times >= 2 * logged_times
            && state.lines.admits(now, LINE_INTERVAL, SAMPLED_LINES_BURST);
        let logged_times = if is_logged { times } else { logged_times };
        state.events.insert(text.to_owned(), Event { times, logged_times, last: now });
        is_logged.then_some(times)
    }
}

/// Limits a rate. Each admission adds one interval to the bucket, which is empty at this time.
#[derive(Debug, Default)]
pub struct LeakyBucket(Option<Instant>);

impl LeakyBucket {
    /// Admits one event in each `interval`, after a `burst`.
    pub fn admits(&mut self, now: Instant, interval: Duration, burst: u32) -> bool {
        let empty_at = self.0.map_or(now, |at| at.max(now)) + interval;
        let has_space = empty_at <= now + interval * burst;
        if has_space {
            self.0 = Some(empty_at);
        }
        has_space
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A refused server that dials twice a second for seven hours causes 16 lines.
    #[test]
    fn an_event_is_logged_each_time_its_count_doubles() {
        let sampler = LogSampler::default();
        let start = Instant::now();
        let at = |half_seconds: u32| start + Duration::from_millis(500) * half_seconds;
        let logged = (0..50_000).filter_map(|i| sampler.count("refused", at(i)));
        assert_eq!(logged.collect::<Vec<_>>(), (0..16).map(|i| 1 << i).collect::<Vec<_>>());
        assert_eq!(sampler.count("something else", at(50_000)), Some(1));
        assert_eq!(sampler.count("refused", at(50_200)), Some(1), "the count was reset");
    }

    #[test]
    fn the_rate_of_lines_is_bounded_whatever_their_text() {
        let sampler = LogSampler::default();
        let start = Instant::now();
        let logged = (0..512).filter_map(|i| sampler.count(&i.to_string(), start));
        assert_eq!(logged.count(), SAMPLED_LINES_BURST as usize);
        assert_eq!([(); 2].map(|()| sampler.count("refused", start)), [None; 2]);
        assert_eq!(sampler.count("refused", start + LINE_INTERVAL), Some(3), "it was overdue");
        assert_eq!(sampler.count("another", start + LINE_INTERVAL), None);
    }

    #[test]
    fn distinct_events_take_bounded_memory() {
        let sampler = LogSampler::default();
        for i in 0..1000 {
            sampler.count(&i.to_string(), Instant::now());
            assert!(sampler.state.lock().events.len() <= EVENTS_MAX);
        }
    }
}
