//! Runs every mutant on a pinned seed, and checks that it violates a property that its record
//! names. Without the mutant, the same seed must pass.
//!
//! `tests/data/lab_seeds.txt` is a cache. If a seed no longer catches its mutant, the test searches
//! for another seed and stores it at once, so that an interrupted run need not search again.

mod replays;

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;

use parking_lot::Mutex;
use raft_server::internals::lab::Rule;
use raft_server::internals::sim::lab::{Hit, find};
use raft_server::internals::sim::run::run_seed;
use raft_server::sim::Options;

/// Every mutant must be detected within this many seeds.
const SEEDS_MAX: u64 = 2_000;

/// As in `lab run` and `lab measure`.
const STEPS: u64 = 15_000;

fn file() -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("tests/data/lab_seeds.txt")
}

fn options(first_seed: u64, seeds: u64) -> Options {
    Options { first_seed, seeds, steps: STEPS, ..Options::default() }
}

/// Runs `work` for every item, on all cores.
fn in_parallel<K: Copy + Ord + Send + Sync, T: Send>(
    items: &[K],
    work: impl Fn(K) -> T + Sync,
) -> BTreeMap<K, T> {
    let next = AtomicUsize::new(0);
    let results = Mutex::new(BTreeMap::new());
    thread::scope(|scope| {
        for _ in 0..thread::available_parallelism().map_or(1, usize::from) {
            scope.spawn(|| {
                while let Some(&item) = items.get(next.fetch_add(1, Ordering::Relaxed)) {
                    let result = work(item);
                    results.lock().insert(item, result);
                }
            });
        }
    });
    results.into_inner()
}

/// Whether the violated property is one that the mutant's record names.
fn is_expected(rule: Rule, hit: &Hit) -> bool {
    rule.lesson().properties.contains(&hit.property())
}

/// The pinned seed if it still catches the mutant, or else the first seed that does.
fn catching_seed(rule: Rule, pinned: Option<u64>) -> Option<u64> {
    let hit = |seed| find(rule, &options(seed, 1)).filter(|hit| is_expected(rule, hit));
    let search = || {
        println!("{}: searching for a new seed", rule.lesson().name);
        (0..SEEDS_MAX).find_map(hit)
    };
    pinned.and_then(hit).or_else(search).map(|hit| hit.seed)
}

fn pinned() -> BTreeMap<String, u64> {
    let text =
        std::fs::read_to_string(file()).expect("tests/data/lab_seeds.txt is in the repository");
    let pin = |line: &str| {
        let (name, seed) = line.split_once(' ').expect("a name and a seed");
        (name.to_owned(), seed.parse().expect("a seed is a number"))
    };
    text.lines().map(pin).collect()
}

/// Writes the seeds of today's mutants, in their order.
fn store(seeds: &BTreeMap<String, u64>) {
    let names = Rule::all().map(|rule| rule.lesson().name);
    let lines = names.filter_map(|name| Some(format!("{name} {}\n", seeds.get(name)?)));
    std::fs::write(file(), lines.collect::<String>()).expect("the repository can be written");
}

/// This also proves that each of the simulator's checkers can fail.
#[test]
fn every_mutant_is_detected() {
    let pinned = Mutex::new(pinned());
    let found = in_parallel(&Vec::from_iter(Rule::all()), |rule| {
        let name = rule.lesson().name;
        let pin = pinned.lock().get(name).copied();
        let seed = catching_seed(rule, pin)?;
        if pin != Some(seed) {
            println!("{name}: stores seed {seed} in {}", file().display());
            let mut pinned = pinned.lock();
            pinned.insert(name.to_owned(), seed);
            store(&pinned);
        }
        Some(seed)
    });
    let seeds = Vec::from_iter(BTreeSet::from_iter(found.values().flatten().copied()));
    for (seed, result) in in_parallel(&seeds, |seed| run_seed(&options(seed, 1), seed).1) {
        assert_eq!(result, Ok(()), "seed {seed} fails without a mutant");
    }

    let pinned = pinned.into_inner();
    if pinned.len() > Rule::all().len() {
        store(&pinned); // a mutant has been deleted
    }
    let missed = found.iter().filter(|(_, seed)| seed.is_none());
    let missed = Vec::from_iter(missed.map(|(rule, _)| rule.lesson().name));
    assert!(missed.is_empty(), "none of {SEEDS_MAX} seeds detects {missed:?}");
}

#[test]
fn names_are_unique_and_in_kebab_case() {
    let names: BTreeSet<&str> = Rule::all().map(|rule| rule.lesson().name).collect();
    assert_eq!(names.len(), Rule::all().len());
    for name in names {
        assert!(name.bytes().all(|byte| byte.is_ascii_lowercase() || byte == b'-'), "{name}");
        assert_eq!(Rule::named(name).map(|rule| rule.lesson().name), Some(name));
    }
}
