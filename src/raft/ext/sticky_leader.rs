//! Leader stickiness (§6; diss. §4.2.3): a server that has a live leader ignores candidates.
//!
//! A removed or partly partitioned server receives no heartbeats, so it times out and campaigns. By
//! Figure 2 alone, its higher term would depose the leader every time. So a server that has heard
//! from its leader within the minimum election timeout rejects pre-votes, and drops a RequestVote
//! of a higher term without adopting that term.
//!
//! Safety does not depend on this, and reads do not use it as a lease. `transfer` bypasses it, and
//! `fast_failover` ends it early.

use crate::raft::event::{Event, VoteRefusal};
use crate::raft::types::{ServerId, Term};
use crate::raft::{Raft, Role};

impl Raft {
    /// Whether this server is the leader, or heard from it within the minimum election timeout.
    pub(in crate::raft) fn has_live_leader(&self) -> bool {
        match &self.role {
            Role::Leader(_) => true,
            Role::Follower(follower) => follower
                .heard_ago_ticks
                .is_some_and(|ticks| ticks < self.options.election_min_ticks),
            Role::PreCandidate(_) | Role::Candidate(_) => false,
        }
    }

    /// Ages a follower's last contact with its leader.
    pub(in crate::raft) fn tick_leader_contact(&mut self) {
        if let Role::Follower(follower) = &mut self.role
            && let Some(ticks) = &mut follower.heard_ago_ticks
        {
            *ticks = ticks.saturating_add(1);
        }
    }

    /// Drops a RequestVote of a higher term without a reply. One of the current term cannot depose
    /// the leader, so it is handled normally.
    pub(in crate::raft) fn ignore_candidate(&mut self, candidate: ServerId, term: Term) {
        self.record(Event::RefusedVote { term, candidate, reason: VoteRefusal::LeaderHeard });
    }
}
