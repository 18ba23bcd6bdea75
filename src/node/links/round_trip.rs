//! The round trip to one peer, measured with a ping each second, and the warning if the election
//! timeout is too short for it (§5.6).

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use crate::transport::frame::Notice;

/// How often a server measures the round trip to each peer.
const PING_EVERY_MS: u64 = 1000;

/// The round trip is the shortest of this many measurements.
const PING_SAMPLES: usize = 5;

/// The election timeout should be an order of magnitude longer than a round trip (§5.6).
const ROUND_TRIPS_PER_ELECTION_TIMEOUT: u32 = 10;

pub struct RoundTrip {
    started: Instant,
    ping_due: Instant,
    /// The peer's ping that is yet to be answered.
    unanswered: Option<u64>,
    samples: VecDeque<Duration>,
    has_warned: bool,
}

impl RoundTrip {
    pub fn new(now: Instant) -> RoundTrip {
        let samples = VecDeque::new();
        RoundTrip { started: now, ping_due: now, unanswered: None, samples, has_warned: false }
    }

    /// The ping or pong that is due.
    pub fn take_notice(&mut self, now: Instant) -> Option<Notice> {
        if let Some(sent_at_us) = self.unanswered.take() {
            return Some(Notice::Pong { sent_at_us });
        }
        (now >= self.ping_due).then(|| {
            self.ping_due = now + Duration::from_millis(PING_EVERY_MS);
            Notice::Ping { sent_at_us: (now - self.started).as_micros() as u64 }
        })
    }

    pub fn on_ping(&mut self, sent_at_us: u64) {
        self.unanswered = Some(sent_at_us);
    }

    pub fn on_pong(&mut self, sent_at_us: u64, now: Instant) {
        self.samples.extend((now - self.started).checked_sub(Duration::from_micros(sent_at_us)));
        if self.samples.len() > PING_SAMPLES {
            self.samples.pop_front();
        }
    }

    /// The shortest of the last samples. The others may have waited behind entries or for a core.
    pub fn estimate(&self) -> Option<Duration> {
        self.samples.iter().min().copied()
    }

    /// A warning, once each time that the round trip has become too long for the election timeout.
    pub fn take_warning(&mut self, election_min: Duration) -> Option<String> {
        let estimate = self.estimate().filter(|_| self.samples.len() == PING_SAMPLES)?;
        let needed = estimate * ROUND_TRIPS_PER_ELECTION_TIMEOUT;
        self.has_warned &= needed > election_min / 2;
        if needed <= election_min || std::mem::replace(&mut self.has_warned, true) {
            return None;
        }
        let (now_ms, low_ms) = (election_min.as_millis(), needed.as_millis().div_ceil(100) * 100);
        Some(format!(
            "is a round trip of {} ms away, and the election timeout of {now_ms} ms is less than \
             {ROUND_TRIPS_PER_ELECTION_TIMEOUT} of those, which risks needless elections; set \
             [raft] election_ms = [{low_ms}, {}] on every server",
            estimate.as_millis(),
            2 * low_ms
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Answers one ping a second after these delays, and returns the warnings.
    fn warnings(delays_ms: &[u64]) -> Vec<String> {
        let start = Instant::now();
        let mut trip = RoundTrip::new(start);
        let answer = |(second, &delay_ms)| {
            let now = start + Duration::from_secs(second);
            let Some(Notice::Ping { sent_at_us }) = trip.take_notice(now) else { panic!("a ping") };
            assert_eq!(trip.take_notice(now), None);
            trip.on_pong(sent_at_us, now + Duration::from_millis(delay_ms));
            trip.take_warning(Duration::from_millis(300))
        };
        (0..).zip(delays_ms).filter_map(answer).collect()
    }

    #[test]
    fn only_a_lasting_delay_is_reported_and_only_once() {
        assert_eq!(warnings(&[900, 900, 900, 900, 30, 900, 900, 900, 900]), [""; 0]);
        let lasting = warnings(&[1, 52, 51, 53, 60, 55, 29, 51, 51, 51, 51, 51]);
        assert!(matches!(&lasting[..], [it] if it.contains("election_ms = [600, 1200]")));
        assert_eq!(warnings(&[50, 50, 50, 50, 50, 1, 50, 50, 50, 50, 50]).len(), 2);
    }
}
