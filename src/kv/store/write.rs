//! The writes that edit a string, change a deadline or delete keys.

use std::mem;

use byteview::ByteView;

use super::key::Key;
use super::leases::LeasedKeys;
use super::table::{Large, NewValue, RowHeader, RowNumber};
use super::tombstones::Tombstones;
use super::{
    COPIED_STRING_BYTES_MAX, Edit, EntryContext, HeldPops, PatchedString, Store, StoredDeadline,
    StoredString, Value,
};
use crate::config::limits::FLUSH_TOMBSTONES_MAX;
use crate::kv::bytes::Bytes;
use crate::kv::cluster::since;

/// Maximum total size of the keys of a flush that leaves tombstones. Part of the log format.
const FLUSH_TOMBSTONE_BYTES_MAX: usize = 1024 * 1024;

impl EntryContext<'_> {
    /// Whether a string of this length becomes [patched](super::patched) by an edit or a move.
    pub(in crate::kv) fn patches(&self, length: usize) -> bool {
        self.version >= since::PATCHED_STRINGS && length > COPIED_STRING_BYTES_MAX
    }
}

impl Store {
    /// Replaces the string of an existing key, and keeps its deadline and its lease.
    pub(in crate::kv) fn modify(&mut self, entry: &mut EntryContext<'_>, key: Bytes, value: Bytes) {
        let row = self.table.row_to_set(&key).expect("only a key that exists is changed");
        let deadline = self.table.get(row).found.deadline;
        let lease = self.lease_of(&key);
        self.write(entry, Some(row), &key, NewValue::string(&value, || value.clone()), deadline);
        self.keep_lease(&key, lease);
        entry.record_change(key, Some(value));
    }

    /// Edits the string of a key, after padding it with zeros to `length` bytes, and keeps its
    /// deadline and its lease. An absent key starts empty. The key must not hold a collection.
    pub(in crate::kv) fn edit_string(
        &mut self,
        entry: &mut EntryContext<'_>,
        key: &Bytes,
        length: usize,
        edits: &[Edit<'_>],
    ) {
        let found = self.find(key);
        let lease = self.lease_of(key);
        let deadline = found.and_then(|found| found.deadline);
        let old = match found.map(|found| found.value) {
            Some(Value::String(string)) => string,
            _ => StoredString::EMPTY,
        };
        if entry.patches(length) {
            let string = old.to_patched().edited(length, edits, entry.index);
            self.put_patched(entry, key.clone(), string, deadline);
            return self.keep_lease(key, lease);
        }
        let mut copy = ByteView::fused(&old.joined(), &vec![0; length - old.len()]);
        let mut bytes = copy.get_mut().expect("the copy is not shared yet");
        edits.iter().for_each(|(at, part)| bytes[*at..at + part.len()].copy_from_slice(part));
        drop(bytes);
        self.put(entry, key.clone(), copy.into(), deadline);
        self.keep_lease(key, lease);
    }

    /// Sets a key to a patched string. The deadline must be in the future.
    pub(in crate::kv) fn put_patched(
        &mut self,
        entry: &mut EntryContext<'_>,
        key: Bytes,
        string: PatchedString,
        deadline: Option<StoredDeadline>,
    ) {
        let value = NewValue::Large(Large::Patched(string));
        let row = self.write(entry, self.table.row_of(&key), &key, value, deadline);
        entry.record_value(key, self.table.get(row).found.value);
    }

    /// Sets or removes the deadline of an existing key. The deadline must be in the future. As in
    /// Redis, this counts as a write for WATCH. The key gets a new version, so FEED reports it too.
    pub(in crate::kv) fn set_deadline(
        &mut self,
        entry: &mut EntryContext<'_>,
        key: &[u8],
        deadline: Option<StoredDeadline>,
    ) {
        let row = self.table.row_to_set(key).expect("only a key that exists gets a deadline");
        let old = self.begin_update(entry, row, deadline);
        let header = RowHeader { version: entry.index, deadline, ..old };
        self.finish_update(row, header, None);
        let row = self.table.get(row);
        entry.record_value(row.key.to_bytes(), row.found.value);
    }

    /// Deletes a key. An absent key is treated as if it had just been created: it too gets a
    /// tombstone and a change.
    pub(in crate::kv) fn remove(&mut self, entry: &mut EntryContext<'_>, key: &Bytes) {
        if let Some(row) = self.table.row_to_set(key) {
            if entry.is_notifying() && self.row(row).1.is_none() {
                self.notify_expired(entry, key, self.table.get(row).found.deadline);
            }
            self.unlink(row);
        }
        entry.record_change(key.clone(), None);
        self.record_tombstone(entry, Bytes::from(&key[..]), entry.index);
    }

    /// Deletes every key. The keys leave tombstones, and one that had already expired does not
    /// count as modified for WATCH.
    ///
    /// From cluster version 6 on, only a small store is cleared like that. Otherwise the horizon
    /// rises to this entry, which takes constant time. Every key then counts as modified, even one
    /// that did not exist.
    pub(in crate::kv) fn clear(&mut self, entry: &mut EntryContext<'_>) {
        self.held_pops = HeldPops::default();
        self.leased = LeasedKeys::default();
        let keys = || self.table.skip_keys(0).map(|row| self.table.get(row).key.get());
        entry.record_flush(self.table.len(), keys());
        self.flushes.0 += 1;
        let is_small = self.table.len() <= FLUSH_TOMBSTONES_MAX
            && keys().map(<[u8]>::len).sum::<usize>() <= FLUSH_TOMBSTONE_BYTES_MAX;
        if entry.version >= since::LARGE_FLUSHES && !is_small {
            let old = mem::replace(&mut self.tombstones, Tombstones::with_horizon(entry.index));
            return self.discard_keys(old);
        }
        for row in self.table.iter() {
            let index = self.unless_expired(row.found).map_or(row.found.version, |_| entry.index);
            self.tombstones.record(Key::new(row.key.to_bytes()), index, entry.version);
        }
        self.trim_tombstones();
        self.discard_keys(Tombstones::default());
    }

    /// Removes a row, without a tombstone or a change.
    pub(super) fn unlink(&mut self, row: RowNumber) {
        let old = self.table.get(row);
        self.totals.subtract(&old);
        if !self.leased.is_empty() {
            self.leased.detach(&old.key);
        }
        self.expired -= usize::from(self.has_passed(old.found.deadline));
        if let Some(Large::Collection(removed)) = self.table.remove(row) {
            self.garbage.add_collection(removed);
        }
    }
}
