//! How a server learns that it is not part of the cluster.
//!
//! The leader stops replicating to a server as soon as it appends the entry that removes it
//! (diss. §4.1), so that server's log never shows the removal. Instead, each member that knows the
//! removal to be committed keeps sending it a [`RemovalNotice`]. That also reaches a server that
//! was down at the time, and a learner whose addition was abandoned.
//!
//! A notice affects only what the server tells its clients. Its Raft core carries on, so a notice
//! that has become outdated cannot cost the cluster a vote, and the server can be added again.

use crate::config::naming;
use crate::raft::Raft;
use crate::raft::message::Message;
use crate::raft::types::{EntryId, ServerId, Term};
use crate::server::Server;

/// Tells a server that it is not a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RemovalNotice {
    /// A committed entry at which the receiver is not a voter.
    pub committed: EntryId,
}

/// Why a server serves no clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Exclusion {
    /// It has been removed from the cluster.
    Removed,
    /// It was initialized for a new cluster, but a cluster with the same id exists already.
    ClusterExists,
}

impl Exclusion {
    /// What has happened and what to do, for clients and the log.
    pub fn explanation(self) -> &'static str {
        match self {
            Exclusion::Removed => {
                "this server was removed from the cluster: use another server, and stop this one \
                 or add it again with RAFT ADD"
            }
            Exclusion::ClusterExists => {
                "this server was initialized for a new cluster, but the cluster exists already: \
                 empty its directory and start it with `serve --bootstrap`, or recreate it with \
                 `init --join` and an unused id, then RAFT ADD it"
            }
        }
    }
}

/// What a server has been told about its membership.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(in crate::server) struct ExclusionState {
    /// A member has sent a [`RemovalNotice`], and no leader has sent entries since.
    pub(in crate::server) has_removal_notice: bool,
    /// See [`Exclusion::ClusterExists`].
    pub(in crate::server) is_suspended: bool,
}

impl ExclusionState {
    /// A leader replicates only to members, so its messages supersede a notice.
    pub(in crate::server) fn observe(&mut self, message: &Message, raft: &Raft) {
        if self.has_removal_notice
            && matches!(message, Message::AppendEntries(_) | Message::InstallSnapshot(_))
            && message.term() >= raft.current_term()
        {
            self.has_removal_notice = false;
        }
    }
}

impl Server {
    /// Why this server must turn its clients away, if it must.
    pub fn exclusion(&self) -> Option<Exclusion> {
        if self.exclusion.is_suspended {
            return Some(Exclusion::ClusterExists);
        }
        self.is_removed().then_some(Exclusion::Removed)
    }

    /// Whether this server has learned of its removal, and no leader has contacted it since.
    pub fn is_removed(&self) -> bool {
        self.exclusion.has_removal_notice && !self.raft.is_leader()
    }

    /// While it is suspended, a server ignores its peers' messages, and so is part of no majority.
    /// See [`Exclusion::ClusterExists`].
    pub fn set_suspended(&mut self, is_suspended: bool) {
        self.exclusion.is_suspended = is_suspended;
    }

    /// The notice for `peer`, if it is not a member. Send it periodically; it may be lost.
    pub fn removal_notice(&self, peer: ServerId) -> Option<RemovalNotice> {
        let log = self.raft.log();
        let commit_index = self.raft.commit_index();
        // An uncommitted removal may still be overwritten.
        let committed = log.membership_at(commit_index);
        let is_member = committed.contains(peer)
            || log.membership().contains(peer)
            || self.raft.learner() == Some(peer)
            || self.roster().is_non_voter(peer.0)
            || self.may_be_unapplied_replica(peer);
        let is_known = !committed.is_unknown() && self.exclusion().is_none();
        (is_known && !is_member).then(|| RemovalNotice { committed: log.id_at(commit_index) })
    }

    /// Only the roster lists the read replicas, and it lags behind the commit index, for a long
    /// time after a restart.
    fn may_be_unapplied_replica(&self, peer: ServerId) -> bool {
        self.executed_index() < self.raft.commit_index()
            && self.roster().get(naming::place(peer.0)).is_none_or(|it| it.server < peer.0)
    }

    /// Processes a peer's [`removal_notice`](Self::removal_notice).
    pub fn step_removal_notice(&mut self, from: ServerId, notice: RemovalNotice) {
        let ours = self.raft.log().last();
        let theirs = notice.committed;
        // A sender that lags may not know yet that this server was added.
        let is_outdated = (ours.term, ours.index) > (theirs.term, theirs.index);
        // Only the leader knows its learner.
        let has_other_leader = self.raft.leader().is_some_and(|leader| leader != from);
        let awaits_first_add =
            self.raft.membership().is_unknown() && self.raft.current_term() == Term(0);
        self.exclusion.has_removal_notice |= !is_outdated && !has_other_leader && !awaits_first_add;
    }
}
