//! Runs every mutant on a pinned seed, and checks that it violates a property that its record
//! names. Without the mutant, the same seed must pass.
//!
//! The seeds are in `tests/data/lab_seeds.txt`. If a change to the simulator invalidates them, find new
//! ones with `UPDATE_LAB=1 cargo test --profile lab --features lab --test lab`.

mod replays;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;

use raft_server::lab::Rule;
use raft_server::sim::lab::{Hit, find};
use raft_server::sim::{Options, run_seed};

/// Every mutant must be detected within this many seeds.
const SEEDS_MAX: u64 = 20_000;

/// As in `lab run` and `lab measure`.
const STEPS: u64 = 15_000;

fn file() -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("tests/data/lab_seeds.txt")
}

fn options(first_seed: u64, seeds: u64) -> Options {
    Options { first_seed, seeds, steps: STEPS, ..Options::default() }
}

/// Runs `work` for every rule on two threads. Returns the results in the order of the rules.
fn for_each_rule<T: Send>(work: impl Fn(Rule) -> T + Sync) -> Vec<(Rule, T)> {
    let next = AtomicUsize::new(0);
    let one_thread = || {
        let mut done = Vec::new();
        while let Some(&rule) = Rule::ALL.get(next.fetch_add(1, Ordering::Relaxed)) {
            done.push((rule, work(rule)));
        }
        done
    };
    let mut all: Vec<(Rule, T)> = thread::scope(|scope| {
        let other = scope.spawn(one_thread);
        let mut all = one_thread();
        all.extend(other.join().expect("the worker does not panic"));
        all
    });
    all.sort_by_key(|(rule, _)| *rule);
    all
}

/// Whether the violated property is one that the mutant's record names.
fn is_expected(rule: Rule, hit: &Hit) -> bool {
    rule.lesson().properties.contains(&hit.property())
}

/// Rewrites the seed file with a seed for each mutant that violates an expected property.
fn update() {
    let pinned = pinned();
    let found = for_each_rule(|rule| {
        // Keep the pinned seed if it still works.
        let kept = pinned.get(rule.lesson().name).copied();
        let still = |seed: u64| find(rule, &options(seed, 1)).filter(|hit| is_expected(rule, hit));
        if let Some(hit) = kept.and_then(still) {
            return Some(hit.seed);
        }
        let mut from = 0;
        while let Some(hit) = find(rule, &options(from, SEEDS_MAX - from)) {
            if is_expected(rule, &hit) {
                return Some(hit.seed);
            }
            from += hit.seeds;
        }
        None
    });
    let line = |(rule, seed): (Rule, Option<u64>)| {
        let name = rule.lesson().name;
        let seed = seed.map_or("not-found".to_owned(), |seed| seed.to_string());
        format!("{name} {seed}\n")
    };
    let lines: String = found.into_iter().map(line).collect();
    std::fs::write(file(), lines).expect("the repository can be written");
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

/// This also proves that each of the simulator's checkers can fail.
#[test]
fn every_mutant_is_detected() {
    if std::env::var_os("UPDATE_LAB").is_some() {
        update();
    }
    let pinned = pinned();
    assert_eq!(pinned.len(), Rule::ALL.len(), "each rule has one seed");
    let replayed = for_each_rule(|rule| {
        let seed = pinned[rule.lesson().name];
        let (_, unmutated) = run_seed(&options(seed, 1), seed);
        let hit =
            |from, seeds| find(rule, &options(from, seeds)).filter(|hit| is_expected(rule, hit));
        // Fall back to a short search, in case the simulator has changed.
        let others = || {
            eprintln!("{}: seed {seed} is outdated", rule.lesson().name);
            let found = (0..400).find_map(|from| hit(from * 5, 5));
            found.inspect(|hit| eprintln!("pin instead: {} {}", rule.lesson().name, hit.seed))
        };
        (seed, hit(seed, 1).or_else(others), unmutated)
    });
    let mut errors = Vec::new();
    for (rule, (seed, hit, unmutated)) in replayed {
        let name = rule.lesson().name;
        if hit.is_none() {
            errors.push(format!("{name}: not detected by seed {seed} or by a short search"));
        }
        if let Err(violation) = unmutated {
            errors.push(format!("seed {seed} fails without a mutant: {violation:?}"));
        }
    }
    let how = "if the simulator has changed: UPDATE_LAB=1";
    assert!(errors.is_empty(), "{}\n{how}", errors.join("\n"));
}

#[test]
fn names_are_unique_and_in_kebab_case() {
    let names: std::collections::BTreeSet<&str> =
        Rule::ALL.iter().map(|rule| rule.lesson().name).collect();
    assert_eq!(names.len(), Rule::ALL.len());
    for name in names {
        assert!(name.bytes().all(|byte| byte.is_ascii_lowercase() || byte == b'-'), "{name}");
        assert_eq!(Rule::named(name).map(|rule| rule.lesson().name), Some(name));
    }
}
