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

use std::collections::BTreeMap;

use crate::raft::Raft;
use crate::raft::types::{Index, ServerId};
use crate::server::Server;
use crate::server::gateway::{Gateway, Level, Space};

/// The number of election timeouts between attempts to transfer leadership. In between, the leader
/// accepts writes that do not grow the store.
const TRANSFER_BACKOFF_TIMEOUTS: u32 = 4;

impl Server {
    /// Reports this server's disk usage. Peers are notified when its level changes.
    pub fn set_space(&mut self, space: Space) {
        let peers: Vec<ServerId> = self.raft.peers().collect();
        self.gateway.set_space(space, peers);
        self.is_upkeep_due = true;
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
    pub(in crate::server) fn observe_space(&mut self) {
        if self.gateway.all_have_space() || self.raft.membership().is_unknown() {
            return;
        }
        let of_majority = self
            .raft
            .membership()
            .majority_value(|server| level(&self.raft, &self.gateway, server));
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
    pub(in crate::server) fn majority_can_write(&self) -> bool {
        let can_write = |server| level(&self.raft, &self.gateway, server) > Level::None;
        self.gateway.all_have_space() || self.raft.membership().has_majority(can_write)
    }

    /// Handles a peer's report of its disk usage.
    pub(in crate::server) fn handle_space(&mut self, from: ServerId, space: Space) {
        self.gateway.handle_space(from, space);
        self.is_upkeep_due = true;
        if self.space.is_stuck(&self.raft, from, space.level) {
            self.raft.follower_out_of_space(from, self.store.snapshot_bytes());
        }
    }
}

/// A server's level for admitting writes. A disconnected server counts as full.
fn level(raft: &Raft, gateway: &Gateway, server: ServerId) -> Level {
    let is_reachable = server == raft.id() || raft.is_connected(server);
    if is_reachable { gateway.space_of(server).level } else { Level::None }
}

/// What a leader remembers about full disks. The gateway has the servers' reports.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(in crate::server) struct FullDisks {
    /// Each follower's match index at the time of its last disk usage report.
    match_at_report: BTreeMap<ServerId, Option<Index>>,
    /// Ticks until a full leader may try again to transfer leadership.
    transfer_backoff_ticks: u32,
}

impl FullDisks {
    /// Whether a follower that reports this level cannot store the next entry. At `Level::Low` that
    /// is assumed only if it has acknowledged nothing since its previous report.
    fn is_stuck(&mut self, raft: &Raft, follower: ServerId, level: Level) -> bool {
        let status = raft.status();
        let match_index = status.peers.iter().find(|it| it.id == follower).map(|it| it.match_index);
        let is_stalled = self.match_at_report.insert(follower, match_index) == Some(match_index);
        match level {
            Level::None => true,
            Level::Low => is_stalled,
            Level::Ample => false,
        }
    }

    /// Transfers leadership from a full leader to an up-to-date voter that has space.
    pub(super) fn transfer_leadership_if_full(&mut self, raft: &mut Raft, gateway: &Gateway) {
        self.transfer_backoff_ticks = self.transfer_backoff_ticks.saturating_sub(1);
        let has_space = |server| gateway.space_of(server).level == Level::Ample;
        if has_space(raft.id()) || !raft.is_leader() || self.transfer_backoff_ticks > 0 {
            return;
        }
        if raft.is_transferring_leadership() || !raft.membership().has_majority(has_space) {
            return;
        }
        let status = raft.status();
        let ready = status.peers.iter().filter(|peer| {
            raft.membership().contains(peer.id)
                && level(raft, gateway, peer.id) == Level::Ample
                && peer.match_index >= status.commit_index
        });
        let Some(successor) = ready.max_by_key(|peer| peer.match_index).map(|peer| peer.id) else {
            return;
        };
        self.transfer_backoff_ticks = TRANSFER_BACKOFF_TIMEOUTS * raft.options().election_max_ticks;
        // Fails if the successor has not responded recently. The next attempt follows the backoff.
        let _ = raft.transfer_leadership(Some(successor));
    }
}
