//! One client's slow writes take turns with other clients' requests.

use crate::support::{Cluster, Connection, LEADER_TIMEOUT, wait_for};

/// Counted in entries and not in time, so that the speed of the machine does not matter.
#[test]
fn a_cheap_write_passes_a_pipeline_of_slow_ones_which_still_completes() {
    const COUNT: i64 = 12;
    let cluster = Cluster::prepare(1);
    cluster.start_all();
    let mut other = Connection::open(&cluster.address(cluster.leader()));
    wait_for("scripts", LEADER_TIMEOUT, || {
        (other.call("EVAL \"return 1\" 0") == ":1").then_some(())
    });

    let script = "for i = 1, 2000000 do end return redis.call('INCR', KEYS[1])";
    let mut slow = Connection::open(&cluster.address(1));
    slow.send(&format!("EVAL \"{script}\" 1 done\n").repeat(COUNT as usize));
    assert_eq!(slow.read_integer(), 1);
    let done_before = other.integer("INCRBY done 0");
    assert!(done_before < COUNT, "the write waited for all {COUNT} scripts");
    (2..=COUNT).for_each(|expected| assert_eq!(slow.read_integer(), expected));
}
