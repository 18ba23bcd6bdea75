//! Tests of what the store does with many keys and large values.

use super::StoredDeadline::LogTime;
use super::*;
use crate::config::limits::FLUSH_TOMBSTONES_MAX;
use crate::kv::cluster::ClusterVersion;
use crate::kv::collections::{Collection, CollectionType, List};

/// A store that applies entries at one cluster version.
struct Applier {
    store: Store,
    version: ClusterVersion,
    index: u64,
}

impl Applier {
    fn new(version: ClusterVersion) -> Applier {
        Applier { store: Store::default(), version, index: 0 }
    }

    /// Applies an entry that removes one expired key and then runs `write`. Returns whether it has
    /// left garbage.
    fn apply(&mut self, now_ms: u64, write: impl FnOnce(&mut Store, &mut EntryContext)) -> bool {
        self.index += 1;
        let mut events = Vec::new();
        let mut entry = EntryContext::new(self.index, self.version, &mut events);
        self.store.advance(&mut entry, now_ms, 1);
        write(&mut self.store, &mut entry);
        self.store.check();
        assert_eq!(self.store.recomputed_sum(), self.store.totals.hashes);
        !self.store.garbage.is_empty()
    }

    fn fill(&mut self, keys: usize, deadline_ms: Option<u64>) {
        let deadline = deadline_ms.map(LogTime);
        self.apply(0, |store, entry| {
            for key in 0..keys {
                store.put(entry, key.to_string().into(), Bytes::from("value"), deadline);
            }
        });
    }
}

fn list(elements: usize) -> Collection {
    let mut list = List::default();
    (0..elements).for_each(|at| list.insert(at, &[b'e'; 32]));
    list.into()
}

/// Each kind of value replaces each other kind, with and without a deadline.
#[test]
fn the_hash_and_the_sizes_follow_every_write() {
    let mut applier = Applier::new(ClusterVersion::V6);
    let key = Bytes::from("key");
    applier.fill(3, None);
    let lengths = [None, Some(0), Some(33), Some(600), Some(700)];
    for length in lengths.iter().flat_map(|old| lengths.iter().flat_map(move |new| [old, new])) {
        let deadline_ms = applier.index.is_multiple_of(2).then_some(9);
        let deadline = deadline_ms.map(LogTime);
        let value = length.map(|length| Bytes::from(vec![applier.index as u8; length]));
        applier.apply(0, |store, entry| match value.clone() {
            Some(value) => store.put_copy(entry, key.clone(), value, deadline),
            None => store.put_collection(entry, &key, list(2), deadline),
        });
        let found = applier.store.get(&key).expect("it was set");
        assert_eq!((&found.value, found.deadline_ms), (&value.unwrap_or_default(), deadline_ms));
        applier.apply(0, |store, entry| {
            store.set_deadline(entry, &key, deadline.xor(Some(LogTime(8))))
        });
        applier.apply(0, |store, entry| match length {
            Some(_) => {
                store.edit_string(entry, &key, store.string_bytes(&key).max(20), &[(19, &[255])])
            }
            None => {
                let (row, _) = store.find_row(&key).expect("it was set");
                store.modify_collection(entry, &key, row, &mut |collection| {
                    List::of_mut(collection).expect("a list").insert(0, b"first");
                    true
                })
            }
        });
        assert_eq!(applier.store.last_modified(&key), applier.index);
    }
}

#[test]
fn a_large_collection_is_set_aside_however_it_is_removed() {
    type Removal = fn(&mut Store, &mut EntryContext, Bytes);
    let removals: [(u64, Removal); 5] = [
        (0, |store, entry, key| store.remove(entry, &key)),
        (0, |store, entry, key| store.put_copy(entry, key, Bytes::default(), None)),
        (0, |store, entry, key| store.put_collection(entry, &key, list(1), None)),
        (0, |store, entry, _| store.clear(entry)),
        (9, |_, _, _| {}), // it expires
    ];
    for (collection, is_large) in [(list(3000), true), (list(3), false)] {
        for (now_ms, remove) in removals {
            let mut applier = Applier::new(ClusterVersion::V6);
            let key = Bytes::from("key");
            applier.apply(0, |store, entry| {
                store.put_collection(entry, &key, collection.clone(), Some(LogTime(9)))
            });
            assert_eq!(applier.apply(now_ms, |store, entry| remove(store, entry, key)), is_large);
            assert!(!applier.apply(now_ms, |_, _| {}), "garbage that nobody takes is freed");
        }
    }
}

/// WATCH compares `last_modified` with the index at which it read the key.
#[test]
fn only_a_large_flush_at_version_6_modifies_absent_keys() {
    for (version, keys, raises_horizon) in [
        (ClusterVersion::V6, 0, false),
        (ClusterVersion::V6, FLUSH_TOMBSTONES_MAX, false),
        (ClusterVersion::V6, FLUSH_TOMBSTONES_MAX + 1, true),
        (ClusterVersion::V1, FLUSH_TOMBSTONES_MAX + 1, false),
    ] {
        let mut applier = Applier::new(version);
        applier.fill(keys, None);
        applier.apply(0, Store::clear);
        let Applier { mut store, index, .. } = applier;
        assert_eq!((store.len(), store.bytes(), store.memory_bytes()), (0, 0, 0));
        assert_eq!(store.last_modified(b"0") == index, keys > 0);
        assert_eq!(store.last_modified(b"absent") == index, raises_horizon);
        assert_eq!(store.tombstones.iter().count(), if raises_horizon { 0 } else { keys });
        assert_eq!(store.garbage.free_part() > 0, keys > 0);
    }
}

#[test]
fn keys_with_one_deadline_expire_at_once_and_are_removed_in_key_order() {
    let mut applier = Applier::new(ClusterVersion::V6);
    applier.fill(300, Some(5));
    applier.apply(4, |store, entry| store.set_deadline(entry, b"0", Some(LogTime(6))));
    applier.apply(5, |_, _| {});
    let store = &applier.store;
    assert_eq!((store.len(), store.len_with_expired(), store.expirations()), (1, 299, 299));
    let first = store.skip_keys(0).map(|(key, found)| (key.get(), found.is_some())).take(2);
    assert!(first.eq([(&b"0"[..], true), (b"10", false)]));
}

/// A packed string, a long string, and a list with short and long elements.
fn values_to_defragment() -> Databases {
    let mut applier = Applier::new(ClusterVersion::V6);
    let mut list = List::default();
    (0..400).for_each(|at| list.insert(at, &vec![at as u8; 3 * at + 1]));
    applier.fill(40, None);
    applier.apply(0, |store, entry| {
        store.put(entry, Bytes::from("long"), Bytes::from(vec![7_u8; 5000]), None);
        store.put_collection(entry, &Bytes::from("list"), list.into(), None);
    });
    Databases::from(applier.store)
}

fn addresses(databases: &Databases) -> Vec<*const u8> {
    let of_row = |row: Row<'_>| match row.found.value {
        Value::String(string) => vec![string.joined().get().as_ptr()],
        Value::Collection(collection) => {
            let list = List::of(collection).expect("a list");
            (0..list.len()).map(|at| list.nth(at).get().as_ptr()).collect()
        }
    };
    databases.first().table.rows().flat_map(of_row).collect()
}

/// Returns the number of steps.
fn defragment(databases: &mut Databases) -> usize {
    let mut cursor = DefragmentCursor::default();
    (1..10_000).find(|_| databases.defragment(&mut cursor, 4096)).expect("a pass ends")
}

#[test]
fn defragmenting_moves_every_value_in_small_steps_and_changes_no_state() {
    let mut databases = values_to_defragment();
    let expected = values_to_defragment();
    let before = addresses(&databases);
    assert!(defragment(&mut databases) > 30);
    assert!(addresses(&databases).iter().zip(&before).all(|(new, old)| new != old));
    assert!(databases == expected);
    assert_eq!(databases.memory_bytes(), expected.memory_bytes());
    assert_eq!(databases.first().recomputed_sum(), expected.first().totals.hashes);
    databases.first().check();
}

#[test]
fn defragmenting_leaves_shared_values_in_place() {
    let mut databases = values_to_defragment();
    let view = databases.clone();
    defragment(&mut databases);
    assert_eq!(addresses(&databases), addresses(&view));
}
