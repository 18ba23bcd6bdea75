//! The RPCs of Figures 2 and 13 and their replies.
//!
//! Requests and replies are independent one-way messages. The network may lose, delay, duplicate or
//! reorder them, so each carries all that its receiver needs. The sender's id (`candidateId`,
//! `leaderId`) is passed to `Raft::step` separately.
//!
//! Bytes from a socket must not reach an assertion in the core, so every received message has to
//! pass [`Message::check_shape`] first. The wire format depends on the order of fields and
//! variants.

use serde::{Deserialize, Serialize};
use thiserror::Error;

use super::types::{Bytes, Entry, EntryId, Index, NUMBER_MAX, Payload, SnapshotId, Term};

/// The sequence number of heartbeats within a term. Each number stands for one "round of
/// heartbeats" of the dissertation.
///
/// An AppendEntries carries it, and the follower returns it in a *heartbeat ack*. That proves that
/// the follower was still in the leader's term after the leader first sent this number, which is
/// what a read needs (diss. §6.4).
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
#[serde(transparent)]
pub struct HeartbeatSeq(pub u64);

impl HeartbeatSeq {
    /// Requests no ack.
    pub(super) const NONE: HeartbeatSeq = HeartbeatSeq(0);

    pub(super) fn next(self) -> HeartbeatSeq {
        HeartbeatSeq(self.0 + 1)
    }
}

/// A message between two servers.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Message {
    /// Asks whether the receiver would grant its vote (diss. §9.6). The term is the one in which
    /// the sender would campaign.
    PreVote(RequestVote),
    /// The reply to `PreVote`. It does not bind its sender.
    PreVoteReply(PreVoteReply),
    /// RequestVote (Figure 2; §5.2, §5.4.1).
    RequestVote(RequestVote),
    /// The reply to `RequestVote` or `TransferVote`.
    RequestVoteReply(RequestVoteReply),
    /// AppendEntries (Figure 2; §5.3). Without entries, it is a heartbeat.
    AppendEntries(AppendEntries),
    /// The reply to one or more `AppendEntries`.
    AppendEntriesReply(AppendEntriesReply),
    /// One chunk of a snapshot (Figure 13; §7).
    InstallSnapshot(InstallSnapshot),
    /// The follower's progress in receiving a snapshot.
    InstallSnapshotReply(InstallSnapshotReply),
    /// Makes the receiver campaign at once, to transfer leadership (diss. §3.10).
    TimeoutNow(TimeoutNow),
    /// A RequestVote that follows `TimeoutNow`. It is handled even by a server with a live leader.
    TransferVote(RequestVote),
    /// How much of the log is fully replicated.
    FullyReplicated(FullyReplicated),
}

/// The reply to a `PreVote`.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct PreVoteReply {
    /// If granted, the proposed term. Otherwise the voter's current term, for the pre-candidate to
    /// update itself.
    pub term: Term,
    /// Whether a vote would be granted.
    pub granted: bool,
    /// The candidate's log is up-to-date, but the voter has a live leader. A retry may succeed.
    pub leader_heard: bool,
}

/// The arguments of RequestVote (Figure 2).
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct RequestVote {
    /// The candidate's term.
    pub term: Term,
    /// The candidate's last entry: lastLogTerm and lastLogIndex.
    pub last: EntryId,
}

/// The results of RequestVote (Figure 2).
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct RequestVoteReply {
    /// The voter's current term, for the candidate to update itself.
    pub term: Term,
    /// Whether the candidate received the vote, which is then on the voter's disk.
    pub granted: bool,
}

/// The arguments of AppendEntries (Figure 2).
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct AppendEntries {
    /// The leader's term.
    pub term: Term,
    /// The entry immediately before the new ones: prevLogTerm and prevLogIndex.
    pub prev: EntryId,
    /// Entries to store, consecutive from `prev.index + 1`; none in a heartbeat.
    pub entries: Vec<Entry>,
    /// The leader's commit index.
    pub leader_commit: Index,
    /// The heartbeat sequence number to acknowledge at once, or 0 for none. Entries are
    /// acknowledged in either case, when they are on disk.
    pub heartbeat_seq: HeartbeatSeq,
}

impl AppendEntries {
    /// The "index of last new entry" of Figure 2, or that of `prev` if there are no entries.
    pub fn last_new_index(&self) -> Index {
        self.entries.last().map_or(self.prev.index, |entry| entry.id.index)
    }
}

/// The results of AppendEntries (Figure 2). It describes the follower at the time it is sent, not
/// at the time of a request. The paper's `success` is true if `term` is the leader's and `mismatch`
/// is `None`.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct AppendEntriesReply {
    /// The follower's current term, for the leader to update itself.
    pub term: Term,
    /// The heartbeat ack: the highest sequence number received since the last reply, or 0.
    pub heartbeat_seq: HeartbeatSeq,
    /// The follower's log matches the leader's up to here *and is on disk*.
    pub match_index: Index,
    /// Set if the consistency check failed.
    pub mismatch: Option<Mismatch>,
}

/// A failed consistency check, with a hint for backing up quickly (end of §5.3).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Mismatch {
    /// The rejected `prev.index`, by which the leader recognizes a stale rejection.
    pub prev_index: Index,
    /// The follower's last entry at or before `prev` whose term is not above that of `prev`. The
    /// logs cannot match at any later entry.
    pub hint: EntryId,
}

/// The arguments of InstallSnapshot (Figure 13). The paper's `done` is true if the chunk ends at
/// `total_bytes`.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct InstallSnapshot {
    /// The leader's term.
    pub term: Term,
    /// What the snapshot covers: lastIncludedIndex and lastIncludedTerm.
    pub snapshot: SnapshotId,
    /// The length of the whole snapshot.
    pub total_bytes: u64,
    /// The offset of this chunk.
    pub offset_bytes: u64,
    /// The length of this chunk. An empty chunk only queries the follower's progress.
    pub length_bytes: u64,
    /// The chunk. The core leaves it empty, and the sending thread fills it from the file.
    pub data: Bytes,
}

/// The results of InstallSnapshot. Once the snapshot is installed, the match index of an
/// `AppendEntriesReply` reports that instead.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct InstallSnapshotReply {
    /// The follower's current term.
    pub term: Term,
    /// The snapshot's last included index.
    pub last_index: Index,
    /// The length of the prefix that the follower has stored.
    pub stored_bytes: u64,
    /// A chunk arrived out of order, so an earlier one was probably lost.
    pub gap: bool,
}

/// Makes a follower that has the leader's whole log start an election at once.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct TimeoutNow {
    /// The leader's term.
    pub term: Term,
}

/// Announces how much of the log is committed and on the disks of all servers.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct FullyReplicated {
    /// The leader's term.
    pub term: Term,
    /// The last fully replicated entry.
    pub index: Index,
}

/// Why a received message is invalid, whatever the state of its sender and receiver.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum Malformed {
    /// A term or index is so large that incrementing it could overflow.
    #[error("term or index {0} is too large")]
    NumberTooLarge(u64),
    /// A request has term 0, but the first election is in term 1.
    #[error("a request carries term 0")]
    TermZero,
    /// The entries are not consecutive after `prev`.
    #[error("entry {found} follows {before}")]
    NotConsecutive {
        /// The preceding entry.
        before: EntryId,
        /// The entry that does not follow.
        found: EntryId,
    },
    /// An entry is newer than the message's term.
    #[error("entry {entry} is newer than the sender's term {term}")]
    FromTheFuture {
        /// The entry.
        entry: EntryId,
        /// The message's term.
        term: Term,
    },
    /// A membership entry has no voters.
    #[error("entry {0} is a membership without members")]
    NobodyVotes(EntryId),
    /// A rejection's hint is after the rejected index.
    #[error("hint {} is after the mismatch at {}", .0.hint, .0.prev_index)]
    HintAhead(Mismatch),
    /// A chunk extends beyond the end of its snapshot, or its data has the wrong length.
    #[error("invalid chunk of {length} bytes at offset {offset} in a snapshot of {total} bytes")]
    NoSuchPart {
        /// The chunk's offset.
        offset: u64,
        /// The chunk's declared length.
        length: u64,
        /// The snapshot's length.
        total: u64,
    },
    /// Exactly one of an id's term and index is zero.
    #[error("{0} is not a valid log position")]
    NoSuchPosition(EntryId),
}

impl Message {
    /// The sender's term, or the proposed term of a `PreVote` or a granted `PreVoteReply`.
    pub fn term(&self) -> Term {
        match self {
            Message::PreVote(message) => message.term,
            Message::PreVoteReply(message) => message.term,
            Message::RequestVote(message) => message.term,
            Message::RequestVoteReply(message) => message.term,
            Message::AppendEntries(message) => message.term,
            Message::AppendEntriesReply(message) => message.term,
            Message::InstallSnapshot(message) => message.term,
            Message::InstallSnapshotReply(message) => message.term,
            Message::TimeoutNow(message) => message.term,
            Message::TransferVote(message) => message.term,
            Message::FullyReplicated(message) => message.term,
        }
    }

    /// Validates all that does not depend on the receiver's state. Required before `Raft::step`.
    pub fn check_shape(&self) -> Result<(), Malformed> {
        check_number(self.term().0)?;
        match self {
            Message::PreVote(RequestVote { term, last })
            | Message::RequestVote(RequestVote { term, last })
            | Message::TransferVote(RequestVote { term, last }) => {
                check_request_term(*term)?;
                check_position(*last, *term)
            }
            Message::AppendEntries(request) => request.check_shape(),
            Message::AppendEntriesReply(reply) => reply.check_shape(),
            Message::InstallSnapshot(request) => request.check_shape(),
            Message::InstallSnapshotReply(reply) => check_number(reply.last_index.0),
            Message::TimeoutNow(request) => check_request_term(request.term),
            Message::FullyReplicated(request) => {
                check_request_term(request.term)?;
                check_number(request.index.0)
            }
            Message::PreVoteReply(_) | Message::RequestVoteReply(_) => Ok(()),
        }
    }
}

impl AppendEntries {
    fn check_shape(&self) -> Result<(), Malformed> {
        check_request_term(self.term)?;
        check_position(self.prev, self.term)?;
        check_number(self.leader_commit.0)?;
        check_number(self.heartbeat_seq.0)?;
        let mut before = self.prev;
        for entry in &self.entries {
            let follows = entry.id.index == before.index.next() && entry.id.term >= before.term;
            if !follows || entry.id.term == Term::ZERO {
                return Err(Malformed::NotConsecutive { before, found: entry.id });
            }
            check_position(entry.id, self.term)?;
            if matches!(&entry.payload, Payload::Membership(members) if members.is_unknown()) {
                return Err(Malformed::NobodyVotes(entry.id));
            }
            before = entry.id;
        }
        Ok(())
    }
}

impl AppendEntriesReply {
    fn check_shape(&self) -> Result<(), Malformed> {
        check_number(self.heartbeat_seq.0)?;
        check_number(self.match_index.0)?;
        if let Some(mismatch) = self.mismatch {
            check_number(mismatch.prev_index.0)?;
            check_position(mismatch.hint, self.term)?;
            if mismatch.hint.index > mismatch.prev_index {
                return Err(Malformed::HintAhead(mismatch));
            }
        }
        Ok(())
    }
}

impl InstallSnapshot {
    fn check_shape(&self) -> Result<(), Malformed> {
        check_request_term(self.term)?;
        check_position(self.snapshot.last, self.term)?;
        check_number(self.total_bytes)?;
        let offset = self.offset_bytes;
        let length = self.length_bytes;
        let total = self.total_bytes;
        let fits = offset <= total && length <= total - offset;
        if !fits || length != self.data.0.len() as u64 || self.snapshot.last == EntryId::ZERO {
            return Err(Malformed::NoSuchPart { offset, length, total });
        }
        Ok(())
    }
}

fn check_number(number: u64) -> Result<(), Malformed> {
    if number > NUMBER_MAX { Err(Malformed::NumberTooLarge(number)) } else { Ok(()) }
}

fn check_request_term(term: Term) -> Result<(), Malformed> {
    if term == Term::ZERO { Err(Malformed::TermZero) } else { Ok(()) }
}

fn check_position(id: EntryId, term: Term) -> Result<(), Malformed> {
    check_number(id.term.0)?;
    check_number(id.index.0)?;
    if (id.term == Term::ZERO) != (id.index == Index::ZERO) {
        return Err(Malformed::NoSuchPosition(id));
    }
    if id.term > term {
        return Err(Malformed::FromTheFuture { entry: id, term });
    }
    Ok(())
}
