//! Tests of the small server as real processes: its replies and its limits.

mod cluster;
mod faults;

use std::io::Write;
use std::net::Shutdown;

use cluster::{Client, Cluster, SERVERS, wait_for};

#[test]
fn commands_get_the_replies_in_the_transcript() {
    let cluster = Cluster::start("kv");
    let mut lines = include_str!("transcript.txt").lines();
    while let Some((request, reply)) = lines.next().zip(lines.next()) {
        assert_eq!(cluster.ask(request), reply, "{request}");
    }
    assert!(cluster.ask("HELP").contains("no snapshots, membership changes or forwarding"));
}

#[test]
fn a_follower_names_the_leader_and_executes_nothing() {
    let cluster = Cluster::start("kv");
    wait_for("a follower to name the leader", || {
        let (leader, _) = cluster.ask_leader("GET k");
        let reply = cluster.client(leader % 3 + 1).ask("GET k");
        let port = cluster.client_ports[leader - 1];
        reply.starts_with(&format!("-NOTLEADER server {leader} at 127.0.0.1:{port} ")).then_some(())
    });
    let replies = SERVERS.map(|id| cluster.client(id).ask("INCR k"));
    let done = replies.iter().filter(|reply| !cluster::is_refusal(reply)).count();
    assert!(done < 3, "{replies:?}");
    assert_eq!(cluster.ask("INCR k"), format!(":{}", done + 1), "{replies:?}");
}

#[test]
fn the_queue_is_replicated_like_the_store() {
    let mut cluster = Cluster::start("queue");
    assert_eq!([cluster.ask("PUSH a"), cluster.ask("PUSH b")], [":1", ":2"]);
    let (leader, first) = cluster.ask_leader("POP");
    cluster.kill(leader);
    let rest = ["LEN", "POP", "POP"].map(|request| cluster.ask(request));
    assert_eq!((first.as_str(), rest), ("+a", [":1", "+b", "_"].map(String::from)));
}

#[test]
fn a_line_that_is_too_long_or_unfinished_is_not_executed() {
    let cluster = Cluster::start("kv");
    let value = "v".repeat(100_000);
    let (leader, reply) = cluster.ask_leader(&format!("SET k {value}"));
    assert_eq!(reply, "+OK");
    let mut client = cluster.client(leader);
    assert!(client.ask(&format!("SET k {}", "w".repeat(1 << 20))).starts_with("-TOOBIG"));
    assert!(client.ask(&format!("DEL{}", " k".repeat(1024))).contains("limited to 1024 words"));
    assert_eq!(
        client.ask("\n# a comment\nGET\r"),
        "-ERR GET takes 1 argument, got 0; usage: GET key\r"
    );
    client.0.get_ref().write_all(b"DEL k").expect("send");
    client.0.get_ref().shutdown(Shutdown::Write).expect("close");
    assert_eq!(client.reply(), None);
    // A Redis client's argument must not run as a command.
    let mut client = cluster.client(leader);
    client.send("*2\r\n$4\r\nECHO\r\n$5\r\nDEL k\r");
    while client.reply().is_some() {}
    assert_eq!(cluster.ask("GET k"), format!("+{value}"));
}

#[test]
#[cfg_attr(target_os = "macos", ignore = "needs `ulimit -n 1024`; the default is 256")]
fn connections_are_limited_and_a_closed_one_frees_its_place() {
    let cluster = Cluster::start("kv");
    let served = || {
        let mut client = cluster.client(1);
        client.try_ask("HELP")?.starts_with('*').then_some(client)
    };
    let mut clients: Vec<Client> = (0..256).map(|_| wait_for("a connection", served)).collect();
    assert_eq!(cluster.client(1).reply().expect("a reply"), "-ERR max number of clients reached");
    clients.pop();
    wait_for("a free place", served);
}

#[test]
fn garbage_on_the_peer_port_closes_only_that_connection() {
    let cluster = Cluster::start("kv");
    let handshake = b"\x14\0\0\0\x02\x12server 1 of 3 (kv)";
    // One RequestVote for term 0, which would fail an assertion in the core.
    let malformed = [&handshake[..], b"\x05\0\0\0\x01\x02\0\0\0"].concat();
    for garbage in [&b"GET k\n"[..], b"\x01\0\0\0\xff", &malformed] {
        let mut peer = Client::connect(cluster.peer_ports[0]).expect("connect");
        peer.0.get_ref().write_all(garbage).expect("send");
        assert_eq!(peer.reply(), None);
        assert_eq!(cluster.status(1, "server"), "1");
    }
    assert_eq!(cluster.ask("SET k v"), "+OK");
}
