//! Read-only access to the core's state.

use std::hash::{Hash, Hasher};

use crate::raft::durability::Durable;
use crate::raft::log::Log;
use crate::raft::progress::{Mode, Progress};
use crate::raft::quorum::Membership;
use crate::raft::types::{HardState, Index, ServerId, SnapshotId, Term};
use crate::raft::{Options, Raft, Role, Snapshots};

/// A summary of a server's state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Status {
    /// The server.
    pub id: ServerId,
    /// Its current term.
    pub term: Term,
    /// Its role.
    pub role: RoleName,
    /// The leader of that term, if known.
    pub leader: Option<ServerId>,
    /// Its vote in this term.
    pub voted_for: Option<ServerId>,
    /// The highest entry known to be committed.
    pub commit_index: Index,
    /// The highest entry passed to the state machine.
    pub last_applied: Index,
    /// The last entry in its log.
    pub last_index: Index,
    /// The last entry on its disk.
    pub durable_index: Index,
    /// The first index that has not been compacted.
    pub first_index: Index,
    /// Its newest snapshot.
    pub snapshot: SnapshotId,
    /// The length of that snapshot's file.
    pub snapshot_bytes: u64,
    /// The stored and total bytes of a snapshot that it is receiving.
    pub receiving: Option<(u64, u64)>,
    /// Whether the entry at its commit index is from the current term. Only then does a leader know
    /// of all committed entries.
    pub committed_in_term: bool,
    /// On a follower, ticks since the leader's last message; `None` if there was none or its
    /// connection closed.
    pub leader_heard_ago_ticks: Option<u32>,
    /// On a leader, its view of the followers.
    pub peers: Vec<PeerStatus>,
}

/// A role without its state.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum RoleName {
    /// See [`Role::Follower`].
    Follower,
    /// See [`Role::PreCandidate`].
    PreCandidate,
    /// See [`Role::Candidate`].
    Candidate,
    /// See [`Role::Leader`].
    Leader,
}

impl RoleName {
    /// The role in lower case, such as `pre-candidate`.
    pub fn as_str(self) -> &'static str {
        match self {
            RoleName::Follower => "follower",
            RoleName::PreCandidate => "pre-candidate",
            RoleName::Candidate => "candidate",
            RoleName::Leader => "leader",
        }
    }
}

/// A leader's view of one follower.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PeerStatus {
    /// The follower.
    pub id: ServerId,
    /// The highest entry known to match and to be on the follower's disk.
    pub match_index: Index,
    /// The next entry to send.
    pub next_index: Index,
    /// Ticks since the last contact, which is its last reply.
    pub heard_ago_ticks: u32,
    /// Whether it is being sent entries, as opposed to probes or a snapshot.
    pub streaming: bool,
    /// The stored and total bytes of a snapshot that it is being sent.
    pub snapshot: Option<(u64, u64)>,
}

impl PeerStatus {
    fn new(id: ServerId, progress: &Progress) -> PeerStatus {
        PeerStatus {
            id,
            match_index: progress.match_index,
            next_index: progress.next_index,
            heard_ago_ticks: progress.heard_ago_ticks,
            streaming: progress.mode == Mode::Stream,
            snapshot: match progress.mode {
                Mode::Snapshot(transfer) => Some((transfer.stored_bytes, transfer.total_bytes)),
                _ => None,
            },
        }
    }
}

impl Raft {
    /// This server's id.
    pub fn id(&self) -> ServerId {
        self.id
    }

    /// The latest term this server has seen.
    pub fn current_term(&self) -> Term {
        self.current_term
    }

    /// The term and vote in memory, which may not be on disk yet.
    pub fn hard_state(&self) -> HardState {
        HardState { current_term: self.current_term, voted_for: self.voted_for }
    }

    /// The leader of the current term, if known.
    pub fn leader(&self) -> Option<ServerId> {
        match &self.role {
            Role::Leader(_) => Some(self.id),
            Role::Follower(follower) => follower.leader,
            Role::PreCandidate(_) | Role::Candidate(_) => None,
        }
    }

    /// Whether this server is the leader of its term.
    pub fn is_leader(&self) -> bool {
        matches!(self.role, Role::Leader(_))
    }

    /// The current voters.
    pub fn membership(&self) -> &Membership {
        self.log.membership()
    }

    /// The timeouts and limits.
    pub fn options(&self) -> &Options {
        &self.options
    }

    /// The role and its state.
    pub fn role(&self) -> &Role {
        &self.role
    }

    /// The election timer's elapsed ticks, and its timeout. It does not run on a leader.
    pub fn election_timer_ticks(&self) -> (u32, u32) {
        (self.timer.elapsed_ticks, self.timer.timeout_ticks)
    }

    /// The log in memory.
    pub fn log(&self) -> &Log {
        &self.log
    }

    /// The state of this server's snapshots.
    pub fn snapshots(&self) -> &Snapshots {
        &self.snapshots
    }

    /// How much of the state is on disk.
    pub fn durable(&self) -> &Durable {
        &self.durable
    }

    /// The highest commit index that this server has learned of. It can be beyond the log's end.
    pub fn leader_commit(&self) -> Index {
        self.leader_commit.max(self.commit_index)
    }

    /// The highest entry known to be committed.
    pub fn commit_index(&self) -> Index {
        self.commit_index
    }

    /// The highest entry passed to the state machine.
    pub fn last_applied(&self) -> Index {
        self.last_applied
    }

    /// The index up to which the log is known to match that of this term's leader.
    pub fn verified_index(&self) -> Index {
        self.verified_index
    }

    /// On a leader, `matchIndex[]`. Otherwise nothing.
    pub(crate) fn match_indexes(&self) -> impl Iterator<Item = (ServerId, Index)> {
        let leader = if let Role::Leader(leader) = &self.role { Some(leader) } else { None };
        leader.into_iter().flat_map(|it| &it.progress).map(|(id, it)| (*id, it.match_index))
    }

    /// A summary of this server's state.
    pub fn status(&self) -> Status {
        Status {
            id: self.id,
            term: self.current_term,
            role: self.role.name(),
            leader: self.leader(),
            voted_for: self.voted_for,
            commit_index: self.commit_index,
            last_applied: self.last_applied,
            last_index: self.log.last_index(),
            durable_index: self.durable.index(),
            first_index: self.log.base().index.next(),
            snapshot: self.snapshots.newest(),
            snapshot_bytes: self.snapshots.newest_bytes(),
            receiving: self.snapshots.incoming().map(|(_, stored, total)| (stored, total)),
            committed_in_term: self.log.term_at(self.commit_index) == Some(self.current_term),
            leader_heard_ago_ticks: match &self.role {
                Role::Follower(follower) => follower.heard_ago_ticks,
                _ => None,
            },
            peers: match &self.role {
                Role::Leader(leader) => {
                    leader.progress.iter().map(|(&id, it)| PeerStatus::new(id, it)).collect()
                }
                _ => Vec::new(),
            },
        }
    }

    /// Hashes only the state that determines this server's messages, so that a model checker can
    /// recognize equivalent states. Timers, the RNG, observers' state, and the ids of writes and
    /// connections are left out.
    pub fn hash_protocol_state(&self, hasher: &mut impl Hasher) {
        (self.id, self.hard_state(), &self.log).hash(hasher);
        (self.commit_index, self.last_applied, &self.role).hash(hasher);
        self.durable.protocol_state().hash(hasher);
        self.snapshots.hash(hasher);
        (self.verified_index, self.acked_index, &self.pending_replies).hash(hasher);
        (&self.local_reads, &self.remote_reads).hash(hasher);
    }
}

impl Role {
    /// The role without its state.
    pub fn name(&self) -> RoleName {
        match self {
            Role::Follower(_) => RoleName::Follower,
            Role::PreCandidate(_) => RoleName::PreCandidate,
            Role::Candidate(_) => RoleName::Candidate,
            Role::Leader(_) => RoleName::Leader,
        }
    }
}
