//! Check-quorum (diss. §6.2): a leader that does not hear from a majority steps down.
//!
//! A leader on the minority side of a partition can commit nothing, but in the paper it stays
//! leader until it sees a higher term. Its clients would wait instead of trying another server.
//!
//! Any reply counts as contact, not only one that acknowledges new entries. Otherwise an idle
//! cluster, or one with slow disks, would depose its leader.

use crate::raft::event::StepDownReason;
use crate::raft::types::ServerId;
use crate::raft::{Raft, Role};

impl Raft {
    pub(super) fn check_quorum(&mut self) {
        if !self.heard_from_majority_within(self.options.election_max_ticks) {
            self.step_down(StepDownReason::NoMajority);
        }
    }

    /// Whether this server is the leader and a majority, itself included, replied within `ticks`.
    pub(super) fn heard_from_majority_within(&self, ticks: u32) -> bool {
        let Role::Leader(leader) = &self.role else { return false };
        self.log.membership().has_majority(|server| {
            server == self.id || leader.progress[&server].heard_ago_ticks <= ticks
        })
    }

    /// On the leader, the ticks since `follower` last replied, or since replication to it began.
    pub(crate) fn heard_ago_ticks(&self, follower: ServerId) -> Option<u32> {
        self.progress(follower).map(|progress| progress.heard_ago_ticks)
    }

    /// Whether this server is the leader and `follower` has not replied for an election timeout.
    pub fn is_silent(&self, follower: ServerId) -> bool {
        let timeout_ticks = self.options.election_max_ticks;
        self.progress(follower).is_some_and(|progress| progress.heard_ago_ticks > timeout_ticks)
    }
}
