//! What remains of evicted ONCE clients: a fingerprint of the name, and the last sequence number.
//!
//! Without this, a retry of an evicted client's first command would look like a new client, and the
//! client's whole sequence could execute again. Bounded memory cannot tell every past name from
//! every new one, but at 16 bytes a client it can do so for millions of evictions.
//!
//! Clients are kept in *generations*. The newest is a map. When it is full it becomes a sorted
//! array, which has no overhead per client and is shared with snapshots, and the oldest is dropped.
//!
//! Two names have the same fingerprint with a probability of 2^-64. A new client with the
//! fingerprint of an evicted one gets UNKNOWN, and has to choose another name.

use std::collections::VecDeque;
use std::sync::Arc;

use imbl::OrdMap;

use crate::config::limits::{ONCE_GENERATION_CLIENTS, ONCE_GENERATIONS_MAX};
use crate::kv::digest::{Digest, Kind, Sum, mix};
use crate::kv::validate::{Validation, ensure};

/// At most `COUNT` full generations of `SIZE` clients, and one that is filling up.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(in crate::kv) struct EvictedClients<
    const SIZE: usize = ONCE_GENERATION_CLIENTS,
    const COUNT: usize = ONCE_GENERATIONS_MAX,
> {
    /// Oldest first.
    full: VecDeque<Generation>,
    /// The last sequence number by fingerprint.
    newest: OrdMap<u64, u64>,
    /// Sum of the hashes of the clients in `newest`.
    newest_sum: Sum,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Generation {
    /// Fingerprints in ascending order, each with its last sequence number.
    clients: Arc<[(u64, u64)]>,
    sum: Sum,
}

/// Not a `Digest`, whose steps mix so little that similar names collide far more often.
fn fingerprint(name: &[u8]) -> u64 {
    let word = |bytes: &[u8]| bytes.iter().rfold(0, |word, byte| word << 8 | u64::from(*byte));
    name.chunks(8).fold(mix(name.len() as u64), |hash, bytes| mix(hash ^ word(bytes)))
}

fn client_hash(fingerprint: u64, last: u64) -> u64 {
    Digest::of(Kind::Client).number(fingerprint).number(last).value()
}

impl<const SIZE: usize, const COUNT: usize> EvictedClients<SIZE, COUNT> {
    /// The last sequence number that the client executed before its latest eviction.
    pub(super) fn last_sequence(&self, name: &[u8]) -> Option<u64> {
        let wanted = fingerprint(name);
        let search = |Generation { clients, .. }: &Generation| {
            let position = clients.binary_search_by_key(&wanted, |(fingerprint, _)| *fingerprint);
            position.ok().map(|position| clients[position].1)
        };
        self.newest.get(&wanted).copied().or_else(|| self.full.iter().rev().find_map(search))
    }

    /// Remembers a client until at least `SIZE * COUNT` more have been inserted.
    pub(super) fn insert(&mut self, name: &[u8], last: u64) {
        self.insert_fingerprint(fingerprint(name), last);
    }

    fn insert_fingerprint(&mut self, fingerprint: u64, last: u64) {
        if let Some(earlier) = self.newest.insert(fingerprint, last) {
            self.newest_sum.subtract(client_hash(fingerprint, earlier));
        }
        self.newest_sum.add(client_hash(fingerprint, last));
        if self.newest.len() == SIZE {
            let clients = std::mem::take(&mut self.newest).into_iter().collect();
            self.full.push_back(Generation { clients, sum: std::mem::take(&mut self.newest_sum) });
            self.keep_generations(COUNT);
        }
    }

    /// Drops all but the newest `count` full generations.
    pub(super) fn keep_generations(&mut self, count: usize) {
        self.full.drain(..self.full.len().saturating_sub(count));
    }

    /// The nodes of the map may be half empty.
    pub(super) fn memory_bytes(&self) -> usize {
        (self.full.len() * SIZE + 2 * self.newest.len()) * size_of::<(u64, u64)>()
    }

    /// Mixes the clients into `digest`. Without any, as at cluster version 1, it is unchanged.
    pub(super) fn mix_into(&self, digest: Digest) -> Digest {
        let newest = (!self.newest.is_empty()).then_some(self.newest_sum);
        let sums = self.full.iter().map(|generation| generation.sum).chain(newest);
        sums.fold(digest, |digest, sum| digest.number(sum.value()))
    }

    pub(super) fn recompute_sums(&mut self) {
        for Generation { clients, sum } in &mut self.full {
            *sum =
                clients.iter().map(|&(fingerprint, last)| client_hash(fingerprint, last)).collect();
        }
        let newest = self.newest.iter();
        self.newest_sum =
            newest.map(|(&fingerprint, &last)| client_hash(fingerprint, last)).collect();
    }

    /// Every fingerprint with its last sequence number, by generation, for a snapshot.
    pub(in crate::kv) fn iter(&self) -> impl Iterator<Item = (u64, u64)> {
        let full = self.full.iter().flat_map(|generation| generation.clients.iter().copied());
        full.chain(self.newest.iter().map(|(&fingerprint, &last)| (fingerprint, last)))
    }

    /// Validates and adds the next client of a snapshot.
    pub(in crate::kv) fn load(&mut self, fingerprint: u64, last: u64) -> Validation {
        let is_ascending = self.newest.get_max().is_none_or(|(before, _)| *before < fingerprint);
        ensure(is_ascending, "evicted clients are not in order")?;
        let fits = self.full.len() < COUNT || self.newest.len() + 1 < SIZE;
        ensure(fits, "too many evicted clients")?;
        self.insert_fingerprint(fingerprint, last);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    type Small = EvictedClients<4, 3>;

    #[test]
    fn a_client_is_remembered_for_the_stated_number_of_evictions_in_bounded_memory() {
        let mut evicted = Small::default();
        for number in 1..100_u64 {
            assert_eq!(evicted.last_sequence(&number.to_le_bytes()), None);
            evicted.insert(&number.to_le_bytes(), number);
            for earlier in number.saturating_sub(11).max(1)..=number {
                assert_eq!(evicted.last_sequence(&earlier.to_le_bytes()), Some(earlier));
            }
            assert!(evicted.iter().count() < 16);

            let mut loaded = Small::default();
            evicted.iter().try_for_each(|(name, last)| loaded.load(name, last)).expect("valid");
            loaded.recompute_sums();
            assert_eq!(loaded, evicted);
        }
    }

    #[test]
    fn similar_names_have_different_fingerprints() {
        let names = (0..32_768_u32).map(|number| {
            let [a, b, c] = [0, 5, 10]
                .map(|shift| b"0123456789abcdefghijklmnopqrstuv"[(number >> shift) as usize % 32]);
            [b"worker-", &[a][..], b":no", &[b], b"-of", &[c]].concat()
        });
        let fingerprints: std::collections::BTreeSet<u64> =
            names.map(|it| fingerprint(&it)).collect();
        assert_eq!(fingerprints.len(), 32_768);
    }

    #[test]
    fn the_latest_eviction_of_a_client_counts() {
        let mut evicted = Small::default();
        for last in 1..40_u64 {
            evicted.insert(b"ana", last);
            evicted.insert(&last.to_le_bytes(), 1);
            assert_eq!(evicted.last_sequence(b"ana"), Some(last));
            let mut recomputed = evicted.clone();
            recomputed.recompute_sums();
            assert_eq!(recomputed, evicted);
        }
    }

    #[test]
    fn a_snapshot_with_misplaced_or_surplus_clients_is_rejected() {
        let mut loaded = Small::default();
        (1..16).try_for_each(|fingerprint| loaded.load(fingerprint, 1)).expect("they fit");
        assert_eq!(loaded.load(15, 1), Err("evicted clients are not in order"));
        assert_eq!(loaded.load(16, 1), Err("too many evicted clients"));
    }
}
