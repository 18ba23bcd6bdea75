//! One thread reads from all clients that need not wait: none of them may hold up another.

use std::io::Write;
use std::net::Shutdown;
use std::time::{Duration, Instant};

use crate::support::typist::{REPLY_WITHIN, Typist};
use crate::support::{Cluster, in_time, wait_for};

/// Far more clients than a server has threads; each of them is served.
const CLIENTS: usize = 200;

#[test]
fn idle_clients_cost_no_thread() {
    let cluster = Cluster::start(1);
    cluster.leader();
    let before = cluster.threads(1);
    let mut clients: Vec<Typist> = (0..CLIENTS).map(|_| Typist::at(&cluster.address(1))).collect();
    for (number, client) in clients.iter_mut().enumerate() {
        assert_eq!(client.one(&format!("SET key{number} {number}")), "+OK");
    }
    assert!(cluster.threads(1) < before + 10, "{before} before, {} now", cluster.threads(1));
    for (number, client) in clients.iter_mut().enumerate() {
        assert_eq!(client.one(&format!("GET key{number}")), format!("+{number}"));
    }
}

/// A feed is woken for each batch of writes, and then rests if none of them was for it. What comes
/// meanwhile is kept for it, even if the log is to keep nothing.
#[cfg(target_os = "linux")]
#[test]
fn a_feed_of_other_keys_costs_little() {
    let cluster = Cluster::prepare(1);
    cluster.set("storage", "log_tail_bytes = 0");
    cluster.start_all();
    cluster.leader();
    let mut feed = Typist::at(&cluster.address(1));
    assert!(feed.one("FEED config:").starts_with(':'));
    let mut writer = Typist::at(&cluster.address(1));
    assert_eq!(writer.one("SET k 0"), "+OK");
    let (before, since) = (cluster.sleeps(1, "client-feed"), Instant::now());
    for number in 0..3000 {
        assert_eq!(writer.one(&format!("SET k {number}")), "+OK");
    }
    let sleeps = cluster.sleeps(1, "client-feed").checked_sub(before).expect("the feed goes on");
    let took = since.elapsed();
    // One until it is woken, and one rest of 5 ms.
    let expected = 2 * usize::try_from(took.as_millis()).expect("a short time") / 5;
    assert!(sleeps > 0 && sleeps < 50 + expected, "{sleeps} sleeps in {took:?}");
    assert_eq!(writer.one("SET config:a 1"), "+OK");
    assert!(feed.line().contains("SET config:a 1"));
}

/// Writes that followers forward wait for the leader's next round; here no client of the leader
/// begins one. (If nothing did, all writes would be forwarded again after half a second, each time,
/// until so many wait that they enter without a round.)
#[test]
fn writes_of_other_servers_clients_begin_a_round() {
    const EACH: usize = 100;
    let cluster = Cluster::start(3);
    let leader = cluster.leader();
    let followers: Vec<usize> = (1..=3).filter(|id| *id != leader).collect();
    let at = |id: &usize| Typist::at(&cluster.address(*id));
    let mut clients: Vec<Typist> = followers.iter().map(at).collect();
    let mut counted = 0;
    in_time(|| {
        let begun = Instant::now();
        for _ in 0..50 {
            for (client, key) in clients.iter_mut().zip(["a", "b"]) {
                client.type_in(&format!("INCR {key}\n").repeat(EACH));
            }
            for client in &mut clients {
                let counts = counted + 1..=counted + EACH;
                counts.for_each(|count| assert_eq!(client.line(), format!(":{count}")));
            }
            counted += EACH;
        }
        let took = begun.elapsed();
        if took < Duration::from_secs(2) { Ok(()) } else { Err(format!("it took {took:?}")) }
    });
}

/// On a machine with few cores, the thread that reads from clients is woken to answer many GETs
/// itself (`node/tray.rs`). If it were not, they would wait for the next request; here none comes.
#[cfg(target_os = "linux")]
#[test]
fn many_readers_are_answered_on_one_core() {
    use rustix::thread::{CpuSet, sched_getcpu, sched_setaffinity};

    let mut this_core = CpuSet::new();
    this_core.set(sched_getcpu());
    sched_setaffinity(None, &this_core).expect("we run there"); // the servers inherit it
    let cluster = Cluster::start(3);
    let mut writer = Typist::at(&cluster.address(cluster.leader()));
    for id in 1..=3 {
        let mut readers: Vec<Typist> =
            (0..CLIENTS).map(|_| Typist::at(&cluster.address(id))).collect();
        for round in 0..10 {
            assert_eq!(writer.one(&format!("SET k {id}.{round}")), "+OK");
            readers.iter_mut().for_each(|reader| reader.type_in("GET k\n"));
            for reader in &mut readers {
                assert_eq!(reader.line(), format!("+{id}.{round}"));
            }
        }
    }
}

/// Writes in a row, and reads in a row, are done as one. The client sees no difference.
#[test]
fn a_pipeline_is_answered_one_by_one() {
    let cluster = Cluster::start(1);
    cluster.leader();
    let mut typist = Typist::at(&cluster.address(1));
    let index = |line: String| line.trim_start_matches(':').parse::<u64>().expect("an index");
    let before = index(typist.one("LASTINDEX"));
    typist.type_in(
        "SET a 1\nSET b 2\nSET c 5\nSET a 3\nSET b 4 NX\nGET a\nGET none\nPING\nGET b\nMGET a b\n",
    );
    typist.type_in("GET a\nINCR a\nGET a\nLASTINDEX\n");
    let replies = [
        "+OK", "+OK", "+OK", "+OK", "_", "+3", "_", "+PONG", "+2", "*2", "+3", "+2", "+3", ":4",
        "+4",
    ];
    for reply in replies {
        assert_eq!(typist.line(), reply);
    }
    let entries = index(typist.line()) - before;
    assert!(entries <= 5, "six writes took {entries} entries");
}

/// One client waits for the answer to its WATCH, and another sends a request in two pieces; a third
/// one is served meanwhile.
#[test]
fn whoever_waits_holds_up_nobody() {
    let cluster = Cluster::prepare(3);
    cluster.init(1);
    cluster.serve(1); // without the others there is no leader, and no answer before the deadline
    let address = cluster.address(1);
    wait_for("it serves", REPLY_WITHIN, || cluster.status(1));
    let mut watcher = Typist::at(&address);
    let mut typist = Typist::at(&address);
    let mut other = Typist::at(&address);
    let begun = Instant::now();
    watcher.type_in("WATCH key\nPING\n");
    typist.type_in("PI");
    for _ in 0..100 {
        assert_eq!(other.one("PING"), "+PONG");
    }
    typist.type_in("NG\n");
    assert_eq!(typist.line(), "+PONG");
    assert!(begun.elapsed() < Duration::from_secs(2), "{:?}", begun.elapsed());
    assert!(watcher.line().starts_with("-NOLEADER"), "the WATCH was not executed");
    assert_eq!(watcher.line(), "+PONG", "and the rest was understood");
    assert!(begun.elapsed() > Duration::from_secs(2), "it has waited: {:?}", begun.elapsed());
    assert_eq!(watcher.one("PING"), "+PONG", "on its own thread");
}

/// What a client asks about the server itself is answered by the thread that reads from all others,
/// but only a little of it: then the client gets a thread of its own.
#[test]
fn who_asks_much_about_the_server_holds_up_nobody() {
    let cluster = Cluster::start(1);
    cluster.leader();
    let mut client = Typist::at(&cluster.address(1));
    assert_eq!(client.one("PING"), "+PONG");
    let before = cluster.threads(1);
    client.type_in(&"INFO x\n".repeat(100)); // there is no such section: the answers are empty
    let is_apart = || (cluster.threads(1) > before).then_some(());
    wait_for("it has a thread of its own", REPLY_WITHIN, is_apart);
}

/// The end of a connection may arrive together with its last requests, and the system reports it
/// once: the server must notice it although the read before it did not fill its buffer.
#[test]
fn what_comes_with_the_end_is_answered() {
    let cluster = Cluster::start(1);
    cluster.leader();
    for number in 0..300 {
        let mut client = Typist::at(&cluster.address(1));
        let socket = client.0.get_mut();
        socket.write_all(format!("SET end {number}\nGET end\n").as_bytes()).expect("it listens");
        socket.shutdown(Shutdown::Write).expect("it is open");
        assert_eq!(client.line(), "+OK");
        assert_eq!(client.line(), format!("+{number}"));
        assert_eq!(client.line(), "", "and closed");
    }
    wait_for("all places are free again", REPLY_WITHIN, || {
        let open = Typist::at(&cluster.address(1)).ask("CLIENT LIST");
        (open.len() < 10).then_some(())
    });
}

/// Writes of many clients are gathered before the server is entered (see "Gathering" in `node`).
/// Some clients then wait for a WATCH, and all end: nothing is lost or out of order.
#[test]
fn whoever_is_gathered_may_wait_and_end() {
    let cluster = Cluster::start(1);
    cluster.leader();
    for round in 0..10 {
        let mut clients: Vec<Typist> =
            (0..CLIENTS).map(|_| Typist::at(&cluster.address(1))).collect();
        for (number, client) in clients.iter_mut().enumerate() {
            let key = format!("gathered{number}");
            client.type_in(&format!("SET {key} {round}\nINCR {key}\n"));
        }
        for (number, client) in clients.iter_mut().enumerate() {
            let key = format!("gathered{number}");
            let waits = if number % 2 == 0 { format!("WATCH {key}") } else { "PING".to_owned() };
            client.type_in(&format!("{waits}\nMULTI\nINCR {key}\nEXEC\nGET {key}\n"));
            client.0.get_mut().shutdown(Shutdown::Write).expect("it is open");
        }
        for (number, client) in clients.iter_mut().enumerate() {
            let (next, last) = (round + 1, round + 2);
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
