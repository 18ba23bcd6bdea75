//! Events for observers. The core never logs; log lines, golden scripts and traces render these.

use std::fmt;

use crate::raft::quorum::Membership;
use crate::raft::types::{EntryId, Index, ServerId, SnapshotId, Term};

/// A notable state change in the core.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Event {
    /// Became a follower in a new term whose leader is not known yet.
    BecameFollower {
        /// The new term.
        term: Term,
    },
    /// Learned who leads the current term.
    FollowsLeader {
        /// The leader's term.
        term: Term,
        /// The leader.
        leader: ServerId,
    },
    /// The newest connection from the leader has closed.
    LostLeader {
        /// The leader.
        leader: ServerId,
    },
    /// Started a pre-vote (diss. §9.6).
    BecamePreCandidate {
        /// The proposed term.
        term: Term,
    },
    /// Started an election [C1].
    BecameCandidate {
        /// The election's term.
        term: Term,
        /// The candidate's last entry.
        last: EntryId,
    },
    /// Won an election [C2].
    BecameLeader {
        /// The term it leads.
        term: Term,
        /// The no-op that it appended.
        noop: EntryId,
    },
    /// Gave up leadership without having seen a higher term.
    SteppedDown {
        /// The term it led.
        term: Term,
        /// The cause.
        reason: StepDownReason,
    },
    /// Granted its vote. The reply is sent once the vote is durable.
    Voted {
        /// The election's term.
        term: Term,
        /// The candidate that received it.
        candidate: ServerId,
    },
    /// Rejected a vote request.
    RefusedVote {
        /// The election's term.
        term: Term,
        /// The rejected candidate.
        candidate: ServerId,
        /// The cause.
        reason: VoteRefusal,
    },
    /// Removed entries that conflict with the leader's [AE3], or that a full disk cannot store.
    Truncated {
        /// The first index removed.
        from: Index,
        /// The last index removed.
        last: Index,
    },
    /// A follower rejected an AppendEntries, and the leader backs up [L3].
    Mismatched {
        /// The follower.
        follower: ServerId,
        /// The index at which the logs do not match.
        prev: Index,
        /// The new `next_index`.
        next: Index,
    },
    /// A follower has lost entries that it acknowledged. A long-delayed rejection can look the
    /// same.
    LacksAcknowledged {
        /// The follower.
        follower: ServerId,
        /// The last entry that it acknowledged.
        last: Index,
    },
    /// A follower appears to lack entries that were fully replicated. The leader probes it.
    LacksFullyReplicated {
        /// The follower.
        follower: ServerId,
        /// The last entry that the leader has compacted.
        last: Index,
    },
    /// The commit index advanced.
    Committed {
        /// The new commit index.
        index: Index,
    },
    /// A snapshot taken by this server is durable, so the log can be compacted.
    SnapshotSaved {
        /// The snapshot.
        snapshot: SnapshotId,
        /// The length of its file.
        bytes: u64,
    },
    /// Started sending a snapshot (§7), because the follower's next entry is compacted or its disk
    /// is full.
    SendsSnapshot {
        /// The follower.
        follower: ServerId,
        /// The snapshot.
        snapshot: SnapshotId,
        /// The length of its file.
        bytes: u64,
    },
    /// A snapshot from the leader is durable and replaces the state.
    SnapshotInstalled {
        /// The snapshot.
        snapshot: SnapshotId,
        /// The length of its file.
        bytes: u64,
        /// The log matched and continues after the snapshot [IS6]. Otherwise it was discarded
        /// [IS7].
        suffix_kept: bool,
    },
    /// Started a leadership transfer.
    TransferStarted {
        /// The intended leader.
        successor: ServerId,
    },
    /// A leadership transfer timed out, and the leader stays.
    TransferFailed {
        /// The intended leader.
        successor: ServerId,
    },
    /// Added a learner.
    Joins {
        /// The learner.
        server: ServerId,
    },
    /// The membership in the log has changed.
    MembershipChanged {
        /// The voters from now on.
        members: Membership,
        /// The index at which it takes effect.
        index: Index,
    },
    /// Ignored a message from an unknown server: a non-member that has not connected.
    IgnoredStranger {
        /// The sender.
        from: ServerId,
    },
}

/// Why a leader steps down in its own term.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum StepDownReason {
    /// No majority has replied for an election timeout (check-quorum, diss. §6.2).
    NoMajority,
    /// Its disk has stalled while those of a majority have not.
    HungDisk,
    /// An operator requested it.
    Asked,
}

/// Why a vote request is rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum VoteRefusal {
    /// The voter has a live leader (§6; diss. §4.2.3).
    LeaderHeard,
    /// The candidate's log is behind (§5.4.1).
    LogBehind,
    /// The voter has voted for another candidate in this term.
    VotedForAnother,
    /// The voter already follows a leader in this term.
    TermHasLeader,
    /// The voter is waiting to be added to the cluster and has no entries yet.
    NotJoined,
}

impl fmt::Display for Event {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Event::BecameFollower { term } => write!(out, "becomes follower term={term}"),
            Event::FollowsLeader { term, leader } => {
                write!(out, "follows leader={leader} term={term}")
            }
            Event::LostLeader { leader } => write!(out, "lost the connection from leader={leader}"),
            Event::BecamePreCandidate { term } => write!(out, "asks for pre-votes term={term}"),
            Event::BecameCandidate { term, last } => {
                write!(out, "becomes candidate term={term} last={last}")
            }
            Event::BecameLeader { term, noop } => {
                write!(out, "becomes leader term={term} noop={noop}")
            }
            Event::SteppedDown { term, reason } => {
                write!(out, "steps down term={term} reason=\"{reason}\"")
            }
            Event::Voted { term, candidate } => write!(out, "votes for={candidate} term={term}"),
            Event::RefusedVote { term, candidate, reason } => {
                write!(out, "refuses vote to={candidate} term={term} reason=\"{reason}\"")
            }
            Event::Truncated { from, last } => write!(out, "truncates from={from} to={last}"),
            Event::Mismatched { follower, prev, next } => {
                write!(out, "backs up follower={follower} mismatch={prev} next={next}")
            }
            Event::LacksAcknowledged { follower, last } => write!(
                out,
                "follower={follower} lacks entries up to index={last} that it had acknowledged: if \
                 it runs an old copy of its data, stop it and replace it"
            ),
            Event::LacksFullyReplicated { follower, last } => {
                write!(
                    out,
                    "follower={follower} has lost fully replicated entries up to index={last}"
                )
            }
            Event::Committed { index } => write!(out, "commits index={index}"),
            Event::SnapshotSaved { snapshot, bytes } => {
                write!(out, "saved snapshot={snapshot} bytes={bytes}")
            }
            Event::SendsSnapshot { follower, snapshot, bytes } => {
                write!(out, "sends snapshot={snapshot} to={follower} bytes={bytes}")
            }
            Event::SnapshotInstalled { snapshot, bytes, suffix_kept } => {
                write!(out, "installed snapshot={snapshot} bytes={bytes} suffix_kept={suffix_kept}")
            }
            Event::TransferStarted { successor } => {
                write!(out, "transfers leadership to={successor}")
            }
            Event::TransferFailed { successor } => {
                write!(out, "still leads: transfer to={successor} timed out")
            }
            Event::Joins { server } => write!(out, "adds learner server={server}"),
            Event::MembershipChanged { members, index } => {
                write!(out, "the members are {members} index={index}")
            }
            Event::IgnoredStranger { from } => {
                write!(out, "ignores a message from={from}, not a member")
            }
        }
    }
}

impl fmt::Display for StepDownReason {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(match self {
            StepDownReason::NoMajority => "no majority answers",
            StepDownReason::HungDisk => "own disk hangs",
            StepDownReason::Asked => "its operator asked",
        })
    }
}

impl fmt::Display for VoteRefusal {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(match self {
            VoteRefusal::LeaderHeard => "the leader is live",
            VoteRefusal::LogBehind => "its log is behind",
            VoteRefusal::VotedForAnother => "voted for another",
            VoteRefusal::TermHasLeader => "this term has a leader",
            VoteRefusal::NotJoined => "has not joined yet",
        })
    }
}
