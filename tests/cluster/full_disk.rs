//! Servers keep running when their disks fill up (S35).
//!
//! Most tests simulate a small disk with `quota_bytes`. One mounts small file systems and needs
//! root: `cargo test --test cluster -- --ignored full_disk::`.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;
use std::process::Command;
use std::time::{Duration, Instant};

use crate::support::{
    Answer, Client, Cluster, Connection, LEADER_TIMEOUT, SMALL_REQUESTS, wait_for,
};

/// The size of the values that fill a disk.
const VALUE_BYTES: usize = 4000;

/// The longest a server may take to notice that its disk is full or has space again.
const DETECTION_TIMEOUT: Duration = Duration::from_secs(15);

fn prepared(servers: usize, quota_bytes: u64) -> Cluster {
    let cluster = Cluster::prepare(servers);
    let storage = format!(
        "[storage]\nsegment_bytes = 65536\nsnapshot_bytes = 131072\nquota_bytes = {quota_bytes}\n"
    );
    let text = fs::read_to_string(cluster.config()).expect("read cluster.toml");
    fs::write(cluster.config(), format!("[limits]\n{SMALL_REQUESTS}\n\n{storage}\n{text}"))
        .expect("a writable directory");
    cluster
}

fn started(servers: usize, quota_bytes: u64) -> Cluster {
    let cluster = prepared(servers, quota_bytes);
    cluster.start_all();
    cluster
}

fn value(number: usize) -> String {
    format!("{number:06}").repeat(VALUE_BYTES / 6)
}

/// The next snapshot may still free space, and a server begins at most one per second for that
/// purpose. So the disk counts as full only after no write has succeeded for this long.
const FULL_FOR: Duration = Duration::from_secs(3);

/// Sets keys until they are refused with NOSPACE, and returns the acknowledged ones.
fn fill(client: &mut Client, prefix: &str) -> BTreeMap<String, String> {
    let mut acknowledged = BTreeMap::new();
    let end = Instant::now() + Duration::from_secs(60);
    let mut last_success = Instant::now();
    for number in 0.. {
        assert!(Instant::now() < end, "the disk does not fill up");
        let key = format!("{prefix}{number}");
        let value = value(number);
        match client.request(&format!("SET {key} {value}")) {
            Answer::Done(reply) => {
                assert_eq!(reply, "+OK");
                acknowledged.insert(key, value);
                last_success = Instant::now();
            }
            Answer::Refused(reply)
                if reply.starts_with("-NOSPACE ") && last_success.elapsed() > FULL_FOR =>
            {
                break;
            }
            Answer::Refused(_) => std::thread::sleep(Duration::from_millis(20)),
            Answer::Unknown(_) => {} // it was in flight when the disk became full
        }
    }
    assert!(acknowledged.len() > 20, "only {} keys fit", acknowledged.len());
    acknowledged
}

fn assert_readable(client: &mut Client, acknowledged: &BTreeMap<String, String>) {
    for (key, value) in acknowledged {
        assert_eq!(client.retry(&format!("GET {key}")), format!("+{value}"));
    }
}

/// Deletes `count` of the keys.
fn delete(client: &mut Client, acknowledged: &mut BTreeMap<String, String>, count: usize) {
    for _ in 0..count {
        let (key, _) = acknowledged.pop_first().expect("enough keys");
        let reply = wait_for("a deletion", DETECTION_TIMEOUT, || {
            match client.request(&format!("DEL {key}")) {
                Answer::Done(reply) => Some(reply),
                Answer::Refused(_) | Answer::Unknown(_) => None,
            }
        });
        assert!(reply == ":1" || reply == ":0", "{reply}"); // :0 if an earlier attempt worked
    }
}

fn serves_again(client: &mut Client) {
    wait_for("writes succeed again", DETECTION_TIMEOUT, || {
        matches!(client.request("SET again yes"), Answer::Done(reply) if reply == "+OK")
            .then_some(())
    });
}

/// S35: writes are refused, while reads and deletions still work. Once deletions have freed space,
/// every server accepts writes again without a restart.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_full_cluster_recovers_after_deletions() {
    let cluster = started(3, 2 * 1024 * 1024);
    for id in [cluster.leader(), cluster.follower()] {
        let mut client = cluster.client(id);
        let mut acknowledged = fill(&mut client, &format!("from{id}-"));
        assert_readable(&mut client, &acknowledged);
        wait_for("a majority logs a full disk", DETECTION_TIMEOUT, || {
            let has_logged = |id: &usize| cluster.log_text(*id).contains("disk full");
            ((1..=3).filter(has_logged).count() >= 2).then_some(())
        });
        let most = acknowledged.len() * 3 / 4;
        delete(&mut client, &mut acknowledged, most);
        serves_again(&mut client);
        assert_readable(&mut client, &acknowledged);
        let rest = acknowledged.len();
        delete(&mut client, &mut acknowledged, rest);
        for id in 1..=3 {
            assert!(cluster.exited(id).is_none(), "server {id} has exited");
        }
    }
}

/// S35, S27: the servers restart on their full disks with all acknowledged data.
#[test]
fn nothing_acknowledged_is_lost_when_all_are_killed_while_full() {
    let cluster = started(3, 2 * 1024 * 1024);
    let mut client = cluster.client(cluster.leader());
    let mut acknowledged = fill(&mut client, "k");
    for id in 1..=3 {
        cluster.kill(id);
    }
    for id in 1..=3 {
        cluster.serve(id);
    }
    let mut client = cluster.client(cluster.leader());
    assert_readable(&mut client, &acknowledged);
    let most = acknowledged.len() * 3 / 4;
    delete(&mut client, &mut acknowledged, most);
    serves_again(&mut client);
    assert_readable(&mut client, &acknowledged);
}

/// The quota applies to data, but not to terms and votes. Otherwise servers above their quota could
/// never elect a leader, and nothing could be deleted.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn servers_over_their_quota_elect_a_leader_and_delete() {
    let cluster = started(3, 4 * 1024 * 1024);
    let mut acknowledged = fill(&mut cluster.client(cluster.leader()), "k");
    (1..=3).for_each(|id| cluster.kill(id));
    let text = fs::read_to_string(cluster.config()).expect("read cluster.toml");
    let text = text.replace("quota_bytes = 4194304", "quota_bytes = 1572864");
    fs::write(cluster.config(), text).expect("a writable directory");
    (1..=3).for_each(|id| cluster.serve(id));
    let mut client = cluster.client(cluster.leader());
    assert_readable(&mut client, &acknowledged);
    let most = acknowledged.len() * 7 / 8;
    delete(&mut client, &mut acknowledged, most);
    serves_again(&mut client);
    assert_readable(&mut client, &acknowledged);
}

/// A follower fills up, and then all keys are deleted. The deletion comes after entries that do not
/// fit on its disk, so the leader must send a snapshot instead. Otherwise the cluster would no
/// longer tolerate a failure.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_full_follower_recovers_through_a_snapshot() {
    let cluster = prepared(3, 0);
    (1..=3).for_each(|id| cluster.init(id));
    (1..=2).for_each(|id| cluster.serve(id));
    let leader = cluster.leader();
    let text = fs::read_to_string(cluster.config()).expect("read cluster.toml");
    let text = text.replace("quota_bytes = 0", "quota_bytes = 2097152");
    fs::write(cluster.config(), text).expect("a writable directory");
    cluster.serve(3);
    // More than a leader sends to a follower that acknowledges nothing.
    let mut client = Connection::open(&cluster.address(leader));
    for part in 0..40 {
        let sets = (0..100).map(|at| format!("SET {} {}\n", 100 * part + at, value(part)));
        client.send(&sets.collect::<String>());
        (0..100).for_each(|_| assert_eq!(client.line(), "+OK"));
    }
    let is_full = || cluster.log_text(3).contains("disk full").then_some(());
    wait_for("the small disk is full", DETECTION_TIMEOUT, is_full);
    assert_eq!(client.call("FLUSHALL"), "+OK");
    let committed = cluster.status(leader).expect("a running server").commit;
    wait_for("the follower applies FLUSHALL", DETECTION_TIMEOUT, || {
        cluster.status(3).filter(|status| status.applied >= committed)
    });
    cluster.kill(3 - leader);
    let mut client = cluster.client(3);
    assert_eq!(client.retry("INCR n"), ":1", "two of three are a majority");
}

/// The ticks of lease time are commands, but a snapshot of them would free next to nothing.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_lease_does_not_make_an_idle_full_server_repeat_its_snapshot() {
    let cluster = started(1, 2 * 1024 * 1024);
    let mut client = cluster.client(1);
    assert!(client.retry("LEASE GRANT 3600000").starts_with(':'));
    let mut acknowledged = fill(&mut client, "k");
    let saved = || cluster.log_text(1).matches("saved snapshot=").count();
    let before = saved();
    let applied = cluster.status(1).expect("a running server").applied;
    wait_for("ticks of lease time", 4 * DETECTION_TIMEOUT, || {
        cluster.status(1).filter(|status| status.applied >= applied + 20)
    });
    // The snapshot of the last writes may still have been due.
    assert!(saved() <= before + 1, "{}", cluster.log_text(1));
    let most = acknowledged.len() * 3 / 4;
    delete(&mut client, &mut acknowledged, most);
    serves_again(&mut client);
    assert_readable(&mut client, &acknowledged);
}

/// A file system of a few megabytes.
struct SmallDisk {
    path: PathBuf,
}

impl SmallDisk {
    fn mounted(path: PathBuf, bytes: u64) -> SmallDisk {
        fs::create_dir_all(&path).expect("a writable directory");
        let mount = Command::new("mount")
            .args(["-t", "tmpfs", "-o", &format!("size={bytes},mode=700"), "tmpfs"])
            .arg(&path)
            .status();
        assert!(mount.is_ok_and(|it| it.success()), "this test needs root to mount a tmpfs");
        SmallDisk { path }
    }

    /// Takes all free space, as another program might.
    fn fill(&self) {
        let block = vec![1; 4096];
        let mut file = fs::File::create(self.path.join("ballast")).expect("create the file");
        while std::io::Write::write_all(&mut file, &block).is_ok() {}
    }

    fn free(&self) {
        fs::remove_file(self.path.join("ballast")).expect("remove the file");
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        let _ = Command::new("umount").arg("-l").arg(&self.path).status();
    }
}

/// S35, on real file systems: the cluster tolerates a full follower, and a full leader transfers
/// leadership. When all are full, writes are refused until there is space again.
#[test]
#[ignore = "root: mounts a tmpfs"]
fn full_file_systems_stop_no_server() {
    let cluster = prepared(3, 0);
    let disks: Vec<SmallDisk> =
        (1..=3).map(|id| SmallDisk::mounted(cluster.data(id), 16 * 1024 * 1024)).collect();
    for id in 1..=3 {
        cluster.init(id);
        cluster.serve(id);
    }
    let mut any = Client::new(cluster.addresses());
    assert_eq!(any.retry("SET before yes"), "+OK");

    let follower = cluster.follower();
    disks[follower - 1].fill();
    wait_for("the follower logs a full disk", DETECTION_TIMEOUT, || {
        cluster.log_text(follower).contains("disk full").then_some(())
    });
    let mut client = cluster.client(follower);
    for number in 0..100 {
        let reply = client.retry(&format!("SET k{number} {}", value(number)));
        assert_eq!(reply, "+OK", "two of three have free space");
    }
    disks[follower - 1].free();

    let leader = cluster.leader();
    disks[leader - 1].fill();
    wait_for("a full leader transfers leadership", LEADER_TIMEOUT, || {
        (cluster.leader() != leader).then_some(())
    });
    assert_eq!(any.retry("SET elsewhere yes"), "+OK");

    (1..=3).filter(|id| *id != leader).for_each(|id| disks[id - 1].fill());
    wait_for("all are full", DETECTION_TIMEOUT, || {
        let answer = any.request("SET more no");
        matches!(answer, Answer::Refused(reply) if reply.starts_with("-NOSPACE ")).then_some(())
    });
    assert_eq!(any.retry("GET elsewhere"), "+yes");
    // Enough deletions also exhaust the space reserved for deletions. Reads still work, even after
    // a leader change.
    let is_refused = |_| {
        let answer = any.request("DEL before");
        matches!(answer, Answer::Refused(reply) if reply.starts_with("-NOSPACE "))
    };
    assert!((0..20_000).any(is_refused), "deletions are never refused");
    for _ in 0..3 {
        let leader = cluster.leader();
        cluster.client(leader).request(&format!("RAFT TRANSFER {}", leader % 3 + 1));
        assert_eq!(any.retry("GET elsewhere"), "+yes");
    }
    // One server gets space back and restarts, and the leader dies. The third server is still full,
    // but must persist the restarted server's new incarnation, or no election can succeed. Reads
    // are not checked, because the new leader's no-op may not fit on the full disk.
    let down = cluster.leader();
    let restarted = down % 3 + 1;
    let full = (down + 1) % 3 + 1;
    disks[restarted - 1].free();
    disks[full - 1].fill(); // again, because the server may have freed some blocks
    cluster.kill(restarted);
    cluster.serve(restarted);
    cluster.kill(down);
    wait_for("one of the two leads", LEADER_TIMEOUT, || {
        let leads = |id| cluster.status(id).is_some_and(|status| status.role == "leader");
        (leads(restarted) || leads(full)).then_some(())
    });
    disks[down - 1].free();
    cluster.serve(down);
    disks[full - 1].free();
    serves_again(&mut any);
    for id in 1..=3 {
        assert!(cluster.exited(id).is_none(), "server {id} has exited");
    }
}

/// The log of the overwrites is larger than the volume, and the store grows after it has filled it.
#[test]
#[ignore = "root: mounts a tmpfs"]
fn the_log_archive_does_not_take_the_space_of_the_backups() {
    let cluster = Cluster::prepare(1);
    cluster.set("backup", "directory = 'backups'\ninterval_s = 2\nkeep = 1000");
    cluster.enable_http();
    let _disk = SmallDisk::mounted(cluster.path().join("backups"), 8 * 1024 * 1024);
    cluster.start_all();
    let mut client = cluster.client(1);
    let mut set = |key: usize| {
        assert_eq!(client.retry(&format!("SET k{key} {}", value(key).repeat(10))), "+OK");
    };
    (0..300).for_each(|_| set(0));
    cluster.wait_for_log(1, "the archive leaves reserved_bytes=");
    cluster.wait_for_metrics(1, "a lag", |it| it.get("archive_lag_seconds") > 0.0);

    (0..25).for_each(&mut set);
    wait_for("backups displace the log", 2 * DETECTION_TIMEOUT, || {
        let log = cluster.log_text(1);
        let (_, later) = log.split_once("to make space for a backup")?;
        later.contains("keys=25").then_some(())
    });
    assert!(!cluster.log_text(1).contains("no scheduled backup"), "{}", cluster.log_text(1));
}
