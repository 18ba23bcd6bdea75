//! The checks prove nothing about collections and job queues unless the runs reach these cases.

use std::collections::BTreeSet;

use super::*;
use crate::kv::command::{Outcome, Proposal, Shape};
use crate::sim::check::Ending;
use crate::sim::nemesis::Kinds;
use crate::sim::workload::TypedProfile;

/// Adds the texts in an outcome that the test looks for: encodings, types and error codes.
fn collect_words(outcome: &Outcome, words: &mut BTreeSet<String>) {
    match outcome {
        Outcome::List(items) => items.iter().for_each(|item| collect_words(item, words)),
        Outcome::Text(text) => drop(words.insert((*text).to_owned())),
        Outcome::Value(value) => {
            words.extend(String::from_utf8_lossy(value).split(' ').next().map(str::to_owned));
        }
        _ => {}
    }
}

fn has_jobs(seed: &u64) -> bool {
    TypedProfile::draw_jobs(*seed).is_some()
}

#[test]
fn the_default_seeds_use_every_type_in_every_way() {
    let mut seen = BTreeSet::new();
    for seed in (0..100).filter(|seed| TypedProfile::draw(*seed).is_some() && !has_jobs(seed)) {
        let mut world = World::new(Plan::draw(seed, None, Kinds::ALL), Trace::off());
        let mut is_upgrade = false;
        while world.stats.steps < 4_000 {
            assert_eq!(world.step(), Ok(()), "seed {seed}");
            let mut servers = world.hosts.iter().flat_map(|it| &it.process).map(|it| &it.server);
            is_upgrade |= servers.any(|it| {
                it.supported_version(it.raft().id()).is_some_and(|it| it < ClusterVersion::V5)
            });
        }
        let has_version = world.hosts_at(ClusterVersion::V5) != 0;
        seen.extend((has_version && is_upgrade).then(|| "upgrade".to_owned()));
        seen.extend((has_version && world.stats.installs > 0).then(|| "install".to_owned()));
        for entry in &world.clients.history {
            let Some(outcome) = &entry.outcome else { continue };
            collect_words(outcome, &mut seen);
            let typed = entry.asked.proposal().and_then(|it| it.into_write().err());
            let situation = match (typed, outcome) {
                (Some(Proposal::Transaction { .. }), Outcome::Aborted) => "abort",
                (Some(Proposal::Once { .. }), Outcome::List(_)) => "once",
                _ => continue,
            };
            seen.insert(situation.to_owned());
        }
    }
    let shapes = [Shape::Map, Shape::Set, Shape::Scored].map(Shape::mark);
    let words = "hash list set zset listpack intset hashtable skiplist WRONGTYPE";
    let wanted = words.split(' ').chain(shapes).chain(["upgrade", "install", "abort", "once"]);
    let missing: Vec<&str> = wanted.filter(|word| !seen.contains(*word)).collect();
    assert!(missing.is_empty(), "no run has {missing:?}");
}

#[test]
fn the_default_seeds_run_scripts_groups_and_blocking_pops() {
    let mut seen = BTreeSet::new();
    for seed in (0..100).filter(has_jobs) {
        let mut world = World::new(Plan::draw(seed, None, Kinds::ALL), Trace::off());
        let mut was_at_5 = false;
        let is_upgrading = |world: &World| world.hosts_at(ClusterVersion::V6) == 0;
        while world.stats.steps < if is_upgrading(&world) { 15_000 } else { 4_000 } {
            assert_eq!(world.step(), Ok(()), "seed {seed}");
            was_at_5 |= world.hosts_at(ClusterVersion::V5) != world.hosts_at(ClusterVersion::V6);
        }
        let has_version = world.hosts_at(ClusterVersion::V6) != 0;
        seen.extend((has_version && was_at_5).then(|| "upgrade".to_owned()));
        seen.extend((has_version && world.stats.installs > 0).then(|| "install".to_owned()));
        let outcomes = world.clients.history.iter().filter_map(|entry| entry.outcome.as_ref());
        outcomes.for_each(|outcome| collect_words(outcome, &mut seen));
        for wait in world.waits.all() {
            let situation = match wait.ending {
                Some((_, Ending::Took(_))) if wait.attempts.len() > 1 => "lost-race",
                Some((_, Ending::Took(_))) => wait.pop.kind,
                Some((_, Ending::Null)) => "null",
                _ => continue,
            };
            seen.insert(format!("wait-{situation}"));
        }
    }
    let words = "upgrade install taken NOSCRIPT TOOBIG NOGROUP BUSYGROUP \
        wait-list wait-zset wait-stream wait-null wait-lost-race";
    let wanted = words.split(' ').chain([Shape::Keyed.mark()]);
    let missing: Vec<&str> = wanted.filter(|word| !seen.contains(*word)).collect();
    assert!(missing.is_empty(), "no run has {missing:?}");
}
