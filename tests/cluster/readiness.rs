//! `status --wait-ready` keeps its promise, whichever addresses it gets.

use std::process::Command;
use std::time::Duration;

use crate::support::{BINARY, Cluster, authorize, output_within, text};

/// Runs `status`, asserts its exit code, and returns what it printed.
fn status(option: &str, seconds: u64, addresses: &[&String], code: i32) -> String {
    let mut command = Command::new(BINARY);
    authorize(command.args(["status", option, &seconds.to_string()]).args(addresses));
    let output = output_within(command, Duration::from_secs(60));
    assert_eq!(output.status.code(), Some(code), "{option} {addresses:?}: {}", text(&output));
    text(&output)
}

/// The addresses of the leader and of its two followers.
fn by_role(cluster: &Cluster) -> [(usize, String); 3] {
    let leader = cluster.leader();
    [0, 1, 2].map(|step| (leader - 1 + step) % 3 + 1).map(|id| (id, cluster.address(id)))
}

#[test]
fn a_voter_that_is_down_fails_only_the_checks_that_name_it() {
    let cluster = Cluster::start(3);
    let [(_, leader), (_, follower), (down, down_address)] = &by_role(&cluster);
    let subsets = [&[leader][..], &[follower], &[leader, follower], &[leader, follower, follower]];
    for addresses in subsets {
        status("--wait-ready", 30, addresses, 0);
    }
    cluster.kill(*down);
    for addresses in subsets {
        status("--wait-ready", 30, addresses, 0);
    }
    let printed = status("--wait-ready", 0, &[leader, down_address], 12);
    assert!(printed.contains("not all servers were ready"), "{printed}");
    cluster.serve(*down);
    status("--wait-ready", 30, &[down_address], 0);
}

/// Until their election timeouts pass, all three report that all is well.
#[test]
fn a_leader_that_has_just_been_cut_off_is_not_ready() {
    let cluster = Cluster::prepare(3);
    cluster.set("teaching", "faults = true");
    cluster.start_all();
    let [(id, leader), (_, follower), (_, other)] = &by_role(&cluster);
    status("--wait-ready", 30, &[leader, follower, other], 0);
    cluster.client(*id).retry(&format!("FAULT PARTITION {id}"));
    status("--wait-ready", 0, &[leader, follower, other], 12);
    status("--wait-ready", 0, &[leader], 12);
}

#[test]
fn servers_of_two_clusters_are_not_ready_even_if_the_clusters_have_one_id() {
    let (one, other) = (Cluster::start(1), Cluster::prepare(1));
    let config = std::fs::read_to_string(other.config()).expect("read cluster.toml");
    std::fs::write(other.config(), config.replace(&other.id, &one.id)).expect("write it");
    other.start_all();
    let printed = status("--wait-ready", 0, &[&one.address(1), &other.address(1)], 12);
    assert!(printed.contains("different clusters"), "{printed}");
}
