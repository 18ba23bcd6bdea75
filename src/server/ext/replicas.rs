//! What a server knows about the other copies of a committed entry.

use crate::raft::types::{Index, ServerId};
use crate::server::Server;

impl Server {
    /// How many other voters are known to hold the entry at `index`, which must be committed. With
    /// `on_disk`, only those count that are known to have synced it.
    ///
    /// A majority has synced it, or it would not be committed (§5.3). Beyond that, a leader has its
    /// match indexes, and every server the state hashes that its peers send after applying.
    pub(crate) fn known_replicas(&self, index: Index, on_disk: bool) -> usize {
        let membership = self.raft.membership();
        let status = self.raft.status();
        let has_synced =
            |peer: ServerId| status.peers.iter().any(|it| it.id == peer && it.match_index >= index);
        let has_applied = |peer| !on_disk && self.divergence.last_index_of(peer) >= index;
        let peers = membership.peers_of(self.raft.id());
        let observed = peers.filter(|&peer| has_synced(peer) || has_applied(peer)).count();
        // Until a new membership is committed, the majority may be that of one server fewer.
        let is_changing = self.raft.log().membership_index() > self.raft.commit_index();
        let voters = membership.servers().count().saturating_sub(is_changing.into());
        observed.max(voters / 2)
    }
}
