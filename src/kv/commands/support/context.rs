//! A command's access to its database.

use super::{Budget, Failure, Random};
use crate::kv::bytes::{Bytes, Slice};
use crate::kv::cluster::ClusterVersion;
use crate::kv::collections::{Collection, CollectionType, Fields, FieldsMut, Hash};
use crate::kv::database::Database;
use crate::kv::request::KeySubset;
use crate::kv::store::{Class, Clock, Databases, EntryContext, Store, StoredString, Value};

/// The context of a command that only reads.
#[derive(Clone, Copy)]
pub(crate) struct Reader<'a> {
    pub(in crate::kv::commands) store: &'a Store,
    /// The keys that a listing may reveal, unless it may reveal all.
    pub(in crate::kv::commands) subset: Option<&'a KeySubset<'a>>,
    pub(in crate::kv::commands) budget: &'a Budget,
    pub(in crate::kv::commands) random: &'a Random,
    /// The log time of the entry or, for a read outside the log, the server's estimate of it.
    pub(in crate::kv::commands) now_ms: u64,
    /// The version whose rules apply: that of the entry, or the latest outside the log.
    pub(in crate::kv::commands) version: ClusterVersion,
}

/// The context of a command that writes.
pub(crate) struct Writer<'a, 'entry> {
    pub(in crate::kv::commands) databases: &'a mut Databases,
    /// The database that the command's keys are in.
    pub(in crate::kv::commands) database: Database,
    pub(in crate::kv::commands) entry: &'a mut EntryContext<'entry>,
    pub(in crate::kv::commands) budget: &'a Budget,
    pub(in crate::kv::commands) random: &'a Random,
    /// Maximum length of a string that the command lengthens.
    pub(in crate::kv::commands) value_bytes_max: usize,
}

impl<'a> Reader<'a> {
    /// The time of day, in milliseconds since the Unix epoch.
    pub(in crate::kv::commands) fn unix_ms(self) -> u64 {
        self.store.clock().advanced_to(self.now_ms).unix_ms()
    }

    pub(in crate::kv::commands) fn may_list(self, key: &[u8]) -> bool {
        self.subset.is_none_or(|subset| (subset.contains)(key))
    }

    /// The value of a key, whatever its type.
    pub(in crate::kv::commands) fn value(self, key: &[u8]) -> Option<Value<'a>> {
        self.store.find(key).map(|found| found.value)
    }

    /// The collection at a key. Fails if the key has another type.
    pub(in crate::kv::commands) fn get<C: CollectionType>(
        self,
        key: &[u8],
    ) -> Result<Option<&'a C>, Failure> {
        self.value(key).map(as_collection).transpose()
    }

    /// The hash at a key. Fails if the key has another type.
    pub(in crate::kv::commands) fn hash(self, key: &[u8]) -> Result<Option<Fields<'a>>, Failure> {
        self.value(key).map(|value| as_hash(value, self.store.clock())).transpose()
    }

    /// Like `string`, for a command that needs all bytes in one piece.
    pub(in crate::kv::commands) fn joined_string(
        self,
        key: &[u8],
    ) -> Result<Option<Slice<'a>>, Failure> {
        self.string(key)?.map(|string| self.budget.join(string)).transpose()
    }

    /// The string at a key. Fails if the key has another type.
    pub(in crate::kv::commands) fn string(
        self,
        key: &[u8],
    ) -> Result<Option<StoredString<'a>>, Failure> {
        Ok(self.store.string(key)?)
    }
}

fn as_collection<C: CollectionType>(value: Value<'_>) -> Result<&C, Failure> {
    match value {
        Value::Collection(it) => C::of(it).ok_or_else(Failure::wrong_type),
        Value::String(_) => Err(Failure::wrong_type()),
    }
}

fn as_hash(value: Value<'_>, clock: Clock) -> Result<Fields<'_>, Failure> {
    match value {
        Value::Collection(it) => Fields::of(it, clock).ok_or_else(Failure::wrong_type),
        Value::String(_) => Err(Failure::wrong_type()),
    }
}

impl<'entry> Writer<'_, 'entry> {
    pub(in crate::kv::commands) fn reader(&self) -> Reader<'_> {
        let store = self.databases.get(self.database);
        Reader {
            store,
            subset: None,
            budget: self.budget,
            random: self.random,
            now_ms: store.clock_ms(),
            version: self.entry.version,
        }
    }

    /// The store of a database, and the entry to pass to its methods.
    pub(in crate::kv::commands) fn select(
        &mut self,
        database: Database,
    ) -> (&mut Store, &mut EntryContext<'entry>) {
        (self.databases.select(self.entry, database), self.entry)
    }

    pub(in crate::kv::commands) fn get<C: CollectionType>(
        &self,
        key: &[u8],
    ) -> Result<Option<&C>, Failure> {
        self.reader().get(key)
    }

    /// Modifies the collection at a key, which starts empty if the key is absent and is deleted if
    /// it ends [void](Collection::is_void). `modify` is called once, and returns whether the key
    /// counts as written, for its version, WATCH and FEED. It must if it has changed an element.
    pub(in crate::kv::commands) fn update<C: CollectionType>(
        &mut self,
        key: &Bytes,
        mut modify: impl FnMut(&mut C) -> bool,
    ) -> Result<(), Failure> {
        if let Some((row, value)) = self.reader().store.find_row(key) {
            as_collection::<C>(value)?;
            let mut modify = |it: &mut Collection| C::of_mut(it).is_some_and(&mut modify);
            let (store, entry) = self.select(self.database);
            store.modify_collection(entry, key, row, &mut modify);
        } else {
            let mut collection = C::default();
            modify(&mut collection);
            let created: Collection = collection.into();
            if !created.is_void() {
                let (store, entry) = self.select(self.database);
                store.create_collection(entry, key, created, None);
            }
        }
        Ok(())
    }

    /// Like `update`, for a hash. `modify` returns the events to publish, and the key counts as
    /// written if there is one.
    pub(in crate::kv::commands) fn update_hash<'e>(
        &mut self,
        key: &Bytes,
        mut modify: impl FnMut(&mut FieldsMut<'_>) -> &'e [&'e str],
    ) -> Result<(), Failure> {
        let clock = self.reader().store.clock();
        let mut events = &[][..];
        let mut modify = |collection: &mut Collection| {
            events = modify(&mut FieldsMut { collection, clock });
            !events.is_empty()
        };
        if let Some((row, value)) = self.reader().store.find_row(key) {
            as_hash(value, clock)?;
            let (store, entry) = self.select(self.database);
            store.modify_collection(entry, key, row, &mut modify);
        } else if let mut created = Hash::default().into()
            && modify(&mut created)
            && !created.is_void()
        {
            let (store, entry) = self.select(self.database);
            store.create_collection(entry, key, created, None);
        }
        if let [earlier @ .., last] = events
            && self.entry.is_notifying()
        {
            earlier.iter().for_each(|event| self.notify(Class::Hash, event, key));
            self.notify_update(&Hash::default().into(), last, key);
        }
        Ok(())
    }

    /// Replaces a key of any type, and removes its deadline. A void collection deletes the key.
    pub(in crate::kv::commands) fn replace(&mut self, key: &Bytes, collection: Collection) {
        if !collection.is_void() {
            let (store, entry) = self.select(self.database);
            store.put_collection(entry, key, collection, None);
        } else {
            self.delete(key);
        }
    }

    /// Like `update`, but `modify` returns the number of elements that it has changed. Unless that
    /// is 0, this publishes `event` in the class of the type, and then `del` if the key is gone.
    pub(in crate::kv::commands) fn update_as<C: CollectionType>(
        &mut self,
        event: &str,
        key: &Bytes,
        mut modify: impl FnMut(&mut C) -> usize,
    ) -> Result<usize, Failure> {
        let mut changed = 0;
        self.update(key, |collection: &mut C| {
            changed = modify(collection);
            changed > 0
        })?;
        if changed > 0 && self.entry.is_notifying() {
            self.notify_update(&C::default().into(), event, key);
        }
        Ok(changed)
    }

    /// Like `update_as`, for a write that always counts. Returns the result of `modify`.
    pub(in crate::kv::commands) fn write_as<C: CollectionType, T: Default>(
        &mut self,
        event: &str,
        key: &Bytes,
        mut modify: impl FnMut(&mut C) -> T,
    ) -> Result<T, Failure> {
        let mut result = T::default();
        self.update_as(event, key, |collection| {
            result = modify(collection);
            1
        })?;
        Ok(result)
    }

    fn notify_update(&mut self, like: &Collection, event: &str, key: &[u8]) {
        self.notify(Class::of_type(like.type_name()), event, key);
        if self.reader().value(key).is_none() {
            self.notify(Class::Generic, "del", key);
        }
    }

    /// Like `replace`, and publishes `event` unless the key is deleted.
    pub(in crate::kv::commands) fn replace_as(
        &mut self,
        event: &str,
        key: &Bytes,
        value: Collection,
    ) {
        let class = (!value.is_void()).then(|| Class::of_type(value.type_name()));
        self.replace(key, value);
        if let Some(class) = class {
            self.notify(class, event, key);
        }
    }

    /// Publishes a keyspace notification. Call it after the write, which may publish `new`.
    pub(in crate::kv::commands) fn notify(&mut self, class: Class, event: &str, key: &[u8]) {
        self.entry.database = self.database;
        self.entry.notify(class, event, key);
    }

    /// Sets a key of any type to a string, and removes its deadline.
    pub(in crate::kv::commands) fn replace_string(&mut self, key: &Bytes, value: Bytes) {
        let (store, entry) = self.select(self.database);
        store.put(entry, key.clone(), value, None);
    }

    /// Sets a key that is absent or holds a string, and keeps its deadline and its lease.
    pub(in crate::kv::commands) fn update_string(&mut self, key: &Bytes, value: Bytes) {
        let deadline = self.reader().store.find(key).and_then(|found| found.deadline);
        let (store, entry) = self.select(self.database);
        let lease = store.lease_of(key);
        store.put(entry, key.clone(), value, deadline);
        store.keep_lease(key, lease);
    }

    /// Deletes a key of any type, with the event `del`. Returns whether it existed.
    pub(in crate::kv::commands) fn delete(&mut self, key: &Bytes) -> bool {
        self.discard_all_held(key);
        self.empty(key)
    }

    /// Like `delete`, for a write that happens to remove every element. Held elements stay.
    pub(in crate::kv::commands) fn empty(&mut self, key: &Bytes) -> bool {
        let exists = self.reader().store.find(key).is_some();
        if exists {
            let (store, entry) = self.select(self.database);
            store.delete_existing(entry, key);
        }
        exists
    }
}
