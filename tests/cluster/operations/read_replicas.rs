//! `member add --learner` and `member promote`.

use std::fs;

use super::member::{addresses, members, serve_with, start};
use crate::support::{Cluster, Connection, LEADER_TIMEOUT, json, run, says, wait_for};

/// Adds a read replica that the file does not list.
pub fn add_replica(cluster: &Cluster, place: usize) {
    serve_with(cluster, place, "--join");
    let add = format!("member add --learner {} --wait", addresses(cluster, place));
    says(cluster, &add, 0, &format!("n{place} is a read replica and has caught up"));
}

/// Writes through one server, and reads the value at another.
fn write_and_read(cluster: &Cluster, writer: usize, reader: usize, value: &str) {
    assert_eq!(cluster.client(writer).retry(&format!("SET key {value}")), "+OK");
    assert_eq!(cluster.client(reader).retry("GET key"), format!("+{value}"));
}

#[test]
fn a_read_replica_serves_clients_and_is_in_no_majority() {
    let cluster = &start(1, 1, 3);
    assert_eq!(cluster.client(1).retry("SET early 1"), "+OK");
    [2, 3].into_iter().for_each(|place| add_replica(cluster, place));
    write_and_read(cluster, 1, 2, "a");
    write_and_read(cluster, 2, 3, "b");
    says(cluster, "status", 0, "read replica");
    says(cluster, "member list", 0, "n2 is a read replica");
    says(cluster, "member add 2", 10, "member promote 2");
    says(cluster, "member add 1 --learner", 10, "not a read replica");
    says(cluster, "leader transfer 2", 10, "cannot lead");
    says(cluster, &format!("backup {} --to backup", cluster.address(2)), 0, "keys=2");

    // If they counted, two of three servers would be missing.
    cluster.pause(2);
    cluster.kill(3);
    write_and_read(cluster, 1, 1, "c");
    says(cluster, "status --wait-ready 20", 0, "a read replica is not ready");
    says(cluster, "member promote 3", 10, "cannot become a voter");
    cluster.resume(2);
    cluster.serve(3);
    write_and_read(cluster, 3, 2, "d");

    // And they would be a majority.
    cluster.kill(1);
    let mut client = Connection::open(&cluster.address(2));
    assert_eq!(client.call("GET key STALE"), "+d");
    assert!(client.call("GET key").starts_with('-'));
    assert!([2, 3].iter().all(|id| cluster.status(*id).expect("it runs").role == "follower"));
    cluster.serve(1);
    write_and_read(cluster, 2, 3, "e");

    says(cluster, "member remove 3", 0, "removed n3");
    wait_for("n3 knows of its removal", LEADER_TIMEOUT, || {
        Connection::open(&cluster.address(3)).call("PING").contains("removed").then_some(())
    });
    says(cluster, "member replace 3 --no-wait", 10, "member add 3 --learner");

    // Nor does damage bring it back.
    cluster.kill(3);
    fs::remove_dir_all(cluster.data(3).join("snapshots")).expect("remove the directory");
    serve_with(cluster, 3, "--bootstrap");
    cluster.wait_for_log(3, "this damaged server was removed");
    assert_eq!(members(cluster), "1 voter, 2 learner");
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_read_replica_has_no_vote_until_it_is_promoted() {
    let cluster = &start(2, 2, 3);
    add_replica(cluster, 3);
    let is_replica = |id: u32, value: &str| {
        write_and_read(cluster, 3, 3, value);
        run(cluster, "status --wait-ready 20", 0);
        assert_eq!(members(cluster), format!("1 voter, 2 voter, {id} learner"));
        assert_eq!(json(cluster, "member list --json", 0)["members"][2]["read_replica"], true);
    };
    run(cluster, "leader transfer", 0);
    is_replica(3, "transferred");

    for id in 1..=3 {
        let applied = cluster.status(id).expect("it runs").applied;
        assert!(cluster.client(id).retry("RAFT SNAPSHOT").starts_with('+'));
        wait_for("a snapshot", LEADER_TIMEOUT, || {
            cluster.status(id).filter(|status| status.snapshot >= applied)
        });
    }
    (1..=3).for_each(|id| cluster.restart(id));
    is_replica(3, "restarted");

    cluster.kill(3);
    fs::remove_dir_all(cluster.data(3)).expect("remove the directory");
    serve_with(cluster, 3, "--join");
    says(cluster, "member replace 3 --wait", 0, "n1003 is a read replica");
    is_replica(1003, "replaced");

    says(cluster, "member promote 3", 0, "the voters are n1 n2 n1003");
    says(cluster, "member promote 3", 0, "already a voter");
    run(cluster, "leader transfer 3", 0);
    cluster.kill(1);
    write_and_read(cluster, 2, 3, "promoted");
}
