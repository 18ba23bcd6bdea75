//! The forms of FAULT behind the dashboard's teaching controls.

use std::net::TcpStream;
use std::thread;
use std::time::{Duration, Instant};

use rustix::process::Signal;

use crate::support::{Cluster, Connection, wait_for};

const TIMEOUT: Duration = Duration::from_secs(30);

fn teaching(cluster: Cluster) -> Cluster {
    cluster.set("teaching", "faults = true");
    cluster.enable_http();
    cluster.start_all();
    cluster
}

/// The lines of a reply, without their `+`, sorted. An error keeps its `-`.
fn lines(reply: Vec<String>) -> Vec<String> {
    let items = reply.into_iter().filter(|line| !line.starts_with('*'));
    let mut lines: Vec<String> = items.map(|line| line.trim_start_matches('+').into()).collect();
    lines.sort();
    lines
}

fn fault(cluster: &Cluster, id: usize, arguments: &str) -> Vec<String> {
    lines(Connection::open(&cluster.address(id)).request(&format!("FAULT {arguments}")))
}

fn wait_for_reason(cluster: &Cluster, id: usize, reason: &str) {
    let has_reason = || cluster.client(id).retry("WHY").contains(reason);
    wait_for(reason, TIMEOUT, || has_reason().then_some(()));
}

fn wait_until_down(cluster: &Cluster, id: usize) {
    wait_for("a closed client port", TIMEOUT, || TcpStream::connect(cluster.address(id)).err());
}

fn time_of_write(cluster: &Cluster, id: usize) -> Duration {
    let start = Instant::now();
    assert_eq!(cluster.client(id).retry("SET timed 1"), "+OK");
    start.elapsed()
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_secure_cluster_is_paused_and_crashed_and_keeps_its_writes() {
    let cluster = Cluster::prepare_open(3);
    cluster.enable_tls("");
    cluster.enable_password("");
    let cluster = teaching(cluster);
    cluster.wait_for_first_password();
    assert_eq!(cluster.client(1).retry("ACL SETUSER student on >secret ~* +@read"), "+OK");
    let refusal = cluster.connect_as(1, "student", "secret").call("FAULT CRASH 2");
    assert!(refusal.starts_with("-NOPERM"), "{refusal}");

    // A paused server lets its operator in, also while the polling thread serves its clients.
    let mut others: Vec<_> = (0..10).map(|_| Connection::open(&cluster.address(1))).collect();
    assert_eq!(lines(others[9].request("FAULT PAUSE")), ["server 1 is paused"]);
    others[8].send("SET waiting 1\n");
    assert_eq!(cluster.client(2).retry("SET color blue"), "+OK");
    let all =
        ["server 1 is paused, does not hear 3", "server 2 is well", "server 3 does not hear 1"];
    assert_eq!(fault(&cluster, 2, "CUT 1 n3"), all);
    assert_eq!(fault(&cluster, 1, "RESUME"), ["server 1 does not hear 3"]);
    assert_eq!(fault(&cluster, 1, "CONNECT 3 1").concat().matches("is well").count(), 3);

    let mut open = Connection::open(&cluster.address(3));
    assert_eq!(fault(&cluster, 1, "ON 3 PAUSE"), ["server 3 is paused"]);
    for _twice in 0..2 {
        assert_eq!(fault(&cluster, 1, "CRASH 3"), ["server 3 has crashed"]);
    }
    assert!(open.try_reply().is_err(), "its connections are closed");
    assert_eq!(cluster.client(1).retry("SET color green"), "+OK");
    assert_eq!(fault(&cluster, 2, "CRASH"), ["server 2 has crashed"]);
    assert_eq!(fault(&cluster, 1, "CRASH FOR 0"), ["server 1 has crashed, and restarts in 0 ms"]);
    let starts = |id| cluster.log_text(id).matches("recovered term=").count();
    wait_for("server 1 recovers", TIMEOUT, || (starts(1) == 2).then_some(()));
    assert_eq!([starts(2), starts(3)], [1, 1]);
    let healed = lines(cluster.client(1).retry("FAULT HEAL").lines().map(String::from).collect());
    assert_eq!(healed, ["server 1 is well", "server 2 restarts", "server 3 restarts"]);
    for id in 1..=3 {
        assert_eq!(cluster.client(id).retry("GET color"), "+green");
        assert_eq!(starts(id), 2);
    }
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn links_and_slow_motion_outlast_a_crash_and_a_kill() {
    let cluster = teaching(Cluster::prepare(3));
    for wrong in ["CUT 1 9", "ISOLATE 9", "CRASH 9", "ON 9 PAUSE", "RESTART 9"] {
        assert_eq!(fault(&cluster, 1, wrong), ["-ERR there is no server 9"]);
    }
    assert_eq!(fault(&cluster, 1, "CUT 2 2"), ["-ERR a link is between two different servers"]);
    for id in 1..=3 {
        let expected = format!("server {id} receives each message 50 ms late");
        assert_eq!(fault(&cluster, 1, &format!("ON {id} DELAY 50")), [expected]);
    }
    assert!(time_of_write(&cluster, 1) >= Duration::from_millis(100));
    fault(&cluster, 1, "HEAL");

    // The followers wait for a timeout of at least 30 ticks, less an idle heartbeat interval of 10.
    assert_eq!(fault(&cluster, 1, "SLOW 5").concat().matches("runs 5 times slower").count(), 3);
    let leader = cluster.leader();
    let follower = leader % 3 + 1;
    assert!(time_of_write(&cluster, leader) >= Duration::from_millis(2 * 75));
    let start = Instant::now();
    fault(&cluster, follower, &format!("CRASH {leader}"));
    assert!(cluster.wait_for_probe(leader, "/readyz", 503).contains("crashed"));
    let refusal = fault(&cluster, follower, &format!("ON {leader} PAUSE")).concat();
    assert!(refusal.starts_with("-ERR") && refusal.contains("has crashed"), "{refusal}");
    assert_ne!(cluster.leader(), leader);
    assert!(start.elapsed() >= Duration::from_millis(20 * 50 + 4 * 75), "{:?}", start.elapsed());

    fault(&cluster, follower, &format!("CUT {leader} {follower}"));
    let faults = format!("does not hear {follower}, runs 5 times slower");
    let restarted = fault(&cluster, follower, &format!("RESTART {leader}"));
    assert_eq!(restarted, [format!("server {leader} restarts, {faults}")]);
    wait_for_reason(&cluster, leader, &faults);
    cluster.restart(leader);
    wait_for_reason(&cluster, leader, &faults);

    fault(&cluster, follower, &format!("ON {leader} PAUSE"));
    cluster.signal(leader, Signal::TERM);
    assert!(cluster.wait_exit(leader, TIMEOUT).success());
}

#[test]
fn the_last_running_server_always_comes_back() {
    let cluster = teaching(Cluster::prepare(1));
    assert_eq!(cluster.client(1).retry("SET color blue"), "+OK");
    let reply = fault(&cluster, 1, "CRASH").concat();
    assert!(reply.contains("restarts in 5000 ms because no other server"), "{reply}");
    cluster.wait_for_probe(1, "/readyz", 503);
    wait_for("the crashed process", TIMEOUT, || cluster.log_text(1).find("crashed on purpose"));
    cluster.signal(1, Signal::HUP);
    assert_eq!(cluster.client(1).retry("GET color"), "+blue");

    fault(&cluster, 1, "CRASH FOR 60000");
    wait_until_down(&cluster, 1);
    let is_waiting = || cluster.log_text(1).matches("crashed on purpose").count() == 2;
    wait_for("the crashed process", TIMEOUT, || is_waiting().then_some(()));
    cluster.signal(1, Signal::TERM);
    assert!(cluster.wait_exit(1, TIMEOUT).success());
}

#[test]
fn a_server_without_teaching_takes_no_fault_from_a_client_or_a_peer() {
    let cluster = Cluster::prepare(2);
    (1..=2).for_each(|id| cluster.init(id));
    cluster.serve(2);
    wait_for("server 2 has read its settings", TIMEOUT, || cluster.status(2));
    cluster.set("teaching", "faults = true");
    cluster.serve(1);
    wait_for("server 1 runs", TIMEOUT, || cluster.status(1));
    for (id, line) in [(1, "CRASH 2"), (1, "ON 2 PAUSE"), (2, "CRASH 1"), (2, "SLOW 20")] {
        let reply = fault(&cluster, id, line).concat();
        assert!(reply.starts_with("-ERR") && reply.contains("needs [teaching]"), "{reply}");
    }
}

#[test]
#[ignore = "slow: watches a cluster in slow motion for half a minute"]
fn a_leader_stays_through_slow_motion_at_any_factor() {
    let cluster = teaching(Cluster::prepare(3));
    let leader = cluster.leader();
    let follower = cluster.follower();
    let term = || cluster.status(leader).expect("a running server").term;
    let before = term();
    for factor in [2, 100, 1, 20, 5, 100, 2, 1] {
        fault(&cluster, follower, &format!("SLOW {factor}"));
        thread::sleep(Duration::from_secs(2));
        time_of_write(&cluster, leader);
        for id in 1..=3 {
            assert_eq!(cluster.http_get(id, "/readyz").expect("a response").status, 200);
        }
        assert_eq!(term(), before, "at factor {factor}");
    }
}
