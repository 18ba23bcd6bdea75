//! Writes to keys that hold a collection.

use super::key::Key;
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
        self.put(entry, key.clone(), Bytes::default(), deadline_ms);
        let (_, found) = self.values.get_mut(&Key::new(key)).expect("the key was just put");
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
        let collection = found.collection.as_mut().expect("the key holds a collection");
        if !modify(collection) {
            return;
        }
        if collection.len() == 0 {
            self.remove(entry, key);
        } else {
            self.modify(entry, key.clone(), Bytes::clone);
        }
    }
}
