//! Stores whose journal is longer than the log in memory. These tests need Linux, where a server
//! takes its size from `ulimit -d`.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use crate::membership::{change, start_fourth};
use crate::support::{Cluster, Connection, copy_dir, text, tool, wait_for, write_private};

/// A server of 128 MiB, whose unscaled threshold for a snapshot is about 190 values.
const CAP: &str = "ulimit -d 196608";
const VALUE_BYTES: usize = 16_000;
const KEYS: usize = 1500;
/// Far above the unscaled threshold, and below the scaled threshold.
const JOURNAL_VALUES: usize = 900;
const BATCH_VALUES: usize = 25;
const TIMEOUT: Duration = Duration::from_secs(60);

fn start(cluster: &Cluster, ids: &[usize]) {
    ids.iter().for_each(|id| cluster.serve_after(*id, CAP));
    // Recovery copies and syncs the newest segment, which is no part of the time for an election.
    ids.iter().for_each(|id| _ = wait_for("the server starts", TIMEOUT, || cluster.status(*id)));
    cluster.wait_until_settled();
}

fn snapshot(cluster: &Cluster, id: usize) -> u64 {
    wait_for("a status", TIMEOUT, || cluster.status(id)).snapshot
}

/// Waits until these servers have stored and applied the commit index, and returns it.
fn catch_up(cluster: &Cluster, ids: &[usize]) -> u64 {
    let commit = wait_for("a status", TIMEOUT, || cluster.status(cluster.leader())).commit;
    for &id in ids {
        wait_for("the server catches up", TIMEOUT, || {
            cluster.status(id).filter(|it| it.applied.min(it.durable_index) >= commit)
        });
    }
    commit
}

/// Waits for `ids` after each batch, because a lagging voter would bring the snapshot forward.
fn write(cluster: &Cluster, ids: &[usize], keys: usize, letter: &str) {
    let mut client = cluster.client(cluster.leader());
    let value = letter.repeat(VALUE_BYTES);
    for key in 1..=keys {
        assert_eq!(client.retry(&format!("SET k{key} {value}")), "+OK");
        if key.is_multiple_of(BATCH_VALUES) {
            catch_up(cluster, ids);
        }
    }
}

/// Starts the servers, and gives each a snapshot of all keys.
fn fill(cluster: &Cluster, ids: &[usize]) {
    cluster.set("raft", "election_ms = [2000, 3000]");
    ids.iter().for_each(|id| cluster.init(*id));
    start(cluster, ids);
    write(cluster, ids, KEYS, "a");
    let index = catch_up(cluster, ids);
    for &id in ids {
        cluster.client(id).retry("RAFT SNAPSHOT");
        wait_for("a snapshot", TIMEOUT, || cluster.status(id).filter(|it| it.snapshot >= index));
    }
    if ids.len() > 1 {
        // The snapshots after a requested snapshot are staggered. A server that starts with an
        // entry after its snapshot waits for the full interval.
        write(cluster, ids, 1, "a");
        catch_up(cluster, ids);
        ids.iter().for_each(|id| cluster.kill(*id));
        start(cluster, ids);
    }
}

/// The index in `compacted.json`.
fn compacted(cluster: &Cluster, id: usize) -> Option<u64> {
    let bytes = fs::read(cluster.data(id).join("compacted.json")).ok()?;
    serde_json::from_slice::<serde_json::Value>(&bytes).ok()?["entry"]["index"].as_u64()
}

/// Kills the servers when some commands that are not idempotent are in neither memory nor a
/// snapshot.
fn kill_with_long_journal(cluster: &Cluster, ids: &[usize]) {
    fill(cluster, ids);
    let before = catch_up(cluster, ids);
    let mut client = Connection::open(&cluster.address(cluster.leader()));
    assert_eq!(client.call("INCR count"), ":1");
    assert_eq!(client.call("EVAL \"return redis.call('INCRBY', 'count', 10)\" 0"), ":11");
    assert_eq!(client.call("ACL SETUSER ana on >ana-secret ~count +get"), "+OK");
    assert_eq!(client.call("SET mistake yes"), "+OK");
    write(cluster, ids, JOURNAL_VALUES, "b");
    assert_eq!(client.call("INCR count"), ":12");
    catch_up(cluster, ids);
    for &id in ids {
        wait_for("half of the journal is compacted", TIMEOUT, || {
            compacted(cluster, id).filter(|index| *index > before + JOURNAL_VALUES as u64 / 2)
        });
        assert!(snapshot(cluster, id) <= before, "server {id} took an early snapshot");
    }
    ids.iter().for_each(|id| cluster.kill(*id));
}

fn assert_data(cluster: &Cluster, id: usize) {
    catch_up(cluster, &[id]);
    let mut client = cluster.client(id);
    for key in 1..=KEYS {
        let expected = if key <= JOURNAL_VALUES { "+b" } else { "+a" };
        assert_eq!(client.retry(&format!("GETRANGE k{key} -1 -1")), expected, "k{key} at {id}");
    }
    assert_eq!(cluster.connect_as(id, "ana", "ana-secret").call("GET count"), "+12");
}

fn succeed(command: &mut Command) -> String {
    let output = command.output().expect("start the binary");
    assert!(output.status.success(), "{}", text(&output));
    text(&output)
}

fn run(verb: &[&str], directory: &Path, arguments: &[&str]) -> String {
    succeed(tool(verb).arg(directory).args(arguments))
}

/// The term and the index of `SET mistake yes`.
fn find_mistake(cluster: &Cluster) -> (u64, u64) {
    let dump = run(&["log", "dump"], &cluster.data(1), &["--key", "mistake"]);
    let line = dump.lines().find(|line| line.contains("SET mistake yes")).expect(&dump);
    let (index, term) = line.split_whitespace().find_map(|it| it.split_once("@T")).expect(&dump);
    (term.parse().expect(&dump), index.parse().expect(&dump))
}

fn restore_and_start(cluster: &Cluster, source: &Path) {
    let mut restore = cluster.command("restore", 1, &cluster.data(1));
    succeed(restore.arg(source).args(["--replace", "--alone"]));
    cluster.serve_after(1, CAP);
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_snapshot_is_due_after_the_size_of_the_store() {
    let cluster = Cluster::prepare(1);
    fill(&cluster, &[1]);
    cluster.wait_for_log(1, &format!("saved snapshot={}@", snapshot(&cluster, 1)));
    let saved = || cluster.log_text(1).matches("saved snapshot=").count();
    let before = saved();
    (0..3).for_each(|_| write(&cluster, &[1], KEYS, "b"));
    wait_for("two snapshots", TIMEOUT, || (saved() >= before + 2).then_some(()));
    assert!(saved() <= before + 4, "{}", cluster.log_text(1));
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn explicit_thresholds_do_not_grow_with_the_store() {
    for setting in ["snapshot_bytes = 4000000", "snapshot_entries = 250"] {
        let cluster = Cluster::prepare(1);
        cluster.set("storage", setting);
        fill(&cluster, &[1]);
        let before = catch_up(&cluster, &[1]);
        write(&cluster, &[1], 400, "b");
        wait_for(setting, TIMEOUT, || cluster.status(1).filter(|it| it.snapshot > before));
    }
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_restart_applies_the_journal_without_keeping_it_in_memory() {
    let cluster = Cluster::prepare(3);
    kill_with_long_journal(&cluster, &[1, 2, 3]);
    // A server that runs alone has no leader, so only recovery can have compacted its log.
    for id in 1..=3 {
        let index = compacted(&cluster, id).expect("a compacted log");
        cluster.serve_after(id, CAP);
        let status = wait_for("the server starts", TIMEOUT, || cluster.status(id));
        assert!(status.first_index > index && status.applied >= index, "{index}: {status:?}");
        cluster.kill(id);
    }
    start(&cluster, &[1, 2, 3]);
    (1..=3).for_each(|id| assert_data(&cluster, id));

    (1..=3).for_each(|id| cluster.kill(id));
    run(&["log", "verify"], &cluster.data(1), &[]);
    restore_and_start(&cluster, &cluster.data(1));
    assert_data(&cluster, 1);
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn the_data_does_not_depend_on_the_record_of_the_compaction() {
    let cluster = Cluster::prepare(1);
    kill_with_long_journal(&cluster, &[1]);
    let data = cluster.data(1);
    let original = cluster.path().join("original");
    let (term, index) = find_mistake(&cluster);
    fs::remove_file(data.join("compacted.json")).expect("a compacted log");
    copy_dir(&data, &original);
    let entries = [(term, 1), (term, index), (term + 1, index), (term, 777_777)];
    let records = entries.map(|(term, index)| {
        let crc32 = crc32fast::hash([term, index].map(u64::to_le_bytes).as_flattened());
        Some(format!(r#"{{"entry":{{"term":{term},"index":{index}}},"crc32":{crc32}}}"#))
    });
    for record in [None, Some("garbage".to_owned())].into_iter().chain(records) {
        println!("compacted.json: {record:?}");
        fs::remove_dir_all(&data).expect("a writable directory");
        copy_dir(&original, &data);
        if let Some(record) = record {
            write_private(&data.join("compacted.json"), &record);
        }
        start(&cluster, &[1]);
        assert_data(&cluster, 1);
        cluster.kill(1);
    }
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn an_absent_voter_brings_the_snapshot_forward_and_catches_up() {
    let cluster = Cluster::prepare(3);
    // By default, spare memory would hold all that it misses.
    cluster.set("storage", "log_tail_bytes = '2MiB'");
    fill(&cluster, &[1, 2, 3]);
    let absent = cluster.follower();
    let before = catch_up(&cluster, &[1, 2, 3]);
    cluster.kill(absent);
    write(&cluster, &[], JOURNAL_VALUES, "b");
    wait_for("an early snapshot", TIMEOUT, || {
        cluster.status(cluster.leader()).filter(|it| it.snapshot > before)
    });
    start(&cluster, &[absent]);
    catch_up(&cluster, &[1, 2, 3]);
    cluster.assert_servers_equal(&[1, JOURNAL_VALUES, KEYS].map(|key| format!("k{key}")));
}

/// The leader's snapshot ends before its log in memory begins.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_new_member_joins_a_restarted_leader() {
    let cluster = Cluster::prepare(4);
    cluster.list_servers(1..=3);
    kill_with_long_journal(&cluster, &[1, 2, 3]);
    start(&cluster, &[1, 2, 3]);
    cluster.list_servers(1..=4);
    start_fourth(&cluster);
    change(&cluster, "RAFT ADD 4", 4, &[1, 2, 3, 4]);
    assert_data(&cluster, 4);
}

/// Restarts a server with an archive, and then restores it from that archive.
fn check_archive(while_stopped: impl FnOnce(&Cluster), mistake_exists: &str) {
    let cluster = Cluster::prepare(1);
    cluster.set("backup", "directory = 'backups'\narchive_interval_ms = 20");
    cluster.enable_http();
    kill_with_long_journal(&cluster, &[1]);
    while_stopped(&cluster);
    start(&cluster, &[1]);
    assert_eq!(cluster.client(1).retry("EXISTS mistake"), mistake_exists);
    assert_eq!(cluster.client(1).retry("SET after restart"), "+OK");
    let index = catch_up(&cluster, &[1]) as f64;
    cluster.wait_for_metrics(1, "all is archived", |it| it.get("archive_last_index") >= index);
    cluster.kill(1);
    let backups = cluster.path().join("backups");
    run(&["log", "verify"], &backups, &[]);
    restore_and_start(&cluster, &backups);
    assert_data(&cluster, 1);
    assert_eq!(cluster.client(1).retry("EXISTS mistake"), mistake_exists);
    assert_eq!(cluster.client(1).retry("GET after"), "+restart");
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn the_archive_has_no_gap_after_a_restart() {
    check_archive(|_| {}, ":1");
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_compacted_entry_is_skipped_in_the_store_and_in_the_archive() {
    let skip = |cluster: &Cluster| {
        let (term, index) = find_mistake(cluster);
        run(&["skip-entry"], &cluster.data(1), &[&format!("{index}@T{term}"), "--force"]);
        assert_eq!(compacted(cluster, 1), Some(index - 1));
    };
    check_archive(skip, ":0");
}
