//! A planned stop neither loses nor repeats the job of a blocking pop.

use std::collections::BTreeSet;
use std::io;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;
use std::thread;
use std::time::Duration;

use rustix::process::Signal;

use super::redelivery::open;
use super::redelivery_by_default::{stalled_worker, start_with_metrics, wait_until_no_pop_is_held};
use crate::support::{Cluster, Connection, Protocol, REPLY_TIMEOUT, wait_for};

const JOBS: usize = 20_000;

fn start_with_jobs() -> Cluster {
    let cluster = start_with_metrics(3);
    let push = format!("RPUSH jobs{}", " job".repeat(JOBS));
    assert_eq!(open(&cluster, 1).integer(&push), JOBS as i64);
    cluster
}

fn connect(cluster: &Cluster, id: usize) -> Connection {
    Connection::try_open(&cluster.address(id), Protocol::Resp, REPLY_TIMEOUT).expect("it listens")
}

fn request(connection: &mut Connection, line: &str) -> io::Result<Vec<String>> {
    connection.try_send(&Protocol::Resp.encode(line))?;
    connection.try_reply()
}

/// Whether the worker has got a job.
fn pop(worker: &mut Connection) -> bool {
    request(worker, "BRPOP jobs 0").is_ok_and(|reply| !reply[0].starts_with('-'))
}

/// The same, with a write in front of the pop.
fn write_and_pop(worker: &mut Connection) -> bool {
    let pipeline = ["INCR done", "BRPOP jobs 0"].map(|line| Protocol::Resp.encode(line));
    let reply = worker.try_send(&pipeline.concat()).and_then(|()| worker.try_reply());
    reply.and_then(|_| worker.try_reply()).is_ok_and(|reply| !reply[0].starts_with('-'))
}

fn wait_for_more(received: &AtomicUsize) {
    let enough = received.load(Relaxed) + 50;
    wait_for("some jobs", REPLY_TIMEOUT, || (received.load(Relaxed) > enough).then_some(()));
}

/// Celery works like this, and drops a job that it cannot record.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_worker_can_record_its_last_job_over_another_connection() {
    let cluster = &start_with_jobs();
    let received = &AtomicUsize::new(0);
    let work = |mut popping: Connection, mut recording: Connection| {
        while pop(&mut popping) {
            received.fetch_add(1, Relaxed);
            thread::sleep(Duration::from_millis(10));
            let reply = request(&mut recording, "RPUSH recorded job").expect("it is still open");
            assert!(reply[0].starts_with(':'), "{reply:?}");
        }
    };
    for stopping in [cluster.follower(), cluster.leader()] {
        thread::scope(|scope| {
            for _ in 0..8 {
                let popping = connect(cluster, stopping);
                let recording = connect(cluster, stopping);
                scope.spawn(move || work(popping, recording));
            }
            wait_for_more(received);
            cluster.signal(stopping, Signal::TERM);
        });
        assert!(cluster.wait_exit(stopping, REPLY_TIMEOUT).success());
        cluster.serve(stopping);
        cluster.wait_until_settled();
    }
    wait_until_no_pop_is_held(cluster, cluster.leader());
    let lengths = ["LLEN recorded", "LLEN jobs"].map(|it| open(cluster, 1).integer(it) as usize);
    assert_eq!(lengths, [received.load(Relaxed), JOBS - received.load(Relaxed)]);
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn stopping_all_servers_together_or_in_turn_repeats_no_job() {
    let cluster = &start_with_jobs();
    let received = &AtomicUsize::new(0);
    let work = |mut worker: Connection, pop: fn(&mut Connection) -> bool| {
        while pop(&mut worker) {
            received.fetch_add(1, Relaxed);
            thread::sleep(Duration::from_millis(30));
        }
    };
    for is_in_turn in [false, false, true] {
        thread::scope(|scope| {
            for id in [1, 2, 3].repeat(4) {
                let plain = connect(cluster, id);
                let pipelining = connect(cluster, id);
                scope.spawn(move || work(plain, pop));
                scope.spawn(move || work(pipelining, write_and_pop));
            }
            wait_for_more(received);
            for id in 1..=3 {
                cluster.signal(id, Signal::TERM);
                if is_in_turn {
                    assert!(cluster.wait_exit(id, REPLY_TIMEOUT).success());
                }
            }
        });
        for id in (1..=3).filter(|_| !is_in_turn) {
            assert!(cluster.wait_exit(id, REPLY_TIMEOUT).success());
        }
        (1..=3).for_each(|id| cluster.serve(id));
        cluster.wait_until_settled();
        wait_until_no_pop_is_held(cluster, cluster.leader());
        let left = open(cluster, 1).integer("LLEN jobs") as usize;
        assert_eq!(received.load(Relaxed) + left, JOBS, "in turn: {is_in_turn}");
    }
}

/// If the connection ended between the write and a pop, redis-py would send the write again.
#[cfg(target_os = "linux")]
#[test]
fn a_stopping_server_serves_the_pops_that_are_pipelined_behind_a_write() {
    let cluster = &start_with_jobs();
    let stopping = cluster.follower();
    // The pops stay paused for as long as the server waits for this worker.
    let _stalled = stalled_worker(cluster, stopping, "BLPOP jobs 0\n");
    let mut plain = connect(cluster, stopping);
    plain.socket().set_read_timeout(Some(Duration::from_millis(200))).expect("it is open");
    let mut pipelining = connect(cluster, stopping);
    cluster.signal(stopping, Signal::TERM);
    while pop(&mut plain) {}

    let pipeline = ["INCR done", "BRPOP jobs 0", "BRPOP jobs 0"];
    pipelining.send(&pipeline.map(|line| Protocol::Resp.encode(line)).concat());
    assert_eq!(pipelining.read_integer(), 1);
    for _ in 0..2 {
        assert_eq!(pipelining.try_reply().expect("it is still open").len(), 3);
    }
    assert!(!pop(&mut pipelining), "a pop of its own is paused");
    assert!(cluster.wait_exit(stopping, REPLY_TIMEOUT).success());
}

/// The server has read only the start of this pipeline when it stops. A socket that is closed with
/// unread input discards the replies that it has not sent yet.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_slow_reader_of_a_long_pipeline_loses_no_job() {
    const LARGE_JOBS: usize = 2000;
    let cluster = Cluster::start(3);
    let stopping = cluster.follower();
    let mut operator = connect(&cluster, cluster.leader());
    for number in 0..LARGE_JOBS {
        let job = format!("{number:05}{}", "x".repeat(10_000));
        assert_eq!(operator.integer(&format!("RPUSH jobs {job}")), number as i64 + 1);
    }
    let mut worker = connect(&cluster, stopping);
    worker.try_send(&Protocol::Resp.encode("BLPOP jobs 1").repeat(LARGE_JOBS)).expect("it is open");
    let mut jobs = BTreeSet::new();
    let mut read_job = || {
        if let [_, _, job] = &worker.try_reply().ok()?[..] {
            jobs.insert(job[..6].to_owned());
        }
        Some(())
    };
    // The replies that are read make room, so that the server is at a pop when it stops.
    for read in 0..400 {
        if read == 100 {
            cluster.signal(stopping, Signal::TERM);
        }
        if read_job().is_none() {
            break;
        }
        thread::sleep(Duration::from_millis(20));
    }
    assert!(cluster.wait_exit(stopping, REPLY_TIMEOUT).success());
    while read_job().is_some() {}

    let mut operator = connect(&cluster, cluster.leader());
    wait_for("each job is read or queued", REPLY_TIMEOUT, || {
        let queued = request(&mut operator, "LRANGE jobs 0 -1").expect("it is open");
        let mut all = jobs.clone();
        all.extend(queued[1..].iter().map(|job| job[..6].to_owned()));
        (all.len() == LARGE_JOBS).then_some(())
    });
}
