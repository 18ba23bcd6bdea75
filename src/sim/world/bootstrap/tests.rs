use super::*;
use crate::naming;
use crate::sim::base::Trace;
use crate::sim::nemesis::Kinds;
use crate::sim::plan::bootstrap_seed;

/// The checks prove nothing unless the runs reach these situations.
#[test]
fn runs_replace_servers_grow_and_lose_majorities() {
    let (mut replaced, mut replaced_twice, mut grown, mut lost) = (0, 0, 0, 0);
    for seed in (0..40).map(bootstrap_seed) {
        let mut world = World::new(Plan::draw(seed, None, Kinds::ALL), Trace::off());
        while world.stats.steps < 4_000 {
            assert_eq!(world.step(), Ok(()), "seed {seed}");
        }
        assert_eq!(world.recover(), Ok(()), "seed {seed}");
        let generation = world.hosts.iter().map(|host| naming::generation(host.id.0)).max();
        replaced += u32::from(generation >= Some(1));
        replaced_twice += u32::from(generation >= Some(2));
        lost += u32::from(world.has_lost_majority());
        grown += u32::from(world.run().plan.founders < world.plan.servers && world.is_complete());
    }
    let counts = [replaced, replaced_twice, grown, lost];
    assert!(counts.iter().all(|count| *count > 0), "{counts:?}");
}
