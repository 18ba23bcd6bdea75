//! A normal start and stop log no warning, and a peer that stays away does.

use std::net::TcpStream;
use std::time::Duration;

use rustix::process::Signal;

use crate::support::{Cluster, LEADER_TIMEOUT, wait_for};

/// What a loaded or limited machine causes in a correct server.
const MACHINE_FAULTS: [&str; 4] =
    ["problem slow-", "problem peer-silent", "problem behind", "ulimit -n"];

/// A server's warnings and errors, except those that are the machine's fault.
pub fn warnings(cluster: &Cluster, id: usize) -> Vec<String> {
    warnings_in(&cluster.log_text(id))
}

pub fn warnings_in(log: &str) -> Vec<String> {
    let is_warning = |line: &&str| line.contains(" WARN ") || line.contains(" ERROR ");
    let is_ours = |line: &&str| !MACHINE_FAULTS.iter().any(|it| line.contains(it));
    log.lines().filter(is_warning).filter(is_ours).map(String::from).collect()
}

fn stop(cluster: &Cluster, ids: &[usize]) {
    ids.iter().for_each(|id| cluster.signal(*id, Signal::TERM));
    for id in ids {
        assert!(cluster.wait_exit(*id, Duration::from_secs(10)).success());
    }
}

fn assert_quiet(cluster: &Cluster) {
    for id in 1..=cluster.len() {
        assert_eq!(warnings(cluster, id), [""; 0], "server {id}");
    }
}

/// Starts three servers one by one, probes one, restarts one, and stops the followers.
fn start_and_stop(cluster: &Cluster) -> usize {
    (1..=3).for_each(|id| cluster.init(id));
    cluster.serve(3);
    cluster.wait_for_log(3, "waiting for peer=n1");
    for address in [cluster.address(3), cluster.peer_address(3)] {
        drop(TcpStream::connect(address).expect("it listens"));
    }
    [1, 2].into_iter().for_each(|id| cluster.serve(id));
    let first = cluster.leader();
    stop(cluster, &[first]);
    cluster.serve(first);
    assert_eq!(cluster.client(first).retry("SET color blue"), "+OK");

    let leader = cluster.leader();
    let followers: Vec<usize> = (1..=3).filter(|id| *id != leader).collect();
    stop(cluster, &followers);
    wait_for("the leader steps down", LEADER_TIMEOUT, || {
        cluster.status(leader).filter(|status| status.role != "leader")
    });
    assert_quiet(cluster);
    leader
}

#[test]
fn starting_and_stopping_is_no_reason_for_a_warning_but_a_crash_is() {
    let cluster = Cluster::prepare(3);
    cluster.enable_tls("");
    let last = start_and_stop(&cluster);
    let crashes = last % 3 + 1;
    cluster.serve(crashes);
    assert_eq!(cluster.client(crashes).retry("GET color"), "+blue");
    cluster.kill(crashes);
    cluster.wait_for_log(last, &format!("cannot reach peer=n{crashes}"));
    assert!(warnings(&cluster, last).iter().any(|line| line.contains("cannot reach")));
    let has_left = format!("cannot reach peer=n{}", crashes % 3 + 1);
    assert!(!cluster.log_text(last).contains(&has_left), "it has said goodbye");
}

#[test]
#[ignore = "slow: founding waits two seconds"]
fn probing_a_server_that_waits_to_found_a_cluster_causes_no_warning() {
    let cluster = Cluster::prepare(2);
    for id in 1..=2 {
        let mut bootstrap = cluster.command("serve", id, &cluster.data(id));
        bootstrap.arg("--bootstrap");
        cluster.spawn(id, bootstrap);
        cluster.wait_for_log(id, "listening for peers");
        drop(TcpStream::connect(cluster.peer_address(id)).expect("it listens"));
    }
    (1..=2).for_each(|id| cluster.wait_for_log(id, "connected to peer"));
    stop(&cluster, &[1, 2]);
    assert_quiet(&cluster);
}

#[test]
fn a_single_server_starts_and_stops_without_a_warning() {
    let cluster = Cluster::start(1);
    stop(&cluster, &[1]);
    assert_quiet(&cluster);
}

#[test]
#[ignore = "slow: waits until an absence has lasted ten seconds"]
fn a_peer_that_stays_away_after_its_goodbye_is_warned_about() {
    let cluster = Cluster::prepare_open(3);
    let last = start_and_stop(&cluster);
    wait_for("a warning", 3 * LEADER_TIMEOUT, || {
        warnings(&cluster, last).iter().any(|line| line.contains("cannot reach")).then_some(())
    });
}
