//! Replies to RPCs [F1], and the rule that they wait for the disk.
//!
//! Figure 2 requires persistent state to be "updated on stable storage before responding to RPCs".
//! The core cannot block on a disk, so a handler only notes *that* a reply is pending. The reply is
//! built when the caller takes it, from the state at that moment:
//!
//! - A granted vote is held back until it is on disk.
//! - An acknowledgement covers as much of the log as is on disk. Waiting for the newest entry
//!   instead would delay it forever under steady load.
//! - Rejections, pre-vote replies and heartbeat acks claim nothing that a crash could undo, so they
//!   never wait.
//!
//! Pending replies are dropped when the term changes. An acknowledgement from an old term could
//! commit an entry that has since been replaced. A heartbeat ack is no safer: suppose server 1
//! sends sequence number 9 in term 5, then loses that term and wins term 6, where the numbers
//! restart at 1. A reply "term 6, number 9" would confirm reads that reach server 1 much later,
//! when another server may be the leader.

use super::message::{
    AppendEntriesReply, HeartbeatSeq, InstallSnapshotReply, Message, Mismatch, PreVoteReply,
    RequestVoteReply,
};
use super::types::{Index, ServerId};
use super::{Raft, Role};

/// The replies that are pending for one peer. Whatever depends on the disk is filled in later.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct PendingReplies {
    /// The reply to its pre-vote request.
    pub pre_vote: Option<PreVoteReply>,
    /// It requested a vote. `voted_for` determines the reply.
    pub vote: bool,
    /// It acted as the leader of an earlier term and must be sent the current one.
    pub our_term: bool,
    /// It is the current leader and expects an `AppendEntriesReply`.
    pub append: Option<PendingAppendReply>,
    /// It is the current leader and expects an `InstallSnapshotReply`.
    pub install: Option<PendingSnapshotReply>,
}

/// An `AppendEntriesReply` without its term and match index.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct PendingAppendReply {
    /// The highest heartbeat sequence number to acknowledge.
    pub heartbeat_seq: HeartbeatSeq,
    /// The last failed consistency check, unless one has succeeded since.
    pub mismatch: Option<Mismatch>,
}

/// An `InstallSnapshotReply` without its term and byte count.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct PendingSnapshotReply {
    /// The snapshot's last included index.
    pub last_index: Index,
    /// A chunk arrived out of order.
    pub gap: bool,
}

/// Noting that a reply is pending.
impl Raft {
    pub(super) fn pending_replies_to(&mut self, peer: ServerId) -> &mut PendingReplies {
        self.pending_replies.entry(peer).or_default()
    }

    /// Schedules an `AppendEntriesReply`, unless one is pending already, and returns it.
    pub(super) fn pending_append_reply(&mut self, leader: ServerId) -> &mut PendingAppendReply {
        self.pending_replies_to(leader).append.get_or_insert_default()
    }

    /// [AE1] [RV1] [IS1] Rejects a request from an earlier term. The reply carries the current
    /// term, which makes the sender a follower.
    pub(super) fn reject_stale_request(&mut self, from: ServerId, request: &Message) {
        let pending = self.pending_replies_to(from);
        match request {
            Message::RequestVote(_) | Message::TransferVote(_) => pending.vote = true,
            _ => pending.our_term = true,
        }
    }

    /// Schedules a heartbeat ack, if the leader requested one. The ack only says that this server
    /// is in the leader's term, so it depends neither on the log nor on the disk.
    pub(super) fn ack_heartbeat(&mut self, leader: ServerId, seq: HeartbeatSeq) {
        if seq != HeartbeatSeq::NONE {
            let reply = self.pending_append_reply(leader);
            reply.heartbeat_seq = reply.heartbeat_seq.max(seq);
        }
    }

    /// Drops an unsent rejection that a successful consistency check has made obsolete.
    pub(super) fn cancel_rejection(&mut self, leader: ServerId) {
        if let Some(pending) = self.pending_replies.get_mut(&leader)
            && let Some(reply) = &mut pending.append
        {
            reply.mismatch = None;
        }
    }
}

/// Sending replies.
impl Raft {
    pub(super) fn has_replies(&self, to: ServerId) -> bool {
        let has_pending = self.pending_replies.get(&to).is_some_and(|pending| {
            pending.pre_vote.is_some()
                || pending.our_term
                || pending.install.is_some()
                || pending.append.is_some()
                || (pending.vote && self.can_send_vote_reply(to))
        });
        has_pending || self.has_entries_to_ack(to)
    }

    /// [F1] Builds the replies that can be sent now.
    pub(super) fn take_replies(&mut self, to: ServerId) -> Vec<Message> {
        let mut pending = self.pending_replies.remove(&to).unwrap_or_default();
        let term = self.current_term;
        let mut replies = Vec::from_iter(pending.pre_vote.take().map(Message::PreVoteReply));
        if pending.vote && self.can_send_vote_reply(to) {
            pending.vote = false;
            let granted = self.voted_for == Some(to);
            replies.push(Message::RequestVoteReply(RequestVoteReply { term, granted }));
        }
        if std::mem::take(&mut pending.our_term) {
            replies.push(Message::AppendEntriesReply(AppendEntriesReply {
                term,
                heartbeat_seq: HeartbeatSeq::NONE,
                match_index: Index::ZERO,
                mismatch: None,
            }));
        }
        if let Some(PendingSnapshotReply { last_index, gap }) = pending.install.take() {
            let stored_bytes = self.snapshots.stored_bytes_of(last_index);
            let reply = InstallSnapshotReply { term, last_index, stored_bytes, gap };
            replies.push(Message::InstallSnapshotReply(reply));
        }
        if pending.append.is_some() || self.has_entries_to_ack(to) {
            let PendingAppendReply { heartbeat_seq, mismatch } =
                pending.append.take().unwrap_or_default();
            let match_index = self.durable_match_index();
            self.acked_index = self.acked_index.max(match_index);
            let reply = AppendEntriesReply { term, heartbeat_seq, match_index, mismatch };
            replies.push(Message::AppendEntriesReply(reply));
        }
        if pending != PendingReplies::default() {
            self.pending_replies.insert(to, pending);
        }
        replies
    }

    /// Whether the reply to a vote request can be sent. A granted vote must be on disk first, or
    /// the server could crash, restart and vote again in the same term. A rejection never waits.
    fn can_send_vote_reply(&self, to: ServerId) -> bool {
        // Mutant: `vote-before-fsync`
        self.voted_for != Some(to) || self.hard_state_is_durable()
    }

    /// Whether `to` is the leader and more of its entries have reached the disk since the last
    /// acknowledgement. A pre-candidate acknowledges nothing until it is a follower again.
    fn has_entries_to_ack(&self, to: ServerId) -> bool {
        matches!(&self.role, Role::Follower(follower) if follower.leader == Some(to))
            && self.durable_match_index() > self.acked_index
    }

    /// The highest index that may be acknowledged: it matches the leader's log and is on disk.
    ///
    /// The term must be on disk too. A server restarted in an earlier term could follow that
    /// term's leader again, which would overwrite the acknowledged entries.
    fn durable_match_index(&self) -> Index {
        // Mutant: `ack-before-term`
        if !self.hard_state_is_durable() {
            return Index::ZERO;
        }
        // The leader counts this index towards a majority. If the entries were only in memory, a
        // crash could lose a write whose client has already received the reply.
        // Mutant: `ack-before-fsync`
        self.throttle_ack(self.verified_index.min(self.durable.index())) // ext::backpressure
    }
}
