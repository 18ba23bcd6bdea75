//! A burst may use free memory, and one client's slow read delays nobody else.

use std::io::{self, Read};
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::SeqCst;
use std::thread;
use std::time::Duration;

use fastrand::Rng;
use socket2::SockRef;

use super::bystanders::LONG_DEADLINE;
use super::client::{Outcome, Request, request, request_with};
use super::dataset::{collection, set_filler};
use super::reports::wait_until_idle;
use super::servers::{Servers, TIMEOUT};
use crate::support::{Connection, Driver, Protocol, fast_paths};

/// The keys that [`slow_search`] is slow on.
const LONG_KEYS: usize = 40_000;
const LONG_KEY_BYTES: usize = 400;

fn start(cap_mib: usize) -> Servers {
    Servers::start(1, cap_mib, &[("limits", LONG_DEADLINE)])
}

fn connect(servers: &Servers, protocol: Protocol) -> Connection {
    let address = servers.cluster.address(1);
    let mut connection = servers.answered(1, Connection::try_open(&address, protocol, TIMEOUT));
    assert_eq!(connection.call("PING"), "+PONG");
    connection
}

fn send(servers: &Servers, requests: impl IntoIterator<Item = Request>) {
    for request in requests {
        assert_eq!(servers.pipeline(1, vec![request]), Outcome::Done);
    }
}

fn mset(keys: &[String], value_bytes: usize) -> Request {
    request_with("MSET", keys.iter().flat_map(|key| [key.clone().into(), vec![b'v'; value_bytes]]))
}

fn start_with_long_keys() -> Servers {
    let servers = start(256);
    set_long_keys(&servers, LONG_KEYS);
    servers
}

fn set_long_keys(servers: &Servers, count: usize) {
    let keys = Vec::from_iter((0..count).map(|it| format!("{it:a<LONG_KEY_BYTES$}")));
    send(servers, keys.chunks(2000).map(|keys| mset(keys, 1)));
}

/// A read that finds nothing, and so needs no memory. It compares `width` bytes at each position of
/// each long key, so it is slowest at half the length of a key.
fn slow_search(width: usize) -> String {
    format!("KEYS *{}b*", "a?".repeat(width / 2))
}

/// Returns once the server is working on what `send` has requested.
fn make_busy<T>(servers: &Servers, send: impl FnOnce() -> T) -> T {
    let sent = send();
    let enough = servers.cluster.processor_time(1) + Duration::from_millis(100);
    let is_busy = || (servers.cluster.processor_time(1) >= enough).then_some(());
    servers.wait_for("the server is busy", is_busy);
    sent
}

/// Clients that each send a pipeline of reads. Their threads end with the server at the latest.
struct Readers {
    answered: Arc<AtomicUsize>,
    total: usize,
}

impl Readers {
    fn start(servers: &Servers, clients: usize, read: &str, repetitions: usize) -> Readers {
        let answered = Arc::new(AtomicUsize::new(0));
        for mut client in Vec::from_iter((0..clients).map(|_| connect(servers, Protocol::Resp))) {
            client.send(&Protocol::Resp.encode(read).repeat(repetitions));
            let answered = Arc::clone(&answered);
            thread::spawn(move || {
                while client.try_reply().is_ok() {
                    answered.fetch_add(1, SeqCst);
                }
            });
        }
        Readers { answered, total: clients * repetitions }
    }

    #[track_caller]
    fn assert_most_are_unanswered(&self) {
        let answered = self.answered.load(SeqCst);
        let total = self.total;
        assert!(2 * answered < total, "{answered} of {total} slow reads were answered first");
    }
}

/// No reader could be fast enough, because one entry exceeds the share of the change buffer.
#[test]
fn a_feed_gets_every_change_of_a_batch_that_exceeds_its_share() {
    let servers = start(256);
    let mut feed = connect(&servers, Protocol::Line);
    feed.integer("FEED item:");
    let keys = Vec::from_iter((0..1000).map(|it| format!("item:{it}")));
    send(&servers, [mset(&keys, 5000)]);
    for count in 0..keys.len() {
        let line = feed.line();
        assert!(line.contains(" SET item:"), "after {count} changes: {line:.200}");
    }
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_burst_of_messages_disconnects_no_subscriber() {
    const MESSAGES: usize = 60_000;
    let servers = start(256);
    let subscribe = |channel: &str| {
        let mut subscriber = connect(&servers, Protocol::Resp);
        assert_eq!(subscriber.request(&format!("SUBSCRIBE {channel}"))[0], "*3");
        subscriber
    };
    let mut quiet = subscribe("quiet");
    let bytes = (MESSAGES * Protocol::Resp.encode("message news hello").len()) as u64;
    let readers = Vec::from_iter((0..200).map(|_| {
        let mut messages = subscribe("news").stream.take(bytes);
        thread::spawn(move || io::copy(&mut messages, &mut io::sink()).ok())
    }));
    assert_eq!(servers.pipeline(1, vec![request("PUBLISH news hello"); MESSAGES]), Outcome::Done);
    for reader in readers {
        assert_eq!(reader.join().expect("a subscriber"), Some(bytes));
    }
    servers.call(1, "PUBLISH quiet last");
    assert_eq!(quiet.reply(), ["*3", "+message", "+quiet", "+last"]);
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn connections_beyond_their_share_are_accepted_during_a_large_read() {
    let servers = start(256);
    send(&servers, (0..320).map(set_filler).chain(collection("hash", "users", 150_000, 95)));
    if !fast_paths() {
        // With two threads for each connection, the read needs nearly all memory that is left.
        wait_until_idle(&servers);
    }
    let _idle = Vec::from_iter((0..600).map(|_| connect(&servers, Protocol::Resp)));
    thread::scope(|scope| {
        let reader = scope.spawn(|| send(&servers, vec![request("HGETALL users"); 3]));
        while !reader.is_finished() {
            connect(&servers, Protocol::Resp);
            thread::sleep(Duration::from_millis(5));
        }
    });
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_short_read_overtakes_slow_reads() {
    // Just too many for the applier to read them itself.
    const ELEMENTS: usize = 5000;
    let servers = start(256);
    send(&servers, collection("set", "members", 100_000, 1));
    // Reads that may have long replies are admitted only a few at a time, and would form no queue.
    let count_members = format!("SINTERCARD 8{}", " members".repeat(8));
    send(&servers, collection("list", "recent", ELEMENTS, 0));
    let mut client = connect(&servers, Protocol::Resp);
    let readers = make_busy(&servers, || Readers::start(&servers, 24, &count_members, 1));
    assert_eq!(client.request("LRANGE recent 0 -1")[0], format!("*{ELEMENTS}"));
    readers.assert_most_are_unanswered();
}

/// A few survivors of each size keep much memory resident. Waiting for reads would free none of it.
#[test]
#[ignore = "slow: fills and fragments a heap"]
fn scripts_and_renewals_overtake_long_reads_on_a_fragmented_heap() {
    let servers = start(128);
    let mut random = Rng::with_seed(1);
    set_long_keys(&servers, LONG_KEYS / 4);
    let mut client = connect(&servers, Protocol::Resp);
    let lease = client.integer("LEASE GRANT 86400000");
    let mut keys: Vec<String> = Vec::new();
    for bytes in [1000, 1350, 1800, 2500, 3300] {
        let deleted = keys.into_iter().filter(|_| random.u8(..20) > 0).map(String::into_bytes);
        send(&servers, [request_with("DEL nothing", deleted)]);
        keys = (0..22_000_000 / (bytes + 100)).map(|it| format!("{bytes}:{it}")).collect();
        send(&servers, keys.chunks(200).map(|keys| mset(keys, bytes)));
    }
    // One read, because later reads would stay unanswered behind a script that waits.
    let search = slow_search(LONG_KEY_BYTES / 2);
    let readers = make_busy(&servers, || Readers::start(&servers, 1, &search, 1));
    assert_eq!(client.integer("EVAL return(redis.call('INCR','count')) 0"), 1);
    assert!(client.integer(&format!("LEASE RENEW {lease}")) > 0);
    readers.assert_most_are_unanswered();
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn status_names_the_pool_that_reads_wait_for() {
    let servers = start_with_long_keys();
    let is_reported = || {
        let lines = connect(&servers, Protocol::Line).request("STATUS");
        lines.iter().any(|line| line.contains("memory-pool") && line.contains("slow_reads"))
    };
    assert!(!is_reported(), "no read has waited yet");
    Readers::start(&servers, 200, &slow_search(4), 4);
    servers.wait_for("the status names the pool", || is_reported().then_some(()));
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Disconnect {
    Close,
    Reset,
}

/// A line client that closes may only have half-closed, and still wants its reply.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_slow_read_stops_when_its_client_has_gone() {
    use Disconnect::{Close, Reset};
    use Protocol::{Line, Resp};
    let servers = start_with_long_keys();
    let processor_time = || servers.cluster.processor_time(1);
    let is_listed = || servers.call(1, "CLIENT LIST").text().contains("name=leaver");
    // The abandoned reads take about five times as long as this read.
    let start = processor_time();
    servers.call(1, &slow_search(20));
    let time_max = processor_time() - start;
    for driver in [Driver::Blocking, Driver::Polling] {
        let _idle = driver.select(&servers.cluster);
        for (protocol, disconnect) in [(Line, Reset), (Resp, Reset), (Resp, Close)] {
            println!("{driver:?}, {protocol:?}, {disconnect:?}");
            let mut client = connect(&servers, protocol);
            assert_eq!(client.call("CLIENT SETNAME leaver"), "+OK");
            make_busy(&servers, || client.send(&protocol.encode(&slow_search(LONG_KEY_BYTES / 2))));
            assert!(is_listed());
            let linger = (disconnect == Reset).then_some(Duration::ZERO);
            SockRef::from(client.socket()).set_linger(linger).expect("a socket option");
            drop(client);
            let start = processor_time();
            servers.wait_for("the connection is gone", || {
                assert!(processor_time() - start < 2 * time_max, "the read has not stopped");
                (!is_listed()).then_some(())
            });
        }
    }
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_sort_that_fits_is_served_beside_small_scripts() {
    let servers = start(256);
    send(&servers, collection("list", "numbers", 1_000_000, 0));
    let mut sorter = connect(&servers, Protocol::Resp);
    let mut other = connect(&servers, Protocol::Resp);
    thread::scope(|scope| {
        let sort = scope.spawn(|| sorter.request("SORT_RO numbers DESC LIMIT 0 1"));
        while !sort.is_finished() {
            other.integer("EVAL return(redis.call('INCR','count')) 0");
        }
        assert_eq!(sort.join().expect("a reply"), ["*1", "+999999"]);
    });
    let status = other.request("STATUS").concat();
    assert!(!status.contains("slow_reads"), "the sort or a script has waited: {status}");
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn the_slow_read_of_a_half_closed_client_is_answered_last() {
    // A server of this size runs one such read at a time.
    let servers = start(128);
    set_long_keys(&servers, LONG_KEYS);
    let [mut client, mut other] = [(); 2].map(|()| connect(&servers, Protocol::Resp));
    make_busy(&servers, || client.send(&Protocol::Resp.encode(&slow_search(LONG_KEY_BYTES / 2))));
    client.half_close();
    // The read keeps its priority for a second, however fast the machine is.
    servers.pause(1);
    thread::sleep(Duration::from_secs(1));
    servers.bring_back(1);
    thread::scope(|scope| {
        let slow_read = scope.spawn(|| client.read_to_end());
        assert_eq!(other.request(&slow_search(20)), ["*0"]);
        assert!(!slow_read.is_finished(), "{:?} came first", slow_read.join());
        assert_eq!(slow_read.join().expect("a reply"), "*0\r\n");
    });
}
