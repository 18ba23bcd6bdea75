//! The hash by which servers compare their states.

use super::cluster::since;
use super::digest::{Digest, Kind, Sum};
use super::machine::StateMachine;

impl StateMachine {
    /// A hash of the state, for comparing servers at the same `applied_index`. It is maintained
    /// incrementally and cheap to read. It does not resist deliberate collisions.
    pub fn state_hash(&self) -> u64 {
        let data = self.channels().add_to_hash(self.databases.hash());
        let digest = Digest::of(Kind::State).number(self.applied_index).number(data);
        let digest = digest.number(self.once.hash()).number(self.sessions.hash());
        let digest = self.scripts().state_hash().map_or(digest, |hash| digest.number(hash));
        if self.cluster.version() < since::CONTROL_ENTRIES {
            return digest.value();
        }
        let digest = digest.number(self.cluster.hash()).number(self.users.hash());
        digest.number(self.cluster.roster().hash()).value()
    }

    /// Recomputes [`state_hash`](Self::state_hash) from every byte of the state, for tests and to
    /// detect memory corruption. Takes time proportional to the size of the state.
    pub fn recomputed_hash(&self) -> u64 {
        let pairs: Vec<Sum> = self.databases().map(|(_, store)| store.recomputed_sum()).collect();
        self.hash_with(&pairs)
    }

    /// Recomputes the hash, given the sum of the hashes of the pairs in each database.
    pub(super) fn hash_with(&self, pairs: &[Sum]) -> u64 {
        let mut copy = self.clone();
        copy.databases.recompute_sums(pairs);
        copy.once.recompute_sums();
        copy.sessions.recompute_sums();
        copy.users.recompute_sums();
        copy.state_hash()
    }

    /// Simulates a bit flip: the state no longer matches its hash.
    #[cfg(test)]
    pub fn damage(&mut self) {
        self.databases.first_mut().damage();
    }
}
