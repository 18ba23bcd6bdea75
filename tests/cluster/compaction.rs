//! Snapshots, log compaction and rolling restarts. Tiny thresholds make the servers compact all the
//! time.

use std::assert_matches;
use std::fs;
use std::time::{Duration, Instant};

use raft_server::internals::kv::StateMachine;
use raft_server::internals::storage::disk::RealDisk;
use raft_server::internals::storage::snapshot::{self, Snapshots, file_name};
use raft_server::internals::storage::state_file;
use raft_server::raft::types::{EntryId, Index, Term};
use rustix::process::Signal;

use crate::support::{
    Answer, Cluster, Connection, LEADER_TIMEOUT, Load, SMALL_REQUESTS, retry_if_slow, wait_for,
    wide,
};

/// A snapshot every 40 entries, tiny segments and no log tail, so any follower that was down needs
/// a snapshot.
fn tiny_cluster(count: usize) -> Cluster {
    tiny_cluster_keeping(0, count)
}

/// The same, but keeps `log_tail_bytes` of the log for lagging followers.
fn tiny_cluster_keeping(log_tail_bytes: u64, count: usize) -> Cluster {
    let cluster = Cluster::prepare(count);
    let tiny = "segment_bytes = 4096\nsnapshot_bytes = 4096\nsnapshot_entries = 40";
    cluster.set("storage", &format!("{tiny}\nlog_tail_bytes = {log_tail_bytes}"));
    cluster.limit(SMALL_REQUESTS);
    cluster.start_all();
    cluster
}

/// Pipelines SETs and returns the last reply. An added option prevents coalescing, so that each SET
/// is its own entry.
fn pipeline(address: &str, sets: impl Iterator<Item = String>) -> String {
    /// Without a bound, both sides would block in a write once the socket buffers are full.
    const IN_FLIGHT_MAX: usize = 500;
    let mut connection = Connection::open(address);
    let mut in_flight = 0;
    let mut reply = String::new();
    for set in sets {
        connection.send(&format!("{set} KEEPTTL\n"));
        in_flight += 1;
        if in_flight == IN_FLIGHT_MAX {
            reply = connection.line();
            in_flight -= 1;
        }
    }
    for _ in 0..in_flight {
        reply = connection.line();
    }
    reply
}

fn segments(cluster: &Cluster, id: usize) -> usize {
    let files = fs::read_dir(cluster.data(id).join("journal")).expect("list the journal").flatten();
    // How many files are kept for reuse depends on how fast the log has grown.
    files.filter(|file| !file.file_name().to_string_lossy().starts_with("spare")).count()
}

/// S37, S59: servers are killed repeatedly while they write, rename and send snapshots and compact
/// their logs. Nothing is lost.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn servers_killed_while_they_compact_start_again() {
    let cluster = tiny_cluster(3);
    let load = Load::mixed(&cluster.addresses());
    let observed = load.run(|| {
        for round in 0..if wide() { 60 } else { 8 } {
            let victim = round % 3 + 1;
            // Vary the moment of the kill.
            std::thread::sleep(Duration::from_millis(120 + 37 * (round as u64 % 5)));
            cluster.kill(victim);
            cluster.leader();
            cluster.serve(victim);
            wait_for("the restarted server answers", cluster.start_timeout(), || {
                cluster.status(victim)
            });
        }
    });
    observed.check();
    cluster.leader();
    cluster.assert_expired(&observed.expiring_keys());
    cluster.assert_servers_equal(&load.keys);
    for id in 1..=3 {
        let status = cluster.status(id).expect("a running server");
        assert!(status.snapshot > 0 && status.first_index > 1, "server {id}: {status:?}");
    }
}

/// S83: a follower is down during several compactions. It returns under load, installs a snapshot,
/// and continues with the log after it.
#[test]
fn a_server_that_missed_everything_is_sent_a_snapshot() {
    let cluster = tiny_cluster(3);
    let absent = cluster.follower();
    cluster.kill(absent);
    let leader = cluster.leader();
    let set = |i: u32| format!("SET old{} {}", i % 3000, "x".repeat(200));
    assert_eq!(pipeline(&cluster.address(leader), (0..6000).map(set)), "+OK");
    // The leader retains the log for one election timeout, in case the follower returns.
    wait_for("compaction while a follower is down", LEADER_TIMEOUT, || {
        pipeline(&cluster.address(leader), (0..50).map(set));
        cluster.status(leader).filter(|status| status.first_index > 5000)
    });

    let load = Load::mixed(&cluster.addresses());
    let observed = load.run(|| {
        cluster.serve(absent);
        wait_for("the follower catches up", LEADER_TIMEOUT, || {
            cluster.status(absent).filter(|status| status.applied > 6000)
        });
        std::thread::sleep(Duration::from_millis(400)); // let clients use the follower
    });
    observed.check();
    cluster.wait_for_log(absent, "installed snapshot=");
    cluster.assert_expired(&observed.expiring_keys());
    assert_eq!(cluster.client(absent).retry("DBSIZE"), { cluster.client(leader).retry("DBSIZE") });
    let keys: Vec<String> = (0..3000).step_by(100).map(|i| format!("old{i}")).collect();
    cluster.assert_servers_equal(&keys);
}

/// The segments that the snapshot covers are deleted, and all data is still there.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn recovery_starts_from_the_snapshot() {
    let cluster = tiny_cluster(1);
    let set = |i: u32| format!("SET key{i} value{i}");
    assert_eq!(pipeline(&cluster.address(1), (0..3000).map(set)), "+OK");
    wait_for("old segments are removed", LEADER_TIMEOUT, || {
        let status = cluster.status(1)?;
        (status.first_index > 2500 && segments(&cluster, 1) < 10).then_some(())
    });
    cluster.kill(1);
    cluster.serve(1);
    cluster.leader();
    let status = cluster.status(1).expect("a running server");
    assert!(status.first_index > 2500, "{status:?}");
    assert_eq!(cluster.client(1).retry("DBSIZE"), ":3000");
    assert_eq!(cluster.client(1).retry("GET key1234"), "+value1234");
    cluster.wait_for_log(1, "loaded snapshot=");
}

/// A crash between renaming a new snapshot and deleting the old one leaves both. Recovery must
/// delete the old one before it opens the journal, which may need that space on a full disk.
#[test]
fn recovery_removes_an_obsolete_snapshot_first() {
    let cluster = tiny_cluster(1);
    let set = |i: u32| format!("SET key{i} value{i}");
    assert_eq!(pipeline(&cluster.address(1), (0..300).map(set)), "+OK");
    wait_for("a snapshot", LEADER_TIMEOUT, || cluster.status(1).filter(|it| it.snapshot > 100));
    cluster.kill(1);
    let older = cluster.data(1).join("snapshots").join(file_name(EntryId::new(Term(1), Index(9))));
    fs::write(&older, "left over from a crash").expect("a writable directory");
    let obstacle = cluster.data(1).join("journal/00000001.seg.new");
    fs::create_dir(&obstacle).expect("a writable directory");
    let refused = cluster.serve_refused(1, &cluster.data(1));
    assert!(!older.exists(), "{}", String::from_utf8_lossy(&refused.stderr));
    fs::remove_dir(&obstacle).expect("remove the obstacle");
    cluster.serve(1);
    wait_for("the server is up", cluster.start_timeout(), || cluster.status(1));
    assert_eq!(cluster.client(1).retry("DBSIZE"), ":300");
}

/// S72: a snapshot holds everything that decides whether a command executes: cached ONCE replies,
/// versions and deadlines.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_retry_is_recognized_after_a_snapshot_install() {
    let cluster = tiny_cluster(3);
    let leader = cluster.leader();
    let absent = cluster.follower();
    cluster.kill(absent);
    let mut client = cluster.client(leader);
    assert_eq!(client.retry("ONCE till 1 INCRBY balance 10"), ":10");
    assert_eq!(client.retry("SET brief x PX 1500"), "+OK");
    let version = client.retry("GETV balance");
    // The leader retains the log for one election timeout, in case the follower returns.
    wait_for("compaction while a follower is down", LEADER_TIMEOUT, || {
        pipeline(&cluster.address(leader), (0..100).map(|i| format!("SET key{i} x")));
        cluster.status(cluster.leader()).filter(|status| status.first_index > 500)
    });
    cluster.serve(absent);
    wait_for("the follower catches up", LEADER_TIMEOUT, || {
        cluster.status(absent).filter(|status| status.applied > 500)
    });
    cluster.wait_for_log(absent, "installed snapshot=");
    // Make it the leader, so that replies depend on the installed snapshot.
    wait_for("the follower leads", LEADER_TIMEOUT, || {
        let led = cluster.leader();
        let to = format!("RAFT TRANSFER {absent}");
        (led == absent).then_some(()).or_else(|| {
            let _begun = cluster.client(led).request(&to);
            None
        })
    });
    let mut client = cluster.client(absent);
    assert_eq!(client.retry("ONCE till 1 INCRBY balance 10"), ":10");
    assert_eq!(client.retry("GET balance"), "+10");
    assert_eq!(client.retry("GETV balance"), version);
    wait_for("the key expires", LEADER_TIMEOUT, || {
        (client.retry("GET brief") == "_").then_some(())
    });
}

/// S68: the servers restart one at a time, as in an upgrade. Clients of the others see no error,
/// because a leader transfers leadership before it exits.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_rolling_restart_fails_no_request() {
    let cluster = Cluster::start(3);
    for _ in 0..if wide() { 5 } else { 1 } {
        (1..=3).for_each(|id| _ = restart_under_load(&cluster, id));
    }
}

#[test]
#[ignore = "speed: limits a pause"]
fn a_rolling_restart_is_a_short_pause() {
    let cluster = Cluster::start(3);
    for _ in 0..if wide() { 5 } else { 1 } {
        (1..=3).for_each(|id| retry_if_slow(|| restart_under_load(&cluster, id)));
    }
}

/// Asserts the results, and returns whether the pause was short.
fn restart_under_load(cluster: &Cluster, id: usize) -> Result<(), String> {
    let leads = cluster.leader() == id;
    let stalled = cluster.disk_stall_time();
    let others: Vec<String> =
        (1..=3).filter(|other| *other != id).map(|other| cluster.address(other)).collect();
    let clients = (0..6).map(|i| vec![others[i % 2].clone()]).collect();
    let key = format!("count{id}");
    let load = Load { clients, keys: vec![key], rotate: false, only_increments: true };
    let observed = load.run(|| {
        std::thread::sleep(Duration::from_millis(200)); // let the load start
        cluster.signal(id, Signal::TERM);
        let status = cluster.wait_exit(id, Duration::from_secs(6));
        assert_eq!(status.code(), Some(0), "{}", cluster.log_text(id));
        cluster.leader();
        cluster.serve(id);
        wait_for("the restarted server responds", cluster.start_timeout(), || cluster.status(id));
    });
    assert!(observed.failures.is_empty(), "clients of the others saw: {:?}", observed.failures);
    println!("server {id}, leader: {leads}: the longest pause was {:?}", observed.slowest);
    if leads {
        assert!(cluster.log_text(id).contains("leadership transfer to="), "no leadership transfer");
    }
    cluster.pause_is_below(Duration::from_secs(1), observed.slowest, stalled)
}

/// diss. §3.10: the chosen server wins in one election. Impossible transfers are refused.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn raft_transfer_moves_leadership() {
    let cluster = Cluster::start_with_stable_leader(3);
    let leader = cluster.leader();
    let follower = cluster.follower();
    let term = cluster.status(leader).expect("a running server").term;
    let mut client = cluster.client(follower);
    let refused = client.request(&format!("RAFT TRANSFER {follower}"));
    assert_matches!(&refused, Answer::Refused(text) if text.starts_with("-NOTLEADER"));
    let mut client = cluster.client(leader);
    let unknown = client.request("RAFT TRANSFER 9");
    assert_matches!(&unknown, Answer::Done(text) if text.starts_with("-ERR"));
    let since = Instant::now();
    let started = client.request(&format!("RAFT TRANSFER {follower}"));
    assert_matches!(&started, Answer::Done(text) if text.starts_with('+'));
    wait_for("the target leads", LEADER_TIMEOUT, || (cluster.leader() == follower).then_some(()));
    println!("transferred within {:?}", since.elapsed());
    let status = cluster.status(follower).expect("a running server");
    assert_eq!(status.term, term + 1, "in one election");
}

#[test]
fn raft_snapshot_ignores_the_thresholds() {
    let cluster = Cluster::start(1);
    assert_eq!(cluster.client(1).retry("SET color blue"), "+OK");
    assert_eq!(cluster.status(1).expect("a running server").snapshot, 0);
    let started = cluster.client(1).retry("RAFT SNAPSHOT");
    assert!(started.starts_with('+'), "{started}");
    wait_for("a snapshot", LEADER_TIMEOUT, || {
        cluster.status(1).filter(|status| status.snapshot > 0)
    });
}

/// Replaces a server's snapshot with a valid file that holds a different state, as memory
/// corruption might.
fn falsify_snapshot(cluster: &Cluster, id: usize) {
    let open = || {
        let disk =
            RealDisk::open(&cluster.data(id).join("snapshots")).expect("a snapshot directory");
        let options = snapshot::Options::new(cluster.id.clone());
        Snapshots::open(disk, options).expect("open the snapshots")
    };
    let (snapshots, found) = open();
    let file = found.newest.expect("a snapshot");
    let id = file.id();
    let membership = file.header().membership.clone();
    let mut state = StateMachine::default();
    for index in 1..=id.last.index.0 {
        state.apply_leader_entry(index, id.timestamp.0, None, &mut Vec::new());
    }
    fs::remove_file(file.path()).expect("a writable directory");
    state_file::save(&snapshots, &cluster.id, membership, id, &state).expect("write the snapshot");
}

/// A server whose state hash differs from the majority's exits with an error. The others keep
/// serving.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_diverged_server_exits() {
    // Keep the log, because installing a snapshot would repair the diverged server.
    let cluster = tiny_cluster_keeping(1 << 20, 3);
    let diverged = cluster.follower();
    let leader = cluster.leader();
    pipeline(&cluster.address(leader), (0..200).map(|i| format!("SET key{i} x")));
    let commit = cluster.status(leader).expect("the leader's status").commit;
    wait_for("the follower catches up and takes a snapshot", LEADER_TIMEOUT, || {
        cluster.status(diverged).filter(|status| status.snapshot > 0 && status.applied >= commit)
    });
    cluster.kill(diverged);
    falsify_snapshot(&cluster, diverged);
    cluster.serve(diverged);
    // Hashes are compared every few hundred entries. Use new keys: the old ones would repair it.
    let leader = cluster.leader();
    pipeline(&cluster.address(leader), (0..600).map(|i| format!("SET other{i} y")));
    let status = cluster.wait_exit(diverged, LEADER_TIMEOUT);
    assert_eq!(status.code(), Some(5), "{}", cluster.log_text(diverged));
    let log = cluster.log_text(diverged);
    assert!(log.contains("is not that of a majority"), "{log}");
    for id in (1..=3).filter(|id| *id != diverged) {
        assert_eq!(cluster.client(id).retry("GET key7"), "+x");
        assert!(cluster.exited(id).is_none(), "the other servers keep running");
    }
}
