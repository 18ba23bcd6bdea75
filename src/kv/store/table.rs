//! The map from keys to values: hashed lookup, ordered iteration and cheap clones.
//!
//! ```text
//! index: hash ─▶ row ─┐
//! order: key  ─▶ row ─┴─▶ rows: key and value
//! ```
//!
//! A search in a large ordered map costs about ten dependent cache misses. Most requests name one
//! key and need no order, so a hash index finds the key's row with three: the index slot, the row
//! (which holds a short key inline) and the value with its reference count. Lookups can also
//! overlap their misses: a caller that knows the next keys prefetches them all at once.
//!
//! Rows are dense: when a key is removed, the last row moves into the gap. Row numbers thus depend
//! on a server's history and are not part of the state. Tables are equal if they hold the same keys
//! and values.
//!
//! The rows and the order are copy-on-write. The index is not, so a clone has none and looks keys
//! up in the order. That is fast enough for what clones do: snapshots and slow queries.

use std::hash::{BuildHasher, Hash, Hasher, RandomState};
use std::hint::black_box;
use std::{iter, vec};

use hashbrown::HashTable;
use imbl::OrdMap;

use super::Versioned;
use super::key::{Key, KeyBytes};
use super::rows::Rows;
use crate::kv::bytes::Bytes;
use crate::kv::digest;

/// Size of a CPU cache line.
const CACHE_LINE_BYTES: usize = 64;

/// Cache lines prefetched per value. The hardware prefetcher handles the rest.
const PREFETCH_LINES: usize = 16;

/// Rows prefetched together when iterating over the whole table.
const PREFETCH_ROWS: usize = 16;

/// A map from keys to their values.
#[derive(Clone, Debug, Default)]
pub(super) struct Table {
    /// Every key with its value, unordered.
    rows: Rows<(KeyBytes, Versioned)>,
    /// The row number of every key, in key order.
    order: OrdMap<Key, u32>,
    /// The row number of every key, by hash.
    index: Index,
    /// The rows prefetched for the next GETs.
    to_get: Prefetched,
    /// The rows prefetched for the next SETs.
    to_set: Prefetched,
}

impl Table {
    pub(super) fn len(&self) -> usize {
        self.rows.len()
    }

    pub(super) fn get(&self, key: &Key<&[u8]>) -> Option<&Versioned> {
        self.rows.get(self.row(key)?).map(|(_, found)| found)
    }

    /// The stored key and its mutable value.
    pub(super) fn get_mut(&mut self, key: &Key<&[u8]>) -> Option<(&KeyBytes, &mut Versioned)> {
        let row = self.to_set.next(key, &self.rows).or_else(|| self.row(key))?;
        self.rows.get_mut(row).map(|(name, found)| (&*name, found))
    }

    /// Like `get`, but faster for the next key passed to `prefetch_gets`.
    pub(super) fn get_prefetched(&mut self, key: &Key<&[u8]>) -> Option<&Versioned> {
        let row = self.to_get.next(key, &self.rows).or_else(|| self.row(key))?;
        self.rows.get(row).map(|(_, found)| found)
    }

    /// Adds a key that is not in the table.
    pub(super) fn insert(&mut self, key: Key, value: Versioned) {
        let row = u32::try_from(self.rows.len()).expect("fewer than 2^32 keys fit in memory");
        self.index.insert(key.name(), row);
        self.rows.push((KeyBytes::clone(key.name()), value));
        let before = self.order.insert(key, row);
        assert!(before.is_none(), "a key has one row");
    }

    /// Removes a key and moves the last row into the gap.
    pub(super) fn remove(&mut self, key: &Key<&[u8]>) -> Option<(Key, Versioned)> {
        let (key, row) = self.order.remove_with_key(key)?;
        self.index.remove(key.name(), row);
        let (name, last) = self.rows.pop().expect("a key has a row");
        let at = row as usize;
        if at == self.rows.len() {
            return Some((key, last));
        }
        let from = u32::try_from(self.rows.len()).expect("row numbers fit in 32 bits");
        self.index.relocate(&name, from, row);
        let moved = self.order.get_mut(&Key::new(&name[..]));
        *moved.expect("every row's key is in the order") = row;
        let slot = self.rows.get_mut(at).expect("the gap is before the last row");
        Some((key, std::mem::replace(slot, (name, last)).1))
    }

    /// Iterates in key order.
    pub(super) fn iter(&self) -> impl Iterator<Item = (&Key, &Versioned)> {
        self.order.iter().map(|(key, row)| (key, self.found(*row)))
    }

    /// Iterates in key order, starting at `from`.
    pub(super) fn iter_from(&self, from: Key<&[u8]>) -> impl Iterator<Item = (&Key, &Versioned)> {
        self.order.range(from..).map(|(key, row)| (key, self.found(*row)))
    }

    /// Iterates in key order and prefetches ahead, for a caller that reads every value.
    pub(super) fn iter_prefetching(&self) -> impl Iterator<Item = &(KeyBytes, Versioned)> {
        let mut order = self.order.iter();
        let batches = iter::from_fn(move || {
            let rows: Vec<u32> = order.by_ref().take(PREFETCH_ROWS).map(|(_, row)| *row).collect();
            (!rows.is_empty()).then(|| self.prefetch_values(&rows))
        });
        batches.flatten()
    }

    /// Iterates in row order, which is faster than key order.
    pub(super) fn rows(&self) -> impl Iterator<Item = &(KeyBytes, Versioned)> {
        self.rows.iter()
    }

    /// Prefetches the rows that `get_prefetched` will read, and the start of each value.
    pub(super) fn prefetch_gets(&mut self, keys: &[&[u8]]) {
        let rows = self.probable_rows(keys);
        self.prefetch_values(&rows);
        self.to_get = Prefetched(rows.into_iter());
    }

    fn prefetch_values(&self, rows: &[u32]) -> Vec<&(KeyBytes, Versioned)> {
        let found = self.prefetch_rows(rows);
        let values = || found.iter().map(|(_, found)| &found.value);
        Bytes::prefetch_ref_counts(values());
        let lines =
            values().flat_map(|value| value.iter().step_by(CACHE_LINE_BYTES).take(PREFETCH_LINES));
        black_box(lines.fold(0, |all, byte| all ^ byte));
        found
    }

    /// Prefetches the rows that `get_mut` will touch and the reference counts of the old values. A
    /// SET does not wait for the rest of an old value.
    pub(super) fn prefetch_sets(&mut self, keys: &[&[u8]]) {
        let rows = self.probable_rows(keys);
        let found = self.prefetch_rows(&rows);
        black_box(rows.iter().filter(|row| self.rows.is_unshared(**row as usize)).count());
        Bytes::prefetch_ref_counts(found.iter().map(|(_, found)| &found.value));
        self.to_set = Prefetched(rows.into_iter());
    }

    /// The probable row of each key: the first with the same hash, if any.
    fn probable_rows(&self, keys: &[&[u8]]) -> Vec<u32> {
        // Hash all keys first. The CPU looks only a few hundred instructions ahead for loads to
        // overlap, and hashing between the lookups would use up that window.
        let hashes: Vec<u32> = keys.iter().map(|key| self.index.hash(key)).collect();
        let mut rows = Vec::with_capacity(keys.len());
        rows.extend(hashes.iter().filter_map(|hash| self.index.first_of(*hash)));
        rows
    }

    fn prefetch_rows(&self, rows: &[u32]) -> Vec<&(KeyBytes, Versioned)> {
        let mut found = Vec::with_capacity(rows.len());
        found.extend(rows.iter().filter_map(|row| self.rows.get(*row as usize)));
        // A row spans two cache lines, so read a field in each. Without `black_box` the compiler
        // would remove the reads.
        let read = found.iter().map(|(name, found)| name.len() as u64 ^ found.digest.value());
        black_box(read.fold(0, |all, number| all ^ number));
        found
    }

    fn found(&self, row: u32) -> &Versioned {
        &self.rows.get(row as usize).expect("the order refers to existing rows").1
    }

    fn row(&self, key: &Key<&[u8]>) -> Option<usize> {
        let hash = self.index.hash(key.name());
        let row = match self.index.shard(hash) {
            Some(shard) => {
                let is_match = |slot: &Slot| {
                    let row = self.rows.get(slot.row as usize);
                    slot.hash == hash && row.is_some_and(|(kept, _)| kept[..] == **key.name())
                };
                shard.find(shard_hash(hash), is_match)?.row
            }
            None => *self.order.get(key)?,
        };
        Some(row as usize)
    }

    /// Asserts that the rows, the order and the index agree.
    #[cfg(test)]
    pub(super) fn check(&self) {
        assert_eq!(self.order.len(), self.rows.len());
        for (row, (name, _)) in self.rows.iter().enumerate() {
            let key = Key::new(&name[..]);
            assert_eq!(self.order.get(&key), Some(&u32::try_from(row).expect("few rows")));
            assert_eq!(self.row(&key), Some(row));
        }
        let slots: usize = self.index.shards.iter().map(HashTable::len).sum();
        assert!(slots == self.rows.len() || self.index.shards.is_empty());
    }
}

impl PartialEq for Table {
    fn eq(&self, other: &Table) -> bool {
        self.iter().eq(other.iter())
    }
}

impl Eq for Table {}

impl Hash for Table {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        self.iter().for_each(|pair| pair.hash(hasher));
    }
}

/// Prefetched row numbers, in the order in which their keys will be looked up. Each is only a hint.
/// If the row holds the requested key, the lookup skips hashing.
#[derive(Clone, Debug, Default)]
struct Prefetched(vec::IntoIter<u32>);

impl Prefetched {
    /// Consumes the next hint if it is the row of `key`.
    fn next(&mut self, key: &Key<&[u8]>, rows: &Rows<(KeyBytes, Versioned)>) -> Option<usize> {
        let row = *self.0.as_slice().first()? as usize;
        rows.get(row).filter(|(name, _)| name[..] == **key.name())?;
        self.0.next();
        Some(row)
    }
}

/// Maps the hash of a key to its row.
#[derive(Debug)]
struct Index {
    /// Shards grow independently, because resizing one table of millions of keys would stall the
    /// server. Empty in a clone, which uses the ordered map instead.
    shards: Vec<HashTable<Slot>>,
    /// Randomly seeded, so that clients cannot choose colliding keys (hash flooding). The state
    /// stays deterministic because nothing depends on the order within a shard.
    hasher: RandomState,
}

/// Number of shards, a power of two.
const SHARDS: usize = 256;

/// A shard shrinks when its capacity exceeds its length by this factor.
const SHRINK_FACTOR: usize = 8;

#[derive(Debug)]
struct Slot {
    /// Stored so that a shard can be resized without reading the keys.
    hash: u32,
    row: u32,
}

impl Index {
    fn hash(&self, key: &[u8]) -> u32 {
        let mut hasher = self.hasher.build_hasher();
        hasher.write(key); // no length prefix: SipHash already covers the length
        (hasher.finish() >> 32) as u32
    }

    fn shard(&self, hash: u32) -> Option<&HashTable<Slot>> {
        self.shards.get(shard_of(hash))
    }

    /// The row of the first key that has this hash.
    fn first_of(&self, hash: u32) -> Option<u32> {
        let slot = self.shard(hash)?.find(shard_hash(hash), |slot| slot.hash == hash);
        slot.map(|slot| slot.row)
    }

    fn insert(&mut self, key: &[u8], row: u32) {
        let hash = self.hash(key);
        if let Some(shard) = self.shards.get_mut(shard_of(hash)) {
            shard.insert_unique(shard_hash(hash), Slot { hash, row }, |slot| shard_hash(slot.hash));
        }
    }

    fn remove(&mut self, key: &[u8], row: u32) {
        let hash = self.hash(key);
        if let Some(shard) = self.shards.get_mut(shard_of(hash))
            && let Ok(slot) = shard.find_entry(shard_hash(hash), |slot| slot.row == row)
        {
            slot.remove();
            if shard.len() < shard.capacity() / SHRINK_FACTOR {
                shard.shrink_to(2 * shard.len(), |slot| shard_hash(slot.hash));
            }
        }
    }

    /// Records that a key has moved to another row.
    fn relocate(&mut self, key: &[u8], from: u32, to: u32) {
        let hash = self.hash(key);
        if let Some(shard) = self.shards.get_mut(shard_of(hash))
            && let Some(slot) = shard.find_mut(shard_hash(hash), |slot| slot.row == from)
        {
            slot.row = to;
        }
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

impl Default for Index {
    fn default() -> Index {
        Index {
            shards: (0..SHARDS).map(|_| HashTable::new()).collect(),
            hasher: RandomState::new(),
        }
    }
}

/// A clone has no shards: copying them would be slow, and clones look up few keys.
impl Clone for Index {
    fn clone(&self) -> Index {
        Index { shards: Vec::new(), hasher: self.hasher.clone() }
    }
}

#[cfg(test)]
mod tests;
