//! STALE reads on a server that starts with less than it had applied before.

use std::fs;

use super::member::{addresses, serve_with, start};
use super::read_replicas::add_replica;
use super::sentinel_port::connect;
use crate::support::{Cluster, LEADER_TIMEOUT, run, wait_for};

fn read(cluster: &Cluster, id: usize) -> String {
    connect(cluster, &cluster.address(id)).call("GET price STALE")
}

fn assert_never_missing_until_caught_up(cluster: &Cluster, id: usize) {
    wait_for("the value", LEADER_TIMEOUT, || {
        let reply = read(cluster, id);
        assert!(reply == "+12" || reply.starts_with('-'), "{reply}");
        (reply == "+12").then_some(())
    });
}

#[test]
fn a_restarted_server_has_its_keys_or_refuses_and_then_needs_no_majority_again() {
    let cluster = &Cluster::prepare(2);
    cluster.limit("request_deadline_ms = 1500");
    cluster.start_all();
    assert_eq!(cluster.client(1).retry("SET price 12"), "+OK");
    [1, 2].into_iter().for_each(|id| cluster.kill(id));
    cluster.serve(1);
    wait_for("it has started", LEADER_TIMEOUT, || cluster.status(1));
    let reply = read(cluster, 1);
    assert!(reply.starts_with("-CLUSTERDOWN"), "{reply}");
    cluster.serve(2);
    assert_never_missing_until_caught_up(cluster, 1);
    run(cluster, "status --wait-ready 20", 0);
    cluster.kill(2);
    assert_eq!(read(cluster, 1), "+12");
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_replaced_read_replica_does_not_show_its_empty_store() {
    let cluster = &start(1, 1, 2);
    add_replica(cluster, 2);
    assert_eq!(cluster.client(2).retry("SET price 12"), "+OK");
    cluster.kill(2);
    fs::remove_dir_all(cluster.data(2)).expect("remove the directory");
    run(cluster, &format!("member replace 2 {} --no-wait", addresses(cluster, 2)), 0);
    serve_with(cluster, 2, "--join");
    assert_never_missing_until_caught_up(cluster, 2);
}
