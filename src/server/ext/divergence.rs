//! Detects a state machine that has diverged from the others.
//!
//! Raft assumes that equal logs produce equal states. A flipped bit in memory, or a command that
//! two versions execute differently, breaks that silently and permanently. So every server hashes
//! its state after the first entry of each tenth of a second of log time, and after each change
//! to the users. It sends the hash to its peers, and compares theirs with its own.
//!
//! A server that disagrees with a *majority* stops, even if it is the leader. A disagreement
//! without a majority does not show which server is wrong, so both only report it.
//!
//! This is a check and not part of the protocol: a lost hash is simply not compared.

use std::collections::BTreeMap;

use crate::raft::quorum::Membership;
use crate::raft::types::{Index, ServerId};
use crate::server::Server;

/// The number of indexes for which hashes are kept. Servers are normally closer together than this.
const INDEXES_MAX: usize = 64;

/// The hash of the state machine's state at an index.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StateHash {
    /// The index of the last entry applied.
    pub index: Index,
    /// The hash of the state.
    pub hash: u64,
}

/// A mismatch between state hashes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Difference {
    /// A majority agrees on a different state, so ours is wrong.
    Ours {
        /// The index, and our hash.
        at: StateHash,
        /// The majority's hash.
        theirs: u64,
    },
    /// A peer's state differs from ours, and neither has a majority.
    Theirs {
        /// The peer.
        server: ServerId,
        /// The index, and our hash.
        at: StateHash,
        /// The peer's hash.
        theirs: u64,
    },
}

/// The recent state hashes of all servers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Divergence {
    /// The recent hashes by index and server, including our own.
    known: BTreeMap<Index, BTreeMap<ServerId, u64>>,
    /// The highest index of any hash of each server, including this one.
    last_indexes: BTreeMap<ServerId, Index>,
    /// Our latest hash, which is still to be sent to the peers in `unsent`.
    newest: Option<StateHash>,
    unsent: Vec<ServerId>,
    pub(in crate::server) found: Option<Difference>,
}

impl Divergence {
    /// Records the hash of our own state. `id` is this server.
    pub fn record_own(&mut self, id: ServerId, state: StateHash, membership: &Membership) {
        self.announce(id, state, membership);
        self.record(id, id, state, membership);
    }

    /// Queues the hash of our own state for the peers, unless they have been sent a later one.
    pub(super) fn announce(&mut self, id: ServerId, state: StateHash, membership: &Membership) {
        if self.newest.is_none_or(|newest| newest.index <= state.index) {
            self.newest = Some(state);
            self.unsent = membership.peers_of(id).collect();
        }
    }

    /// Queues our latest hash for these servers too. Read replicas compare theirs with the voters'.
    fn announce_to(&mut self, servers: Vec<ServerId>) {
        self.unsent.retain(|server| !servers.contains(server));
        self.unsent.extend(servers);
    }

    /// Records the hash of the state of peer `from`. `id` is this server.
    pub fn record_peer(
        &mut self,
        id: ServerId,
        from: ServerId,
        state: StateHash,
        all: &Membership,
    ) {
        self.record(id, from, state, all);
    }

    /// Whether `take_for(peer)` would return anything.
    pub fn has_for(&self, peer: ServerId) -> bool {
        self.unsent.contains(&peer)
    }

    /// Our latest hash, unless it has already been sent to this peer.
    pub fn take_for(&mut self, peer: ServerId) -> Option<StateHash> {
        let at = self.unsent.iter().position(|unsent| *unsent == peer)?;
        self.unsent.swap_remove(at);
        self.newest
    }

    /// An index that `server` is known to have applied.
    pub(in crate::server) fn last_index_of(&self, server: ServerId) -> Index {
        self.last_indexes.get(&server).copied().unwrap_or(Index::ZERO)
    }

    /// The mismatch found since the last call, if any.
    pub fn take_found(&mut self) -> Option<Difference> {
        self.found.take()
    }

    /// Whether `take_found` would return anything.
    pub fn has_found(&self) -> bool {
        self.found.is_some()
    }

    fn record(&mut self, id: ServerId, from: ServerId, state: StateHash, membership: &Membership) {
        let StateHash { index, hash } = state;
        self.last_indexes.insert(from, self.last_index_of(from).max(index));
        self.known.entry(index).or_default().insert(from, hash);
        while self.known.len() > INDEXES_MAX {
            self.known.pop_first();
        }
        let Some(at_index) = self.known.get(&index) else { return };
        let Some(&ours) = at_index.get(&id) else { return };
        let Some((&server, &theirs)) = at_index.iter().find(|(_, hash)| **hash != ours) else {
            return;
        };
        let at = StateHash { index, hash: ours };
        let agree =
            |hash: u64| membership.has_majority(|server| at_index.get(&server) == Some(&hash));
        if let Some(theirs) = at_index.values().copied().find(|hash| *hash != ours && agree(*hash))
        {
            self.found = Some(Difference::Ours { at, theirs });
        } else if !agree(ours) && self.found.is_none() {
            self.found = Some(Difference::Theirs { server, at, theirs });
        }
    }
}

impl Server {
    /// Must follow each new hash of this server's state.
    pub(in crate::server) fn announce_to_read_replicas(&mut self) {
        if self.raft.membership().contains(self.raft.id()) {
            let replicas = self.read_replicas().collect();
            self.divergence.announce_to(replicas);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ALL: [ServerId; 3] = [ServerId(1), ServerId(2), ServerId(3)];

    fn state(index: u64, hash: u64) -> StateHash {
        StateHash { index: Index(index), hash }
    }

    #[test]
    fn only_the_server_that_differs_from_a_majority_is_wrong() {
        let all = Membership::new(ALL);
        let mut right = Divergence::default();
        let mut wrong = Divergence::default();
        right.record_own(ALL[0], state(256, 7), &all);
        right.record_peer(ALL[0], ALL[1], state(256, 7), &all);
        right.record_peer(ALL[0], ALL[2], state(256, 9), &all);
        assert_eq!(right.take_found(), None, "a majority agrees with us");
        wrong.record_peer(ALL[2], ALL[0], state(256, 7), &all);
        wrong.record_peer(ALL[2], ALL[1], state(256, 7), &all);
        assert_eq!(wrong.take_found(), None, "we have not reached that index");
        wrong.record_own(ALL[2], state(256, 9), &all);
        let found = wrong.take_found();
        assert_eq!(found, Some(Difference::Ours { at: state(256, 9), theirs: 7 }));
    }

    #[test]
    fn a_mismatch_without_a_majority_blames_no_server() {
        let all = Membership::new(ALL);
        let mut one = Divergence::default();
        one.record_own(ALL[0], state(256, 7), &all);
        one.record_peer(ALL[0], ALL[1], state(256, 9), &all);
        let found = one.take_found();
        let expected = Difference::Theirs { server: ALL[1], at: state(256, 7), theirs: 9 };
        assert_eq!(found, Some(expected));
        one.record_peer(ALL[0], ALL[2], state(256, 9), &all);
        assert_eq!(one.take_found(), Some(Difference::Ours { at: state(256, 7), theirs: 9 }));
    }

    #[test]
    fn the_latest_hash_is_sent_once_and_old_ones_are_dropped() {
        let all = Membership::new(ALL);
        let mut one = Divergence::default();
        for number in 1..=1000 {
            one.record_own(ALL[0], state(number, number), &all);
        }
        assert_eq!(one.known.len(), INDEXES_MAX);
        assert!(one.has_for(ALL[1]) && !one.has_for(ALL[0]));
        assert_eq!(one.take_for(ALL[1]), Some(state(1000, 1000)));
        assert_eq!(one.take_for(ALL[1]), None);
        assert!(one.has_for(ALL[2]));
    }
}
