//! MONITOR.

use super::clients::assert_closed;
use super::expect;
use crate::support::{Cluster, Connection, Driver, REPLY_TIMEOUT, wait_for};

const MONITOR: &str = "*1\r\n$7\r\nMONITOR\r\n";

fn open(cluster: &Cluster) -> Connection {
    Connection::open(&cluster.address(1))
}

fn monitor(mut connection: Connection) -> Connection {
    connection.send(MONITOR);
    assert_eq!(connection.line().trim_end(), "+OK");
    connection
}

/// The next line, without its time.
fn next(monitor: &mut Connection) -> String {
    let line = monitor.line();
    let (time, rest) = line.trim_end().split_once(' ').expect("a time");
    assert!(time.parse::<f64>().is_ok_and(|seconds| seconds > 1e9), "{line}");
    rest.to_owned()
}

#[test]
fn a_monitor_sees_requests_but_no_passwords() {
    let cluster = Cluster::start(1);
    for driver in [Driver::Blocking, Driver::Polling] {
        let _idle = driver.select(&cluster);
        let client = &mut open(&cluster);
        let monitor = &mut monitor(open(&cluster));
        let address = client.socket().local_addr().expect("an address");
        let long = "x".repeat(65536 - 4);
        let many = " k".repeat(1023);
        for (request, shown) in [
            ("SELECT 2", r#""SELECT" "2""#),
            (r#"set k "a'\r\n\"\\\x07\xff""#, r#""set" "k" "a'\r\n\"\\\a\xff""#),
            ("ACL SETUSER ann on >secret +@all ~*", ""),
            ("AUHT secret", ""),
            ("HELLO 1 ann secret", ""),
            ("AUTH ann secret", r#""AUTH" "(redacted)" "(redacted)""#),
            ("HELLO 1 AUTH ann secret", r#""HELLO" "1" "AUTH" "(redacted)" "(redacted)""#),
            ("EXPLAIN AUTH ann secret", r#""EXPLAIN" "AUTH" "(redacted)" "(redacted)""#),
            (
                &format!("SET k {long}yz NX"),
                &format!(r#""SET" "k" "{long}... (2 more bytes)" "NX""#),
            ),
            (
                &format!("DEL{many} a"),
                &format!(r#""DEL"{} "... (1 more arguments)""#, r#" "k""#.repeat(1023)),
            ),
        ] {
            client.request(request);
            if !shown.is_empty() {
                assert_eq!(next(monitor), format!("[2 {address}] {shown}"));
            }
        }
        let mut is_listed = || client.request("CLIENT LIST").concat().contains(" flags=O ");
        assert!(is_listed());
        assert_eq!(monitor.call("RESET"), "+RESET");
        assert!(!is_listed());
        client.call("GET k");
        monitor.send("QUIT\n");
        assert_eq!(monitor.read_to_end(), "+OK\n");
    }
}

#[test]
fn a_monitor_that_loses_its_right_sees_nothing_more() {
    let cluster = Cluster::start(1);
    let admin = &mut open(&cluster);
    expect(admin, &[("ACL SETUSER ann on nopass +@all", "+OK")]);
    let mut monitor = monitor(cluster.connect_as(1, "ann", "any"));
    expect(admin, &[("ACL SETUSER ann -@admin", "+OK"), ("SET k v", "+OK")]);
    let seen = monitor.try_reply().unwrap_or_default().concat();
    assert_eq!(seen, "");
    cluster.wait_for_log(1, "lost the right to MONITOR");
    expect(&mut cluster.connect_as(1, "ann", "any"), &[("MONITOR", "-NOPERM")]);
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn monitors_are_limited_in_number_and_in_backlog() {
    let cluster = Cluster::start(1);
    let mut monitors: Vec<_> = (0..32).map(|_| monitor(open(&cluster))).collect();
    let client = &mut open(&cluster);
    expect(client, &[("MONITOR", "-TOOBIG")]);
    monitors.truncate(1);
    wait_for("a place is free", REPLY_TIMEOUT, || {
        (open(&cluster).call("MONITOR") == "+OK").then_some(())
    });

    let request = format!("*2\r\n$6\r\nEXISTS\r\n$60000\r\n{}\r\n", "x".repeat(60_000));
    let is_disconnected = (0..2000).any(|_| {
        client.send(&request);
        assert_eq!(client.line().trim_end(), ":0");
        cluster.log_text(1).contains("it reads too slowly")
    });
    assert!(is_disconnected);
    assert_closed(&mut monitors[0]);
}
