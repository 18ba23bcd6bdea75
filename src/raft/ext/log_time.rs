//! Log time: every entry carries a timestamp from its leader.
//!
//! State machines must be deterministic, so they cannot consult their own clocks to expire keys.
//! They use the timestamps in the log instead, which are the same on every server. The core only
//! keeps the timestamps from decreasing. No decision of the protocol depends on them.

use crate::raft::types::{EntryId, Payload, Timestamp};
use crate::raft::{Raft, Refused};

impl Raft {
    /// Sets the timestamp for the entries that this server appends as leader from now on.
    pub fn set_log_time(&mut self, now: Timestamp) {
        self.log_time = now;
    }

    /// Appends a no-op, so that log time advances although no client writes.
    pub fn propose_time(&mut self) -> Result<EntryId, Refused> {
        self.propose_payload(Payload::Noop)
    }

    /// The timestamp of the last entry in the log; zero if there has been none.
    pub fn last_timestamp(&self) -> Timestamp {
        self.log.last_timestamp()
    }

    /// The previous leader's clock may have been ahead, so the last timestamp is a lower bound.
    pub(in crate::raft) fn next_timestamp(&self) -> Timestamp {
        // Mutant: `timestamps-decrease`
        self.log_time.max(self.log.last_timestamp())
    }
}
