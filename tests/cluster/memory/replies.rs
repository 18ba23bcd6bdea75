//! Clients that do not read their replies cannot exhaust a server's memory. These tests read
//! `/proc`.

use std::time::{Duration, Instant};

use crate::support::{Cluster, Connection, LEADER_TIMEOUT, wait_for};

/// S76: small requests produce 300 MB of replies, which must never all be in memory.
#[test]
fn a_pipeline_of_large_replies_takes_bounded_memory() {
    let (peak_kib, received) = peak_after("GET large\n", 300);
    assert_eq!(received, 300 * (LARGE_BYTES + "+\n".len()));
    assert!(peak_kib < 90 * 1024, "300 replies of 1 MB took {peak_kib} KiB");
}

/// S76: here every GET returns a different version of the value, so the replies share no memory.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_pipeline_of_changes_to_a_large_value_takes_bounded_memory() {
    let (peak_kib, received) = peak_after("SETRANGE large 0 y\nGET large\n", 400);
    assert_eq!(received, 400 * (format!(":{LARGE_BYTES}\n+\n").len() + LARGE_BYTES));
    assert!(peak_kib < 80 * 1024, "400 values of 1 MB took {peak_kib} KiB");
}

/// S76: here each reply consists of many small keys.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_pipeline_of_scans_takes_bounded_memory() {
    // The large values fill the socket, so the SCAN replies must queue behind them.
    let requests = "GET large\n".repeat(40) + &"SCAN 0 COUNT 1000\n".repeat(3600);
    let (peak_kib, received) = peak_after(&requests, 1);
    assert!(received > 40 * LARGE_BYTES + 3600 * KEYS);
    assert!(peak_kib < 100 * 1024, "3600 lists of {KEYS} keys took {peak_kib} KiB");
}

/// The number of short keys beside the large value.
const KEYS: usize = 1000;

const LARGE_BYTES: usize = 16 * 60_000;

/// Sends `requests` the given number of times before reading any reply. Returns the server's peak
/// memory in KiB and the total length of the replies in bytes.
fn peak_after(requests: &str, times: usize) -> (usize, usize) {
    let cluster = Cluster::prepare(1);
    // The change buffer would otherwise keep 192 MiB of old values, whatever the client does.
    cluster.limit("feed_history_bytes = '4MiB'");
    cluster.start_all();
    let mut setter = Connection::open(&cluster.address(1));
    let part = "x".repeat(LARGE_BYTES / 16);
    for _ in 0..16 {
        setter.send(&format!("APPEND large {part}\n"));
    }
    let short: String = (0..KEYS).map(|number| format!("SET {number} v\n")).collect();
    setter.send(&short);
    for _ in 0..16 + KEYS {
        setter.reply();
    }
    let mut greedy = Connection::open(&cluster.address(1));
    greedy.send(&requests.repeat(times));
    greedy.half_close();
    // Start reading only once the server has stopped making progress.
    let mut last = (0, Instant::now());
    wait_for("the server waits", LEADER_TIMEOUT, || {
        let requests = cluster.status(1)?.applied;
        if requests != last.0 {
            last = (requests, Instant::now());
        }
        (last.1.elapsed() > Duration::from_millis(300)).then_some(())
    });
    let received =
        std::io::copy(&mut greedy.stream, &mut std::io::sink()).expect("read the replies");
    (cluster.peak_memory_kib(1), usize::try_from(received).expect("a small number"))
}

/// S76: large replies queue behind a pending one. They count towards a limit, at which the server
/// stops reading.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn queued_replies_take_bounded_memory() {
    let cluster = Cluster::prepare(1);
    // Once the pending reply is sent, the others count as unread. By default, all 16 MB of them may
    // then be in memory, if this client happens to read slowly.
    cluster.limit("unread_reply_bytes = '1MiB'");
    cluster.start_all();
    let mut client = Connection::open(&cluster.address(1));
    let before = cluster.peak_memory_kib(1);
    client.send("WAITINDEX 99999999 1500\n");
    client.send(&"COMMAND DOCS\n".repeat(200));
    assert!(client.read_integer() > 0);
    for _ in 0..200 {
        assert!(client.reply().len() > 100);
    }
    let grown = cluster.peak_memory_kib(1) - before;
    assert!(grown < 14 * 1024, "{grown} KiB for 200 replies");
}
