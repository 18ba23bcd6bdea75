//! The keyspace: keys and values, and the indexes over them. It knows nothing of commands.
//!
//! The `table` holds each key once, packed with its value, and indexes it by name, in key order, by
//! SCAN position and by deadline. This file finds one key and stores a value under it. `write.rs`
//! has the other writes, and `read.rs` reads many keys. Every write keeps the totals and the
//! tombstones consistent with the table, and records its change.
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
mod databases;
mod deadlines;
mod field_deadlines;
mod functions;
mod garbage;
mod held_pops;
mod key;
pub(crate) mod leases;
mod listing;
mod loader;
mod memory;
mod notifications;
mod patched;
mod read;
mod reserve;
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
use super::collections::Collection;
use super::digest::Sum;
use field_deadlines::FieldIndex;
use key::Key;
use table::{NewValue, PACKED_STRING_BYTES_MAX, Row, RowHeader, RowNumber, Table, pair_digest};
use tally::Tally;
use tombstones::Tombstones;

pub(super) use super::clock::{Clock, StoredDeadline};
pub(super) use change::EntryContext;
pub use change::{Change, Effect, Event};
pub(super) use channels::Subscribers;
pub use channels::SubscriptionChange;
pub(crate) use channels::{Channels, Host, Subscription, SubscriptionKind};
pub(super) use checkpoint::Checkpoint;
pub(super) use databases::Databases;
pub(super) use functions::Conflict;
pub(crate) use functions::FunctionTable;
pub use garbage::Garbage;
pub(super) use held_pops::PopOrigin;
pub(crate) use held_pops::{HeldPop, HeldPops, PopId};
pub(super) use loader::{HashedValue, LoadedValue, Loader};
pub(super) use notifications::Class;
pub(crate) use notifications::Notifications;
pub(crate) use patched::PatchedString;
pub(super) use patched::{COPIED_STRING_BYTES_MAX, Edit, PAGES_DIVISOR};
pub(super) use reserve::{Claims, Deliveries, Reserve, Scope};
pub(super) use scan_order::ScanKey;
#[cfg(test)]
pub(super) use scan_order::scan_position;
pub(crate) use scripts::ScriptTable;
pub(super) use scripts::{ScriptStatus, StoredScript};
pub(crate) use table::DefragmentCursor;
pub(super) use table::Large;
pub use value::Versioned;
pub(super) use value::{Found, StoredString, Value};

/// What a key and an element count in the nominal size. Both are part of the log format.
const NOMINAL_KEY_BYTES: u64 = 100;
const NOMINAL_ELEMENT_BYTES: u64 = 48;

/// The keyspace: every key with its value, version and deadline.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Store {
    /// Every key with its value, expired keys included.
    table: Table,
    totals: Totals,
    /// Number of keys that have expired but are not yet removed.
    expired: usize,
    /// Number of keys that are in the hash but not in the table. See [`Loader::hash_key`].
    discarded: usize,
    /// Number of keys that have expired since the store was created or loaded.
    expirations: Tally,
    /// Number of flushes since then.
    flushes: Tally,
    tombstones: Tombstones,
    /// This database's share of the limit on the memory of all tombstones.
    tombstone_bytes_max: Option<u64>,
    clock: Clock,
    garbage: Garbage,
    pub(super) held_pops: HeldPops,
    pub(super) leased: leases::LeasedKeys,
}

impl Store {
    /// What the store holds under a key, if the key exists.
    pub(super) fn find(&self, key: &[u8]) -> Option<Found<'_>> {
        self.row(self.table.row_of(key)?).1
    }

    /// The value of a key, with its row number, which is valid until the next write.
    pub(super) fn find_row(&self, key: &[u8]) -> Option<(RowNumber, Value<'_>)> {
        let row = self.table.row_of(key)?;
        Some((row, self.row(row).1?.value))
    }

    /// Like `find`, but faster for the next key passed to `prefetch_gets`.
    pub(super) fn find_prefetched(&mut self, key: &[u8]) -> Option<Found<'_>> {
        let row = self.table.row_to_get(key)?;
        self.row(row).1
    }

    /// Sets a key to a string. The deadline must be in the future.
    pub(super) fn put(
        &mut self,
        entry: &mut EntryContext<'_>,
        key: Bytes,
        value: Bytes,
        deadline: Option<StoredDeadline>,
    ) {
        let row = self.table.row_to_set(&key);
        self.write(entry, row, &key, NewValue::string(&value, || value.clone()), deadline);
        entry.record_change(key, Some(value));
    }

    /// Like `put`, but stores a copy, for a value that shares memory with a log entry or another
    /// key.
    pub(super) fn put_copy(
        &mut self,
        entry: &mut EntryContext<'_>,
        key: Bytes,
        value: Bytes,
        deadline: Option<StoredDeadline>,
    ) {
        if value.len() > PACKED_STRING_BYTES_MAX && entry.has_script {
            // The event shares the stored copy, or it would keep the script's argument alive too.
            return self.put(entry, key, Bytes::from(&value[..]), deadline);
        }
        let row = self.table.row_to_set(&key);
        if value.len() > PACKED_STRING_BYTES_MAX
            && let Some(row) = row
            && let Some(Large::String(_)) = self.table.large_mut(row)
        {
            self.leased.detach(&key);
            // Reuse the allocation of the old string, if possible.
            self.begin_update(entry, row, deadline);
            if let Some(Large::String(string)) = self.table.large_mut(row) {
                string.copy_from(&value);
            }
            let digest = Some(pair_digest(&key, &value));
            self.finish_update(row, RowHeader { version: entry.index, deadline, digest }, None);
        } else {
            let copy = NewValue::string(&value, || Bytes::from(&value[..]));
            self.write(entry, row, &key, copy, deadline);
        }
        entry.record_change(key, Some(value));
    }

    /// Sets a key to a collection that is not void. The deadline must be in the future.
    pub(super) fn put_collection(
        &mut self,
        entry: &mut EntryContext<'_>,
        key: &Bytes,
        collection: Collection,
        deadline: Option<StoredDeadline>,
    ) {
        self.discard_held(entry, key);
        self.create_collection(entry, key, collection, deadline);
    }

    /// Like `put_collection`, for a write that adds to an absent key, and so overwrites nothing.
    pub(super) fn create_collection(
        &mut self,
        entry: &mut EntryContext<'_>,
        key: &Bytes,
        collection: Collection,
        deadline: Option<StoredDeadline>,
    ) {
        let value = NewValue::Large(Large::Collection(collection));
        let row = self.write(entry, self.table.row_of(key), key, value, deadline);
        entry.record_value(key.clone(), self.table.get(row).found.value);
    }

    /// Modifies a collection in place, and keeps its deadline. `row` is from `find_row`. `modify`
    /// returns whether its change counts as a write. A collection that becomes void is deleted,
    /// and so is a hash that is left with only expired fields.
    pub(super) fn modify_collection(
        &mut self,
        entry: &mut EntryContext<'_>,
        key: &Bytes,
        row: RowNumber,
        modify: &mut dyn FnMut(&mut Collection) -> bool,
    ) {
        let old = self.table.get(row);
        self.totals.subtract(&old);
        let header = RowHeader { version: entry.index, ..old.header() };
        let Some(Large::Collection(collection)) = self.table.large_mut(row) else {
            panic!("only a collection is changed")
        };
        let is_changed = modify(collection);
        let is_empty = collection.is_void();
        let is_emptied =
            matches!(collection, Collection::ExpiringHash(it) if it.has_expired(self.clock));
        if is_changed && !is_empty && !is_emptied {
            entry.record_collection(key.clone(), collection);
            return self.finish_update(row, header, None);
        }
        self.totals.add(&self.table.get(row));
        if is_emptied {
            self.unlink(row); // or `remove` would report that the hash has expired
        }
        if is_empty || is_emptied {
            self.remove(entry, key);
        }
    }

    /// Starts an entry: advances log time, then removes some expired keys and old tombstones.
    /// Returns how many keys and fields it has removed, and how many keys that has changed.
    fn advance(
        &mut self,
        entry: &mut EntryContext<'_>,
        now_ms: u64,
        removed_max: usize,
    ) -> (usize, usize) {
        if self.has_garbage() {
            self.garbage = Garbage::default();
        }
        self.table.fold_overlays();
        let mut removed = 0;
        if self.expiring() > 0 {
            removed = self.expire_until(entry, now_ms, removed_max);
        }
        self.clock.log_ms = self.clock.log_ms.max(now_ms);
        if !self.tombstones.by_index.is_empty() {
            self.tombstones.prune(entry.index);
        }
        if self.totals.expiring_hashes.is_empty() {
            return (removed, removed);
        }
        let (fields, hashes) = self.expire_fields(entry, self.clock, removed_max - removed);
        (removed + fields, removed + hashes)
    }

    /// Records a removed key, which was last written or deleted at `index`.
    fn record_tombstone(&mut self, entry: &EntryContext<'_>, key: Bytes, index: u64) {
        self.tombstones.record(Key::new(key), index, entry.version);
        self.trim_tombstones();
    }

    pub(super) fn trim_tombstones(&mut self) {
        self.tombstones.trim(self.tombstone_bytes_max.unwrap_or(u64::MAX));
    }

    fn has_garbage(&self) -> bool {
        !self.garbage.0.is_empty()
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

    /// The log time, in milliseconds.
    pub fn clock_ms(&self) -> u64 {
        self.clock.log_ms
    }

    /// How many keys have expired since the store was created, or loaded from a snapshot.
    pub(crate) fn expirations(&self) -> u64 {
        self.expirations.0
    }

    pub(super) fn clock(&self) -> Clock {
        self.clock
    }

    /// The memory that the keys and values take on this server, with their indexes. Tombstones,
    /// which are bounded, do not count. No outcome of a write may depend on it.
    pub fn memory_bytes(&self) -> u64 {
        self.totals.memory_bytes.0 + self.held_pops.memory_bytes
    }

    /// A rough measure of `memory_bytes` that depends only on the replicated state.
    fn nominal_bytes(&self) -> u64 {
        let keys = self.len_with_expired() as u64;
        self.totals.bytes + keys * NOMINAL_KEY_BYTES + self.totals.elements * NOMINAL_ELEMENT_BYTES
    }

    /// Stores a value under a key, whose row is `row` if it has one. The key loses its lease.
    fn write(
        &mut self,
        entry: &mut EntryContext<'_>,
        row: Option<RowNumber>,
        key: &[u8],
        value: NewValue<'_>,
        deadline: Option<StoredDeadline>,
    ) -> RowNumber {
        let header = RowHeader::of(key, &value, entry.index, deadline);
        // Without a row, a new collection may continue one that pops have emptied.
        if row.is_some() || !matches!(value, NewValue::Large(Large::Collection(_))) {
            self.discard_held(entry, key);
        }
        if let Some(row) = row {
            if !self.leased.is_empty() {
                self.leased.detach(key);
            }
            self.begin_update(entry, row, deadline);
            self.finish_update(row, header, Some(value));
            return row;
        }
        assert!(!self.has_passed(deadline), "a key never gets a deadline in the past");
        if !self.tombstones.by_index.is_empty() {
            self.tombstones.remove(&Key::new(key));
        }
        entry.notify(Class::New, "new", key);
        let row = self.table.insert(key, header, value);
        self.totals.add(&self.table.get(row));
        row
    }

    /// Takes a row out of the totals, before it is written with this deadline. Returns its header.
    #[inline]
    fn begin_update(
        &mut self,
        entry: &mut EntryContext<'_>,
        row: RowNumber,
        deadline: Option<StoredDeadline>,
    ) -> RowHeader {
        assert!(!self.has_passed(deadline), "a key never gets a deadline in the past");
        let old = self.table.get(row);
        self.totals.subtract(&old);
        if self.unless_expired(old.found).is_none() {
            self.expired -= usize::from(self.has_passed(old.found.deadline));
            entry.record_change(old.key.to_bytes(), None); // expired, and not yet removed
            self.notify_expired(entry, &old.key, old.found.deadline);
            entry.notify(Class::New, "new", &old.key);
        }
        old.header()
    }

    #[inline]
    fn finish_update(&mut self, row: RowNumber, header: RowHeader, value: Option<NewValue<'_>>) {
        if let Some(Large::Collection(replaced)) = self.table.update(row, header, value) {
            self.garbage.add_collection(replaced);
        }
        self.totals.add(&self.table.get(row));
    }

    /// The key of a row and, unless it has expired, what it holds.
    #[inline]
    fn row(&self, row: RowNumber) -> (Slice<'_>, Option<Found<'_>>) {
        let row = self.table.get(row);
        (row.key, self.unless_expired(row.found))
    }

    fn unless_expired<'a>(&self, found: Found<'a>) -> Option<Found<'a>> {
        (!self.is_emptied(found.value) && !self.has_passed(found.deadline)).then_some(found)
    }

    fn has_passed(&self, deadline: Option<StoredDeadline>) -> bool {
        deadline.is_some_and(|deadline| self.clock.has_reached(deadline))
    }
}

/// Sums over all rows, and an index of some. A write subtracts the old row and adds the new one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct Totals {
    hashes: Sum,
    /// The size of the keys and values.
    bytes: u64,
    /// The number of elements in collections.
    elements: u64,
    /// See [`Collection::overhead_bytes`].
    overhead_bytes: u64,
    memory_bytes: Tally,
    expiring_hashes: FieldIndex,
}

impl Totals {
    #[inline]
    fn add(&mut self, row: &Row<'_>) {
        self.hashes.add(row.hash());
        self.bytes += row.bytes();
        if let Value::Collection(collection) = row.found.value {
            self.elements += collection.len() as u64;
            self.overhead_bytes += collection.overhead_bytes() as u64;
            if let Collection::ExpiringHash(hash) = collection {
                self.expiring_hashes.add(row, hash);
            }
        }
        self.memory_bytes.0 += row.memory_bytes();
    }

    #[inline]
    fn subtract(&mut self, row: &Row<'_>) {
        self.hashes.subtract(row.hash());
        self.bytes -= row.bytes();
        if let Value::Collection(collection) = row.found.value {
            self.elements -= collection.len() as u64;
            self.overhead_bytes -= collection.overhead_bytes() as u64;
            if let Collection::ExpiringHash(hash) = collection {
                self.expiring_hashes.remove(row, hash);
            }
        }
        // A copy of a collection may have less spare capacity than the original, or more.
        self.memory_bytes.0 = self.memory_bytes.0.saturating_sub(row.memory_bytes());
    }
}
