//! The queue of a lock, its tokens, and how other features see it.

use std::time::{Duration, Instant};

use super::{HOUR_MS, blocked_clients, connect, grant, hold, number, wait_until};
use crate::support::{Cluster, Connection, run};

/// Returns once the lease has a place in the queue of `job`.
fn enqueue(cluster: &Cluster, id: usize, lease: i64) -> Connection {
    let mut waiter = connect(cluster, id);
    let before = blocked_clients(cluster, id);
    waiter.send(&format!("LOCK job {lease} LEASE {lease} WAIT 0\n"));
    wait_until("the waiter has a place", || blocked_clients(cluster, id) > before);
    waiter
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn waiters_are_served_in_order_and_keep_their_places_when_their_server_dies() {
    let cluster = &Cluster::start_with_stable_leader(3);
    let leader = cluster.leader();
    let dying = cluster.follower();
    let other = 6 - leader - dying;
    let (_, mut token) = hold(cluster, leader);
    let mut waiters = [other, dying, leader, dying, other].map(|id| {
        let lease = grant(cluster, id, HOUR_MS);
        (lease, enqueue(cluster, id, lease))
    });
    cluster.kill(dying);
    for at in [3, 1] {
        waiters[at].1 = enqueue(cluster, leader, waiters[at].0);
    }
    let mut client = connect(cluster, other);
    for (lease, mut waiter) in waiters {
        assert_eq!(client.call(&format!("UNLOCK job {token}")), ":1");
        assert_eq!(client.call("GET job"), format!("+{lease}"));
        let previous = std::mem::replace(&mut token, waiter.read_integer());
        assert!(token > previous);
        assert_eq!(client.integer(&format!("LOCK job again LEASE {lease} WAIT 0")), token);
    }
}

#[test]
fn a_waiter_leaves_the_queue_at_its_timeout_and_when_its_lease_ends() {
    let cluster = &Cluster::start(1);
    let mut client = connect(cluster, 1);
    let (_, token) = hold(cluster, 1);
    let lease = grant(cluster, 1, HOUR_MS);
    let start = Instant::now();
    assert_eq!(client.call(&format!("LOCK job b LEASE {lease} WAIT 200")), "_");
    assert!(start.elapsed() >= Duration::from_millis(200));
    let reply = client.call(&format!("LOCK job c LEASE {} WAIT 0", grant(cluster, 1, 200)));
    assert!(reply.starts_with("-NOLEASE"), "{reply}");
    assert_eq!(client.call(&format!("UNLOCK job {token}")), ":1");
    assert_eq!(client.call("GET job"), "_");
}

#[test]
fn tokens_rise_across_a_restore() {
    let cluster = &Cluster::start(1);
    let (saved, token) = hold(cluster, 1);
    let mut waiter = enqueue(cluster, 1, grant(cluster, 1, HOUR_MS));
    run(cluster, "backup --to backup", 0);
    assert_eq!(cluster.client(1).retry(&format!("UNLOCK job {token}")), ":1");
    let lost_token = waiter.read_integer();
    let lost_lease = grant(cluster, 1, HOUR_MS);
    cluster.kill(1);
    run(cluster, "restore backup --replace --id 1 --data data-1", 0);
    cluster.serve(1);

    let mut client = cluster.client(1);
    assert_eq!(client.retry("GET job"), "+first");
    let token = number(&client.retry(&format!("LOCK job first LEASE {saved}")));
    assert!(token > lost_token);
    assert_eq!(client.retry(&format!("LEASE REVOKE {saved}")), ":1");
    let (next_lease, next_token) = hold(cluster, 1);
    assert!(next_lease > lost_lease && next_token > token);
}

#[test]
fn the_monitor_and_the_log_search_know_the_commands_that_clients_send() {
    let cluster = &Cluster::start(1);
    let mut client = connect(cluster, 1);
    let mut monitor = connect(cluster, 1);
    let lease = client.integer(&format!("ONCE c 1 LEASE GRANT {HOUR_MS}"));
    assert_eq!(client.integer(&format!("ONCE c 1 LEASE GRANT {HOUR_MS}")), lease);
    assert_eq!(monitor.call("MONITOR"), "+OK");
    for (name, rest) in [("SET", "member v"), ("LOCK", "job v WAIT 0")] {
        client.call(&format!("{name} {rest} LEASE {lease}"));
        let line = monitor.line();
        assert!(line.contains(&format!("\"{name}\"")) && line.contains("LEASE"), "{line}");
    }
    cluster.kill(1);
    for (name, key) in [("SET", "member"), ("LOCK", "job")] {
        let found = run(cluster, &format!("log dump data-1 --command {name}"), 0);
        assert!(found.contains(key), "{found}");
    }
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_waiter_loses_its_place_with_the_right_to_the_lock() {
    let cluster = &Cluster::prepare(1);
    cluster.enable_password("");
    cluster.start_all();
    let admin = |request: &str| cluster.client(1).retry(request);
    hold(cluster, 1);
    let [mut no_key, mut no_command, _deleted, mut kept] = ["a", "b", "c", "d"].map(|name| {
        assert_eq!(admin(&format!("ACL SETUSER {name} on nopass ~job +lease +lock")), "+OK");
        let mut waiter = cluster.connect_as(1, name, "any");
        let before = blocked_clients(cluster, 1);
        let lease = waiter.integer(&format!("LEASE GRANT {HOUR_MS}"));
        waiter.send(&format!("LOCK job {name} LEASE {lease} WAIT 0\n"));
        wait_until("the waiter has a place", || blocked_clients(cluster, 1) > before);
        waiter
    });
    for change in ["SETUSER a resetkeys", "SETUSER b -lock", "DELUSER c", "SETUSER d +get"] {
        assert!(!admin(&format!("ACL {change}")).starts_with('-'));
    }
    assert_eq!([admin("DEL job"), admin("GET job")], [":1", "+d"]);
    assert!(kept.read_integer() > 0);
    for waiter in [&mut no_key, &mut no_command] {
        assert!(waiter.reply()[0].starts_with("-NOPERM"));
    }
}
