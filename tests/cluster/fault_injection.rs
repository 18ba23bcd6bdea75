//! What a class sees at real servers: elections on demand, faults on purpose, and the reasons that
//! servers give. These faults include partitions, which need no root here.

use std::thread;
use std::time::{Duration, Instant};

use crate::support::client::Answer;
use crate::support::typist::Typist;
use crate::support::{Cluster, wait_for};
use rustix::process::Signal;

/// Far longer than an election.
const SOON: Duration = Duration::from_secs(20);

/// Servers that break things when told to.
fn cluster_to_break(servers: usize) -> Cluster {
    let cluster = Cluster::prepare(servers);
    cluster.set("teaching", "faults = true");
    cluster.start_all();
    cluster
}

/// This server's answer to `line`, which must be neither refused nor unknown.
fn told(cluster: &Cluster, id: usize, line: &str) -> String {
    match cluster.client(id).ask(line) {
        Answer::Done(text) => text,
        other => panic!("{line} at server {id}: {other:?}"),
    }
}

/// Waits until the server's WHY says this.
fn wait_for_reason(cluster: &Cluster, id: usize, reason: &str) {
    wait_for(reason, SOON, || told(cluster, id, "WHY").contains(reason).then_some(()));
}

fn wait_for_log(cluster: &Cluster, id: usize, words: &str) {
    wait_for(words, SOON, || cluster.log_text(id).contains(words).then_some(()));
}

/// A leader resigns, and soon there is another one, in a later term. A client of another server
/// only waits.
#[test]
fn an_election_comes_when_the_operator_wants_one() {
    let cluster = Cluster::start(3);
    let (leader, follower) = (cluster.leader(), cluster.follower());
    let term = cluster.status(leader).expect("it runs").term;
    let refused = cluster.client(follower).ask("RAFT STEPDOWN");
    assert!(matches!(&refused, Answer::Refused(it) if it.starts_with("-NOTLEADER")), "{refused:?}");
    assert!(told(&cluster, leader, "RAFT STEPDOWN").starts_with('+'));
    wait_for_log(&cluster, leader, "reason=\"its operator asked\"");
    assert_eq!(cluster.client(follower).ask_until_answered("INCR n"), ":1");
    assert!(cluster.status(follower).expect("it runs").term > term);
}

/// The classic: a leader is cut off with its clients. The others elect a new one and go on; the old
/// one steps down, refuses requests, and never returns the overwritten value. Then it follows.
#[test]
fn a_leader_is_cut_off_and_comes_back() {
    let cluster = cluster_to_break(3);
    let (old, follower) = (cluster.leader(), cluster.follower());
    assert_eq!(told(&cluster, old, "SET color blue"), "+OK");
    let parted = told(&cluster, follower, &format!("FAULT PARTITION {old}"));
    let first = format!("*3\n+server {follower} does not hear {old}\n+server ");
    assert!(parted.starts_with(&first), "as in the README: {parted}");
    assert_eq!(parted.matches("does not hear").count(), 3, "{parted}");

    assert_eq!(cluster.client(follower).ask_until_answered("SET color green"), "+OK");
    let stale = cluster.client(old).ask("GET color");
    assert!(!matches!(stale, Answer::Done(_)), "a deposed leader answered {stale:?}");
    wait_for_reason(&cluster, old, "knows no leader");
    wait_for_reason(&cluster, old, "on purpose (FAULT), it does not hear");

    let healed = told(&cluster, old, "FAULT HEAL");
    assert_eq!(healed.matches("is well").count(), 3, "{healed}");
    wait_for_reason(&cluster, old, "this server follows");
    assert_eq!(cluster.client(old).ask_until_answered("GET color"), "+green");
}

/// While a leader is paused, the others elect another one, which executes the old one's requests.
#[test]
fn a_paused_leader_finds_another_one() {
    let cluster = cluster_to_break(3);
    let leader = cluster.leader();
    wait_for("the others have had enough time to elect one", SOON, || {
        assert!(told(&cluster, leader, "FAULT PAUSE 1000").contains("is well"));
        (cluster.leader() != leader).then_some(())
    });
    assert_eq!(cluster.client(leader).ask_until_answered("INCR n"), ":1");
}

/// A server that is paused for too long can still be stopped.
#[test]
fn a_paused_server_ends_when_it_is_told_to() {
    let cluster = cluster_to_break(3);
    let follower = cluster.follower();
    thread::scope(|scope| {
        let paused = scope.spawn(|| cluster.client(follower).ask("FAULT PAUSE 60000"));
        // While it is paused, it answers nothing that needs the server.
        wait_for("it is paused", SOON, || cluster.status(follower).is_none().then_some(()));
        cluster.signal(follower, Signal::TERM);
        assert!(cluster.wait_exit(follower, SOON).success());
        drop(paused.join().expect("no panic"));
    });
}

/// A leader whose disk hangs, while those of the others do not, steps down in favour of one of
/// them. It can still follow, and answer its clients.
#[test]
fn a_leader_with_a_hung_disk_steps_down() {
    let cluster = cluster_to_break(3);
    let leader = cluster.leader();
    assert!(told(&cluster, leader, "FAULT DISK 5000").contains("5000 ms longer"));
    assert_eq!(cluster.client(leader).ask_until_answered("INCR n"), ":1");
    wait_for_log(&cluster, leader, "reason=\"own disk hangs\"");
}

/// A server whose disk hangs for longer than requests may take gets no more entries, and could tell
/// no client how its request ended. So it sends its clients elsewhere.
#[test]
fn a_server_with_a_hung_disk_refuses() {
    let cluster = cluster_to_break(3);
    let old = cluster.leader();
    told(&cluster, old, "FAULT DISK 60000");
    assert_eq!(cluster.client(old).ask_until_answered("INCR n"), ":1");
    wait_for_log(&cluster, old, "reason=\"own disk hangs\"");
    let mut client = cluster.client(old);
    let behind = "-TRYAGAIN this server lacks what is committed";
    // Before that, each request waits for a whole deadline.
    wait_for("it refuses", 2 * SOON, || match client.ask("INCR n") {
        Answer::Refused(text) => text.starts_with(behind).then_some(()),
        _ => None,
    });
    told(&cluster, old, "FAULT HEAL");
    wait_for("it serves again", SOON, || {
        matches!(client.ask("GET n"), Answer::Done(_)).then_some(())
    });
}

/// S1, S33, S34: a write is answered when it is on disk, and not before.
#[test]
fn an_answer_waits_for_the_disk() {
    let cluster = cluster_to_break(1);
    told(&cluster, 1, "FAULT DISK 1000");
    let since = Instant::now();
    assert_eq!(told(&cluster, 1, "SET color blue"), "+OK");
    assert!(since.elapsed() >= Duration::from_secs(1), "after {:?}", since.elapsed());
}

/// S67: a server that is told to stop still answers all requests that it has accepted.
#[test]
fn a_server_that_stops_answers_what_it_has_accepted() {
    let cluster = cluster_to_break(1);
    told(&cluster, 1, "FAULT DISK 60000");
    let mut client = Typist::at(&cluster.address(1));
    client.type_in("CLIENT SETNAME it\nSET color blue\nGET color\n");
    wait_for("all three have arrived", SOON, || {
        told(&cluster, 1, "CLIENT LIST").contains("name=it").then_some(())
    });
    told(&cluster, 1, "PING"); // in a later round than they were: they have entered the server
    cluster.signal(1, Signal::TERM); // which also heals the disk
    assert_eq!([client.line(), client.line(), client.line()], ["+OK", "+OK", "+blue"]);
    assert_eq!(cluster.wait_exit(1, SOON).code(), Some(0));
}

/// Lost messages make everything slower, but nothing wrong.
#[test]
fn a_server_that_loses_messages_answers() {
    let cluster = cluster_to_break(3);
    for id in 1..=3 {
        told(&cluster, id, "FAULT DROP 20");
    }
    let mut client = cluster.client(cluster.follower());
    let mut last = 0;
    for sequence in 1..=50 {
        // Whatever became of the first attempt, the command is counted once.
        let answer = client.ask_until_answered(&format!("ONCE class {sequence} INCR n"));
        last = answer.trim_start_matches(':').parse().expect("a number");
    }
    assert_eq!(last, 50);
}

/// Without the `[teaching]` setting a server refuses to break things.
#[test]
fn nothing_is_broken_without_the_setting() {
    let cluster = Cluster::start(1);
    let refused = told(&cluster, 1, "FAULT PARTITION 1");
    assert!(refused.starts_with("-ERR FAULT needs [teaching] faults = true"), "{refused}");
}

/// WHY at a server that has lost both others, and EXPLAIN, which executes nothing.
#[test]
fn a_server_alone_tells_why_it_does_not_answer() {
    let cluster = Cluster::start(3);
    assert!(told(&cluster, 1, "EXPLAIN SET color blue").contains("3. when 2 of 3 servers"));
    assert_eq!(told(&cluster, 1, "GET color"), "_");
    cluster.kill(2);
    cluster.kill(3);
    wait_for_reason(&cluster, 1, "it reaches 1 of 3 servers, and needs 2 to be elected");
}
