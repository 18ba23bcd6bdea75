//! The round trip to one peer, measured with a ping each second, and the problem if it has grown
//! or the election timeout is too short for it (§5.6).

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use crate::protocol::introspect::Problem;
use crate::raft::types::ServerId;
use crate::transport::frame::Notice;

/// How often a server measures the round trip to each peer.
const PING_EVERY_MS: u64 = 1000;

/// The round trip is the shortest of this many measurements.
const PING_SAMPLES: usize = 5;

/// The election timeout should be an order of magnitude longer than a round trip (§5.6).
const ROUND_TRIPS_PER_ELECTION_TIMEOUT: u32 = 10;

/// A link has become slow if its round trip is this many times its best, and at least `SLOW_MIN`.
const SLOW_FACTOR: u32 = 10;
const SLOW_MIN: Duration = Duration::from_millis(20);

pub struct RoundTrip {
    started: Instant,
    ping_due: Instant,
    /// The peer's ping that is yet to be answered.
    unanswered: Option<u64>,
    samples: VecDeque<Duration>,
    best: Duration,
    /// The pings sent on this connection since the peer's last ping or pong.
    pings_since_heard: u64,
}

impl RoundTrip {
    pub fn new(now: Instant) -> RoundTrip {
        let samples = VecDeque::new();
        let best = Duration::MAX;
        RoundTrip {
            started: now,
            ping_due: now,
            unanswered: None,
            samples,
            best,
            pings_since_heard: 0,
        }
    }

    pub fn on_connect(&mut self) {
        self.pings_since_heard = 0;
    }

    /// The ping or pong that is due.
    pub fn take_notice(&mut self, now: Instant) -> Option<Notice> {
        if let Some(sent_at_us) = self.unanswered.take() {
            return Some(Notice::Pong { sent_at_us });
        }
        (now >= self.ping_due).then(|| {
            self.ping_due = now + Duration::from_millis(PING_EVERY_MS);
            self.pings_since_heard += 1;
            Notice::Ping { sent_at_us: (now - self.started).as_micros() as u64 }
        })
    }

    pub fn on_ping(&mut self, sent_at_us: u64) {
        self.unanswered = Some(sent_at_us);
        self.pings_since_heard = 0;
    }

    pub fn on_pong(&mut self, sent_at_us: u64, now: Instant) {
        self.samples.extend((now - self.started).checked_sub(Duration::from_micros(sent_at_us)));
        if self.samples.len() > PING_SAMPLES {
            self.samples.pop_front();
        }
        self.best = self.best.min(self.estimate().unwrap_or(Duration::MAX));
        self.pings_since_heard = 0;
    }

    /// For how long pings have gone unanswered. They are counted, not timed, so that a pause of
    /// this process is not blamed on the peer.
    pub fn silence(&self) -> Duration {
        Duration::from_millis(self.pings_since_heard.saturating_sub(1) * PING_EVERY_MS)
    }

    /// The shortest of the last samples. The others may have waited behind entries or for a core.
    pub fn estimate(&self) -> Option<Duration> {
        self.samples.iter().min().copied()
    }

    /// `election_min` is the shortest election timeout, if elections depend on this link.
    pub fn problem(&self, peer: ServerId, election_min: Option<Duration>) -> Option<Problem> {
        let estimate = self.estimate().filter(|_| self.samples.len() == PING_SAMPLES)?;
        let mut what = format!("peer={peer} is a round trip of {} ms away", estimate.as_millis());
        let mut advice = "check the network, and whether either host is overloaded".to_owned();
        let needed = estimate * ROUND_TRIPS_PER_ELECTION_TIMEOUT;
        if let Some(timeout) = election_min.filter(|timeout| *timeout < needed) {
            let timeout_ms = timeout.as_millis();
            let low_ms = needed.as_millis().div_ceil(100) * 100;
            what += &format!(
                ", and the election timeout of {timeout_ms} ms is less than \
                 {ROUND_TRIPS_PER_ELECTION_TIMEOUT} of those, which risks needless elections"
            );
            advice += &format!(
                ". If the distance is normal, set [raft] election_ms = [{low_ms}, {}] on every \
                 server",
                2 * low_ms
            );
        } else if estimate >= SLOW_MIN.max(self.best * SLOW_FACTOR) {
            what += &format!(", up from {} ms", self.best.as_millis());
        } else {
            return None;
        }
        Some(Problem::warning("slow-link", what, advice))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Answers one ping a second after these delays, and returns the problem that remains.
    fn problem(delays_ms: &[u64], election_ms: u64) -> Option<String> {
        let start = Instant::now();
        let mut trip = RoundTrip::new(start);
        for (second, &delay_ms) in (0..).zip(delays_ms) {
            let now = start + Duration::from_secs(second);
            let Some(Notice::Ping { sent_at_us }) = trip.take_notice(now) else { panic!("a ping") };
            assert_eq!(trip.take_notice(now), None);
            trip.on_pong(sent_at_us, now + Duration::from_millis(delay_ms));
        }
        trip.problem(ServerId(2), Some(Duration::from_millis(election_ms))).map(|it| it.to_string())
    }

    #[test]
    fn only_a_lasting_delay_is_a_problem() {
        assert_eq!(problem(&[900, 900, 900, 900, 30, 900, 900, 900, 900], 300), None);
        let far = [52, 51, 53, 60, 55];
        assert!(problem(&far, 300).is_some_and(|it| it.contains("election_ms = [600, 1200]")));
        assert_eq!(problem(&far, 600), None, "the advice has been followed");
        assert!(problem(&[2, 52, 51, 53, 60, 55], 600).is_some_and(|it| it.contains("up from 2")));
    }

    #[test]
    fn silence_is_counted_in_unanswered_pings() {
        let start = Instant::now();
        let mut trip = RoundTrip::new(start);
        let ping = |trip: &mut RoundTrip, seconds: [u64; 3]| {
            for second in seconds {
                assert!(trip.take_notice(start + Duration::from_secs(second)).is_some());
            }
            trip.silence().as_secs()
        };
        assert_eq!(ping(&mut trip, [0, 1, 2]), 2);
        trip.on_pong(0, start);
        assert_eq!(ping(&mut trip, [3, 4, 500]), 2, "this process was paused");
    }
}
