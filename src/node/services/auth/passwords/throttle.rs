//! Slows down guessing, without ever refusing a right password.
//!
//! Refusing an address would let anyone behind the same NAT or proxy lock its users out. Instead,
//! once an address has failed a few times, its replies are delayed. That includes the reply to a
//! right password: otherwise a guesser would take a moment's silence for a no, and reconnect.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use crate::config::limits::THROTTLE_DELAY_MS;
use crate::node::client::ClientHost;

/// The replies to an address are delayed while it has this many recent failures.
const FAILURES_BEFORE_THROTTLING: u32 = 5;

/// One of an address's failures is forgotten after each such interval.
const FAILURE: Duration = Duration::from_secs(5);

/// Maximum number of addresses whose failures are counted. Beyond it all others are throttled.
const THROTTLED_ADDRESSES_MAX: usize = 16_384;

const DELAY_MIN: Duration = Duration::from_millis(*THROTTLE_DELAY_MS.start());
const DELAY_MAX: Duration = Duration::from_millis(*THROTTLE_DELAY_MS.end());

/// Further failures are not counted, so that throttling ends soon after a flood.
const FAILURES_MAX: u32 = FAILURES_BEFORE_THROTTLING + 4;

/// Recent failures, as a leaky bucket per host.
#[derive(Default)]
pub struct LoginThrottle {
    /// When all of a host's failures will have been forgotten.
    forgotten_at: HashMap<ClientHost, Instant>,
}

impl LoginThrottle {
    /// How long after its arrival a right password is answered.
    pub fn success_delay(&self, host: ClientHost, now: Instant) -> Duration {
        self.failure_delay(host, now).min(DELAY_MIN)
    }

    /// Counts a failure. Returns how long after its arrival it is answered.
    pub fn count_failure(&mut self, host: ClientHost, now: Instant) -> Duration {
        let delay = self.failure_delay(host, now);
        if !self.is_full() || self.forgotten_at.contains_key(&host) {
            let at = self.forgotten_at.entry(host).or_insert(now);
            *at = (now.max(*at) + FAILURE).min(now + FAILURE * FAILURES_MAX);
        }
        delay
    }

    /// Removes the hosts that have no failures left.
    pub fn expire(&mut self, now: Instant) {
        self.forgotten_at.retain(|_, at| *at > now);
    }

    /// While the table is full, a host that is not in it counts as throttled.
    fn failure_delay(&self, host: ClientHost, now: Instant) -> Duration {
        let Some(at) = self.forgotten_at.get(&host) else {
            return if self.is_full() { DELAY_MAX } else { Duration::ZERO };
        };
        let failures = at.saturating_duration_since(now).as_millis().div_ceil(FAILURE.as_millis());
        match failures.checked_sub(FAILURES_BEFORE_THROTTLING.into()) {
            Some(excess) => (DELAY_MIN * (1 << excess.min(8))).min(DELAY_MAX),
            None => Duration::ZERO,
        }
    }

    fn is_full(&self) -> bool {
        self.forgotten_at.len() >= THROTTLED_ADDRESSES_MAX
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use super::*;

    fn host(text: &str) -> ClientHost {
        ClientHost::of(text.parse().expect("an address"))
    }

    #[test]
    fn delays_grow_with_the_failures_of_one_source_and_end_after_them() {
        let mut throttle = LoginThrottle::default();
        let now = Instant::now();
        let guesser = host("192.0.2.1");
        let other = host("192.0.2.2");
        let delays = (0..100).map(|_| throttle.count_failure(guesser, now).as_millis());
        assert_eq!(delays.collect::<Vec<_>>()[..9], [0, 0, 0, 0, 0, 250, 500, 1000, 1000]);
        assert_eq!(throttle.success_delay(guesser, now), DELAY_MIN);
        assert_eq!(throttle.success_delay(other, now), Duration::ZERO);
        assert_eq!(throttle.success_delay(guesser, now + FAILURE * 5), Duration::ZERO);
    }

    #[test]
    fn a_host_cannot_escape_by_changing_its_address() {
        assert_eq!(host("2001:db8::1"), host("2001:db8::ffff:2"));
        assert_ne!(host("2001:db8::1"), host("2001:db8:0:1::1"));
        assert_eq!(host("::ffff:192.0.2.1"), host("192.0.2.1"));
    }

    #[test]
    fn many_sources_take_bounded_memory_and_are_all_throttled() {
        let mut throttle = LoginThrottle::default();
        let now = Instant::now();
        for number in 0..100_000 {
            throttle.count_failure(ClientHost::of(Ipv4Addr::from_bits(number).into()), now);
        }
        assert_eq!(throttle.forgotten_at.len(), THROTTLED_ADDRESSES_MAX);
        assert_eq!(throttle.count_failure(host("192.0.2.1"), now), DELAY_MAX);
        throttle.expire(now + FAILURE);
        assert!(throttle.forgotten_at.is_empty());
    }
}
