//! The log archive, `restore --until`, and searching with `log dump`.

use std::fs;
use std::path::PathBuf;

use rustix::process::Signal;
use serde_json::Value;

use crate::support::{Cluster, Connection, LEADER_TIMEOUT, run, says, wait_for};

fn start(count: usize, directory: &str) -> Cluster {
    let cluster = Cluster::prepare(count);
    cluster.set("backup", &format!("directory = \"{directory}\"\narchive_interval_ms = 20"));
    cluster.set("storage", "log_tail_bytes = 0");
    cluster.enable_http();
    cluster.start_all();
    (1..=count).for_each(|id| wait_for_backups(&cluster, id, 1));
    cluster
}

fn wait_for_backups(cluster: &Cluster, id: usize, count: usize) {
    wait_for("a backup", 2 * LEADER_TIMEOUT, || {
        (cluster.log_text(id).matches("wrote backup=").count() >= count).then_some(())
    });
}

/// Returns the index of the write, as clients see it.
fn write(cluster: &Cluster, request: &str) -> u64 {
    let mut client = cluster.client(1);
    let reply = client.retry(request);
    assert!(!reply.starts_with('-'), "{request}: {reply}");
    client.retry("LASTINDEX")[1..].parse().expect("an index")
}

fn wait_until_archived(cluster: &Cluster, id: usize) {
    let commit = cluster.status(cluster.leader()).expect("a status").commit;
    cluster.wait_for_metrics(id, "the archive", |it| it.get("archive_last_index") >= commit as f64);
}

/// The entries that `log dump` prints with these arguments.
fn find(cluster: &Cluster, arguments: &str) -> Vec<Value> {
    let output = run(cluster, &format!("log dump --json {arguments}"), 0);
    let lines = output.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
    lines.filter(|line| line["record"] == "entry").collect()
}

fn number(entry: &Value, field: &str) -> u64 {
    entry[field].as_u64().expect("a number")
}

fn restore(source: &str, id: usize, until: impl ToString) -> String {
    let until = until.to_string();
    format!("restore {source} --replace --id {id} --data data-{id} --until {until}")
}

fn stop(cluster: &Cluster, id: usize) {
    cluster.signal(id, Signal::TERM);
    assert!(cluster.wait_exit(id, LEADER_TIMEOUT).success());
}

fn lose_disk(cluster: &Cluster, id: usize) {
    cluster.kill(id);
    fs::remove_dir_all(cluster.data(id)).expect("remove the directory");
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_flushall_is_undone_after_all_disks_are_lost_and_again_in_the_restored_cluster() {
    let cluster = &start(3, "backups");
    let mut seen = 0;
    for (round, value) in [(1, "first"), (2, "second")] {
        let version = write(cluster, &format!("SET key {value}"));
        assert!(version > seen, "version {version} may have been used");
        write(cluster, "FLUSHALL");
        seen = write(cluster, "SET later value");
        wait_until_archived(cluster, 1);
        (1..=3).for_each(|id| lose_disk(cluster, id));

        let flush = find(cluster, "backups --command flushall").pop().expect("an entry");
        let index = number(&flush, "index");
        let flushed = number(&flush, "version");
        assert!((version + 1..seen).contains(&flushed), "{version} {flush} {seen}");
        assert_eq!(index == flushed, round == 1, "a restored cluster has an offset");
        // Both kinds of index name the same entry, or the servers would reject each other.
        for (id, until) in [(1, index - 1), (2, flushed - 1), (3, index - 1)] {
            says(cluster, &restore("backups", id, until), 0, "keys=1");
        }
        (1..=3).for_each(|id| cluster.serve(id));
        for id in 1..=3 {
            wait_for_backups(cluster, id, round + 1);
            assert_eq!(cluster.client(id).retry("GET key"), format!("+{value}"));
            assert_eq!(cluster.client(id).retry("EXISTS later"), ":0");
        }
    }
}

/// The arguments of the first command that `restore` has printed.
fn printed_command(output: &str) -> &str {
    let command = output.split('`').find_map(|it| it.strip_prefix("raft-server "));
    command.unwrap_or_else(|| panic!("no command in {output}"))
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_host_that_is_restored_after_the_others_have_started_gets_the_same_cluster() {
    let cluster = &start(3, "backups");
    write(cluster, "SET key old");
    wait_until_archived(cluster, 1);
    (1..=3).for_each(|id| cluster.kill(id));
    let on_host = |id: usize, command: &str| format!("{command} --id {id} --data data-{id}");
    let to_the_end = "restore backups --replace";
    let output = run(cluster, &on_host(1, to_the_end), 0);
    let exact = printed_command(&output);
    run(cluster, &on_host(2, exact), 0);
    (1..=2).for_each(|id| cluster.serve(id));
    write(cluster, "SET key new");
    wait_until_archived(cluster, 1);

    let refusal = run(cluster, &on_host(3, to_the_end), 12);
    assert_eq!(printed_command(&refusal), exact);
    assert!(!cluster.data(3).join(".replaced-1").exists());
    // The runbook gives the index without a term.
    let (until, _) = exact.split_once('@').expect("an entry");
    run(cluster, &on_host(3, &format!("{until} --replace")), 0);
    says(cluster, &on_host(3, exact), 0, "already restored");
    cluster.serve(3);
    assert_eq!(cluster.client(3).retry("GET key"), "+new");
}

#[test]
fn another_clusters_log_replaces_the_data_only_if_its_backup_is_named() {
    let blue = &start(1, "backups");
    let index = write(blue, "SET key blue");
    stop(blue, 1);
    let file = fs::read_to_string(blue.config()).expect("read cluster.toml");
    let file = file.replace(&format!("id = \"{}\"", blue.id), "id = \"green\"");
    fs::write(blue.config(), file).expect("a writable directory");
    says(blue, "restore backups --replace --id 1 --data data-1", 12, "name the backup");
    says(blue, &restore("backups", 1, index), 12, "name the backup");
    assert!(!blue.data(1).join(".replaced-1").exists());

    let copied = run(blue, "restore backups --id 1 --data copy", 0);
    let named = printed_command(&copied);
    says(blue, &format!("{named} --replace --id 1 --data data-1"), 0, "keys=1");
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_server_that_has_installed_a_snapshot_reports_its_gap_and_takes_a_backup() {
    let cluster = &start(3, "backups-{id}");
    write(cluster, "SET before gap");
    wait_until_archived(cluster, 3);
    stop(cluster, 3);
    let missed = write(cluster, "SET in gap");
    let last = write(cluster, "SET end gap");
    for id in [1, 2] {
        wait_for("compaction", LEADER_TIMEOUT, || {
            Connection::open(&cluster.address(id)).request("RAFT SNAPSHOT");
            cluster.status(id).filter(|status| status.first_index > last)
        });
    }
    cluster.serve(3);
    wait_for_backups(cluster, 3, 2);
    assert_eq!(cluster.metrics(3).get("archive_gaps_total"), 1.0);
    let after = write(cluster, "SET after gap");
    wait_until_archived(cluster, 1);
    wait_until_archived(cluster, 3);
    cluster.kill(3);
    says(cluster, "log verify backups-3", 5, "has a gap");
    says(cluster, &restore("backups-3", 3, missed), 12, "has a gap");
    says(cluster, &restore("backups-3", 3, after), 0, "keys=4");
    // Compaction has left no gap, and every server's archive gives the same cluster.
    run(cluster, "log verify backups-1", 0);
    says(cluster, &restore("backups-1", 3, after), 0, "already restored");
}

/// The files of server 1's archive, oldest first.
fn archived_files(cluster: &Cluster) -> Vec<PathBuf> {
    let directory = cluster.path().join(format!("backups/{}-1-log", cluster.id));
    let entries = fs::read_dir(directory).expect("the archive");
    let mut files: Vec<PathBuf> = entries.map(|it| it.expect("an entry").path()).collect();
    files.sort();
    files
}

/// Each run of the server starts a file, which has one `SET` at the returned index.
fn archive_three_runs() -> (Cluster, [u64; 3]) {
    let cluster = start(1, "backups");
    let indexes = [1, 2, 3].map(|run| {
        let index = write(&cluster, &format!("SET key{run} value"));
        stop(&cluster, 1);
        if run < 3 {
            cluster.serve(1);
        }
        index
    });
    (cluster, indexes)
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_missing_damaged_torn_or_foreign_file_is_refused_with_the_range_that_can_be_restored() {
    let (cluster, [first, _, last]) = archive_three_runs();
    let (other, _) = archive_three_runs();
    let files = archived_files(&cluster);
    let cluster = &cluster;
    run(cluster, "log verify backups", 0);
    says(cluster, &restore("backups", 1, last + 100), 12, &format!("to {last}@T"));

    let intact = fs::read(&files[1]).expect("a readable file");
    let mut flipped = intact.clone();
    flipped[intact.len() - 8] ^= 1;
    let foreign = fs::read(&archived_files(&other)[1]).expect("a readable file");
    let cases = [(&flipped[..], 5), (&intact[..intact.len() - 9], 5), (&[], 5), (&foreign, 12)];
    for (bytes, code) in cases {
        fs::write(&files[1], bytes).expect("a writable file");
        let output = run(cluster, &restore("backups", 1, last), code);
        assert!(output.contains("has a gap"), "{output}");
        assert!(output.contains(&format!("to {first}@T")), "{output}");
    }
    fs::remove_file(&files[1]).expect("a writable directory");
    says(cluster, &restore("backups", 1, last), 12, "has a gap");
    says(cluster, "restore backups --replace --id 1 --data data-1", 12, "has a gap");
    assert!(!cluster.data(1).join(".replaced-1").exists());
    says(cluster, &restore("backups", 1, first), 0, "keys=1");
    fs::write(&files[1], intact).expect("a writable file");
    says(cluster, "restore backups --replace --id 1 --data data-1", 0, "keys=3");
}

#[test]
fn entries_that_cannot_be_archived_show_in_the_metrics_and_outlast_a_snapshot() {
    let cluster = &start(1, "backups");
    let obstacle = cluster.path().join(format!("backups/{}-1-log/.partial", cluster.id));
    wait_for("the name is free", LEADER_TIMEOUT, || fs::create_dir(&obstacle).ok());
    let index = write(cluster, "SET key value");
    let flushed = write(cluster, "FLUSHALL");
    wait_for("a snapshot", LEADER_TIMEOUT, || {
        Connection::open(&cluster.address(1)).request("RAFT SNAPSHOT");
        cluster.status(1).filter(|status| status.snapshot >= flushed)
    });
    cluster.wait_for_metrics(1, "a lag", |metrics| {
        metrics.get("archive_failures_total") > 0.0 && metrics.get("archive_lag_seconds") > 0.5
    });
    fs::remove_dir(&obstacle).expect("a writable directory");
    wait_until_archived(cluster, 1);
    lose_disk(cluster, 1);
    says(cluster, &restore("backups", 1, index), 0, "keys=1");
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn each_server_restores_its_own_directory_to_a_time_but_to_no_uncommitted_entry() {
    let cluster = &Cluster::start_with_stable_leader(2);
    write(cluster, "SET key value");
    let first = find(cluster, "data-1 --key key").pop().expect("an entry");
    let time = first["time"].as_str().expect("a time");
    wait_for("a write at a later time", LEADER_TIMEOUT, || {
        write(cluster, "SET key value");
        find(cluster, "data-1 --key key").pop().filter(|last| last["time"] != time)
    });
    let flushed = write(cluster, "FLUSHALL");
    let leader = cluster.leader();
    let follower = cluster.follower();
    wait_for("a snapshot", LEADER_TIMEOUT, || {
        Connection::open(&cluster.address(leader)).request("RAFT SNAPSHOT");
        cluster.status(leader).filter(|status| status.snapshot >= flushed)
    });
    cluster.pause(follower);
    let mut connection = Connection::open(&cluster.address(leader));
    connection.send("SET never committed\r\n");
    let own = format!("data-{leader}");
    let tail = wait_for("the entry", LEADER_TIMEOUT, || {
        find(cluster, &format!("{own} --key never")).pop()
    });
    cluster.kill(leader);
    cluster.kill(follower);
    assert_eq!(tail["committed"], false);
    let to_tail = restore(&own, leader, number(&tail, "index"));
    says(cluster, &to_tail, 12, "was committed");
    says(cluster, &restore(&own, leader, "2020-01-01T00:00:00Z"), 12, "can be restored from 1@T");
    says(cluster, &restore(&own, leader, format!("{flushed}@T99")), 12, "the log has");
    says(cluster, &format!("{to_tail} --assume-committed"), 0, "keys=1");

    for id in [1, 2] {
        let command = restore(&format!("data-{id}"), id, time);
        says(cluster, &command, 0, "keys=1");
        says(cluster, &command, 0, "already restored");
        cluster.serve(id);
    }
    cluster.leader();
    assert_eq!(cluster.client(leader).retry("GET key"), "+value");
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn entries_are_found_by_command_key_and_time_and_shown_in_full_without_secrets() {
    let cluster = &start(1, "backups");
    let set_request = format!(r#"SET user:1 "{}\x1b[2J\n""#, "x".repeat(100));
    write(cluster, &set_request);
    write(cluster, "HSET user:2 user:1 value");
    write(cluster, "EVAL \"return redis.call('DEL', KEYS[1])\" 1 user:1");
    cluster.client(1).pipeline(&["MULTI", "INCR count", "UNLINK user:2", "EXEC"].map(String::from));
    write(cluster, "ACL SETUSER ana on >ana-secret");
    stop(cluster, 1);
    for directory in ["data-1", "backups"] {
        let found = |search: &str| find(cluster, &format!("{directory} {search}"));
        for (search, count) in [
            ("--key user:1", 2),
            ("--key user:*", 4),
            ("--command incr --command hset", 2),
            ("--command unlink --key user:2", 1),
            ("--command unlink --key count", 0),
            ("--command set --since 2999-01-01T00:00:00Z", 0),
            ("--command set --until 2020-01-01T00:00:00Z", 0),
        ] {
            assert_eq!(found(search).len(), count, "{directory} {search}");
        }
        let set = found("--command set").pop().expect("an entry");
        let time = set["time"].as_str().expect("a time");
        assert!(found(&format!("--since {time} --until {time}")).contains(&set));
        assert!(set.to_string().contains("…(105 bytes)"), "{set}");
        let full = format!("log dump {directory} --full --index {}", set["index"]);
        says(cluster, &full, 0, &set_request);
        let users = format!("log dump {directory} --full --command acl");
        says(cluster, &users, 0, "ACL SETUSER ana on >(hidden)");
    }
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_restore_skips_what_the_cluster_has_skipped_or_refuses_if_the_files_disagree() {
    let cluster = &Cluster::prepare(1);
    cluster.enable_http();
    // A backup after the write would take a snapshot, which nothing can be skipped in.
    cluster.set("backup", "directory = 'backups'\narchive_interval_ms = 20");
    cluster.start_all();
    wait_for_backups(cluster, 1, 1);
    write(cluster, "SET fatal value");
    wait_until_archived(cluster, 1);
    cluster.kill(1);
    let found = find(cluster, "backups --key fatal").pop().expect("an entry");
    let entry = format!("{}@T{}", found["index"], found["term"]);
    let file = archived_files(cluster).pop();
    let other_place = cluster.path().join("other-log");
    let file = file.expect("a file");
    fs::create_dir(&other_place).expect("a writable directory");
    fs::copy(&file, other_place.join(file.file_name().expect("a name"))).expect("a copy");

    let serve_after = |skip: &str| {
        run(cluster, &format!("skip-entry data-1 {entry} {skip}"), 0);
        cluster.serve(1);
        write(cluster, "SET later value");
        wait_until_archived(cluster, 1);
        cluster.kill(1);
    };
    let restore_to = |copy: &str| format!("restore backups --replace --id 1 --data {copy}");
    serve_after("--force");
    says(cluster, &restore_to("skipped"), 0, "keys=1");

    let inside = cluster.path().join("backups/other-log");
    fs::rename(&other_place, &inside).expect("a writable directory");
    let dispute = format!("entry {entry} is skipped in backups/{}-1-log", cluster.id);
    says(cluster, &restore_to("disputed"), 5, &dispute);
    says(cluster, "log verify backups", 5, "but executed in backups/other-log");
    let before = format!("{} --until {}", restore_to("before"), number(&found, "index") - 1);
    says(cluster, &before, 0, "keys=0");
    fs::rename(&inside, &other_place).expect("a writable directory");
    says(cluster, &restore_to("disputed"), 0, "keys=1");

    serve_after("--undo --force");
    says(cluster, &restore_to("executed"), 0, "keys=2");
}

#[test]
fn a_directory_without_backups_is_called_so_and_the_hint_leads_to_them() {
    let cluster = &start(1, "mnt/raft");
    write(cluster, "SET key value");
    stop(cluster, 1);
    fs::create_dir(cluster.path().join("unmounted")).expect("a writable directory");
    let restore_from = |source: &str| format!("restore {source} --replace --id 1 --data data-1");
    let output = run(cluster, &restore_from("unmounted"), 4);
    assert!(output.contains("found no backups") && !output.contains("--bootstrap"), "{output}");
    for source in ["mnt".to_owned(), format!("mnt/raft/{}-1-log", cluster.id)] {
        says(cluster, &restore_from(&source), 4, "Did you mean mnt/raft?");
        says(cluster, &format!("log verify {source}"), 4, "Did you mean mnt/raft?");
    }
    says(cluster, &restore_from("mnt/raft"), 0, "keys=1");
}
