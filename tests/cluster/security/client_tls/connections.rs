//! An established TLS connection behaves like a plain one, in both drivers.

use std::fs;
use std::io::{Read, Write};
use std::net::Shutdown;

use rustix::process::Signal;
use socket2::SockRef;

use super::{expect_log, open, prepare, read_to_clean_end, seal, start, take_output};
use crate::support::{
    Cluster, Connection, Driver, LEADER_TIMEOUT, Protocol, REPLY_TIMEOUT, open_idle_connections,
    reader_threads, wait_for, wait_until_all_are_polled,
};

/// The most plaintext in one TLS record.
const RECORD_BYTES: usize = 16 * 1024;

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_tls_connection_behaves_like_a_plain_one() {
    check_connections(Driver::Blocking);
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_tls_connection_behaves_like_a_plain_one_when_polled() {
    check_connections(Driver::Polling);
}

fn check_connections(driver: Driver) {
    let cluster = start("");
    let _idle = driver.select(&cluster);
    check_feed_after_half_close(&cluster);
    check_long_pipeline(&cluster);
    check_input_that_waits_inside_tls(&cluster);
    check_half_close(&cluster);
    check_last_reply(&cluster);
    check_corrupt_record(&cluster);

    let mut client = open(&cluster);
    assert_eq!(client.call("PING"), "+PONG");
    cluster.signal(1, Signal::TERM);
    assert_eq!(read_to_clean_end(&mut client), "");
    assert!(cluster.wait_exit(1, REPLY_TIMEOUT).success());
}

/// In RESP, because a line is limited to 64 KiB.
fn set(key: &str, value: &str) -> String {
    Protocol::Resp.encode(&format!("SET {key} {value}"))
}

fn send_raw(connection: &Connection, bytes: &[u8]) {
    connection.socket().write_all(bytes).expect("the connection is open");
}

/// The replies exceed the kernel's buffers, so writes end in the middle of records.
fn check_long_pipeline(cluster: &Cluster) {
    let mut client = open(cluster);
    let value: String = (0..100_000).map(|number| number.to_string()).collect();
    client.send(&set("big", &value));
    client.send(&"GET big\nINCR n\n".repeat(20));
    client.send(&"PING\n".repeat(5000));
    let mut observer = open(cluster);
    wait_for("the socket fills", REPLY_TIMEOUT, || (observer.call("GET n") == "+20").then_some(()));
    assert_eq!(client.line(), "+OK");
    for number in 1..=20 {
        assert!(client.line().strip_prefix('+') == Some(&value), "reply {number}");
        assert_eq!(client.read_integer(), number);
    }
    (0..5000).for_each(|_| assert_eq!(client.line(), "+PONG"));
}

/// One read completes a long record and brings more, so that it yields more than a driver takes at
/// once. The socket is then empty, and nothing will report it again.
fn check_input_that_waits_inside_tls(cluster: &Cluster) {
    let mut client = open(cluster);
    for records in [2, 5] {
        let value = "x".repeat(records * RECORD_BYTES - 2000);
        let first = seal(&client, "PING\n");
        let rest = seal(&client, &set("k", &value));
        let (start, end) = rest.split_at(RECORD_BYTES);
        send_raw(&client, &[&first, start].concat());
        assert_eq!(client.line(), "+PONG");
        assert_eq!(open(cluster).call("PING"), "+PONG"); // gives the server time to read on
        send_raw(&client, end);
        assert_eq!(client.line(), "+OK");
    }
}

fn check_half_close(cluster: &Cluster) {
    for (has_close_notify, has_fin) in [(true, true), (true, false), (false, true)] {
        let mut client = open(cluster);
        let mut bytes = seal(&client, "SET a 1\nGET a\n");
        if has_close_notify {
            let mut tls = client.stream.get_ref().tls().expect("a TLS connection");
            tls.send_close_notify();
            bytes.extend(take_output(&mut tls));
        }
        send_raw(&client, &bytes);
        if has_fin {
            client.socket().shutdown(Shutdown::Write).expect("the connection is open");
        }
        assert_eq!(read_to_clean_end(&mut client), "+OK\n+1\n", "{has_close_notify} {has_fin}");
    }
    // Anyone on the path can forge a FIN, so what it cuts off must not be executed.
    let mut client = open(cluster);
    client.send("SET a 2");
    client.socket().shutdown(Shutdown::Write).expect("the connection is open");
    assert!(read_to_clean_end(&mut client).starts_with("-ERR"));
    assert_eq!(open(cluster).call("GET a"), "+1");
}

fn check_feed_after_half_close(cluster: &Cluster) {
    let mut writer = open(cluster);
    let before = writer.info("connected_clients");
    let mut watcher = open(cluster);
    // As behind a proxy that does not know urgent data. An urgent byte would corrupt a record.
    SockRef::from(watcher.socket()).set_out_of_band_inline(true).expect("an open socket");
    watcher.send("FEED f\n");
    watcher.half_close();
    watcher.read_integer();
    for number in 0..3 {
        assert_eq!(writer.call(&format!("SET f {number}")), "+OK");
        assert!(watcher.line().ends_with(&format!("SET f {number}")));
    }
    let mut quiet = open(cluster);
    quiet.integer("FEED never-written");
    drop((watcher, quiet));
    wait_for("both watchers are freed", REPLY_TIMEOUT, || {
        assert_eq!(writer.call("SET f 1"), "+OK");
        (writer.info("connected_clients") <= before).then_some(())
    });
}

/// The server lingers, so input after the last request does not destroy its reply.
fn check_last_reply(cluster: &Cluster) {
    let mut client = open(cluster);
    client.send(&format!("PING\nQUIT\n{}", "PING\n".repeat(40_000)));
    assert_eq!(read_to_clean_end(&mut client), "+PONG\n+OK\n");
}

fn check_corrupt_record(cluster: &Cluster) {
    let mut client = open(cluster);
    assert_eq!(client.call("PING"), "+PONG");
    let mut record = seal(&client, "SET forged 1\n");
    record[10] ^= 1;
    send_raw(&client, &record);
    let mut reply = Vec::new();
    drop(client.stream.read_to_end(&mut reply));
    assert_eq!(reply, b"");
    expect_log(cluster, &["closing the connection of client", "TLS failed"]);
    assert_eq!(open(cluster).call("GET forged"), "_");
}

/// At the move, TLS holds both decrypted input and half of a record, and the socket is empty.
#[test]
fn input_inside_tls_survives_the_move_to_the_polling_thread() {
    let cluster = start("");
    let mut client = open(&cluster);
    assert_eq!(client.call("PING"), "+PONG");
    let bytes = seal(&client, &format!("SET k {}\n", "x".repeat(2 * RECORD_BYTES - 2000)));
    let last = seal(&client, "STRLEN k\n");
    send_raw(&client, &bytes[..RECORD_BYTES]);
    let mut operator = open(&cluster);
    wait_for("the start of the record is read", REPLY_TIMEOUT, || {
        (operator.info("client_memory_used") > 0).then_some(())
    });
    drop(operator);
    let _idle = open_idle_connections(&cluster, 1);
    assert_ne!(reader_threads(&cluster, 1), Some(0), "the move has not happened yet");
    send_raw(&client, &[&bytes[RECORD_BYTES..], &last[..9]].concat());
    assert_eq!(client.line(), "+OK");
    wait_until_all_are_polled(&cluster, 1);
    send_raw(&client, &last[9..]);
    assert_eq!(client.line(), format!(":{}", 2 * RECORD_BYTES - 2000));
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_tls_client_that_stalls_is_disconnected() {
    let cluster = prepare("");
    cluster.limit("request_arrival_ms = 300");
    cluster.start_all();
    for driver in [Driver::Blocking, Driver::Polling] {
        let idle = driver.select(&cluster);
        let mut operator = open(&cluster);
        operator.send(&set("big", &"x".repeat(500_000)));
        assert_eq!(operator.line(), "+OK");
        let mut never_reads = open(&cluster);
        let mut trickles = open(&cluster);
        never_reads.send(&"GET big\n".repeat(60));
        // Bytes of a record that never ends do not extend the request's deadline.
        trickles.send("GET ");
        let mut record = seal(&trickles, &"k".repeat(RECORD_BYTES)).into_iter();
        trickles.socket().set_nonblocking(true).expect("an open socket");
        let mut reply = [0; 100];
        wait_for("the request times out", REPLY_TIMEOUT, || {
            drop(trickles.socket().write(&[record.next().expect("a long record")]));
            trickles.stream.read(&mut reply).ok()
        });
        assert!(reply.starts_with(b"-ERR the request did not arrive within 300 ms"));
        drop(trickles);
        wait_for("both are disconnected", REPLY_TIMEOUT, || {
            (operator.info("connected_clients") == idle.len() + 1).then_some(())
        });
    }
    expect_log(&cluster, &["does not read its replies"]);
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn tls_buffers_count_against_the_memory_budget_until_they_are_empty() {
    const CLIENTS: usize = 20;
    let cluster = start("");
    let mut operator = open(&cluster);
    let begin_record = |_| {
        let client = open(&cluster);
        let mut record = seal(&client, &format!("ECHO {}\n", "x".repeat(16_000)));
        let end = record.split_off(record.len() - 1);
        send_raw(&client, &record);
        (client, end)
    };
    let mut clients: Vec<_> = (0..CLIENTS).map(begin_record).collect();
    wait_for("the unfinished records are charged", REPLY_TIMEOUT, || {
        (operator.info("client_memory_used") >= CLIENTS * RECORD_BYTES / 2).then_some(())
    });
    for (client, end) in &mut clients {
        send_raw(client, end);
        assert_eq!(client.line().len(), 16_001);
    }
    wait_for("idle connections are charged nothing", REPLY_TIMEOUT, || {
        (operator.info("client_memory_used") == 0).then_some(())
    });
}

/// Each idle connection has sent and received several long records before.
#[cfg(target_os = "linux")]
#[test]
#[ignore = "slow: 2,000 connections take some seconds"]
fn an_idle_tls_connection_takes_little_memory() {
    const CLIENTS: usize = 2000;
    let cluster = start("");
    let request = format!("ECHO {}", "x".repeat(60_000));
    let use_once = |_| {
        let mut client = open(&cluster);
        assert_eq!(client.call(&request).len(), 60_001);
        client
    };
    let _first: Vec<_> = (0..50).map(use_once).collect();
    let before_kib = cluster.peak_memory_kib(1);
    let _clients: Vec<_> = (0..CLIENTS).map(use_once).collect();
    let each_kib = (cluster.peak_memory_kib(1) - before_kib) / CLIENTS;
    println!("{each_kib} KiB each");
    assert!(each_kib < if crate::support::fast_paths() { 16 } else { 160 });
}

#[test]
fn refusals_reach_a_tls_client_inside_tls() {
    let cluster = prepare("");
    cluster.limit("connections = 6");
    cluster.init(1);
    let segment = cluster.block_recovery(1);
    cluster.serve(1);
    let connect = || Connection::try_open(&cluster.address(1), Protocol::Line, REPLY_TIMEOUT).ok();
    let mut idle = wait_for("the server listens", LEADER_TIMEOUT, connect);
    let mut eager = open(&cluster);
    eager.send("PING\n");
    let message = eager.line();
    assert!(message.starts_with("-LOADING this server is starting"), "{message}");
    drop(fs::OpenOptions::new().write(true).open(&segment).expect("open the pipe"));
    wait_for("the recovery ends", REPLY_TIMEOUT, || (eager.call("PING") == "+PONG").then_some(()));
    assert_eq!(idle.call("PING"), "+PONG");

    let mut others: Vec<_> = (0..4).map(|_| open(&cluster)).collect();
    others.iter_mut().for_each(|other| assert_eq!(other.call("PING"), "+PONG"));
    assert_eq!(read_to_clean_end(&mut open(&cluster)), "-ERR max number of clients reached\r\n");
}
