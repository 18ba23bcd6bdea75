//! All data directories are lost, and the backups are not.

use std::fs;

use super::{TIMEOUT, bootstrap, server_id, wait_for_voters, wipe, write_and_check};
use crate::support::{Cluster, finish, run, says, text, tool, wait_for};

const AT_FIRST_SERVER: &str = "--id 1 --data data-1";

/// The command of the manual.
fn restore() -> String {
    let page = include_str!("../../../../src/docs/operate/backups.md");
    let (_, section) = page.split_once("### If all data is lost").expect("the section");
    let command =
        section.lines().find_map(|it| it.strip_prefix("raft-server ")).expect("a command");
    format!("{} {AT_FIRST_SERVER}", command.replace("/mnt/", ""))
}

/// Two servers that have been restarted with empty directories, and the keys that they had.
fn lose_all_data(setting: &str) -> (Cluster, Vec<String>) {
    let cluster = Cluster::prepare(2);
    let mut keys = Vec::new();
    cluster.set("backup", &format!("directory = \"backups\"\narchive_interval_ms = 50\n{setting}"));
    (1..=2).for_each(|place| bootstrap(&cluster, place));
    // No later history reaches the last of these, so its index selects this history.
    (0..20).for_each(|_| write_and_check(&cluster, 2, &mut keys));
    wait_for_archive_in(&cluster, "backups", "key-19");
    (1..=2).for_each(|place| wipe(&cluster, place));
    (1..=2).for_each(|place| bootstrap(&cluster, place));
    (cluster, keys)
}

fn is_archived(cluster: &Cluster, directory: &str, key: &str) -> bool {
    let mut dump = tool(&["log", "dump", directory]);
    text(&finish(dump.current_dir(cluster.path()))).contains(key)
}

fn wait_for_archive_in(cluster: &Cluster, directory: &str, key: &str) {
    wait_for("the write is archived", TIMEOUT, || {
        is_archived(cluster, directory, key).then_some(())
    });
}

#[test]
fn servers_with_backups_wait_for_a_restore_and_then_rejoin() {
    let (cluster, mut keys) = lose_all_data("");
    for place in 1..=2 {
        cluster.wait_for_log(place, "To start empty instead, move the backups away");
        assert_eq!(server_id(&cluster, place), None);
    }
    cluster.kill(1);
    run(&cluster, &restore(), 0);
    bootstrap(&cluster, 1);
    wait_for("the other server rejoins", TIMEOUT, || server_id(&cluster, 2));
    write_and_check(&cluster, 2, &mut keys);
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn waiting_servers_start_empty_once_the_backups_are_moved_away() {
    let (cluster, _) = lose_all_data("");
    cluster.wait_for_log(1, "waiting for a restore");
    fs::rename(cluster.path().join("backups"), cluster.path().join("old")).expect("a directory");
    wait_for_voters(&cluster, &[1, 2]);
    assert_eq!(cluster.client(1).retry("DBSIZE"), ":0");
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn without_the_setting_a_restore_beside_the_empty_cluster_is_an_error_on_both_sides() {
    let (cluster, _) = lose_all_data("wait_for_restore = false");
    wait_for_voters(&cluster, &[1, 2]);
    assert_eq!(cluster.client(1).retry("SET later yes"), "+OK");
    wait_for_archive_in(&cluster, "backups", "later");
    cluster.kill(1);
    let refusal = run(&cluster, &restore(), 12);
    let offered = refusal.split('`').find_map(|it| it.strip_prefix("raft-server "));
    let offered = format!("{} {AT_FIRST_SERVER}", offered.expect("a command"));
    says(&cluster, &offered, 0, "it is the only voter");
    bootstrap(&cluster, 1);
    for place in 1..=2 {
        wait_for("an error", TIMEOUT, || {
            let is_reported = |it: &str| it.contains("ERROR") && it.contains("two clusters");
            cluster.log_text(place).lines().any(is_reported).then_some(())
        });
    }
}

/// Three servers with a backup directory each. Only those of 2 and 3 have the key `late`.
fn lose_all_data_while_the_first_is_behind() -> Cluster {
    let cluster = Cluster::prepare(3);
    cluster.set("backup", "directory = \"backups-{id}\"\narchive_interval_ms = 50");
    (1..=3).for_each(|place| bootstrap(&cluster, place));
    wait_for_voters(&cluster, &[1, 2, 3]);
    assert_eq!(cluster.client(1).retry("SET early 1"), "+OK");
    wait_for_archive_in(&cluster, "backups-1", "early");
    wipe(&cluster, 1);
    assert_eq!(cluster.client(2).retry("SET late 1"), "+OK");
    for directory in ["backups-2", "backups-3"] {
        wait_for_archive_in(&cluster, directory, "late");
    }
    (2..=3).for_each(|place| wipe(&cluster, place));
    cluster
}

fn is_record(file: &fs::DirEntry) -> bool {
    file.file_name().to_string_lossy().ends_with(".furthest.json")
}

const RESTORE_FIRST: &str = "restore backups-1 --replace --alone --id 1 --data data-1";

#[test]
fn the_servers_name_the_host_with_most_and_no_other_restores_the_latest_state() {
    let cluster = lose_all_data_while_the_first_is_behind();
    (1..=3).for_each(|place| bootstrap(&cluster, place));
    (1..=3).for_each(|place| cluster.wait_for_log(place, "reach furthest"));
    let log = cluster.log_text(1);
    let (_, rest) = log.split_once("on the host of place ").expect("the advice");
    let best: usize = rest[..1].parse().expect("a place");
    assert_ne!(best, 1);
    for place in 1..=3 {
        let advice = format!("backups-{best} --replace --alone` on the host of place {best}");
        cluster.wait_for_log(place, &advice);
        cluster.kill(place);
    }
    says(&cluster, RESTORE_FIRST, 12, &format!("Restore on the host of place {best}"));

    let restore =
        format!("restore backups-{best} --replace --alone --id {best} --data data-{best}");
    run(&cluster, &restore, 0);
    (1..=3).for_each(|place| bootstrap(&cluster, place));
    for place in 1..=3 {
        wait_for("the server rejoins", TIMEOUT, || server_id(&cluster, place));
        assert_eq!(cluster.client(place).retry("GET late"), "+1");
    }
    for place in 1..=3 {
        // A server that has rejoined archives only what follows its first snapshot.
        wait_for("a write is archived", TIMEOUT, || {
            assert_eq!(cluster.client(place).retry("SET restored 1"), "+OK");
            is_archived(&cluster, &format!("backups-{place}"), "SET restored").then_some(())
        });
        let log = cluster.log_text(place);
        assert!(!log.contains("has a gap") && !log.contains("reach further"), "{log}");
    }

    // Each directory now has two histories, so `restore` offers a command for each.
    wipe(&cluster, 1);
    assert_eq!(cluster.client(2).retry("SET latest 1"), "+OK");
    for place in 2..=3 {
        wait_for_archive_in(&cluster, &format!("backups-{place}"), "SET latest");
    }
    (2..=3).for_each(|place| wipe(&cluster, place));
    (1..=3).for_each(|place| bootstrap(&cluster, place));
    let record = || fs::read_dir(cluster.path().join("backups-1")).ok()?.flatten().find(is_record);
    wait_for("the servers have compared their backups", TIMEOUT, record);
    cluster.kill(1);
    says(&cluster, RESTORE_FIRST, 12, "None of these is the latest state");
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_server_that_rejoins_with_more_than_was_restored_says_so() {
    let cluster = lose_all_data_while_the_first_is_behind();
    run(&cluster, RESTORE_FIRST, 0);
    (1..=2).for_each(|place| bootstrap(&cluster, place));
    cluster.wait_for_log(2, "reach further than the state from which this cluster was restored");
}
