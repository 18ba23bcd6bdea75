//! Clusters that are restored from the same backup must not use the same indexes.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::support::{BINARY, Cluster, Connection, authorize, text};

fn backup(cluster: &Cluster) -> PathBuf {
    cluster.client(1).retry("SET color blue");
    let file = cluster.path().join("backup");
    let mut command = Command::new(BINARY);
    let output =
        authorize(command.args(["backup", &cluster.address(1), "--to"]).arg(&file)).output();
    assert!(output.expect("start the binary").status.success());
    file
}

fn restore(cluster: &Cluster, id: usize, file: &Path) {
    let output = cluster.command("restore", id, &cluster.data(id)).arg(file).output();
    let output = output.expect("start the binary");
    assert!(output.status.success(), "{}", text(&output));
}

/// Restores and starts all servers, and returns the version of a write.
fn restore_and_write(cluster: &Cluster, file: &Path) -> u64 {
    for id in 1..=cluster.len() {
        restore(cluster, id, file);
        cluster.serve(id);
    }
    let mut client = cluster.client(cluster.leader());
    client.retry("SET color green");
    let reply = client.retry("GETV color");
    reply.rsplit(':').next().and_then(|version| version.parse().ok()).expect("a version")
}

fn assert_refuses_feed(cluster: &Cluster, lost: u64) {
    let mut watcher = Connection::open(&cluster.address(cluster.leader()));
    let reply = watcher.call(&format!("FEED color FROM {lost}"));
    assert!(reply.starts_with("-ERR") && reply.contains("then FEED again"), "{reply}");
}

/// One of the two indexes is in the other cluster's past, and one in its future.
#[test]
fn two_clusters_from_one_backup_share_no_index() {
    let old = Cluster::start(1);
    let file = backup(&old);
    let (first, second) = (Cluster::prepare(2), Cluster::prepare(2));
    let versions = [&first, &second].map(|cluster| restore_and_write(cluster, &file));
    assert!(versions[0].abs_diff(versions[1]) > 1_000_000, "{versions:?}");
    assert_refuses_feed(&first, versions[1]);
    assert_refuses_feed(&second, versions[0]);
}

#[test]
fn a_single_server_gets_new_indexes_under_the_same_cluster_id() {
    let old = Cluster::start(1);
    let (file, new) = (backup(&old), Cluster::prepare(1));
    let lost = restore_and_write(&new, &file);
    new.kill(1);
    fs::remove_dir_all(new.data(1)).expect("a writable directory");
    // A restore that is interrupted just before its end can be repeated.
    restore(&new, 1, &file);
    fs::remove_file(new.data(1).join("identity.json")).expect("a writable directory");
    assert!(restore_and_write(&new, &file).abs_diff(lost) > 1_000_000);
}
