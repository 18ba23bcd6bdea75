//! The limits that only a running server shows: each is a setting, and holds at the limit and not
//! one above. (The parser's limits are in `protocol.rs` and `protocol/`, those of the gateway and
//! of Raft in `gateway.rs` and `paper/replication.rs`.)

use std::io::{BufRead, Read, Write};
use std::time::{Duration, Instant};

use crate::support::client::{Answer, Client, Voice};
use crate::support::typist::{REPLY_WITHIN, Typist};
use crate::support::{Cluster, wait_for};

/// Starts one server with these `[limits]`, of a cluster of `servers`. If there are more, it is
/// alone.
fn serve(servers: usize, limits: &str) -> Cluster {
    let cluster = Cluster::prepare(servers);
    cluster.limit(limits);
    cluster.init(1);
    cluster.serve(1);
    if servers == 1 {
        cluster.leader();
    } else {
        wait_for("it serves", REPLY_WITHIN, || cluster.status(1));
    }
    cluster
}

/// A client above the limit is told so and sent away, and finds a place when another one leaves.
#[test]
fn connections_are_counted() {
    let cluster = serve(1, "connections = 6");
    let address = cluster.address(1);
    // If one of them did not get in, all leave again before the next try.
    let mut clients = wait_for("those who looked for a leader are gone", REPLY_WITHIN, || {
        let mut all: Vec<Typist> = (0..6).map(|_| Typist::at(&address)).collect();
        all.iter_mut().all(|client| client.one("PING") == "+PONG").then_some(all)
    });
    for _ in 0..32 {
        let mut above = Typist::at(&address);
        assert_eq!(above.line(), "-ERR too many connections; limits.connections is reached");
        assert_eq!(above.line(), "", "and closed");
    }
    let log = cluster.log_text(1);
    let lines = log.lines().filter(|line| line.contains("refusing client")).count();
    assert!((1..16).contains(&lines), "it comes again at once, and does not fill the log:\n{log}");
    clients.pop();
    wait_for("a place is free", REPLY_WITHIN, || {
        let mut late = Typist::at(&address);
        late.type_in("PING\n");
        (late.line() == "+PONG").then_some(())
    });
}

/// S86: a request that has begun must arrive in time; a client that has not begun one may think.
#[test]
fn a_request_arrives_in_time() {
    let cluster = serve(1, "request_arrival_ms = 400");
    let mut thinker = Typist::at(&cluster.address(1));
    let mut typist = Typist::at(&cluster.address(1));
    let begun = Instant::now();
    typist.type_in("PI");
    typist.type_in("NG\nSET sl");
    assert_eq!(typist.line(), "+PONG");
    assert_eq!(typist.line(), "-ERR the request did not arrive within 400 ms");
    assert!(begun.elapsed() >= Duration::from_millis(400), "not sooner");
    assert!(begun.elapsed() < Duration::from_secs(5), "{:?}", begun.elapsed());
    assert_eq!(typist.line(), "", "and closed");
    assert_eq!(thinker.one("GET sl"), "_", "half of it is nothing");
}

/// What arrived while the process was stopped is not late.
#[test]
fn a_pause_makes_no_request_late() {
    const PATIENCE: Duration = Duration::from_millis(400);
    let cluster = serve(1, "request_arrival_ms = 400");
    let mut typist = Typist::at(&cluster.address(1));
    typist.type_in("PING\nPI"); // arrives in one piece
    assert_eq!(typist.line(), "+PONG");
    cluster.pause(1);
    typist.type_in("NG\n");
    std::thread::sleep(2 * PATIENCE);
    cluster.resume(1);
    assert_eq!(typist.line(), "+PONG");
}

/// While replies wait to be read, the server reads no requests. That time is not the client's: a
/// request that has begun to arrive has its whole time afterwards.
#[test]
fn a_request_that_is_not_read_is_not_late() {
    const PATIENCE: Duration = Duration::from_secs(3);
    /// Far more bytes than the server and the kernel hold.
    const REPLIES: usize = 1000;
    let limits =
        "request_arrival_ms = 3000\nunread_reply_bytes = 4194304\npipeline_commands = 10000";
    let cluster = serve(1, limits);
    let mut client = Typist::at(&cluster.address(1));
    assert_eq!(client.one(&format!("SET k {}", "x".repeat(60_000))), "+OK");
    client.type_in(&format!("{}SET late", "GET k\n".repeat(REPLIES)));
    // The client reads all the time, and has half of the replies when its request should long have
    // arrived. One more byte of that comes while replies are held back.
    let begun = Instant::now();
    for read in 1..=REPLIES {
        assert_eq!(client.line().len(), 60_001);
        if read == REPLIES / 10 {
            client.type_in("r");
        }
        let share = u32::try_from(read.min(REPLIES / 2)).expect("they are few");
        while begun.elapsed() < 3 * PATIENCE * share / 1000 {
            std::thread::sleep(Duration::from_millis(1));
        }
    }
    std::thread::sleep(PATIENCE / 5); // a client may take its time, if not too much of it
    client.type_in(" v\n");
    assert_eq!(client.line(), "+OK");
}

/// Without a leader an answer comes at the deadline, and says that nothing was executed.
#[test]
fn a_request_is_answered_at_its_deadline() {
    let cluster = serve(3, "request_deadline_ms = 1000");
    let mut typist = Typist::at(&cluster.address(1));
    let asked = Instant::now();
    let answer = typist.one("SET k v");
    assert!(answer.starts_with("-NOLEADER"), "{answer}");
    assert!(asked.elapsed() >= Duration::from_millis(900), "{:?}", asked.elapsed());
    assert!(asked.elapsed() < Duration::from_secs(4), "{:?}", asked.elapsed());
}

/// The store grows up to its limit and no further, whichever server is asked. A server that starts
/// with a full store serves, and deletions make room.
#[test]
fn keys_and_values_take_bounded_memory() {
    const VALUE_BYTES: usize = 1000;
    let cluster = Cluster::prepare(3);
    cluster.limit("store_bytes = 100000");
    (1..=3).for_each(|id| cluster.init(id));
    (1..=3).for_each(|id| cluster.serve(id));
    let leader = cluster.leader();
    let mut client = cluster.client(leader);
    let value = "v".repeat(VALUE_BYTES);
    let taken = (0..200)
        .take_while(|number| match client.ask(&format!("SET key{number} {value}")) {
            Answer::Done(_) => true,
            Answer::Refused(why) if why.starts_with("-NOSPACE ") => false,
            other => panic!("{other:?}"),
        })
        .count();
    assert!((50..=100_000 / VALUE_BYTES).contains(&taken), "{taken} keys");
    let id = cluster.follower();
    cluster.client(id).ask_until_answered("DBSIZE"); // then it has applied everything
    cluster.client(id).ask_until_answered("RAFT SNAPSHOT");
    wait_for("its snapshot", REPLY_WITHIN, || {
        let status = Typist::at(&cluster.address(id)).ask("STATUS");
        status.iter().all(|line| line != "+snapshot: 0").then_some(())
    });
    (1..=3).for_each(|id| cluster.kill(id));
    cluster.serve(id);
    wait_for("it runs", REPLY_WITHIN, || cluster.status(id));
    let mut typist = Typist::at(&cluster.address(id));
    let refusal = typist.one("SET one more");
    assert!(refusal.starts_with("-NOSPACE ") && refusal.contains("memory"), "{refusal}");
    assert!(typist.ask("STATUS").contains(&"+memory_full: yes".to_owned()));
    (1..=3).filter(|other| *other != id).for_each(|other| cluster.serve(other));
    assert_eq!(cluster.client(id).ask_until_answered("DBSIZE"), format!(":{taken}"));
    assert_eq!(typist.one("GET key0"), format!("+{value}"));
    let prolonged = typist.one(&format!("SET key0 {value} IFEQ {value} PX 100000"));
    assert_eq!(prolonged, "+OK", "as a lock is");
    assert_eq!(typist.one("DEL key0 key1"), ":2");
    assert_eq!(typist.one("SET one more"), "+OK");
}

/// The server reads from a connection until it has as many unanswered requests as it may have.
/// There is no leader here, so nothing is answered before the deadline.
#[test]
fn a_connection_is_read_up_to_its_limit() {
    let limits = "request_deadline_ms = 4000\npipeline_commands = 4\npipeline_bytes = 2000";
    let cluster = serve(3, limits);
    let mut watcher = Typist::at(&cluster.address(1));
    let mut is_called = |name: &str| {
        watcher.ask("CLIENT LIST").iter().any(|line| line.ends_with(&format!("name={name}")))
    };
    let mut clients = Vec::new();
    // The number and length of unanswered requests, and whether the request after them is read.
    for (name, count, bytes, is_read) in [
        ("few", 3, 5, true),
        ("many", 4, 5, false),
        ("short", 2, 880, true),
        ("long", 2, 1000, false),
    ] {
        let mut client = Typist::at(&cluster.address(1));
        let get = format!("GET {}\n", "k".repeat(bytes));
        client.type_in(&format!("CLIENT SETNAME {name}\n{}", get.repeat(count)));
        wait_for("they are read", REPLY_WITHIN, || is_called(name).then_some(()));
        let next = format!("{name}-next");
        client.type_in(&format!("CLIENT SETNAME {next}\n"));
        if is_read {
            wait_for("what follows is read", REPLY_WITHIN, || is_called(&next).then_some(()));
        } else {
            let begun = Instant::now();
            while begun.elapsed() < Duration::from_millis(300) {
                assert!(!is_called(&next), "{count} of {bytes} bytes");
            }
        }
        clients.push((client, count));
    }
    // Nothing is lost: the replies come, and then the one to the next request.
    for (client, count) in &mut clients {
        assert_eq!(client.line(), "+OK");
        for _ in 0..*count {
            let answer = client.line();
            assert!(answer.starts_with("-NOLEADER"), "{answer}");
        }
        assert_eq!(client.line(), "+OK");
    }
}

/// `limits.reply_bytes` bounds each reply. A constant bounds the reply of EXEC, as all servers must
/// agree on it.
#[test]
fn a_reply_is_as_long_as_it_may_be() {
    let limits = "value_bytes = 40000\nline_bytes = 60000\nreply_bytes = 65536";
    let cluster = serve(1, limits);
    let mut client = Typist::at(&cluster.address(1));
    for (key, bytes) in [("a", 40_000), ("b", 25_536), ("c", 25_537)] {
        assert_eq!(client.one(&format!("SET {key} {}", "x".repeat(bytes))), "+OK");
    }
    assert_eq!(client.ask("MGET a b").len(), 3);
    let too_big = "-TOOBIG the reply would exceed 65536 bytes; ask for fewer keys at once";
    assert_eq!(client.one("MGET a c"), too_big);
    assert_eq!(client.ask("PREFIX a").len(), 3);
    assert_eq!(client.ask("RANGE a d").len(), 3, "RANGE ends early instead");
    client.type_in("MULTI\nMGET a c\nEXEC\n");
    assert_eq!((client.line(), client.line()), ("+OK".to_owned(), "+QUEUED".to_owned()));
    assert_eq!(client.reply().len(), 4);
}

/// S76: the server answers faster than the client reads. Replies beyond the limit are held back,
/// and none is lost.
#[test]
fn replies_wait_until_they_are_read() {
    const LIMIT: usize = 4 * 1024 * 1024;
    /// More than the kernel holds for one connection, on both sides of it.
    const KERNEL_BYTES: usize = 32 * 1024 * 1024;
    let limits = format!("unread_reply_bytes = {LIMIT}\npipeline_commands = 10000");
    let cluster = serve(1, &limits);
    let mut client = Typist::at(&cluster.address(1));
    let value = "x".repeat(60_000);
    assert_eq!(client.one(&format!("SET k {value}")), "+OK");
    let reply_bytes = value.len() + "+\n".len();
    let count = (2 * LIMIT + KERNEL_BYTES) / reply_bytes;
    let mut greedy = Typist::at(&cluster.address(1));
    greedy.type_in(&"GET k\n".repeat(count));
    greedy.type_in("INCR behind\n");
    greedy.0.get_mut().shutdown(std::net::Shutdown::Write).expect("a half-close");
    for _ in 0..10 {
        assert_eq!(client.one("STRLEN k"), ":60000", "the others do not notice");
    }
    let mut got = Vec::new();
    greedy.0.read_to_end(&mut got).expect("all of it");
    assert_eq!(got.len(), count * reply_bytes + ":1\n".len());
}

/// Each question about all keys is answered in its turn, however many are asked at once.
#[test]
fn long_questions_wait_for_each_other() {
    let cluster = serve(1, "");
    let mut client = Typist::at(&cluster.address(1));
    client.type_in(&format!("SET k v\n{}PING\n", "KEYS *\n".repeat(50)));
    assert_eq!(client.line(), "+OK");
    for _ in 0..50 {
        assert_eq!(client.reply(), ["*1", "+k"]);
    }
    assert_eq!(client.line(), "+PONG");
}

/// Replies that a client has read no longer count as unread, even if the rest of its replies has
/// not left yet.
#[test]
fn what_was_read_makes_room_for_more() {
    const MIB: usize = 1024 * 1024;
    let limits = format!("unread_reply_bytes = {}", 64 * MIB);
    let cluster = serve(1, &limits);
    let mut client = Typist::at(&cluster.address(1));
    assert_eq!(client.one(&format!("SET k {}", "x".repeat(60_000))), "+OK");
    let reply_bytes = 60_000 + "+\n".len();
    let replies = |bytes: usize| bytes / reply_bytes;
    let mut other = Typist::at(&cluster.address(1));
    let mut ask_for = |client: &mut Typist, bytes: usize, times: u32| {
        client.type_in(&"GET k\n".repeat(replies(bytes)));
        client.type_in("INCR times\n");
        let times = format!("+{times}");
        let mut is_done = || (other.one("GET times") == times).then_some(());
        wait_for("all is answered", REPLY_WITHIN, &mut is_done);
    };
    // Of the first 48 MiB, 24 are read, so 24 are unread; with 38 more that is below the limit.
    // (The kernel holds some of them for the server, but not 24.)
    ask_for(&mut client, 48 * MIB, 1);
    let mut half = vec![0; 24 * MIB];
    client.0.read_exact(&mut half).expect("it is answered");
    ask_for(&mut client, 38 * MIB, 2);
    let asked = replies(48 * MIB) + replies(38 * MIB);
    let mut rest = vec![0; asked * reply_bytes + ":1\n:2\n".len() - half.len()];
    client.0.read_exact(&mut rest).expect("nobody was cut off");
    assert_eq!(client.one("STRLEN k"), ":60000");
}

/// S65: more clients come than there are descriptors for. The surplus is refused, and the
/// descriptors that the journal and the peers need are left: the cluster goes on.
#[test]
fn clients_leave_the_others_their_descriptors() {
    let cluster = Cluster::prepare(3);
    for id in 1..=3 {
        cluster.init(id);
        cluster.serve_after(id, "ulimit -n 64");
    }
    let (leader, follower) = (cluster.leader(), cluster.follower());
    let address = cluster.address(leader);
    let mut clients: Vec<Typist> = (0..100).map(|_| Typist::at(&address)).collect();
    // A refused client may find its connection closed at any moment.
    let is_served = |client: &mut Typist| {
        let mut line = String::new();
        let asked = client.0.get_mut().write_all(b"PING\n");
        asked.and_then(|()| client.0.read_line(&mut line)).is_ok() && line.trim_end() == "+PONG"
    };
    let served = clients.iter_mut().map(is_served).filter(|served| *served).count();
    assert!((1..64).contains(&served), "{served} of 100 are served");
    cluster.kill(follower);
    cluster.serve_after(follower, "ulimit -n 64");
    let mut client = cluster.client(follower);
    assert_eq!(client.ask_until_answered("INCR n"), ":1", "the peers have found each other again");
    drop(clients);
    cluster.leader();
}

/// Limits are raised server by server. A follower with new limits takes larger requests than its
/// leader expects. The leader makes room for them at once, and not at its next look at the disk.
#[test]
fn a_leader_takes_larger_requests_than_its_own_limit() {
    let cluster = Cluster::prepare(3);
    cluster.set("raft", "election_ms = [3000, 4000]"); // one leader all the time
    let file = std::fs::read_to_string(cluster.config()).expect("prepare wrote it");
    cluster.limit("value_bytes = 4096\nrequest_bytes = 16384\nline_bytes = 16384");
    for id in 1..=3 {
        cluster.init(id);
        cluster.serve(id);
    }
    let (leader, follower) = (cluster.leader(), cluster.follower());
    cluster.kill(follower);
    std::fs::write(cluster.config(), file).expect("ours");
    cluster.serve(follower);
    let mut client = Client::speaking(Voice::Resp, vec![cluster.address(follower)]);
    assert_eq!(client.ask_until_answered("SET small x"), "+OK");
    let value = "v".repeat(1_000_000);
    let large = client.ask(&format!("MSET a {value} b {value} c {value}"));
    assert_eq!(large, Answer::Done("+OK".to_owned()));
    assert_eq!(cluster.leader(), leader, "it has the old limits");
}
