//! Clusters that are restored from the same backup must not use the same indexes.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use crate::support::{Cluster, Connection, succeed, text, tool};

fn backup(cluster: &Cluster) -> PathBuf {
    backup_as(cluster, "backup")
}

fn backup_as(cluster: &Cluster, name: &str) -> PathBuf {
    cluster.client(1).retry("SET color blue");
    let file = cluster.path().join(name);
    succeed(tool(&["backup", &cluster.address(1)]).arg("--to").arg(&file));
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
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn two_clusters_from_one_backup_share_no_index() {
    let old = Cluster::start(1);
    let file = backup(&old);
    let first = Cluster::prepare(2);
    let second = Cluster::prepare(2);
    let versions = [&first, &second].map(|cluster| restore_and_write(cluster, &file));
    assert!(versions[0].abs_diff(versions[1]) > 1_000_000, "{versions:?}");
    assert_refuses_feed(&first, versions[1]);
    assert_refuses_feed(&second, versions[0]);
}

#[test]
fn a_single_server_gets_new_indexes_under_the_same_cluster_id() {
    let old = Cluster::start(1);
    let file = backup(&old);
    let new = Cluster::prepare(1);
    let lost = restore_and_write(&new, &file);
    new.kill(1);
    fs::remove_dir_all(new.data(1)).expect("a writable directory");
    // A restore that is interrupted just before its end can be repeated.
    restore(&new, 1, &file);
    fs::remove_file(new.data(1).join("identity.json")).expect("a writable directory");
    assert!(restore_and_write(&new, &file).abs_diff(lost) > 1_000_000);
}

/// Restores all three servers on new disks, and starts a majority.
fn replace_on_new_disks(cluster: &Cluster, file: &Path, options: &[&str]) -> Connection {
    for id in 1..=3 {
        if cluster.status(id).is_some() {
            cluster.kill(id);
        }
        if cluster.data(id).exists() {
            fs::remove_dir_all(cluster.data(id)).expect("a writable directory");
        }
        let mut command = cluster.command("restore", id, &cluster.data(id));
        let output = command.arg(file).arg("--replace").args(options).output();
        let output = output.expect("start the binary");
        assert!(output.status.success(), "{}", text(&output));
    }
    (1..=2).for_each(|id| cluster.serve(id));
    Connection::open(&cluster.address(cluster.leader()))
}

fn write(client: &mut Connection) -> u64 {
    assert_eq!(client.call("SET color green"), "+OK");
    client.request("GETV color")[2][1..].parse().expect("a version")
}

/// Versions, feeds, LASTINDEX and WAITINDEX must agree at server 3, whether it replays the log or
/// loads its own snapshot.
fn assert_indexes_agree(cluster: &Cluster, client: &mut Connection) {
    cluster.serve(3);
    for is_restarted in [false, true] {
        let mut other = cluster.client(3);
        let before = write(client);
        assert!(other.retry("LASTINDEX")[1..].parse::<u64>().expect("an index") >= before);
        let mut feed = Connection::open(&cluster.address(3));
        let from = u64::try_from(feed.integer("FEED color")).expect("an index");
        let version = write(client);
        assert!((before + 1..=version).contains(&from), "{before} {from} {version}");
        assert!(feed.line().starts_with(&format!(">{version} ")));
        let start = Instant::now();
        let reached = other.retry(&format!("WAITINDEX {version} 2000"));
        assert!(reached[1..].parse::<u64>().expect("an index") >= version);
        assert!(start.elapsed() < Duration::from_secs(2), "it has waited for the timeout");
        assert_eq!(other.retry(&format!("SET color red IFVER {version}")), "+OK");
        if !is_restarted {
            other.retry(&format!("BACKUP BEGIN {version}"));
            cluster.restart(3);
        }
    }
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn versions_rise_from_each_restore_on_new_disks_to_the_next() {
    let cluster = Cluster::start(3);
    let original = backup(&cluster);
    let mut lost = write(&mut Connection::open(&cluster.address(cluster.leader())));
    let of_a_restore = cluster.path().join("second");
    let named = ["--name", "other"];
    for (file, options) in
        [(&original, &[][..]), (&original, &[]), (&of_a_restore, &[]), (&original, &named)]
    {
        let mut client = replace_on_new_disks(&cluster, file, options);
        let first = write(&mut client);
        assert!(first > lost, "{first} follows {lost}");
        assert_refuses_feed(&cluster, lost);
        assert_indexes_agree(&cluster, &mut client);
        if !of_a_restore.exists() {
            backup_as(&cluster, "second");
        }
        lost = write(&mut client);
    }
}

/// The third server never starts, so the usual upgrade would not reach version 7.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_backup_of_cluster_version_6_gets_new_versions_at_each_restore() {
    let snapshots =
        Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data/formats/cluster-6/snapshots");
    let cluster = Cluster::prepare_open(3);
    let file = cluster.path().join("backup");
    fs::copy(snapshots.join("00000000000000000261-0000000000000001.snap"), &file).expect("a copy");
    let versions = [(); 2].map(|()| write(&mut replace_on_new_disks(&cluster, &file, &[])));
    assert!(versions[1] > versions[0] + 1000, "{versions:?}");
}
