//! A single connection: pipelining, half-close, and clients that stall.

use std::io::{BufRead, Write};
use std::time::{Duration, Instant};

use crate::support::{Cluster, Connection, Driver, Protocol, REPLY_TIMEOUT, wait_for};

/// The session on the first screen of the README, byte for byte.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn the_readme_transcript_matches() {
    const TRANSCRIPT: &str = "SET color blue\n+OK\nGET color\n+blue\nGET nothing\n_\n\
        CAS color blue \"dark blue\"\n:1\nINCR visits\n:1\nPREFIX c LIMIT 2\n*2\n+color\n\
        +dark blue\nGET color extra\n-ERR GET takes 1 argument, got 2; usage: GET key [STALE]\n";
    let cluster = Cluster::start(3);
    let mut connection = Connection::open(&cluster.address(cluster.follower()));
    for line in TRANSCRIPT.split_inclusive('\n') {
        if line.starts_with(['+', '-', ':', '_', '*']) {
            let mut reply = String::new();
            connection.stream.read_line(&mut reply).expect("read a line");
            assert_eq!(reply, line);
        } else {
            connection.send(line);
        }
    }
}

/// S75: ten thousand requests on one connection, followed by a half-close.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_long_pipeline_is_answered_completely_and_in_order() {
    check_long_pipeline(Driver::Blocking);
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_long_pipeline_is_answered_completely_and_in_order_when_polled() {
    check_long_pipeline(Driver::Polling);
}

fn check_long_pipeline(driver: Driver) {
    let cluster = Cluster::start(3);
    let _idle = driver.select(&cluster);
    let mut connection = Connection::open(&cluster.address(cluster.follower()));
    let mut writer = connection.clone_stream();
    let sender = std::thread::spawn(move || {
        let lines: String = (0..10_000).map(|_| "INCR lines\n").collect();
        writer.write_all(lines.as_bytes()).expect("send");
        writer.half_close().expect("half-close");
    });
    let replies = connection.read_to_end();
    sender.join().expect("join the sender");
    let expected: String = (1..=10_000).map(|number| format!(":{number}\n")).collect();
    assert!(replies == expected, "{} replies, missing or out of order", replies.lines().count());
}

/// S76: other clients are served meanwhile.
#[test]
fn a_client_that_never_reads_is_disconnected() {
    check_client_that_never_reads(Driver::Blocking);
}

#[test]
fn a_client_that_never_reads_is_disconnected_when_polled() {
    check_client_that_never_reads(Driver::Polling);
}

fn check_client_that_never_reads(driver: Driver) {
    let cluster = Cluster::prepare(1);
    cluster.limit("request_arrival_ms = 1000");
    cluster.start_all();
    let _idle = driver.select(&cluster);
    let mut client = cluster.client(1);
    let mut silent = Connection::open(&cluster.address(1));
    silent.socket().set_write_timeout(Some(Duration::from_secs(1))).expect("set a socket option");
    let big = "x".repeat(60_000);
    assert_eq!(client.retry(&format!("SET big {big}")), "+OK");
    // 60 MB of replies: several times the limit on unread replies.
    let asked = "GET big\n".repeat(1000);
    silent.send(&asked);
    let start = Instant::now();
    assert_eq!(client.retry("PING"), "+PONG");
    assert!(start.elapsed() < Duration::from_secs(1), "others are served meanwhile");
    wait_for("the client is disconnected", Duration::from_secs(15), || silent.try_send("\n").err());
    drop(silent);
    assert_eq!(client.retry("STRLEN big"), ":60000");
}

/// The server has stopped reading at its limit on unread replies, and has nothing to do.
#[cfg(target_os = "linux")]
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_client_that_does_not_read_keeps_no_thread_busy() {
    const WINDOW: Duration = Duration::from_millis(500);
    let cluster = Cluster::start(1);
    let mut silent = Connection::open(&cluster.address(1));
    assert_eq!(silent.call("SETRANGE big 999999 x"), ":1000000");
    silent.send(&"GET big\n".repeat(100));
    silent.stream.fill_buf().expect("the start of a reply");
    wait_for("the server is idle", REPLY_TIMEOUT, || {
        let before = cluster.processor_time(1);
        std::thread::sleep(WINDOW);
        (cluster.processor_time(1) - before < WINDOW / 10).then_some(())
    });
}

/// S74: the connection ends after every possible prefix of a command.
#[test]
fn a_truncated_command_is_never_executed() {
    check_truncated_commands(Driver::Blocking);
}

#[test]
fn a_truncated_command_is_never_executed_when_polled() {
    check_truncated_commands(Driver::Polling);
}

fn check_truncated_commands(driver: Driver) {
    let cluster = Cluster::start(1);
    let _idle = driver.select(&cluster);
    let mut client = cluster.client(1);
    let line = "SET half 100";
    for length in 1..=line.len() {
        let mut connection = Connection::open(&cluster.address(1));
        connection.send(&line[..length]);
        connection.half_close();
        let reply = connection.read_to_end();
        assert!(reply.starts_with("-ERR unterminated line"), "{reply:?}");
    }
    assert_eq!(client.retry("GET half"), "_");
}

/// S75: the requests and the replies each exceed the kernel's buffers, so the server must keep
/// reading while it cannot write.
#[test]
fn a_pipeline_sent_before_any_read_is_answered() {
    check_send_before_read(Driver::Blocking);
}

#[test]
fn a_pipeline_sent_before_any_read_is_answered_when_polled() {
    check_send_before_read(Driver::Polling);
}

fn check_send_before_read(driver: Driver) {
    const REQUESTS: usize = 400;
    let cluster = Cluster::prepare(1);
    cluster.limit("unread_reply_bytes = 67108864");
    cluster.start_all();
    let _idle = driver.select(&cluster);
    let mut client =
        Connection::try_open(&cluster.address(1), Protocol::Resp, REPLY_TIMEOUT).expect("connect");
    client.socket().set_write_timeout(Some(REPLY_TIMEOUT)).expect("set a socket option");
    let padding = "x".repeat(60_000);
    for number in 0..REQUESTS {
        client.send(&Protocol::Resp.encode(&format!("ECHO {number}{padding}")));
    }
    for number in 0..REQUESTS {
        assert!(client.reply() == [format!("+{number}{padding}")], "reply {number}");
    }
}

/// QUIT and a protocol error both close the connection. Earlier replies and the last one arrive
/// first, and later requests are not executed.
#[test]
fn the_last_reply_precedes_the_close() {
    check_last_reply(Driver::Blocking);
}

#[test]
fn the_last_reply_precedes_the_close_when_polled() {
    check_last_reply(Driver::Polling);
}

fn check_last_reply(driver: Driver) {
    let cluster = Cluster::start(1);
    let _idle = driver.select(&cluster);
    // More than one read takes. Closing a socket with unread input would reset the connection.
    let later = Protocol::Resp.encode("INCR later").repeat(4000);
    let endings = [("*1\r\n$4\r\nQUIT\r\n", "+OK"), ("*1\r\n$x\r\n", "-ERR Protocol error")];
    for (count, (ending, expected)) in (1..).zip(endings) {
        let mut client = Connection::open(&cluster.address(1));
        client.send(&format!("{}{ending}{later}", Protocol::Resp.encode("INCR earlier")));
        assert_eq!(client.read_integer(), count);
        let last = client.line();
        assert!(last.starts_with(expected), "{last}");
        assert_eq!(client.read_to_end(), "");
    }
    assert_eq!(cluster.client(1).retry("GET later"), "_");
}

/// S86: with the default limits, a request must arrive within 30 s of its first byte.
#[test]
#[ignore = "slow: waits 30 s for the default timeout"]
fn an_unfinished_request_times_out_by_default() {
    let cluster = Cluster::start(1);
    let mut connection = Connection::open(&cluster.address(1));
    connection
        .socket()
        .set_read_timeout(Some(Duration::from_secs(45)))
        .expect("set a socket option");
    connection.send("SET slow");
    connection.read_to_end();
    assert_eq!(cluster.client(1).retry("GET slow"), "_");
}
