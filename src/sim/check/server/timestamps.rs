//! Checks a leader's entry timestamps against its own clock.
//!
//! Log time is the last entry's timestamp plus the time elapsed on the server's clock since it
//! stored that entry. A new entry must carry the log time of the moment it is appended, not that of
//! the last tick. A TTL counted from an older timestamp would expire early.

use crate::raft::Raft;
use crate::raft::types::{Index, Timestamp};
use crate::sim::base::{CheckResult, ensure};

/// Tracks the last entry in a server's log, and when the server stored it.
#[derive(Debug, Default)]
pub(crate) struct TimestampChecker {
    last: Index,
    timestamp: Timestamp,
    /// On the server's own clock.
    stored_at_ms: u64,
}

impl TimestampChecker {
    /// For a server that has just started, and whose clock reads 0.
    pub(crate) fn new(raft: &Raft) -> TimestampChecker {
        TimestampChecker {
            last: raft.log().last_index(),
            timestamp: raft.last_timestamp(),
            stored_at_ms: 0,
        }
    }

    /// Call after every step, with the reading of the server's clock.
    pub(crate) fn check(&mut self, raft: &Raft, now_ms: u64) -> CheckResult {
        let last = raft.log().last_index();
        let timestamp = raft.last_timestamp();
        // The cluster's first entry takes the wall-clock time instead.
        let is_own = raft.is_leader() && last > self.last && self.last > Index::ZERO;
        let now = Timestamp(self.timestamp.0 + now_ms - self.stored_at_ms);
        ensure(!is_own || timestamp >= now, "An entry's timestamp is current", || {
            format!(
                "{} gave entry {last} the timestamp {} ms at log time {} ms",
                raft.id(),
                timestamp.0,
                now.0
            )
        })?;
        if timestamp != self.timestamp {
            self.timestamp = timestamp;
            self.stored_at_ms = now_ms;
        }
        self.last = last;
        Ok(())
    }
}
