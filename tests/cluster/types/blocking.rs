//! Clients that wait for a key, with real sockets: what wakes them, what ends their wait, and what
//! it costs.

use std::time::{Duration, Instant};

use rustix::process::Signal;

use crate::support::{Access, Cluster, Connection, Driver, Protocol, REPLY_TIMEOUT, wait_for};

fn open(cluster: &Cluster, id: usize, protocol: Protocol) -> Connection {
    Connection::try_open(&cluster.address(id), protocol, REPLY_TIMEOUT).expect("connect")
}

/// A connection to a server that accepts blocking commands.
fn operator(cluster: &Cluster, id: usize) -> Connection {
    let mut client = open(cluster, id, Protocol::Line);
    wait_for("cluster version 6", REPLY_TIMEOUT, || {
        (client.call("BLPOP nothing 0.001") == "_").then_some(())
    });
    client
}

fn wait_for_blocked(operator: &mut Connection, count: usize) {
    let line = format!("blocked_clients:{count}");
    wait_for(&line, REPLY_TIMEOUT, || {
        operator.request("INFO clients").iter().any(|it| it.ends_with(&line)).then_some(())
    });
}

fn reply(client: &mut Connection) -> String {
    client.reply().join(" ")
}

#[test]
fn a_blocked_client_gets_what_fills_its_key_and_pops_only_while_it_may() {
    let cluster = Cluster::prepare(1);
    cluster.enable_http();
    cluster.start_all();
    for driver in [Driver::Blocking, Driver::Polling] {
        let _idle = driver.select(&cluster);
        let mut other = operator(&cluster, 1);
        wake_ups(&cluster, &mut other);
        pipelines_and_unblock(&cluster, &mut other);
        disconnects(&cluster, &mut other);
        revocations(&cluster, &mut other);
    }
    memory(&cluster);
}

fn wake_ups(cluster: &Cluster, other: &mut Connection) {
    let mut client = open(cluster, 1, Protocol::Line);
    let restore = "EVAL \"redis.call('RESTORE', 'q', 0, redis.call('DUMP', 'r'))\" 0";
    for (command, lines, expected) in [
        ("BRPOP p q 0", "RPUSH r a\nRENAME r q", "*2 +q +a"),
        ("BZPOPMAX z 405", "MULTI\nZADD z 1 a\nDEL z\nZADD z 2 b\nEXEC", "*3 +z +b +2"),
        ("BLPOP q 0", "SET q a\nSELECT 9\nRPUSH q b\nSWAPDB 0 9\nSELECT 0", "*2 +q +b"),
        ("BLMOVE q r LEFT LEFT 0", "EVAL \"redis.call('RPUSH', 'q', 'c')\" 0", "+c"),
        ("BLPOP q 0", restore, "*2 +q +c"),
        ("XREAD BLOCK 0 STREAMS s $", "XADD s 1-1 f v", "*1 *2 +s *1 *2 +1-1 *2 +f +v"),
    ] {
        client.send(&format!("{command}\n"));
        wait_for_blocked(other, 1);
        for line in lines.lines() {
            assert!(!other.request(line)[0].starts_with('-'), "{line}");
        }
        assert_eq!(reply(&mut client), expected, "{command}");
    }
    assert_eq!(other.call("FLUSHALL"), "+OK");
    assert!(client.call("ONCE ann 1 BLPOP q 0").starts_with("-ERR ONCE cannot wait"));
    client.send("MULTI\nBLPOP q 0\nEXEC\n");
    assert_eq!([(); 3].map(|()| reply(&mut client)), ["+OK", "+QUEUED", "*1 _"]);
}

fn pipelines_and_unblock(cluster: &Cluster, other: &mut Connection) {
    let mut client = open(cluster, 1, Protocol::Line);
    let id = client.integer("CLIENT ID");
    assert_eq!(other.integer(&format!("CLIENT UNBLOCK {id}")), 0);
    let start = Instant::now();
    client.send("RPUSH q a\nBLPOP q 0\nBLPOP q 0.1\nBRPOP q 0\nBRPOP q 0\nRPUSH q b\nLPOP q\n");
    assert_eq!([(); 3].map(|()| reply(&mut client)), [":1", "*2 +q +a", "_"]);
    assert!(start.elapsed() >= Duration::from_millis(100));

    let seconds = || {
        let series = "request_duration_seconds_sum{command=\"brpop\"}";
        cluster.metrics(1).get(series)
    };
    let unblocked = "-UNBLOCKED client unblocked via CLIENT UNBLOCK";
    for (reason, expected) in [("TIMEOUT", "_"), ("ERROR", unblocked)] {
        wait_for_blocked(other, 1);
        let blocked_at = Instant::now();
        let earlier_seconds = seconds();
        assert!(other.request(&format!("CLIENT LIST ID {id}")).concat().contains(" flags=b "));
        assert_eq!(cluster.metrics(1).get("blocked_clients"), 1.0);
        assert_eq!(other.integer("LLEN q"), 0, "the later requests wait");
        // Longer than the request's own work, even on a busy machine.
        std::thread::sleep(Duration::from_millis(200));
        let blocked_seconds = blocked_at.elapsed().as_secs_f64();
        assert_eq!(other.integer(&format!("CLIENT UNBLOCK {id} {reason}")), 1);
        assert_eq!(reply(&mut client), expected);
        assert!(seconds() - earlier_seconds < blocked_seconds, "being blocked is not latency");
    }
    assert_eq!([(); 2].map(|()| reply(&mut client)), [":1", "+b"]);
}

fn disconnects(cluster: &Cluster, other: &mut Connection) {
    for &protocol in Protocol::WITH_PROMPT_DISCONNECT {
        // The server does not read on behind a request that it cannot begin.
        for behind in [String::new(), protocol.encode("PING")] {
            let mut client = open(cluster, 1, protocol);
            client.send(&(protocol.encode("BLPOP q 0") + &behind));
            wait_for_blocked(other, 1);
            // A process that another test is just starting would keep a dropped socket open.
            client.socket().shutdown(std::net::Shutdown::Both).expect("an open socket");
            drop(client);
            if behind.is_empty() {
                wait_for_blocked(other, 0);
            }
            assert_eq!(other.integer("RPUSH q a"), 1);
            assert_eq!(other.call("LPOP q"), "+a", "{protocol:?} {behind:?}");
        }
    }
    let mut netcat = open(cluster, 1, Protocol::Line);
    netcat.send("BLPOP q 0\n");
    netcat.half_close();
    wait_for_blocked(other, 1);
    assert_eq!(other.integer("RPUSH q a"), 1);
    assert_eq!(netcat.read_to_end(), "*2\n+q\n+a\n");
}

fn revocations(cluster: &Cluster, other: &mut Connection) {
    assert_eq!(other.call("ACL SETUSER ann reset on nopass +@all ~q"), "+OK");
    let address = cluster.address(1);
    let mut client = Connection::open_with(&address, &Access::of(&address).as_user("ann", "x"));
    for (rule, expected, left) in [("-get", "*2 +q +a", "_"), ("resetkeys", "-NOPERM", "+a")] {
        client.send("BLPOP q 0\n");
        wait_for_blocked(other, 1);
        assert_eq!(other.call(&format!("ACL SETUSER ann {rule}")), "+OK");
        assert_eq!(other.integer("RPUSH q a"), 1);
        let reply = reply(&mut client);
        assert!(reply.starts_with(expected), "{rule}: {reply}");
        assert_eq!(other.call("LPOP q"), left);
    }
}

fn memory(cluster: &Cluster) {
    let mut client = open(cluster, 1, Protocol::Resp);
    let mut other = operator(cluster, 1);
    let pop = |keys| format!("BLPOP{} 0", " k".repeat(keys));
    assert!(client.call(&pop(10_001)).contains("at most 10000 keys"));
    client.send(&Protocol::Resp.encode(&pop(1000)));
    wait_for_blocked(&mut other, 1);
    assert!(cluster.metrics(1).get("client_memory_bytes") > 500_000.0);
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn waiters_at_every_server_outlast_the_leader_and_share_the_elements() {
    const EACH: usize = 10;
    let cluster = Cluster::start(3);
    let leader = cluster.leader();
    let mut operators = [1, 2, 3].map(|id| operator(&cluster, id));
    let index = operators[0].integer("LASTINDEX");
    let mut waiters = [1, 2, 3].map(|id| {
        let join = |count| {
            let mut client = open(&cluster, id, Protocol::Resp);
            client.send(&Protocol::Resp.encode("BLPOP q 0"));
            wait_for_blocked(&mut operators[id - 1], count);
            client
        };
        (1..=EACH).map(join).collect::<Vec<_>>()
    });
    // An election on a busy machine appends an entry.
    assert!(operators[0].integer("LASTINDEX") < index + 5, "waiting adds nothing to the log");

    // A library connects again when its connection is closed, but may give up after an error.
    cluster.signal(leader, Signal::TERM);
    waiters[leader - 1].drain(..).for_each(|mut client| assert_eq!(client.read_to_end(), ""));
    assert!(cluster.wait_exit(leader, REPLY_TIMEOUT).success());

    let elements: String = (0..2 * EACH).map(|number| format!(" {number}")).collect();
    cluster.client(leader % 3 + 1).retry(&format!("RPUSH q{elements}"));
    let mut all = Vec::new();
    for clients in &mut waiters {
        let number = |it: &mut Connection| it.reply()[2].parse::<usize>().expect("an element");
        let popped: Vec<usize> = clients.iter_mut().map(number).collect();
        assert!(popped.is_sorted(), "first come, first served: {popped:?}");
        all.extend(popped);
    }
    all.sort_unstable();
    assert_eq!(all, Vec::from_iter(0..2 * EACH));
}

#[test]
#[ignore = "slow: waits for a server to notice that it is cut off"]
fn a_wait_outlasts_the_deadline_and_a_snapshot_but_not_a_partition() {
    let cluster = Cluster::prepare(3);
    cluster.set("teaching", "faults = true");
    cluster.set("storage", "segment_bytes = 4096\nsnapshot_entries = 40\nlog_tail_bytes = 0");
    cluster.limit("request_deadline_ms = 1500");
    cluster.start_all();
    let leader = cluster.leader();
    let follower = cluster.follower();
    let [mut writer, mut observer] = [leader, follower].map(|id| operator(&cluster, id));
    let mut client = open(&cluster, follower, Protocol::Line);
    assert_eq!(client.call("BLPOP q 2"), "_");

    client.send("BLPOP q 0\nBLPOP q 0\n");
    wait_for_blocked(&mut observer, 1);
    cluster.pause(follower);
    // More than the sockets hold, so that the push is not among what the follower has been sent.
    let large = format!("SET large {}", "x".repeat(60_000));
    (0..400).for_each(|_| assert_eq!(writer.call(&large), "+OK"));
    assert_eq!(writer.integer("RPUSH q a"), 1);
    let pushed = writer.integer("LASTINDEX").unsigned_abs();
    wait_for("compaction", REPLY_TIMEOUT, || {
        (0..50).for_each(|_| drop(writer.call("INCR n")));
        cluster.status(leader).filter(|status| status.first_index > pushed)
    });
    cluster.resume(follower);
    assert_eq!(reply(&mut client), "*2 +q +a");
    assert!(cluster.log_text(follower).contains("installed snapshot="));

    wait_for_blocked(&mut observer, 1);
    observer.request(&format!("FAULT PARTITION {follower}"));
    assert!(client.read_to_end().starts_with("-UNBLOCKED this server is cut off"));
}

#[test]
#[ignore = "slow: keeps a server cut off for a while"]
fn a_client_that_disconnects_before_its_server_has_caught_up_pops_nothing() {
    let cluster = Cluster::prepare(3);
    cluster.set("teaching", "faults = true");
    cluster.start_all();
    let leader = cluster.leader();
    let follower = cluster.follower();
    let [mut writer, mut observer] = [leader, follower].map(|id| operator(&cluster, id));
    let mut client = open(&cluster, follower, Protocol::Resp);
    let id = client.integer("CLIENT ID");
    observer.request(&format!("FAULT PARTITION {follower}"));
    client.send(&Protocol::Resp.encode("BLPOP q 0"));
    drop(client);
    // The test is about a read that takes long, so here time itself is the condition.
    std::thread::sleep(Duration::from_millis(500));
    assert_eq!(writer.integer("RPUSH q a"), 1);
    observer.request("FAULT HEAL");
    wait_for("the end of the connection", REPLY_TIMEOUT, || {
        let list = observer.request(&format!("CLIENT LIST ID {id}")).concat();
        (!list.contains(" flags=")).then_some(())
    });
    assert_eq!(cluster.client(follower).retry("LPOP q"), "+a");
}

#[test]
#[ignore = "slow: opens hundreds of connections"]
fn many_waiters_need_no_threads_and_one_push_costs_one_pop() {
    const WAITERS: usize = 800;
    let cluster = Cluster::start(1);
    let mut other = operator(&cluster, 1);
    let join = |_| {
        let mut client = open(&cluster, 1, Protocol::Resp);
        client.send(&Protocol::Resp.encode("BRPOP q 0"));
        client
    };
    let _clients: Vec<Connection> = (0..WAITERS).map(join).collect();
    wait_for_blocked(&mut other, WAITERS);
    #[cfg(target_os = "linux")]
    assert!(!crate::support::fast_paths() || cluster.threads(1) < 60);
    let index = other.integer("LASTINDEX");
    assert_eq!(other.integer("RPUSH q a b c"), 3);
    wait_for_blocked(&mut other, WAITERS - 3);
    assert_eq!(other.integer("LASTINDEX"), index + 4);
}

#[test]
fn a_waiting_client_gets_what_a_pipeline_adds_and_then_removes() {
    let cluster = Cluster::start(1);
    let mut producer = operator(&cluster, 1);
    let read = "XREAD BLOCK 5000 STREAMS k $";
    let add = "XADD k * state done";
    for (wait, first, second) in [
        (read, add, "DEL k"),
        (read, add, "XTRIM k MAXLEN 0"),
        (read, add, "XADD k MAXLEN 1 * state other"),
        ("BRPOP k 5", "LPUSH k done", "LTRIM k 1 0"),
        ("BRPOP k 5", "LPUSH k done", "FLUSHALL"),
        ("BRPOP k 5", "LPUSH k done", "RPOP k"),
        ("BZPOPMIN k 5", "ZADD k 1 done", "ZREM k done"),
    ] {
        let mut waiter = open(&cluster, 1, Protocol::Line);
        waiter.send(&format!("{wait}\n"));
        wait_for_blocked(&mut producer, 1);
        producer.send(&format!("{first}\n{second}\nDEL k\n"));
        (0..3).for_each(|_| assert!(!producer.line().starts_with('-')));
        assert!(reply(&mut waiter).contains("done"), "{first}, {second}");
    }
}

#[test]
fn a_waiting_client_gets_what_a_pipeline_adds_behind_its_own_blocking_command() {
    let cluster = Cluster::start(1);
    let mut other = operator(&cluster, 1);
    let [mut producer, mut waiter] = [(); 2].map(|()| open(&cluster, 1, Protocol::Line));
    producer.send("BLPOP gate 0\nLPUSH k done\nDEL k\n");
    wait_for_blocked(&mut other, 1);
    waiter.send("BRPOP k 5\n");
    wait_for_blocked(&mut other, 2);
    assert_eq!(other.integer("LPUSH gate open"), 1);
    assert!(reply(&mut waiter).contains("done"));
}

/// Each wait costs the pipeline a commit.
#[test]
fn a_pipeline_does_not_wait_for_the_same_workers_again_and_again() {
    const PAIRS: usize = 200;
    let cluster = Cluster::start(1);
    let mut producer = operator(&cluster, 1);
    let mut workers = [(); 8].map(|()| open(&cluster, 1, Protocol::Line));
    workers.iter_mut().for_each(|worker| worker.send(&"BRPOP k 0\n".repeat(PAIRS)));
    wait_for_blocked(&mut producer, 8);
    producer.send(&"LPUSH k job\nDEL k\n".repeat(PAIRS));
    let taken = (0..2 * PAIRS).filter(|_| producer.line() == ":0").count();
    assert!((1..PAIRS / 4).contains(&taken), "the workers took {taken} jobs");
}
