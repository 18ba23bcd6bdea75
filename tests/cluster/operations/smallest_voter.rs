//! The limit on the store is that of the smallest voter.

use std::fs;

use super::member::start;
use super::problems::wait_for_problem;
use super::read_replicas::add_replica;
use crate::support::{Cluster, Connection, LEADER_TIMEOUT, json, run, says, wait_for};

const MIB: usize = 1024 * 1024;

/// Sets the limit of the servers that start next.
fn configure(cluster: &Cluster, mib: usize) {
    let file = fs::read_to_string(cluster.config()).expect("read cluster.toml");
    let is_kept = |line: &&str| *line != "[limits]" && !line.starts_with("store_bytes");
    let file = file.lines().filter(is_kept).collect::<Vec<_>>().join("\n");
    fs::write(cluster.config(), file).expect("a writable directory");
    cluster.limit(&format!("store_bytes = {}", mib * MIB));
}

/// Waits until the server has read the file.
fn restart_with(cluster: &Cluster, id: usize, mib: usize) {
    configure(cluster, mib);
    cluster.restart(id);
    assert_eq!(cluster.client(id).retry("EXISTS absent"), ":0");
}

fn wait_for_limit(cluster: &Cluster, servers: &[usize], mib: usize) {
    for id in servers {
        wait_for(&format!("server {id} allows {mib} MiB"), LEADER_TIMEOUT, || {
            let reply = cluster.client(*id).retry("CONFIG GET maxmemory");
            reply.ends_with(&format!("+{}", mib * MIB)).then_some(())
        });
    }
}

/// Server 3 allows 2 MiB, and the others allow 64.
fn with_small_voter() -> Cluster {
    let cluster = start(3, 3, 3);
    [(1, 64), (2, 64), (3, 2)].into_iter().for_each(|(id, mib)| restart_with(&cluster, id, mib));
    wait_for_limit(&cluster, &[1, 2, 3], 2);
    cluster
}

/// Writes 4 MB, and returns the first reply other than OK.
fn fill(cluster: &Cluster, id: usize) -> Option<String> {
    let mut client = Connection::open(&cluster.address(id));
    let value = "x".repeat(50_000);
    (0..80).map(|number| client.call(&format!("SET key{number} {value}"))).find(|it| it != "+OK")
}

fn assert_is_limited(cluster: &Cluster, id: usize) {
    let refusal = fill(cluster, id).expect("a write is refused");
    assert!(refusal.starts_with("-NOSPACE") && refusal.contains("/2097152 bytes"), "{refusal}");
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_large_leader_refuses_writes_at_a_small_voters_limit_until_that_voter_has_more_memory() {
    let cluster = &with_small_voter();
    run(cluster, "leader transfer 1", 0);
    assert_is_limited(cluster, 1);
    says(cluster, "status", 0, "the store may take 2.0 MiB; it is limited by n3\n");
    let status = json(cluster, "status --json", 0).to_string();
    assert!(status.contains(r#""store_limited_by":[3]"#), "{status}");

    restart_with(cluster, 3, 64);
    wait_for_limit(cluster, &[1, 2, 3], 64);
    assert_eq!(fill(cluster, 1), None);
    says(cluster, "status", 0, "the store may take 64.0 MiB\n");
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_small_voter_counts_while_it_is_down_and_until_it_is_removed() {
    let cluster = &with_small_voter();
    cluster.kill(3);
    (1..=2).for_each(|id| restart_with(cluster, id, 32));
    wait_for_limit(cluster, &[1, 2], 2);
    assert_is_limited(cluster, cluster.leader());

    run(cluster, "member remove 3", 0);
    wait_for_limit(cluster, &[1, 2], 32);
    assert_eq!(fill(cluster, cluster.leader()), None);
}

#[test]
fn a_small_read_replica_is_named_and_lowers_the_limit_only_when_it_is_promoted() {
    let cluster = &start(1, 1, 2);
    restart_with(cluster, 1, 64);
    configure(cluster, 2);
    add_replica(cluster, 2);
    wait_for("the replica's limit is recorded", LEADER_TIMEOUT, || {
        cluster.client(1).retry("STATUS").contains("small_read_replicas: 2").then_some(())
    });
    assert_eq!(fill(cluster, 1), None);
    says(cluster, "status", 0, "may take 64.0 MiB\n");
    for id in 1..=2 {
        assert_eq!(wait_for_problem(cluster, id, "small-read-replica")["peer"], 2);
    }

    run(cluster, "member promote 2", 0);
    wait_for_limit(cluster, &[1, 2], 2);
}
