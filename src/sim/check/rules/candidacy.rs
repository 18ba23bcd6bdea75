//! A server that could not win, or could not commit its no-op, must not depose a leader.

use super::{Rules, position};
use crate::raft::Role;
use crate::raft::durability::WRITE_OVERHEAD_BYTES;
use crate::raft::message::Message;
use crate::raft::types::ServerId;

impl Rules<'_> {
    pub(super) fn note_pre_votes(&mut self, from: ServerId, messages: &[Message]) {
        let raft = self.raft();
        let is_recent = |ticks| ticks < raft.options().election_min_ticks;
        let has_leader = match raft.role() {
            Role::Follower(follower) => follower.heard_ago_ticks.is_some_and(is_recent),
            _ => raft.is_leader(),
        };
        for (earlier, message) in messages.iter().enumerate() {
            if let Message::PreVote(request) = message
                && raft.knows(from)
            {
                let could_win =
                    request.term > raft.current_term() && request.last >= raft.log().last();
                // An earlier message of the batch may have changed the log or the leader.
                self.own.may_grant[position(from)] = earlier > 0 || (could_win && !has_leader);
            }
        }
    }

    pub(super) fn check_pre_votes(&mut self, to: ServerId, messages: &[Message]) {
        if messages.iter().any(|it| matches!(it, Message::PreVoteReply(reply) if reply.granted)) {
            let may_grant = self.own.may_grant[position(to)];
            self.require(may_grant, "A pre-vote is granted only if a vote would be", || {
                format!("grants {to} a pre-vote")
            });
        }
    }

    /// Uncommitted entries that cannot be written would block the no-op. Only a single entry, an
    /// earlier leader's no-op, may use the reserve.
    pub(super) fn check_log_fits(&mut self) {
        let raft = self.raft();
        let durable = raft.durable().index();
        let last = raft.log().last_index();
        let overhead_bytes = (last.0 - durable.0) * WRITE_OVERHEAD_BYTES;
        let bytes = raft.log().bytes_between(durable, last) + overhead_bytes;
        let fits = bytes <= raft.free_bytes() || last <= raft.commit_index().max(durable.next());
        self.require(fits, "A candidate's log fits on its disk", || {
            format!("campaigns with {bytes} bytes to write, and {} free", raft.free_bytes())
        });
    }
}
