//! What a server sends to its listeners takes no memory that the server does not know of.

use std::ops::Range;
use std::time::{Duration, Instant};
use std::{fs, thread};

use super::MIB;
use super::client::{Outcome, request, request_with};
use super::dataset::{FILLER_BYTES, set_filler};
use super::servers::Servers;
use crate::support::Connection;

/// Where a row of /proc/net/tcp has the length of each queue.
const UNSENT: Range<usize> = 0..8;
const UNREAD: Range<usize> = 9..17;

fn kernel_bytes(address: &str, queue: &Range<usize>) -> usize {
    let port: u16 = address.rsplit(':').next().and_then(|it| it.parse().ok()).expect("a port");
    let table = fs::read_to_string("/proc/net/tcp").expect("Linux has /proc");
    let rows = table.lines().map(|line| Vec::from_iter(line.split_whitespace()));
    let own = rows.filter(|row| row[1].ends_with(&format!(":{port:04X}")));
    own.map(|row| usize::from_str_radix(&row[4][queue.clone()], 16).expect("a number")).sum()
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn paused_readers_leave_little_in_the_kernel_and_lose_nothing() {
    let servers = Servers::start(1, 128, &[("limits", "request_arrival_ms = 1000")]);
    let address = servers.cluster.address(1);
    let mut subscribers = Vec::from_iter((0..50).map(|_| Connection::open(&address)));
    subscribers.iter_mut().for_each(|it| drop(it.request("SUBSCRIBE news")));
    let mut reader = Connection::open(&address);
    let message = "x".repeat(MIB / 16);
    servers.call(1, &format!("SET k {}", "v".repeat(MIB)));
    reader.send("GET k\n");
    let paused_at = Instant::now();
    (0..32).for_each(|_| drop(servers.call(1, &format!("PUBLISH news {message}"))));
    servers.wait_for("the readers have paused for longer than the timeout", || {
        let bytes = kernel_bytes(&address, &UNSENT);
        assert!(bytes < 12 * MIB, "the kernel holds {bytes} bytes");
        (paused_at.elapsed() > Duration::from_secs(4)).then_some(())
    });
    assert_eq!(reader.line().len(), 1 + MIB);
    for mut subscriber in subscribers {
        (0..32).for_each(|_| assert!(subscriber.reply().concat().ends_with(&message)));
    }
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_subscribed_feed_copies_a_large_value_once() {
    let servers = Servers::start(1, 128, &[]);
    let filler = (0..24_000_000 / FILLER_BYTES).map(set_filler);
    filler.for_each(|it| assert_eq!(servers.pipeline(1, vec![it]), Outcome::Done));
    let mut watcher = servers.connect(1);
    watcher.call(&request("SUBSCRIBE __feed__::model")).expect("a confirmation");
    let _reading = watcher.drain();
    let sent_bytes = || servers.info(1, "total_net_output_bytes");
    let write = || servers.pipeline(1, vec![request_with("SET model", [vec![1; 15_000_000]])]);
    servers.wait_for("the value is stored", || (write() == Outcome::Done).then_some(()));
    servers.wait_for("the value is sent", || (sent_bytes() > 20_000_000).then_some(()));
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn busy_writers_leave_little_in_the_kernel() {
    let servers = Servers::start(1, 128, &[("limits", "request_deadline_ms = 60000")]);
    let address = servers.cluster.address(1);
    let pipeline = format!("EXISTS {}\n", "k".repeat(MIB / 32)).repeat(128);
    let write = |writer: &mut Connection| {
        writer.send(&pipeline);
        (0..128).for_each(|_| assert_eq!(writer.line(), ":0"));
    };
    let mut writers = Vec::from_iter((0..40).map(|_| Connection::open(&address)));
    writers.iter_mut().for_each(write); // a buffer grows while the server keeps up
    let is_compact = || servers.info(1, "used_memory_rss") < servers.cap_bytes * 3 / 4;
    servers.wait_for("the idle threads have returned their pages", || is_compact().then_some(()));
    thread::scope(|scope| {
        let threads = Vec::from_iter(writers.iter_mut().map(|it| scope.spawn(|| write(it))));
        servers.wait_for("the pipelines are answered", || {
            let bytes = kernel_bytes(&address, &UNREAD);
            assert!(bytes < 20 * MIB, "the kernel holds {bytes} bytes");
            threads.iter().all(|it| it.is_finished()).then_some(())
        });
    });
}
