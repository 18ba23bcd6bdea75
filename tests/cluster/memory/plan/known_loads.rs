//! Ordinary loads that each fill one of a server's pools. One server is enough for most, because
//! all servers apply the same entries.

use std::assert_matches;
use std::thread;
use std::time::{Duration, Instant};

use super::MIB;
use super::client::{Client, Outcome, Request, request, request_with};
use super::dataset::{FILLER_BYTES, collection, set_filler};
use super::round::CONNECTIONS;
use super::servers::Servers;
use crate::support::build_library;

/// Sends the requests in pipelines of `len`. All must succeed.
fn send(servers: &Servers, len: usize, requests: impl IntoIterator<Item = Request>) {
    let mut requests = requests.into_iter().peekable();
    while requests.peek().is_some() {
        assert_eq!(servers.pipeline(1, requests.by_ref().take(len).collect()), Outcome::Done);
    }
}

/// Every result is a recent change, and the entries are too short to cause a snapshot.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_bitmap_can_be_rebuilt_again_and_again_and_replayed() {
    let servers = Servers::start(1, 192, &[]);
    send(&servers, 2, ["SETBIT monday 30000000 1", "SETBIT tuesday 5 1"].map(request));
    send(&servers, 20, vec![request("BITOP OR week monday tuesday"); 100]);
    servers.assert_survive_a_restart();
    assert_eq!(servers.call(1, "BITCOUNT week").number(), 2);
}

/// Every PFADD changes a string of 12 KB.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn many_additions_to_hyperloglogs_fit_beside_other_data() {
    const COUNTERS: usize = 50;
    let servers = Servers::start(1, 256, &[]);
    send(&servers, 20, (0..60_000_000 / FILLER_BYTES).map(set_filler));
    let add = |number: usize, count: usize| {
        let visitors = (0..count).map(|it| format!("{number}:{count}:{it}").into_bytes());
        request_with(&format!("PFADD visitors:{}", number % COUNTERS), visitors)
    };
    send(&servers, 10, (0..COUNTERS).map(|number| add(number, 3000)));
    send(&servers, 500, (0..15_000).map(|number| add(number, 3)));
    let count = servers.call(1, "PFCOUNT visitors:0").number();
    servers.assert_survive_a_restart();
    assert_eq!(servers.call(1, "PFCOUNT visitors:0").number(), count);
}

/// Every SORT replaces a list of 40 MB, which then waits to be freed. Lists pile up only if they
/// are copied faster than they are freed, so a busy machine can hide a failure.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn replaced_results_do_not_pile_up() {
    let servers = Servers::start(1, 512, &[]);
    send(&servers, 10, collection("list", "documents", 400, 100_000));
    send(&servers, 8, vec![request("SORT documents BY nosort STORE selection"); 80]);
    assert_eq!(servers.call(1, "LLEN selection").number(), 400);
}

/// Every DUMP makes copies of a value of 12.5 MB.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn parallel_dumps_are_answered_or_refused() {
    const KEYS: usize = 8;
    let servers = &Servers::start(1, 512, &[]);
    send(servers, 1, (0..KEYS).map(|key| request(&format!("SETBIT day:{key} 100000000 1"))));
    let outcomes: Vec<Outcome> = thread::scope(|scope| {
        let dump = |at: usize| {
            let mut client = servers.connect(1);
            let dump = request(&format!("DUMP day:{}", at % KEYS));
            scope.spawn(move || client.pipeline([dump].into_iter(), 1))
        };
        let clients = Vec::from_iter((0..CONNECTIONS).map(dump)).into_iter();
        clients.flat_map(|it| servers.answered(1, it.join().expect("a client"))).collect()
    });
    assert!(outcomes.contains(&Outcome::Done), "{outcomes:?}");
    assert!(!outcomes.iter().any(|it| matches!(it, Outcome::Invalid(_))), "{outcomes:?}");
    assert_eq!(servers.call(1, "DBSIZE").number(), KEYS);
}

/// The cluster holds each pop until its client has received it.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn unread_pops_stop_before_they_fill_the_server() {
    const JOBS: usize = 300_000;
    let servers = Servers::start(1, 128, &[("redis", "redeliver_pops = true")]);
    send(&servers, 10, collection("list", "jobs", JOBS, 0));
    let jobs = || servers.call(1, "LLEN jobs").number();
    let worker = servers.connect(1).stall((0..JOBS).map(|_| request("LPOP jobs")));
    worker.wait_for_server();
    let mut last_pop = (JOBS, Instant::now());
    servers.wait_for("the pops stop", || {
        let left = jobs();
        if left < last_pop.0 {
            last_pop = (left, Instant::now());
        }
        (last_pop.1.elapsed() > Duration::from_secs(1)).then_some(())
    });
    assert!(last_pop.0 < JOBS, "nothing was popped");
    let reply = servers.answered(1, servers.connect(1).call(&request("SET other 1")));
    assert_matches!(reply.outcome(), Outcome::Done, "another client's write gets {reply:?}");
    drop(worker);
    // The worker's host has received the first few replies.
    servers.wait_for("the jobs return", || (jobs() > JOBS / 6 * 5).then_some(()));
    let peak_kib = servers.cluster.peak_memory_kib(1);
    assert!(peak_kib * 1024 <= servers.cap_bytes, "a peak of {peak_kib} KiB");
}

/// Delays each sync of a snapshot file, and says so in the server's log.
const SLOW_SNAPSHOTS: &str = r#"
#include <stdio.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

int fdatasync(int descriptor) {
    char link[64], path[4096] = "";
    snprintf(link, sizeof link, "/proc/self/fd/%d", descriptor);
    if (readlink(link, path, sizeof path - 1) > 0 && strstr(path, "/snapshots/")) {
        fputs("delaying a snapshot\n", stderr);
        usleep(20000);
    }
    return syscall(SYS_fdatasync, descriptor);
}
"#;

/// A snapshot keeps the old version of every value that is overwritten while it is written, and
/// the log cannot be compacted meanwhile.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_full_store_can_be_overwritten_while_snapshots_are_slow() {
    let servers = Servers::start(1, 128, &[]);
    let library = build_library(servers.cluster.path(), SLOW_SNAPSHOTS);
    servers.kill(1);
    servers.serve_after(1, &format!("export LD_PRELOAD='{}'", library.display()));
    servers.leader();
    let keys = servers.info(1, "maxmemory") / 100 * 88 / FILLER_BYTES;
    for _ in 0..5 {
        for part in Vec::from_iter(0..keys).chunks(20) {
            servers.wait_for("the writes are accepted", || {
                let requests = part.iter().copied().map(set_filler).collect();
                (servers.pipeline(1, requests) == Outcome::Done).then_some(())
            });
        }
        servers.call(1, "RAFT SNAPSHOT");
    }
    servers.cluster.wait_for_log(1, "delaying a snapshot");
    servers.assert_survive_a_restart();
    assert_eq!(servers.call(1, "DBSIZE").number(), keys);
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_slow_snapshot_slows_the_writes_without_stopping_them() {
    let servers = Servers::start(1, 256, &[("limits", "entry_memory_bytes = '96MiB'")]);
    let keys = servers.info(1, "maxmemory") / 100 * 88 / FILLER_BYTES;
    send(&servers, 1, (0..keys).map(set_filler));
    let library = build_library(servers.cluster.path(), SLOW_SNAPSHOTS);
    servers.kill(1);
    servers.serve_after(1, &format!("export LD_PRELOAD='{}'", library.display()));
    let written = servers.cluster.status(servers.leader()).expect("it runs").commit;
    servers.call(1, "DBSIZE");
    servers.call(1, "RAFT SNAPSHOT");
    let mut writes = (0..keys).cycle().map(set_filler);
    servers.wait_for("the snapshot is saved", || {
        send(&servers, 1, writes.by_ref().take(50));
        servers.cluster.status(1).filter(|it| it.snapshot >= written)
    });
    let log = servers.cluster.log_text(1);
    assert!(log.contains("delaying a snapshot") && !log.contains("waited for the pool snapshots"));
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn clients_that_do_not_read_large_replies_leave_memory_for_others() {
    let servers = Servers::start(1, 128, &[]);
    send(&servers, 1, [request_with("SET text", [vec![b't'; 8 * MIB]])]);
    send(&servers, 10, collection("list", "list", 256, 32 << 10));
    send(&servers, 10, collection("hash", "hash", 100_000, 0));
    let reads = ["GETRANGE text 600000 -1", "LRANGE list 0 -1", "HGETALL hash", "DUMP list"];
    let stall = |at: usize| servers.connect(1).stall(vec![request(reads[at % 4]); 8].into_iter());
    let clients: Vec<_> = (0..CONNECTIONS).map(stall).collect();
    clients.iter().for_each(|client| client.wait_for_server());
    servers.call(1, "SET other 1");
    drop(clients);
    assert_eq!(servers.call(1, "GET text").bytes().len(), 8 * MIB);
}

/// One short value in 16 stays, so the allocator cannot return the pages of the others.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn unread_replies_fit_beside_a_fragmented_heap() {
    let servers = Servers::start(1, 128, &[]);
    send(&servers, 10, collection("stream", "stream", 64, 32 << 10));
    let set = |key: usize| request_with(&format!("SET {key}"), [vec![b'x'; 2000]]);
    send(&servers, 100, (0..18_000).map(set));
    let deleted = (0..18_000).filter(|key| key % 16 != 0);
    send(&servers, 500, deleted.map(|key| request(&format!("DEL {key}"))));
    send(&servers, 10, (0..350).map(set_filler));

    let transaction = [&["MULTI"][..], &["XRANGE stream - +"; 4], &["EXEC"]].concat();
    let stall = |_| servers.connect(1).stall(transaction.repeat(4).into_iter().map(request));
    let _clients: Vec<_> = (0..4).map(stall).collect();
    let has_evicted = || servers.cluster.log_text(1).contains("evicting client").then_some(());
    servers.wait_for("an eviction", has_evicted);
    servers.call(1, "SET other 1");
}

/// The follower finds the scripts in its socket, and then gets a snapshot. It has no memory for
/// two states and an entry.
#[test]
#[ignore = "slow: keeps three servers busy"]
fn a_follower_finishes_its_entries_before_it_loads_a_snapshot() {
    let servers = Servers::start(3, 128, &[]);
    let leader = servers.leader();
    let follower = servers.leader() % 3 + 1;
    let fill = || (0..380).for_each(|key| drop(servers.pipeline(leader, vec![set_filler(key)])));
    fill();
    servers.call(follower, "DBSIZE");
    servers.pause(follower);
    let script = |number: usize| {
        let text = format!("for i = 1, 1e8 do end redis.log(redis.LOG_WARNING, 'done {number}')");
        request_with("EVAL", [text.into(), "0".into()])
    };
    (0..12).for_each(|it| assert_eq!(servers.pipeline(leader, vec![script(it)]), Outcome::Done));
    (0..3).for_each(|_| fill());

    let installed = || servers.cluster.log_text(follower).matches("installed snapshot=").count();
    let installed_before = installed();
    servers.bring_back(follower);
    servers.wait_for("a snapshot is installed", || (installed() > installed_before).then_some(()));
    assert!(servers.cluster.log_text(follower).contains("done 11"), "it still runs the scripts");
}

/// A server of 128 MiB whose store is nearly full.
fn nearly_full(cap_mib: usize) -> Servers {
    let servers = Servers::start(1, cap_mib, &[]);
    send(&servers, 20, (0..servers.info(1, "maxmemory") / 100 * 88 / FILLER_BYTES).map(set_filler));
    servers
}

/// Such a request is copied several times on its way into the store.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn the_largest_requests_are_answered_or_refused_beside_a_full_store() {
    let servers = nearly_full(128);
    let overwrite = |count| {
        let pairs = (0..count).flat_map(|number| set_filler(number).into_iter().skip(1));
        request_with("MSET", pairs)
    };
    let absent_keys = request_with("MGET", (0..1_000_000).map(|it| it.to_string().into_bytes()));
    for request in [overwrite(24 * MIB / FILLER_BYTES), absent_keys] {
        let outcome = servers.pipeline(1, vec![request]);
        assert!(!matches!(outcome, Outcome::Invalid(_)), "{outcome:?}");
    }
    servers.wait_for("a request that fits is accepted", || {
        (servers.pipeline(1, vec![overwrite(6 * MIB / FILLER_BYTES)]) == Outcome::Done)
            .then_some(())
    });
    servers.assert_survive_a_restart();
}

/// Each write causes a snapshot, which copies the value while the next write arrives.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn writers_of_the_longest_value_take_turns_with_the_snapshots() {
    let servers = &Servers::start(1, 128, &[]);
    let set = || request_with("SET long", [vec![b'v'; 15 * MIB]]);
    send(servers, 1, [set()]);
    send(servers, 20, (0..20 * MIB / FILLER_BYTES).map(set_filler));
    // The first scrub begins after five seconds, and reads these values too.
    let start = Instant::now();
    while start.elapsed() < Duration::from_secs(8) {
        thread::scope(|scope| {
            for mut client in (0..4).map(|_| servers.connect(1)) {
                // A refusal before the request has arrived in full closes the connection.
                scope.spawn(move || drop(client.pipeline(vec![set(); 2].into_iter(), 1)));
            }
        });
    }
    servers.assert_survive_a_restart();
    assert_eq!(servers.call(1, "STRLEN long").number(), 15 * MIB);
}

#[test]
#[ignore = "slow: takes most descriptors of the process"]
fn idle_connections_are_refused_before_they_fill_the_server() {
    const ATTEMPTS: usize = 9000;
    // With 128 MiB, about this many fit beside the memory for an entry.
    let servers = nearly_full(96);
    let mut first = servers.connect(1);
    let is_served = |client: &mut Client| {
        client.call(&request("PING")).is_ok_and(|reply| reply.outcome() == Outcome::Done)
    };
    let connect = |_| Some(servers.connect(1)).and_then(|mut it| is_served(&mut it).then_some(it));
    let clients: Vec<Client> = (0..ATTEMPTS).map_while(connect).collect();
    assert!((1000..ATTEMPTS).contains(&clients.len()), "{} were served", clients.len());
    assert!(is_served(&mut first));
}
