//! The hash index: finds the row of a key.

use std::hash::{BuildHasher, Hasher, RandomState};

use hashbrown::HashTable;

use super::rows::{RowNumber, Rows};
use crate::kv::digest;

/// Number of shards, a power of two.
const SHARDS: usize = 256;

/// A shard shrinks when its capacity exceeds its length by this factor.
const SHRINK_FACTOR: usize = 4;

/// Maps the hash of a key to its row.
#[derive(Debug, Default)]
pub(super) struct Index {
    /// Shards grow independently, because resizing one table of millions of keys would stall the
    /// server. There are none before the first row, and none in a clone.
    shards: Vec<HashTable<Slot>>,
    /// Randomly seeded, so that clients cannot choose colliding keys (hash flooding). The state
    /// stays deterministic because nothing depends on the order within a shard.
    hasher: RandomState,
}

#[derive(Debug)]
struct Slot {
    /// Stored so that a shard can be resized without reading the keys.
    hash: u32,
    row: RowNumber,
}

impl Index {
    /// Whether the index has all rows. Otherwise it has none.
    pub(super) fn is_complete(&self) -> bool {
        !self.shards.is_empty()
    }

    pub(super) fn find(&self, key: &[u8], rows: &Rows) -> Option<RowNumber> {
        let hash = self.hash(key);
        let is_match = |slot: &Slot| slot.hash == hash && rows.key(slot.row) == key;
        Some(self.shards.get(shard_of(hash))?.find(shard_hash(hash), is_match)?.row)
    }

    /// The probable row of each key: the first with the same hash, if any.
    pub(super) fn probable_rows(&self, keys: &[&[u8]]) -> Vec<RowNumber> {
        // Hash all keys first. The CPU looks only a few hundred instructions ahead for loads to
        // overlap, and hashing between the lookups would use up that window.
        let hashes: Vec<u32> = keys.iter().map(|key| self.hash(key)).collect();
        let first_of = |hash: u32| {
            let shard = self.shards.get(shard_of(hash))?;
            Some(shard.find(shard_hash(hash), |slot| slot.hash == hash)?.row)
        };
        let mut rows = Vec::with_capacity(keys.len());
        rows.extend(hashes.into_iter().filter_map(first_of));
        rows
    }

    pub(super) fn insert(&mut self, key: &[u8], row: RowNumber) {
        if row == 0 {
            self.shards.resize_with(SHARDS, HashTable::new);
        }
        let hash = self.hash(key);
        if let Some(shard) = self.shards.get_mut(shard_of(hash)) {
            shard.insert_unique(shard_hash(hash), Slot { hash, row }, |slot| shard_hash(slot.hash));
        }
    }

    pub(super) fn remove(&mut self, key: &[u8], row: RowNumber) {
        let hash = self.hash(key);
        if let Some(shard) = self.shards.get_mut(shard_of(hash))
            && let Ok(slot) = shard.find_entry(shard_hash(hash), |slot| slot.row == row)
        {
            slot.remove();
            if shard.len() < shard.capacity() / SHRINK_FACTOR {
                shard.shrink_to(shard.len() * 3 / 2, |slot| shard_hash(slot.hash));
            }
        }
    }

    /// Records that a key has moved to another row.
    pub(super) fn relocate(&mut self, key: &[u8], from: RowNumber, to: RowNumber) {
        let hash = self.hash(key);
        if let Some(shard) = self.shards.get_mut(shard_of(hash))
            && let Some(slot) = shard.find_mut(shard_hash(hash), |slot| slot.row == from)
        {
            slot.row = to;
        }
    }

    fn hash(&self, key: &[u8]) -> u32 {
        let mut hasher = self.hasher.build_hasher();
        hasher.write(key); // no length prefix: SipHash already covers the length
        (hasher.finish() >> 32) as u32
    }

    /// The number of rows, and the number that would fit.
    #[cfg(test)]
    pub(super) fn len_and_capacity(&self) -> (usize, usize) {
        let sum = |size: fn(&HashTable<Slot>) -> usize| self.shards.iter().map(size).sum();
        (sum(HashTable::len), sum(HashTable::capacity))
    }
}

/// The hash within a shard. `hashbrown` probes by the low bits and stores the top 7 as a tag.
fn shard_hash(hash: u32) -> u64 {
    digest::mix(hash.into())
}

/// Selects the shard by the middle bits, which `hashbrown` does not use.
fn shard_of(hash: u32) -> usize {
    (shard_hash(hash) >> 32) as usize % SHARDS
}

/// A clone has no shards: copying them would be slow, and clones look up few keys.
impl Clone for Index {
    fn clone(&self) -> Index {
        Index { shards: Vec::new(), hasher: self.hasher.clone() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kv::store::row::{Header, NewValue};

    #[test]
    fn colliding_keys_are_distinguished() {
        let (mut rows, mut index) = (Rows::default(), Index::default());
        for key in [b"b", b"a"] {
            let header = Header { version: 1, deadline_ms: None, digest: None };
            index.insert(b"a", rows.push(key, header, NewValue::Packed(b"")));
        }
        assert_eq!(index.find(b"a", &rows), Some(1));
    }
}
