//! Clients that pipeline: nothing is executed after a refusal, the retry is served, overload makes
//! them wait, and their replies never go back in time.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread;
use std::time::Duration;

use crate::support::{
    Cluster, Connection, Driver, LEADER_TIMEOUT, Protocol, REPLY_TIMEOUT, StopOnDrop, wait_for,
    wide,
};

fn invites_retry(reply: &str) -> bool {
    let codes = ["-NOLEADER", "-CLUSTERDOWN", "-TRYAGAIN", "-SHUTDOWN", "-LOADING"];
    codes.iter().any(|code| reply.starts_with(code))
}

/// One of three servers runs, so requests are refused. The rest of the pipeline arrives when the
/// cluster could execute it.
fn the_rest_of_a_refused_pipeline_is_refused(driver: Driver) {
    let cluster = Cluster::prepare(3);
    cluster.limit("request_deadline_ms = 500");
    (1..=3).for_each(|id| cluster.init(id));
    cluster.serve(1);
    wait_for("the server answers", LEADER_TIMEOUT, || cluster.status(1));
    let _idle =
        (driver == Driver::Polling).then(|| crate::support::open_idle_connections(&cluster, 1));
    let halves = [("INCR n\nINC", "R n\nINCR n\n"), ("GET n\nMULTI\nINCR n\n", "EXEC\nINCR n\n")];
    let mut clients = halves.map(|(first, _)| {
        let mut client = Connection::open(&cluster.address(1));
        client.send(first);
        client
    });
    for client in &mut clients {
        let reply = client.line();
        assert!(reply.starts_with("-NOLEADER"), "{reply}");
    }
    assert_eq!([clients[1].line(), clients[1].line()], ["+OK", "+QUEUED"]);

    (2..=3).for_each(|id| cluster.serve(id));
    assert_eq!(cluster.client(1).retry("GET n"), "_");
    for (client, (_, second)) in clients.iter_mut().zip(halves) {
        client.send(second);
        let replies = [client.line(), client.line()];
        assert!(replies.iter().all(|reply| reply.starts_with("-NOLEADER")), "{replies:?}");
    }
    for client in &mut clients {
        // A busy machine can make the retry miss its short deadline.
        let reply = wait_for("the retry is served", REPLY_TIMEOUT, || {
            Some(client.call("GET n")).filter(|reply| !invites_retry(reply))
        });
        assert_eq!(reply, "_");
    }
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn nothing_after_a_refusal_is_executed_but_the_retry_is() {
    the_rest_of_a_refused_pipeline_is_refused(Driver::Blocking);
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn nothing_after_a_refusal_is_executed_but_the_retry_is_when_polled() {
    the_rest_of_a_refused_pipeline_is_refused(Driver::Polling);
}

#[test]
fn requests_beyond_the_gateway_limit_wait_their_turn() {
    const CLIENTS: usize = 40;
    let cluster = Cluster::prepare(1);
    cluster.limit(
        "key_bytes = 100\nvalue_bytes = 30000\nline_bytes = 40000\nrequest_bytes = 40000\n\
         arguments = 16\ntransaction_commands = 16\ntransaction_bytes = 40000\n\
         gateway_bytes = 200000\nrequest_deadline_ms = 60000",
    );
    cluster.set("teaching", "faults = true");
    cluster.start_all();
    let mut admin = Connection::open(&cluster.address(1));
    assert!(!admin.request("FAULT DISK 60000")[0].starts_with('-'));
    let mut clients: Vec<_> = (0..CLIENTS).map(|_| Connection::open(&cluster.address(1))).collect();
    let pipeline = format!("SET document {}\nINCR n\n", "x".repeat(30_000));
    clients.iter_mut().for_each(|client| client.send(&pipeline));
    wait_for("all requests are pending", REPLY_TIMEOUT, || {
        admin.request("STATUS").contains(&format!("+pending: {}", 2 * CLIENTS)).then_some(())
    });
    assert!(!admin.request("FAULT HEAL")[0].starts_with('-'));
    let mut counts = BTreeSet::new();
    for client in &mut clients {
        assert_eq!(client.line(), "+OK");
        counts.insert(client.read_integer());
    }
    assert_eq!(counts.len(), CLIENTS);
}

/// A request and its reply, which is `None` if the connection broke first. Writes append a unique
/// token to one key and reads return its length, so every reply names a point in the key's history.
#[derive(Debug)]
struct Exchange {
    token: Option<String>,
    reply: Option<String>,
}

/// The pipelines of one connection.
type History = Vec<Vec<Exchange>>;

const TOKEN_BYTES: usize = 8;

/// Progress that all clients share.
#[derive(Default)]
struct Progress {
    stop: AtomicBool,
    tokens: AtomicU64,
    executed: AtomicU64,
    refused: AtomicU64,
}

impl Progress {
    fn wait_for_more(counter: &AtomicU64, count: u64) {
        let wanted = counter.load(Ordering::Relaxed) + count;
        wait_for("the clients get replies", 2 * REPLY_TIMEOUT, || {
            (counter.load(Ordering::Relaxed) >= wanted).then_some(())
        });
    }

    /// Sends pipelines until the connection breaks or the test is over.
    fn converse(&self, mut connection: Connection, protocol: Protocol, seed: u64) -> History {
        let mut history = History::new();
        let mut random = fastrand::Rng::with_seed(seed);
        while !self.stop.load(Ordering::Relaxed) {
            let mut pipeline = Vec::new();
            let mut text = String::new();
            for _ in 0..random.usize(2..12) {
                let token = || format!("{:07},", self.tokens.fetch_add(1, Ordering::Relaxed));
                let token = random.bool().then(token);
                text += &protocol.encode(&match &token {
                    Some(token) => format!("APPEND log {token}"),
                    None if random.bool() => "STRLEN log".to_owned(),
                    None => "GET log STALE".to_owned(),
                });
                pipeline.push(Exchange { token, reply: None });
            }
            let mut is_open = connection.try_send(&text).is_ok();
            for exchange in &mut pipeline {
                let reply = is_open.then(|| connection.try_reply().ok()).flatten();
                exchange.reply = reply.map(|lines| self.count(lines.concat()));
                is_open = exchange.reply.is_some();
            }
            history.push(pipeline);
            if !is_open {
                break;
            }
            thread::sleep(Duration::from_millis(random.u64(..10)));
        }
        history
    }

    /// Counts a reply, and replaces a value by its length.
    fn count(&self, reply: String) -> String {
        if invites_retry(&reply) {
            self.refused.fetch_add(1, Ordering::Relaxed);
        } else if !reply.starts_with('-') {
            self.executed.fetch_add(1, Ordering::Relaxed);
        }
        if reply.starts_with(['+', '_']) { format!(":{}", reply.len() - 1) } else { reply }
    }

    fn run_client(&self, address: &str, protocol: Protocol, seed: u64) -> Vec<History> {
        let mut histories = Vec::new();
        while !self.stop.load(Ordering::Relaxed) {
            if let Ok(connection) = Connection::try_open(address, protocol, REPLY_TIMEOUT) {
                histories.push(self.converse(connection, protocol, seed));
            }
            thread::sleep(Duration::from_millis(20));
        }
        histories
    }
}

/// `lengths` has the length of the key right after each token that it contains.
fn check(history: &History, lengths: &BTreeMap<&str, usize>) {
    let mut seen = 0;
    let mut last_write = 0;
    for pipeline in history {
        let mut is_refused = false;
        for Exchange { token, reply } in pipeline {
            let written = token.as_deref().and_then(|token| lengths.get(token).copied());
            let length: Option<usize> =
                reply.as_deref().and_then(|reply| reply.strip_prefix(':')?.parse().ok());
            is_refused |= reply.as_deref().is_some_and(invites_retry);
            let has_run = written.is_some() || length.is_some();
            assert!(!(is_refused && has_run), "executed after a refusal: {pipeline:#?}");
            if let Some(written) = written {
                assert!(written > last_write.max(seen), "{token:?} is out of order: {pipeline:#?}");
                last_write = written;
            }
            let Some(length) = length else { continue };
            assert!(token.is_none() || written == Some(length), "{token:?} is lost: {pipeline:#?}");
            assert!(length >= seen, "back in time from {seen} to {length}: {pipeline:#?}");
            seen = length;
        }
    }
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn pipelined_histories_hold_across_transfers_kills_and_a_lost_majority() {
    let cluster = Cluster::prepare(3);
    cluster.limit("request_deadline_ms = 500");
    cluster.start_all();
    let progress = Progress::default();
    let addresses = cluster.addresses();
    let histories: Vec<History> = thread::scope(|scope| {
        let stop = StopOnDrop(&progress.stop);
        let start = |number: usize| {
            let progress = &progress;
            let address = &addresses[number % 3];
            let protocol = [Protocol::Line, Protocol::Resp][number % 2];
            scope.spawn(move || progress.run_client(address, protocol, number as u64))
        };
        let clients: Vec<_> = (0..6).map(start).collect();
        let serve = || Progress::wait_for_more(&progress.executed, 300);
        for _ in 0..if wide() { 10 } else { 1 } {
            serve();
            cluster.client(cluster.leader()).request("RAFT TRANSFER");
            serve();
            let first = cluster.leader();
            cluster.kill(first);
            let second = cluster.leader();
            serve();
            cluster.kill(second);
            Progress::wait_for_more(&progress.refused, 20);
            [first, second].into_iter().for_each(|id| cluster.serve(id));
            cluster.leader();
        }
        serve();
        drop(stop);
        clients.into_iter().flat_map(|client| client.join().expect("no panic")).collect()
    });
    let log = cluster.client(cluster.leader()).retry("GET log");
    let tokens: Vec<&str> = log[1..].split_inclusive(',').collect();
    let lengths: BTreeMap<&str, usize> =
        tokens.iter().copied().zip((1..).map(|count| count * TOKEN_BYTES)).collect();
    assert_eq!(lengths.len(), tokens.len(), "no write is executed twice");
    histories.iter().for_each(|history| check(history, &lengths));
}

#[test]
fn a_batch_that_is_sent_and_closed_runs_to_its_end_but_for_its_blocking_pops() {
    let cluster = Cluster::start(1);
    let mut observer = cluster.client(1);
    // Each request is sent twice. The number is the length that it leaves.
    let requests = [
        ("LPOP waiting", 5),
        ("BLPOP waiting 0", 5),
        ("MULTI\nRPOP waiting\nINCR transactions\nEXEC", 3),
        ("MULTI\nBLPOP waiting 0\nINCR transactions\nEXEC", 1),
        ("SET first 1 NX EX 600", 1),
        ("RPOPLPUSH waiting waiting", 1),
        ("EVAL \"return redis.call('HSET', 'door', 'lock', 'none')\" 0", 1),
    ];
    assert_eq!(observer.retry("RPUSH waiting a b c d e f g"), ":7");
    for (round, (request, left)) in (1..).zip(requests) {
        let pushes = "RPUSH jobs job\n".repeat(300);
        let batch = format!("{pushes}{request}\n{pushes}{request}\nGET a\nINCR finished\n");
        let mut client = Connection::open(&cluster.address(1));
        cluster.pause(1); // so that the client has gone before the first reply
        client.send(&batch);
        drop(client);
        cluster.resume(1);
        wait_for(request, REPLY_TIMEOUT, || {
            let replies = ["GET finished", "LLEN waiting"].map(|it| observer.retry(it));
            (replies == [format!("+{round}"), format!(":{left}")]).then_some(())
        });
    }
    let replies =
        ["LLEN jobs", "GET transactions", "EXISTS first door"].map(|it| observer.retry(it));
    assert_eq!(replies, [":4200", "+4", ":2"]);

    // As in Redis, nothing is executed behind a command that blocks.
    let pushes = "RPUSH jobs job\n".repeat(300);
    Connection::open(&cluster.address(1))
        .send(&format!("{pushes}BLPOP nothing 0\nDEL jobs\nGET a\nSET b 1\n"));
    cluster.wait_for_log(1, "at least 2 writes that it had sent were not executed");
    assert_eq!(observer.retry("LLEN jobs"), ":4500");
}
