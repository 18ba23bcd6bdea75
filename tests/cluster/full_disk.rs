//! Real processes whose data directories fill up: full servers go on, and none ends (S35).
//!
//! A small `quota_bytes` is a small disk. Real file systems that are full belong to the wide suite:
//! `RAFT_TEST_WIDE=1 cargo test --test cluster full_disk`, as root, for it mounts some.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;
use std::process::Command;
use std::time::{Duration, Instant};

use crate::support::client::{Answer, Client};
use crate::support::typist::Typist;
use crate::support::{Cluster, LEADER_WITHIN, wait_for, wide};

/// Requests are small here, and so is the space reserved for the largest.
const LIMITS: &str = "key_bytes = 1024\nvalue_bytes = 4096\nline_bytes = 16384\n\
                      request_bytes = 16384\ntransaction_bytes = 16384";

/// The size of the values that fill a disk.
const VALUE_BYTES: usize = 4000;

/// Within this time, a server notices that its disk is full, or has room again, and says so.
const NOTICED_WITHIN: Duration = Duration::from_secs(15);

fn prepared(servers: usize, quota_bytes: u64) -> Cluster {
    let cluster = Cluster::prepare(servers);
    let storage = format!(
        "[storage]\nsegment_bytes = 65536\nsnapshot_bytes = 131072\nquota_bytes = {quota_bytes}\n"
    );
    let text = fs::read_to_string(cluster.config()).expect("prepare wrote it");
    fs::write(cluster.config(), format!("[limits]\n{LIMITS}\n\n{storage}\n{text}")).expect("ours");
    cluster
}

fn started(servers: usize, quota_bytes: u64) -> Cluster {
    let cluster = prepared(servers, quota_bytes);
    for id in 1..=servers {
        cluster.init(id);
        cluster.serve(id);
    }
    cluster.leader();
    cluster
}

fn value(number: usize) -> String {
    format!("{number:06}").repeat(VALUE_BYTES / 6)
}

/// If no write succeeds for so long, no snapshot under way makes room: the disk is full.
const FULL_FOR: Duration = Duration::from_secs(1);

/// Sets keys until they are refused for want of room; returns the acknowledged ones.
fn fill(client: &mut Client, prefix: &str) -> BTreeMap<String, String> {
    let mut kept = BTreeMap::new();
    let end = Instant::now() + Duration::from_secs(60);
    let mut taken = Instant::now();
    for number in 0.. {
        assert!(Instant::now() < end, "the disk does not fill up");
        let (key, value) = (format!("{prefix}{number}"), value(number));
        match client.ask(&format!("SET {key} {value}")) {
            Answer::Done(reply) => {
                assert_eq!(reply, "+OK");
                kept.insert(key, value);
                taken = Instant::now();
            }
            Answer::Refused(reply)
                if reply.starts_with("-NOSPACE ") && taken.elapsed() > FULL_FOR =>
            {
                break;
            }
            Answer::Refused(_) => std::thread::sleep(Duration::from_millis(20)),
            Answer::Unknown(_) => {} // it was under way when the disk became full
        }
    }
    assert!(kept.len() > 20, "only {} keys fit", kept.len());
    kept
}

fn assert_there(client: &mut Client, kept: &BTreeMap<String, String>) {
    for (key, value) in kept {
        assert_eq!(client.ask_until_answered(&format!("GET {key}")), format!("+{value}"));
    }
}

/// Deletes this many of the keys.
fn delete(client: &mut Client, kept: &mut BTreeMap<String, String>, count: usize) {
    for _ in 0..count {
        let (key, _) = kept.pop_first().expect("there are as many");
        let reply =
            wait_for("a deletion", NOTICED_WITHIN, || match client.ask(&format!("DEL {key}")) {
                Answer::Done(reply) => Some(reply),
                Answer::Refused(_) | Answer::Unknown(_) => None,
            });
        assert!(reply == ":1" || reply == ":0", "{reply}"); // after an unknown one it is gone
    }
}

fn serves_again(client: &mut Client) {
    wait_for("there is room again", NOTICED_WITHIN, || {
        matches!(client.ask("SET again yes"), Answer::Done(reply) if reply == "+OK").then_some(())
    });
}

/// S35: writes that need room are refused, reads and deletions go on, and when deletions have made
/// room, every server takes writes again by itself. No server ends.
#[test]
fn a_full_cluster_reads_on_deletes_and_serves_again() {
    let cluster = started(3, 2 * 1024 * 1024);
    for id in [cluster.leader(), cluster.follower()] {
        let mut client = cluster.client(id);
        let mut kept = fill(&mut client, &format!("from{id}-"));
        assert_there(&mut client, &kept);
        wait_for("a majority says that it is full", NOTICED_WITHIN, || {
            let says_so = |id: &usize| cluster.log_text(*id).contains("disk full");
            ((1..=3).filter(says_so).count() >= 2).then_some(())
        });
        let most = kept.len() * 3 / 4;
        delete(&mut client, &mut kept, most);
        serves_again(&mut client);
        assert_there(&mut client, &kept);
        let rest = kept.len();
        delete(&mut client, &mut kept, rest);
        for id in 1..=3 {
            assert!(cluster.exited(id).is_none(), "server {id} has ended");
        }
    }
}

/// S35, S27: all servers are killed while they are full. They come back with all acknowledged data,
/// as full as before.
#[test]
fn nothing_acknowledged_is_lost_when_all_are_killed_while_full() {
    let cluster = started(3, 2 * 1024 * 1024);
    let mut client = cluster.client(cluster.leader());
    let mut kept = fill(&mut client, "k");
    for id in 1..=3 {
        cluster.kill(id);
    }
    for id in 1..=3 {
        cluster.serve(id);
    }
    let mut client = cluster.client(cluster.leader());
    assert_there(&mut client, &kept);
    let most = kept.len() * 3 / 4;
    delete(&mut client, &mut kept, most);
    serves_again(&mut client);
    assert_there(&mut client, &kept);
}

/// A quota below the space in use holds back data, but not terms and votes: a server that could not
/// store a term would never have a leader, and nobody could delete anything.
#[test]
fn servers_over_their_quota_elect_a_leader_and_delete() {
    let cluster = started(3, 4 * 1024 * 1024);
    let mut kept = fill(&mut cluster.client(cluster.leader()), "k");
    (1..=3).for_each(|id| cluster.kill(id));
    let text = fs::read_to_string(cluster.config()).expect("prepare wrote it");
    let text = text.replace("quota_bytes = 4194304", "quota_bytes = 1572864");
    fs::write(cluster.config(), text).expect("ours");
    (1..=3).for_each(|id| cluster.serve(id));
    let mut client = cluster.client(cluster.leader());
    assert_there(&mut client, &kept);
    let most = kept.len() * 7 / 8;
    delete(&mut client, &mut kept, most);
    serves_again(&mut client);
    assert_there(&mut client, &kept);
}

/// A follower fills up, and then everything is deleted. The log cannot tell it that: the deletion
/// stands behind entries that do not fit. So the leader sends it a snapshot. Otherwise two of three
/// servers would be up, and no majority, as soon as another one fails.
#[test]
fn a_full_follower_is_sent_what_is_left_of_the_data() {
    let cluster = prepared(3, 0);
    (1..=3).for_each(|id| cluster.init(id));
    (1..=2).for_each(|id| cluster.serve(id));
    let leader = cluster.leader();
    let text = fs::read_to_string(cluster.config()).expect("prepare wrote it");
    let text = text.replace("quota_bytes = 0", "quota_bytes = 2097152");
    fs::write(cluster.config(), text).expect("ours");
    cluster.serve(3);
    // More than a leader sends to a follower that acknowledges nothing.
    let mut client = Typist::at(&cluster.address(leader));
    for part in 0..40 {
        let sets = (0..100).map(|at| format!("SET {} {}\n", 100 * part + at, value(part)));
        client.type_in(&sets.collect::<String>());
        (0..100).for_each(|_| assert_eq!(client.line(), "+OK"));
    }
    let is_full = || cluster.log_text(3).contains("disk full").then_some(());
    wait_for("the small disk is full", NOTICED_WITHIN, is_full);
    assert_eq!(client.one("FLUSHALL"), "+OK");
    let committed = cluster.status(leader).expect("it serves").commit;
    wait_for("it has heard of it", NOTICED_WITHIN, || {
        cluster.status(3).filter(|status| status.applied >= committed)
    });
    cluster.kill(3 - leader);
    let mut client = cluster.client(3);
    assert_eq!(client.ask_until_answered("INCR n"), ":1", "two of three are a majority");
}

/// A file system of a few megabytes.
struct SmallDisk {
    place: PathBuf,
}

impl SmallDisk {
    fn mounted(place: PathBuf, bytes: u64) -> SmallDisk {
        fs::create_dir_all(&place).expect("the directory is ours");
        let mount = Command::new("mount")
            .args(["-t", "tmpfs", "-o", &format!("size={bytes},mode=700"), "tmpfs"])
            .arg(&place)
            .status();
        assert!(mount.is_ok_and(|it| it.success()), "the wide suite needs root, to mount a tmpfs");
        SmallDisk { place }
    }

    /// Another program's file takes all that is left.
    fn fill(&self) {
        let zeros = vec![1; 4096];
        let mut file = fs::File::create(self.place.join("ballast")).expect("there is an inode");
        while std::io::Write::write_all(&mut file, &zeros).is_ok() {}
    }

    fn free(&self) {
        fs::remove_file(self.place.join("ballast")).expect("it was filled");
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        let _ = Command::new("umount").arg("-l").arg(&self.place).status();
    }
}

/// S35: real file systems. With one full follower the cluster goes on; a full leader hands over;
/// when all are full, writes are refused and no server ends; with space again, writes succeed.
#[test]
fn full_file_systems_stop_no_server() {
    if !wide() {
        return;
    }
    let cluster = prepared(3, 0);
    let disks: Vec<SmallDisk> =
        (1..=3).map(|id| SmallDisk::mounted(cluster.data(id), 16 * 1024 * 1024)).collect();
    for id in 1..=3 {
        cluster.init(id);
        cluster.serve(id);
    }
    let mut any = Client::connect(cluster.addresses());
    assert_eq!(any.ask_until_answered("SET before yes"), "+OK");

    let follower = cluster.follower();
    disks[follower - 1].fill();
    wait_for("it says so", NOTICED_WITHIN, || {
        cluster.log_text(follower).contains("disk full").then_some(())
    });
    let mut client = cluster.client(follower);
    for number in 0..100 {
        let reply = client.ask_until_answered(&format!("SET k{number} {}", value(number)));
        assert_eq!(reply, "+OK", "two of three have room");
    }
    disks[follower - 1].free();

    let leader = cluster.leader();
    disks[leader - 1].fill();
    wait_for("a full leader hands over", LEADER_WITHIN, || {
        (cluster.leader() != leader).then_some(())
    });
    assert_eq!(any.ask_until_answered("SET elsewhere yes"), "+OK");

    (1..=3).filter(|id| *id != leader).for_each(|id| disks[id - 1].fill());
    wait_for("all are full", NOTICED_WITHIN, || {
        let answer = any.ask("SET more no");
        matches!(answer, Answer::Refused(reply) if reply.starts_with("-NOSPACE ")).then_some(())
    });
    assert_eq!(any.ask_until_answered("GET elsewhere"), "+yes");
    // Many deletions, one after the other, use up what is left for deletions, too. Reads go on,
    // also under a new leader.
    wait_for("deletions are refused, too, and at once", NOTICED_WITHIN, || {
        (0..100).map(|_| any.ask("DEL before")).find_map(|answer| {
            matches!(answer, Answer::Refused(reply) if reply.starts_with("-NOSPACE ")).then_some(())
        })
    });
    for _ in 0..3 {
        let leader = cluster.leader();
        cluster.client(leader).ask(&format!("RAFT TRANSFER {}", leader % 3 + 1));
        assert_eq!(any.ask_until_answered("GET elsewhere"), "+yes");
    }
    // One server has room again and is restarted, and the leader dies. The third, which is full,
    // must write down that it has met the other's new life, or nobody can be elected. (Perhaps
    // nobody can read, either, as the new leader's first entry may not fit on the full disk.)
    let down = cluster.leader();
    let (restarted, full) = (down % 3 + 1, (down + 1) % 3 + 1);
    disks[restarted - 1].free();
    disks[full - 1].fill(); // to the last block: it may have freed some itself
    cluster.kill(restarted);
    cluster.serve(restarted);
    cluster.kill(down);
    wait_for("a leader of those two", LEADER_WITHIN, || {
        let leads = |id| cluster.status(id).is_some_and(|status| status.role == "leader");
        (leads(restarted) || leads(full)).then_some(())
    });
    disks[down - 1].free();
    cluster.serve(down);
    disks[full - 1].free();
    serves_again(&mut any);
    for id in 1..=3 {
        assert!(cluster.exited(id).is_none(), "server {id} has ended");
    }
}
