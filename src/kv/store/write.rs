//! The writes to the store. Each keeps the totals and the tombstones consistent with the table, and
//! records its change.

use std::mem;

use byteview::ByteView;

use super::key::Key;
use super::row::{Header, Large, NewValue, PACKED_STRING_BYTES_MAX};
use super::table::RowNumber;
use super::tombstones::Tombstones;
use super::value::pair_digest;
use super::{Class, EntryContext, Store, Value};
use crate::kv::bytes::Bytes;
use crate::kv::cluster::ClusterVersion;
use crate::kv::collections::Collection;
use crate::limits::FLUSH_TOMBSTONES_MAX;

/// Maximum total size of the keys of a flush that leaves tombstones. Part of the log format.
const FLUSH_TOMBSTONE_BYTES_MAX: usize = 1024 * 1024;

impl Store {
    /// Sets a key to a string. The deadline must be in the future.
    pub(in crate::kv) fn put(
        &mut self,
        entry: &mut EntryContext<'_>,
        key: Bytes,
        value: Bytes,
        deadline_ms: Option<u64>,
    ) {
        let row = self.table.row_to_set(&key);
        self.write(entry, row, &key, NewValue::string(&value, || value.clone()), deadline_ms);
        entry.record_change(key, Some(value));
    }

    /// Like `put`, but stores a copy, for a value that shares memory with a log entry or another
    /// key.
    pub(in crate::kv) fn put_copy(
        &mut self,
        entry: &mut EntryContext<'_>,
        key: Bytes,
        value: Bytes,
        deadline_ms: Option<u64>,
    ) {
        let row = self.table.row_to_set(&key);
        if value.len() > PACKED_STRING_BYTES_MAX
            && let Some(row) = row
            && let Some(Large::String(_)) = self.table.large_mut(row)
        {
            // Reuse the allocation of the old string, if possible.
            self.begin_update(entry, row, deadline_ms);
            if let Some(Large::String(string)) = self.table.large_mut(row) {
                string.copy_from(&value);
            }
            let digest = Some(pair_digest(&key, &value));
            self.finish_update(row, Header { version: entry.index, deadline_ms, digest }, None);
        } else {
            let copy = NewValue::string(&value, || Bytes::from(&value[..]));
            self.write(entry, row, &key, copy, deadline_ms);
        }
        entry.record_change(key, Some(value));
    }

    /// Sets a key to a collection that is not void. The deadline must be in the future.
    pub(in crate::kv) fn put_collection(
        &mut self,
        entry: &mut EntryContext<'_>,
        key: &Bytes,
        collection: Collection,
        deadline_ms: Option<u64>,
    ) {
        let value = NewValue::Large(Large::Collection(collection));
        let row = self.write(entry, self.table.row_of(key), key, value, deadline_ms);
        entry.record_value(key.clone(), self.table.get(row).found.value);
    }

    /// Replaces the string of an existing key and keeps its deadline.
    pub(in crate::kv) fn modify(
        &mut self,
        entry: &mut EntryContext<'_>,
        key: Bytes,
        modify: impl FnOnce(&[u8]) -> Bytes,
    ) {
        let row = self.table.row_of(&key).expect("only a key that exists is changed");
        let found = self.table.get(row).found;
        let Value::String(old) = found.value else { panic!("only a string is changed") };
        let (value, deadline_ms) = (modify(&old), found.deadline_ms);
        self.write(entry, Some(row), &key, NewValue::string(&value, || value.clone()), deadline_ms);
        entry.record_change(key, Some(value));
    }

    /// Edits the string of a key, after padding it with zeros to at least `length_min` bytes, and
    /// keeps its deadline. An absent key starts empty. The key must not hold a collection.
    ///
    /// The edit goes to a copy, because the change that FEED reports shares the old string.
    pub(in crate::kv) fn edit_string(
        &mut self,
        entry: &mut EntryContext<'_>,
        key: &Bytes,
        length_min: usize,
        edit: &mut dyn FnMut(&mut [u8]),
    ) {
        let found = self.find(key);
        let old = match found.map(|found| found.value) {
            Some(Value::String(string)) => string.get(),
            _ => &[],
        };
        let mut value = ByteView::fused(old, &vec![0; length_min.saturating_sub(old.len())]);
        edit(&mut value.get_mut().expect("the copy is not shared yet"));
        self.put(entry, key.clone(), value.into(), found.and_then(|found| found.deadline_ms));
    }

    /// Modifies the collection of an existing key in place, and keeps its deadline. `modify`
    /// returns whether that counts as a write. A collection that becomes void is deleted.
    pub(in crate::kv) fn modify_collection(
        &mut self,
        entry: &mut EntryContext<'_>,
        key: &Bytes,
        modify: &mut dyn FnMut(&mut Collection) -> bool,
    ) {
        let row = self.table.row_of(key).expect("only a key that exists is changed");
        let old = self.table.get(row);
        self.totals.subtract(&old);
        let header = Header { version: entry.index, ..old.header() };
        let Some(Large::Collection(collection)) = self.table.large_mut(row) else {
            panic!("only a collection is changed")
        };
        let (is_changed, is_empty) = (modify(collection), collection.is_void());
        if is_changed && !is_empty {
            entry.record_collection(key.clone(), collection);
            return self.finish_update(row, header, None);
        }
        self.totals.add(&self.table.get(row));
        if is_empty {
            self.remove(entry, key);
        }
    }

    /// Sets or removes the deadline of an existing key. The deadline must be in the future. As in
    /// Redis, this counts as a write for WATCH. The key gets a new version, so FEED reports it too.
    pub(in crate::kv) fn set_deadline(
        &mut self,
        entry: &mut EntryContext<'_>,
        key: &[u8],
        deadline_ms: Option<u64>,
    ) {
        let row = self.table.row_of(key).expect("only a key that exists gets a deadline");
        let old = self.begin_update(entry, row, deadline_ms);
        let header = Header { version: entry.index, deadline_ms, ..old };
        self.finish_update(row, header, None);
        let row = self.table.get(row);
        entry.record_value(row.key.to_bytes(), row.found.value);
    }

    /// Deletes a key. An absent key is treated as if it had just been created: it too gets a
    /// tombstone and a change.
    pub(in crate::kv) fn remove(&mut self, entry: &mut EntryContext<'_>, key: &Bytes) {
        if let Some(row) = self.table.row_of(key) {
            if entry.is_notifying() && self.row(row).1.is_none() {
                entry.notify(Class::Expired, "expired", key);
            }
            self.unlink(row);
        }
        entry.record_change(key.clone(), None);
        self.tombstones.record(Key::new(Bytes::from(&key[..])), entry.index, entry.version);
    }

    /// Deletes every key. The keys leave tombstones, and one that had already expired does not
    /// count as modified for WATCH.
    ///
    /// From cluster version 6 on, only a small store is cleared like that. Otherwise the horizon
    /// rises to this entry, which takes constant time. Every key then counts as modified, even one
    /// that did not exist.
    pub(in crate::kv) fn clear(&mut self, entry: &mut EntryContext<'_>) {
        let keys = || self.table.skip_keys(0).map(|row| self.table.get(row).key.get());
        entry.record_flush(self.table.len(), keys());
        let is_small = self.table.len() <= FLUSH_TOMBSTONES_MAX
            && keys().map(<[u8]>::len).sum::<usize>() <= FLUSH_TOMBSTONE_BYTES_MAX;
        if entry.version >= ClusterVersion::V6 && !is_small {
            let old = mem::replace(&mut self.tombstones, Tombstones::with_horizon(entry.index));
            return self.discard_keys(old);
        }
        for row in self.table.iter() {
            let index = self.unless_expired(row.found).map_or(row.found.version, |_| entry.index);
            self.tombstones.record(Key::new(row.key.to_bytes()), index, entry.version);
        }
        self.discard_keys(Tombstones::default());
    }

    /// Stores a value under a key, whose row is `row` if it has one.
    fn write(
        &mut self,
        entry: &mut EntryContext<'_>,
        row: Option<RowNumber>,
        key: &[u8],
        value: NewValue<'_>,
        deadline_ms: Option<u64>,
    ) -> RowNumber {
        let header = Header::of(key, &value, entry.index, deadline_ms);
        if let Some(row) = row {
            self.begin_update(entry, row, deadline_ms);
            self.finish_update(row, header, Some(value));
            return row;
        }
        assert!(!self.has_passed(deadline_ms), "a key never gets a deadline in the past");
        self.tombstones.remove(&Key::new(key));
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
        deadline_ms: Option<u64>,
    ) -> Header {
        assert!(!self.has_passed(deadline_ms), "a key never gets a deadline in the past");
        let old = self.table.get(row);
        self.totals.subtract(&old);
        if self.has_passed(old.found.deadline_ms) {
            self.expired -= 1;
            entry.record_change(old.key.to_bytes(), None); // expired, and not yet removed
            entry.notify(Class::Expired, "expired", &old.key);
            entry.notify(Class::New, "new", &old.key);
        }
        old.header()
    }

    #[inline]
    fn finish_update(&mut self, row: RowNumber, header: Header, value: Option<NewValue<'_>>) {
        self.garbage.add_value(self.table.update(row, header, value));
        self.totals.add(&self.table.get(row));
    }

    /// Removes a row, without a tombstone or a change.
    pub(super) fn unlink(&mut self, row: RowNumber) {
        let old = self.table.get(row);
        self.totals.subtract(&old);
        self.expired -= usize::from(self.has_passed(old.found.deadline_ms));
        self.garbage.add_value(self.table.remove(row));
    }
}
