//! Hints from the transport: connections that open, close or are slow.
//!
//! The paper assumes only that messages can be lost, and recovers by timeouts. Connections reveal
//! more, and sooner. A closed connection suggests that the peer has died (`fast_failover`), a
//! replaced one that messages were lost, and a partly received message that its sender is alive.
//!
//! A server accepts messages from every connected peer, member or not (diss. §4.1). If its log is
//! behind, it may have to vote for a server that it does not yet know to be a member.

use crate::raft::progress::{Mode, Progress};
use crate::raft::types::{Index, ServerId};
use crate::raft::{ConnectionId, Raft, Role};

impl Raft {
    /// All servers for which there can be messages: the other members, peers that have connected,
    /// and the learner.
    pub fn peers(&self) -> impl Iterator<Item = ServerId> + '_ {
        let members = self.log.membership();
        let others = self.connections.keys().copied().filter(|peer| !members.contains(*peer));
        let learner = self.learner().filter(|learner| !self.connections.contains_key(learner));
        members.peers_of(self.id).chain(others).chain(learner)
    }

    /// Whether messages from `server` are accepted: it is a member or has connected.
    pub fn knows(&self, server: ServerId) -> bool {
        self.log.membership().contains(server) || self.connections.contains_key(&server)
    }

    /// Whether `peer` has an open connection to this server.
    pub fn is_connected(&self, peer: ServerId) -> bool {
        self.connections.get(&peer).is_some_and(Option::is_some)
    }

    /// Reports a new inbound connection from `peer`.
    pub fn connected(&mut self, peer: ServerId, connection: ConnectionId) {
        let newest = self.connections.entry(peer).or_default();
        *newest = Some(connection).max(*newest);
    }

    /// Reports that an inbound connection has closed. Only the newest one matters, because the end
    /// of an old connection can be noticed long after it was replaced.
    pub fn disconnected(&mut self, peer: ServerId, connection: ConnectionId) {
        // Mutant: `late-close-counts`
        if self.connections.get(&peer) == Some(&Some(connection)) {
            self.connections.insert(peer, None);
            self.fail_over_if_leader(peer);
        }
    }

    /// Forgets that these peers have ever connected, unless they are still connected. Otherwise
    /// every server that was replaced would stay among the `peers`.
    pub(crate) fn forget_peers(&mut self, is_gone: impl Fn(ServerId) -> bool) {
        self.connections.retain(|peer, open| open.is_some() || !is_gone(*peer));
    }

    /// Reports that part of a long message from `peer` has arrived. This stands in for the
    /// heartbeats that are queued behind that message. Call it once per heartbeat interval.
    ///
    /// On a slow link, one entry can take longer than an election timeout. Without this call the
    /// leader would be deposed, and so would each successor that has to send the same entry. The
    /// cost is that a dead leader counts as live while its operating system drains the socket.
    pub fn part_arrived(&mut self, peer: ServerId) {
        if let Some(progress) = self.progress_mut(peer) {
            progress.heard_ago_ticks = 0;
        } else if matches!(&self.role, Role::Follower(follower) if follower.leader == Some(peer)) {
            self.follow(peer);
            self.pending_append_reply(peer);
        }
    }

    /// Reports that the outbound connection to `peer` was replaced. Whatever was sent on the old
    /// one may be lost, so it is sent again.
    pub fn link_renewed(&mut self, peer: ServerId) {
        match &mut self.role {
            Role::Leader(leader) => {
                if let Some(progress) = leader.progress.get_mut(&peer) {
                    progress.resume_after_reconnect();
                }
                self.send_snapshots_where_needed();
            }
            Role::Candidate(candidate) => candidate.requests.resend(peer),
            Role::PreCandidate(candidate) => candidate.requests.resend(peer),
            Role::Follower(follower) if follower.leader == Some(peer) => {
                // The last acknowledgement may be lost, and the leader may be waiting for it.
                self.acked_index = Index::ZERO;
            }
            Role::Follower(_) => {}
        }
    }
}

impl Progress {
    /// An unanswered probe is repeated at the same index. Going back to `match_index`, which may
    /// still be 0, would send the follower the whole log.
    fn resume_after_reconnect(&mut self) {
        match &mut self.mode {
            Mode::Probe { .. } => self.probe(self.next_index),
            Mode::Stream => self.probe(self.match_index.next()),
            Mode::Snapshot(transfer) => transfer.rewind(),
        }
    }
}
