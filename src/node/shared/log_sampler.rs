//! Keeps recurring events from flooding the log.
//!
//! A refused peer redials and a refused client reconnects for as long as they run. Such an event is
//! logged the 1st, 2nd, 4th, 8th … time that it happens.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

/// An event's count restarts after this long without an occurrence.
const RESET_AFTER: Duration = Duration::from_secs(60);

/// Distinct events tracked at once. The text can come from the network, so it needs a bound.
const EVENTS_MAX: usize = 64;

/// Counts events by their text.
#[derive(Debug, Default)]
pub struct LogSampler {
    /// Each event's count and the time of its last occurrence.
    events: Mutex<BTreeMap<String, (u64, Instant)>>,
}

impl LogSampler {
    /// Counts an occurrence. Returns the count if this one should be logged.
    pub fn count(&self, event: &str, now: Instant) -> Option<u64> {
        let mut events = self.events.lock();
        let before = match events.get(event) {
            Some((times, last)) if now.duration_since(*last) < RESET_AFTER => *times,
            _ => 0,
        };
        if before == 0 && events.len() >= EVENTS_MAX {
            events.clear();
        }
        let times = before + 1;
        events.insert(event.to_owned(), (times, now));
        times.is_power_of_two().then_some(times)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A refused server that dials twice a second for seven hours causes 16 lines.
    #[test]
    fn an_event_is_logged_each_time_its_count_doubles() {
        let (sampler, start) = (LogSampler::default(), Instant::now());
        let at = |half_seconds: u32| start + Duration::from_millis(500) * half_seconds;
        let logged = (0..50_000).filter_map(|i| sampler.count("refused", at(i)));
        assert_eq!(logged.collect::<Vec<_>>(), (0..16).map(|i| 1 << i).collect::<Vec<_>>());
        assert_eq!(sampler.count("something else", at(50_000)), Some(1));
        assert_eq!(sampler.count("refused", at(50_200)), Some(1), "the count was reset");
    }

    #[test]
    fn distinct_events_take_bounded_memory() {
        let sampler = LogSampler::default();
        for i in 0..1000 {
            sampler.count(&i.to_string(), Instant::now());
            assert!(sampler.events.lock().len() <= EVENTS_MAX);
        }
    }
}
