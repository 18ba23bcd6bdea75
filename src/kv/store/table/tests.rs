//! Tests of the table against an ordinary ordered map.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash};
use std::iter;

use fastrand::Rng;

use super::leaf::{PACKED_KEY_BYTES_MAX, PACKED_STRING_BYTES_MAX};
use super::*;

/// A table, and a map from each key to its value, version and deadline.
#[derive(Clone, Default)]
struct Pair {
    table: Table,
    model: BTreeMap<Vec<u8>, (Vec<u8>, u64, Option<StoredDeadline>)>,
}

impl Pair {
    fn put(&mut self, key: &[u8], value: Vec<u8>, version: u64, deadline: Option<StoredDeadline>) {
        let new = NewValue::string(&value, || Bytes::from(&value));
        let header = RowHeader::of(key, &new, version, deadline);
        self.table.prefetch_sets(&[key]);
        match self.table.row_to_set(key) {
            Some(row) => _ = self.table.update(row, header, Some(new)),
            None => _ = self.table.insert(key, header, new),
        }
        self.model.insert(key.to_vec(), (value, version, deadline));
    }

    fn set_deadline(&mut self, key: &[u8], deadline: Option<StoredDeadline>) {
        if let Some(row) = self.table.row_of(key) {
            self.table.update(row, RowHeader { deadline, ..self.table.get(row).header() }, None);
            self.model.get_mut(key).expect("the table has the key").2 = deadline;
        }
    }

    fn remove(&mut self, key: &[u8]) {
        let removed = self.table.row_of(key).map(|row| self.table.remove(row));
        assert_eq!(removed.is_some(), self.model.remove(key).is_some());
    }

    /// The same contents, loaded as from a snapshot.
    fn reloaded(&self) -> Pair {
        let mut table = Table::default();
        for (key, (value, version, deadline)) in &self.model {
            let new = NewValue::string(value, || Bytes::from(value));
            table.load(key, RowHeader::of(key, &new, *version, *deadline), new);
        }
        table.finish_loading();
        Pair { table, model: self.model.clone() }
    }

    /// Asserts that the contents and all three orders agree.
    fn compare(&self) {
        let Pair { table, model } = self;
        table.check();
        let key = |row| table.get(row).key.get();
        assert!(table.iter().map(|row| row.key.get()).eq(model.keys().map(Vec::as_slice)));
        for (row, (name, expected)) in table.in_key_order(&[]).zip(model) {
            let (unpacked_name, found) = table.unpacked(row);
            assert_eq!(&unpacked_name[..], name);
            let deadline = found.deadline_ms.map(StoredDeadline::from);
            assert_eq!(&(found.value.to_vec(), found.version, deadline), expected);
        }
        let sorted = |number_of: &dyn Fn(&[u8]) -> Option<u64>| {
            let keys = model.keys().map(Vec::as_slice);
            let mut all = Vec::from_iter(keys.filter_map(|key| Some((number_of(key)?, key))));
            all.sort();
            all
        };
        let with_key = |(number, row)| (number, key(row));
        assert!(table.in_scan_order(0).map(with_key).eq(sorted(&|key| Some(scan_position(key)))));
        let by_deadline = table.in_deadline_order(0.into()).map(|(at, row)| (at.into(), key(row)));
        assert!(by_deadline.eq(sorted(&|key| model[key].2.map(u64::from))));
    }
}

fn hash(table: &Table) -> u64 {
    let mut hasher = DefaultHasher::new();
    table.hash(&mut hasher);
    hasher.finish()
}

/// Some keys are empty, some are prefixes of others, and some are just too long to be packed.
fn random_key(rng: &mut Rng) -> Vec<u8> {
    let prefix = [0, 0, 0, 30, PACKED_KEY_BYTES_MAX - 2][rng.usize(..5)];
    let end = (0..rng.usize(..5)).map(|_| [0, 1, b'k', 255][rng.usize(..4)]);
    iter::repeat_n(b'k', prefix).chain(end).collect()
}

fn random_value(rng: &mut Rng) -> Vec<u8> {
    let length = [0, 31, PACKED_STRING_BYTES_MAX - 1][rng.usize(..3)] + rng.usize(..3);
    vec![rng.u8(..); length]
}

/// Covers a table with a hash index, clones without one, a loaded table, and unchanged views.
#[test]
fn the_table_behaves_like_an_ordered_map() {
    let seed = fastrand::u64(..);
    println!("seed {seed}");
    let (mut rng, mut pair, mut views) = (Rng::with_seed(seed), Pair::default(), Vec::new());
    for version in 1..6000 {
        let key = random_key(&mut rng);
        let deadline = rng.bool().then(|| StoredDeadline::LogTime(rng.u64(1..4)));
        // The table grows and shrinks in turn.
        match rng.u8(..8) + if version % 2000 < 1200 { 0 } else { 4 } {
            0 => pair.set_deadline(&key, deadline),
            1..7 => pair.put(&key, random_value(&mut rng), version, deadline),
            _ => pair.remove(&key),
        }
        let first = pair.table.in_key_order(&key).next().map(|row| pair.table.get(row).key.get());
        assert_eq!(first, pair.model.range(key..).next().map(|(key, _)| &key[..]));
        if version % 500 == 0 {
            pair.compare();
            match version % 2000 {
                500 => views.push(pair.clone()),
                1000 => pair = pair.clone(),
                1500 => pair = pair.reloaded(),
                _ => {}
            }
        }
    }
    views.iter().for_each(Pair::compare);

    // Equality and hashing ignore row numbers.
    let mut other = pair.reloaded();
    assert!(other.table == pair.table && hash(&other.table) == hash(&pair.table));
    other.put(b"another key", Vec::new(), 1, None);
    assert!(other.table != pair.table);
}

/// Uses enough keys for several branches of rows, three levels in the trees, and shards that grow
/// and shrink.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn growing_and_shrinking_preserves_contents_and_frees_memory() {
    const KEYS: u64 = 9000;
    // A permutation of `0..KEYS`.
    let scrambled = || (0..KEYS).map(|at| at * 7919 % KEYS);
    let mut pair = Pair::default();
    for number in scrambled() {
        pair.put(
            &number.to_be_bytes(),
            number.to_string().into(),
            number,
            Some((number % 3).into()),
        );
    }
    let view = pair.clone();
    for (removed, number) in (0..KEYS).map(|at| at * 4001 % KEYS).enumerate() {
        pair.remove(&number.to_be_bytes());
        if [5000, 8000, 8950].contains(&removed) {
            pair.compare();
            let (len, capacity) = pair.table.index.len_and_capacity();
            assert!(capacity <= 4 * len + 8 * 256, "{capacity} slots for {len} keys");
        }
    }
    pair.compare();
    view.compare();
    view.reloaded().compare();
    assert_eq!((pair.table.len(), view.table.len() as u64), (0, KEYS));
}

#[test]
fn colliding_keys_are_distinguished() {
    let (mut rows, mut index) = (Rows::default(), Index::default());
    for key in [b"b", b"a"] {
        let header = RowHeader { version: 1, deadline: None, digest: None };
        index.insert(b"a", rows.push(key, header, NewValue::Packed(b"")));
    }
    assert_eq!(index.find(b"a", &rows), Some(1));
}
