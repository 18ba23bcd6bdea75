//! The invariants of a single server, checked after every step.
//!
//! The checks also run in release builds. They cost a few comparisons and one pass over the peers,
//! and a server that has violated one must stop before it spreads the damage. The simulator adds
//! `check_fields` of `Progress` and `Durable`, and the properties of several servers (Figure 3).

use crate::raft::types::{HardState, Index, Term};
use crate::raft::{Leader, Raft, Role};

/// The state at the previous check, for the invariants that say what never decreases.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(in crate::raft) struct LastChecked {
    hard_state: HardState,
    commit_index: Index,
    last_applied: Index,
    /// The term and last index, if the server was the leader.
    as_leader: Option<(Term, Index)>,
}

impl Raft {
    /// Panics if this server's state violates an invariant.
    pub fn check_invariants(&mut self) {
        self.check_monotonicity();
        self.check_indexes();
        if let Role::Leader(leader) = &self.role {
            self.check_leader(leader);
        }
        self.last_checked = LastChecked {
            hard_state: self.hard_state(),
            commit_index: self.commit_index,
            last_applied: self.last_applied,
            as_leader: self.is_leader().then(|| (self.current_term, self.log.last_index())),
        };
    }

    fn check_monotonicity(&self) {
        let before = &self.last_checked;
        assert!(self.current_term >= before.hard_state.current_term, "the term never decreases");
        if self.current_term == before.hard_state.current_term {
            assert!(
                before.hard_state.voted_for.is_none_or(|vote| Some(vote) == self.voted_for),
                "Election Safety: a vote given in {} was changed",
                self.current_term
            );
        }
        assert!(self.commit_index >= before.commit_index, "commit_index never decreases");
        assert!(self.last_applied >= before.last_applied, "last_applied never decreases");
    }

    fn check_indexes(&self) {
        let last_index = self.log.last_index();
        assert!(self.last_applied <= self.commit_index, "only committed entries are applied");
        assert!(self.commit_index <= last_index, "only entries in the log are committed");
        assert!(self.durable.index() <= last_index, "truncation clamps what the disk proves");
        assert!(self.verified_index <= last_index, "only entries in the log are acknowledged");
        assert!(self.acked_index <= self.verified_index, "only verified entries are acknowledged");
        assert!(self.log.last().term <= self.current_term, "no entry is from a future term");
        assert!(self.log.membership_index() <= last_index, "the membership comes from the log");

        let base = self.log.base().index;
        assert!(base <= self.durable.index(), "only durable entries are compacted");
        assert!(base <= self.last_applied, "only applied entries are compacted");
        assert!(
            base <= self.snapshots.newest().last.index.max(self.snapshots.fully_replicated),
            "compacted entries are in a snapshot or fully replicated"
        );
    }

    fn check_leader(&self, leader: &Leader) {
        let base = self.log.base().index;
        let last_index = self.log.last_index();
        assert_eq!(self.voted_for, Some(self.id), "a leader voted for itself");
        assert!(
            leader.noop_index < base
                || self.log.term_at(leader.noop_index) == Some(self.current_term),
            "a leader's no-op is in its log"
        );
        if let Some((term, earlier_last_index)) = self.last_checked.as_leader {
            assert!(
                term != self.current_term || last_index >= earlier_last_index,
                "Leader Append-Only: a leader truncated its own log"
            );
        }
        for (peer, progress) in &leader.progress {
            assert!(progress.match_index <= last_index, "{peer}: match_index is within the log");
            assert!(progress.match_index < progress.next_index, "{peer}: match_index < next_index");
            assert!(progress.next_index <= last_index.next(), "{peer}: next_index leaves no gap");
            assert!(
                progress.next_index > base || progress.is_sending_snapshot(),
                "{peer}: a follower that needs compacted entries is sent a snapshot"
            );
        }
    }
}
