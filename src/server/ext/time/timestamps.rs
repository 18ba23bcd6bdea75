//! Keeps the log clock in step with the log, and decides when the leader appends an entry that
//! carries only a timestamp. [`clock`](super::clock) explains why these entries are needed.

use super::Server;
use super::clock::LogClock;
use crate::limits::{CLOCK_ENTRY_MS_EXPIRING, CLOCK_ENTRY_MS_MAX, CLOCK_ENTRY_MS_MIN};
use crate::raft::types::{Index, Timestamp};

impl Server {
    /// Starts the log time of a new cluster at `unix_ms`, the wall-clock time. Has no effect unless
    /// the log is empty.
    pub fn init_log_time(&mut self, unix_ms: u64) {
        if self.raft.log().last_index() == Index::ZERO {
            self.clock = LogClock::new(Timestamp(unix_ms));
        }
    }

    /// Must run as part of the input that changed the log. The clock counts from the moment it sees
    /// a timestamp, so any delay would be lost from log time.
    pub(super) fn observe_timestamps(&mut self) {
        if self.raft.log().last_index() > Index::ZERO {
            let before = self.clock.now();
            self.clock.observe(self.raft.last_timestamp());
            self.observe_lateness(before);
        }
        self.restart.take_if(|restart| restart.last != self.raft.log().last());
        self.publish_log_time();
    }

    pub(super) fn advance_clock(&mut self, now_ms: u64) {
        self.clock.advance(now_ms);
        self.postpone_candidacy_during_lease();
        self.publish_log_time();
    }

    pub(super) fn publish_log_time(&mut self) {
        self.raft.set_log_time(self.next_timestamp());
    }

    /// The time until an idle leader appends a timestamp entry. One is due when a key expires or a
    /// peer rejoins, subject to a minimum interval, and in any case after a maximum interval.
    pub(super) fn ms_until_timestamp(&self) -> u64 {
        let idle_ms = self.clock.idle_ms();
        let until_due = match self.store.next_deadline {
            _ if self.timestamp_due => 0,
            Some(deadline) => deadline.0.saturating_sub(self.clock.now().0),
            None => u64::MAX,
        };
        let at_least = CLOCK_ENTRY_MS_MIN.saturating_sub(idle_ms);
        until_due.max(at_least).min(self.idle_ms_max().saturating_sub(idle_ms))
    }

    /// Servers that are short of space keep what is left for deletions.
    fn idle_ms_max(&self) -> u64 {
        let has_deadlines = self.store.expiring > 0 && self.wall_clock_ms().is_some();
        match has_deadlines && self.gateway.all_have_space() {
            true => CLOCK_ENTRY_MS_EXPIRING,
            false => CLOCK_ENTRY_MS_MAX,
        }
    }

    /// Appends a timestamp entry if one is due, unless a majority of the disks is full. There, the
    /// entry would block the next leader's no-op, and all reads would wait for that no-op.
    pub(super) fn propose_timestamp_if_due(&mut self) {
        if self.raft.is_leader()
            && self.ms_until_timestamp() == 0
            && self.majority_can_write()
            && self.raft.propose_time().is_ok()
        {
            self.timestamp_due = false;
            self.relay();
        }
    }
}
