//! The keyspace: keys and values, and the indexes over them. It knows nothing of commands.
//!
//! Keys are indexed in three ways: by name, for GET and RANGE; by deadline, to find expired keys;
//! and by position, for SCAN. This file keeps the indexes, the tombstones and the hash consistent.
//! All other code modifies the store only through `put`, `put_copy`, `modify`, `set_deadline`,
//! `remove` and `clear`.
//!
//! The maps are persistent data structures: a clone shares their nodes, and a write copies only the
//! path that it modifies. A snapshot or a slow query can therefore take a cheap copy-on-write view
//! and read it while the store keeps changing.
//!
//! Expiry is lazy. A key has expired once the replicated `clock` has reached its deadline. From
//! that entry on it is absent to every command and query, although it may still be in the maps.
//! Each entry removes only a few expired keys, so that a million keys with the same deadline do not
//! stall the server.

mod change;
mod clock;
mod collections;
mod databases;
mod deadlines;
mod key;
mod loader;
mod rows;
mod scan_order;
mod table;
mod tally;
mod tombstones;
mod value;

use imbl::OrdSet;

use super::bytes::{Bytes, Slice};
use super::digest::{Digest, Kind, Sum};
use key::{Key, KeyBytes};
use table::Table;
use tally::Tally;
use tombstones::Tombstones;
use value::{finish_hash, pair_digest};

pub(super) use change::EntryContext;
pub use change::{Change, Effect, Event};
pub(super) use clock::{Clock, is_time_of_day, without_mark};
pub(super) use databases::Databases;
pub(super) use loader::Loader;
pub(super) use scan_order::scan_position;
pub use value::Versioned;
pub(super) use value::pair_hash;
pub(super) use value::{Found, Value};

/// The keyspace: every key with its value, version and deadline.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Store {
    /// Every key with its value, expired keys included.
    values: Table,
    /// The keys that have a deadline, ordered by it.
    deadlines: OrdSet<(u64, KeyBytes)>,
    /// Every key, ordered by its SCAN position.
    positions: OrdSet<(u64, KeyBytes)>,
    /// Number of keys that have expired but are not yet removed.
    expired: usize,
    /// Number of keys that have expired since the store was created or loaded.
    expirations: Tally,
    /// Total size of the keys and values in memory, expired keys included.
    bytes: u64,
    /// Sum of the hashes of all key-value pairs.
    sum: Sum,
    tombstones: Tombstones,
    clock: Clock,
}

impl Store {
    /// The value of a key, if the key exists.
    pub fn get(&self, key: &[u8]) -> Option<&Versioned> {
        self.values.get(&Key::new(key)).filter(|found| !self.is_expired(found))
    }

    /// What the store holds under a key, if the key exists.
    pub(super) fn find(&self, key: &[u8]) -> Option<Found<'_>> {
        self.get(key).map(Versioned::as_found)
    }

    /// Like `get`, but faster for the next key passed to `prefetch_gets`.
    pub(super) fn get_prefetched(&mut self, key: &[u8]) -> Option<&Versioned> {
        let clock = self.clock;
        let found = self.values.get_prefetched(&Key::new(key))?;
        Some(found).filter(|found| !found.is_expired(clock))
    }

    /// Like `find`, but faster for the next key passed to `prefetch_gets`.
    pub(super) fn find_prefetched(&mut self, key: &[u8]) -> Option<Found<'_>> {
        self.get_prefetched(key).map(Versioned::as_found)
    }

    /// Iterates in key order, starting at `from`. Expired keys are yielded with `None`, so that a
    /// caller with a work budget can count them.
    pub(super) fn in_key_order<'a>(
        &'a self,
        from: &[u8],
    ) -> impl Iterator<Item = (Slice<'a>, Option<Found<'a>>)> {
        self.iter_from(from).map(|(key, it)| (Slice::Shared(key), it.map(Versioned::as_found)))
    }

    /// Like `in_key_order`, but in SCAN order and with each key's position.
    pub(super) fn in_scan_order(
        &self,
        position: u64,
    ) -> impl Iterator<Item = (u64, Slice<'_>, Option<Found<'_>>)> {
        self.scan_from(position).map(|(at, key, _)| (at, Slice::Shared(key), self.find(key)))
    }

    /// Every key in key order, expired keys included, for a snapshot.
    pub(super) fn contents(&self) -> impl Iterator<Item = (&[u8], Found<'_>)> {
        self.pairs().map(|(key, found)| (&key[..], found.as_found()))
    }

    /// Prefetches the memory that GETs of these keys will read.
    pub(super) fn prefetch_gets(&mut self, keys: &[&[u8]]) {
        self.values.prefetch_gets(keys);
    }

    /// Prefetches the memory that SETs of these keys will touch.
    pub(super) fn prefetch_sets(&mut self, keys: &[&[u8]]) {
        self.values.prefetch_sets(keys);
    }

    /// Number of keys that exist.
    pub fn len(&self) -> usize {
        self.values.len() - self.expired
    }

    /// Number of keys in memory, including expired keys that are not yet removed.
    pub fn len_with_expired(&self) -> usize {
        self.values.len()
    }

    /// Number of keys with a deadline, expired keys included.
    pub fn expiring(&self) -> usize {
        self.deadlines.len()
    }

    /// Total size of the keys and values in memory, expired keys included.
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// The memory that the store takes on this server. No outcome of a write may depend on it.
    pub fn memory_bytes(&self) -> u64 {
        self.bytes + 256 * self.values.len() as u64
    }

    /// The memory that a key takes on this server, with its share of the indexes, if it exists.
    pub(super) fn memory_bytes_of(&self, key: &[u8]) -> Option<u64> {
        let found = self.get(key)?;
        let value = found.collection.as_ref().map_or(found.value.len(), |it| it.memory_bytes());
        Some((256 + key.len() + value) as u64)
    }

    /// Whether no key exists.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Iterates in key order, starting at `from`. Expired keys are yielded with `None`, so that a
    /// caller with a work budget can count them.
    pub fn iter_from(&self, from: &[u8]) -> impl Iterator<Item = (&Bytes, Option<&Versioned>)> {
        self.values
            .iter_from(Key::new(from))
            .map(|(key, found)| (key.name(), Some(found).filter(|found| !self.is_expired(found))))
    }

    /// Iterates in SCAN order, starting at `position`. The flag is false for expired keys.
    pub(super) fn scan_from(&self, position: u64) -> impl Iterator<Item = (u64, &Bytes, bool)> {
        let range = self.positions.range((position, KeyBytes::default())..);
        range.map(|(position, name)| (*position, name, self.get(name).is_some()))
    }

    /// An upper bound on the index of the last entry that wrote or deleted this key or changed its
    /// deadline. Expiry does not count, because no entry causes it.
    pub(super) fn last_modified(&self, key: &[u8]) -> u64 {
        let key = Key::new(key);
        match self.values.get(&key) {
            Some(found) => found.version,
            None => self.tombstones.last_modified(&key),
        }
    }

    /// Sets a key's value and deadline. The deadline must be in the future.
    pub(super) fn put(
        &mut self,
        entry: &mut EntryContext<'_>,
        key: Bytes,
        value: Bytes,
        deadline_ms: Option<u64>,
    ) {
        self.put_unreported(entry, &key, &value, deadline_ms, Bytes::clone_from);
        entry.record_change(key, Some(value));
    }

    /// Like `put`, but stores a copy, for a value that shares memory with a log entry or another
    /// key.
    pub(super) fn put_copy(
        &mut self,
        entry: &mut EntryContext<'_>,
        key: Bytes,
        value: Bytes,
        deadline_ms: Option<u64>,
    ) {
        self.put_unreported(entry, &key, &value, deadline_ms, |kept, value| kept.copy_from(value));
        entry.record_change(key, Some(value));
    }

    fn put_unreported(
        &mut self,
        entry: &mut EntryContext<'_>,
        key: &Bytes,
        value: &Bytes,
        deadline_ms: Option<u64>,
        assign: impl FnOnce(&mut Bytes, &Bytes),
    ) {
        let digest = pair_digest(&key, &value);
        self.sum.add(finish_hash(digest, entry.index, deadline_ms));
        let search_key = Key::new(&key[..]);
        // Keep the stored key, because the other indexes share its memory.
        if let Some((name, found)) = self.values.get_mut(&search_key) {
            self.sum.subtract(found.hash());
            self.bytes = self.bytes - found.bytes() as u64 + value.len() as u64;
            assign(&mut found.value, &value);
            found.collection = None;
            (found.version, found.digest) = (entry.index, digest);
            let old_ms = std::mem::replace(&mut found.deadline_ms, deadline_ms);
            if old_ms != deadline_ms {
                let name = KeyBytes::clone(name);
                self.move_deadline(&name, old_ms, deadline_ms);
                if old_ms.is_some_and(|old_ms| self.clock.has_reached(old_ms)) {
                    entry.record_change(name, None); // it had expired, and was not yet removed
                }
            }
        } else {
            self.tombstones.remove(&search_key);
            self.bytes += (key.len() + value.len()) as u64;
            let name = KeyBytes::from(&key[..]);
            self.move_deadline(&name, None, deadline_ms);
            self.positions.insert((scan_position(&key), KeyBytes::clone(&name)));
            let mut kept = Bytes::default();
            assign(&mut kept, &value);
            let new = Versioned {
                value: kept,
                version: entry.index,
                deadline_ms,
                digest,
                collection: None,
            };
            self.values.insert(Key::new(name), new);
        }
    }

    /// Replaces the value of an existing key and keeps its deadline.
    pub(super) fn modify(
        &mut self,
        entry: &mut EntryContext<'_>,
        key: Bytes,
        modify: impl FnOnce(&[u8]) -> Bytes,
    ) {
        let found = self.values.get_mut(&Key::new(&key[..]));
        let (_, found) = found.expect("only a key that exists is changed");
        self.sum.subtract(found.hash());
        self.bytes -= found.value.len() as u64;
        found.value = modify(&found.value);
        self.bytes += found.value.len() as u64;
        found.version = entry.index;
        found.digest = pair_digest(&key, &found.value);
        self.sum.add(found.hash());
        entry.record_change(key, Some(found.value.clone()));
    }

    /// Edits the string of a key, after padding it with zeros to at least `length_min` bytes, and
    /// keeps its deadline. An absent key starts empty. The key must not hold a collection.
    pub(super) fn edit_string(
        &mut self,
        entry: &mut EntryContext<'_>,
        key: &Bytes,
        length_min: usize,
        edit: &mut dyn FnMut(&mut [u8]),
    ) {
        let found = self.get(key);
        let mut value = found.map_or(Vec::new(), |found| found.value.to_vec());
        value.resize(value.len().max(length_min), 0);
        edit(&mut value);
        self.put(entry, key.clone(), value.into(), found.and_then(|found| found.deadline_ms));
    }

    /// Sets or removes the deadline of an existing key. The deadline must be in the future. As in
    /// Redis, this counts as a write for WATCH. The key gets a new version, so FEED reports it too.
    pub(super) fn set_deadline(
        &mut self,
        entry: &mut EntryContext<'_>,
        key: &[u8],
        deadline_ms: Option<u64>,
    ) {
        let found = self.values.get_mut(&Key::new(key));
        let (name, found) = found.expect("only a key that exists gets a deadline");
        self.sum.subtract(found.hash());
        found.version = entry.index;
        let old_ms = std::mem::replace(&mut found.deadline_ms, deadline_ms);
        self.sum.add(found.hash());
        let name = KeyBytes::clone(name);
        match &found.collection {
            Some(collection) => collections::report(entry, name.clone(), collection),
            None => entry.record_change(name.clone(), Some(found.value.clone())),
        }
        self.move_deadline(&name, old_ms, deadline_ms);
    }

    /// Deletes a key. An absent key is treated as if it had just been created: it too gets a
    /// tombstone and a change.
    pub(super) fn remove(
        &mut self,
        entry: &mut EntryContext<'_>,
        key: &Bytes,
    ) -> Option<Versioned> {
        let taken = self.unlink(&Key::new(key));
        entry.record_change(key.clone(), None);
        let (kept, found) = taken.unzip();
        let kept = kept.unwrap_or_else(|| Key::new(KeyBytes::from(&key[..])));
        self.tombstones.record(kept, entry.index);
        found
    }

    /// Deletes every key, leaving tombstones up to their limit. A key that had already expired does
    /// not count as modified for WATCH.
    pub(super) fn clear(&mut self, entry: &mut EntryContext<'_>) {
        self.deadlines.clear();
        self.positions.clear();
        (self.expired, self.bytes) = (0, 0);
        self.sum = Sum::default();
        for (key, found) in std::mem::take(&mut self.values).iter() {
            let index = if self.is_expired(found) { found.version } else { entry.index };
            entry.record_change(KeyBytes::clone(key.name()), None);
            self.tombstones.record(key.clone(), index);
        }
    }

    /// The hash of the store. The secondary indexes are derived from the values and not hashed.
    pub(super) fn hash(&self) -> u64 {
        let digest = Digest::of(Kind::Table).number(self.clock.log_ms).number(self.sum.value());
        digest.number(self.values.len() as u64).number(self.tombstones.hash()).value()
    }

    pub(super) fn tombstones(&self) -> &Tombstones {
        &self.tombstones
    }

    /// Every pair in key order, expired keys included, for a snapshot.
    pub(super) fn pairs(&self) -> impl Iterator<Item = &(Bytes, Versioned)> {
        self.values.iter_prefetching()
    }

    /// The sum of the hashes of all pairs, recomputed from their bytes.
    pub(super) fn recomputed_sum(&self) -> Sum {
        self.values.rows().map(|(name, found)| found.recomputed_hash(name)).collect()
    }

    /// Replaces the sum of the pairs' hashes and recomputes that of the tombstones.
    pub(super) fn recompute_sums(&mut self, pairs: Sum) {
        self.sum = pairs;
        self.tombstones.recompute_sums();
    }

    /// Makes the maintained hash disagree with the contents.
    #[cfg(test)]
    pub(super) fn damage(&mut self) {
        self.sum.add(1);
    }

    fn is_expired(&self, found: &Versioned) -> bool {
        found.is_expired(self.clock)
    }

    fn unlink(&mut self, search_key: &Key<&[u8]>) -> Option<(Key, Versioned)> {
        let (key, found) = self.values.remove(search_key)?;
        self.sum.subtract(found.hash());
        self.bytes -= (key.name().len() + found.bytes()) as u64;
        self.positions.remove(&(scan_position(key.name()), KeyBytes::clone(key.name())));
        self.move_deadline(key.name(), found.deadline_ms, None);
        Some((key, found))
    }

    fn move_deadline(&mut self, name: &KeyBytes, old_ms: Option<u64>, new_ms: Option<u64>) {
        if old_ms == new_ms {
            return;
        }
        if let Some(old_ms) = old_ms {
            self.deadlines.remove(&(old_ms, KeyBytes::clone(name)));
            self.expired -= usize::from(self.clock.has_reached(old_ms));
        }
        if let Some(new_ms) = new_ms {
            assert!(!self.clock.has_reached(new_ms), "a key never gets a deadline in the past");
            self.deadlines.insert((new_ms, KeyBytes::clone(name)));
        }
    }

    /// Asserts that the indexes and counters agree with the table.
    #[cfg(test)]
    pub(super) fn check(&self) {
        self.values.check();
        let deadlines: OrdSet<_> = self
            .values
            .iter()
            .filter_map(|(key, found)| Some((found.deadline_ms?, KeyBytes::clone(key.name()))))
            .collect();
        let keys = self.values.iter().map(|(key, _)| key);
        let positions: OrdSet<_> =
            keys.map(|key| (scan_position(key.name()), KeyBytes::clone(key.name()))).collect();
        let expired = self.values.iter().filter(|(_, found)| self.is_expired(found)).count();
        assert_eq!(deadlines, self.deadlines);
        assert_eq!(positions, self.positions);
        assert_eq!(expired, self.expired);
        let bytes = |(key, found): (&Key, &Versioned)| key.name().len() + found.bytes();
        assert_eq!(self.values.iter().map(bytes).sum::<usize>() as u64, self.bytes);
    }
}
