//! `raft-server backup` and `restore`: from a running cluster into a new one, and what they must
//! refuse (S34, S45, S72).

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{self, Output};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;
use std::{env, fs, thread};

use raft_server::internals::storage::snapshot::format::{FRAME_HEAD_BYTES, Kind, finish};

use crate::support::{
    Answer, Client, Cluster, Driver, StopOnDrop, free_ports, output_within, text, tool, wait_for,
};

/// Longer than a backup of a small cluster takes on a busy machine.
const TIMEOUT: Duration = Duration::from_secs(30);

fn raft_server(arguments: &[&str]) -> Output {
    output_within(tool(arguments), TIMEOUT)
}

fn path_text(path: &Path) -> &str {
    path.to_str().expect("a UTF-8 path")
}

/// Takes a backup from this server, which must succeed.
fn backup(cluster: &Cluster, id: usize, to: &Path) {
    let output = raft_server(&["backup", "--to", path_text(to), &cluster.address(id)]);
    assert!(output.status.success(), "{}", text(&output));
    let mode = to.metadata().expect("an existing entry").permissions().mode();
    assert_eq!(mode & 0o777, 0o600, "others cannot read it (S97)");
    assert_eq!(leftovers(to), Vec::<String>::new());
}

/// The temporary files next to `file`: those whose names start with its name.
fn leftovers(file: &Path) -> Vec<String> {
    let name = file.file_name().expect("a file name").to_string_lossy().into_owned();
    let directory = fs::read_dir(file.parent().expect("a parent directory")).expect("file access");
    let names = directory.map(|entry| entry.expect("file access").file_name());
    let names = names.map(|other| other.to_string_lossy().into_owned());
    names.filter(|other| other.starts_with(&name) && *other != name).collect()
}

fn restore_command(cluster: &Cluster, id: usize, file: &Path) -> Output {
    let mut command = cluster.command("restore", id, &cluster.data(id));
    command.arg(file);
    output_within(command, TIMEOUT)
}

fn restore_and_serve(cluster: &Cluster, id: usize, file: &Path) {
    let output = restore_command(cluster, id, file);
    assert!(output.status.success(), "{}", text(&output));
    cluster.serve(id);
}

/// A key's value, version, and deadline.
type KeyState = (String, u64, Option<u64>);

/// The keys in a file, as `snapshot dump --state` prints them.
fn dumped(file: &Path) -> BTreeMap<String, KeyState> {
    let output = raft_server(&["snapshot", "dump", "--state", "--json", path_text(file)]);
    assert!(output.status.success(), "{}", text(&output));
    let lines = String::from_utf8(output.stdout).expect("UTF-8");
    let lines = lines.lines().map(|line| -> serde_json::Value {
        serde_json::from_str(line).expect("a JSON object per line")
    });
    let parse = |line: &serde_json::Value| {
        let text = |name: &str| line[name].as_str().map(str::to_owned);
        let version = line["version"].as_u64()?;
        Some((text("key")?, (text("value")?, version, line["deadline_ms"].as_u64())))
    };
    lines.filter_map(|line| parse(&line)).collect()
}

fn done(answer: Answer) -> Option<String> {
    if let Answer::Done(reply) = answer { Some(reply) } else { None }
}

/// A cluster with values, versions, TTLs and a ONCE session, whose servers have all restarted.
fn filled() -> Cluster {
    let cluster = Cluster::start(3);
    let mut client = cluster.client(1);
    for number in 0..50 {
        client.retry(&format!("SET key{number} value{number}"));
    }
    for number in 0..50 {
        client.retry(&format!("SET key{number} again NX"));
        client.retry(&format!("APPEND key{number} !"));
    }
    client.retry("DEL key7");
    client.retry("SET long 1 EX 1000");
    client.retry("SET brief 1 EX 8");
    assert_eq!(client.retry("ONCE till-7 1 INCRBY balance 10"), ":10");
    for id in 1..=3 {
        cluster.restart(id);
        cluster.leader();
        // Use request ids that the new cluster's servers will reuse in their first incarnation.
        for number in 0..20 {
            cluster.client(id).retry(&format!("SET restarted{id} {number}"));
        }
    }
    cluster
}

/// S72: a backup holds every write acknowledged before it, and no partial transaction. The new
/// cluster keeps versions, TTLs and ONCE sessions, and accepts writes on every server.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_backup_under_load_is_restored_into_a_new_cluster() {
    let old = filled();
    let file = old.path().join("backup");
    let acknowledged = under_load(&old, || backup(&old, old.follower(), &file));
    let keys = dumped(&file);
    let number = |key: &str| keys[key].0.parse::<u64>().expect("a number");
    assert_eq!(keys["left"].0, keys["right"].0, "a transaction is only partly included");
    assert_eq!(keys["left"].1, keys["right"].1, "one entry is one version");
    assert!(number("left") >= acknowledged, "{} < {acknowledged}", number("left"));
    assert!(!keys.contains_key("key7"));
    let output = raft_server(&["snapshot", "verify", path_text(&file)]);
    assert!(output.status.success(), "{}", text(&output));

    let new = Cluster::prepare(3);
    (1..=3).for_each(|id| restore_and_serve(&new, id, &file));
    new.leader();
    for id in 1..=3 {
        let mut client = new.client(id);
        for (key, (value, version, deadline)) in &keys {
            if deadline.is_none() {
                let expected = format!("*2\n+{value}\n:{version}");
                assert_eq!(client.retry(&format!("GETV {key}")), expected);
            }
        }
        assert_eq!(client.retry("EXISTS key7"), ":0");
    }
    // These writes must not be mistaken for duplicates of the old cluster's.
    for id in 1..=3 {
        let mut client = new.client(id);
        for number in 0..5 {
            let answer = client.request(&format!("INCR new{id}"));
            assert_eq!(done(answer), Some(format!(":{}", number + 1)), "server {id}");
        }
    }
    let mut client = new.client(2);
    let version = client.retry("GETV new1");
    let version: u64 =
        version.rsplit(':').next().and_then(|it| it.parse().ok()).expect("a version");
    assert!(keys.values().all(|(_, before, _)| *before < version), "versions keep increasing");
    assert_eq!(client.retry("ONCE till-7 1 INCRBY balance 10"), ":10");
    assert_eq!(client.retry("GET balance"), "+10");
    assert_eq!(client.retry("ONCE till-7 2 INCRBY balance 10"), ":20");
    let rest = client.retry("PTTL long");
    let rest: u64 = rest.trim_start_matches(':').parse().expect("a number");
    assert!((1..=1_000_000).contains(&rest), "{rest}");
    new.assert_expired(&["brief".to_owned()].into());
    // The new cluster restarts like any other.
    (1..=3).for_each(|id| new.restart(id));
    new.leader();
    new.assert_servers_equal(&["key1", "new1", "new3", "balance", "left"].map(String::from));
}

/// Runs `during` while a client writes pairs. Returns the highest number that was acknowledged
/// before `during` began.
fn under_load(cluster: &Cluster, during: impl FnOnce()) -> u64 {
    let stop = AtomicBool::new(false);
    let acknowledged = AtomicU64::new(0);
    std::thread::scope(|scope| {
        let mut client = cluster.client(cluster.leader());
        let stop = &stop;
        let acknowledged = &acknowledged;
        scope.spawn(move || {
            let mut number = 0;
            while !stop.load(Ordering::Relaxed) {
                number += 1;
                let lines = ["MULTI", "SET left N", "SET right N", "EXEC"];
                let lines = lines.map(|line| line.replace('N', &number.to_string()));
                if done(client.pipeline(&lines)).is_some_and(|reply| reply.starts_with('*')) {
                    acknowledged.store(number, Ordering::SeqCst);
                } else {
                    client.next_server();
                }
            }
        });
        let enough = || (acknowledged.load(Ordering::SeqCst) > 100).then_some(());
        let stopper = StopOnDrop(stop);
        wait_for("enough writes", TIMEOUT, enough);
        let before = acknowledged.load(Ordering::SeqCst);
        during();
        drop(stopper);
        before
    })
}

/// A cluster of one server with one key, and a backup of it.
fn small() -> (Cluster, PathBuf) {
    let cluster = Cluster::start(1);
    cluster.client(1).retry("SET color blue");
    let file = cluster.path().join("backup");
    backup(&cluster, 1, &file);
    (cluster, file)
}

/// BACKUP blocks, so the polling thread must run it elsewhere and resume the connection afterwards.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_backup_is_complete_when_polled() {
    let cluster = Cluster::start(1);
    let _idle = Driver::Polling.select(&cluster);
    let mut client = cluster.client(1);
    let value = "v".repeat(50_000);
    for number in 0..30 {
        assert_eq!(client.retry(&format!("SET key{number} {value}")), "+OK");
    }
    let file = cluster.path().join("backup");
    backup(&cluster, 1, &file);
    let new = Cluster::prepare(1);
    restore_and_serve(&new, 1, &file);
    let mut client = new.client(1);
    assert_eq!(client.retry("DBSIZE"), ":30");
    assert!(client.retry("GET key29") == format!("+{value}"), "the value is restored");
}

/// Two of three servers are lost permanently. The third server's snapshot and log seed a new
/// cluster, even though that server has since restarted without a leader.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_surviving_data_directory_restores_a_lost_cluster() {
    let old = Cluster::start(3);
    old.client(1).retry("SET color blue");
    old.client(3).retry("RAFT SNAPSHOT");
    wait_for("a snapshot", TIMEOUT, || old.status(3).filter(|status| status.snapshot > 0));
    old.client(1).retry("INCR count");
    let last = old.client(2).retry("INCR count");
    assert_eq!(last, ":2");
    let index: u64 = old.client(2).retry("LASTINDEX")[1..].parse().expect("an index");
    let left = old.data(3);
    wait_for("the surviving disk has the write", TIMEOUT, || {
        let output = raft_server(&["log", "verify", "--json", path_text(&left)]);
        let verdict: serde_json::Value = serde_json::from_slice(&output.stdout).ok()?;
        (verdict["last"]["index"].as_u64()? >= index).then_some(())
    });
    (1..=3).for_each(|id| old.kill(id));
    old.serve(3);
    wait_for("the server is up", TIMEOUT, || old.status(3));

    let new = Cluster::prepare(3);
    let refused = restore_command(&new, 1, &left);
    assert_eq!(refused.status.code(), Some(4), "{}", text(&refused));
    assert!(text(&refused).contains("in use"), "{}", text(&refused));
    old.kill(3);
    let own = restore_command(&old, 1, &left);
    assert_eq!(own.status.code(), Some(3), "{}", text(&own));
    // The snapshot alone lacks the later log entries.
    let snapshot = fs::read_dir(left.join("snapshots")).expect("list the snapshots").next();
    let snapshot = snapshot.expect("a snapshot").expect("a directory entry").path();
    let refused = restore_command(&new, 1, &snapshot);
    assert_eq!(refused.status.code(), Some(2), "{}", text(&refused));
    assert!(text(&refused).contains("restore from that directory"), "{}", text(&refused));
    (1..=3).for_each(|id| restore_and_serve(&new, id, &left));
    let mut client = new.client(new.leader());
    assert_eq!(client.retry("GET color"), "+blue");
    assert_eq!(client.retry("INCR count"), ":3");
    new.assert_servers_equal(&["color", "count"].map(String::from));
}

/// A client may have seen writes that are newer than the backup. If the new cluster reused their
/// indexes, that client would mistake different writes for the ones it knows.
#[test]
fn a_restored_cluster_reuses_no_index() {
    let (old, file) = small();
    let mut client = old.client(1);
    (0..10).for_each(|number| drop(client.retry(&format!("SET color {number}"))));
    let number = |answer: String| -> u64 {
        answer.rsplit(':').next().and_then(|number| number.parse().ok()).expect("a number")
    };
    let lost = number(client.retry("GETV color"));
    old.kill(1);

    let new = Cluster::prepare(1);
    restore_and_serve(&new, 1, &file);
    let mut client = new.client(new.leader());
    client.retry("SET shape round");
    assert!(number(client.retry("GETV shape")) > lost, "a reused version would satisfy IFVER");
    let reply = done(client.request(&format!("FEED color FROM {lost}"))).expect("a reply");
    assert!(reply.contains("no longer kept here"), "{reply}");
    assert_eq!(client.retry("GET color"), "+blue");
}

/// S34, S98: the error has a message and an exit code, and no data directory is created.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn an_invalid_backup_is_refused() {
    let (old, file) = small();
    let whole = fs::read(&file).expect("file access");
    let bad = old.path().join("bad");
    let new = Cluster::prepare(1);
    let mut flipped = whole.clone();
    flipped[whole.len() / 2] ^= 4;
    let cut = whole[..whole.len() - 5].to_vec();
    let grown = [&whole[..], b"x"].concat();
    let cases = [
        (flipped, "damaged"),
        (cut, "damaged"),
        (grown, "damaged"),
        (b"[cluster]\nid = \"what is this?\"\n".to_vec(), "no snapshot frame begins here"),
        (Vec::new(), "ends too early"),
        (of_a_later_format(&whole), "has format 2, but this binary supports format 1"),
    ];
    for (bytes, words) in cases {
        fs::write(&bad, bytes).expect("file access");
        for output in [
            restore_command(&new, 1, &bad),
            raft_server(&["snapshot", "verify", path_text(&bad)]),
            raft_server(&["snapshot", "dump", "--state", path_text(&bad)]),
        ] {
            assert_eq!(output.status.code(), Some(5), "{}", text(&output));
            assert!(text(&output).contains(words), "{words}: {}", text(&output));
        }
        assert!(!new.data(1).exists(), "no data directory is created");
    }
    assert_eq!(restore_command(&new, 1, &old.path().join("none")).status.code(), Some(1));
    let own = restore_command(&old, 1, &file);
    assert_eq!(own.status.code(), Some(3), "{}", text(&own));
    assert!(text(&own).contains("a different id"), "{}", text(&own));
    let output = restore_command(&new, 1, &file);
    assert!(output.status.success(), "{}", text(&output));
    let again = restore_command(&new, 1, &file);
    assert_eq!(again.status.code(), Some(4), "{}", text(&again));
    assert!(text(&again).contains("already holds a server's data"), "{}", text(&again));
    new.serve(1);
    new.leader();
    assert_eq!(new.client(1).retry("GET color"), "+blue");
}

/// A header of a later format, with a valid checksum.
fn of_a_later_format(whole: &[u8]) -> Vec<u8> {
    let length = u32::from_le_bytes(whole[4..8].try_into().expect("four bytes"));
    let mut frame = whole[..FRAME_HEAD_BYTES + length as usize].to_vec();
    frame[FRAME_HEAD_BYTES] = 2;
    finish(0, Kind::Header, &mut frame);
    frame
}

/// An existing file of the same name stays unchanged.
#[test]
fn a_backup_that_fails_leaves_nothing_behind() {
    let (cluster, file) = small();
    let whole = fs::read(&file).expect("file access");
    let address = cluster.address(1);
    let to = path_text(&file);
    let output = raft_server(&["backup", "--to", to, &address]);
    assert_eq!(output.status.code(), Some(1), "{}", text(&output));
    assert!(text(&output).contains("--force"), "{}", text(&output));
    assert_eq!(fs::read(&file).expect("file access"), whole);

    // The final rename would replace a symlink, or a device such as /dev/null.
    let link = cluster.path().join("latest");
    std::os::unix::fs::symlink(&file, &link).expect("a writable directory");
    let output = raft_server(&["backup", "--force", "--to", path_text(&link), &address]);
    assert_eq!(output.status.code(), Some(1), "{}", text(&output));
    assert!(link.is_symlink() && fs::read(&file).expect("file access") == whole);

    cluster.client(1).retry("SET color green");
    // The temporary file of an interrupted backup is overwritten.
    fs::write(cluster.path().join("backup.new"), b"half").expect("file access");
    let output = raft_server(&["backup", "--force", "--json", "--to", to, &address]);
    assert!(output.status.success(), "{}", text(&output));
    let json: serde_json::Value = serde_json::from_slice(&output.stdout).expect("JSON");
    assert_eq!((json["keys"].as_u64(), json["cluster"].as_str()), (Some(1), Some(&*cluster.id)));
    let length = fs::metadata(&file).expect("an existing entry").len();
    assert_eq!(json["bytes"].as_u64(), Some(length));
    assert_eq!(dumped(&file)["color"].0, "green");
    assert_eq!(leftovers(&file), Vec::<String>::new());

    let other = cluster.path().join("other");
    let closed_port = format!("127.0.0.1:{}", free_ports(1)[0]);
    let output = raft_server(&["backup", "--to", path_text(&other), &closed_port]);
    assert_eq!(output.status.code(), Some(1), "{}", text(&output));
    assert_eq!(raft_server(&["backup", &closed_port]).status.code(), Some(2));
    let output = raft_server(&["backup", "--to", path_text(&other), &closed_port, &address]);
    assert!(output.status.success(), "the next server is tried: {}", text(&output));
}

/// Writing a large snapshot can outlast the request deadline. If the retry asked for a newer index,
/// the snapshot in progress would always be too old and the backup would never finish.
#[test]
fn a_slow_snapshot_is_requested_again_with_the_same_index() {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let address = listener.local_addr().expect("a local address").to_string();
    let server = thread::spawn(move || {
        let (mut client, _) = listener.accept().expect("accept");
        let mut words = BufReader::new(client.try_clone().expect("a descriptor")).lines();
        let mut wait_for = |word: &str| {
            let mut words = words.by_ref().map(|line| line.expect("read a line"));
            words.find(|line| line == word).expect("the expected request");
        };
        wait_for("LASTINDEX");
        client.write_all(b":7\r\n").expect("send");
        for answer in [&b"*0\r\n"[..], b"-TRYAGAIN enough\r\n"] {
            wait_for("BEGIN");
            wait_for("7");
            client.write_all(answer).expect("send");
        }
    });
    let file = env::temp_dir().join(format!("raft-server-never-{}", process::id()));
    let output = raft_server(&["backup", "--to", path_text(&file), &address]);
    server.join().expect("two requests for the same index");
    assert_eq!(output.status.code(), Some(10), "{}", text(&output));
    assert!(text(&output).contains("enough"), "{}", text(&output));
}

/// Without a majority, a server does not know which writes were acknowledged.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_backup_without_a_majority_is_refused() {
    let cluster = Cluster::start(3);
    cluster.client(1).retry("SET color blue");
    cluster.kill(1);
    cluster.kill(2);
    let file = cluster.path().join("backup");
    let output = raft_server(&["backup", "--to", path_text(&file), &cluster.address(3)]);
    assert_eq!(output.status.code(), Some(10), "{}", text(&output));
    assert!(!file.exists() && leftovers(&file).is_empty());
}

/// BACKUP READ needs a BACKUP BEGIN, and reads its snapshot even after a newer one is taken.
#[test]
fn a_connection_keeps_its_snapshot_open() {
    let cluster = Cluster::start(1);
    let mut client = cluster.client(1);
    client.retry("SET color blue");
    let refused = done(client.request("BACKUP READ 1 0 10")).expect("a reply");
    assert!(refused.starts_with("-ERR BACKUP READ: no BACKUP BEGIN"), "{refused}");
    let index = client.retry("LASTINDEX");
    let index = index.trim_start_matches(':');
    let started = done(client.request(&format!("BACKUP BEGIN {index}"))).expect("a reply");
    let numbers: Vec<&str> = started.lines().skip(1).map(|line| &line[1..]).collect();
    let [first, _, length] = numbers[..] else { panic!("index, term and length: {started}") };
    assert!(first.parse::<u64>().expect("an index") >= index.parse().expect("an index"));
    let read = |client: &mut Client, offset: &str| {
        done(client.request(&format!("BACKUP READ {first} {offset} 4"))).expect("a reply")
    };
    assert_eq!(read(&mut client, "0"), "+RSH1");
    assert_eq!(read(&mut client, length), "+\"\"", "a read past the end is empty");
    // A newer snapshot replaces this one on disk, but not for this connection.
    let mut other = cluster.client(1);
    other.retry("SET color green");
    let later = other.retry("LASTINDEX");
    let started = done(other.request(&format!("BACKUP BEGIN {}", &later[1..]))).expect("a reply");
    assert!(!started.contains(&format!(":{first}\n")), "{started}");
    assert_eq!(read(&mut client, "0"), "+RSH1");
}

/// S45: restored and empty servers must not form one cluster. Here the restored ones are the
/// majority.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn an_empty_server_does_not_join_restored_ones() {
    let (_old, file) = small();
    let new = Cluster::prepare(3);
    new.init(3);
    new.serve(3);
    (1..=2).for_each(|id| restore_and_serve(&new, id, &file));
    assert!(new.leader() <= 2);
    assert_eq!(new.client(1).retry("GET color"), "+blue");
    assert_refused_for_origin(&new, 3);
    assert_eq!(
        new.status(3).expect("a running server").applied,
        0,
        "the empty server receives no entries"
    );
}

/// Here the empty servers are the majority, and the restored one keeps its data.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn restored_data_is_not_replaced_by_empty_servers() {
    let (_old, file) = small();
    let new = Cluster::prepare(3);
    for id in 2..=3 {
        new.init(id);
        new.serve(id);
    }
    restore_and_serve(&new, 1, &file);
    assert!(new.leader() >= 2);
    new.client(2).retry("SET color red");
    assert_refused_for_origin(&new, 1);
    assert_refused_for_origin(&new, 2);
    assert_eq!(done(new.client(1).request("GET color STALE")), Some("+blue".to_owned()));
}

/// If it started empty, a cluster of one would serve an empty store, and two such servers would
/// outvote a server that has the data.
#[test]
fn a_restored_server_does_not_start_without_its_snapshot() {
    let (_old, file) = small();
    let new = Cluster::prepare(1);
    assert!(restore_command(&new, 1, &file).status.success());
    let snapshots = new.data(1).join("snapshots");
    let entries = fs::read_dir(&snapshots).expect("list the directory");
    let names: Vec<_> = entries.map(|entry| entry.expect("a file name").path()).collect();
    let [snapshot] = &names[..] else { panic!("expected one snapshot, found {names:?}") };
    let aside = new.path().join("aside");
    fs::rename(snapshot, &aside).expect("rename");
    let refused = new.serve_refused(1, &new.data(1));
    assert_eq!(refused.status.code(), Some(5), "{}", text(&refused));

    fs::rename(&aside, snapshot).expect("rename");
    new.serve(1);
    assert_eq!(new.client(1).retry("GET color"), "+blue");
}

fn assert_refused_for_origin(cluster: &Cluster, id: usize) {
    wait_for(&format!("server {id} logs the reason"), TIMEOUT, || {
        cluster.log_text(id).contains("do not begin with the same data").then_some(())
    });
}
