//! The checks prove nothing about collections and job queues unless the runs reach these cases.

use std::collections::BTreeSet;

use super::*;
use crate::kv::cluster::ClusterVersion;
use crate::kv::reply::Reply;
use crate::kv::request::{Action, Proposal, Statement};
use crate::sim::check::Ending;
use crate::sim::nemesis::Kinds;
use crate::sim::workload::{Emphasis, TypedProfile};

/// Adds the texts in an outcome that the test looks for: encodings, types and error codes.
fn collect_words(outcome: &Reply, words: &mut BTreeSet<String>) {
    outcome.children().iter().for_each(|item| collect_words(item, words));
    match outcome {
        Reply::Map(_) => drop(words.insert("<map>".to_owned())),
        Reply::Set(_) => drop(words.insert("<set>".to_owned())),
        Reply::Scored(_) => drop(words.insert("<scored>".to_owned())),
        Reply::Keyed(_) => drop(words.insert("<keyed>".to_owned())),
        Reply::Error(error) => collect_words(&Reply::Value(error.resp_message().into()), words),
        Reply::Text(text) => drop(words.insert((*text).to_owned())),
        Reply::Value(value) => {
            words.extend(String::from_utf8_lossy(value).split(' ').next().map(str::to_owned));
        }
        _ => {}
    }
}

fn seeds_about(emphasis: Emphasis) -> impl Iterator<Item = u64> {
    (0..500).filter(move |seed| TypedProfile::draw(*seed).emphasis == emphasis)
}

fn world_of(seed: u64) -> World {
    World::new(Plan::draw(seed, None, Kinds::ALL), Trace::off())
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn two_seeds_in_three_have_only_the_latest_binary() {
    let worlds = || (0..1000).map(world_of);
    let upgrades = worlds().filter(|world| world.rollout.is_under_way()).count();
    assert!((100..=333).contains(&upgrades), "{upgrades} of 1000 seeds have an old binary");
    assert!(worlds().filter(|world| world.plan.has_read_leases()).count() >= 100);
    assert!(worlds().filter(|world| world.bootstrap.is_some()).count() >= 40);
}

/// The runs with the least emphasis on these features are the ones that could lack them.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn the_runs_about_strings_use_the_features_of_the_latest_version() {
    let mut seen = BTreeSet::new();
    for seed in seeds_about(Emphasis::Strings).take(16) {
        let mut world = world_of(seed);
        while world.stats.steps < 4_000 {
            assert_eq!(world.step(), Ok(()), "seed {seed}");
        }
        let done = world.clients.history.iter().filter(|entry| entry.outcome.is_some());
        for proposal in done.filter_map(|entry| entry.asked.proposal()) {
            let name = |statement: &Statement| match &statement.action {
                Action::Call(call) if call.name().starts_with('X') => "stream",
                Action::Call(call) if call.name() == "PUBLISH" => "channel",
                Action::Call(_) => "collection",
                Action::Script(_) => "script",
                Action::Command(_) | Action::Query(_) => "string",
            };
            seen.extend(proposal.statements().iter().map(name));
        }
        let mut states = world.hosts.iter().flat_map(|it| &it.process).map(|it| &it.state);
        seen.extend(states.any(|state| state.users().iter().len() > 1).then_some("user"));
        seen.extend((!world.waits.all().is_empty()).then_some("wait"));
    }
    assert_eq!(
        seen,
        ["channel", "collection", "script", "stream", "string", "user", "wait"].into()
    );
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn the_default_seeds_use_every_type_in_every_way() {
    let mut seen: BTreeSet<String> = BTreeSet::new();
    let shapes = ["<map>", "<set>", "<scored>"];
    let words = "hash list set zset listpack intset hashtable skiplist WRONGTYPE";
    let wanted = words.split(' ').chain(shapes).chain(["upgrade", "install", "abort", "once"]);
    for seed in seeds_about(Emphasis::Collections).take(45) {
        let mut world = world_of(seed);
        let mut is_upgrade = false;
        while world.stats.steps < crate::sim::Options::default().steps {
            assert_eq!(world.step(), Ok(()), "seed {seed}");
            let mut servers = world.hosts.iter().flat_map(|it| &it.process).map(|it| &it.server);
            is_upgrade |= servers.any(|server| {
                server
                    .supported_version(server.raft().id())
                    .is_some_and(|it| it < ClusterVersion::LATEST)
            });
        }
        let has_version = world.hosts_at(ClusterVersion::LATEST) != 0;
        seen.extend((has_version && is_upgrade).then(|| "upgrade".to_owned()));
        seen.extend((has_version && world.stats.installs > 0).then(|| "install".to_owned()));
        for entry in &world.clients.history {
            let Some(outcome) = &entry.outcome else { continue };
            collect_words(outcome, &mut seen);
            let typed = entry.asked.proposal().filter(|it| has_call(it));
            let situation = match (typed, outcome) {
                (Some(Proposal::Transaction { .. }), Reply::NullList) => "abort",
                (
                    Some(Proposal::Once { .. }),
                    Reply::List(_) | Reply::Set(_) | Reply::Scored(_),
                ) => "once",
                _ => continue,
            };
            seen.insert(situation.to_owned());
        }
    }
    let missing: Vec<&str> = wanted.filter(|word| !seen.contains(*word)).collect();
    assert!(missing.is_empty(), "no run has {missing:?}");
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn the_default_seeds_run_scripts_groups_and_blocking_pops() {
    let mut seen = BTreeSet::new();
    for seed in seeds_about(Emphasis::Jobs).take_while(|seed| *seed < 100) {
        let mut world = world_of(seed);
        let is_upgrade = world.rollout.is_under_way();
        let is_upgrading = |world: &World| world.hosts_at(ClusterVersion::LATEST) == 0;
        while world.stats.steps < if is_upgrading(&world) { 15_000 } else { 4_000 } {
            assert_eq!(world.step(), Ok(()), "seed {seed}");
        }
        let has_version = world.hosts_at(ClusterVersion::LATEST) != 0;
        seen.extend((has_version && is_upgrade).then(|| "upgrade".to_owned()));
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
    let wanted = words.split(' ').chain(["<keyed>"]);
    let missing: Vec<&str> = wanted.filter(|word| !seen.contains(*word)).collect();
    assert!(missing.is_empty(), "no run has {missing:?}");
}

fn has_call(proposal: &Proposal) -> bool {
    proposal.statements().iter().any(|it| matches!(it.action, Action::Call(_) | Action::Script(_)))
}
