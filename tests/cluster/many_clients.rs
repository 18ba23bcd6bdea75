//! Many connections at once. With fast paths, one polling thread serves most of them, and no client
//! may block the others.

use std::time::{Duration, Instant};

use crate::support::{Cluster, Connection, REPLY_TIMEOUT, wait_for};

/// Well above the number of connections that get their own thread with fast paths.
const CLIENTS: usize = 200;

/// Opens enough connections to server 1 that the polling thread gets any further ones.
fn fill_dedicated_threads(cluster: &Cluster) -> Vec<Connection> {
    let open = |_| {
        let mut client = Connection::open(&cluster.address(1));
        assert_eq!(client.call("PING"), "+PONG");
        client
    };
    (0..CLIENTS).map(open).collect()
}

/// With fast paths, clients beyond a threshold share the polling thread. Without them, each
/// connection has its own thread.
#[cfg(target_os = "linux")]
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn only_the_first_clients_get_a_thread() {
    let cluster = Cluster::start(1);
    let mut clients = Vec::new();
    let mut add_clients = || {
        for _ in 0..CLIENTS {
            let mut client = Connection::open(&cluster.address(1));
            let number = clients.len();
            assert_eq!(client.call(&format!("SET key{number} {number}")), "+OK");
            clients.push(client);
        }
        cluster.threads(1)
    };
    let before = add_clients();
    let after = add_clients();
    if crate::support::fast_paths() {
        assert!(before < CLIENTS && after < before + 10, "{before} threads, then {after}");
    } else {
        assert!(after > 2 * CLIENTS, "{after} threads for {} clients", 2 * CLIENTS);
    }
    for (number, client) in clients.iter_mut().enumerate() {
        assert_eq!(client.call(&format!("GET key{number}")), format!("+{number}"));
    }
}

/// The feed keeps its place across thousands of unrelated writes, even if the log keeps no tail.
#[test]
fn a_feed_skips_other_keys_and_misses_nothing() {
    let cluster = Cluster::prepare(1);
    cluster.set("storage", "log_tail_bytes = 0");
    cluster.start_all();
    cluster.leader();
    let mut feed = Connection::open(&cluster.address(1));
    assert!(feed.call("FEED config:").starts_with(':'));
    let mut writer = Connection::open(&cluster.address(1));
    assert_eq!(writer.call("SET k 0"), "+OK");
    for _ in 0..100 {
        writer.send(&"INCR k\n".repeat(30));
        (0..30).for_each(|_| assert!(writer.read_integer() > 0));
    }
    assert_eq!(writer.call("SET config:a 1"), "+OK");
    assert!(feed.line().contains("SET config:a 1"));
}

/// The leader has no client of its own here. If it held forwarded writes back, each batch would
/// wait half a second to be forwarded again.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn forwarded_writes_do_not_wait_for_a_local_write() {
    const EACH: usize = 100;
    let cluster = Cluster::start(3);
    let leader = cluster.leader();
    let followers: Vec<usize> = (1..=3).filter(|id| *id != leader).collect();
    let at = |id: &usize| Connection::open(&cluster.address(*id));
    let mut clients: Vec<Connection> = followers.iter().map(at).collect();
    let mut slow_batches = Vec::new();
    for counted in (0..50).map(|batch| batch * EACH) {
        let started = Instant::now();
        for (client, key) in clients.iter_mut().zip(["a", "b"]) {
            client.send(&format!("INCR {key}\n").repeat(EACH));
        }
        for client in &mut clients {
            let counts = counted + 1..=counted + EACH;
            counts.for_each(|count| assert_eq!(client.line(), format!(":{count}")));
        }
        slow_batches.extend(Some(started.elapsed()).filter(|took| took.as_millis() >= 400));
    }
    assert!(slow_batches.len() < 4, "{slow_batches:?}");
}

/// With one core, no thread may rely on another one running in parallel, or on a later request to
/// wake it.
#[cfg(target_os = "linux")]
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn many_readers_are_answered_on_one_core() {
    use rustix::thread::{CpuSet, sched_getcpu, sched_setaffinity};

    let mut this_core = CpuSet::new();
    this_core.set(sched_getcpu());
    // The servers inherit the affinity. A separate thread keeps it from reaching other tests.
    let start = std::thread::spawn(move || {
        sched_setaffinity(None, &this_core).expect("set the affinity");
        Cluster::start(3)
    });
    let cluster = start.join().expect("start the cluster");
    let mut writer = Connection::open(&cluster.address(cluster.leader()));
    for id in 1..=3 {
        let mut readers: Vec<Connection> =
            (0..CLIENTS).map(|_| Connection::open(&cluster.address(id))).collect();
        for round in 0..10 {
            assert_eq!(writer.call(&format!("SET k {id}.{round}")), "+OK");
            readers.iter_mut().for_each(|reader| reader.send("GET k\n"));
            for reader in &mut readers {
                assert_eq!(reader.line(), format!("+{id}.{round}"));
            }
        }
    }
}

/// Consecutive pipelined SETs, or GETs, are merged into one operation. The client cannot tell.
#[test]
fn coalesced_requests_get_separate_replies() {
    let cluster = Cluster::start(1);
    cluster.leader();
    let mut client = Connection::open(&cluster.address(1));
    let index = |line: String| line.trim_start_matches(':').parse::<u64>().expect("an index");
    let before = index(client.call("LASTINDEX"));
    client.send(
        "SET a 1\nSET b 2\nSET c 5\nSET a 3\nSET b 4 NX\nGET a\nGET none\nPING\nGET b\nMGET a b\n",
    );
    client.send("GET a\nINCR a\nGET a\nLASTINDEX\n");
    let replies = [
        "+OK", "+OK", "+OK", "+OK", "_", "+3", "_", "+PONG", "+2", "*2", "+3", "+2", "+3", ":4",
        "+4",
    ];
    for reply in replies {
        assert_eq!(client.line(), reply);
    }
    let entries = index(client.line()) - before;
    assert!(entries <= 5, "six writes took {entries} entries");
}

/// One client waits for its WATCH, and another sends a request in two pieces. A third is served
/// meanwhile.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_waiting_client_blocks_no_other() {
    let cluster = Cluster::prepare(3);
    cluster.init(1);
    cluster.serve(1); // alone it has no leader, so WATCH waits until its deadline
    let address = cluster.address(1);
    wait_for("the server is up", REPLY_TIMEOUT, || cluster.status(1));
    let _others = fill_dedicated_threads(&cluster);
    let mut watcher = Connection::open(&address);
    let mut client = Connection::open(&address);
    let mut other = Connection::open(&address);
    let started = Instant::now();
    watcher.send("WATCH key\nPING\n");
    client.send("PI");
    for _ in 0..100 {
        assert_eq!(other.call("PING"), "+PONG");
    }
    client.send("NG\n");
    assert_eq!(client.line(), "+PONG");
    assert!(started.elapsed() < Duration::from_secs(2), "{:?}", started.elapsed());
    assert!(watcher.line().starts_with("-NOLEADER"), "the WATCH was not executed");
    assert_eq!(watcher.line(), "+PONG", "the next request is still served");
    assert!(
        started.elapsed() > Duration::from_secs(2),
        "WATCH did not wait: {:?}",
        started.elapsed()
    );
    assert_eq!(watcher.call("PING"), "+PONG");
}

#[test]
fn a_pipeline_of_info_requests_blocks_no_other_client() {
    let cluster = Cluster::start(1);
    cluster.leader();
    let mut others = fill_dedicated_threads(&cluster);
    let mut client = Connection::open(&cluster.address(1));
    assert_eq!(client.call("PING"), "+PONG");
    client.send(&"INFO x\n".repeat(100)); // an unknown section, so the replies are empty
    assert_eq!(others[CLIENTS - 1].call("PING"), "+PONG");
    for _ in 0..100 {
        assert!(!client.reply()[0].starts_with('-'));
    }
}

/// Edge-triggered polling reports the data and the end of the stream as one event. The server must
/// notice the end even though its read did not fill the buffer.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn requests_that_arrive_with_the_half_close_are_answered() {
    let cluster = Cluster::start(1);
    cluster.leader();
    let others = fill_dedicated_threads(&cluster);
    for number in 0..300 {
        let mut client = Connection::open(&cluster.address(1));
        client.send(&format!("SET end {number}\nGET end\n"));
        client.half_close();
        assert_eq!(client.line(), "+OK");
        assert_eq!(client.line(), format!("+{number}"));
        assert_eq!(client.line(), "", "the server closes");
    }
    wait_for("the closed connections are released", REPLY_TIMEOUT, || {
        let open = Connection::open(&cluster.address(1)).request("CLIENT LIST");
        (open.len() < others.len() + 10).then_some(())
    });
}

/// Many clients write at once, half of them then wait for a WATCH, and all half-close.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn batching_keeps_each_clients_replies_in_order() {
    let cluster = Cluster::start(1);
    cluster.leader();
    for round in 0..10 {
        let mut clients: Vec<Connection> =
            (0..CLIENTS).map(|_| Connection::open(&cluster.address(1))).collect();
        for (number, client) in clients.iter_mut().enumerate() {
            let key = format!("key{number}");
            client.send(&format!("SET {key} {round}\nINCR {key}\n"));
        }
        for (number, client) in clients.iter_mut().enumerate() {
            let key = format!("key{number}");
            let waits = if number % 2 == 0 { format!("WATCH {key}") } else { "PING".to_owned() };
            client.send(&format!("{waits}\nMULTI\nINCR {key}\nEXEC\nGET {key}\n"));
            client.half_close();
        }
        for (number, client) in clients.iter_mut().enumerate() {
            let next = round + 1;
            let last = round + 2;
            let waited = if number % 2 == 0 { "+OK" } else { "+PONG" };
            let expected =
                format!("+OK :{next} {waited} +OK +QUEUED *1 :{last} +{last}").replace(' ', "\n");
            let received: Vec<String> =
                std::iter::from_fn(|| Some(client.line()).filter(|line| !line.is_empty()))
                    .collect();
            assert_eq!(received.join("\n"), expected, "client {number} in round {round}");
        }
    }
}
