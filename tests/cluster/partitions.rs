//! Real network partitions, with each server in its own network namespace.
//!
//! These tests need root and iproute2: `cargo test --test cluster -- --ignored partitions::`.

use std::assert_matches;
use std::fs;
use std::path::PathBuf;
use std::process::Command;
use std::time::{Duration, Instant};

use crate::support::{
    Answer, BINARY, Client, Cluster, LEADER_TIMEOUT, Load, Protocol, output_within, retry_if_slow,
    secure, text, wait_for,
};

fn ip(arguments: &str) -> Result<(), String> {
    let output = Command::new("ip").args(arguments.split(' ')).output();
    let output = output.map_err(|error| format!("`ip` cannot be run: {error}"))?;
    match output.status.success() {
        true => Ok(()),
        false => Err(format!("ip {arguments}: {}", String::from_utf8_lossy(&output.stderr))),
    }
}

/// Runs an `ip` command that must succeed.
pub fn run_ip(arguments: &str) {
    ip(arguments).unwrap_or_else(|error| {
        panic!("this test needs root and iproute2 with network namespaces: {error}")
    });
}

/// A bridge in the test's namespace, and a namespace for each server, attached by a veth pair.
/// Clients connect from the bridge, so they reach every server during a partition.
pub struct Network {
    tag: String,
    pub subnet: String,
    servers: usize,
}

impl Network {
    pub fn new(servers: usize, number: u32) -> Network {
        let unique = (std::process::id() % 31) * 8 + number;
        let network =
            Network { tag: format!("rt{unique}"), subnet: format!("10.213.{unique}"), servers };
        let Network { tag, subnet, .. } = &network;
        run_ip(&format!("link add {tag}b type bridge"));
        run_ip(&format!("addr add {subnet}.254/24 dev {tag}b"));
        run_ip(&format!("link set {tag}b up"));
        for id in 1..=servers {
            let namespace = network.namespace(id);
            let veth = format!("{tag}c{id}");
            run_ip(&format!("netns add {namespace}"));
            run_ip(&format!("link add {veth} type veth peer name eth0 netns {namespace}"));
            run_ip(&format!("link set {veth} master {tag}b up"));
            run_ip(&format!("-n {namespace} addr add {subnet}.{id}/24 dev eth0"));
            run_ip(&format!("-n {namespace} link set eth0 up"));
            run_ip(&format!("-n {namespace} link set lo up"));
        }
        network
    }

    pub fn namespace(&self, id: usize) -> String {
        format!("{}s{id}", self.tag)
    }

    /// The file that `ip netns exec` mounts over `/etc/hosts`.
    fn hosts(&self, id: usize) -> PathBuf {
        PathBuf::from("/etc/netns").join(self.namespace(id)).join("hosts")
    }

    /// Lets the servers resolve each other's host names. Call it before they start.
    fn name_servers(&self) {
        let line = |id| format!("{}.{id} server-{id}\n", self.subnet);
        let text: String = (1..=self.servers).map(line).collect();
        for id in 1..=self.servers {
            let hosts = self.hosts(id);
            fs::create_dir_all(hosts.parent().expect("a parent directory"))
                .expect("root privileges");
            fs::write(hosts, &text).expect("root privileges");
        }
    }

    /// Leaves each server only its own name, which it needs to listen.
    fn break_name_resolution(&self) {
        for id in 1..=self.servers {
            // Overwrite in place, because a running server keeps seeing the original inode.
            let own = format!("{}.{id} server-{id}\n", self.subnet);
            fs::write(self.hosts(id), own).expect("root privileges");
        }
    }

    pub fn cluster(&self) -> Cluster {
        self.cluster_at(|id| format!("{}.{id}", self.subnet))
    }

    /// Starts servers whose peer addresses use these hosts.
    fn cluster_at(&self, host: impl Fn(usize) -> String) -> Cluster {
        let place = |id| {
            let client = format!("{}.{id}:7001", self.subnet);
            (client, format!("{}:7101", host(id)), Some(self.namespace(id)))
        };
        let cluster = Cluster::prepare_at((1..=self.servers).map(place).collect());
        if !secure() {
            cluster.set("auth", "no_password = true");
        }
        for id in 1..=self.servers {
            cluster.init(id);
            cluster.serve(id);
        }
        cluster.leader();
        cluster
    }

    /// Silently drops the packets from `from` to `to`.
    fn cut(&self, from: usize, to: usize) {
        run_ip(&format!("-n {} route add blackhole {}.{to}/32", self.namespace(from), self.subnet));
    }

    fn cut_both(&self, one: usize, other: usize) {
        self.cut(one, other);
        self.cut(other, one);
    }

    fn others(&self, id: usize) -> impl Iterator<Item = usize> {
        (1..=self.servers).filter(move |other| *other != id)
    }

    /// Drops all packets from this server to the others.
    fn block_outgoing(&self, id: usize) {
        self.others(id).for_each(|other| self.cut(id, other));
    }

    /// Drops all packets from the others to this server.
    fn block_incoming(&self, id: usize) {
        self.others(id).for_each(|other| self.cut(other, id));
    }

    fn isolate(&self, id: usize) {
        self.block_outgoing(id);
        self.block_incoming(id);
    }

    /// Limits each server's outgoing bandwidth to `rate`, in the syntax of `tc`.
    fn slow_down(&self, rate: &str) {
        for id in 1..=self.servers {
            let namespace = self.namespace(id);
            let queue = format!("dev eth0 root tbf rate {rate} burst 32kbit latency 10s");
            run_ip(&format!("netns exec {namespace} tc qdisc add {queue}"));
        }
    }

    /// Loses the packets between the clients and this server, without any sign at either end.
    pub fn cut_clients(&self, id: usize) {
        let Network { tag, subnet, .. } = self;
        let nowhere = "lladdr 02:00:00:00:00:01 nud permanent";
        run_ip(&format!("-n {} neigh replace {subnet}.254 dev eth0 {nowhere}", self.namespace(id)));
        run_ip(&format!("neigh replace {subnet}.{id} dev {tag}b {nowhere}"));
    }

    /// Like `cut_clients`, and the server's system knows that it cannot send.
    pub fn withdraw_route_to_clients(&self, id: usize) {
        self.cut_clients(id);
        self.cut(id, 254);
    }

    pub fn reconnect_clients(&self, id: usize) {
        let Network { tag, subnet, .. } = self;
        run_ip(&format!("-n {} neigh del {subnet}.254 dev eth0", self.namespace(id)));
        run_ip(&format!("neigh del {subnet}.{id} dev {tag}b"));
        self.heal();
    }

    fn heal(&self) {
        for id in 1..=self.servers {
            run_ip(&format!("-n {} route flush type blackhole", self.namespace(id)));
        }
    }
}

impl Drop for Network {
    fn drop(&mut self) {
        // Errors are expected here if the setup failed halfway.
        for id in 1..=self.servers {
            let _ = ip(&format!("link del {}c{id}", self.tag));
            let _ = ip(&format!("netns del {}", self.namespace(id)));
            let _ = fs::remove_dir_all(self.hosts(id).parent().expect("a parent directory"));
        }
        let _ = ip(&format!("link del {}b", self.tag));
    }
}

/// The leader's current term.
fn term(cluster: &Cluster) -> u64 {
    cluster.status(cluster.leader()).expect("the leader's status").term
}

/// S6, S21, S27, S49–S51: under load, the leader is partitioned from all peers or from one, in both
/// directions or in one.
#[test]
#[ignore = "root: creates namespaces"]
fn partitions_of_every_shape_leave_a_linearizable_history() {
    let network = Network::new(3, 0);
    let cluster = network.cluster();
    let load = Load::mixed(&cluster.addresses());
    let other = |leader: usize| leader % 3 + 1;
    let observed = load.run(|| {
        let shapes: [&dyn Fn(usize); 5] = [
            &|leader| network.isolate(leader),
            &|leader| network.block_outgoing(leader),
            &|leader| network.block_incoming(leader),
            &|leader| network.cut_both(leader, other(leader)),
            &|leader| network.cut(leader, other(leader)),
        ];
        for shape in shapes {
            shape(cluster.leader());
            // Two servers can still reach each other, so the cluster must stay available.
            serves_within(&cluster, LEADER_TIMEOUT);
            std::thread::sleep(Duration::from_secs(2)); // load under the partition
            network.heal();
            cluster.leader();
            serves_within(&cluster, LEADER_TIMEOUT);
        }
    });
    observed.check();
    cluster.leader();
    cluster.assert_servers_equal(&load.keys);
}

fn serves_within(cluster: &Cluster, within: Duration) {
    let mut client = Client::new(cluster.addresses());
    wait_for("a write is answered", within, || match client.request("INCR probe") {
        Answer::Done(_) => Some(()),
        _ => {
            client.next_server();
            None
        }
    });
}

/// S11, S13 (diss. §9.6): pre-vote keeps the follower's term unchanged while it is isolated for
/// many election timeouts.
#[test]
#[ignore = "root: creates namespaces"]
fn a_rejoining_follower_does_not_depose_the_leader() {
    let network = Network::new(3, 1);
    let cluster = network.cluster();
    let follower = cluster.follower();
    let before = term(&cluster);
    network.isolate(follower);
    let end = Instant::now() + Duration::from_secs(10);
    let mut samples = 0;
    while Instant::now() < end {
        if let Some(status) = cluster.status(follower) {
            assert_eq!(status.term, before, "an isolated server keeps its term");
            samples += 1;
        }
        std::thread::sleep(Duration::from_millis(200));
    }
    assert!(samples > 10, "only {samples} status replies");
    let leader = cluster.leader();
    let before = term(&cluster); // may have changed meanwhile
    network.heal();
    assert_matches!(cluster.client(leader).request("SET rejoined yes"), Answer::Done(_));
    let commit = cluster.status(leader).expect("the leader's status").commit;
    wait_for("the follower catches up", LEADER_TIMEOUT, || {
        cluster.status(follower).filter(|status| status.applied >= commit)
    });
    assert_eq!((cluster.leader(), term(&cluster)), (leader, before), "the same leader and term");
}

/// S14: the leader and one follower cannot reach each other, but both reach the third server.
#[test]
#[ignore = "root: creates namespaces"]
fn one_cut_link_causes_at_most_one_election() {
    let network = Network::new(3, 2);
    let cluster = network.cluster();
    let leader = cluster.leader();
    let follower = cluster.follower();
    let before = term(&cluster);
    network.cut_both(leader, follower);
    let end = Instant::now() + Duration::from_secs(15);
    let mut client = cluster
        .client((1..=3).find(|id| ![leader, follower].contains(id)).expect("a third server"));
    while Instant::now() < end {
        let answer = client.request("INCR through-the-third");
        assert_matches!(answer, Answer::Done(_), "the third server serves: {answer:?}");
        std::thread::sleep(Duration::from_millis(50));
    }
    let after = term(&cluster);
    assert!(after <= before + 1, "terms {before} to {after}: more than one election");
    network.heal();
    cluster.leader();
    cluster.assert_servers_equal(&["through-the-third".to_owned()]);
}

/// Replicating a megabyte takes almost a second here, and the longest election timeout is half a
/// second. Followers must treat the arriving bytes as a sign of a live leader.
#[test]
#[ignore = "root: creates namespaces"]
fn a_large_entry_on_a_slow_link_causes_no_election() {
    let network = Network::new(3, 3);
    network.slow_down("20mbit");
    let cluster = network.cluster();
    retry_if_slow(|| {
        let leader = cluster.leader();
        let before = term(&cluster);
        for id in [leader, cluster.follower()] {
            let set = format!("SET large {}", "x".repeat(1_000_000));
            let answer =
                Client::with_protocol(Protocol::Resp, vec![cluster.address(id)]).request(&set);
            assert_matches!(&answer, Answer::Done(it) if it == "+OK", "server {id}: {answer:?}");
        }
        let after = term(&cluster);
        if after == before { Ok(()) } else { Err(format!("from term {before} to {after}")) }
    });
}

/// S58: a link goes up and down ten times a second. The third server keeps serving, terms stay low,
/// and servers do not redial in a tight loop.
#[test]
#[ignore = "root: creates namespaces"]
fn a_link_that_flaps_costs_at_most_an_election() {
    let network = Network::new(3, 4);
    let cluster = network.cluster();
    let leader = cluster.leader();
    let follower = cluster.follower();
    let before = term(&cluster);
    let third = (1..=3).find(|id| ![leader, follower].contains(id)).expect("three items");
    let mut client = cluster.client(third);
    for _ in 0..50 {
        network.cut_both(leader, follower);
        let answer = client.request("INCR n");
        assert_matches!(answer, Answer::Done(_), "the third server serves: {answer:?}");
        std::thread::sleep(Duration::from_millis(50));
        network.heal();
        std::thread::sleep(Duration::from_millis(50));
    }
    cluster.leader();
    let after = term(&cluster);
    assert!(after <= before + 1, "terms {before} to {after}: more than one election");
    let dialled = |id| cluster.log_text(id).matches("connected to peer=").count();
    let dials: Vec<usize> = (1..=3).map(dialled).collect();
    assert!(dials.iter().all(|&dials| dials < 30), "connections opened by each: {dials:?}");
}

/// S51: a partition outlasts the peer connections, and name resolution fails permanently. The
/// servers reconnect to the last known addresses.
#[test]
#[ignore = "root: creates namespaces"]
fn a_cluster_heals_without_its_name_server() {
    let network = Network::new(3, 5);
    network.name_servers();
    let cluster = network.cluster_at(|id| format!("server-{id}"));
    let is_connected = |id| cluster.log_text(id).matches("connected to peer=").count() >= 2;
    wait_for("all servers are connected", LEADER_TIMEOUT, || {
        (1..=3).all(is_connected).then_some(())
    });
    network.break_name_resolution();
    (1..=3).for_each(|id| network.block_outgoing(id));
    let has_ended = |id| cluster.log_text(id).matches("disconnected").count() >= 2;
    wait_for("all connections end", Duration::from_secs(60), || {
        (1..=3).all(has_ended).then_some(())
    });
    network.heal();
    cluster.leader();
    serves_within(&cluster, LEADER_TIMEOUT);
    cluster.assert_servers_equal(&["probe".to_owned()]);
}

/// A server that starts without name resolution learns the addresses of the peers that dial it, so
/// the cluster still tolerates another failure.
#[test]
#[ignore = "root: creates namespaces"]
fn a_server_starts_without_its_name_server() {
    let network = Network::new(3, 6);
    network.name_servers();
    let cluster = network.cluster_at(|id| format!("server-{id}"));
    let leader = cluster.leader();
    let follower = cluster.follower();
    network.break_name_resolution();
    let reached = format!(" connected to peer=n{leader} ");
    let times = || cluster.log_text(follower).matches(&reached).count();
    let before = times();
    cluster.restart(follower);
    wait_for("the follower connects to the leader", LEADER_TIMEOUT, || {
        (times() > before).then_some(())
    });
    cluster.kill(leader);
    cluster.leader();
}

/// Without a password, only a server's own host may change the cluster. A follower relays.
#[test]
#[ignore = "root: creates namespaces"]
fn the_members_are_changed_on_the_host_of_any_member_and_listed_on_any_host() {
    let network = Network::new(3, 15);
    let cluster = network.cluster();
    let run =
        |host: Option<usize>, line: &str, code: i32| {
            let mut command = Command::new(if host.is_some() { "ip" } else { BINARY });
            command.args(host.iter().flat_map(|id| {
                ["netns", "exec", &network.namespace(*id), BINARY].map(String::from)
            }));
            command.args(line.split(' ')).current_dir(cluster.path());
            let output = output_within(command, Duration::from_secs(90));
            assert_eq!(output.status.code(), Some(code), "{line}: {}", text(&output));
            text(&output)
        };
    cluster.wait_until_settled();
    run(Some(2), "leader transfer 1", 0);
    assert!(run(None, "member list", 0).contains("n1      leader"));
    let outside = run(None, "leader transfer 2", if secure() { 0 } else { 9 });
    assert!(secure() || outside.contains("on the host of any running member"), "{outside}");
    run(Some(3), "leader transfer 1", 0);

    // The leader's client port cannot be reached from this host, but its peer port can.
    run_ip(&format!(
        "-n {} rule add ipproto tcp dport 7001 to {}.1 prohibit",
        network.namespace(3),
        network.subnet
    ));
    cluster.kill(2);
    let line =
        format!("member replace 2 --no-wait --config cluster.toml --server {}", cluster.address(3));
    assert!(run(Some(3), &line, 0).contains("admitted n1002"));
}
