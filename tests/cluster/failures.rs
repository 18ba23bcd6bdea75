//! Real processes: servers are killed, paused, restarted and misused while clients watch.
//!
//! Each test names the rows of the failure scenarios that it covers. `RAFT_TEST_WIDE=1` runs
//! longer.

use std::fs;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::process::Command;
use std::time::{Duration, Instant};

use crate::support::load::Load;
use crate::support::{BINARY, Cluster, LEADER_WITHIN, copy_dir, in_time, text, wait_for, wide};
use raft_server::raft::message::{AppendEntries, Message, Round};
use raft_server::raft::types::{Entry, EntryId, Index, Payload, ServerId, Stamp, Term};
use raft_server::sim::linearizability::Operation;
use raft_server::transport::dial::{CONNECT_MAX, dial};
use raft_server::transport::frame::Frame;
use raft_server::transport::hello::{Identity, Memory, Run};
use raft_server::transport::link::{PeerLink, Sent};
use rustix::fs::{CWD, FileType, Mode, mknodat};
use rustix::process::{Resource, Rlimit, Signal, prlimit};

/// How often a test repeats its fault.
fn rounds() -> usize {
    if wide() { 10 } else { 1 }
}

/// Gives the load time to work, at first and between faults; no event is waited for.
fn load_a_while() {
    std::thread::sleep(Duration::from_millis(if wide() { 2000 } else { 400 }));
}

fn open(address: &str) -> TcpStream {
    let stream = TcpStream::connect(address).expect("the server listens");
    stream.set_read_timeout(Some(Duration::from_secs(20))).expect("a socket option");
    stream
}

fn ids(operations: &[Operation]) -> usize {
    operations.iter().filter(|operation| operation.ret.is_some()).count()
}

/// Clients of a server that takes long to start: one that sends a request is refused, so that it
/// can go elsewhere; one that sends nothing yet is served when the start is over.
#[test]
fn a_server_that_takes_long_to_start_says_so() {
    let cluster = Cluster::prepare(1);
    cluster.init(1);
    // The start reads a segment that does not end: it is a pipe.
    let segment = cluster.data(1).join("journal/00000002.seg");
    let (kind, mode) = (FileType::Fifo, Mode::RUSR | Mode::WUSR);
    mknodat(CWD, &segment, kind, mode, 0).expect("a pipe can have a name");
    cluster.serve(1);
    let connect = || TcpStream::connect(cluster.address(1)).ok();
    let mut waits = wait_for("it listens", LEADER_WITHIN, connect);
    let mut asks = open(&cluster.address(1));
    asks.write_all(b"*1\r\n$4\r\nPING\r\n").expect("it is open");
    let mut said = String::new();
    asks.read_to_string(&mut said).expect("it is told, and the connection ends");
    assert!(said.starts_with("-LOADING this server is starting, reading the journal, "), "{said}");
    let status = Command::new(BINARY).args(["status", &cluster.address(1)]).output();
    let status = text(&status.expect("the binary runs"));
    assert!(status.contains("LOADING"), "{status}");
    drop(fs::OpenOptions::new().write(true).open(&segment).expect("the server reads it"));
    waits.write_all(b"SET a 1\nGET a\n").expect("it is open");
    let mut replies = BufReader::new(waits).lines();
    let mut reply = || replies.next().expect("it is open").expect("it is served");
    assert_eq!((reply(), reply()), ("+OK".to_owned(), "+1".to_owned()));
}

/// S22, S59, S71: clients of the two other servers see a pause when the leader is killed: no error,
/// and every INCR is counted exactly once.
#[test]
fn a_killed_leader_is_a_pause_for_clients_of_the_others() {
    let cluster = Cluster::start(3);
    (0..rounds()).for_each(|_| in_time(|| kill_the_leader_under_load(&cluster)));
}

fn kill_the_leader_under_load(cluster: &Cluster) -> Result<(), String> {
    let (leader, hung) = (cluster.leader(), cluster.disks_hung());
    let others: Vec<usize> = (1..=3).filter(|id| *id != leader).collect();
    let clients = (0..8).map(|i| vec![cluster.address(others[i % 2])]).collect();
    let key = format!("visits{}", cluster.status(leader).expect("the leader answers").term);
    let load = Load { clients, keys: vec![key.clone()], hop: false, only_increments: true };
    let seen = load.run(|| {
        load_a_while();
        cluster.kill(leader);
        cluster.leader();
        load_a_while();
    });
    assert!(seen.trouble.is_empty(), "clients of the others saw: {:?}", seen.trouble);
    seen.check();
    let pause = cluster.pause_is_below(Duration::from_secs(3), seen.slowest, hung);
    let total = cluster.client(others[0]).ask_until_answered(&format!("GET {key}"));
    assert_eq!(total, format!("+{}", ids(&seen.history)), "no INCR is lost or doubled");
    cluster.serve(leader);
    cluster.leader();
    cluster.assert_servers_equal(&[key]);
    pause
}

fn killed_under_load(servers: usize, role: fn(&Cluster) -> usize) {
    let cluster = Cluster::start(servers);
    let load = Load::hopping(&cluster.addresses());
    let seen = load.run(|| {
        for _ in 0..rounds() {
            load_a_while();
            let victim = role(&cluster);
            cluster.kill(victim);
            cluster.leader();
            load_a_while();
            cluster.serve(victim);
            wait_for("the restarted server answers", LEADER_WITHIN, || cluster.status(victim));
        }
        load_a_while();
    });
    seen.check();
    cluster.leader();
    cluster.assert_expired(&seen.brief_keys());
    cluster.assert_servers_equal(&load.keys);
}

/// S26, S40, S59: hopping clients, and the leader dies and comes back.
#[test]
fn a_killed_leader_comes_back() {
    killed_under_load(3, Cluster::leader);
}

/// S26, S40, S59: hopping clients, and a follower dies and comes back.
#[test]
fn a_killed_follower_comes_back() {
    killed_under_load(3, Cluster::follower);
}

/// S59: the same with five servers.
#[test]
fn five_servers_lose_their_leader() {
    killed_under_load(5, Cluster::leader);
}

/// S21, S61: a leader that slept through an election answers no stale read when it wakes up.
#[test]
fn a_paused_leader_wakes_up_deposed() {
    let cluster = Cluster::start(3);
    let load = Load::hopping(&cluster.addresses());
    let seen = load.run(|| {
        for _ in 0..rounds() {
            load_a_while();
            let leader = cluster.leader();
            let term = cluster.status(leader).expect("the leader answers").term;
            cluster.pause(leader);
            let awake = (1..=3).find(|id| *id != leader).expect("three servers");
            wait_for("an election without the sleeper", LEADER_WITHIN, || {
                cluster.status(awake).filter(|s| s.term > term && s.committed_in_term)
            });
            cluster.resume(leader);
            load_a_while();
        }
    });
    seen.check();
    cluster.leader();
    cluster.assert_expired(&seen.brief_keys());
    cluster.assert_servers_equal(&load.keys);
}

/// S3, S22, S60: all die at once and come back in another order; no acknowledged write is lost.
#[test]
fn all_servers_killed_at_once_lose_nothing() {
    let cluster = Cluster::start(3);
    let load = Load::hopping(&cluster.addresses());
    let seen = load.run(|| {
        for _ in 0..rounds() {
            load_a_while();
            let term = cluster.status(cluster.leader()).expect("the leader answers").term;
            for id in 1..=3 {
                cluster.signal(id, Signal::KILL);
            }
            for id in [3, 1, 2] {
                cluster.wait_exit(id, Duration::from_secs(10));
                cluster.serve(id);
            }
            let now = cluster.status(cluster.leader()).expect("the leader answers").term;
            assert!(now > term, "S3: term {now} follows {term}");
            load_a_while();
        }
    });
    seen.check();
    cluster.assert_servers_equal(&load.keys);
}

/// S33: one server alone is a cluster, and keeps what it acknowledged.
#[test]
fn one_server_is_a_cluster() {
    let cluster = Cluster::start(1);
    assert_eq!(cluster.client(1).ask_until_answered("INCR visits"), ":1");
    cluster.restart(1);
    cluster.leader();
    assert_eq!(cluster.client(1).ask_until_answered("INCR visits"), ":2");
}

/// S44: a server that lost its disk must not vote again under its old id.
#[test]
fn a_wiped_data_directory_is_refused_with_instructions() {
    let cluster = Cluster::start(3);
    let victim = cluster.follower();
    cluster.kill(victim);
    fs::remove_dir_all(cluster.data(victim)).expect("the directory is ours");
    let output = cluster.serve_refused(victim, &cluster.data(victim));
    let said = text(&output);
    assert!(!output.status.success() && said.contains("init"), "it says what to do: {said}");
    assert!(!cluster.data(victim).exists(), "nothing was created in passing");
    // Nor does a new `init` under the old id get in, however often its server is started: the
    // others remember the old data directory.
    cluster.init(victim);
    let other = cluster.leader();
    let refusals = || cluster.log_text(victim).matches("comes with another data directory").count();
    for _ in 0..3 {
        let before = refusals();
        cluster.serve(victim);
        let refused = || (refusals() > before).then_some(());
        wait_for("it is refused again", LEADER_WITHIN, refused);
        cluster.kill(victim);
    }
    let accepted = format!("peer=n{victim} connected incarnation=");
    assert_eq!(cluster.log_text(other).matches(&accepted).count(), 1, "the old one, once");
}

/// A whole cluster can be made anew, one host after the other. The old servers turn away from a new
/// one. It must not remember them as met, or it would refuse their successors.
#[test]
fn a_cluster_is_made_anew_host_by_host() {
    let cluster = Cluster::start(3);
    assert_eq!(cluster.client(1).ask_until_answered("INCR n"), ":1");
    for id in 1..=3 {
        cluster.kill(id);
        fs::remove_dir_all(cluster.data(id)).expect("the directory is ours");
        cluster.init(id);
        cluster.serve(id);
        let turned_away = || cluster.log_text(id).contains("another data directory").then_some(());
        if id == 1 {
            wait_for("the old ones have dialled it", LEADER_WITHIN, turned_away);
        }
    }
    assert_eq!(cluster.client(1).ask_until_answered("INCR n"), ":1", "nothing is left");
    for id in 1..=3 {
        let follows = || cluster.status(id).filter(|status| status.commit > 1).map(drop);
        wait_for("all of them belong to it", LEADER_WITHIN, follows);
    }
}

/// S44: nobody can read a log in which one refused server causes ten lines a second for as long as
/// it is refused.
#[test]
fn a_refused_server_does_not_fill_the_logs() {
    let cluster = Cluster::start(3);
    let victim = cluster.follower();
    cluster.kill(victim);
    fs::remove_dir_all(cluster.data(victim)).expect("the directory is ours");
    cluster.init(victim);
    let lines = |id| cluster.log_text(id).lines().count();
    let before: Vec<usize> = (1..=3).map(lines).collect();
    cluster.serve(victim);
    // All have dialled in vain for some seconds.
    wait_for("each of them sums its failures up", LEADER_WITHIN, || {
        (1..=3).all(|id| cluster.log_text(id).contains("failures=16")).then_some(())
    });
    for id in 1..=3 {
        let more = lines(id) - before[id - 1];
        assert!(more < 70, "server {id} has written {more} lines");
    }
}

/// S20, S45: a server that is started on an old copy of its data directory has forgotten what it
/// promised since. It is refused, and does not get in by being started again and again.
#[test]
fn a_copied_data_directory_is_refused() {
    let cluster = Cluster::start(3);
    let victim = cluster.follower();
    cluster.kill(victim);
    let copy = cluster.path().join("copy");
    copy_dir(&cluster.data(victim), &copy);
    let meetings = || cluster.log_text(victim).matches("connected to peer=").count();
    for _ in 0..2 {
        let before = meetings();
        cluster.serve(victim); // its incarnation rises beyond the copy's
        let met = || (meetings() == before + 2).then_some(());
        wait_for("the others have met it", LEADER_WITHIN, met);
        wait_for("it follows", LEADER_WITHIN, || cluster.status(victim).filter(|it| it.commit > 0));
        cluster.kill(victim);
    }
    let before = meetings();
    let original = cluster.data(victim);
    fs::rename(&original, cluster.path().join("original")).expect("the directory is ours");
    fs::rename(&copy, &original).expect("the directory is ours");
    let refusals = || {
        let said = cluster.log_text(victim);
        let refused =
            ["comes with incarnation", "comes twice", "an old copy of its data directory"];
        refused.iter().map(|words| said.matches(words).count()).sum::<usize>()
    };
    for _ in 0..5 {
        let refused_before = refusals();
        cluster.serve(victim);
        let refused = || (refusals() >= refused_before + 2).then_some(());
        wait_for("both others refuse it", LEADER_WITHIN, refused);
        cluster.kill(victim);
    }
    assert_eq!(meetings(), before, "nobody has taken it for the original");
}

/// S46: two processes must not write into one data directory.
#[test]
fn a_second_process_on_a_data_directory_is_refused() {
    let cluster = Cluster::start(1);
    let output = cluster.serve_refused(1, &cluster.data(1));
    assert_eq!(output.status.code(), Some(4), "{}", text(&output));
}

/// S92: a data directory of one cluster is not served as a part of another.
#[test]
fn a_data_directory_of_another_cluster_is_refused() {
    let cluster = Cluster::prepare(1);
    cluster.init(1);
    let changed = fs::read_to_string(cluster.config())
        .expect("we wrote it")
        .replace(&cluster.id, "another-cluster");
    fs::write(cluster.config(), changed).expect("the directory is ours");
    let output = cluster.serve_refused(1, &cluster.data(1));
    let said = text(&output);
    assert_eq!(output.status.code(), Some(4), "{said}");
    assert!(said.contains(&cluster.id) && said.contains("another-cluster"), "both names: {said}");
}

/// S67: SIGTERM under load ends a server within 5 s with success, and loses nothing. SIGHUP, which
/// comes when a terminal is closed, ends none.
#[test]
fn sigterm_ends_a_server_in_order() {
    let cluster = Cluster::start(3);
    let load = Load::hopping(&cluster.addresses());
    let seen = load.run(|| {
        let leader = cluster.leader();
        cluster.signal(leader, Signal::HUP);
        wait_for("it notices", Duration::from_secs(5), || {
            cluster.log_text(leader).contains("the server goes on").then_some(())
        });
        load_a_while();
        let leader = cluster.leader();
        cluster.signal(leader, Signal::TERM);
        let status = cluster.wait_exit(leader, Duration::from_secs(5));
        assert_eq!(status.code(), Some(0), "a server that was asked to stop has succeeded");
        cluster.leader();
        cluster.serve(leader);
        load_a_while();
    });
    seen.check();
    cluster.leader();
    cluster.assert_expired(&seen.brief_keys());
    cluster.assert_servers_equal(&load.keys);
}

/// A leader without a majority steps down, and nobody leads: that hand-over must count as failed.
#[test]
fn a_hand_over_to_a_hung_server_has_failed() {
    let cluster = Cluster::start_patient(3);
    let leader = cluster.leader();
    for id in (1..=3).filter(|id| *id != leader) {
        cluster.pause(id);
    }
    cluster.signal(leader, Signal::TERM);
    cluster.wait_exit(leader, Duration::from_secs(6));
    let log = cluster.log_text(leader);
    let told =
        log.lines().find(|line| line.contains("ending hand-over to=")).expect("it has tried");
    assert!(told.contains(" failed ") && !log.contains(" done "), "{told}");
}

/// A second signal ends a server at once, whatever it is busy with: here it has no server to hand
/// over to, and no majority for the write that is pending.
#[test]
fn a_second_signal_ends_a_server_at_once() {
    let cluster = Cluster::start_patient(3);
    let leader = cluster.leader();
    let others = (1..=3).filter(|&id| id != leader);
    others.for_each(|id| cluster.pause(id));
    let mut stream = open(&cluster.address(leader));
    stream.write_all(b"SET pending 1\n").expect("the server reads");
    let says = |what: &str| {
        wait_for(what, Duration::from_secs(5), || {
            cluster.log_text(leader).contains(what).then_some(())
        })
    };
    cluster.signal(leader, Signal::TERM);
    says("stops accepting");
    cluster.signal(leader, Signal::TERM);
    let status = cluster.wait_exit(leader, Duration::from_secs(1));
    assert_eq!(status.code(), Some(0));
    says("a second signal: stopping at once");
}

/// A port that is in use is reported with its address and an exit code of its own.
#[test]
fn a_port_in_use_is_exit_code_6() {
    let cluster = Cluster::prepare(1);
    cluster.init(1);
    let address = cluster.address(1);
    let _occupied = TcpListener::bind(&address).expect("it was free a moment ago");
    let output = cluster.serve_refused(1, &cluster.data(1));
    assert_eq!(output.status.code(), Some(6), "{}", text(&output));
    assert!(text(&output).contains(&address), "it names the address: {}", text(&output));
}

/// S75: ten thousand lines through one connection with half-close: as many replies, in order.
#[test]
fn ten_thousand_lines_are_ten_thousand_replies() {
    let cluster = Cluster::start(3);
    let mut stream = open(&cluster.address(cluster.follower()));
    let mut writer = stream.try_clone().expect("a socket can be shared");
    let sender = std::thread::spawn(move || {
        let lines: String = (0..10_000).map(|_| "INCR lines\n").collect();
        writer.write_all(lines.as_bytes()).expect("the server reads");
        writer.shutdown(Shutdown::Write).expect("half-close");
    });
    let mut replies = String::new();
    stream.read_to_string(&mut replies).expect("the server answers and closes");
    sender.join().expect("the sender ends");
    let expected: String = (1..=10_000).map(|number| format!(":{number}\n")).collect();
    assert!(replies == expected, "{} replies, in another order", replies.lines().count());
}

/// The session on the first screen of the README, byte for byte.
#[test]
fn the_transcript_of_the_readme_is_true() {
    const TRANSCRIPT: &str = "SET color blue\n+OK\nGET color\n+blue\nGET nothing\n_\n\
        CAS color blue \"dark blue\"\n:1\nINCR visits\n:1\nPREFIX c LIMIT 2\n*2\n+color\n\
        +dark blue\nGET color extra\n-ERR GET takes 1 argument, got 2\n";
    let cluster = Cluster::start(3);
    let mut stream = BufReader::new(open(&cluster.address(cluster.follower())));
    for line in TRANSCRIPT.split_inclusive('\n') {
        if line.starts_with(['+', '-', ':', '_', '*']) {
            let mut reply = String::new();
            stream.read_line(&mut reply).expect("the server answers");
            assert_eq!(reply, line);
        } else {
            stream.get_mut().write_all(line.as_bytes()).expect("the server reads");
        }
    }
}

/// S76: a client that asks for much and never reads is cut off, and the others do not notice.
#[test]
fn a_client_that_never_reads_is_cut_off() {
    let cluster = Cluster::prepare(1);
    cluster.limit("request_arrival_ms = 1000");
    cluster.init(1);
    cluster.serve(1);
    cluster.leader();
    let mut client = cluster.client(1);
    let mut silent = open(&cluster.address(1));
    silent.set_write_timeout(Some(Duration::from_secs(1))).expect("a socket option");
    let big = "x".repeat(60_000);
    assert_eq!(client.ask_until_answered(&format!("SET big {big}")), "+OK");
    // 60 MB of replies are asked for, several times what a connection may leave unread.
    let asked = "GET big\n".repeat(1000);
    silent.write_all(asked.as_bytes()).expect("the server reads");
    let start = Instant::now();
    assert_eq!(client.ask_until_answered("PING"), "+PONG");
    assert!(start.elapsed() < Duration::from_secs(1), "others are served meanwhile");
    wait_for("the silent client is cut off", Duration::from_secs(15), || {
        silent.write_all(b"\n").err()
    });
    drop(silent);
    assert_eq!(client.ask_until_answered("STRLEN big"), ":60000");
}

/// S74: connections that end in the middle of a command execute nothing and leave nothing behind.
#[test]
fn half_commands_are_never_executed() {
    let cluster = Cluster::start(1);
    let mut client = cluster.client(1);
    let line = "SET half 100";
    for length in 1..=line.len() {
        let mut stream = open(&cluster.address(1));
        stream.write_all(&line.as_bytes()[..length]).expect("the server reads");
        stream.shutdown(Shutdown::Write).expect("half-close");
        let mut reply = String::new();
        stream.read_to_string(&mut reply).expect("the server closes");
        assert!(reply.starts_with("-ERR unterminated line"), "{reply:?}");
    }
    assert_eq!(client.ask_until_answered("GET half"), "_");
}

/// S86: a request that has begun must arrive within 30 s. That is long: only the wide suite waits.
#[test]
fn a_slow_line_is_cut_off() {
    if !wide() {
        println!("belongs to the wide suite: RAFT_TEST_WIDE=1");
        return;
    }
    let cluster = Cluster::start(1);
    let mut stream = open(&cluster.address(1));
    stream.set_read_timeout(Some(Duration::from_secs(45))).expect("a socket option");
    stream.write_all(b"SET slow").expect("the server reads");
    let mut reply = String::new();
    stream.read_to_string(&mut reply).expect("the server closes the connection within 45 s");
    assert_eq!(cluster.client(1).ask_until_answered("GET slow"), "_");
}

/// S76: a pipeline of small requests has a gigabyte of answers, and they are never all in memory.
#[cfg(target_os = "linux")]
#[test]
fn a_pipeline_of_large_answers_takes_bounded_memory() {
    let (peak_kib, got) = peak_after("GET large\n", 1000);
    assert_eq!(got, 1000 * (LARGE_BYTES + "+\n".len()));
    assert!(peak_kib < 300 * 1024, "1000 answers of 1 MB took {peak_kib} KiB");
}

/// S76: nor are the values between the changes, though each of them is the answer to a GET.
#[cfg(target_os = "linux")]
#[test]
fn a_pipeline_of_changes_to_a_large_value_takes_bounded_memory() {
    let (peak_kib, got) = peak_after("SETRANGE large 0 y\nGET large\n", 2000);
    assert_eq!(got, 2000 * (format!(":{LARGE_BYTES}\n+\n").len() + LARGE_BYTES));
    assert!(peak_kib < 400 * 1024, "2000 values of 1 MB took {peak_kib} KiB");
}

/// S76: nor are the keys that SCAN finds, though none of them takes much.
#[cfg(target_os = "linux")]
#[test]
fn a_pipeline_of_scans_takes_bounded_memory() {
    // The values come first, and what follows them waits until they are read.
    let ask = "GET large\n".repeat(40) + &"SCAN 0 COUNT 1000\n".repeat(3600);
    let (peak_kib, got) = peak_after(&ask, 1);
    assert!(got > 40 * LARGE_BYTES + 3600 * KEYS);
    assert!(peak_kib < 100 * 1024, "3600 lists of {KEYS} keys took {peak_kib} KiB");
}

/// How many short keys there are beside the large value.
#[cfg(target_os = "linux")]
const KEYS: usize = 1000;

/// The length of a large value.
#[cfg(target_os = "linux")]
const LARGE_BYTES: usize = 16 * 60_000;

/// Sends `ask`, about the value `large`, so many times before it reads any reply. Returns the
/// server's peak memory in KiB, and the length of all replies in bytes.
#[cfg(target_os = "linux")]
fn peak_after(ask: &str, times: usize) -> (usize, usize) {
    let cluster = Cluster::start(1);
    cluster.leader();
    let mut setter = open(&cluster.address(1));
    let part = "x".repeat(LARGE_BYTES / 16);
    for _ in 0..16 {
        setter.write_all(format!("APPEND large {part}\n").as_bytes()).expect("it reads");
    }
    let short: String = (0..KEYS).map(|number| format!("SET {number} v\n")).collect();
    setter.write_all(short.as_bytes()).expect("it reads");
    let mut replies = BufReader::new(setter).lines();
    for _ in 0..16 + KEYS {
        replies.next().expect("a reply for each").expect("it writes");
    }
    let mut greedy = open(&cluster.address(1));
    greedy.write_all(ask.repeat(times).as_bytes()).expect("it reads");
    greedy.shutdown(Shutdown::Write).expect("half-close");
    // The client reads only when the server goes no further without that.
    let mut last = (0, Instant::now());
    wait_for("the server waits", LEADER_WITHIN, || {
        let requests = cluster.status(1)?.applied;
        if requests != last.0 {
            last = (requests, Instant::now());
        }
        (last.1.elapsed() > Duration::from_millis(300)).then_some(())
    });
    let got = std::io::copy(&mut greedy, &mut std::io::sink()).expect("all of it");
    (cluster.peak_memory_kib(1), usize::try_from(got).expect("it fits"))
}

/// S34: a server whose disk fails while it serves ends with exit code 7, and the others go on. (The
/// disk "fails" because the system lets the process write no file any further.)
#[test]
fn a_server_whose_disk_fails_ends() {
    let cluster = Cluster::prepare(3);
    for id in 1..=3 {
        cluster.init(id);
        cluster.serve(id);
    }
    let leader = cluster.leader();
    let victim = leader % 3 + 1;
    let none = Rlimit { current: Some(1), maximum: None };
    prlimit(Some(cluster.pid(victim)), Resource::Fsize, none).expect("it is ours");
    let mut client = cluster.client(leader);
    let ended = wait_for("it ends", LEADER_WITHIN, || {
        assert!(client.ask_until_answered("INCR n").starts_with(':'));
        cluster.exited(victim)
    });
    assert_eq!(ended.code(), Some(7));
    assert!(client.ask_until_answered("INCR n").starts_with(':'), "two are a majority");
}

/// S64: a server in which a thread has panicked is worse than no server, above all if the thread
/// had the lock. Here a peer that breaks its promises causes the panic: it sends another entry in
/// place of a committed one.
#[test]
fn a_panic_ends_the_whole_server() {
    struct Nobody;
    impl Memory for Nobody {
        fn last_met(&self, _: ServerId) -> Option<Run> {
            None
        }
        fn recognise(&self, _: &Identity, _: Option<Run>) -> Result<(), String> {
            Ok(())
        }
    }
    let cluster = Cluster::prepare(3);
    cluster.init(1);
    cluster.serve(1);
    let liar = Identity {
        cluster_id: cluster.id.clone(),
        server: ServerId(2),
        incarnation: 1,
        run_id: 1,
        directory: Some(1),
        membership: (1..=3).map(ServerId).collect(),
        has_joined: false,
    };
    let address = cluster.peer_address(1);
    let dialled = wait_for("it accepts peers", LEADER_WITHIN, || {
        dial(&address, None, CONNECT_MAX, &liar, ServerId(1), &Nobody).ok()
    });
    let link = PeerLink::default();
    link.install(dialled);
    for term in [Term(50), Term(60)] {
        let entry = Entry {
            id: EntryId::new(term, Index(1)),
            stamp: Stamp::default(),
            payload: Payload::Noop,
        };
        let message = AppendEntries {
            term,
            prev: EntryId::ZERO,
            entries: vec![entry],
            leader_commit: Index(1),
            round: Round(0),
        };
        let frame = Frame { raft: vec![Message::AppendEntries(message)], gateway: Vec::new() };
        assert!(matches!(link.lock_if_up().expect("it is up").send(&frame), Sent::All));
    }
    assert_eq!(cluster.wait_exit(1, LEADER_WITHIN).code(), Some(1));
    let said = cluster.log_text(1);
    assert!(said.contains("panicked") && said.contains("Leader Completeness"), "{said}");
}
