//! With default settings, blocking pops behave as in Redis until a server fails, and then none is
//! lost.

use std::process::Command;
use std::thread;
use std::time::Duration;

use rustix::process::Signal;
use socket2::SockRef;

use super::redelivery::{dataset, open, reset, text, wait_for_dataset, wait_for_reply};
use crate::support::{
    BINARY, Cluster, Connection, Driver, Protocol, REPLY_TIMEOUT, authorize, output_within,
    wait_for,
};

pub(super) fn start_with_metrics(count: usize) -> Cluster {
    let cluster = Cluster::prepare(count);
    cluster.set("raft", "election_ms = [1000, 1500]");
    cluster.enable_http();
    cluster.start_all();
    cluster
}

/// A pop that is still held would return later. The gauge follows the settler's checks, so it must
/// stay at 0 for several of them.
pub(super) fn wait_until_no_pop_is_held(cluster: &Cluster, id: usize) {
    let is_none_held = |_| {
        thread::sleep(Duration::from_millis(100));
        cluster.metrics(id).get("pops_held") == 0.0
    };
    wait_for("no pop is held", REPLY_TIMEOUT, || (0..3).all(is_none_held).then_some(()));
}

/// A worker that has sent these pops, and whose host takes none of their replies.
pub(super) fn stalled_worker(cluster: &Cluster, id: usize, pops: &str) -> Connection {
    let connect = || Connection::try_open(&cluster.address(id), Protocol::Resp, REPLY_TIMEOUT);
    let mut producer = connect().expect("it listens");
    assert_eq!(producer.call(&format!("SET large {}", "x".repeat(400_000))), "+OK");
    let mut worker = open(cluster, id);
    SockRef::from(worker.socket()).set_recv_buffer_size(4096).expect("it is open");
    worker.send(&format!("GET large\n{pops}INCR popped\n"));
    wait_for_reply(cluster, id, "GET popped", "+1");
    worker
}

#[test]
fn a_reset_or_a_short_silence_confirms_a_pop() {
    for driver in [Driver::Blocking, Driver::Polling] {
        let cluster = Cluster::start(1);
        let _idle = driver.select(&cluster);
        let mut operator = open(&cluster, 1);
        let empty = dataset(&mut operator);
        for _ in 0..10 {
            assert_eq!(operator.integer("RPUSH q job"), 1, "an earlier job has returned");
            let mut jedis = open(&cluster, 1);
            assert_eq!(text(&mut jedis, "BLPOP q 0"), "*2 +q +job");
            reset(jedis);
        }
        assert_eq!(operator.integer("RPUSH other job"), 1);
        let mut silent = open(&cluster, 1);
        assert_eq!(text(&mut silent, "BLPOP other 0"), "*2 +other +job");
        wait_for_dataset(&mut operator, &empty);
    }
}

#[cfg(target_os = "linux")]
#[test]
fn a_failure_returns_what_has_not_arrived_unless_it_was_deleted_since() {
    let cluster = Cluster::start(3);
    let mut operator = open(&cluster, cluster.leader());
    let failing = cluster.follower();
    for push in ["RPUSH q a", "ZADD z 1 a 2 b", "RPUSH purged a"] {
        assert!(operator.integer(push) > 0);
    }
    let pops = "BLPOP q 0\nBZMPOP 0 1 z MIN COUNT 2\nBLPOP purged 0\n";
    let _worker = stalled_worker(&cluster, failing, pops);
    assert_eq!(["DEL purged", "ZREM z b"].map(|it| operator.integer(it)), [0, 0]);
    cluster.kill(failing);
    assert_eq!(text(&mut operator, "BLPOP q 0"), "*2 +q +a");
    assert_eq!(text(&mut operator, "ZRANGE z 0 -1"), "*1 +a");
    assert_eq!(operator.integer("EXISTS purged"), 0);
}

/// Reads what a [`stalled_worker`] has been sent for `BLPOP q 0`.
fn read_job(worker: &mut Connection) {
    assert_eq!(worker.line().len(), 400_001);
    assert_eq!(worker.reply(), ["*2", "+q", "+job"]);
}

#[cfg(target_os = "linux")]
#[test]
#[ignore = "slow: the reader pauses for longer than a pop is held without a renewal"]
fn a_slow_reader_keeps_its_element() {
    let cluster = Cluster::start(3);
    let mut operator = open(&cluster, cluster.leader());
    assert_eq!(operator.integer("RPUSH q job"), 1);
    let mut worker = stalled_worker(&cluster, cluster.follower(), "BLPOP q 0\n");
    thread::sleep(Duration::from_secs(40));
    assert_eq!(operator.integer("LLEN q"), 0);
    read_job(&mut worker);
}

#[cfg(target_os = "linux")]
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_server_that_stands_still_for_some_seconds_keeps_its_pops() {
    let cluster = Cluster::start(3);
    let leader = cluster.leader();
    let stalling = cluster.follower();
    let mut operator = open(&cluster, leader);
    assert_eq!(operator.integer("RPUSH q job"), 1);
    let mut worker = stalled_worker(&cluster, stalling, "BLPOP q 0\n");
    cluster.pause(stalling);
    assert_eq!(operator.call("BLPOP q 4"), "_");
    cluster.resume(stalling);
    read_job(&mut worker);
}

/// The pops commit while their server is paused, so it learns of them after they have returned.
#[test]
#[ignore = "slow: the pops of a silent server return after 30 s"]
fn the_pops_of_a_frozen_server_return_in_order_and_it_does_not_deliver_them_when_it_wakes() {
    let cluster = Cluster::prepare(3);
    cluster.set("raft", "election_ms = [3000, 4000]");
    cluster.start_all();
    let leader = cluster.leader();
    let frozen = cluster.follower();
    let mut operator = open(&cluster, leader);
    assert_eq!(operator.integer("RPUSH q a b c"), 3);
    let _first_worker = stalled_worker(&cluster, frozen, "BLPOP q 0\n");
    let mut worker = open(&cluster, frozen);
    assert_eq!(worker.call("PING"), "+PONG");

    cluster.pause(leader);
    worker.send("BLPOP q 0\n");
    thread::sleep(Duration::from_secs(1)); // the pop is forwarded, and is younger than the first
    cluster.pause(frozen);
    cluster.resume(leader);
    wait_for_reply(&cluster, leader, "LLEN q", ":1");
    wait_for("the jobs return", Duration::from_secs(45), || {
        (operator.integer("LLEN q") == 3).then_some(())
    });
    assert_eq!(text(&mut operator, "LRANGE q 0 -1"), "*3 +a +b +c");

    cluster.resume(frozen);
    let reply = worker.try_reply().unwrap_or_default();
    assert!(!reply.contains(&"+b".to_owned()), "the job is in the queue, and in {reply:?}");
}

#[cfg(target_os = "linux")]
#[test]
fn a_slow_reader_gets_its_element_once_despite_a_reset_or_a_graceful_stop() {
    for stops in [false, true] {
        let cluster = Cluster::start(3);
        let mut operator = open(&cluster, cluster.leader());
        let own = cluster.follower();
        assert_eq!(operator.integer("RPUSH q job"), 1);
        let mut worker = stalled_worker(&cluster, own, "BLPOP q 0\n");
        thread::sleep(Duration::from_millis(500)); // a stall is defined by its length
        if stops {
            cluster.signal(own, Signal::TERM);
            assert!(cluster.wait_exit(own, REPLY_TIMEOUT).success());
        }
        read_job(&mut worker);
        reset(worker);
        assert_eq!(operator.call("BLPOP q 3"), "_");
    }
}

#[test]
fn removing_a_running_server_neither_repeats_nor_loses_a_job() {
    const JOBS: usize = 20_000;
    let cluster = start_with_metrics(3);
    let leader = cluster.leader();
    let removed = cluster.follower();
    let mut operator = open(&cluster, leader);
    assert_eq!(operator.integer(&format!("RPUSH q{}", " job".repeat(JOBS))), JOBS as i64);
    let work = |mut worker: Connection| {
        let mut jobs = 0;
        while text(&mut worker, "BLPOP q 0") == "*2 +q +job" {
            jobs += 1;
            thread::sleep(Duration::from_millis(5)); // the job, while its pop is unconfirmed
        }
        jobs
    };
    let done: i64 = thread::scope(|scope| {
        let workers = [(); 4].map(|()| open(&cluster, removed)).map(|it| scope.spawn(|| work(it)));
        wait_for("a pop", REPLY_TIMEOUT, || (operator.integer("LLEN q") < 19_900).then_some(()));
        assert!(operator.call(&format!("RAFT REMOVE {removed}")).starts_with('+'));
        workers.into_iter().map(|worker| worker.join().expect("it does not panic")).sum()
    });
    assert_eq!(done + operator.integer("LLEN q"), JOBS as i64);
    wait_until_no_pop_is_held(&cluster, leader);
    assert_eq!(cluster.metrics(leader).get("pops_returned_total"), 0.0);
}

#[test]
fn a_backup_holds_no_element_that_was_received_before_it_began() {
    let cluster = Cluster::start(1);
    let run = |arguments: &[&str]| {
        let mut command = Command::new(BINARY);
        authorize(command.current_dir(cluster.path()).args(arguments));
        let output = output_within(command, Duration::from_secs(60));
        assert!(output.status.success(), "{}", crate::support::text(&output));
    };
    let mut worker = open(&cluster, 1);
    assert_eq!(worker.integer("RPUSH q done waiting"), 2);
    assert_eq!(text(&mut worker, "BLPOP q 0"), "*2 +q +done");
    run(&["backup", "--to", "copy.snap"]);
    cluster.kill(1);
    let data = cluster.data(1).display().to_string();
    run(&["restore", "copy.snap", "--replace", "--id", "1", "--data", &data]);
    cluster.serve(1);
    cluster.leader();
    assert_eq!(text(&mut open(&cluster, 1), "LRANGE q 0 -1"), "*1 +waiting");
}
