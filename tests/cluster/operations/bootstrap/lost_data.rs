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
    let (cluster, mut keys) = (Cluster::prepare(2), Vec::new());
    cluster.set("backup", &format!("directory = \"backups\"\narchive_interval_ms = 50\n{setting}"));
    (1..=2).for_each(|place| bootstrap(&cluster, place));
    // No later history reaches the last of these, so its index selects this history.
    (0..20).for_each(|_| write_and_check(&cluster, 2, &mut keys));
    wait_for_archive(&cluster, "key-19");
    (1..=2).for_each(|place| wipe(&cluster, place));
    (1..=2).for_each(|place| bootstrap(&cluster, place));
    (cluster, keys)
}

fn wait_for_archive(cluster: &Cluster, key: &str) {
    wait_for("the write is archived", TIMEOUT, || {
        let mut dump = tool(&["log", "dump", "backups"]);
        text(&finish(dump.current_dir(cluster.path()))).contains(key).then_some(())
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
    wait_for_archive(&cluster, "later");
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
