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
//! - continues while there is no leader. If the next leader has restarted meanwhile, the election
//!   decides how much time has passed (`ext/time/downtime.rs`).
//!
//! The older the last entry is, the less accurate the estimate. So the leader appends an entry with
//! only a timestamp:
//!
//! - once a second while idle, or once a minute if no key has a deadline. No more than that is lost
//!   if the servers restart and their wall clocks have been set back.
//! - whenever a server rejoins after a restart or a pause. It may have stored old entries just now,
//!   and would set log time back if it became leader.
//!
//! A cluster's first entry is stamped from a wall clock, so log time starts out as the time of day.
//! From then on, `ext/time/time_of_day.rs` keeps track of the difference.
//!
//! # Which "now"
//!
//! The true log time is what the leader's [`LogClock`] reads. All else is an estimate of it. What
//! can expire a key must be a *lower* bound, so that no key expires early. A TTL needs an *upper*
//! bound on the time at which its read arrived, so that it never overstates.
//!
//! | value | computed as | bound | used for |
//! |---|---|---|---|
//! | [`LogClock::now`] | last timestamp + time since it was stored | lower | all of the below |
//! | `running_estimate` | that + how late the entry arrived | lower, closer | the clock offset |
//! | `own_estimate` | that + downtime by the wall clock | lower, unless it stepped | votes |
//! | `next_timestamp` | that, limited by the voters' estimates | lower | new entries |
//! | `read_time` | at least the leader's time at the read index | upper | TTL, TIME |
//!
//! On a leader that has appended its no-op, all five are equal. "Lower" holds up to the drift of a
//! monotonic clock since the last deadline was set.

use super::Server;
use crate::kv::ReadClock;
use crate::raft::types::{Index, Timestamp};

/// One server's estimate of the log time.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LogClock {
    /// The timestamp of the last entry in the log.
    pub(super) last_timestamp: Timestamp,
    /// The timestamp to count from: `last_timestamp`, or that of a later entry that was discarded.
    counted_from: Timestamp,
    /// The monotonic time at which that entry was stored.
    stored_at_ms: u64,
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
            self.last_timestamp = last_timestamp;
            self.counted_from = last_timestamp;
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

    pub(super) fn monotonic_ms(&self) -> u64 {
        self.now_ms
    }

    /// The time since the last entry was stored.
    pub fn idle_ms(&self) -> u64 {
        self.now_ms - self.stored_at_ms
    }
}

impl Server {
    /// Starts the log time of a new cluster at `unix_ms`, the wall-clock time. Has no effect unless
    /// the log is empty.
    pub fn init_log_time(&mut self, unix_ms: u64) {
        if self.raft.log().last_index() == Index::ZERO {
            self.clock = LogClock::new(Timestamp(unix_ms));
        }
    }

    /// Reports the monotonic clock, in milliseconds from any fixed origin.
    ///
    /// Call this before every input that may append an entry, not only at ticks. After a process
    /// pause, the first input can be a `SET … PX 500` that waited in a socket. With a timestamp
    /// from before the pause, its key would expire at the next tick.
    pub fn set_time(&mut self, now_ms: u64) {
        self.advance_clock(now_ms);
    }

    pub(super) fn advance_clock(&mut self, now_ms: u64) {
        self.clock.advance(now_ms);
        if self.read_leases.may_postpone_candidacy {
            self.postpone_candidacy_during_read_lease(); // ext::read_lease
        }
        self.publish_log_time();
    }

    /// Must run as part of the input that changed the log. The clock counts from the moment it sees
    /// a timestamp, so any delay would be lost from log time.
    pub(super) fn observe_log(&mut self) {
        let last_entry = self.raft.log().last();
        if last_entry == self.last_entry {
            return;
        }
        let previous = self.last_entry;
        let before = self.clock.clone();
        self.last_entry = last_entry;
        if last_entry.index > Index::ZERO {
            self.clock.observe(self.raft.last_timestamp());
        }
        // Neither holds when a leader appends an entry, unless it has just been elected.
        if self.clock.now() != before.now() || self.time.may_be_behind {
            self.observe_clock_jump(previous, &before); // ext::time
        }
    }

    /// Gives the core the timestamp for the entries that it appends from now on.
    pub(super) fn publish_log_time(&mut self) {
        let mut timestamp = self.clock.now();
        if self.time.may_be_behind {
            timestamp = self.time.next_timestamp(self.read_clocks(), &self.raft); // ext::time
        }
        self.raft.set_log_time(timestamp);
    }

    /// This server's estimate of the current log time.
    pub fn log_time(&self) -> Timestamp {
        self.clock.now()
    }

    /// The log time to execute queries at. After a ReadIndex request, it is no earlier than the
    /// leader's log time when the read arrived.
    pub fn read_time(&self) -> Timestamp {
        match self.raft.is_leader() {
            true => self.clock.now(),
            false => self.time.read_time(self.clock.now(), self.raft.log()), // ext::time
        }
    }

    /// The clock to execute queries with: [`read_time`](Self::read_time), and the leader's latest
    /// correction of the time of day.
    pub fn read_clock(&self) -> ReadClock {
        // A later leader may have overwritten the entry.
        let correction =
            self.time.correction.filter(|(term, _)| *term >= self.raft.log().last().term);
        let correction_index = correction.map_or(0, |(_, index)| index.0);
        ReadClock { now_ms: self.read_time().0, correction_index }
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
