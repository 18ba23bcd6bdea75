//! Volumes that are rolled back to a copy from the same run, which no handshake can detect.

use std::fs;
use std::path::PathBuf;

use rustix::process::Signal;

use super::{TIMEOUT, bootstrap, write_and_check};
use crate::support::{Cluster, copy_dir, output_within, text, wait_for};

fn copy_path(cluster: &Cluster, place: usize) -> PathBuf {
    cluster.path().join(format!("copy-{place}"))
}

/// Copies the directories of running servers, and then writes keys that the copies lack.
fn copy_and_write(cluster: &Cluster, places: &[usize]) -> Vec<String> {
    let mut keys = Vec::new();
    write_and_check(cluster, 3, &mut keys);
    wait_for("cluster version 10", TIMEOUT, || {
        let has_it = |place| cluster.client(place).retry("STATUS").contains("cluster_version: 10");
        (1..=3).all(has_it).then_some(())
    });
    for &place in places {
        cluster.pause(place);
        copy_dir(&cluster.data(place), &copy_path(cluster, place));
        cluster.resume(place);
    }
    (0..10).for_each(|_| write_and_check(cluster, 3, &mut keys));
    keys
}

fn roll_back(cluster: &Cluster, places: &[usize]) {
    places.iter().for_each(|place| cluster.kill(*place));
    for &place in places {
        fs::remove_dir_all(cluster.data(place)).expect("a data directory");
        fs::rename(copy_path(cluster, place), cluster.data(place)).expect("a copy");
    }
    places.iter().for_each(|place| cluster.serve(*place));
}

/// Server 1 has all keys. It must refuse to start again, and be fit for a restore.
fn assert_keeps_its_copy(cluster: &Cluster, keys: &[String]) {
    for is_restart in [false, true] {
        let logged = if is_restart { cluster.log_text(1).len() } else { 0 };
        if is_restart {
            [2, 3].into_iter().for_each(|place| cluster.kill(place));
            bootstrap(cluster, 1);
        }
        assert_eq!(cluster.wait_exit(1, TIMEOUT).code(), Some(5), "{}", cluster.log_text(1));
        let log = &cluster.log_text(1)[logged..];
        assert!(log.contains("committed entries are missing") && !log.contains("panic"), "{log}");
    }
    let mut restore = cluster.command("restore", 1, &cluster.data(1));
    restore.arg(cluster.data(1)).args(["--replace", "--alone"]);
    let output = output_within(restore, TIMEOUT);
    assert!(output.status.success(), "{}", text(&output));
    bootstrap(cluster, 1);
    write_and_check(cluster, 1, &mut keys.to_vec());
}

#[test]
#[ignore = "slow: starts a cluster for each role"]
fn a_rolled_back_follower_or_leader_catches_up() {
    for role in [Cluster::follower, Cluster::leader] {
        let cluster = Cluster::start(3);
        let place = role(&cluster);
        let mut keys = copy_and_write(&cluster, &[place]);
        roll_back(&cluster, &[place]);
        write_and_check(&cluster, 3, &mut keys);
    }
}

#[test]
fn a_running_server_keeps_what_a_rolled_back_majority_has_lost() {
    let cluster = Cluster::start(3);
    let keys = copy_and_write(&cluster, &[2, 3]);
    cluster.pause(1);
    roll_back(&cluster, &[2, 3]);
    assert_eq!(cluster.client(2).retry("SET later value"), "+OK");
    cluster.resume(1);
    assert_keeps_its_copy(&cluster, &keys);
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_restarted_server_installs_no_snapshot_over_what_a_rolled_back_majority_has_lost() {
    let cluster = Cluster::prepare(3);
    cluster.set("storage", "log_tail_bytes = 0");
    cluster.start_all();
    let keys = copy_and_write(&cluster, &[2, 3]);
    cluster.signal(1, Signal::TERM);
    assert!(cluster.wait_exit(1, TIMEOUT).success());
    roll_back(&cluster, &[2, 3]);
    (0..50).for_each(|_| assert_eq!(cluster.client(2).retry("SET later value"), "+OK"));
    for place in [2, 3] {
        assert_eq!(cluster.client(place).retry("GET later"), "+value");
        cluster.client(place).retry("RAFT SNAPSHOT");
        wait_for("a snapshot", TIMEOUT, || {
            let mut listed = fs::read_dir(cluster.data(place).join("snapshots")).ok()?.flatten();
            listed.find(|it| it.path().extension().is_some_and(|it| it == "snap"))
        });
    }
    cluster.serve(1);
    assert_keeps_its_copy(&cluster, &keys);
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_damaged_server_keeps_what_a_rolled_back_majority_has_lost() {
    let cluster = Cluster::start(3);
    let keys = copy_and_write(&cluster, &[2, 3]);
    damage_and_roll_back(cluster, keys);
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_damaged_server_notices_that_a_rolled_back_majority_uses_a_term_again() {
    let cluster = Cluster::start(3);
    let mut keys = copy_and_write(&cluster, &[2, 3]);
    let leader = cluster.leader();
    let successor = if leader == 2 { 3 } else { 2 };
    cluster.client(leader).retry(&format!("RAFT TRANSFER {successor}"));
    wait_for("the next term", TIMEOUT, || (cluster.leader() == successor).then_some(()));
    write_and_check(&cluster, 3, &mut keys);
    damage_and_roll_back(cluster, keys);
}

fn damage_and_roll_back(cluster: Cluster, keys: Vec<String>) {
    cluster.signal(1, Signal::TERM);
    assert!(cluster.wait_exit(1, TIMEOUT).success());
    roll_back(&cluster, &[2, 3]);
    for name in ["met.json", "met.json.new"] {
        fs::write(cluster.data(1).join(name), "x").expect("a writable directory");
    }
    bootstrap(&cluster, 1);
    assert_keeps_its_copy(&cluster, &keys);
}
