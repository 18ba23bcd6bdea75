//! Kills, partitions and disks that fail.

use std::collections::BTreeSet;
use std::fs;
use std::io::Write;
use std::process::Command;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering::SeqCst};
use std::thread;

use crate::cluster::{Client, Cluster, SERVERS, is_refusal, wait_for};

#[test]
fn acknowledged_writes_survive_a_crash_of_all_servers_with_torn_writes() {
    let mut cluster = Cluster::start("kv");
    for count in 1..=3 {
        assert_eq!(cluster.ask("INCR n"), format!(":{count}"));
        SERVERS.into_iter().for_each(|id| cluster.kill(id));
        for id in SERVERS {
            let mut file = fs::File::options().append(true).open(cluster.log(id)).expect("open");
            file.write_all(&vec![id as u8 - 1; 7 * count]).expect("append");
            cluster.restart(id);
        }
    }
    assert_eq!(cluster.ask("GET n"), "+3");
}

#[test]
fn a_server_does_not_start_with_a_lost_damaged_or_foreign_log() {
    let mut cluster = Cluster::start("kv");
    assert_eq!(cluster.ask("SET k v"), "+OK");
    wait_for("two writes on server 1", || {
        cluster.ask("INCR n");
        (cluster.status(1, "durable_index") != "0").then_some(())
    });
    cluster.kill(1);
    // The ports of server 1 are taken, so that the command also ends if it accepts the log.
    let _taken = std::net::TcpListener::bind(("127.0.0.1", cluster.client_ports[0]));
    let refuses = |cause: &str| {
        let output = cluster.command(1).output().expect("run");
        let error = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.code() == Some(1) && error.contains(cause), "{error}");
    };
    let mut damaged = fs::read(cluster.log(1)).expect("read");
    damaged[20] ^= 1;
    fs::write(cluster.log(1), damaged).expect("write");
    refuses("damaged at byte 0");
    fs::copy(cluster.log(2), cluster.log(1)).expect("copy");
    refuses("this is the log of server 2");
    fs::remove_file(cluster.log(1)).expect("remove");
    refuses("use --init only to start a new cluster");
}

#[test]
fn a_write_that_no_follower_could_store_is_not_acknowledged() {
    let mut cluster = Cluster::start("kv");
    assert_eq!(cluster.ask("SET k v"), "+OK");
    // Servers 2 and 3 cannot write beyond a few kilobytes. So only one disk gets the write.
    for id in [2, 3] {
        cluster.kill(id);
        let server = cluster.command(id);
        let mut limited = Command::new("sh");
        limited.args(["-c", r#"trap "" XFSZ; ulimit -f 16; exec "$@" 2>/dev/null"#, "sh"]);
        cluster.spawn(id, limited.arg(server.get_program()).args(server.get_args()));
    }
    let request = format!("SET k {}", "w".repeat(50_000));
    let reply = wait_for("a leader", || {
        let (leader, _) = cluster.ask_leader("GET k");
        let reply = cluster.client(leader).try_ask(&request);
        (!reply.as_deref().is_some_and(is_refusal)).then_some(reply)
    });
    assert!(reply.as_ref().is_none_or(|reply| reply.starts_with("-UNKNOWN")), "{reply:?}");
}

#[test]
fn an_isolated_leader_neither_reads_nor_acknowledges() {
    let mut cluster = Cluster::start("kv");
    // On a busy machine the leader can step down before the requests arrive, so this may repeat.
    let (old, mut reader, mut writer) = wait_for("a write in the isolated leader's log", || {
        cluster.isolate(None);
        let (old, _) = cluster.ask_leader("SET k old");
        let mut reader = cluster.client(old);
        let mut writer = cluster.client(old);
        let last_index = cluster.status(old, "last_index");
        cluster.isolate(Some(old));
        reader.send("GET k");
        writer.send("SET k lost");
        let is_in_log = wait_for("the write to be appended or refused", || {
            let is_leader = cluster.status(old, "role") == "leader";
            let is_in_log = cluster.status(old, "last_index") != last_index;
            (is_in_log || !is_leader).then_some(is_in_log)
        });
        is_in_log.then_some((old, reader, writer))
    });
    assert!(is_refusal(&reader.reply().expect("a reply")));
    assert_eq!([cluster.ask("SET k new"), cluster.ask("INCR n")], ["+OK", ":1"]);
    cluster.isolate(None);
    let reply = writer.reply().expect("a reply");
    assert!(
        reply.starts_with("-TRYAGAIN a new leader") || reply.starts_with("-UNKNOWN"),
        "{reply}"
    );

    // The overwritten entry is still in the old leader's file, and must stay overwritten.
    let has_caught_up = |cluster: &Cluster| {
        let (leader, _) = cluster.ask_leader("GET k");
        let indexes = ["last_index", "durable_index", "applied"];
        let last = cluster.status(leader, "last_index");
        indexes.iter().all(|field| cluster.status(old, field) == last).then_some(())
    };
    wait_for("the old leader to catch up", || has_caught_up(&cluster));
    cluster.restart(old);
    wait_for("the old leader to recover", || has_caught_up(&cluster));
    assert_eq!(cluster.ask("GET k"), "+new");
}

/// What all clients of one counter have seen so far.
#[derive(Default)]
struct Counter {
    /// The highest value in a reply. A request that starts later must not see less.
    seen: AtomicI64,
    /// The increments that were sent and not refused. No reply may show more.
    sent: AtomicI64,
    is_finished: AtomicBool,
}

/// Increments and reads the counter at one server, and returns the results of the increments.
fn use_counter(port: u16, counter: &Counter) -> Vec<i64> {
    let mut results = Vec::new();
    for (request, step) in [("INCR n", 1), ("GET n", 0)].into_iter().cycle() {
        if counter.is_finished.load(SeqCst) {
            break;
        }
        thread::sleep(std::time::Duration::from_millis(5));
        let Some(mut client) = Client::connect(port) else { continue };
        let before = counter.seen.load(SeqCst);
        counter.sent.fetch_add(step, SeqCst);
        match client.try_ask(request) {
            Some(reply) if is_refusal(&reply) => _ = counter.sent.fetch_sub(step, SeqCst),
            Some(reply) if !reply.starts_with("-UNKNOWN") => {
                let value = if reply == "_" { 0 } else { reply[1..].parse().expect(&reply) };
                assert!(value >= before + step, "{request} got {value} after {before} was seen");
                assert!(value <= counter.sent.load(SeqCst), "a refused increment was executed");
                counter.seen.fetch_max(value, SeqCst);
                results.extend((step == 1).then_some(value));
            }
            _ => {}
        }
    }
    results
}

#[test]
fn a_counter_is_linearizable_through_kills_and_partitions() {
    /// Stops the clients, even if the test fails.
    struct Finish<'a>(&'a AtomicBool);
    impl Drop for Finish<'_> {
        fn drop(&mut self) {
            self.0.store(true, SeqCst);
        }
    }
    let mut cluster = Cluster::start("kv");
    let counter = &Counter::default();
    let results: Vec<i64> = thread::scope(|scope| {
        let ports = cluster.client_ports.repeat(2).into_iter();
        let clients: Vec<_> =
            ports.map(|port| scope.spawn(move || use_counter(port, counter))).collect();
        let finish = Finish(&counter.is_finished);
        for round in 0..9 {
            let (leader, _) = cluster.ask_leader("GET n");
            match round % 3 {
                0 => cluster.kill(leader),
                1 => cluster.isolate(Some(leader)),
                _ => SERVERS.into_iter().for_each(|id| cluster.restart(id)),
            }
            let goal = counter.seen.load(SeqCst) + 20;
            wait_for("progress", || (counter.seen.load(SeqCst) >= goal).then_some(()));
            cluster.isolate(None);
            if round % 3 == 0 {
                cluster.restart(leader);
            }
        }
        drop(finish);
        clients.into_iter().flat_map(|client| client.join().expect("a client")).collect()
    });
    assert_eq!(BTreeSet::from_iter(&results).len(), results.len(), "two increments got one value");
}

/// Follows the tour, with sockets in place of netcat, and with this cluster's ports and leader.
#[test]
fn the_deposed_leader_of_the_tour_does_not_answer_from_its_store() {
    let tour = include_str!("../../../docs/learn/tour.md");
    let (_, section) = tour.split_once("### A deposed leader").expect("the heading");
    let (_, block) = section.split_once("```console\n").expect("a code block");
    let mut lines = block.lines().take_while(|line| *line != "```");
    let cluster = Cluster::start("kv");
    let mut old_leader = None;
    let mut waiting = None;
    while let Some(line) = lines.next() {
        let words: Vec<&str> = line.split(' ').collect();
        match (&words[1..], old_leader) {
            (["kill", signal, ..], Some(id)) => {
                let process = cluster.process_id(id).to_string();
                let status =
                    Command::new("sh").args(["-c", "kill $0 $1", signal, &process]).status();
                assert!(status.expect("start a shell").success());
            }
            (["echo", request @ .., "|", "nc", _, _, "7001"], None) => {
                let (id, reply) = cluster.ask_leader(&request.join(" "));
                assert_eq!(Some(reply.as_str()), lines.next());
                old_leader = Some(id);
            }
            (["echo", request @ .., "|", "nc", _, _, "7002"], Some(paused)) => {
                let mut others = SERVERS.into_iter().filter(|id| *id != paused).cycle();
                let reply = wait_for("a new leader", || {
                    let reply = cluster.client(others.next()?).ask(&request.join(" "));
                    (!is_refusal(&reply)).then_some(reply)
                });
                assert_eq!(Some(reply.as_str()), lines.next());
            }
            (["echo", request @ .., "|", "nc", _, _, "7001", "&"], Some(paused)) => {
                waiting.insert(cluster.client(paused)).send(&request.join(" ")).expect("send");
            }
            _ => panic!("the test does not know this step: {line}"),
        }
    }
    let reply = waiting.expect("a read was sent").reply().expect("a reply");
    // On a busy machine, the old leader may have won another election before it reads the request.
    assert!(is_refusal(&reply) || reply == "+green", "{reply}");
}
