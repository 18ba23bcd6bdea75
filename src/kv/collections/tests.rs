//! Random operations on each type, compared with the standard library's collections.
//!
//! Each is applied to two replicas. One is rebuilt from its elements now and then, as from a
//! snapshot, so its trees have another shape, and it must still behave the same. Clones are taken
//! along the way, and must not change.

use std::collections::{BTreeMap, BTreeSet};

use fastrand::Rng;

use super::sequence::{Entry, Layout, Text, Tree};
use super::*;
use crate::kv::bytes::Slice;

/// The number of steps, and of different names. The collection grows, and then shrinks.
const SIZES: [(usize, usize); 4] = [(200, 10), (500, 100), (1200, 600), (3000, 4000)];

/// A name that is short, unless long ones are allowed: then some are around each length limit.
fn name(number: usize, may_be_long: bool) -> Vec<u8> {
    const LENGTHS: [usize; 8] = [0, 40, 64, 65, 200, 254, 255, 600];
    let mut name = format!("m{number}").into_bytes();
    if may_be_long {
        name.resize(LENGTHS[number % 8].max(name.len()), 0xff);
    }
    if number == 0 { Vec::new() } else { name }
}

fn rebuilt(collection: &Collection) -> Collection {
    let mut builder = Builder::new(collection.form());
    collection.each_element(&mut |element| builder.push(element)).expect("valid elements");
    builder.finish().expect("a valid collection")
}

/// Calls `step` with a generator, the number of names, whether to grow, and the model. It changes
/// both replicas and the model. `verify` compares a replica with the model.
fn compare<C: CollectionType, M: Clone + Default>(
    step: impl Fn(&mut Rng, usize, bool, [&mut C; 2], &mut M),
    verify: impl Fn(&mut Rng, &C, &M),
) {
    for (seed, (steps, names)) in SIZES.into_iter().enumerate() {
        println!("seed {seed}");
        let mut rng = Rng::with_seed(seed as u64);
        let mut first: Collection = C::default().into();
        let mut second: Collection = C::default().into();
        let mut model = M::default();
        let mut clones = Vec::new();
        for at in 0..steps {
            let grows = rng.usize(..10) < if at < steps * 2 / 3 { 8 } else { 2 };
            let replicas = [&mut first, &mut second].map(|it| C::of_mut(it).expect("the type"));
            step(&mut rng, names, grows, replicas, &mut model);
            assert_eq!((first.state_hash(), first.bytes()), (second.state_hash(), second.bytes()));
            if at % (steps / 10) == 0 && first.len() > 0 {
                assert!(first == second && first.encoding() == second.encoding());
                second = rebuilt(&first);
                clones.push((first.clone(), model.clone()));
            }
        }
        for (clone, model) in clones.into_iter().chain([(second, model)]) {
            assert_eq!(clone.state_hash(), clone.recomputed_hash());
            verify(&mut rng, C::of(&clone).expect("the type"), &model);
        }
    }
}

/// A range that is mostly short, and often at an end.
fn some_range(rng: &mut Rng, len: usize) -> std::ops::Range<usize> {
    let count_max = if rng.usize(..200) == 0 { len } else { len.min(2) };
    let count = rng.usize(..=count_max);
    let start = [0, len - count, rng.usize(..=len - count)][rng.usize(..3)];
    start..start + count
}

/// Takes from both ends at random, and returns the items in order.
fn from_both_ends<T>(rng: &mut Rng, mut items: impl DoubleEndedIterator<Item = T>) -> Vec<T> {
    let mut front = Vec::new();
    let mut back = Vec::new();
    while match rng.bool() {
        true => items.next().map(|item| front.push(item)).is_some(),
        false => items.next_back().map(|item| back.push(item)).is_some(),
    } {}
    front.into_iter().chain(back.into_iter().rev()).collect()
}

#[test]
fn a_list_agrees_with_a_vector() {
    compare(
        |rng, names, grows, lists: [&mut List; 2], model: &mut Vec<Vec<u8>>| {
            let range = some_range(rng, model.len());
            let element = rng.usize(..names);
            let element = name(element, names != 100);
            if grows {
                lists.into_iter().for_each(|list| list.insert(range.start, &element));
                model.insert(range.start, element);
            } else if !range.is_empty() && rng.usize(..4) == 0 {
                lists.into_iter().for_each(|list| list.replace(range.start, &element));
                model[range.start] = element;
            } else {
                lists.into_iter().for_each(|list| list.remove_range(range.clone()));
                model.drain(range);
            }
        },
        |rng, list, model| {
            assert!((0..list.len()).map(|at| list.nth(at).get()).eq(model));
            let start = rng.usize(..=model.len());
            let range = start..rng.usize(start..=model.len());
            assert_eq!(
                from_both_ends(rng, list.range(range.clone()).map(|it| it.get())),
                model[range]
            );
        },
    );
}

#[test]
fn a_hash_agrees_with_a_map() {
    compare(
        |rng, names, grows, hashes: [&mut Hash; 2], model: &mut BTreeMap<Vec<u8>, Vec<u8>>| {
            let [field, value] = [(); 2].map(|()| name(rng.usize(..names), names > 1000));
            let old = if grows {
                model.insert(field.clone(), value.clone())
            } else {
                model.remove(&field)
            };
            for hash in hashes {
                assert_eq!(hash.get(&field).map(|it| it.to_vec()), old);
                let existed =
                    if grows { !hash.insert(&field, &value) } else { hash.remove(&field) };
                assert_eq!(existed, old.is_some());
            }
        },
        |_, hash, model| {
            let found: Vec<_> = hash.iter().map(|(a, b)| (a.to_vec(), b.to_vec())).collect();
            assert!(found.iter().enumerate().all(|(at, (field, _))| *hash.nth(at).0 == **field));
            assert_eq!(found.len(), model.len());
            assert_eq!(BTreeMap::from_iter(found), *model);
        },
    );
}

#[test]
fn a_set_agrees_with_a_set() {
    compare(
        |rng, names, grows, sets: [&mut Set; 2], model: &mut BTreeSet<Vec<u8>>| {
            let number = rng.usize(..names);
            let integer = (number as i64 - 5).wrapping_shl(number as u32 % 64).to_string();
            let is_text = names == 100 && model.len() > 20 && rng.bool();
            let member = if is_text { name(number, false) } else { integer.into_bytes() };
            let existed = if grows { !model.insert(member.clone()) } else { model.remove(&member) };
            for set in sets {
                assert_eq!(set.contains(&member), existed);
                assert_eq!(if grows { !set.insert(&member) } else { set.remove(&member) }, existed);
            }
        },
        |_, set, model| {
            let found: Vec<_> = set.iter().map(|member| member.to_vec()).collect();
            assert!(found.iter().enumerate().all(|(at, member)| *set.nth(at) == **member));
            assert_eq!(found.len(), model.len());
            assert_eq!(BTreeSet::from_iter(found), *model);
        },
    );
}

#[test]
fn a_sorted_set_agrees_with_a_sorted_vector() {
    const SCORES: [f64; 8] = [f64::NEG_INFINITY, -1.5, -0.0, 0.0, 5e-324, 0.1, 7.0, f64::INFINITY];
    compare(
        |rng, names, grows, sets: [&mut SortedSet; 2], model: &mut Vec<(f64, Vec<u8>)>| {
            if !grows && rng.bool() {
                let ranks = some_range(rng, model.len());
                sets.into_iter().for_each(|set| set.remove_range(ranks.clone()));
                model.drain(ranks);
                return;
            }
            let member = name(rng.usize(..names), names > 1000);
            let score = if rng.bool() { SCORES[rng.usize(..8)] } else { rng.f64() - 0.5 };
            let rank = model.iter().position(|(_, it)| *it == member);
            let old = rank.map(|rank| model.remove(rank).0.to_bits());
            for set in sets {
                assert_eq!(set.rank(&member), rank);
                let found = if grows { set.insert(&member, score) } else { set.remove(&member) };
                assert_eq!(found.map(f64::to_bits), old);
            }
            let new = (score, member);
            if grows {
                model.insert(model.partition_point(|it| *it < new), new);
            }
        },
        |rng, set, model| {
            let found = set.range(0..set.len()).map(|(member, score)| (score, member.to_vec()));
            assert_eq!(from_both_ends(rng, found), *model);
            assert!(model.iter().all(|(score, member)| set.score(member) == Some(*score)));
            assert_eq!(set.scan(0).count(), model.len());
            let negative = model.partition_point(|(score, _)| *score < 0.0);
            assert_eq!(set.partition_point(&|_, score| score < 0.0), negative);
        },
    );
}

fn set_of<T: ToString>(members: impl IntoIterator<Item = T>) -> Set {
    let mut set = Set::default();
    members.into_iter().for_each(|member| _ = set.insert(member.to_string().as_bytes()));
    set
}

fn list_of(elements: &str) -> Collection {
    let mut list = List::default();
    elements.bytes().for_each(|element| list.insert(list.len(), &[element]));
    list.into()
}

#[test]
fn small_sets_keep_the_orders_of_redis() {
    let order = |members: &str| {
        let set = set_of(members.split(' '));
        let members: Vec<_> = set.iter().map(|it| it.escape_ascii().to_string()).collect();
        (members.join(" "), Collection::from(set).encoding())
    };
    let extremes = "9223372036854775807 128 -9223372036854775808 0 -129";
    let sorted = "-9223372036854775808 -129 0 128 9223372036854775807";
    assert_eq!(order(extremes), (sorted.into(), "intset"));
    for other in ["01", "+1", "-0", "9223372036854775808", "-92233720368547758080", "1.0"] {
        assert_eq!(order(&format!("3 1 {other} 2")), (format!("1 3 {other} 2"), "listpack"));
    }
}

#[test]
fn encodings_change_at_the_thresholds_of_redis() {
    let encodings =
        |of: &dyn Fn(usize) -> Collection, max| [max, max + 1].map(|n| of(n).encoding());
    let hash = |fields: usize, value_bytes: usize| {
        let mut hash = Hash::default();
        (0..fields).for_each(|it| _ = hash.insert(&name(it, false), &vec![0; value_bytes]));
        Collection::from(hash)
    };
    let sorted_set = |members: usize| {
        let mut set = SortedSet::default();
        (0..members).chain([0]).for_each(|it| _ = set.insert(&name(it, false), set.len() as f64));
        Collection::from(set)
    };
    let words = |n| set_of((0..n).map(|it| format!("m{it}"))).into();
    assert_eq!(encodings(&|n| hash(n, 1), 512), ["listpack", "hashtable"]);
    assert_eq!(encodings(&|n| hash(1, n), 64), ["listpack", "hashtable"]);
    assert_eq!(encodings(&|n| set_of(0..n).into(), 512), ["intset", "hashtable"]);
    assert_eq!(encodings(&words, 128), ["listpack", "hashtable"]);
    assert_eq!(encodings(&sorted_set, 128), ["listpack", "skiplist"]);
    assert_eq!(encodings(&|n| list_of(&"x".repeat(n)), 2730), ["listpack", "quicklist"]);
}

#[test]
fn a_scan_returns_every_member_that_exists_throughout() {
    let mut set = set_of(0..1000);
    let mut seen = BTreeSet::new();
    let mut cursor = Some(0);
    let mut added = 1000..;
    while let Some(from) = cursor {
        assert!(from < 1 << 53);
        let page: Vec<_> = set.scan(from).take(11).map(|(at, it)| (at, it.to_vec())).collect();
        assert!(page.is_sorted_by(|a, b| a.0 < b.0), "counted names do not collide");
        cursor = page.get(10).map(|(at, _)| *at);
        for (_, member) in page.into_iter().take(10) {
            set.insert(added.next().expect("a number").to_string().as_bytes());
            set.remove(&member);
            seen.insert(member);
        }
    }
    assert!((0..1000).all(|member| seen.contains(member.to_string().as_bytes())));
}

#[test]
fn the_state_hash_tells_orders_and_forms_apart() {
    let mut shrunk = set_of(["a", &"b".repeat(65)]);
    shrunk.remove("b".repeat(65).as_bytes());
    let lists = ["a", "aa", "ab", "ba", "abc", "acb", "bca", "cba", "aab", "aba"].map(list_of);
    let all = lists.into_iter().chain([shrunk.into(), set_of(["a"]).into(), set_of([97]).into()]);
    assert_eq!(all.map(|it| it.state_hash()).collect::<BTreeSet<_>>().len(), 13);
}

#[test]
fn a_tree_fills_its_leaves_and_shrinks_with_its_contents() {
    // Each entry takes a sixteenth of a leaf.
    let entry = Entry { order: 0, name: Text::Inline(&[0; 128]), value: Text::EMPTY };
    let mut tree = Tree::new(Layout::default());
    (0..1600).for_each(|_| tree.push(entry));
    (0..1600).for_each(|_| tree.splice(0..0, Some(entry)));
    assert_eq!(tree.shape(), (3, 200));
    for _ in 0..3200 {
        tree.push(entry);
        tree.splice(0..1, None);
    }
    assert_eq!(tree.shape(), (3, 200), "a queue does not grow");
    (0..100).for_each(|kept| tree.splice(kept..kept + 31, None));
    let (levels, leaves) = tree.shape();
    assert!(levels == 2 && leaves <= 100 / 4, "{levels} levels, {leaves} leaves");
}

#[test]
fn a_collection_is_three_words() {
    assert_eq!(size_of::<Collection>(), 3 * size_of::<usize>());
}

/// Few different orders stand in for names whose hashes collide.
#[test]
fn ascending_lookups_find_what_single_ones_find() {
    let mut random = Rng::with_seed(1);
    for (orders, one_in) in [(3, 2), (2000, 2), (1 << 40, 1), (1 << 40, 2), (1 << 40, 300)] {
        let keys: BTreeSet<_> =
            (0..3000).map(|it| (random.u64(..orders), name(it, true))).collect();
        let keys: Vec<_> = keys.iter().filter(|(_, name)| name.len() < 255).collect();
        let stored: BTreeSet<_> = keys.iter().filter(|_| random.bool()).collect();
        let entries = stored.iter().map(|(order, name)| Entry {
            order: *order,
            name: Text::Inline(name),
            value: Text::EMPTY,
        });
        let tree = Tree::collect(Layout { has_orders: true, has_values: false }, entries);
        assert!(tree.shape().0 > 2);
        let mut contains = tree.contains_ascending();
        for key in keys.iter().filter(|_| random.usize(..one_in) == 0) {
            assert_eq!(contains(key.0, &key.1), stored.contains(key), "{orders} orders: {key:?}");
        }
    }
}

#[test]
fn a_collected_sorted_set_equals_one_that_is_built_member_by_member() {
    for (len, may_be_long) in [(128, false), (129, false), (3000, false), (7, true), (3000, true)] {
        let names: Vec<_> = (0..len).map(|it| name(it, may_be_long)).collect();
        let members = names.iter().zip([2.5, f64::INFINITY, 0.0, -1.0].into_iter().cycle());
        let mut inserted = SortedSet::default();
        members.clone().for_each(|(name, score)| _ = inserted.insert(name, score));
        let members = members.map(|(name, score)| (Slice::Packed(name).into(), score));
        let collected: SortedSet = members.collect();
        assert!(collected.scan(0).eq(inserted.scan(0)));
        for bound in [f64::NEG_INFINITY, -1.0, -0.0, 1.0, f64::INFINITY] {
            let counts = [false, true].map(|or_equal| collected.count_below(bound, or_equal));
            let below = inserted.partition_point(&|_, it| it < bound);
            assert_eq!(counts, [below, inserted.partition_point(&|_, it| it <= bound)]);
        }
        let [collected, inserted] = [collected, inserted].map(Collection::from);
        assert_eq!(collected.state_hash(), inserted.state_hash());
        assert_eq!((collected.form(), collected.bytes()), (inserted.form(), inserted.bytes()));
    }
}
