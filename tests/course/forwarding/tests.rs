//! Tests of forwarding with deduplication. They see only what clients and the network see.

mod cluster;

use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::thread;

use cluster::{Client, Cluster, SERVERS, is_refusal, wait_for};

/// Any server accepts a write, and gives the reply that the leader would give.
#[test]
fn a_follower_replies_to_a_write_with_its_result() {
    let cluster = Cluster::start("kv");
    let [_, follower, other] = roles(&cluster);
    assert_eq!(cluster.client(follower).ask("SET color blue"), "+OK");
    assert_eq!(cluster.client(other).ask("CAS color blue red"), ":1");
    assert!(cluster.client(follower).ask("INCR color").starts_with("-NOTINT"));
    assert_eq!(cluster.ask("GET color"), "+red");
}

/// Writes from different clients and servers are never mistaken for each other, even if their
/// commands are equal. Each client gets the result of its own write.
#[test]
fn concurrent_writes_each_get_their_own_result() {
    let cluster = Cluster::start("kv");
    roles(&cluster);
    let increment = |mut client: Client| Vec::from_iter((0..20).map(|_| client.ask("INCR n")));
    let clients = SERVERS.repeat(4).into_iter().map(|id| cluster.client(id));
    let threads = Vec::from_iter(clients.map(|it| thread::spawn(move || increment(it))));
    let replies = threads.into_iter().flat_map(|it| it.join().expect("a client's replies"));
    let number = |reply: String| reply[1..].parse().unwrap_or_else(|_| panic!("INCR: {reply}"));
    let mut numbers: Vec<u32> = replies.map(number).collect();
    numbers.sort_unstable();
    assert_eq!(numbers, Vec::from_iter(1..=240));
}

/// A restarted server's writes are new, and not duplicates of those that it sent before.
#[test]
fn a_write_after_a_restart_is_not_a_duplicate() {
    let mut cluster = Cluster::start("kv");
    let [_, follower, _] = roles(&cluster);
    for count in 1..=3 {
        assert_eq!(cluster.client(follower).ask("INCR n"), format!(":{count}"));
        cluster.restart(follower);
        roles(&cluster);
    }
}

/// If the network loses a forwarded write, the follower sends it again.
#[test]
fn a_lost_write_is_sent_again() {
    let (cluster, filter) = cluster_with_filter();
    let [_, follower, _] = roles(&cluster);
    let mut client = cluster.client(follower);
    filter.from.store(follower, SeqCst);
    client.send("SET lost found");
    wait_for("the follower to forward the write", || {
        assert!(!has_reply(&client), "the follower replied without the leader");
        (filter.writes_dropped.load(SeqCst) > 0).then_some(())
    });
    filter.from.store(0, SeqCst);
    assert_eq!(client.reply().expect("a reply"), "+OK");
    assert_eq!(cluster.ask("GET lost"), "+found");
}

/// The leader executes a write, and fails before the follower has heard of it. The follower has
/// sent the write again by then, or does so now. No server may execute it again, even in a replay.
#[test]
fn a_write_whose_leader_fails_is_executed_once() {
    let (mut cluster, filter) = cluster_with_filter();
    let [leader, follower, _] = roles(&cluster);
    let mut client = cluster.client(follower);
    filter.to.store(follower, SeqCst);
    client.send("INCR n");
    wait_for("the leader to execute the write", || {
        assert!(!has_reply(&client), "the follower replied without the leader");
        (cluster.client(leader).ask("GET n") != "_").then_some(())
    });
    let has_given_up = || cluster.status(follower, "leader") != leader.to_string();
    wait_for("the follower to miss its leader", || has_given_up().then_some(()));
    cluster.kill(leader);
    filter.to.store(0, SeqCst);
    assert_eq!(client.reply().expect("a reply"), ":1");
    assert_eq!(client.ask("INCR n"), ":2", "the first INCR was executed twice");
    SERVERS.into_iter().for_each(|id| cluster.restart(id));
    assert_eq!(cluster.ask("GET n"), "+2", "a restart has changed the state");
}

/// A write that has been sent may have been executed, so it must not be reported as refused.
#[test]
fn a_write_without_a_result_is_unknown() {
    let (cluster, filter) = cluster_with_filter();
    let [_, follower, _] = roles(&cluster);
    let mut client = cluster.client(follower);
    filter.to.store(follower, SeqCst);
    let reply = client.ask("INCR n");
    assert!(reply.starts_with("-UNKNOWN"), "{reply}");
    filter.to.store(0, SeqCst);
    assert_eq!(cluster.ask("GET n"), "+1");
}

/// Waits until all servers agree on a leader. Returns the leader, and then the followers.
fn roles(cluster: &Cluster) -> [usize; 3] {
    wait_for("all servers to know the leader", || {
        let leader: usize = cluster.status(1, "leader").parse().ok()?;
        let is_known = SERVERS.iter().all(|id| cluster.status(*id, "leader") == leader.to_string());
        let is_ready = is_known && !is_refusal(&cluster.client(leader).ask("GET n"));
        is_ready.then_some([leader, leader % 3 + 1, (leader + 1) % 3 + 1])
    })
}

fn has_reply(client: &Client) -> bool {
    let stream = client.0.get_ref();
    stream.set_nonblocking(true).expect("switch the mode");
    let has_reply = stream.peek(&mut [0]).is_ok();
    stream.set_nonblocking(false).expect("switch the mode");
    has_reply
}

/// Drops the messages from one server, or those to one server. 0 is no server.
#[derive(Default)]
struct Filter {
    from: AtomicUsize,
    to: AtomicUsize,
    /// How often the dropped data has contained the key `lost`.
    writes_dropped: AtomicUsize,
}

fn cluster_with_filter() -> (Cluster, Arc<Filter>) {
    let mut cluster = Cluster::start("kv");
let filter = Arc::new(Filter::default());
    for from in SERVERS {
        let peers = SERVERS.map(|to| match cluster.peer_ports[to - 1] {
            port if from == to => format!("127.0.0.1:{port}"),
            port => proxy(port, from, to, filter.clone()),
        });
        cluster.kill(from);
        cluster.spawn(from, cluster.command(from).args(["--peers", &peers.join(",")]));
    }
    (cluster, filter)
}

/// Returns the proxy's address. A connection that has lost data is closed when the filter ends.
fn proxy(port: u16, from: usize, to: usize, filter: Arc<Filter>) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").expect("bind a proxy");
    let address = listener.local_addr().expect("its address").to_string();
    let relay = move |mut input: TcpStream, filter: Arc<Filter>| -> std::io::Result<()> {
        let mut output = TcpStream::connect(("127.0.0.1", port))?;
        output.set_nodelay(true)?;
        let mut buffer = vec![0; 1 << 16];
let mut has_dropped = false;
        while let length @ 1.. = input.read(&mut buffer)? {
            if filter.from.load(SeqCst) == from || filter.to.load(SeqCst) == to {
                has_dropped = true;
                let writes = buffer[..length].windows(4).filter(|bytes| bytes == b"lost");
                filter.writes_dropped.fetch_add(writes.count(), SeqCst);
            } else if has_dropped {
                break;
            } else {
                output.write_all(&buffer[..length])?;
            }
        }
        Ok(())
    };
    thread::spawn(move || {
        for input in listener.incoming().flatten() {
            let filter = filter.clone();
            thread::spawn(move || relay(input, filter));
        }
    });
    address
}
