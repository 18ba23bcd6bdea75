//! Deadlines and TIME against the host's clock, across restarts and while nothing can commit.

use std::time::{SystemTime, UNIX_EPOCH};

use crate::support::{Cluster, Connection, REPLY_TIMEOUT, wait_for};

/// Rounding, and the tolerance within which the leader leaves the time of day alone.
const SLACK_MS: i64 = 15;

fn now_ms() -> i64 {
    let since_epoch = SystemTime::now().duration_since(UNIX_EPOCH).expect("after 1970");
    i64::try_from(since_epoch.as_millis()).expect("63 bits")
}

fn wait_until(unix_ms: i64) {
    wait_for("the time comes", REPLY_TIMEOUT, || (now_ms() >= unix_ms).then_some(()));
}

fn assert_time_is_right(client: &mut Connection) {
    let before_ms = now_ms();
    let reply = client.request("TIME");
    let numbers: Vec<i64> =
        reply.iter().filter_map(|it| it.strip_prefix('+')?.parse().ok()).collect();
    let [seconds, micros] = numbers[..] else { panic!("{reply:?}") };
    let time_ms = seconds * 1000 + micros / 1000;
    assert!((before_ms - SLACK_MS..=now_ms() + SLACK_MS).contains(&time_ms), "{reply:?}");
}

/// S63: the time for which all servers were down counts for every kind of deadline.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn deadlines_and_time_are_right_after_downtime() {
    let cluster = Cluster::start(3);
    let mut client = Connection::open(&cluster.address(cluster.leader()));
    wait_for("the version rises", REPLY_TIMEOUT, || {
        (client.request("TIME").len() > 1).then_some(())
    });
    let asked_ms = now_ms();
    assert_eq!(client.call("SET lock v PX 100000"), "+OK");
    let granted_ms = now_ms();
    assert_eq!(client.call(&format!("SET login v PXAT {}", granted_ms + 1500)), "+OK");
    assert_eq!(client.call(&format!("SET later v PXAT {}", granted_ms + 100_000)), "+OK");
    (1..=3).for_each(|id| cluster.kill(id));
    wait_until(granted_ms + 1500 + SLACK_MS);
    (1..=3).for_each(|id| cluster.serve(id));
    cluster.leader();
    for address in cluster.addresses() {
        let mut client = Connection::open(&address);
        let before_ms = now_ms();
        let left_ms = client.integer("PTTL lock");
        assert!(left_ms >= asked_ms + 100_000 - now_ms() - SLACK_MS, "{left_ms}");
        // A failover loses the time that the last entry took to arrive, if there was one.
        assert!(left_ms <= granted_ms + 100_000 - before_ms + 500, "{left_ms}");
        assert_time_is_right(&mut client);
        assert_eq!(client.call("GET login"), "_");
        assert_eq!(client.integer("PEXPIRETIME later"), granted_ms + 100_000);
        assert_eq!(client.call(&format!("SET past v PXAT {}", now_ms() - SLACK_MS)), "+OK");
        assert_eq!(client.call("GET past"), "_");
    }
}

#[test]
fn a_damaged_clock_file_expires_no_key_and_is_replaced() {
    let cluster = Cluster::start(1);
    let file = cluster.data(1).join("clock.json");
    let read = || std::fs::read_to_string(&file).ok().filter(|it| it.ends_with(" \n"));
    wait_for("the offset is recorded", REPLY_TIMEOUT, read);
    assert_eq!(cluster.client(1).retry("SET lock v PX 100000"), "+OK");
    cluster.kill(1);
    std::fs::write(&file, r#"{"offset_ms":-3600000,"crc32":1}"#).expect("a writable directory");
    cluster.serve(1);
    assert_eq!(cluster.client(1).retry("GET lock"), "+v");
    cluster.wait_for_log(1, "clock.json: its checksum is wrong");
    wait_for("the file is replaced", REPLY_TIMEOUT, read);
}

#[test]
fn an_overdue_key_is_not_read_while_the_disks_hang() {
    let cluster = Cluster::prepare(1);
    cluster.set("teaching", "faults = true");
    cluster.start_all();
    let mut client = Connection::open(&cluster.address(cluster.leader()));
    assert_eq!(client.call("SET kept v"), "+OK");
    assert_eq!(client.call("SET token v PX 500"), "+OK");
    let deadline_ms = now_ms() + 500;
    client.request("FAULT DISK 60000");
    wait_until(deadline_ms + 600);
    let reply = client.call("GET token");
    // On a slow machine the key may have expired before the disk hung.
    assert!(reply.starts_with("-TRYAGAIN") || reply == "_", "{reply}");
    assert_eq!(client.call("GET kept"), "+v");
}
