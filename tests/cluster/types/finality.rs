//! An executed command is final, and a transaction is never split. The exception is a blocking pop,
//! until a later write of its connection is acknowledged.

use std::thread;
use std::time::Duration;

use socket2::SockRef;

use super::redelivery::{open, text, wait_for_reply};
use super::redelivery_by_default::stalled_worker;
use crate::support::{Cluster, Connection, Driver, Protocol, REPLY_TIMEOUT};

fn start(count: usize, redeliver_pops: &str) -> Cluster {
    let cluster = Cluster::prepare(count);
    cluster.set("redis", &format!("redeliver_pops = {redeliver_pops}"));
    cluster.start_all();
    cluster
}

/// Kills a server whose client has not read the replies to `requests`. Returns a connection once
/// the restarted server has returned all that was held.
fn after_a_kill(redeliver_pops: &str, requests: &str) -> (Cluster, Connection) {
    let cluster = start(1, redeliver_pops);
    let mut operator = open(&cluster, 1);
    for fill in ["RPUSH list a b c d e", "SADD set a", "ZADD zset 1 a 2 b 3 c", "RPUSH held job"] {
        assert!(operator.integer(fill) > 0);
    }
    // The latest pops return first, so this one returns last.
    let _worker = stalled_worker(&cluster, 1, &format!("BLPOP held 0\n{requests}"));
    cluster.restart(1);
    cluster.leader();
    wait_for_reply(&cluster, 1, "LLEN held", ":1");
    let connection = open(&cluster, 1);
    (cluster, connection)
}

#[cfg(target_os = "linux")]
#[test]
fn by_default_a_kill_undoes_no_pop_but_a_blocking_one_outside_a_transaction() {
    let pops = "LPOP list\nRPOP list\nLMPOP 1 list LEFT\nSPOP set\n\
                ZPOPMIN zset\nZPOPMAX zset\nZMPOP 1 zset MIN\n\
                MULTI\nBLPOP list 0\nLPOP list\nEXEC\n";
    let (_cluster, mut client) = after_a_kill("\"on_failure\"", pops);
    assert_eq!(client.integer("EXISTS list set zset"), 0);
}

#[cfg(target_os = "linux")]
#[test]
fn on_request_a_kill_undoes_a_transaction_only_if_all_its_writes_are_pops() {
    let transactions = "MULTI\nLPOP list\nRPUSH done a\nEXEC\n\
                        MULTI\nLPOP list\nLLEN list\nSPOP set\nEXEC\n";
    let (_cluster, mut client) = after_a_kill("true", transactions);
    assert_eq!(text(&mut client, "LRANGE list 0 -1"), "*4 +b +c +d +e");
    assert_eq!(["LLEN done", "SCARD set"].map(|it| client.integer(it)), [1, 1]);
}

#[test]
fn the_transactions_of_a_client_that_has_gone_are_executed_whole_under_every_setting() {
    for setting in ["false", "\"on_failure\"", "true"] {
        let cluster = start(1, setting);
        let mut operator = open(&cluster, 1);
        assert_eq!(operator.integer(&format!("RPUSH stock{}", " item".repeat(1000))), 1000);
        let mut impatient = open(&cluster, 1);
        cluster.pause(1); // so that the client has gone before the first reply
        impatient.send(&"MULTI\nLPOP stock\nINCR sold\nEXEC\nINFO cpu\n".repeat(300));
        drop(impatient);
        cluster.resume(1);
        wait_for_reply(&cluster, 1, "GET sold", "+300");
        assert_eq!(operator.integer("LLEN stock"), 700, "with {setting}");
        assert_eq!(operator.call("BLPOP none 0.5"), "_"); // the time for a return
        assert_eq!(operator.integer("LLEN stock"), 700, "with {setting}");
    }
}

#[cfg(target_os = "linux")]
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn any_later_write_makes_a_blocking_pop_final() {
    let writes = [
        "SET owner ana\n",
        "HSET owners token ana\n",
        "LPOP other\n",
        "BLPOP other 0\n",
        "BLMOVE other moved LEFT LEFT 0\n",
        "EVAL \"return redis.call('INCR', 'uses')\" 0\n",
        "PING\nMULTI\nINCR uses\nEXEC\n",
    ];
    for (driver, setting) in [(Driver::Blocking, "\"on_failure\""), (Driver::Polling, "true")] {
        let cluster = start(1, setting);
        for write in writes {
            let _idle = driver.select(&cluster);
            let mut worker = open(&cluster, 1);
            for push in ["RPUSH tokens token", "RPUSH other a", "RPUSH held job"] {
                assert!(worker.integer(push) > 0);
            }
            let _stalled = stalled_worker(&cluster, 1, "BLPOP held 0\n");
            assert_eq!(worker.integer("DEL popped"), 1);

            assert_eq!(text(&mut worker, "BLPOP tokens 0"), "*2 +tokens +token");
            worker.send(write);
            for _ in write.lines() {
                assert!(!worker.reply()[0].starts_with('-'), "{write}");
            }
            cluster.restart(1);
            cluster.leader();
            wait_for_reply(&cluster, 1, "EXISTS held", ":1");
            assert_eq!(open(&cluster, 1).integer("DEL held tokens"), 1, "after {write}");
        }
    }
}

/// A worker that has sent pops for far more than its socket takes, and has read nothing.
fn paused_worker(cluster: &Cluster, jobs: usize) -> Connection {
    let connect = || Connection::try_open(&cluster.address(1), Protocol::Resp, REPLY_TIMEOUT);
    let mut producer = connect().expect("it listens");
    for _ in 0..jobs {
        assert!(producer.integer(&format!("RPUSH jobs {}", "x".repeat(100_000))) > 0);
    }
    let mut worker = open(cluster, 1);
    SockRef::from(worker.socket()).set_recv_buffer_size(64 << 10).expect("it is open");
    worker.send(&"LPOP jobs\n".repeat(jobs));
    worker
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_reader_of_final_pops_is_not_disconnected_for_a_pause() {
    const JOBS: usize = 120;
    for driver in [Driver::Blocking, Driver::Polling] {
        let cluster = Cluster::prepare(1);
        cluster.limit("request_arrival_ms = 500");
        cluster.start_all();
        let _idle = driver.select(&cluster);
        let mut worker = paused_worker(&cluster, JOBS);
        wait_for_reply(&cluster, 1, "LLEN jobs", ":0");
        thread::sleep(Duration::from_secs(2)); // a stall is defined by its length
        (0..JOBS).for_each(|_| assert_eq!(worker.line().len(), 100_001));
    }
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_reader_of_final_pops_is_not_evicted_when_other_clients_need_its_memory() {
    const JOBS: usize = 200;
    let cluster = Cluster::prepare(1);
    cluster.limit("client_memory_bytes = \"8MiB\"");
    cluster.start_all();
    let mut worker = paused_worker(&cluster, JOBS);
    let mut producer = Connection::try_open(&cluster.address(1), Protocol::Resp, REPLY_TIMEOUT)
        .expect("it listens");
    // These wait for memory, and may be refused.
    let large = Protocol::Resp.encode(&format!("SET large {}", "x".repeat(900_000)));
    for _ in 0..3 {
        thread::sleep(Duration::from_secs(1));
        if producer.try_send(&large).and_then(|()| producer.try_reply()).is_err() {
            break;
        }
    }
    (0..JOBS).for_each(|_| assert_eq!(worker.line().len(), 100_001));
}
