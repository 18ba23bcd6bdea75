//! Tests of the table against an ordinary ordered map.

use std::collections::BTreeMap;
use std::hash::DefaultHasher;

use proptest::prelude::*;

use super::*;

/// Odd-numbered keys differ only after the inline prefix.
fn name(number: u8) -> Vec<u8> {
    if number.is_multiple_of(2) {
        vec![number]
    } else {
        [&b"longer than a prefix"[..], &[number]].concat()
    }
}

fn found(name: &[u8], version: u64) -> Versioned {
    Versioned::new(name, Bytes::from(&version.to_be_bytes()), version, None)
}

/// Asserts that every kind of lookup agrees with the reference map.
fn compare(table: &Table, tree: &BTreeMap<Vec<u8>, Versioned>) {
    table.check();
    let all = || table.iter().map(|(key, found)| (&key.name()[..], found));
    assert!(all().eq(tree.iter().map(|(name, found)| (&name[..], found))));
    assert_eq!(table.rows().count(), tree.len());
    for number in 0..=u8::MAX {
        let name = name(number);
        assert_eq!(table.get(&Key::new(&name)), tree.get(&name));
        let first = table.iter_from(Key::new(&name)).next().map(|(key, _)| &key.name()[..]);
        assert_eq!(first, tree.range(name..).next().map(|(name, _)| &name[..]));
    }
}

fn hash(table: &Table) -> u64 {
    let mut hasher = DefaultHasher::new();
    table.hash(&mut hasher);
    hasher.finish()
}

#[test]
fn colliding_keys_are_distinguished() {
    let mut table = Table::default();
    for (version, name) in [(1, b"a"), (2, b"b")] {
        table.insert(Key::new(KeyBytes::from(&name[..])), found(name, version));
    }
    let hash = table.index.hash(b"a");
    let shard = &mut table.index.shards[shard_of(hash)];
    shard.clear();
    for row in [1, 0] {
        shard.insert_unique(shard_hash(hash), Slot { hash, row }, |slot| shard_hash(slot.hash));
    }
    assert_eq!(table.get(&Key::new(b"a")), Some(&found(b"a", 1)));
}

/// Uses enough keys for several branches of rows, and for shards to grow and shrink.
#[test]
fn growing_and_shrinking_preserves_contents_and_frees_memory() {
    const KEYS: u64 = 20_000;
    let name = |number: u64| number.to_be_bytes();
    // A permutation of `0..KEYS`.
    let scrambled = || (0..KEYS).map(|at| at * 7919 % KEYS);
    let insert = |table: &mut Table, number: u64| {
        table.insert(Key::new(KeyBytes::from(&name(number)[..])), found(&name(number), number));
    };
    let mut table = Table::default();
    scrambled().for_each(|number| insert(&mut table, number));
    let view = table.clone();
    for number in scrambled().filter(|number| number.is_multiple_of(2)) {
        let removed = table.remove(&Key::new(&name(number))).map(|(_, found)| found.version);
        assert_eq!(removed, Some(number));
    }
    table.check();
    let left = || (0..KEYS).filter(|number| !number.is_multiple_of(2));
    assert!(table.iter().map(|(_, found)| found.version).eq(left()));
    (0..KEYS / 2).for_each(|number| insert(&mut table, 2 * number));
    table.check();
    view.check();
    assert!(table == view);

    for number in scrambled() {
        assert!(table.remove(&Key::new(&name(number))).is_some());
        let capacity: usize = table.index.shards.iter().map(HashTable::capacity).sum();
        assert!(capacity <= SHRINK_FACTOR * (table.len() + 2 * SHARDS), "{capacity} slots");
    }
    table.check();
    view.check();
    assert_eq!((table.len(), view.len() as u64), (0, KEYS));
}

proptest! {
    /// Covers a table with an index, a clone without one, and a clone that stays unchanged.
    #[test]
    fn the_table_behaves_like_an_ordered_map(
        steps in proptest::collection::vec((any::<u8>(), 0..4_u8), 0..300)
    ) {
        let (mut tables, mut view) = (Vec::from([Table::default()]), None);
        let mut tree: BTreeMap<Vec<u8>, Versioned> = BTreeMap::new();
        for (version, (number, step)) in (1_u64..).zip(&steps) {
            // Mostly use few keys, so that many steps hit an existing one.
            let number = if version < 200 { number % 32 } else { *number };
            let name = name(number);
            let new = found(&name, version);
            for table in &mut tables {
                table.prefetch_gets(&[&name]);
                table.prefetch_sets(&[&name]);
                if *step == 0 {
                    let removed = table.remove(&Key::new(&name));
                    let removed = removed.map(|(key, found)| (key.name().to_vec(), found));
                    let expected = tree.get(&name).map(|found| (name.clone(), found.clone()));
                    prop_assert_eq!(removed, expected);
                } else if let Some((kept, found)) = table.get_mut(&Key::new(&name)) {
                    prop_assert_eq!(&kept[..], &name[..]);
                    *found = new.clone();
                } else {
                    table.insert(Key::new(KeyBytes::from(&name[..])), new.clone());
                }
            }
            if *step == 0 {
                tree.remove(&name);
            } else {
                tree.insert(name, new);
            }
            if version == 100 {
                tables.push(tables[0].clone());
                view = Some((tables[0].clone(), tree.clone()));
            }
        }
        for table in &tables {
            compare(table, &tree);
        }
        if let Some((table, tree)) = view {
            compare(&table, &tree);
        }
        // Equality and hashing ignore row numbers.
        let mut other = Table::default();
        for (name, found) in tree.iter().rev() {
            other.insert(Key::new(KeyBytes::from(&name[..])), found.clone());
        }
        prop_assert!(other == tables[0] && hash(&other) == hash(&tables[0]));
        if let Some((name, _)) = tree.pop_first() {
            other.remove(&Key::new(&name));
            prop_assert!(other != tables[0]);
        }
    }
}
