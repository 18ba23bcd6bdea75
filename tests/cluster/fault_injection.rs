//! The teaching commands: RAFT STEPDOWN, FAULT, WHY and EXPLAIN. FAULT simulates partitions inside
//! the servers, so these tests need no root.

use std::assert_matches;
use std::thread;
use std::time::{Duration, Instant};

use rustix::process::Signal;

use crate::support::{Answer, Cluster, Connection, wait_for};

/// Far longer than an election.
const TIMEOUT: Duration = Duration::from_secs(20);

/// Starts servers that accept FAULT.
fn cluster_with_faults(servers: usize) -> Cluster {
    let cluster = Cluster::prepare(servers);
    cluster.set("teaching", "faults = true");
    cluster.start_all();
    cluster
}

/// The reply of server `id` to a request that must be neither refused nor unknown.
fn reply(cluster: &Cluster, id: usize, line: &str) -> String {
    match cluster.client(id).request(line) {
        Answer::Done(text) => text,
        other => panic!("{line} at server {id}: {other:?}"),
    }
}

/// Waits until the server's reply to WHY contains `reason`.
fn wait_for_reason(cluster: &Cluster, id: usize, reason: &str) {
    wait_for(reason, TIMEOUT, || reply(cluster, id, "WHY").contains(reason).then_some(()));
}

/// A follower's client sees only a pause.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn stepdown_causes_an_election() {
    let cluster = Cluster::start(3);
    let leader = cluster.leader();
    let follower = cluster.follower();
    let term = cluster.status(leader).expect("a running server").term;
    let refused = cluster.client(follower).request("RAFT STEPDOWN");
    assert_matches!(&refused, Answer::Refused(it) if it.starts_with("-NOTLEADER"));
    assert!(reply(&cluster, leader, "RAFT STEPDOWN").starts_with('+'));
    cluster.wait_for_log(leader, "reason=\"its operator asked\"");
    assert_eq!(cluster.client(follower).retry("INCR n"), ":1");
    assert!(cluster.status(follower).expect("a running server").term > term);
}

/// The majority elects a new leader and overwrites a value. The old leader steps down, refuses
/// requests, and rejoins as a follower.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_partitioned_leader_serves_no_stale_read() {
    let cluster = cluster_with_faults(3);
    let old = cluster.leader();
    let follower = cluster.follower();
    assert_eq!(reply(&cluster, old, "SET color blue"), "+OK");
    assert!(reply(&cluster, follower, "FAULT PARTITION 1 2,3").contains("nothing is cut"));
    let partitioned = reply(&cluster, follower, &format!("FAULT PARTITION {old}"));
    let first = format!("*3\n+server {follower} does not hear {old}\n+server ");
    assert!(partitioned.starts_with(&first), "{partitioned}");
    assert_eq!(partitioned.matches("does not hear").count(), 3, "{partitioned}");

    assert_eq!(cluster.client(follower).retry("SET color green"), "+OK");
    let stale = cluster.client(old).request("GET color");
    assert!(!matches!(stale, Answer::Done(_)), "a deposed leader answered {stale:?}");
    wait_for_reason(&cluster, old, "knows no leader");
    wait_for_reason(&cluster, old, "on purpose (FAULT), it does not hear");

    let healed = reply(&cluster, old, "FAULT HEAL");
    assert_eq!(healed.matches("is well").count(), 3, "{healed}");
    wait_for_reason(&cluster, old, "this server follows");
    assert_eq!(cluster.client(old).retry("GET color"), "+green");
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_paused_leader_forwards_to_its_successor() {
    let cluster = cluster_with_faults(3);
    let leader = cluster.leader();
    wait_for("a new leader", TIMEOUT, || {
        assert!(reply(&cluster, leader, "FAULT PAUSE 1000").contains("is well"));
        (cluster.leader() != leader).then_some(())
    });
    assert_eq!(cluster.client(leader).retry("INCR n"), ":1");
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_paused_server_still_exits_on_sigterm() {
    let cluster = cluster_with_faults(3);
    let follower = cluster.follower();
    thread::scope(|scope| {
        let paused = scope.spawn(|| cluster.client(follower).request("FAULT PAUSE 60000"));
        // A paused server does not answer STATUS.
        wait_for("the server is paused", TIMEOUT, || {
            cluster.status(follower).is_none().then_some(())
        });
        cluster.signal(follower, Signal::TERM);
        assert!(cluster.wait_exit(follower, TIMEOUT).success());
        drop(paused.join().expect("no panic"));
    });
}

/// It keeps serving its clients as a follower.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_leader_with_a_hung_disk_steps_down() {
    let cluster = cluster_with_faults(3);
    let leader = cluster.leader();
    assert!(reply(&cluster, leader, "FAULT DISK 5000").contains("5000 ms longer"));
    assert_eq!(cluster.client(leader).retry("INCR n"), ":1");
    cluster.wait_for_log(leader, "reason=\"own disk hangs\"");
}

/// A server whose disk hangs for longer than the request deadline receives no more entries, so it
/// cannot learn the outcome of a request. It refuses new ones instead.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_server_with_a_hung_disk_refuses() {
    let cluster = cluster_with_faults(3);
    let old = cluster.leader();
    reply(&cluster, old, "FAULT DISK 60000");
    assert_eq!(cluster.client(old).retry("INCR n"), ":1");
    cluster.wait_for_log(old, "reason=\"own disk hangs\"");
    let mut client = cluster.client(old);
    let behind = "-TRYAGAIN this server lacks committed entries";
    // Until then, each request waits for its whole deadline.
    wait_for("a refusal", 2 * TIMEOUT, || match client.request("INCR n") {
        Answer::Refused(text) => text.starts_with(behind).then_some(()),
        _ => None,
    });
    reply(&cluster, old, "FAULT HEAL");
    wait_for("the server recovers", TIMEOUT, || {
        matches!(client.request("GET n"), Answer::Done(_)).then_some(())
    });
}

/// S1, S33, S34: a slow disk delays the reply.
#[test]
fn a_write_is_acknowledged_only_after_the_sync() {
    let cluster = cluster_with_faults(1);
    reply(&cluster, 1, "FAULT DISK 1000");
    let since = Instant::now();
    assert_eq!(reply(&cluster, 1, "SET color blue"), "+OK");
    assert!(since.elapsed() >= Duration::from_secs(1), "after {:?}", since.elapsed());
}

/// S67: the requests are still waiting for the disk when SIGTERM arrives.
#[test]
fn shutdown_answers_all_accepted_requests() {
    let cluster = cluster_with_faults(1);
    reply(&cluster, 1, "FAULT DISK 60000");
    let mut client = Connection::open(&cluster.address(1));
    client.send("CLIENT SETNAME it\nSET color blue\nGET color\n");
    wait_for("the SET and the GET are pending", TIMEOUT, || {
        reply(&cluster, 1, "STATUS").lines().any(|line| line == "+pending: 2").then_some(())
    });
    cluster.signal(1, Signal::TERM); // shutdown also heals the disk
    assert_eq!([client.line(), client.line(), client.line()], ["+OK", "+OK", "+blue"]);
    assert_eq!(cluster.wait_exit(1, TIMEOUT).code(), Some(0));
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn message_loss_does_not_affect_results() {
    let cluster = cluster_with_faults(3);
    for id in 1..=3 {
        reply(&cluster, id, "FAULT DROP 20");
    }
    let mut client = cluster.client(cluster.follower());
    let mut last = 0;
    for sequence in 1..=50 {
        // ONCE makes the retries safe.
        let answer = client.retry(&format!("ONCE class {sequence} INCR n"));
        last = answer.trim_start_matches(':').parse().expect("a number");
    }
    assert_eq!(last, 50);
}

#[test]
fn fault_is_refused_unless_enabled() {
    let cluster = Cluster::start(1);
    let refused = reply(&cluster, 1, "FAULT PARTITION 1");
    assert!(refused.starts_with("-ERR FAULT needs [teaching] faults = true"), "{refused}");
}

/// Also checks that EXPLAIN executes nothing.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn why_explains_a_lost_quorum() {
    let cluster = Cluster::start(3);
    assert!(reply(&cluster, 1, "EXPLAIN SET color blue").contains("3. when 2 of 3 servers"));
    assert_eq!(reply(&cluster, 1, "GET color"), "_");
    cluster.kill(2);
    cluster.kill(3);
    wait_for_reason(&cluster, 1, "it reaches 1 of 3 servers, and needs 2 to be elected");
}
