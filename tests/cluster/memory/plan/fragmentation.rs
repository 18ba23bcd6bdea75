//! Each round stores longer values than the last and deletes most of them. Unless the survivors are
//! moved, they keep the pages of all rounds resident.

use super::MIB;
use super::client::{Outcome, Request, request, request_with};
use super::reports::{pools, wait_until_idle};
use super::servers::{Servers, client_threads};
use crate::support::{Connection, Driver, build_library};

const DATA_BYTES: usize = 24_000_000;
const SURVIVOR_INTERVAL: usize = 20;

fn assert_survives_drift(set: &str, delete: &str, get: &str) {
    let servers = Servers::start(1, 128, &[]);
    let send = |requests: Vec<Request>| {
        for batch in requests.chunks(200) {
            assert_eq!(servers.pipeline(1, batch.to_vec()), Outcome::Done);
        }
    };
    let mut value_bytes = 1000;
    let mut kept_bytes = 0;
    for round in 0..10 {
        let count = (DATA_BYTES - kept_bytes) / (value_bytes + 100);
        let write =
            |at: usize| request_with(&format!("{set} {round}:{at}"), [vec![b'v'; value_bytes]]);
        send((0..count).map(write).collect());
        let deleted = (0..count).filter(|at| at % SURVIVOR_INTERVAL > 0);
        send(deleted.map(|at| request(&format!("{delete} {round}:{at}"))).collect());
        kept_bytes += count / SURVIVOR_INTERVAL * (value_bytes + 100);
        value_bytes = value_bytes * 135 / 100;
    }
    servers.call(1, "MEMORY PURGE");
    let is_compact = || servers.info(1, "used_memory_rss") < servers.cap_bytes * 3 / 4;
    servers.wait_for("memory is returned", || is_compact().then_some(()));
    assert_eq!(servers.call(1, &format!("{get} 0:0")).text(), "v".repeat(1000));
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn strings_of_drifting_sizes_fit() {
    assert_survives_drift("SET", "DEL", "GET");
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn hash_values_of_drifting_sizes_fit() {
    assert_survives_drift("HSET hash", "HDEL hash", "HGET hash");
}

/// Other threads free these requests, but the pages belong to the threads that have parsed them.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_pass_frees_the_empty_pages_of_idle_threads() {
    const THREADS: usize = 8;
    let threads = client_threads(THREADS);
    let sections = Vec::from_iter(threads.as_deref().map(|it| ("tuning", it)));
    let servers = Servers::start(1, 256, &sections);
    let uncounted_bytes = || pools(&servers)["process"].used_bytes;
    let _idle = Driver::Polling.select(&servers.cluster);
    let mut clients = Vec::from_iter((0..THREADS).map(|_| servers.connect(1)));
    let bytes_max = uncounted_bytes() + THREADS * 2 * MIB;
    let set = |step: usize| request_with("SET key", [vec![b'v'; step * step * 100]]);
    for client in &mut clients {
        let outcomes = servers.answered(1, client.pipeline((0..64).map(set), 64));
        assert_eq!(outcomes, vec![Outcome::Done; 64]);
    }
    wait_until_idle(&servers);
    servers.call(1, "MEMORY PURGE");
    servers.wait_for("the pages are returned", || (uncounted_bytes() < bytes_max).then_some(()));
}

/// The script's entries are too short to cause a snapshot, so a start applies all of them again.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_start_defragments_while_it_applies_the_journal() {
    let servers = Servers::start(1, 64, &[]);
    let run = |script: String| {
        let request = request_with("EVAL", [script.into(), "0".into()]);
        assert_eq!(servers.pipeline(1, vec![request]), Outcome::Done);
    };
    let mut bytes = 1000;
    for round in 0..12 {
        let count = 8_000_000 / bytes;
        for first in (0..count).step_by(20) {
            let set = format!("redis.call('SET', '{round}:' .. i, string.rep('v', {bytes}))");
            run(format!("for i = {first}, {first} + 19 do {set} end"));
        }
        if round == 0 {
            servers.call(1, "SAVE"); // the next snapshot is due when the log is as large
        }
        let delete = format!("redis.call('DEL', '{round}:' .. i)");
        run(format!("for i = 0, {count} do if i % 20 > 0 then {delete} end end"));
        bytes = bytes * 13 / 10;
    }
    // These push the script's entries out of memory.
    (0..25).for_each(|_| drop(servers.call(1, &format!("SET other {}", "x".repeat(100_000)))));
    let compacted = servers.cluster.data(1).join("compacted.json");
    servers.wait_for("the log is compacted", || compacted.exists().then_some(()));
    servers.assert_survive_a_restart();
}

/// Once the file `$LEAK` exists, this fills the process to 116 MiB with pages that nothing frees.
const LEAK: &str = r#"
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <unistd.h>

static void *leak(void *unused) {
    for (long resident, of_files;; usleep(10000)) {
        FILE *file = fopen("/proc/self/statm", "r");
        fscanf(file, "%*d %ld %ld", &resident, &of_files);
        fclose(file);
        if (access(getenv("LEAK"), F_OK) == 0 && (resident - of_files) * getpagesize() < 116 << 20)
            mmap(0, 1 << 20, PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_POPULATE, -1, 0);
    }
}

__attribute__((constructor)) static void start(void) {
    pthread_t thread;
    pthread_create(&thread, 0, leak, 0);
}
"#;

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_follower_that_is_out_of_memory_stops_growth_through_the_other_servers() {
    let servers = Servers::start(3, 128, &[]);
    let full = servers.cluster.follower();
    let directory = servers.cluster.path();
    let library = build_library(directory, LEAK);
    let trigger = directory.join("leak");
    servers.kill(full);
    servers.serve_after(full, &format!("export LD_PRELOAD={library:?} LEAK={trigger:?}"));
    servers.cluster.wait_until_settled();
    std::fs::write(trigger, "").expect("a writable directory");
    let grow = format!("APPEND k {}", "v".repeat(1000));
    for other in (1..=3).filter(|id| *id != full) {
        let mut client = Connection::open(&servers.cluster.address(other));
        servers.wait_for("a refusal", || client.call(&grow).starts_with("-NOSPACE").then_some(()));
    }
    servers.kill(full);
    servers.call(servers.leader(), &grow);
}
