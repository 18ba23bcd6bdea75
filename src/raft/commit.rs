//! Committing and applying entries (§5.3, §5.4.2).
//!
//! A committed entry is in the log of every future leader, so it is safe to apply. The leader
//! decides what is committed by counting replicas. Followers learn the result from the next
//! AppendEntries [AE5]. All servers apply the same entries in the same order (State Machine
//! Safety).

use super::event::Event;
use super::replication::Leader;
use super::types::{Entry, Index};
use super::{Raft, Role};

impl Raft {
    /// [L4] Advances the leader's commit index (§5.3, §5.4.2).
    ///
    /// Only an entry of the current term commits by being on a majority. An older entry can be on a
    /// majority and still be overwritten by a later leader (Figure 8), so it commits indirectly,
    /// when a later entry of this term does. That is why a new leader appends a no-op.
    ///
    /// Checking one index is enough. Terms never decrease along the log, so if the highest entry on
    /// a majority is from an older term, so are all before it.
    pub(super) fn advance_commit_index(&mut self) {
        let Role::Leader(leader) = &self.role else { return };
        let index = self.quorum_match_index(leader);
        // Mutant: `commit-old-term`
        if index > self.commit_index && self.log.term_at(index) == Some(self.current_term) {
            self.commit_to(index);
        }
    }

    /// The highest index that is on the disks of a majority.
    ///
    /// The leader sends entries while it is still writing them (diss. §10.2.1), so its own copy
    /// counts like a follower's: only as far as it is on disk.
    ///
    /// Otherwise, among three servers, an entry could commit while only one follower has it on
    /// disk. If the leader then restarted, it and the other follower could elect a leader that
    /// lacks the entry.
    fn quorum_match_index(&self, leader: &Leader) -> Index {
        self.log.membership().majority_value(|server| {
            if server == self.id {
                // Mutant: `leader-counts-before-fsync`
                self.durable.index()
            } else {
                // Only voters count. A copy on any other server cannot keep a candidate that lacks
                // the entry from winning.
                // Mutant: `replica-commits`
                leader.progress[&server].match_index
            }
        })
    }

    /// Raises the commit index. A lower `index`, as in a delayed message, changes nothing.
    pub(super) fn commit_to(&mut self, index: Index) {
        assert!(index <= self.log.last_index(), "only entries in the log are committed");
        if index > self.commit_index {
            self.commit_index = index;
            self.commit_rate.count(); // ext::thrifty
            self.record(Event::Committed { index });
        }
    }

    /// [ALL1] Takes the next committed entries for the state machine, in log order.
    ///
    /// A state machine cannot undo a command. If it applied an uncommitted entry, a client could
    /// read a write that the next leader discards.
    pub(super) fn take_committed_entries(&mut self, bytes_max: usize) -> Vec<Entry> {
        // Mutant: `apply-uncommitted`
        let entries = self.log.slice_up_to(self.last_applied.next(), self.commit_index, bytes_max);
        if let Some(last) = entries.last() {
            assert!(last.id.index <= self.commit_index, "only committed entries are applied");
            self.last_applied = last.id.index;
        }
        entries
    }
}
