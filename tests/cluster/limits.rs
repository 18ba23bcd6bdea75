//! The `[limits]` settings that only a running server can show. The parser's limits are tested in
//! `src/protocol/tests`, the gateway's in `src/server/tests` and Raft's in `tests/raft`.

use std::io::Read;
use std::time::{Duration, Instant};

use crate::support::{
    Answer, Client, Cluster, Connection, Driver, Protocol, REPLY_TIMEOUT, wait_for,
};

/// Starts only server 1 of a cluster of `servers`, with these `[limits]`. With more than one server
/// there is no leader.
fn serve(servers: usize, limits: &str) -> Cluster {
    let cluster = Cluster::prepare(servers);
    cluster.limit(limits);
    cluster.init(1);
    cluster.serve(1);
    if servers == 1 {
        cluster.wait_until_settled();
    } else {
        wait_for("the server is up", REPLY_TIMEOUT, || cluster.status(1));
    }
    cluster
}

/// The client gets an error, and can connect once another client has left.
#[test]
fn connections_above_the_limit_are_refused() {
    let cluster = serve(1, "connections = 6");
    let address = cluster.address(1);
    // If one is refused, close them all before the next attempt.
    let mut clients = wait_for("earlier status connections are closed", REPLY_TIMEOUT, || {
        let mut all: Vec<Connection> = (0..6).map(|_| Connection::open(&address)).collect();
        all.iter_mut().all(|client| client.call("PING") == "+PONG").then_some(all)
    });
    for _ in 0..32 {
        let mut above = Connection::open(&address);
        assert_eq!(above.line(), "-ERR max number of clients reached");
        assert_eq!(above.line(), "", "the server closes");
    }
    // A thread of its own writes the log.
    let log = wait_for("the 32nd refusal is logged", REPLY_TIMEOUT, || {
        Some(cluster.log_text(1)).filter(|log| log.contains("times=32: too many connections"))
    });
    let lines = log.lines().filter(|line| line.contains("refusing client")).count();
    assert!((1..16).contains(&lines), "repeated refusals must not flood the log:\n{log}");
    clients.pop();
    wait_for("a connection is accepted again", REPLY_TIMEOUT, || {
        let mut late = Connection::open(&address);
        late.send("PING\n");
        (late.line() == "+PONG").then_some(())
    });
}

/// S86: the timeout starts with a request's first byte, so an idle connection stays open.
#[test]
fn an_unfinished_request_times_out() {
    check_unfinished_request(Driver::Blocking);
}

#[test]
fn an_unfinished_request_times_out_when_polled() {
    check_unfinished_request(Driver::Polling);
}

fn check_unfinished_request(driver: Driver) {
    let cluster = serve(1, "request_arrival_ms = 400");
    let _idle = driver.select(&cluster);
    let mut idle = Connection::open(&cluster.address(1));
    let mut client = Connection::open(&cluster.address(1));
    let started = Instant::now();
    client.send("PI");
    client.send("NG\nSET sl");
    assert_eq!(client.line(), "+PONG");
    assert_eq!(client.line(), "-ERR the request did not arrive within 400 ms");
    assert!(started.elapsed() >= Duration::from_millis(400), "not sooner");
    assert!(started.elapsed() < Duration::from_secs(5), "{:?}", started.elapsed());
    assert_eq!(client.line(), "", "the server closes");
    assert_eq!(idle.call("GET sl"), "_", "a partial request is not executed");
}

/// The rest of the request arrives while the server process is stopped.
#[test]
fn a_server_pause_does_not_time_out_a_request() {
    check_server_pause(Driver::Blocking);
}

#[test]
fn a_server_pause_does_not_time_out_a_request_when_polled() {
    check_server_pause(Driver::Polling);
}

fn check_server_pause(driver: Driver) {
    const TIMEOUT: Duration = Duration::from_millis(400);
    let cluster = serve(1, "request_arrival_ms = 400");
    let _idle = driver.select(&cluster);
    let mut client = Connection::open(&cluster.address(1));
    client.send("PING\nPI"); // arrives in one piece
    assert_eq!(client.line(), "+PONG");
    cluster.pause(1);
    client.send("NG\n");
    std::thread::sleep(2 * TIMEOUT);
    cluster.resume(1);
    assert_eq!(client.line(), "+PONG");
}

/// The server stops reading requests while replies are unread. That time must not count against a
/// partly received request.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn backpressure_does_not_time_out_a_request() {
    const TIMEOUT: Duration = Duration::from_secs(3);
    /// Far more than the server and the kernel can buffer.
    const REPLIES: usize = 1000;
    let limits =
        "request_arrival_ms = 3000\nunread_reply_bytes = 4194304\npipeline_commands = 10000";
    let cluster = serve(1, limits);
    let mut client = Connection::open(&cluster.address(1));
    assert_eq!(client.call(&format!("SET k {}", "x".repeat(60_000))), "+OK");
    client.send(&format!("{}SET late", "GET k\n".repeat(REPLIES)));
    // Read steadily, reaching half of the replies only after the arrival timeout has passed. Send
    // one more byte of the unfinished request while the server is applying backpressure.
    let started = Instant::now();
    for read in 1..=REPLIES {
        assert_eq!(client.line().len(), 60_001);
        if read == REPLIES / 10 {
            client.send("r");
        }
        let share = u32::try_from(read.min(REPLIES / 2)).expect("a small number");
        while started.elapsed() < 3 * TIMEOUT * share / 1000 {
            std::thread::sleep(Duration::from_millis(1));
        }
    }
    std::thread::sleep(TIMEOUT / 5); // still within the restarted timeout
    client.send(" v\n");
    assert_eq!(client.line(), "+OK");
}

/// Without a leader, the request is refused when its deadline passes.
#[test]
fn a_request_is_answered_at_its_deadline() {
    let cluster = serve(3, "request_deadline_ms = 1000");
    let mut client = Connection::open(&cluster.address(1));
    let sent = Instant::now();
    let answer = client.call("SET k v");
    assert!(answer.starts_with("-NOLEADER"), "{answer}");
    assert!(sent.elapsed() >= Duration::from_millis(900), "{:?}", sent.elapsed());
    assert!(sent.elapsed() < Duration::from_secs(4), "{:?}", sent.elapsed());
}

/// The store stops growing at its limit, on every server. A server that starts with a full store
/// still serves reads, and deletions free capacity.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn keys_and_values_take_bounded_memory() {
    const VALUE_BYTES: usize = 1000;
    let cluster = Cluster::prepare(3);
    cluster.limit("store_bytes = 100000");
    cluster.start_all();
    let leader = cluster.leader();
    let mut client = cluster.client(leader);
    let value = "v".repeat(VALUE_BYTES);
    let taken = (0..200)
        .take_while(|number| match client.request(&format!("SET key{number} {value}")) {
            Answer::Done(_) => true,
            Answer::Refused(why) if why.starts_with("-NOSPACE ") => false,
            other => panic!("{other:?}"),
        })
        .count();
    assert!((50..=100_000 / VALUE_BYTES).contains(&taken), "{taken} keys");
    let id = cluster.follower();
    cluster.client(id).retry("DBSIZE"); // a read waits until it has applied everything
    cluster.client(id).retry("RAFT SNAPSHOT");
    wait_for("a snapshot", REPLY_TIMEOUT, || {
        let status = Connection::open(&cluster.address(id)).request("STATUS");
        status.iter().all(|line| line != "+snapshot: 0").then_some(())
    });
    (1..=3).for_each(|id| cluster.kill(id));
    cluster.serve(id);
    wait_for("the server is up", REPLY_TIMEOUT, || cluster.status(id));
    let mut client = Connection::open(&cluster.address(id));
    let refusal = client.call("SET one more");
    assert!(refusal.starts_with("-NOSPACE ") && refusal.contains("memory"), "{refusal}");
    assert!(client.request("STATUS").contains(&"+memory_full: yes".to_owned()));
    (1..=3).filter(|other| *other != id).for_each(|other| cluster.serve(other));
    assert_eq!(cluster.client(id).retry("DBSIZE"), format!(":{taken}"));
    assert_eq!(client.call("GET key0"), format!("+{value}"));
    let renewed = client.call(&format!("SET key0 {value} IFEQ {value} PX 100000"));
    assert_eq!(renewed, "+OK", "a lock can still be renewed");
    assert_eq!(client.call("DEL key0 key1"), ":2");
    assert_eq!(client.call("SET one more"), "+OK");
}

/// The server stops reading from a connection at its pipeline limits. There is no leader here, so
/// requests stay pending until their deadline.
#[test]
fn pending_requests_per_connection_are_bounded() {
    let limits = "request_deadline_ms = 4000\npipeline_commands = 4\npipeline_bytes = 2000";
    let cluster = serve(3, limits);
    let mut watcher = Connection::open(&cluster.address(1));
    let mut has_client = |name: &str| {
        watcher.request("CLIENT LIST").iter().any(|line| line.contains(&format!(" name={name} ")))
    };
    let mut clients = Vec::new();
    // The number and length of the pending requests, and whether the next request is read.
    for (name, count, bytes, is_read) in [
        ("few", 3, 5, true),
        ("many", 4, 5, false),
        ("short", 2, 880, true),
        ("long", 2, 1000, false),
    ] {
        let mut client = Connection::open(&cluster.address(1));
        let get = format!("GET {}\n", "k".repeat(bytes));
        client.send(&format!("CLIENT SETNAME {name}\n{}", get.repeat(count)));
        wait_for("the requests are read", REPLY_TIMEOUT, || has_client(name).then_some(()));
        let next = format!("{name}-next");
        client.send(&format!("CLIENT SETNAME {next}\n"));
        if is_read {
            wait_for("the next request is read", REPLY_TIMEOUT, || has_client(&next).then_some(()));
        } else {
            let started = Instant::now();
            while started.elapsed() < Duration::from_millis(300) {
                assert!(!has_client(&next), "{count} of {bytes} bytes");
                std::thread::sleep(Duration::from_millis(10));
            }
        }
        clients.push((client, count));
    }
    // Nothing is lost: all pending requests are answered, and then the next one.
    for (client, count) in &mut clients {
        assert_eq!(client.line(), "+OK");
        for _ in 0..*count {
            let answer = client.line();
            assert!(answer.starts_with("-NOLEADER"), "{answer}");
        }
        assert_eq!(client.line(), "+OK");
    }
}

/// `limits.reply_bytes` bounds each reply. A constant bounds the reply to EXEC, because all servers
/// must agree on it.
#[test]
fn a_reply_above_the_limit_is_an_error() {
    let limits = "value_bytes = 40000\nline_bytes = 60000\nreply_bytes = 65536";
    let cluster = serve(1, limits);
    let mut client = Connection::open(&cluster.address(1));
    for (key, bytes) in [("a", 40_000), ("b", 25_536), ("c", 25_537)] {
        assert_eq!(client.call(&format!("SET {key} {}", "x".repeat(bytes))), "+OK");
    }
    assert_eq!(client.request("MGET a b").len(), 3);
    let too_big = "-TOOBIG the reply would exceed 65536 bytes; ask for fewer keys at once";
    assert!(client.call("MGET a c").starts_with(too_big));
    assert_eq!(client.request("PREFIX a").len(), 3);
    assert!(client.call("RANGE a d").starts_with(too_big));
    assert_eq!(client.request("RANGE a d CURSOR 0").len(), 5, "a page ends early instead");
    client.send("MULTI\nMGET a c\nEXEC\n");
    assert_eq!((client.line(), client.line()), ("+OK".to_owned(), "+QUEUED".to_owned()));
    assert_eq!(client.reply().len(), 4);
}

/// S76: the server holds back replies beyond the limit until the client reads.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_slow_reader_loses_no_reply() {
    check_slow_reader(Driver::Blocking);
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_slow_reader_loses_no_reply_when_polled() {
    check_slow_reader(Driver::Polling);
}

fn check_slow_reader(driver: Driver) {
    const LIMIT: usize = 4 * 1024 * 1024;
    /// More than the kernel buffers at both ends of one connection.
    const KERNEL_BYTES: usize = 32 * 1024 * 1024;
    let limits = format!("unread_reply_bytes = {LIMIT}\npipeline_commands = 10000");
    let cluster = serve(1, &limits);
    let _idle = driver.select(&cluster);
    let mut client = Connection::open(&cluster.address(1));
    let value = "x".repeat(60_000);
    assert_eq!(client.call(&format!("SET k {value}")), "+OK");
    let reply_bytes = value.len() + "+\n".len();
    let count = (2 * LIMIT + KERNEL_BYTES) / reply_bytes;
    let mut greedy = Connection::open(&cluster.address(1));
    greedy.send(&"GET k\n".repeat(count));
    greedy.send("INCR behind\n");
    greedy.half_close();
    for _ in 0..10 {
        assert_eq!(client.call("STRLEN k"), ":60000", "other clients are served");
    }
    let mut got = Vec::new();
    greedy.stream.read_to_end(&mut got).expect("read the replies");
    assert_eq!(got.len(), count * reply_bytes + ":1\n".len());
}

#[test]
fn pipelined_full_scans_are_answered_in_order() {
    let cluster = serve(1, "");
    let mut client = Connection::open(&cluster.address(1));
    client.send(&format!("SET k v\n{}PING\n", "KEYS *\n".repeat(50)));
    assert_eq!(client.line(), "+OK");
    for _ in 0..50 {
        assert_eq!(client.reply(), ["*1", "+k"]);
    }
    assert_eq!(client.line(), "+PONG");
}

/// Replies stop counting as unread once they are sent, even while others are still queued.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn partly_read_replies_free_capacity() {
    const MIB: usize = 1024 * 1024;
    let limits = format!("unread_reply_bytes = {}", 64 * MIB);
    let cluster = serve(1, &limits);
    let mut client = Connection::open(&cluster.address(1));
    assert_eq!(client.call(&format!("SET k {}", "x".repeat(60_000))), "+OK");
    let reply_bytes = 60_000 + "+\n".len();
    let replies = |bytes: usize| bytes / reply_bytes;
    let mut other = Connection::open(&cluster.address(1));
    let mut request_bytes = |client: &mut Connection, bytes: usize, times: u32| {
        client.send(&"GET k\n".repeat(replies(bytes)));
        client.send("INCR times\n");
        let times = format!("+{times}");
        let mut is_done = || (other.call("GET times") == times).then_some(());
        wait_for("all requests are executed", REPLY_TIMEOUT, &mut is_done);
    };
    // Reading 24 of the first 48 MiB leaves 24 unread, and 38 more stay below the limit. Kernel
    // buffers alone are too small to make the same difference.
    request_bytes(&mut client, 48 * MIB, 1);
    let mut half = vec![0; 24 * MIB];
    client.stream.read_exact(&mut half).expect("read the replies");
    request_bytes(&mut client, 38 * MIB, 2);
    let sent = replies(48 * MIB) + replies(38 * MIB);
    let mut rest = vec![0; sent * reply_bytes + ":1\n:2\n".len() - half.len()];
    client.stream.read_exact(&mut rest).expect("an open connection");
    assert_eq!(client.call("STRLEN k"), ":60000");
}

/// S65: surplus clients are refused, so that descriptors remain for the journal and the peers.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn clients_cannot_exhaust_the_descriptors() {
    let cluster = Cluster::prepare(3);
    for id in 1..=3 {
        cluster.init(id);
        cluster.serve_after(id, "ulimit -n 64");
    }
    cluster.wait_until_settled();
    let leader = cluster.leader();
    let follower = cluster.follower();
    let address = cluster.address(leader);
    let mut clients: Vec<Connection> = (0..100).map(|_| Connection::open(&address)).collect();
    // A refused client may find its connection closed at any moment.
    let is_served = |client: &mut Connection| {
        client.try_send("PING\n").and_then(|()| client.try_reply()).is_ok_and(|it| it == ["+PONG"])
    };
    let served = clients.iter_mut().map(is_served).filter(|served| *served).count();
    assert!((1..64).contains(&served), "{served} of 100 are served");
    cluster.kill(follower);
    cluster.serve_after(follower, "ulimit -n 64");
    let mut client = cluster.client(follower);
    assert_eq!(client.retry("INCR n"), ":1", "the peers have reconnected");
    drop(clients);
    cluster.leader();
}

/// Limits are raised one server at a time, so a follower may forward a larger request than its
/// leader expects. The leader must reserve disk space for it immediately.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_leader_takes_larger_requests_than_its_own_limit() {
    let cluster = Cluster::prepare(3);
    cluster.set("raft", "election_ms = [3000, 4000]"); // keeps the leader stable
    let file = std::fs::read_to_string(cluster.config()).expect("read cluster.toml");
    cluster.limit("value_bytes = 4096\nrequest_bytes = 16384\nline_bytes = 16384");
    cluster.start_all();
    let leader = cluster.leader();
    let follower = cluster.follower();
    cluster.kill(follower);
    std::fs::write(cluster.config(), file).expect("a writable directory");
    cluster.serve(follower);
    let mut client = Client::with_protocol(Protocol::Resp, vec![cluster.address(follower)]);
    assert_eq!(client.retry("SET small x"), "+OK");
    let value = "v".repeat(1_000_000);
    let large = client.request(&format!("MSET a {value} b {value} c {value}"));
    assert_eq!(large, Answer::Done("+OK".to_owned()));
    assert_eq!(cluster.leader(), leader, "the leader still has the old limits");
}
