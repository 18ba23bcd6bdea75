//! Backpressure: what a server does when its disk or its state machine falls behind.
//!
//! The paper's log is unbounded and its state machine instantaneous. A real server holds entries in
//! memory until they are synced and applied, so it has to limit them:
//!
//! - A leader refuses proposals while its backlog is too large.
//! - A follower that is far behind in applying acknowledges no new entries.
//! - A server that is far behind in applying lets the others campaign first.

use crate::raft::types::Index;
use crate::raft::{Raft, Refused};

/// Apply lag above which a leader refuses proposals. The limit on bytes is not enough, because a
/// short command can be slow, such as APPEND to a long value. Clients would time out and retry
/// faster than the leader applies, and the log would only grow.
const PROPOSAL_LAG_ENTRIES_MAX: u64 = 10_000;

/// Apply lag above which a server delays its candidacy. Normal lag is far lower.
const CANDIDACY_LAG_ENTRIES_MAX: u64 = 4096;

impl Raft {
    /// Refuses a proposal if too much is waiting to be synced, committed or applied. An empty
    /// backlog admits a proposal of any size.
    pub(in crate::raft) fn check_backlog(&self, payload_bytes: usize) -> Result<(), Refused> {
        let entries = self.apply_lag_entries();
        if entries > PROPOSAL_LAG_ENTRIES_MAX {
            return Err(Refused::TooMuchUnapplied { entries });
        }
        let done = self.last_applied.min(self.durable.index());
        let bytes = self.log.bytes_between(done, self.log.last_index());
        if bytes > 0 && bytes + payload_bytes as u64 > self.options.backlog_bytes_max as u64 {
            return Err(Refused::TooMuchUncommitted { bytes });
        }
        Ok(())
    }

    /// Holds a follower's acknowledgement at its previous value while its unapplied entries exceed
    /// the size of two snapshot intervals. The leader's window then fills, and it stops sending.
    ///
    /// Otherwise two fast servers could commit faster than a slow third applies, until unapplied
    /// entries fill its memory. The cost is that the slow server cannot help to commit until it has
    /// caught up. Catching up needs no further acknowledgement, so this cannot deadlock.
    pub(in crate::raft) fn throttle_ack(&self, match_index: Index) -> Index {
        let lag_bytes = self.log.bytes_between(self.last_applied, self.commit_index);
        if lag_bytes > self.apply_lag_bytes_max.max(self.options.backlog_bytes_max as u64) {
            // Acknowledging too little only delays a commit. Too much could lose a committed entry.
            match_index.min(self.acked_index)
        } else {
            match_index
        }
    }

    /// Whether to let the other servers campaign first. The delay is bounded by the fast retries,
    /// because this may be the only server that can win.
    pub(in crate::raft) fn should_delay_candidacy(&self) -> bool {
        self.has_high_apply_lag() && self.timer.has_fast_retries()
    }

    /// Whether this server, as leader, would keep all clients waiting while it applies old entries.
    ///
    /// A restarted server replays its log for some seconds. If the leader fails meanwhile, all logs
    /// are equal, so this server could win although another one could serve at once.
    pub(super) fn has_high_apply_lag(&self) -> bool {
        self.apply_lag_entries() > CANDIDACY_LAG_ENTRIES_MAX
    }

    fn apply_lag_entries(&self) -> u64 {
        self.commit_index.0 - self.last_applied.0
    }
}
