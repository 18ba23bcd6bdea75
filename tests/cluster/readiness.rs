//! `status --wait-ready` keeps its promise, whichever addresses it gets, and a slow entry makes no
//! server unready.

use std::process::Command;
use std::time::{Duration, Instant};

use crate::operations::member::{serve_with, start};
use crate::support::{
    BINARY, Cluster, Connection, LEADER_TIMEOUT, authorize, output_within, run, says, text,
    wait_for,
};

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
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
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

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn the_cluster_is_ready_only_with_a_voter_to_spare_whatever_the_file_lists() {
    let cluster = &start(5, 3, 5);
    let listed = cluster.addresses()[..3].join(" ");
    cluster.kill(5);
    run(cluster, &format!("status --wait-ready 30 {listed}"), 0);
    cluster.kill(4);
    run(cluster, &format!("status --wait-ready 30 {}", cluster.address(1)), 0);
    says(cluster, &format!("status --wait-ready 2 {listed}"), 12, "not ready: n4 n5");
    run(cluster, "member remove 5", 0);
    run(cluster, "member remove 4", 0);
    run(cluster, &format!("status --wait-ready 30 {listed}"), 0);
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn the_cluster_is_not_ready_between_the_removal_of_a_server_and_its_replacement() {
    let cluster = &start(3, 3, 3);
    run(cluster, "leader transfer 1", 0);
    cluster.kill(3);
    std::fs::remove_dir_all(cluster.data(3)).expect("remove the directory");
    // An admission advances only while it is repeated.
    let mut leader = Connection::open(&cluster.address(1));
    wait_for("n3 is removed", LEADER_TIMEOUT, || {
        leader.call("RAFT ADMIT 3 REPLACES 3").contains("removing n3").then_some(())
    });
    says(cluster, "status --wait-ready 1", 12, "n3 is being replaced");
    says(cluster, "member remove 3", 0, "n3 will not be replaced");
    says(cluster, "status --wait-ready 30", 0, "fewer than 3 voters");

    run(cluster, "member replace 3 --no-wait", 0);
    run(cluster, "status --wait-ready 0", 12);
    serve_with(cluster, 3, "--join");
    assert!(!run(cluster, "status --wait-ready 30", 0).contains("fewer than"));
}

/// Until their election timeouts pass, all three report that all is well.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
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
    let one = Cluster::start(1);
    let other = Cluster::prepare(1);
    let config = std::fs::read_to_string(other.config()).expect("read cluster.toml");
    std::fs::write(other.config(), config.replace(&other.id, &one.id)).expect("write it");
    other.start_all();
    let printed = status("--wait-ready", 0, &[&one.address(1), &other.address(1)], 12);
    assert!(printed.contains("different clusters"), "{printed}");
}

/// The servers are watched for longer than any of their timeouts, and are killed before the script
/// ends. So no answer here has waited for the applier.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn an_entry_that_is_slow_on_every_server_leaves_them_ready_and_responsive() {
    const WATCHED: Duration = Duration::from_millis(4000);
    let cluster = Cluster::prepare(3);
    cluster.enable_http();
    cluster.set("raft", "election_ms = [1000, 1100]");
    cluster.limit("request_deadline_ms = 1100\nentry_time_ms = 60000");
    cluster.start_all();
    (1..=3).for_each(|id| drop(cluster.wait_for_probe(id, "/readyz", 200)));
    let leader = cluster.leader();
    let term = cluster.status(leader).expect("a status").term;
    let mut client = Connection::open(&cluster.address(leader));
    let script = "EVAL \"while true do redis.call('INCR', 'n') end\" 0";
    assert!(client.call(script).starts_with("-UNKNOWN"));
    assert!(Connection::open(&cluster.address(leader)).call("SET later 1").starts_with('-'));
    let start = Instant::now();
    while start.elapsed() < WATCHED {
        for id in 1..=3 {
            for path in ["/readyz", "/livez", "/metrics", "/status"] {
                let response = cluster.http_get(id, path).expect("a response");
                assert_eq!(response.status, 200, "{path} of server {id}: {}", response.body);
            }
            let mut client = Connection::open(&cluster.address(id));
            assert_eq!(client.request("SENTINEL MASTERS")[0], "*1");
            assert!(client.request("STATUS").concat().contains("health: ok"));
            assert_eq!(cluster.status(id).expect("a status").term, term);
        }
        std::thread::sleep(Duration::from_millis(200));
    }
    let mut reader = Connection::open(&cluster.address(leader));
    assert!(reader.call("GET later").starts_with("-TRYAGAIN"), "the script has ended too soon");
}
