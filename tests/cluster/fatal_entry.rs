//! The way past an entry that kills every server. These tests need Linux, where `ulimit -d` limits
//! all the memory that a process allocates.

use std::time::{Duration, Instant};
use std::{fs, thread};

use rustix::process::Signal;
use serde_json::Value;

use crate::support::{Cluster, Connection, finish, text, tool, wait_for};

const CAP: &str = "ulimit -c 0 -d 160000";

/// It writes a key, and then takes more memory than the cap, but less than the budget.
const FATAL: &str = "EVAL \"redis.call('SET', 'k', 'fatal') local t = {string.rep('x', 2^23)} \
                     for i = 2, 24 do t[i] = t[1] .. i end\" 0\n";

const TIMEOUT: Duration = Duration::from_secs(120);

/// Runs `raft-server` on a server's data directory, and returns its exit code and its output.
fn run(cluster: &Cluster, verb: &[&str], id: usize, arguments: &[&str]) -> (Option<i32>, String) {
    let output = finish(tool(verb).arg(cluster.data(id)).args(arguments));
    (output.status.code(), text(&output))
}

fn assert_skip(cluster: &Cluster, id: usize, arguments: &[&str], code: i32, words: &str) {
    let (found, output) = run(cluster, &["skip-entry"], id, arguments);
    assert!(found == Some(code) && output.contains(words), "{found:?}: {output}");
}

fn assert_value(cluster: &Cluster, ids: &[usize], expected: &str) {
    cluster.leader();
    for &id in ids {
        assert_eq!(cluster.client(id).retry("GET k"), expected, "server {id}");
    }
}

/// A key's version is the index of the entry that wrote it.
fn index_of_last_write(client: &mut Connection) -> u64 {
    let reply = client.request("GETV k");
    reply.iter().find_map(|it| it.strip_prefix(':')?.parse().ok()).expect("the key's version")
}

/// The entry that a server has named at a start.
fn named_entry(cluster: &Cluster, id: usize) -> Option<String> {
    let log = cluster.log_text(id);
    let (before, _) = log.rsplit_once(". If that happens at every start")?;
    Some(before.rsplit_once("entry=")?.1.to_owned())
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn servers_that_die_at_every_start_name_the_entry_and_get_past_it() {
    let cluster = Cluster::prepare(3);
    cluster.limit("entry_memory_bytes = '1GiB'\nentry_time_ms = 60000");
    (1..=3).for_each(|id| cluster.init(id));
    (1..=3).for_each(|id| cluster.serve_after(id, CAP));
    cluster.wait_until_settled();
    assert_eq!(cluster.client(1).retry("SET k before"), "+OK");
    cluster.kill(3);
    let mut client = Connection::open(&cluster.address(cluster.leader()));
    client.send(FATAL);

    let (first, entry) = wait_for("a server names the entry", TIMEOUT, || {
        let named = [1, 2].into_iter().find_map(|id| Some((id, named_entry(&cluster, id)?)));
        for id in [1, 2].into_iter().filter(|id| cluster.exited(*id).is_some()) {
            cluster.serve_after(id, CAP);
        }
        named
    });
    (1..=2).for_each(|id| cluster.kill(id));
    // A server may have been stopped in the middle of its next replay.
    assert_skip(&cluster, first, &[&entry, "--force"], 0, "as a request that failed");
    assert_skip(&cluster, 3 - first, &[&entry, "--force"], 0, "EVAL");
    assert_skip(&cluster, 3, &[&entry], 12, "gets the failed request from the leader");

    for _ in 0..2 {
        (1..=3).for_each(|id| cluster.serve_after(id, CAP));
        assert_value(&cluster, &[1, 2, 3], "+before");
        (1..=3).for_each(|id| cluster.kill(id));
    }
    let dump = |id| run(&cluster, &["log", "dump"], id, &[]).1;
    assert!(dump(1).contains("EVAL") && dump(1).contains(&format!("entry {entry} is skipped")));
    assert!(dump(3).contains("skipped by an operator"), "{}", dump(3));
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn the_entry_that_a_server_has_died_at_is_skipped_without_force_also_by_a_restore() {
    let cluster = Cluster::prepare(1);
    cluster.limit("entry_memory_bytes = '1GiB'\nentry_time_ms = 60000");
    cluster.init(1);
    cluster.serve_after(1, CAP);
    cluster.wait_until_settled();
    let mut client = Connection::open(&cluster.address(1));
    assert_eq!(client.call("SET k before"), "+OK");
    client.send(FATAL);
    cluster.wait_exit(1, TIMEOUT);
    cluster.serve_after(1, CAP);
    cluster.wait_exit(1, TIMEOUT);
    // The leader may append an entry of its own at any time, so the index cannot be predicted.
    let (_, dump) = run(&cluster, &["log", "dump"], 1, &[]);
    let line = dump.lines().find(|line| line.contains("EVAL")).expect(&dump);
    let entry = line.split_whitespace().find(|word| word.contains("@T")).expect(&dump);
    assert_skip(&cluster, 1, &[entry], 0, "as a request that failed");

    let mut restore = cluster.command("restore", 1, &cluster.data(1));
    let output = restore.arg(cluster.data(1)).args(["--replace", "--alone"]).output();
    let output = output.expect("start the binary");
    assert!(output.status.success(), "{}", text(&output));
    cluster.serve_after(1, CAP);
    assert_value(&cluster, &[1], "+before");
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn mistakes_are_refused_or_stop_the_server_that_disagrees() {
    let cluster = Cluster::start_with_stable_leader(3);
    let leader = cluster.leader();
    let mut client = Connection::open(&cluster.address(leader));
    assert_eq!(client.call("SET k v"), "+OK");
    let term = cluster.status(leader).expect("it runs").term;
    let index = index_of_last_write(&mut client);
    let entry = format!("{index}@T{term}");
    wait_for("all have the entry", TIMEOUT, || {
        (1..=3)
            .all(|id| cluster.status(id).is_some_and(|it| it.durable_index >= index))
            .then_some(())
    });
    assert_skip(&cluster, 1, &[&entry], 4, "is in use");
    (1..=3).for_each(|id| cluster.kill(id));

    assert_skip(&cluster, 1, &[&entry], 12, "add --force");
    assert_skip(&cluster, 1, &[&index.to_string()], 2, "1234@T7");
    assert_skip(&cluster, 1, &[&format!("{index}@T{}", term + 1), "--force"], 12, "has no entry");
    for own in [1, 2] {
        assert_skip(&cluster, 1, &[&format!("{own}@T{term}"), "--force"], 12, "not a client's");
    }

    assert_skip(&cluster, 3, &[&entry, "--force"], 0, "SET k v");
    (1..=3).for_each(|id| cluster.serve(id));
    assert_eq!(cluster.wait_exit(3, TIMEOUT).code(), Some(5), "{}", cluster.log_text(3));
    assert_skip(&cluster, 3, &[&entry, "--undo"], 12, "results of later writes");
    assert_skip(&cluster, 3, &[&entry, "--undo", "--force"], 0, "will execute");
    cluster.serve(3);
    assert_value(&cluster, &[1, 2, 3], "+v");

    cluster.client(3).retry("RAFT SNAPSHOT");
    wait_for("a snapshot", TIMEOUT, || cluster.status(3).filter(|it| it.snapshot >= index));
    cluster.kill(3);
    assert_skip(&cluster, 3, &[&entry, "--force"], 12, "is past entry");
}

#[test]
fn an_interrupted_start_does_not_lead_to_skipping_an_executed_write() {
    let cluster = &Cluster::prepare(1);
    // A start searches the unused rest of the last segment, which would take many steps below.
    cluster.set("storage", "log_tail_bytes = 0\nsegment_bytes = '1MiB'");
    cluster.start_all();
    let mut client = Connection::open(&cluster.address(1));
    let scripts @ [.., last] = [(); 4].map(|()| {
        client.integer("EVAL \"for i = 1, 300000 do end return redis.call('INCR', 'k')\" 0");
        index_of_last_write(&mut client)
    });
    let read =
        |name| serde_json::from_slice::<Value>(&fs::read(cluster.data(1).join(name)).ok()?).ok();
    wait_for("a compaction", TIMEOUT, || {
        client.call(&format!("SET filler {}", "x".repeat(60_000)));
        read("compacted.json")?["entry"]["index"].as_u64().filter(|index| *index >= last)
    });
    cluster.kill(1);

    let blamed_script = || {
        let entry = read("applying.json")?["entry"].take();
        let index = entry["index"].as_u64().filter(|index| scripts.contains(index))?;
        Some(format!("{index}@T{}", entry["term"]))
    };
    // A server logs this after it has applied the compacted entries.
    let recoveries = || cluster.log_text(1).matches("the members are ").count();
    for signal in [Signal::TERM, Signal::KILL] {
        // The process runs in short steps, so that the test cannot miss the scripts.
        let entry = wait_for("a start is caught in a script", TIMEOUT, || {
            let earlier = recoveries();
            let since = Instant::now();
            cluster.serve(1);
            let is_starting = |_: &u64| recoveries() == earlier && since.elapsed() < TIMEOUT;
            let caught = (0..).take_while(is_starting).find_map(|_| {
                cluster.resume(1);
                thread::sleep(Duration::from_millis(1));
                cluster.pause(1);
                blamed_script()
            });
            // A start that has got past the scripts must leave no record of a later entry.
            cluster.signal(1, if caught.is_some() { signal } else { Signal::TERM });
            cluster.resume(1);
            cluster.wait_exit(1, TIMEOUT);
            caught
        });
        if signal == Signal::TERM {
            assert_eq!(read("applying.json"), None);
        }
        assert_skip(cluster, 1, &[&entry], 12, "may have been told that it succeeded");
    }
    cluster.serve(1);
    assert_value(cluster, &[1], "+4");
}
