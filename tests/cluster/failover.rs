//! Servers are killed, paused and restarted under load, and the clients' history must stay
//! linearizable. `RAFT_TEST_WIDE=1` repeats each fault ten times.

use std::time::Duration;

use raft_server::internals::sim::linearizability::Operation;
use rustix::process::Signal;

use crate::support::{Cluster, LEADER_TIMEOUT, Load, let_load_run, retry_if_slow, wait_for, wide};

/// How often a test repeats its fault.
fn rounds() -> usize {
    if wide() { 10 } else { 1 }
}

fn completed(operations: &[Operation]) -> usize {
    operations.iter().filter(|operation| operation.ret.is_some()).count()
}

/// S22, S59, S71: they see only a pause, and every INCR is applied exactly once.
#[test]
fn clients_of_followers_see_no_error_when_the_leader_is_killed() {
    let cluster = Cluster::start(3);
    (0..rounds()).for_each(|_| _ = kill_the_leader_under_load(&cluster));
}

#[test]
#[ignore = "speed: limits a pause"]
fn a_failover_is_a_short_pause() {
    let cluster = Cluster::start(3);
    (0..rounds()).for_each(|_| retry_if_slow(|| kill_the_leader_under_load(&cluster)));
}

/// Asserts the results, and returns whether the pause was short.
fn kill_the_leader_under_load(cluster: &Cluster) -> Result<(), String> {
    let leader = cluster.leader();
    let stalled = cluster.disk_stall_time();
    let others: Vec<usize> = (1..=3).filter(|id| *id != leader).collect();
    let clients = (0..8).map(|i| vec![cluster.address(others[i % 2])]).collect();
    let key = format!("visits{}", cluster.status(leader).expect("the leader's status").term);
    let load = Load { clients, keys: vec![key.clone()], rotate: false, only_increments: true };
    let observed = load.run(|| {
        let_load_run();
        cluster.kill(leader);
        cluster.leader();
        let_load_run();
    });
    assert!(observed.failures.is_empty(), "clients of the others saw: {:?}", observed.failures);
    observed.check();
    let pause = cluster.pause_is_below(Duration::from_secs(3), observed.slowest, stalled);
    let total = cluster.client(others[0]).retry(&format!("GET {key}"));
    assert_eq!(
        total,
        format!("+{}", completed(&observed.history)),
        "each INCR is applied exactly once"
    );
    cluster.serve(leader);
    cluster.leader();
    cluster.assert_servers_equal(&[key]);
    pause
}

fn killed_under_load(servers: usize, role: fn(&Cluster) -> usize) {
    let cluster = Cluster::start(servers);
    let load = Load::mixed(&cluster.addresses());
    let observed = load.run(|| {
        for _ in 0..rounds() {
            let_load_run();
            let victim = role(&cluster);
            cluster.kill(victim);
            cluster.leader();
            let_load_run();
            cluster.serve(victim);
            wait_for("the restarted server answers", cluster.start_timeout(), || {
                cluster.status(victim)
            });
        }
        let_load_run();
    });
    observed.check();
    cluster.leader();
    cluster.assert_expired(&observed.expiring_keys());
    cluster.assert_servers_equal(&load.keys);
}

/// S26, S40, S59: clients rotate between the servers while the leader is killed and restarted.
#[test]
fn history_is_linearizable_across_a_leader_restart() {
    killed_under_load(3, Cluster::leader);
}

/// S26, S40, S59: the same for a follower.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn history_is_linearizable_across_a_follower_restart() {
    killed_under_load(3, Cluster::follower);
}

/// S59: the same with five servers.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn five_servers_survive_a_leader_restart() {
    killed_under_load(5, Cluster::leader);
}

/// S21, S61: the other servers elect a new leader while the old one is stopped.
#[test]
fn a_paused_leader_serves_no_stale_read_after_it_resumes() {
    let cluster = Cluster::start(3);
    let load = Load::mixed(&cluster.addresses());
    let observed = load.run(|| {
        for _ in 0..rounds() {
            let_load_run();
            let leader = cluster.leader();
            let term = cluster.status(leader).expect("the leader's status").term;
            cluster.pause(leader);
            let awake = (1..=3).find(|id| *id != leader).expect("three servers");
            wait_for("an election without the paused leader", LEADER_TIMEOUT, || {
                cluster.status(awake).filter(|s| s.term > term && s.committed_in_term)
            });
            cluster.resume(leader);
            let_load_run();
        }
    });
    observed.check();
    cluster.leader();
    cluster.assert_expired(&observed.expiring_keys());
    cluster.assert_servers_equal(&load.keys);
}

/// S3, S22, S60: they restart in a different order, and no acknowledged write is lost.
#[test]
fn all_servers_killed_at_once_lose_nothing() {
    let cluster = Cluster::start(3);
    let load = Load::mixed(&cluster.addresses());
    let observed = load.run(|| {
        for _ in 0..rounds() {
            let_load_run();
            let term = cluster.status(cluster.leader()).expect("the leader's status").term;
            for id in 1..=3 {
                cluster.signal(id, Signal::KILL);
            }
            for id in [3, 1, 2] {
                cluster.wait_exit(id, Duration::from_secs(10));
                cluster.serve(id);
            }
            let now = cluster.status(cluster.leader()).expect("the leader's status").term;
            assert!(now > term, "S3: term {now} follows {term}");
            let_load_run();
        }
    });
    observed.check();
    cluster.assert_servers_equal(&load.keys);
}

/// S33: a write survives SIGKILL without any replica.
#[test]
fn a_single_server_keeps_acknowledged_writes() {
    let cluster = Cluster::start(1);
    assert_eq!(cluster.client(1).retry("INCR visits"), ":1");
    cluster.restart(1);
    cluster.leader();
    assert_eq!(cluster.client(1).retry("INCR visits"), ":2");
}
