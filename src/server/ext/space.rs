//! What a server does when its own disk, or a peer's, fills up.
//!
//! The driver reports disk usage through [`Server::set_free_space`] and [`Server::set_space`].
//! The core then appends and writes only what fits. The gateway refuses writes when the leader is
//! full, or when no majority has space to acknowledge them. If a majority does have space, a full
//! leader transfers leadership to one of those servers.
//!
//! **A disconnected server counts as full** when writes are admitted. Suppose that of three
//! servers, one is down and one is low on space. If the first counted as having space, the third
//! would accept writes that can commit only with the second. They would use up the space kept for
//! deletions, and every deletion would wait behind them.
//!
//! A leadership transfer, however, needs a connection only to the successor. The successor may
//! reach servers that the leader cannot. If it does not, it refuses the same writes.

use super::Server;
use crate::gateway::{Level, Space};
use crate::raft::types::ServerId;

/// The number of election timeouts between attempts to transfer leadership. In between, the leader
/// accepts writes that do not grow the store.
const TRANSFER_BACKOFF_TIMEOUTS: u32 = 4;

impl Server {
    /// See [`crate::raft::Raft::set_free_space`].
    pub fn set_free_space(&mut self, bytes: u64) {
        self.raft.set_free_space(bytes);
        self.relay();
    }

    /// Reports this server's disk usage. Peers are notified when its level changes.
    pub fn set_space(&mut self, space: Space) {
        let peers: Vec<ServerId> = self.raft.peers().collect();
        self.gateway.set_space(space, peers);
        self.relay();
    }

    /// Reports how many more bytes the journal can get, which decides on large writes.
    pub(crate) fn set_disk_headroom(&mut self, space: Space, bytes: u64) {
        self.gateway.set_disk_headroom(space, bytes);
    }

    /// This server's disk usage.
    pub fn space(&self) -> Space {
        self.gateway.space_of(self.raft.id())
    }

    /// Decides which server, if any, the gateway names when it refuses writes for lack of space.
    pub(super) fn observe_space(&mut self) {
        if self.gateway.all_have_space() || self.raft.membership().is_unknown() {
            return;
        }
        let of_majority = self.raft.membership().majority_value(|server| self.level(server));
        // Name only a server that has reported a lack of space, not one that is just disconnected.
        let reported = |server| self.gateway.space_of(server).level;
        let leader = self.raft.leader().filter(|&leader| reported(leader) <= of_majority);
        let servers = self.raft.membership().servers();
        let fullest =
            || servers.filter(|&it| reported(it) >= of_majority).min_by_key(|&it| reported(it));
        let full = leader.or_else(fullest).filter(|&server| reported(server) < Level::Ample);
        self.gateway.set_full_server(full);
    }

    /// Whether a majority has space for more than terms and votes.
    pub(super) fn majority_can_write(&self) -> bool {
        let can_write = |server| self.level(server) > Level::None;
        self.gateway.all_have_space() || self.raft.membership().has_majority(can_write)
    }

    /// A server's level for admitting writes. A disconnected server counts as full.
    fn level(&self, server: ServerId) -> Level {
        let is_reachable = server == self.raft.id() || self.raft.is_connected(server);
        if is_reachable { self.gateway.space_of(server).level } else { Level::None }
    }

    /// Whether a follower that reports this level cannot store the next entry. At `Level::Low` that
    /// is assumed only if it has acknowledged nothing since its previous report.
    pub(super) fn is_stuck(&mut self, follower: ServerId, level: Level) -> bool {
        let status = self.raft.status();
        let match_index = status.peers.iter().find(|it| it.id == follower).map(|it| it.match_index);
        let is_stalled =
            self.match_at_space_report.insert(follower, match_index) == Some(match_index);
        match level {
            Level::None => true,
            Level::Low => is_stalled,
            Level::Ample => false,
        }
    }

    /// Transfers leadership from a full leader to an up-to-date voter that has space.
    pub(super) fn transfer_leadership_if_full(&mut self) {
        self.transfer_backoff_ticks = self.transfer_backoff_ticks.saturating_sub(1);
        let is_full = self.space().level < Level::Ample && self.raft.is_leader();
        if !is_full || self.transfer_backoff_ticks > 0 {
            return;
        }
        let has_space = |server| self.gateway.space_of(server).level == Level::Ample;
        if self.raft.is_transferring_leadership() || !self.raft.membership().has_majority(has_space)
        {
            return;
        }
        let status = self.raft.status();
        let ready = status.peers.iter().filter(|peer| {
            self.raft.membership().contains(peer.id)
                && self.level(peer.id) == Level::Ample
                && peer.match_index >= status.commit_index
        });
        let Some(successor) = ready.max_by_key(|peer| peer.match_index).map(|peer| peer.id) else {
            return;
        };
        self.transfer_backoff_ticks =
            TRANSFER_BACKOFF_TIMEOUTS * self.raft.options().election_max_ticks;
        // Fails if the successor has not responded recently. The next attempt follows the backoff.
        let _ = self.raft.transfer_leadership(Some(successor));
    }
}
