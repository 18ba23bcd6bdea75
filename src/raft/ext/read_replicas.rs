//! Read replicas: learners that the leader never promotes by itself (diss. §4.2.1).
//!
//! The leader replicates to a read replica as to any follower. Every majority is counted over the
//! membership, which does not contain the replica, so the replica decides nothing and delays
//! nothing. It does not campaign, and no candidate requests its vote.
//!
//! Like the learner, read replicas are known only to the leader. The caller must remember them,
//! and add them again after each election.

use crate::raft::types::ServerId;
use crate::raft::{Raft, Refused, Role};

impl Raft {
    /// Replicates the log to `server` until `remove_server`, or until `add_server` makes it the
    /// learner. For the learner, this cancels the promotion. For a voter it does nothing.
    pub(crate) fn add_read_replica(&mut self, server: ServerId) -> Result<(), Refused> {
        let may_start = self.can_change_membership() || self.progress(server).is_some();
        let Role::Leader(leader) = &mut self.role else { return Err(self.not_leader()) };
        if self.log.membership().contains(server) {
            return Ok(());
        }
        if !may_start {
            return Err(Refused::ChangeUnderWay);
        }
        leader.learner.take_if(|learner| learner.server == server);
        leader.read_replicas.insert(server);
        self.replicate_to(server);
        Ok(())
    }

    /// On a leader, the read replicas that it replicates to.
    pub(crate) fn read_replicas(&self) -> impl Iterator<Item = ServerId> + '_ {
        let leader = if let Role::Leader(leader) = &self.role { Some(leader) } else { None };
        leader.into_iter().flat_map(|leader| leader.read_replicas.iter().copied())
    }

    /// Appends the current membership again. Call it once before a new read replica is added.
    ///
    /// No entry holds the initial membership, and a learner gets to know the voters from the entry
    /// that promotes it. A replica would never know them, and so could never take a snapshot.
    pub(crate) fn repeat_membership(&mut self) -> Result<(), Refused> {
        if !self.is_leader() {
            return Err(self.not_leader());
        }
        self.change_membership(self.log.membership().clone())
    }
}
