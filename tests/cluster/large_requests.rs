//! Requests and replies at the default limits. None of them may cause an election.

use std::fs;
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::thread;
use std::time::{Duration, Instant};

use crate::support::{
    Cluster, Connection, Protocol, REPLY_TIMEOUT, StopOnDrop, free_ports, retry_if_slow, wait_for,
};

const MIB: usize = 1024 * 1024;

fn open(cluster: &Cluster, id: usize) -> Connection {
    Connection::try_open(&cluster.address(id), Protocol::Resp, 4 * REPLY_TIMEOUT).expect("connect")
}

fn term(cluster: &Cluster) -> u64 {
    cluster.status(cluster.leader()).expect("a running server").term
}

/// Runs `work`, and fails if there is an election meanwhile.
fn without_election(cluster: &Cluster, work: impl FnOnce()) -> Result<(), String> {
    let before = term(cluster);
    work();
    let after = term(cluster);
    (after == before).then_some(()).ok_or(format!("the term has risen from {before} to {after}"))
}

/// An MSET whose arguments total 64 MiB plus `excess_bytes`.
fn largest_request(excess_bytes: usize) -> String {
    let value = "v".repeat(16 * MIB);
    let rest = &value["MSETabcd".len() - excess_bytes..];
    format!("MSET a {value} b {value} c {value} d {rest}")
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn the_longest_key_and_value_are_written_through_a_follower() {
    let cluster = Cluster::start(3);
    let key = "k".repeat(64 * 1024);
    let value = "0123456789abcdef".repeat(MIB);
    retry_if_slow(|| {
        without_election(&cluster, || {
            let mut client = open(&cluster, cluster.follower());
            assert_eq!(client.call(&format!("SET {key} {value}")), "+OK");
        })
    });
    for id in 1..=3 {
        assert!(open(&cluster, id).call(&format!("GET {key}"))[1..] == value, "server {id}");
    }
    let reply = open(&cluster, 1).call(&format!("APPEND {key} x"));
    assert!(reply.starts_with("-TOOBIG") && reply.contains("limits.value_bytes"), "{reply}");
}

#[test]
fn a_large_write_that_exceeds_the_quota_is_refused_and_takes_no_space() {
    let cluster = Cluster::prepare(1);
    cluster.set("storage", "segment_bytes = '1MiB'\nquota_bytes = '20MiB'");
    cluster.start_all();
    let mut client = open(&cluster, 1);
    let reply = client.call(&format!("SET large {}", "v".repeat(12 * MIB)));
    assert!(reply.starts_with("-NOSPACE"), "{reply}");
    assert_eq!(client.call("SET small v"), "+OK");
}

/// A pipeline of 64 MiB replies that is not read must not take a multiple of the budget.
#[test]
#[ignore = "slow: moves hundreds of megabytes"]
fn unread_replies_with_many_elements_are_bounded() {
    let cluster = Cluster::prepare(1);
    cluster.limit("client_memory_bytes = '16MiB'\nrequest_deadline_ms = 60000");
    cluster.start_all();
    let mut client = open(&cluster, 1);
    let push = format!("RPUSH list{}", format!(" {}", "e".repeat(1000)).repeat(10_000));
    (1..=6).for_each(|times| assert_eq!(client.integer(&push), times * 10_000));
    let mut reader = open(&cluster, 1);
    reader.send(&Protocol::Resp.encode("LRANGE list 0 -1").repeat(8));
    wait_for("all replies", 4 * REPLY_TIMEOUT, || {
        client.call("INFO commandstats").contains("cmdstat_lrange:calls=8,").then_some(())
    });
    let first_lines = [(); 8].map(|()| reader.reply().swap_remove(0));
    assert_eq!(first_lines[0], "*60000");
    assert!(first_lines[7].starts_with("-OOM") && first_lines[7].contains("client_memory_bytes"));
}

#[test]
#[ignore = "slow: moves hundreds of megabytes"]
fn all_default_limits_are_reached_and_survive_a_snapshot_and_a_restart() {
    let cluster = Cluster::start(3);
    let absent = cluster.follower();
    cluster.kill(absent);
    retry_if_slow(|| {
        let leader = cluster.leader();
        without_election(&cluster, || {
            [leader, 6 - leader - absent]
                .into_iter()
                .for_each(|id| reach_limits(open(&cluster, id)));
        })
    });
    cluster.serve(absent);
    cluster.restart(cluster.leader());
    for id in 1..=3 {
        wait_for("the data", 4 * REPLY_TIMEOUT, || {
            cluster.status(id)?;
            // A server that is still far behind would close the connection of a Redis client.
            let client =
                Connection::try_open(&cluster.address(id), Protocol::Line, 4 * REPLY_TIMEOUT);
            let mut client = client.expect("connect");
            (client.call("LLEN list") == ":1048574").then_some(())?;
            (client.call("STRLEN c") == format!(":{}", 16 * MIB)).then_some(())
        });
    }
}

fn reach_limits(mut client: Connection) {
    let assert_too_big = |reply: String, setting: &str| {
        assert!(reply.starts_with("-TOOBIG") && reply.contains(setting), "{setting}: {reply}");
    };
    assert_eq!(client.call(&largest_request(0)), "+OK");
    assert_too_big(client.call(&largest_request(1)), "limits.request_bytes");
    assert_eq!(client.request("MGET a b c d").iter().map(String::len).sum::<usize>(), 64 * MIB - 2);
    assert_too_big(client.call("MGET a b c d a"), "limits.reply_bytes");

    let push = format!("RPUSH list{}", " e".repeat(MIB - 2));
    client.call("DEL list count");
    assert_eq!(client.call(&push), ":1048574");
    assert_too_big(client.call(&(push + " e")), "limits.arguments");

    for (commands, expected) in [(100_000, "*100000"), (100_001, "-EXECABORT")] {
        let [multi, command, exec] =
            ["MULTI", "INCR count", "EXEC"].map(|it| Protocol::Resp.encode(it));
        client.send(&(multi + &command.repeat(commands) + &exec));
        let last = (0..=commands).map(|_| client.line()).last().expect("replies");
        assert!(last == "+QUEUED" || last.contains("limits.transaction_commands"), "{last}");
        assert!(client.reply()[0].starts_with(expected));
    }
    assert_eq!(client.call("GET count"), "+100000");
}

#[test]
#[ignore = "slow: moves hundreds of megabytes"]
fn many_clients_with_the_largest_requests_all_succeed() {
    let cluster = Cluster::start_with_stable_leader(3);
    let request = largest_request(0);
    thread::scope(|scope| {
        for mut client in (0..9).map(|number| open(&cluster, 1 + number % 3)) {
            let request = &request;
            scope.spawn(move || assert_eq!(client.call(request), "+OK"));
        }
    });
}

/// Relays each connection to `target` at 100 Mbit/s.
fn relay_slowly(listener: &TcpListener, target: &str) {
    fn copy(mut from: TcpStream, mut to: TcpStream) {
        let mut buffer = vec![0; 64 * 1024];
        let mut due = Instant::now();
        while let Ok(bytes @ 1..) = from.read(&mut buffer)
            && to.write_all(&buffer[..bytes]).is_ok()
        {
            due = due.max(Instant::now()) + Duration::from_nanos(80 * bytes as u64);
            thread::sleep(due.saturating_duration_since(Instant::now()));
        }
        drop(to.shutdown(std::net::Shutdown::Both));
    }
    for near in listener.incoming().flatten() {
        let Ok(far) = TcpStream::connect(target) else { continue };
        for (from, to) in [(&near, &far), (&far, &near)] {
            let [from, to] = [from, to].map(|it| it.try_clone().expect("a descriptor"));
            to.set_nodelay(true).expect("an open socket");
            thread::spawn(move || copy(from, to));
        }
    }
}

#[test]
#[ignore = "speed: limits the time of a read"]
fn heartbeats_and_reads_pass_the_largest_entry_on_slow_links() {
    let cluster = Cluster::prepare(3);
    let mut text = fs::read_to_string(cluster.config()).expect("read cluster.toml");
    for (id, port) in (1..=3).zip(free_ports(3)) {
        let advertised = cluster.peer_address(id);
        let target = format!("127.0.0.1:{port}");
        let line = format!("peer = \"{advertised}\"\n");
        text = text.replace(&line, &format!("{line}peer_listen = \"{target}\"\n"));
        let listener = TcpListener::bind(advertised).expect("a free port");
        thread::spawn(move || relay_slowly(&listener, &target));
    }
    fs::write(cluster.config(), text).expect("a writable directory");
    cluster.start_all();

    retry_if_slow(|| {
        let mut writer = open(&cluster, cluster.follower());
        let stop = AtomicBool::new(false);
        let slowest_read = |id| {
            let mut client = open(&cluster, id);
            let mut slowest = Duration::ZERO;
            while !stop.load(Relaxed) {
                let start = Instant::now();
                assert_eq!(client.call("GET missing"), "_");
                slowest = slowest.max(start.elapsed());
                thread::sleep(Duration::from_millis(20));
            }
            slowest
        };
        thread::scope(|scope| {
            let readers = [1, 2, 3].map(|id| scope.spawn(move || slowest_read(id)));
            without_election(&cluster, || {
                let _stopper = StopOnDrop(&stop);
                assert_eq!(writer.call(&largest_request(0)), "+OK");
            })?;
            // The entry is on each link for more than five seconds.
            let slowest = readers.map(|reader| reader.join().expect("every read succeeds"));
            let is_quick = slowest.iter().all(|it| *it < Duration::from_millis(2500));
            is_quick.then_some(()).ok_or(format!("the slowest reads took {slowest:?}"))
        })
    });
}
