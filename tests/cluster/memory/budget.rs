//! One budget bounds the memory of all connections together. Stalled clients are evicted, and
//! clients that make progress are only slowed down. These tests read `/proc`.

mod pressure;

use std::borrow::Cow;
use std::io::{self, Read, Write};
use std::thread;

use crate::support::{Cluster, Connection, Protocol, REPLY_TIMEOUT, fast_paths, wait_for};

const MIB: usize = 1024 * 1024;

const BUDGET_BYTES: usize = 8 * MIB;

/// The growth that passes: the budget, one overdraft, and what the allocator and the log keep. Each
/// test offers the server more than this.
const GROWTH_BYTES_MAX: usize = 48 * MIB;

/// One server with a small budget, and a well-behaved client.
struct Server {
    cluster: Cluster,
    client: Connection,
    baseline_kib: usize,
}

impl Server {
    fn start() -> Server {
        Server::with_limits("request_deadline_ms = 60000")
    }

    fn with_limits(limits: &str) -> Server {
        Server::start_in(Cluster::prepare(1), limits)
    }

    fn start_in(cluster: Cluster, limits: &str) -> Server {
        // No other timeout may close a connection in the meantime.
        let timeout = "request_arrival_ms = 600000";
        cluster.limit(&format!("client_memory_bytes = {BUDGET_BYTES}\n{timeout}\n{limits}"));
        cluster.init(1);
        // The allocator returns free pages after a delay. With a thread per client, the peak would
        // then depend on which threads happened to run. Without the delay, it is what is in use.
        match fast_paths() {
            true => cluster.serve(1),
            false => cluster.serve_after(1, "export MIMALLOC_ARENA_PURGE_MULT=0"),
        }
        cluster.wait_until_settled();
        let client = open(&cluster);
        let baseline_kib = cluster.peak_memory_kib(1);
        Server { cluster, client, baseline_kib }
    }

    fn set(&mut self, key: &str, bytes: usize) {
        assert_eq!(self.client.call(&format!("SET {key} {}", "v".repeat(bytes))), "+OK");
    }

    fn info(&mut self, name: &str) -> usize {
        self.client.info(name)
    }

    fn wait_until(&mut self, name: &str, condition: impl Fn(usize) -> bool) {
        wait_for(name, 4 * REPLY_TIMEOUT, || condition(self.info(name)).then_some(()));
    }

    fn assert_bounded(&self) {
        let grown_bytes = 1024 * (self.cluster.peak_memory_kib(1) - self.baseline_kib);
        assert!(grown_bytes < GROWTH_BYTES_MAX, "the server grew by {} MiB", grown_bytes / MIB);
    }

    /// Lets `count` clients send `input` and read nothing, until some have been evicted. Other
    /// clients must be served meanwhile, and all memory must be returned at the end.
    fn survives(&mut self, count: usize, input: &str, meanwhile: impl FnOnce(&mut Server)) {
        let clients: Vec<_> = (0..count).map(|_| open(&self.cluster)).collect();
        let inputs: Vec<_> = clients.iter().map(|client| on_the_wire(client, input)).collect();
        let mut unsent: Vec<&[u8]> = inputs.iter().map(AsRef::as_ref).collect();
        let mut send = || {
            for (mut socket, unsent) in clients.iter().map(Connection::socket).zip(&mut unsent) {
                socket.set_nonblocking(true).expect("an open socket");
                *unsent = &unsent[socket.write(unsent).unwrap_or(0)..];
            }
        };
        send();
        meanwhile(self);
        wait_for("evictions", 4 * REPLY_TIMEOUT, || {
            send();
            (self.info("evicted_clients") >= 2).then_some(())
        });
        self.set("small", 1);
        self.set("large", MIB);
        self.assert_bounded();
        wait_for("a log line", REPLY_TIMEOUT, || {
            self.cluster.log_text(1).contains("limits.client_memory_bytes").then_some(())
        });
        drop(clients);
        self.wait_until("connected_clients", |clients| clients == 1);
        self.wait_until("client_memory_used", |bytes| bytes == 0);
    }

    /// Runs `count` clients at once. None may be evicted.
    fn serves(&mut self, count: usize, client: impl Fn(Connection) + Sync) {
        thread::scope(|scope| {
            for connection in (0..count).map(|_| open(&self.cluster)) {
                scope.spawn(|| client(connection));
            }
        });
        assert_eq!(self.info("evicted_clients"), 0);
    }
}

fn open(cluster: &Cluster) -> Connection {
    Connection::try_open(&cluster.address(1), Protocol::Resp, 4 * REPLY_TIMEOUT).expect("connect")
}

/// The bytes that carry `input` on this client's socket: its records, if it uses TLS.
fn on_the_wire<'a>(client: &Connection, input: &'a str) -> Cow<'a, [u8]> {
    let Some(mut tls) = client.stream.get_ref().tls() else { return input.as_bytes().into() };
    let mut records = Vec::new();
    tls.set_buffer_limit(None);
    tls.writer().write_all(input.as_bytes()).expect("an unlimited buffer");
    while tls.wants_write() {
        tls.write_tls(&mut records).expect("a vector takes everything");
    }
    records.into()
}

fn resp(request: &str) -> String {
    Protocol::Resp.encode(request)
}

/// A request of 3 MiB that changes nothing, so that neither the log nor the store grows.
fn large_request() -> String {
    resp(&format!("EXPLAIN MSET{}", format!(" k {}", "v".repeat(MIB)).repeat(3)))
}

fn large_transaction() -> String {
    resp("MULTI") + &resp(&format!("SET k {}", "v".repeat(100_000))).repeat(10)
}

/// S86
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn half_sent_requests_share_one_budget() {
    let request = large_request();
    Server::start().survives(40, &request[..request.len() - 10], |_| {});
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn queued_transactions_share_one_budget() {
    Server::start().survives(100, &large_transaction(), |_| {});
}

/// A reservation for one command would let all clients begin, and then wait for each other.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn transactions_of_many_short_commands_share_one_budget() {
    let command = resp(&format!("SET k {}", "v".repeat(10_000)));
    Server::start().survives(200, &(resp("MULTI") + &command.repeat(100)), |_| {});
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn watched_keys_share_one_budget() {
    let keys: String = (0..900).map(|number| format!(" {number:01000}")).collect();
    Server::start().survives(100, &resp(&format!("WATCH{keys}")), |_| {});
}

/// S76: each of these replies is a copy.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn unread_replies_share_one_budget() {
    let mut server = Server::start();
    server.set("big", MIB);
    server.survives(20, &resp("GETRANGE big 70000 -1").repeat(32), |_| {});
}

/// S76
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn replies_behind_a_pending_one_share_one_budget() {
    let mut server = Server::start();
    server.set("big", MIB);
    // PING with a message is answered at once, and its reply then waits for WAITINDEX.
    let input =
        resp("WAITINDEX 99999999 300") + &resp(&format!("PING {}", "v".repeat(MIB))).repeat(12);
    server.survives(16, &input, |_| {});
}

/// S76
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn unread_changes_share_one_budget() {
    Server::start().survives(100, &(resp("HELLO 3") + &resp("FEED big")), |server| {
        wait_for("all feeds have begun", REPLY_TIMEOUT, || {
            server
                .client
                .call("INFO commandstats")
                .contains("cmdstat_feed:calls=100,")
                .then_some(())
        });
        (0..8).for_each(|_| server.set("big", MIB));
    });
}

/// S76: 1 GB of unread replies, which all refer to one value, cost nobody the connection.
#[test]
fn unread_replies_with_the_same_value_take_its_memory_once() {
    const GETS: usize = 16;
    let mut server = Server::start();
    server.set("big", MIB);
    let mut clients: Vec<Connection> = (0..64).map(|_| open(&server.cluster)).collect();
    clients.iter_mut().for_each(|client| client.send(&resp("GET big").repeat(GETS)));
    for client in &mut clients {
        assert_eq!(client.line(), format!("${MIB}"));
    }
    // A blocked write on the blocking driver, which serves the first connections in any mode, also
    // holds a buffer: a large one until a quarter of the budget is in use, and then 16 KiB.
    let buffers_bytes = BUDGET_BYTES / 4 + clients.len() * 16 * 1024;
    let used_bytes = server.info("client_memory_used");
    assert!((MIB..2 * MIB + buffers_bytes).contains(&used_bytes), "{used_bytes} bytes");
    server.assert_bounded();
    let rest = (GETS * (MIB + 2) + (GETS - 1) * format!("${MIB}\r\n").len()) as u64;
    let received = io::copy(&mut (&mut clients[0].stream).take(rest), &mut io::sink());
    assert_eq!(received.expect("read the replies"), rest);
    assert_eq!(clients[0].call("PING"), "+PONG");
}

/// S85
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn idle_connections_keep_nothing_of_a_large_request() {
    let mut server = Server::start();
    let mut clients: Vec<Connection> = (0..80).map(|_| open(&server.cluster)).collect();
    let request = resp(&format!("ECHO {}", "v".repeat(MIB)));
    for client in &mut clients {
        client.send(&request);
        assert_eq!(client.reply()[0].len(), 1 + MIB);
    }
    server.wait_until("client_memory_used", |bytes| bytes == 0);
    assert_eq!(server.info("client_memory_limit"), BUDGET_BYTES);
    assert_eq!(server.info("evicted_clients"), 0);
    server.assert_bounded();
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn clients_that_together_send_more_than_the_budget_all_succeed() {
    let request = large_request();
    let transaction = large_transaction() + &resp("DISCARD");
    let mut server = Server::start();
    server.serves(32, |mut client| {
        client.send(&request);
        assert!(!client.reply()[0].starts_with('-'));
        client.send(&transaction);
        (0..12).for_each(|_| assert!(client.line().starts_with('+')));
    });
    server.assert_bounded();
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn clients_that_together_read_more_than_the_budget_all_succeed() {
    let mut server = Server::start();
    server.set("big", MIB);
    server.serves(32, |mut client| {
        client.send(&resp("GETRANGE big 70001 -1").repeat(4));
        (0..4).for_each(|_| assert_eq!(client.reply()[0].len(), MIB - 70_000));
    });
    server.assert_bounded();
}
