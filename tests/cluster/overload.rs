//! More load than the machine can take: clients that send without waiting for answers, one that
//! takes all it can get, thousands that say nothing. Only the wide suite has the time.

use std::collections::BTreeMap;
use std::io::{BufRead, Write};
use std::net::Shutdown;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use crate::support::typist::{REPLY_WITHIN, Typist};
use crate::support::{Cluster, wide};

/// Three servers with long timeouts for elections and requests: an election means that heartbeats
/// were not sent or not heard for seconds, and not that this machine or its disk stood still for a
/// moment.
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
    cluster.status(cluster.leader()).expect("the leader answers").term
}

/// One overload at a time: the servers of one test are not to starve those of another. `None` if
/// the wide suite was not asked for.
fn their_turn() -> Option<MutexGuard<'static, ()>> {
    static TURN: Mutex<()> = Mutex::new(());
    if !wide() {
        println!("belongs to the wide suite: RAFT_TEST_WIDE=1");
    }
    wide().then(|| TURN.lock().unwrap_or_else(PoisonError::into_inner))
}

/// Sends SETs as fast as the server reads them, without waiting for answers, until `stop` is set.
/// Returns how often it got each kind of answer, by its first word.
fn flood(address: &str, value_bytes: usize, stop: &AtomicBool) -> BTreeMap<String, usize> {
    const AT_ONCE: usize = 64;
    let mut client = Typist::at(address);
    let mut socket = client.0.get_ref().try_clone().expect("a socket can be shared");
    let value = "v".repeat(value_bytes);
    let lines: String = (0..AT_ONCE).map(|key| format!("SET flood{key} {value}\n")).collect();
    thread::scope(|scope| {
        let sent = scope.spawn(move || {
            let mut sent = 0;
            while !stop.load(Ordering::Relaxed) && socket.write_all(lines.as_bytes()).is_ok() {
                sent += AT_ONCE;
            }
            let _cut_off = socket.shutdown(Shutdown::Write);
            sent
        });
        let mut answers = BTreeMap::new();
        let (mut reply, mut answered, mut told_at) = (String::new(), 0, None);
        while client.0.read_line(&mut reply).is_ok_and(|bytes| bytes > 0) {
            let word = reply.split_whitespace().next().unwrap_or_default();
            *answers.entry(word.to_owned()).or_default() += 1;
            answered += 1;
            reply.clear();
            // The number of unanswered requests is bounded, and so is the time until their answers.
            let is_over = stop.load(Ordering::Relaxed);
            if is_over && told_at.get_or_insert_with(Instant::now).elapsed() > REPLY_WITHIN {
                break;
            }
        }
        let _ended = client.0.get_ref().shutdown(Shutdown::Both);
        let unanswered = sent.join().expect("it only sends") - answered;
        if unanswered > 0 {
            answers.insert("(none)".to_owned(), unanswered);
        }
        answers
    })
}

/// Each request was done or refused, and some were done.
fn check(answers: &BTreeMap<String, usize>) {
    let is_fine = |word: &String| ["+OK", "-TRYAGAIN", "-NOLEADER"].contains(&word.as_str());
    assert!(answers.contains_key("+OK") && answers.keys().all(is_fine), "{answers:?}");
}

/// Eight clients write for so long, each one request at a time. Returns how long each write took,
/// the shortest first.
fn modest_clients(address: &str, during: Duration) -> Vec<Duration> {
    let write = |number: usize| {
        let (mut client, begun) = (Typist::at(address), Instant::now());
        let mut took = Vec::new();
        while begun.elapsed() < during {
            let asked = Instant::now();
            assert_eq!(client.one(&format!("SET modest{number} x")), "+OK");
            took.push(asked.elapsed());
        }
        took
    };
    let mut took: Vec<Duration> = thread::scope(|scope| {
        let clients: Vec<_> = (0..8).map(|number| scope.spawn(move || write(number))).collect();
        clients.into_iter().flat_map(|client| client.join().expect("it was served")).collect()
    });
    took.sort_unstable();
    took
}

/// S87: 64 clients send without a pause, far more than the machine can do. There is no election,
/// each request is done or refused, and memory does not grow with time. That of the leader does
/// while a follower lags, and shrinks again: it keeps the log that the follower lacks (more than
/// 100 MiB were seen). So the leader's has a fixed bound, and logs are short.
#[test]
fn a_load_above_capacity_fills_nothing() {
    let Some(_turn) = their_turn() else { return };
    let cluster = prepare("");
    cluster.set("storage", "snapshot_bytes = 16777216\nlog_tail_bytes = 4194304");
    cluster.start_all();
    let leader = cluster.leader();
    let (before, address) = (term(&cluster), cluster.address(leader));
    let peaks = || [1, 2, 3].map(|id| cluster.peak_memory_kib(id));
    let stop = AtomicBool::new(false);
    let (halfway, answers) = thread::scope(|scope| {
        let clients: Vec<_> =
            (0..64).map(|_| scope.spawn(|| flood(&address, 4096, &stop))).collect();
        thread::sleep(Duration::from_secs(15));
        let halfway = peaks();
        thread::sleep(Duration::from_secs(15));
        stop.store(true, Ordering::Relaxed);
        let mut all = BTreeMap::new();
        for (word, times) in clients.into_iter().flat_map(|it| it.join().expect("it counts")) {
            *all.entry(word).or_default() += times;
        }
        (halfway, all)
    });
    println!("{answers:?}; KiB: {halfway:?}, then {:?}", peaks());
    check(&answers);
    for (id, (half, whole)) in (1..).zip(halfway.into_iter().zip(peaks())) {
        let most = if id == leader { 512 * 1024 } else { half + 100 * 1024 };
        assert!(whole < most, "server {id}: {half} KiB, and {whole} later");
    }
    assert_eq!(term(&cluster), before, "nobody gave up the leader");
}

/// S90: one client sends as fast as the server reads. Clients that send one request at a time are
/// answered in between.
#[test]
fn a_greedy_client_starves_nobody() {
    let Some(_turn) = their_turn() else { return };
    let cluster = start("");
    let (before, address) = (term(&cluster), cluster.address(cluster.leader()));
    let stop = AtomicBool::new(false);
    let (took, greedy) = thread::scope(|scope| {
        let greedy = scope.spawn(|| flood(&address, 256, &stop));
        let took = modest_clients(&address, Duration::from_secs(10));
        stop.store(true, Ordering::Relaxed);
        (took, greedy.join().expect("it counts"))
    });
    check(&greedy);
    let p99 = took[took.len() * 99 / 100];
    println!(
        "greedy: {greedy:?}; the others: {}, p50 {:?}, p99 {p99:?}",
        took.len(),
        took[took.len() / 2]
    );
    let is_served = cluster.pause_is_below(Duration::from_millis(250), p99, Duration::ZERO);
    is_served.expect("in between");
    assert_eq!(term(&cluster), before, "nobody gave up the leader");
}

/// S85: 4,000 idle clients cost a few KiB each, and hardly slow down the others.
#[test]
fn thousands_of_idle_clients_cost_next_to_nothing() {
    const IDLE: usize = 4000;
    let Some(_turn) = their_turn() else { return };
    let most = getrlimit(Resource::Nofile).maximum;
    let is_enough = most.is_none_or(|most| most > IDLE as u64 + 200);
    assert!(is_enough, "`ulimit -Hn` says {most:?}: too few for {IDLE} connections");
    setrlimit(Resource::Nofile, Rlimit { current: most, maximum: most }).expect("what we may have");
    let cluster = start(&format!("connections = {}", IDLE + 100));
    let (before, leader) = (term(&cluster), cluster.leader());
    let address = cluster.address(leader);
    let load = || {
        let rounds = (0..5).map(|_| modest_clients(&address, Duration::from_secs(1)).len());
        let mut writes: Vec<usize> = rounds.collect();
        writes.sort_unstable();
        writes
    };
    let alone = load();
    let memory_kib = cluster.peak_memory_kib(leader);
    let mut idle: Vec<Typist> = (0..IDLE).map(|_| Typist::at(&address)).collect();
    for client in &mut idle {
        assert_eq!(client.one("PING"), "+PONG");
    }
    let beside = load();
    let each_kib = (cluster.peak_memory_kib(leader) - memory_kib) / IDLE;
    println!("writes a second: alone {alone:?}, beside them {beside:?}; {each_kib} KiB for each");
    assert!(each_kib <= 64, "an idle client costs {each_kib} KiB");
    assert!(beside[2] > alone[2] / 2, "{beside:?} writes a second beside them, {alone:?} alone");
    for client in &mut idle {
        assert_eq!(client.one("PING"), "+PONG", "it is still served");
    }
    assert_eq!(term(&cluster), before, "nobody gave up the leader");
}
