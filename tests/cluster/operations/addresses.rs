//! Servers find each other without any edit of `cluster.toml`, as members come, go and move.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use rustix::process::Signal;

use super::quiet::warnings;
use crate::support::{Answer, BINARY, Cluster, LEADER_TIMEOUT, wait_for};

/// Starts servers 1 to 3 of `count` under TLS. `cluster.toml` names only those, `all.toml` all.
fn three_of(count: usize) -> Cluster {
    let cluster = Cluster::prepare(count);
    cluster.enable_tls("");
    cluster.set("raft", "heartbeat_ms = 20\nelection_ms = [150, 250]");
    let all = cluster.list_servers(1..=3);
    fs::write(cluster.path().join("all.toml"), all).expect("a writable directory");
    for id in 1..=3 {
        cluster.init(id);
        cluster.serve(id);
    }
    for id in 1..=3 {
        wait_for("the roster is cached", LEADER_TIMEOUT, || {
            cached(&cluster, id).contains(&cluster.peer_address(3)).then_some(())
        });
    }
    cluster
}

fn cached(cluster: &Cluster, id: usize) -> String {
    fs::read_to_string(cluster.data(id).join("addresses.json")).unwrap_or_default()
}

fn serve_command(file: &Path, id: usize, data: &Path) -> Command {
    let mut command = Command::new(BINARY);
    command.args(["serve", "--id", &id.to_string(), "--config"]).arg(file).arg("--data").arg(data);
    command
}

fn reply(cluster: &Cluster, id: usize, request: &str) -> String {
    let (Answer::Done(reply) | Answer::Refused(reply) | Answer::Unknown(reply)) =
        cluster.client(id).request(request);
    reply
}

/// Repeats a request at the leader until `is_done` holds for the leader.
fn repeat(cluster: &Cluster, request: &str, is_done: impl Fn(usize) -> bool) {
    wait_for(request, LEADER_TIMEOUT, || {
        let leader = cluster.leader();
        let is_own_removal = request == format!("RAFT REMOVE {leader}");
        reply(cluster, leader, if is_own_removal { "RAFT TRANSFER" } else { request });
        (!is_own_removal && is_done(leader)).then_some(())
    });
}

fn change(cluster: &Cluster, request: &str, voters: usize) {
    repeat(cluster, request, |leader| cluster.status(leader).is_some_and(|it| it.voters == voters));
    cluster.client(cluster.leader()).retry("INCR changes");
}

fn stop(cluster: &Cluster, id: usize) {
    cluster.signal(id, Signal::TERM);
    assert!(cluster.wait_exit(id, Duration::from_secs(10)).success());
}

/// Waits until a server has senders for exactly these peers.
fn await_senders(cluster: &Cluster, id: usize, peers: &[u32]) {
    if !cfg!(target_os = "linux") {
        return; // only Linux lists the names of threads
    }
    let tasks = format!("/proc/{}/task", cluster.pid(id).as_raw_nonzero());
    wait_for(&format!("server {id} has senders for {peers:?}"), LEADER_TIMEOUT, || {
        let threads = fs::read_dir(&tasks).expect("a running server").flatten();
        let names = threads.flat_map(|thread| fs::read_to_string(thread.path().join("comm")));
        let mut found: Vec<u32> =
            names.filter_map(|it| it.trim().strip_prefix("peer-send-")?.parse().ok()).collect();
        found.sort_unstable();
        (found == peers).then_some(())
    });
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_server_that_knows_none_of_the_members_accepts_them_and_catches_up() {
    let cluster = three_of(5);
    stop(&cluster, 3);
    for id in [4, 5] {
        let mut join = serve_command(&cluster.path().join("all.toml"), id, &cluster.data(id));
        join.arg("--join");
        let client = cluster.address(id);
        let peer = cluster.peer_address(id);
        let admit = format!("RAFT ADMIT {id} CLIENT {client} PEER {peer}");
        repeat(&cluster, &admit, |leader| cached(&cluster, leader).contains(&peer));
        cluster.spawn(id, join);
        change(&cluster, "PING", id);
    }
    change(&cluster, "RAFT REMOVE 1", 4);
    stop(&cluster, 1);
    change(&cluster, "RAFT REMOVE 2", 3);
    cluster.wait_for_log(2, "was removed");
    stop(&cluster, 2);
    await_senders(&cluster, 4, &[3, 5]);
    assert_eq!(cluster.client(4).retry("SET color blue"), "+OK");

    // Server 4 has no block for itself, and needs the vote of server 3 to become the leader.
    [4, 5].into_iter().for_each(|id| stop(&cluster, id));
    [3, 4].into_iter().for_each(|id| cluster.serve(id));
    assert_eq!(cluster.client(3).retry("GET color"), "+blue");
    await_senders(&cluster, 3, &[4, 5]);

    // A removed server that no file names learns of its removal, and can return.
    change(&cluster, "RAFT REMOVE 5", 2);
    [(3, 4), (4, 3)].into_iter().for_each(|(id, other)| await_senders(&cluster, id, &[other]));
    cluster.serve(5);
    cluster.wait_for_log(5, "was removed");
    change(&cluster, "RAFT ADD 5", 3);
    assert_eq!(cluster.client(5).retry("GET color"), "+blue");
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_replacement_moves_without_an_edit_and_its_predecessor_is_told_to_stop() {
    let cluster = three_of(4);
    stop(&cluster, 2);
    let former = cluster.path().join("former");
    fs::rename(cluster.data(2), &former).expect("a writable directory");
    let mut bootstrap = cluster.command("serve", 2, &cluster.data(2));
    bootstrap.arg("--bootstrap");
    cluster.spawn(2, bootstrap);
    assert_eq!(cluster.client(1).retry("SET color blue"), "+OK");
    cluster.wait_for_log(1, "peer=n1002 connected");
    change(&cluster, "PING", 3);
    assert_eq!(cluster.client(2).retry("GET color"), "+blue");
    await_senders(&cluster, 1, &[3, 1002]);
    for id in 1..=3 {
        let lines = warnings(&cluster, id);
        assert!(!lines.iter().any(|line| line.contains("peer")), "{lines:#?}");
    }

    let client = cluster.address(2);
    let moved = cluster.peer_address(4);
    let request = format!("RAFT ADDRESS 2 CLIENT {client} PEER {moved}");
    repeat(&cluster, &request, |_| cluster.log_text(2).contains("restart it to listen there"));
    stop(&cluster, 2);
    cluster.serve(2);
    cluster.wait_for_log(2, &format!("listening for peers address={moved}"));

    // It finds its old peer port free.
    let mut stale = serve_command(&cluster.config(), 2, &former);
    stale.args(["--client-listen", &cluster.address(4)]);
    cluster.spawn(4, stale);
    cluster.wait_for_log(4, "n2 has been replaced by n1002");
    cluster.wait_for_log(4, "was removed");
    assert_eq!(cluster.client(2).retry("INCR n"), ":1");
    await_senders(&cluster, 1, &[3, 1002]);
}
