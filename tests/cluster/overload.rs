//! More load than the machine can take: clients that never wait for replies, and thousands of idle
//! ones. These tests are slow and need the machine to themselves: `cargo test --test cluster --
//! --ignored overload::`.

use std::collections::BTreeMap;
use std::io::{BufRead, Write};
use std::net::Shutdown;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use rustix::process::{Resource, getrlimit};

use crate::support::{Cluster, Connection, REPLY_TIMEOUT, StopOnDrop};

/// Three servers with long election and request timeouts. An election then means that heartbeats
/// were starved for seconds, not that the machine stalled briefly.
fn start(limits: &str) -> Cluster {
    let cluster = prepare(limits);
    cluster.start_all();
    cluster
}

fn prepare(limits: &str) -> Cluster {
    let cluster = Cluster::prepare(3);
    cluster.set("raft", "election_ms = [2000, 3000]");
    cluster.limit(&format!("request_deadline_ms = 12000\n{limits}"));
    cluster
}

fn term(cluster: &Cluster) -> u64 {
    cluster.status(cluster.leader()).expect("the leader's status").term
}

/// Runs one overload test at a time, so that its servers do not starve those of another.
fn exclusive() -> MutexGuard<'static, ()> {
    static LOCK: Mutex<()> = Mutex::new(());
    LOCK.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Sends SETs as fast as the server reads them until `stop` is set. Returns the number of replies
/// by their first word.
fn flood(address: &str, value_bytes: usize, stop: &AtomicBool) -> BTreeMap<String, usize> {
    const AT_ONCE: usize = 64;
    let mut client = Connection::open(address);
    let mut socket = client.clone_stream();
    let value = "v".repeat(value_bytes);
    let lines: String = (0..AT_ONCE).map(|key| format!("SET flood{key} {value}\n")).collect();
    thread::scope(|scope| {
        let sent = scope.spawn(move || {
            let mut sent = 0;
            while !stop.load(Ordering::Relaxed) && socket.write_all(lines.as_bytes()).is_ok() {
                sent += AT_ONCE;
            }
            let _maybe_closed = socket.half_close();
            sent
        });
        let mut replies = BTreeMap::new();
        let mut reply = String::new();
        let mut answered = 0;
        let mut stopped_at = None;
        while client.stream.read_line(&mut reply).is_ok_and(|bytes| bytes > 0) {
            let word = reply.split_whitespace().next().unwrap_or_default();
            *replies.entry(word.to_owned()).or_default() += 1;
            answered += 1;
            reply.clear();
            // The server bounds the requests in flight, so their replies must arrive in time.
            let is_over = stop.load(Ordering::Relaxed);
            if is_over && stopped_at.get_or_insert_with(Instant::now).elapsed() > REPLY_TIMEOUT {
                break;
            }
        }
        let _maybe_closed = client.socket().shutdown(Shutdown::Both);
        let unanswered = sent.join().expect("join the sender") - answered;
        if unanswered > 0 {
            replies.insert("(none)".to_owned(), unanswered);
        }
        replies
    })
}

/// Asserts that each request was done or refused, and that some were done.
fn check(replies: &BTreeMap<String, usize>) {
    let is_fine = |word: &String| ["+OK", "-TRYAGAIN", "-NOLEADER"].contains(&word.as_str());
    assert!(replies.contains_key("+OK") && replies.keys().all(is_fine), "{replies:?}");
}

/// Runs eight clients that each send one write at a time. Returns the sorted latencies.
fn closed_loop_clients(address: &str, during: Duration) -> Vec<Duration> {
    let write = |number: usize| {
        let mut client = Connection::open(address);
        let started = Instant::now();
        let mut latencies = Vec::new();
        while started.elapsed() < during {
            let sent = Instant::now();
            assert_eq!(client.call(&format!("SET modest{number} x")), "+OK");
            latencies.push(sent.elapsed());
        }
        latencies
    };
    let mut latencies: Vec<Duration> = thread::scope(|scope| {
        let clients: Vec<_> = (0..8).map(|number| scope.spawn(move || write(number))).collect();
        clients
            .into_iter()
            .flat_map(|client| client.join().expect("join the client thread"))
            .collect()
    });
    latencies.sort_unstable();
    latencies
}

/// Watches a flooded server for `during`. Returns the most log that it has kept in memory, in KiB.
fn peak_log_kib(server: &mut Connection, during: Duration) -> usize {
    /// Three of the flood's SETs are merged into one entry.
    const ENTRY_KIB: usize = 12;
    let started = Instant::now();
    let mut entries_max = 0;
    while started.elapsed() < during {
        let info = server.request("INFO raft");
        let index = |name: &str| -> usize {
            let value = info.iter().find_map(|line| line.strip_prefix(name)?.parse().ok());
            value.unwrap_or_else(|| panic!("no {name} in {info:?}"))
        };
        let entries = index("+raft_last_index:").saturating_sub(index("+raft_first_index:"));
        entries_max = entries_max.max(entries);
        thread::sleep(Duration::from_millis(20));
    }
    entries_max * ENTRY_KIB
}

/// S87: 64 clients flood the leader. There is no election, each request is done or refused, and no
/// server's memory grows over time. The leader retains the log for a lagging follower, so it may
/// grow by as much as that log was seen to grow, within a fixed bound.
#[test]
#[ignore = "slow: needs the whole machine"]
fn memory_stays_bounded_under_overload() {
    let _exclusive = exclusive();
    let cluster = prepare("");
    cluster.set("storage", "snapshot_bytes = 16777216\nlog_tail_bytes = 4194304");
    cluster.start_all();
    let leader = cluster.leader();
    let before = term(&cluster);
    let address = cluster.address(leader);
    let peaks = || [1, 2, 3].map(|id| cluster.peak_memory_kib(id));
    let stop = AtomicBool::new(false);
    let mut observer = Connection::open(&address);
    let (halfway, log_growth_kib, replies) = thread::scope(|scope| {
        let clients: Vec<_> =
            (0..64).map(|_| scope.spawn(|| flood(&address, 4096, &stop))).collect();
        let _stop_on_panic = StopOnDrop(&stop);
        let early_log_kib = peak_log_kib(&mut observer, Duration::from_secs(15));
        let halfway = peaks();
        let late_log_kib = peak_log_kib(&mut observer, Duration::from_secs(15));
        stop.store(true, Ordering::Relaxed);
        let mut all = BTreeMap::new();
        for (word, times) in
            clients.into_iter().flat_map(|it| it.join().expect("join the client thread"))
        {
            *all.entry(word).or_default() += times;
        }
        (halfway, late_log_kib.saturating_sub(early_log_kib), all)
    });
    println!("{replies:?}; KiB: {halfway:?}, then {:?}; log: +{log_growth_kib}", peaks());
    check(&replies);
    for (id, (half, whole)) in (1..).zip(halfway.into_iter().zip(peaks())) {
        let limit = half + 100 * 1024;
        let limit = if id == leader { (limit + log_growth_kib).min(512 * 1024) } else { limit };
        assert!(whole < limit, "server {id}: {half} KiB, and {whole} later");
    }
    assert_eq!(term(&cluster), before, "no election");
}

/// S90: clients that send one request at a time are served while another floods the server.
#[test]
#[ignore = "speed: limits the latency"]
fn a_greedy_client_starves_nobody() {
    let _exclusive = exclusive();
    let cluster = start("");
    let before = term(&cluster);
    let address = cluster.address(cluster.leader());
    let stop = AtomicBool::new(false);
    let (latencies, greedy) = thread::scope(|scope| {
        let greedy = scope.spawn(|| flood(&address, 256, &stop));
        let latencies = closed_loop_clients(&address, Duration::from_secs(10));
        stop.store(true, Ordering::Relaxed);
        (latencies, greedy.join().expect("join the client thread"))
    });
    check(&greedy);
    let p99 = latencies[latencies.len() * 99 / 100];
    println!(
        "greedy: {greedy:?}; the others: {}, p50 {:?}, p99 {p99:?}",
        latencies.len(),
        latencies[latencies.len() / 2]
    );
    let is_served = cluster.pause_is_below(Duration::from_millis(250), p99, Duration::ZERO);
    is_served.expect("the other clients are served");
    assert_eq!(term(&cluster), before, "no election");
}

/// S85: 4,000 idle clients take little memory and barely slow down the others.
#[test]
#[ignore = "slow: needs the whole machine"]
fn thousands_of_idle_clients_are_cheap() {
    const IDLE: usize = 4000;
    let _exclusive = exclusive();
    let limit = getrlimit(Resource::Nofile).maximum;
    let is_enough = limit.is_none_or(|limit| limit > IDLE as u64 + 200);
    assert!(is_enough, "`ulimit -Hn` is {limit:?}: too few for {IDLE} connections");
    let cluster = start(&format!("connections = {}", IDLE + 100));
    let before = term(&cluster);
    let leader = cluster.leader();
    let address = cluster.address(leader);
    let load = || {
        let rounds = (0..5).map(|_| closed_loop_clients(&address, Duration::from_secs(1)).len());
        let mut writes: Vec<usize> = rounds.collect();
        writes.sort_unstable();
        writes
    };
    let alone = load();
    let memory_kib = cluster.peak_memory_kib(leader);
    let mut idle: Vec<Connection> = (0..IDLE).map(|_| Connection::open(&address)).collect();
    for client in &mut idle {
        assert_eq!(client.call("PING"), "+PONG");
    }
    let beside = load();
    let each_kib = (cluster.peak_memory_kib(leader) - memory_kib) / IDLE;
    println!("writes a second: alone {alone:?}, beside them {beside:?}; {each_kib} KiB for each");
    assert!(each_kib <= 64, "an idle client costs {each_kib} KiB");
    assert!(beside[2] > alone[2] / 2, "{beside:?} writes a second beside them, {alone:?} alone");
    for client in &mut idle {
        assert_eq!(client.call("PING"), "+PONG", "an idle client is still served");
    }
    assert_eq!(term(&cluster), before, "no election");
}
