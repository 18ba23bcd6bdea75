//! The AppendEntries RPC at the follower (Figure 2; §5.3).
//!
//! A follower accepts entries only if its log contains the entry that precedes them. By induction,
//! two logs that have an entry in common are then identical up to that entry (Log Matching). Where
//! the follower's log conflicts with the leader's, the leader's wins.
//!
//! The handler only changes the log in memory. `replies` acknowledges the entries once durable.

use super::Raft;
use super::event::Event;
use super::message::{AppendEntries, Mismatch};
use super::types::{Entry, EntryId, Index, ServerId};

impl Raft {
    /// Handles an AppendEntries of the current term. `step` has already applied [AE1].
    pub(super) fn handle_append_entries(&mut self, leader: ServerId, request: AppendEntries) {
        assert_eq!(request.term, self.current_term, "step applies the term rules first");
        self.follow(leader); // [C3]
        self.leader_commit = self.leader_commit.max(request.leader_commit);
        self.ack_heartbeat(leader, request.heartbeat_seq);

        // [AE2] The consistency check. It applies to heartbeats too, because they carry a commit
        // index, which is only meaningful for a log that matches the leader's.
        // Without the check, this server could commit an earlier leader's entry at that index.
        // Mutant: `heartbeat-without-check`
        if !self.log.contains(request.prev) {
            return self.reject_append(leader, request.prev);
        }
        self.cancel_rejection(leader);

        let last_new_index = request.last_new_index();
        self.merge_entries(request.entries); // [AE3] [AE4]
        self.verified_index = self.verified_index.max(last_new_index);

        // [AE5] The bound is the last entry of this request, not of the log. Entries after it may
        // be left over from an earlier leader and yet to be overwritten.
        // Committing them would apply commands that the other servers never apply.
        // Mutant: `commit-own-last`
        self.commit_to(request.leader_commit.min(last_new_index));
    }

    /// Skips the entries that the log already has, and overwrites it from the first difference on.
    ///
    /// Only a real conflict truncates the log. A delayed request that carries fewer entries must
    /// not remove later ones, which the follower may already have acknowledged.
    fn merge_entries(&mut self, entries: Vec<Entry>) {
        // Mutant: `truncate-always`
        let is_new = |entry: &Entry| !self.log.contains(entry.id);
        let Some(first_new) = entries.iter().position(is_new) else { return };
        let old_membership_index = self.log.membership_index();
        let from = entries[first_new].id.index;
        if from <= self.log.last_index() {
            self.truncate_log(from); // [AE3]
        }
        for entry in entries.into_iter().skip(first_new) {
            self.log.append(entry); // [AE4]
        }
        self.record_membership_if_changed(old_membership_index);
    }

    /// [AE3] Deletes the entry at `from` and all that follow it.
    pub(super) fn truncate_log(&mut self, from: Index) {
        assert!(
            from > self.commit_index,
            "Leader Completeness: a committed entry would be replaced at {from}"
        );
        assert!(
            from > self.verified_index,
            "Leader Append-Only: this term's leader replaces its own entry at {from}"
        );
        assert!(!self.is_leader(), "Leader Append-Only: a leader never truncates its log");
        self.record(Event::Truncated { from, last: self.log.last_index() });
        self.durable.clamp(from);
        self.log.truncate(from);
    }

    /// [AE2] Rejects a request whose `prev` is not in the log. The hint is the last entry at which
    /// the two logs could still match, so the leader need not back up one entry at a time.
    fn reject_append(&mut self, leader: ServerId, prev: EntryId) {
        assert!(
            prev.index > self.commit_index,
            "Leader Completeness: the leader lacks the committed entry at {}",
            prev.index
        );
        let mismatch = Mismatch { prev_index: prev.index, hint: self.log.last_not_after(prev) };
        self.pending_append_reply(leader).mismatch = Some(mismatch);
    }
}
