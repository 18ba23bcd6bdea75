//! With default settings, pops behave as in Redis until a server fails, and then none is lost.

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

/// A worker that has sent these pops, and whose host takes none of their replies.
fn stalled_worker(cluster: &Cluster, id: usize, pops: &str) -> Connection {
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
        for (push, pop) in [("RPUSH q job", "LPOP q"), ("SADD s job", "SPOP s")].repeat(5) {
            assert_eq!(operator.integer(push), 1, "an earlier job has returned");
            let mut jedis = open(&cluster, 1);
            assert_eq!(jedis.call(pop), "+job");
            reset(jedis);
        }
        assert_eq!(operator.integer("RPUSH other job"), 1);
        let mut silent = open(&cluster, 1);
        assert_eq!(silent.call("LPOP other"), "+job");
        wait_for_dataset(&mut operator, &empty);
    }
}

#[cfg(target_os = "linux")]
#[test]
fn a_failure_returns_what_has_not_arrived_unless_it_was_deleted_since() {
    let cluster = Cluster::start(3);
    let (mut operator, failing) = (open(&cluster, cluster.leader()), cluster.follower());
    for push in ["RPUSH q a", "SADD s a b", "RPUSH purged a"] {
        assert!(operator.integer(push) > 0);
    }
    let _worker = stalled_worker(&cluster, failing, "LPOP q\nSPOP s 2\nLPOP purged\n");
    assert_eq!(["DEL purged", "SREM s b"].map(|it| operator.integer(it)), [0, 0]);
    cluster.kill(failing);
    assert_eq!(text(&mut operator, "BLPOP q 0"), "*2 +q +a");
    assert_eq!(text(&mut operator, "SMEMBERS s"), "*1 +a");
    assert_eq!(operator.integer("EXISTS purged"), 0);
}

#[cfg(target_os = "linux")]
#[test]
#[ignore = "slow: the reader pauses for longer than a pop is held without a renewal"]
fn a_slow_reader_keeps_its_element() {
    let cluster = Cluster::start(3);
    let mut operator = open(&cluster, cluster.leader());
    assert_eq!(operator.integer("RPUSH q job"), 1);
    let mut worker = stalled_worker(&cluster, cluster.follower(), "LPOP q\n");
    thread::sleep(Duration::from_secs(40));
    assert_eq!(operator.integer("LLEN q"), 0);
    assert_eq!([worker.line().len(), worker.line().len()], [400_001, "+job".len()]);
}

#[cfg(target_os = "linux")]
#[test]
fn a_slow_reader_gets_its_element_once_despite_a_reset_or_a_graceful_stop() {
    for stops in [false, true] {
        let cluster = Cluster::start(3);
        let (mut operator, own) = (open(&cluster, cluster.leader()), cluster.follower());
        assert_eq!(operator.integer("RPUSH q job"), 1);
        let mut worker = stalled_worker(&cluster, own, "LPOP q\n");
        thread::sleep(Duration::from_millis(500)); // a stall is defined by its length
        if stops {
            cluster.signal(own, Signal::TERM);
            assert!(cluster.wait_exit(own, REPLY_TIMEOUT).success());
        }
        assert_eq!([worker.line().len(), worker.line().len()], [400_001, "+job".len()]);
        reset(worker);
        assert_eq!(operator.call("BLPOP q 3"), "_");
    }
}

#[test]
fn removing_a_running_server_neither_repeats_nor_loses_a_job() {
    const JOBS: usize = 20_000;
    let cluster = Cluster::start_with_stable_leader(3);
    let (mut operator, removed) = (open(&cluster, cluster.leader()), cluster.follower());
    assert_eq!(operator.integer(&format!("RPUSH q{}", " job".repeat(JOBS))), JOBS as i64);
    let work = |mut worker: Connection| {
        let mut jobs = 0;
        while worker.call("LPOP q") == "+job" {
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
    // By then, the leader would have returned what the removed server had not confirmed.
    assert_eq!(operator.call("BLPOP other 2"), "_");
    assert_eq!(done + operator.integer("LLEN q"), JOBS as i64);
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
    assert_eq!(worker.call("LPOP q"), "+done");
    run(&["backup", "--to", "copy.snap"]);
    cluster.kill(1);
    let data = cluster.data(1).display().to_string();
    run(&["restore", "copy.snap", "--replace", "--id", "1", "--data", &data]);
    cluster.serve(1);
    cluster.leader();
    assert_eq!(text(&mut open(&cluster, 1), "LRANGE q 0 -1"), "*1 +waiting");
}
