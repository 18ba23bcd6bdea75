//! Servers that are far apart: lease reads, and the warning about timeouts.

use std::io::{Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use rustix::process::Signal;

use crate::support::{Cluster, Connection, LEADER_TIMEOUT, wait_for};

const ONE_WAY: Duration = Duration::from_millis(20);

/// Nothing is forwarded while the test holds the gate.
type Gate = Arc<Mutex<()>>;

fn forward_later(mut from: TcpStream, mut to: TcpStream, gate: Gate) {
    let (sender, receiver) = crossbeam_channel::unbounded::<(Instant, Vec<u8>)>();
    thread::spawn(move || {
        let mut buffer = vec![0; 1 << 16];
        while let Ok(count @ 1..) = from.read(&mut buffer) {
            let _maybe_closed = sender.send((Instant::now() + ONE_WAY, buffer[..count].to_vec()));
        }
    });
    thread::spawn(move || {
        for (due, bytes) in receiver {
            thread::sleep(due.saturating_duration_since(Instant::now()));
            drop(gate.lock());
            let _maybe_closed = to.write_all(&bytes);
        }
        let _maybe_closed = to.shutdown(Shutdown::Both);
    });
}

/// Returns an address at which `address` is reached with a delay.
fn relay(address: String, gate: Gate) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let own = listener.local_addr().expect("it is bound").to_string();
    thread::spawn(move || {
        for near in listener.incoming().flatten() {
            let Ok(far) = TcpStream::connect(&address) else { continue };
            for (from, to) in [(&near, &far), (&far, &near)] {
                let _maybe_reset = to.set_nodelay(true);
                let [from, to] = [from, to].map(|it| it.try_clone().expect("a copy"));
                forward_later(from, to, gate.clone());
            }
        }
    });
    own
}

#[test]
fn a_lease_saves_the_round_trip_and_a_short_timeout_is_reported() {
    let cluster = Cluster::prepare(3);
    cluster.set("raft", "reads = \"lease\"");
    let mut file = std::fs::read_to_string(cluster.config()).expect("the configuration");
    let gates: [Gate; 3] = Default::default();
    for (address, gate) in (1..=3).map(|id| cluster.peer_address(id)).zip(&gates) {
        let both =
            format!("peer = {:?}\npeer_listen = {address:?}", relay(address.clone(), gate.clone()));
        file = file.replace(&format!("peer = {address:?}"), &both);
    }
    std::fs::write(cluster.config(), file).expect("the configuration");
    cluster.start_all();

    assert_eq!(cluster.client(1).retry("SET k old"), "+OK");
    let leader = wait_for("a read without a round trip", LEADER_TIMEOUT, || {
        let leader = cluster.leader();
        let mut client = Connection::open(&cluster.address(leader));
        let start = Instant::now();
        (client.call("GET k") == "+old" && start.elapsed() < ONE_WAY).then_some(leader)
    });

    // The leader is replaced while it is paused, and finds a read waiting when it resumes. It
    // hears of its successor only later.
    let mut client = Connection::open(&cluster.address(leader));
    assert_eq!(client.call("GET k"), "+old");
    cluster.pause(leader);
    let gate = gates[leader - 1].lock();
    assert_eq!(cluster.client(leader % 3 + 1).retry("SET k new"), "+OK");
    client.send("GET k\n");
    cluster.resume(leader);
    thread::sleep(10 * ONE_WAY);
    drop(gate);
    assert_eq!(client.line(), "+new");

    let has_warned = || cluster.log_text(1).contains("set [raft] election_ms = [").then_some(());
    wait_for("the warning", LEADER_TIMEOUT, has_warned);
}

/// A cluster with one distant follower, its leader, and the nearer follower.
fn start_with_distant_follower() -> (Cluster, usize, usize) {
    let cluster = Cluster::prepare(3);
    cluster.set("raft", "election_ms = [2000, 3000]");
    cluster.set("teaching", "faults = true");
    cluster.start_all();
    let leader = cluster.leader();
    // Among equals, the higher id would win.
    let [near, far] = [[2, 3], [1, 3], [1, 2]][leader - 1];
    let reply = cluster.client(far).retry("FAULT DELAY 200");
    assert!(!reply.starts_with('-'), "{reply}");
    cluster.wait_for_log(leader, &format!("peer=n{far} is a round trip"));
    (cluster, leader, near)
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn the_command_transfers_leadership_to_the_nearer_follower() {
    let (cluster, _, near) = start_with_distant_follower();
    crate::support::says(&cluster, "leader transfer", 0, &format!("n{near} is the leader"));
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn the_command_passes_over_a_nearer_follower_that_is_frozen() {
    let (cluster, leader, near) = start_with_distant_follower();
    let far = 6 - leader - near;
    cluster.pause(near);
    // The frozen follower counts as down only after four seconds.
    let command = format!("leader transfer --timeout 3 --server {}", cluster.address(leader));
    crate::support::says(&cluster, &command, 0, &format!("n{far} is the leader"));
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_stopping_leader_hands_over_to_the_nearer_follower() {
    let (cluster, leader, near) = start_with_distant_follower();
    cluster.signal(leader, Signal::TERM);
    cluster.wait_exit(leader, LEADER_TIMEOUT);
    cluster.wait_for_log(leader, &format!("leadership transfer to=n{near} done"));
}
