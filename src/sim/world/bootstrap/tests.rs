use super::*;
use crate::config::naming;
use crate::sim::base::{Feature, Trace, hosts_in};
use crate::sim::nemesis::Kinds;
use crate::sim::plan::{Scenario, bootstrap_seed};
use crate::sim::run::{Options, run_to_end};

/// The checks prove nothing unless the runs reach these situations.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn runs_replace_servers_grow_and_lose_majorities() {
    let mut replaced = 0;
    let mut replaced_twice = 0;
    let mut grown = 0;
    let mut lost = 0;
    let mut replicas_replaced = 0;
    for seed in (0..40).map(bootstrap_seed) {
        let mut world = World::new(Plan::draw(seed, None, Kinds::ALL), Trace::off());
        while world.stats.steps < 4_000 {
            assert_eq!(world.step(), Ok(()), "seed {seed}");
        }
        assert_eq!(world.recover(), Ok(()), "seed {seed}");
        let generation = world.hosts.iter().map(|host| naming::generation(host.id.0)).max();
        replaced += u32::from(generation >= Some(1));
        replaced_twice += u32::from(generation >= Some(2));
        lost += u32::from(world.has_lost_majority() && !world.run().may_wait_forever);
        grown += u32::from(world.run().plan.founders < world.plan.servers && world.is_complete());
        let is_successor = |host: &HostId| naming::generation(world.id(*host).0) > 0;
        replicas_replaced +=
            hosts_in(world.read_replica_hosts()).filter(is_successor).count() as u32;
    }
    let counts = [replaced, replaced_twice, grown, lost, replicas_replaced];
    assert!(counts.iter().all(|count| *count > 0), "{counts:?}");
}

#[test]
fn damaged_servers_rejoin_only_if_the_others_are_a_majority() {
    for (number, servers, victims, heals) in
        [(0, 3, 1, true), (1, 5, 2, true), (2, 3, 2, false), (3, 3, 3, false)]
    {
        let mut seeds = (0..).map(bootstrap_seed).filter(|it| !Feature::ReadReplicas.is_high(*it));
        let seed = seeds.nth(number).expect("the range has no end");
        let plan = Plan::draw(seed, Some(servers), Kinds::NONE);
        let mut world = World::new(plan, Trace::off());
        assert_eq!(world.recover(), Ok(()), "seed {seed}");
        world.run().wipes.left = victims.into();
        (0..victims).for_each(|host| world.wipe(host, true));
        let damaged = |world: &World| world.host_ids().filter(|it| world.is_damaged(*it)).count();
        let deadline = world.now + if heals { 60_000_000 } else { 5_000_000 };
        while world.now < deadline && (damaged(&world) > 0 || !world.is_complete()) {
            assert_eq!(world.step(), Ok(()), "seed {seed}");
        }
        let expected = if heals { (0, true) } else { (victims.into(), false) };
        assert_eq!((damaged(&world), world.is_complete()), expected, "seed {seed}");
        assert_eq!(world.check_history(), Ok(()), "seed {seed}");
    }
}

/// A voter may commit entries that no server applies until it restarts. Few seeds reach that case,
/// and a change to simulated code may move it, so a failure names the next seed that does.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn the_checkers_see_entries_that_only_a_restart_applies() {
    let reaches_case = |seed: &u64| {
        let mut world = World::of(Scenario::draw(*seed, None, Kinds::ALL), Trace::off());
        let options = Options { steps: 10_000, ..Options::default() };
        assert_eq!(run_to_end(&mut world, &options), Ok(()), "seed {seed}");
        world.first_replayed > 0
    };
    let file = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/data/replay_seeds.txt");
    let text = std::fs::read_to_string(file).expect("read the seeds");
    let seeds: Vec<u64> = text.lines().map(|line| line.parse().expect("a seed")).collect();
    assert!(!seeds.is_empty());
    for seed in seeds {
        let found = (seed..seed + 2000).find(reaches_case);
        assert_eq!(found, Some(seed), "replace the seed on the right in {file}");
    }
}
