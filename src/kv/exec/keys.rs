//! Commands that treat a key as a whole, whatever its type: DEL, RENAME, COPY and FLUSHDB.

use crate::kv::cluster::ClusterVersion;
use crate::kv::collections::Collection;
use crate::kv::command::Bytes;
use crate::kv::reply::Reply;
use crate::kv::store::{Class, EntryContext, Found, Store, Value};
use crate::limits::FLUSHED_KEYS_MAX;

/// A key's value and deadline, detached from the store so that they can be written to another key.
pub(in crate::kv) struct Detached {
    value: OwnedValue,
    deadline_ms: Option<u64>,
}

enum OwnedValue {
    String(Bytes),
    /// A clone, which takes constant time.
    Collection(Collection),
}

impl From<Found<'_>> for Detached {
    fn from(found: Found<'_>) -> Detached {
        let value = match found.value {
            Value::String(string) => OwnedValue::String(string.to_bytes()),
            Value::Collection(collection) => OwnedValue::Collection(collection.clone()),
        };
        Detached { value, deadline_ms: found.deadline_ms }
    }
}

impl Store {
    /// Deletes a key. Returns whether it existed.
    pub(super) fn delete(&mut self, entry: &mut EntryContext<'_>, key: &Bytes) -> bool {
        let exists = self.find(key).is_some();
        if exists {
            self.delete_existing(entry, key);
        }
        exists
    }

    /// Deletes a key that exists, with the event `del`.
    pub(in crate::kv) fn delete_existing(&mut self, entry: &mut EntryContext<'_>, key: &Bytes) {
        self.remove(entry, key);
        entry.notify(Class::Generic, "del", key);
    }

    pub(super) fn rename(
        &mut self,
        entry: &mut EntryContext<'_>,
        key: &Bytes,
        new_key: Bytes,
        if_absent: bool,
    ) -> Reply {
        let Some(found) = self.find(key) else { return Reply::no_such_key() };
        if if_absent && self.find(&new_key).is_some() {
            return Reply::Integer(0);
        }
        // Renaming a key to itself changes nothing.
        if *key != new_key {
            let moved = Detached::from(found);
            self.remove(entry, key);
            self.notify_replaced(entry, &new_key);
            self.put_moved(entry, new_key.clone(), moved);
            entry.notify(Class::Generic, "rename_from", key);
            entry.notify(Class::Generic, "rename_to", &new_key);
        }
        if if_absent { Reply::Integer(1) } else { Reply::Ok }
    }

    pub(super) fn copy(
        &mut self,
        entry: &mut EntryContext<'_>,
        key: &Bytes,
        new_key: Bytes,
        replace: bool,
    ) -> Reply {
        let Some(found) = self.find(key) else { return Reply::Integer(0) };
        if !replace && self.find(&new_key).is_some() {
            return Reply::Integer(0);
        }
        self.put_copied(entry, new_key, found.into());
        Reply::Integer(1)
    }

    /// Sets a key to what another one held until it was removed.
    pub(in crate::kv) fn put_moved(
        &mut self,
        entry: &mut EntryContext<'_>,
        key: Bytes,
        Detached { value, deadline_ms }: Detached,
    ) {
        match value {
            OwnedValue::String(string) => self.put(entry, key, string, deadline_ms),
            OwnedValue::Collection(it) => self.put_collection(entry, &key, it, deadline_ms),
        }
    }

    /// Sets a key to what another one still holds.
    ///
    /// The two could share a string, but would not after a restart from a snapshot, and a
    /// restarting server must not need more memory than a running one. They do share a collection,
    /// which may be too large to copy within one entry, but each counts it in full.
    pub(in crate::kv) fn put_copied(
        &mut self,
        entry: &mut EntryContext<'_>,
        key: Bytes,
        copied: Detached,
    ) {
        self.notify_replaced(entry, &key);
        match copied.value {
            OwnedValue::String(it) => self.put_copy(entry, key.clone(), it, copied.deadline_ms),
            OwnedValue::Collection(_) => self.put_moved(entry, key.clone(), copied),
        }
        entry.notify(Class::Generic, "copy_to", &key);
    }

    /// As in Redis, a key that RENAME or COPY overwrites counts as new.
    fn notify_replaced(&self, entry: &mut EntryContext<'_>, key: &[u8]) {
        if entry.is_notifying() && self.find(key).is_some() {
            entry.notify(Class::New, "new", key);
        }
    }

    /// Below cluster version 6 this takes time for each key, and is therefore bounded.
    pub(super) fn flush(&mut self, entry: &mut EntryContext<'_>) -> Reply {
        if entry.version < ClusterVersion::V6 && self.len() > FLUSHED_KEYS_MAX {
            return Reply::too_many_keys(FLUSHED_KEYS_MAX);
        }
        self.clear(entry);
        Reply::Ok
    }
}
