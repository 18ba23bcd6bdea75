//! FEED with INITIAL: the current keys, READY, and then the changes.

use std::assert_matches;
use std::thread;

use super::{cluster_with_faults, fault, push, watch};
use crate::support::{Cluster, Connection, Driver, Protocol};

/// Returns the pushes before READY without their indexes, and the index of READY.
fn read_keys(watcher: &mut Connection) -> (Vec<String>, i64) {
    let mut keys = Vec::new();
    loop {
        match push(&watcher.line()) {
            (index, "READY") => return (keys, index),
            (_, text) => keys.push(text.to_owned()),
        }
    }
}

/// Sets `count` keys from `k00000` on to `value`, without sending it each time.
fn fill(writer: &mut Connection, count: usize, value: &str) {
    assert_eq!(writer.call(&format!("SET original {value}")), "+OK");
    writer.send(&String::from_iter((0..count).map(|n| format!("COPY original k{n:05} REPLACE\n"))));
    (0..count).for_each(|_| assert_eq!(writer.line(), ":1"));
}

#[test]
fn the_keys_of_the_prefix_and_database_come_with_their_versions() {
    let cluster = Cluster::start(1);
    let [mut writer, mut netcat] = [(); 2].map(|()| Connection::open(&cluster.address(1)));
    let long = "x".repeat(300_000);
    let set_long = format!("SET k2 {long}");
    for request in ["SET k0 v", "SELECT 9", "MSET j v k v l v", &set_long, "APPEND k2 y"] {
        assert!(!writer.call(request).starts_with('-'));
    }
    netcat.send("SELECT 9\nRPUSH k1 a\nFEED k INITIAL\n");
    netcat.half_close();
    assert_eq!([netcat.line(), netcat.line()], ["+OK", ":1"]);
    let from = netcat.read_integer();
    let first = netcat.line();
    let (version, text) = push(&first);
    assert_eq!(text, "SET k v");
    let rest = vec!["MODIFIED k1 list".to_owned(), format!("{set_long}y")];
    assert!(read_keys(&mut netcat) == (rest, from));

    assert_eq!(writer.call(&format!("SET k new IFVER {version}")), "+OK");
    let change = netcat.line();
    assert_eq!(push(&change).1, "SET k new");
    writer.integer(&format!("FEED k FROM {from}"));
    assert_eq!(writer.line(), change);
}

#[test]
fn a_redis_client_gets_ready_even_without_keys() {
    let cluster = Cluster::start(1);
    let mut resp = Connection::open(&cluster.address(1));
    resp.send(&["HELLO 3", "PING", "FEED k initial"].map(|it| Protocol::Resp.encode(it)).concat());
    while resp.line() != "+PONG" {}
    let from = resp.line();
    assert_eq!([(); 4].map(|()| resp.line()), [">2", "$5", "ready", &from]);
}

#[test]
fn initial_needs_the_right_to_the_prefix_and_excludes_from() {
    let cluster = Cluster::start(1);
    cluster.client(1).retry("MSET a 1 b 2");
    cluster.client(1).retry("ACL SETUSER ann on nopass +feed %R~a*");
    let mut ann = cluster.connect_as(1, "ann", "any");
    for options in ["INITIAL FROM 1", "FROM 1 INITIAL"] {
        let reply = ann.call(&format!("FEED a {options}"));
        assert!(reply.starts_with("-ERR") && reply.contains("either FROM or INITIAL"), "{reply}");
    }
    assert!(ann.call("FEED b INITIAL").starts_with("-NOPERM"));
    ann.integer("FEED a INITIAL");
    assert_eq!(read_keys(&mut ann).0, ["SET a 1"]);
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn concurrent_writes_are_neither_missed_nor_repeated_on_any_server() {
    const LAST: i64 = 300;
    let cluster = Cluster::start_with_stable_leader(3);
    let mut writer = Connection::open(&cluster.address(cluster.leader()));
    let check = |id, acknowledged| {
        let mut watcher = watch(&cluster, id, "FEED n INITIAL");
        let keys = read_keys(&mut watcher).0.concat();
        let first: i64 = keys.strip_prefix("SET n ").and_then(|it| it.parse().ok()).expect(&keys);
        assert!(first >= acknowledged, "{first} after {acknowledged}");
        (first + 1..=LAST).for_each(|n| assert_eq!(push(&watcher.line()).1, format!("SET n {n}")));
    };
    thread::scope(|scope| {
        for round in 0..LAST as usize {
            let acknowledged = writer.integer("INCR n");
            if round % 10 == 0 {
                scope.spawn(move || check(round % 3 + 1, acknowledged));
            }
        }
    });
}

#[test]
fn a_follower_that_lacks_a_write_refuses_instead_of_sending_old_keys() {
    let cluster = cluster_with_faults();
    let behind = cluster.follower();
    fault(&cluster, behind, &format!("PARTITION {behind}"));
    cluster.client(behind % 3 + 1).retry("SET a 1");
    let mut watcher = Connection::open(&cluster.address(behind));
    let reply = watcher.call("FEED a INITIAL");
    assert!(reply.starts_with("-TRYAGAIN") || reply.starts_with("-NOLEADER"), "{reply}");
    assert_eq!(watcher.call("SELECT 0"), "+OK");
    fault(&cluster, behind, "HEAL");
    cluster.client(behind).retry("LASTINDEX");
    assert_eq!(read_keys(&mut watch(&cluster, behind, "FEED a INITIAL")).0, ["SET a 1"]);
}

/// The keys are far more than the sockets hold.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_slow_client_gets_the_keys_of_one_moment_before_any_index_to_resume_from() {
    for driver in [Driver::Blocking, Driver::Polling] {
        let cluster = Cluster::start(1);
        let _idle = driver.select(&cluster);
        let mut writer = Connection::open(&cluster.address(1));
        let value = "x".repeat(50_000);
        fill(&mut writer, 1000, &value);
        fill(&mut writer, 600, "short");
        let mut watcher = watch(&cluster, 1, "FEED k INITIAL PROGRESS 100");
        assert_eq!(writer.call("DEL k00999"), ":1");
        watcher.send("LASTINDEX\n");
        assert_eq!(push(&watch(&cluster, 1, "FEED z PROGRESS 100").line()).1, "PROGRESS");

        let expected = |n| format!("SET k{n:05} {}", if n < 600 { "short" } else { &value });
        let (keys, from) = read_keys(&mut watcher);
        assert!(keys.into_iter().eq((0..1000).map(expected)));
        assert_eq!(push(&watcher.line()).1, "DEL k00999");
        assert_matches!(push(&watcher.line()), (index, "PROGRESS") if index > from);
    }
}

/// Together, the clients would keep twice the server's memory alive.
#[cfg(target_os = "linux")]
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn clients_that_do_not_read_lose_their_keys_when_memory_is_short() {
    let cluster = Cluster::prepare(1);
    // If the writer had to wait for memory, a client that stalls for a second would be evicted.
    cluster.limit("request_arrival_ms = 600000\nclient_memory_bytes = 134217728");
    cluster.init(1);
    cluster.serve_after(1, "ulimit -d 196608"); // 128 MiB, beside the reserve for stacks
    cluster.wait_until_settled();
    let mut writer = Connection::open(&cluster.address(1));
    let mut stalled = Vec::from_iter((0..10).map(|digit| {
        fill(&mut writer, 500, &digit.to_string().repeat(50_000));
        watch(&cluster, 1, "FEED k INITIAL")
    }));
    let rest = stalled[0].read_to_end();
    let last = rest.lines().last().unwrap_or_default();
    assert!(last.starts_with("-ERR this FEED") && last.contains("memory"), "{last:.200}");
    assert!(!rest.contains("READY"));
    assert_eq!(read_keys(&mut watch(&cluster, 1, "FEED k0000 INITIAL")).0.len(), 10);
}
