//! Log time: the clock that decides when keys expire.
//!
//! State machines must be deterministic (§2), but wall clocks disagree and jump. If they decided
//! expiry, two servers, or one server before and after a restart, could disagree on whether a key
//! exists. So time is replicated through the log. The leader puts a timestamp on every entry, and a
//! state machine's time is the highest timestamp that it has applied.
//!
//! A new timestamp is the last one in the log, plus the time on the leader's monotonic clock since
//! it stored that entry. Log time therefore:
//!
//! - never decreases, whichever server leads;
//! - is the same on all servers, however far apart their wall clocks are;
//! - continues while there is no leader, except while the next leader was not running. That makes
//!   keys expire late, never early.
//!
//! A restarted server knows only the last timestamp in its log, and takes it for the present. To
//! limit that error, the leader appends an entry with only a timestamp:
//!
//! - once a minute while idle. Otherwise, a server that restarts after fifty idle minutes and then
//!   becomes leader would extend every TTL by fifty minutes, and EXAT would stay that late.
//! - whenever a server rejoins after a restart or a pause. Otherwise that server would report TTLs
//!   that are too long, and every rolling restart would set log time back.
//!
//! Only a cluster's first entry is stamped from a wall clock. This aligns log time with the Unix
//! epoch, which EXAT and PXAT refer to.

use crate::raft::types::Timestamp;

/// One server's estimate of the log time.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LogClock {
    /// The timestamp of the last entry in the log.
    last_timestamp: Timestamp,
    /// The timestamp to count from: `last_timestamp`, or that of a later entry that was discarded.
    counted_from: Timestamp,
    /// The monotonic time at which that entry was stored.
    stored_at_ms: u64,
    /// The latest monotonic time.
    now_ms: u64,
}

impl LogClock {
    /// Creates a clock that continues from the last timestamp in the log, at monotonic time 0.
    pub fn new(last_timestamp: Timestamp) -> LogClock {
        LogClock { last_timestamp, counted_from: last_timestamp, stored_at_ms: 0, now_ms: 0 }
    }

    /// Reports the monotonic time. An earlier time than before is ignored.
    pub fn advance(&mut self, now_ms: u64) {
        self.now_ms = self.now_ms.max(now_ms);
    }

    /// Reports the timestamp of the last entry in the log.
    pub fn observe(&mut self, last_timestamp: Timestamp) {
        if last_timestamp != self.last_timestamp {
            (self.last_timestamp, self.counted_from) = (last_timestamp, last_timestamp);
            self.stored_at_ms = self.now_ms;
        }
    }

    /// Reports that the end of the log was discarded without being replaced. Log time is
    /// unaffected.
    ///
    /// A full server discards entries that it cannot store. If the disks have been full for hours,
    /// counting from an earlier entry as if it had just been stored would lose those hours.
    pub fn observe_discard(&mut self, last_timestamp: Timestamp) {
        self.last_timestamp = last_timestamp;
    }

    /// The timestamp for an entry appended now.
    pub fn now(&self) -> Timestamp {
        Timestamp(self.counted_from.0.saturating_add(self.now_ms - self.stored_at_ms))
    }

    /// The time since the last entry was stored.
    pub fn idle_ms(&self) -> u64 {
        self.now_ms - self.stored_at_ms
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// S63: a leader continues from its predecessor's timestamp, whatever its own clock reads.
    #[test]
    fn time_continues_from_the_last_timestamp() {
        let mut clock = LogClock::new(Timestamp(1000));
        clock.advance(50);
        assert_eq!(clock.now(), Timestamp(1050));
        clock.observe(Timestamp(5000)); // an entry of another leader
        assert_eq!(clock.now(), Timestamp(5000));
        clock.advance(70);
        clock.advance(60);
        assert_eq!((clock.now(), clock.idle_ms()), (Timestamp(5020), 20));
        clock.observe(Timestamp(5000)); // nothing new
        assert_eq!(clock.now(), Timestamp(5020));
        clock.observe_discard(Timestamp(1000));
        clock.observe(Timestamp(1000));
        assert_eq!(clock.now(), Timestamp(5020));
        clock.observe(Timestamp(1010)); // a new entry takes precedence
        assert_eq!(clock.now(), Timestamp(1010));
    }
}
