//! The keyspace: keys and values, and the indexes over them. It knows nothing of commands.
//!
//! The `table` holds each key once, packed with its value, and indexes it by name, in key order, by
//! SCAN position and by deadline. This file reads it. All other code modifies the store only
//! through `write.rs`, which keeps the tombstones and the hash consistent with the table.
//!
//! The table is a persistent data structure: a clone shares its nodes, and a write copies only the
//! path that it modifies. A snapshot or a slow query can therefore take a cheap copy-on-write view
//! and read it while the store keeps changing.
//!
//! Expiry is lazy. A key has expired once the replicated `clock` has reached its deadline. From
//! that entry on it is absent to every command and query, although it may still be in the table.
//! Each entry removes only a few expired keys, so that a million keys with the same deadline do not
//! stall the server.

mod change;
mod channels;
mod checkpoint;
mod clock;
mod databases;
mod deadlines;
mod garbage;
mod key;
mod loader;
mod memory;
mod notifications;
mod row;
mod scan_order;
mod scripts;
mod table;
mod tally;
mod tombstones;
mod value;
mod write;

#[cfg(test)]
mod tests;

use super::bytes::{Bytes, Slice};
use super::digest::{Digest, Kind, Sum};
use key::Key;
use row::Totals;
use table::{RowNumber, Table};
use tally::Tally;
use tombstones::Tombstones;

pub(super) use change::EntryContext;
pub use change::{Change, Effect, Event};
pub(super) use channels::Subscribers;
pub use channels::SubscriptionChange;
pub(crate) use channels::{Channels, Host, Subscription, SubscriptionKind};
pub(super) use checkpoint::Checkpoint;
pub(super) use clock::{Clock, is_time_of_day, without_mark};
pub(super) use databases::Databases;
pub use garbage::Garbage;
pub(super) use loader::Loader;
pub(super) use notifications::Class;
pub(crate) use notifications::Notifications;
#[cfg(test)]
pub(super) use scan_order::scan_position;
pub(crate) use scripts::ScriptTable;
pub(super) use scripts::{ScriptStatus, StoredScript};
pub use value::Versioned;
pub(super) use value::{Found, Value};

/// The keyspace: every key with its value, version and deadline.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Store {
    /// Every key with its value, expired keys included.
    table: Table,
    totals: Totals,
    /// Number of keys that have expired but are not yet removed.
    expired: usize,
    /// Number of keys that have expired since the store was created or loaded.
    expirations: Tally,
    tombstones: Tombstones,
    clock: Clock,
    garbage: Garbage,
}

impl Store {
    /// What the store holds under a key, if the key exists.
    pub(super) fn find(&self, key: &[u8]) -> Option<Found<'_>> {
        self.row(self.table.row_of(key)?).1
    }

    /// Like `find`, but faster for the next key passed to `prefetch_gets`.
    pub(super) fn find_prefetched(&mut self, key: &[u8]) -> Option<Found<'_>> {
        let row = self.table.row_to_get(key)?;
        self.row(row).1
    }

    /// Like `find` for each key, with overlapping cache misses.
    pub(super) fn find_each(&mut self, keys: &[Bytes]) -> impl Iterator<Item = Option<Found<'_>>> {
        self.prefetch_gets(&keys.iter().map(|key| &key[..]).collect::<Vec<_>>());
        let rows: Vec<_> = keys.iter().map(|key| self.table.row_to_get(key)).collect();
        let store = &*self;
        rows.into_iter().map(move |row| store.row(row?).1)
    }

    /// Prefetches the memory that GETs of these keys will read.
    pub(super) fn prefetch_gets(&mut self, keys: &[&[u8]]) {
        self.table.prefetch_gets(keys);
    }

    /// Prefetches the memory that SETs of these keys will touch.
    pub(super) fn prefetch_sets(&mut self, keys: &[&[u8]]) {
        self.table.prefetch_sets(keys);
    }

    /// Iterates in key order, starting at `from`. Expired keys are yielded with `None`, so that a
    /// caller with a work budget can count them.
    pub(super) fn in_key_order<'a>(
        &'a self,
        from: &[u8],
    ) -> impl Iterator<Item = (Slice<'a>, Option<Found<'a>>)> + use<'a> {
        self.table.in_key_order(from).map(|row| self.row(row))
    }

    /// Like `in_key_order`, but in SCAN order and with each key's position.
    pub(super) fn in_scan_order(
        &self,
        position: u64,
    ) -> impl Iterator<Item = (u64, Slice<'_>, Option<Found<'_>>)> {
        self.table.in_scan_order(position).map(|(position, row)| {
            let (key, found) = self.row(row);
            (position, key, found)
        })
    }

    /// Like `in_key_order`, but starts after `rank` keys, expired keys included.
    pub(super) fn skip_keys(
        &self,
        rank: usize,
    ) -> impl Iterator<Item = (Slice<'_>, Option<Found<'_>>)> {
        self.table.skip_keys(rank).map(|row| self.row(row))
    }

    /// Every key in key order, expired keys included, for a snapshot.
    pub(super) fn contents(&self) -> impl Iterator<Item = (&[u8], Found<'_>)> {
        self.table.iter().map(|row| (row.key.get(), row.found))
    }

    /// The value of a key, if the key exists. A collection shows as an empty value.
    ///
    /// The store has no [`Versioned`] to refer to, so it makes one for this key and its neighbours
    /// and keeps them until one of these keys is written. Commands use `find` instead.
    pub fn get(&self, key: &[u8]) -> Option<&Versioned> {
        let (_, found) = self.table.unpacked(self.table.row_of(key)?);
        Some(found).filter(|found| !self.has_passed(found.deadline_ms))
    }

    /// Iterates in key order, starting at `from`. Expired keys are yielded with `None`. What
    /// [`get`](Store::get) says about collections and memory applies here too.
    pub fn iter_from(&self, from: &[u8]) -> impl Iterator<Item = (&Bytes, Option<&Versioned>)> {
        self.table.in_key_order(from).map(|row| {
            let (key, found) = self.table.unpacked(row);
            (key, Some(found).filter(|found| !self.has_passed(found.deadline_ms)))
        })
    }

    /// Number of keys that exist.
    pub fn len(&self) -> usize {
        self.table.len() - self.expired
    }

    /// Number of keys in memory, including expired keys that are not yet removed.
    pub fn len_with_expired(&self) -> usize {
        self.table.len()
    }

    /// Number of keys with a deadline, expired keys included.
    pub fn expiring(&self) -> usize {
        self.table.deadlines()
    }

    /// Total size of the keys and values in memory, expired keys included.
    pub fn bytes(&self) -> u64 {
        self.totals.bytes
    }

    /// Whether no key exists.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// An upper bound on the index of the last entry that wrote or deleted this key or changed its
    /// deadline. Expiry does not count, because no entry causes it.
    pub(super) fn last_modified(&self, key: &[u8]) -> u64 {
        match self.table.row_of(key) {
            Some(row) => self.table.get(row).found.version,
            None => self.tombstones.last_modified(&Key::new(key)),
        }
    }

    /// The hash of the store. The secondary indexes are derived from the values and not hashed.
    pub(super) fn hash(&self) -> u64 {
        let digest = Digest::of(Kind::Table).number(self.clock.log_ms);
        let digest = digest.number(self.totals.hashes.value()).number(self.table.len() as u64);
        digest.number(self.tombstones.hash()).value()
    }

    pub(super) fn tombstones(&self) -> &Tombstones {
        &self.tombstones
    }

    /// The sum of the hashes of all pairs, recomputed from their bytes.
    pub(super) fn recomputed_sum(&self) -> Sum {
        self.table.rows().map(|row| row.found.recomputed_hash(&row.key)).collect()
    }

    /// Replaces the sum of the pairs' hashes and recomputes that of the tombstones.
    pub(super) fn recompute_sums(&mut self, pairs: Sum) {
        self.totals.hashes = pairs;
        self.tombstones.recompute_sums();
    }

    /// The key of a row and, unless it has expired, what it holds.
    #[inline]
    fn row(&self, row: RowNumber) -> (Slice<'_>, Option<Found<'_>>) {
        let row = self.table.get(row);
        (row.key, self.unless_expired(row.found))
    }

    fn unless_expired<'a>(&self, found: Found<'a>) -> Option<Found<'a>> {
        (!self.has_passed(found.deadline_ms)).then_some(found)
    }

    fn has_passed(&self, deadline_ms: Option<u64>) -> bool {
        deadline_ms.is_some_and(|deadline_ms| self.clock.has_reached(deadline_ms))
    }

    /// Makes the maintained hash disagree with the contents.
    #[cfg(test)]
    pub(super) fn damage(&mut self) {
        self.totals.hashes.add(1);
    }

    /// Whether keys are looked up by their hash, as they are in any store but a clone.
    #[cfg(test)]
    pub(super) fn is_indexed(&self) -> bool {
        self.table.is_indexed()
    }

    /// Asserts that the indexes and counters agree with the rows.
    #[cfg(test)]
    pub(super) fn check(&self) {
        self.table.check();
        let expired = self.table.rows().filter(|row| self.has_passed(row.found.deadline_ms));
        assert_eq!(expired.count(), self.expired);
        let mut totals = Totals::default();
        self.table.rows().for_each(|row| totals.add(&row));
        assert_eq!(totals.bytes, self.totals.bytes);
        assert_eq!(totals.memory_bytes.0, self.memory_bytes());
    }
}
