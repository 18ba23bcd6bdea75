//! Writes to keys that hold a collection.

use super::key::Key;
use super::value::collection_digest;
use super::{EntryContext, Store};
use crate::kv::bytes::Bytes;
use crate::kv::collections::Collection;

impl Store {
    /// Sets a key to a collection that is not empty. The deadline must be in the future.
    pub(in crate::kv) fn put_collection(
        &mut self,
        entry: &mut EntryContext<'_>,
        key: &Bytes,
        collection: Collection,
        deadline_ms: Option<u64>,
    ) {
        self.put_unreported(entry, key, &Bytes::default(), deadline_ms, Bytes::clone_from);
        let (_, found) = self.values.get_mut(&Key::new(key)).expect("the key was just put");
        self.sum.subtract(found.hash());
        found.digest = collection_digest(key, collection.state_hash());
        self.sum.add(found.hash());
        self.bytes += collection.bytes() as u64;
        report(entry, key.clone(), &collection);
        found.collection = Some(collection);
    }

    /// Modifies the collection of an existing key in place, and keeps its deadline. `modify`
    /// returns whether it has changed anything. A collection that becomes empty is deleted.
    pub(in crate::kv) fn modify_collection(
        &mut self,
        entry: &mut EntryContext<'_>,
        key: &Bytes,
        modify: &mut dyn FnMut(&mut Collection) -> bool,
    ) {
        let (_, found) = self.values.get_mut(&Key::new(key)).expect("the key exists");
        let old_hash = found.hash();
        let collection = found.collection.as_mut().expect("the key holds a collection");
        let old_bytes = collection.bytes();
        if !modify(collection) {
            return;
        }
        self.bytes = self.bytes - old_bytes as u64 + collection.bytes() as u64;
        if collection.len() == 0 {
            self.remove(entry, key);
            return;
        }
        report(entry, key.clone(), collection);
        found.digest = collection_digest(key, collection.state_hash());
        found.version = entry.index;
        self.sum.subtract(old_hash);
        self.sum.add(found.hash());
    }
}

pub(super) fn report(entry: &mut EntryContext<'_>, key: Bytes, _collection: &Collection) {
    entry.record_change(key, Some(Bytes::default()));
}
