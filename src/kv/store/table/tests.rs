//! Tests of the table against an ordinary ordered map.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash};
use std::{iter, mem};

use fastrand::Rng;

use super::row::{PACKED_KEY_BYTES_MAX, PACKED_STRING_BYTES_MAX};
use super::*;
use crate::kv::store::scan_order::scan_position;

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
        let with_key = |row| (table.scan_key(row).position(), key(row));
        let is_stored = |row| table.scan_key(row).stored_position.is_some();
        let is_long = |row| key(row).len() > PACKED_KEY_BYTES_MAX;
        assert!(table.in_scan_order(0).all(|row| is_stored(row) == is_long(row)));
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

/// Of any length up to just beyond the longest that is packed, and often near a limit.
fn random_value(rng: &mut Rng) -> Vec<u8> {
    let any = rng.usize(..PACKED_STRING_BYTES_MAX);
    let length = [0, 31, 255, PACKED_STRING_BYTES_MAX - 1, any][rng.usize(..5)] + rng.usize(..3);
    vec![rng.u8(..); length]
}

/// Of any length in bytes.
fn random_number(rng: &mut Rng) -> u64 {
    rng.u64(..) >> rng.u32(..64)
}

/// Often equal to others, and otherwise of any length and on either clock.
fn random_deadline(rng: &mut Rng) -> Option<StoredDeadline> {
    let common = StoredDeadline::LogTime(rng.u64(1..4));
    let ms = random_number(rng) >> 1;
    let rare = if rng.bool() { StoredDeadline::LogTime(ms) } else { StoredDeadline::TimeOfDay(ms) };
    [None, None, Some(common), Some(rare)][rng.usize(..4)]
}

/// Covers a table with a hash index, clones without one and a loaded table, while views come and
/// go, writes are rolled back, and the defragmenter runs.
#[test]
fn the_table_behaves_like_an_ordered_map() {
    let seed = fastrand::u64(..);
    println!("seed {seed}");
    let mut rng = Rng::with_seed(seed);
    let mut pair = Pair::default();
    let mut views = Vec::new();
    let mut cursor = DefragmentCursor::default();
    for step in 1..6000 {
        let key = random_key(&mut rng);
        let deadline = random_deadline(&mut rng);
        // The table grows and shrinks in turn.
        match rng.u8(..8) + if step % 2000 < 1200 { 0 } else { 4 } {
            0 => pair.set_deadline(&key, deadline),
            1..7 => pair.put(&key, random_value(&mut rng), random_number(&mut rng), deadline),
            _ => pair.remove(&key),
        }
        let first = pair.table.in_key_order(&key).next().map(|row| pair.table.get(row).key.get());
        assert_eq!(first, pair.model.range(key..).next().map(|(key, _)| &key[..]));
        match rng.u8(..200) {
            0..3 if views.len() < 2 => views.push(pair.clone()),
            3..6 if !views.is_empty() => views.swap_remove(rng.usize(..views.len())).compare(),
            6 if let Some(checkpoint) = views.pop() => {
                let abandoned = mem::replace(&mut pair, checkpoint);
                pair.table.take_index(abandoned.table);
            }
            7..27 => pair.table.defragment(&mut cursor),
            27..47 => pair.table.fold_overlays(),
            _ => {}
        }
        if step % 500 == 0 {
            pair.compare();
            match step % 2000 {
                1000 => pair = pair.clone(),
                1500 => {
                    pair = pair.reloaded();
                    views = Vec::new();
                }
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
fn a_write_under_a_view_copies_only_its_row_until_the_view_is_gone() {
    let mut pair = Pair::default();
    let put = |pair: &mut Pair, key: u8| pair.put(&[key], vec![key; 100], 1, None);
    (0..16).for_each(|key| put(&mut pair, key));
    let addresses =
        |pair: &Pair| Vec::from_iter((0..16).map(|it| pair.table.rows.key(it).as_ptr()));
    let before = addresses(&pair);
    let moved =
        |pair: &Pair| iter::zip(addresses(pair), &before).filter(|it| it.0 != *it.1).count();

    let view = pair.clone();
    (0..4).for_each(|key| put(&mut pair, key));
    assert_eq!((moved(&pair), moved(&view)), (4, 0));
    drop(view);
    put(&mut pair, 15);
    assert_eq!(moved(&pair), 0, "the overlay is folded into the old buffer");

    let view = pair.clone();
    (0..5).for_each(|key| put(&mut pair, key));
    assert_eq!((moved(&pair), moved(&view)), (16, 0), "an overlay stays small");
}

#[test]
fn overlays_are_folded_without_a_write_once_their_clone_is_gone() {
    let mut pair = Pair::default();
    let put = |pair: &mut Pair, key: u32| pair.put(&key.to_be_bytes(), vec![], 1, None);
    let overlay_each_group = |pair: &mut Pair| (0..1600).step_by(16).for_each(|key| put(pair, key));
    (0..1600).for_each(|key| put(&mut pair, key));
    let addresses =
        |pair: &Pair| Vec::from_iter((0..1600).map(|it| pair.table.rows.key(it).as_ptr()));
    let before = addresses(&pair);
    let overlays_after_folding = |pair: &mut Pair| {
        pair.table.fold_overlays();
        iter::zip(addresses(pair), &before).filter(|it| it.0 != *it.1).count()
    };

    let checkpoint = pair.clone();
    overlay_each_group(&mut pair);
    drop(checkpoint);
    assert_eq!(overlays_after_folding(&mut pair), 0, "those of one entry are folded at once");

    let view = pair.clone();
    overlay_each_group(&mut pair);
    assert_eq!(overlays_after_folding(&mut pair), 100);
    drop(view);
    assert_eq!([(); 2].map(|()| overlays_after_folding(&mut pair)), [36, 0]);
}

/// The members of a cluster compare charges, so these are the numbers of release 0.1.5.
#[test]
fn a_row_is_charged_the_same_whatever_it_takes() {
    let deadline = Some(StoredDeadline::LogTime(1));
    for (value_bytes, version, deadline, charged_bytes) in [
        (16, 1, None, 97),
        (16, u64::MAX, deadline, 121),
        (32, 1, None, 115),
        (33, 1, None, 125),
        (100, 1, None, 200),
        (400, 1, deadline, 562),
    ] {
        let mut pair = Pair::default();
        pair.put(&[b'k'; 20], vec![0; value_bytes], version, deadline);
        assert_eq!(pair.table.get(0).memory_bytes(), charged_bytes, "{value_bytes} bytes");
    }
}

#[test]
fn a_scan_resumes_at_any_position_among_keys_that_differ_only_in_their_last_bytes() {
    let mut pair = Pair::default();
    (0..300).for_each(|it| pair.put(format!("key:{}", it * 7 % 300).as_bytes(), vec![], 1, None));
    let with_position = |row| (scan_position(pair.table.get(row).key.get()), row);
    let all = Vec::from_iter(pair.table.in_scan_order(0).map(with_position));
    let nearby = all.iter().flat_map(|(position, _)| [*position, position + 1]);
    for cursor in nearby.chain([1, 1 << 53, u64::MAX]) {
        let expected = all.iter().find(|(position, _)| *position >= cursor);
        assert_eq!(pair.table.in_scan_order(cursor).next().map(with_position).as_ref(), expected);
    }
}

#[test]
fn colliding_keys_are_distinguished() {
    let mut rows = Rows::default();
    let mut index = Index::default();
    for key in [b"b", b"a"] {
        let header = RowHeader { version: 1, deadline: None, digest: None };
        index.insert(b"a", rows.push(key, header, NewValue::Packed(b"")));
    }
    assert_eq!(index.find(b"a", &rows), Some(1));
}
