//! Servers in network namespaces of their own, cut off from each other in every way.
//!
//! The tests need root and `ip`, so they belong to the wide suite: `RAFT_TEST_WIDE=1 cargo test
//! --test cluster partitions`. With the variable set, they fail on a machine that cannot run them.

use std::fs;
use std::path::PathBuf;
use std::process::Command;
use std::time::{Duration, Instant};

use crate::support::client::{Answer, Client, Voice};
use crate::support::load::Load;
use crate::support::{Cluster, LEADER_WITHIN, in_time, wait_for, wide};

/// Runs `ip` and says whether it succeeded.
fn ip(arguments: &str) -> Result<(), String> {
    let output = Command::new("ip").args(arguments.split(' ')).output();
    let output = output.map_err(|error| format!("`ip` cannot be run: {error}"))?;
    match output.status.success() {
        true => Ok(()),
        false => Err(format!("ip {arguments}: {}", String::from_utf8_lossy(&output.stderr))),
    }
}

/// `ip` that must succeed.
fn must(arguments: &str) {
    ip(arguments).unwrap_or_else(|error| {
        panic!("the wide suite needs root and iproute2 with network namespaces: {error}")
    });
}

/// One bridge in our own namespace, and a namespace for each server, tied to it by a cable. The
/// clients of the tests are on the bridge: they reach all servers whatever is cut between these.
struct Network {
    tag: String,
    subnet: String,
    servers: usize,
}

impl Network {
    fn new(servers: usize, number: u32) -> Network {
        let unique = (std::process::id() % 40) * 6 + number;
        let network =
            Network { tag: format!("rt{unique}"), subnet: format!("10.213.{unique}"), servers };
        let Network { tag, subnet, .. } = &network;
        must(&format!("link add {tag}b type bridge"));
        must(&format!("addr add {subnet}.254/24 dev {tag}b"));
        must(&format!("link set {tag}b up"));
        for id in 1..=servers {
            let (space, cable) = (network.space(id), format!("{tag}c{id}"));
            must(&format!("netns add {space}"));
            must(&format!("link add {cable} type veth peer name eth0 netns {space}"));
            must(&format!("link set {cable} master {tag}b up"));
            must(&format!("-n {space} addr add {subnet}.{id}/24 dev eth0"));
            must(&format!("-n {space} link set eth0 up"));
            must(&format!("-n {space} link set lo up"));
        }
        network
    }

    fn space(&self, id: usize) -> String {
        format!("{}s{id}", self.tag)
    }

    /// The file that `ip netns exec` puts in place of `/etc/hosts`.
    fn hosts(&self, id: usize) -> PathBuf {
        PathBuf::from("/etc/netns").join(self.space(id)).join("hosts")
    }

    /// From now on servers that start know each other by these names.
    fn name_servers(&self) {
        let line = |id| format!("{}.{id} server-{id}\n", self.subnet);
        let text: String = (1..=self.servers).map(line).collect();
        for id in 1..=self.servers {
            let hosts = self.hosts(id);
            fs::create_dir_all(hosts.parent().expect("it has one")).expect("we are root");
            fs::write(hosts, &text).expect("we are root");
        }
    }

    /// From now on each server knows only its own name, at which it listens.
    fn forget_names(&self) {
        for id in 1..=self.servers {
            // Overwritten, not replaced: a running server sees the file that it has started with.
            let own = format!("{}.{id} server-{id}\n", self.subnet);
            fs::write(self.hosts(id), own).expect("we are root");
        }
    }

    fn cluster(&self) -> Cluster {
        self.cluster_at(|id| format!("{}.{id}", self.subnet))
    }

    /// Servers that know each other by these hosts.
    fn cluster_at(&self, host: impl Fn(usize) -> String) -> Cluster {
        let place = |id| {
            let client = format!("{}.{id}:7001", self.subnet);
            (client, format!("{}:7101", host(id)), Some(self.space(id)))
        };
        let cluster = Cluster::prepare_at((1..=self.servers).map(place).collect());
        for id in 1..=self.servers {
            cluster.init(id);
            cluster.serve(id);
        }
        cluster.leader();
        cluster
    }

    /// What `from` sends to `to` vanishes.
    fn cut(&self, from: usize, to: usize) {
        must(&format!("-n {} route add blackhole {}.{to}/32", self.space(from), self.subnet));
    }

    fn cut_both(&self, one: usize, other: usize) {
        self.cut(one, other);
        self.cut(other, one);
    }

    fn others(&self, id: usize) -> impl Iterator<Item = usize> {
        (1..=self.servers).filter(move |other| *other != id)
    }

    /// No other server hears this one.
    fn mute(&self, id: usize) {
        self.others(id).for_each(|other| self.cut(id, other));
    }

    /// This server hears no other.
    fn deafen(&self, id: usize) {
        self.others(id).for_each(|other| self.cut(other, id));
    }

    fn isolate(&self, id: usize) {
        self.mute(id);
        self.deafen(id);
    }

    /// All that a server sends leaves at this rate, written as for `tc`.
    fn slow_down(&self, rate: &str) {
        for id in 1..=self.servers {
            let space = self.space(id);
            let queue = format!("dev eth0 root tbf rate {rate} burst 32kbit latency 10s");
            must(&format!("netns exec {space} tc qdisc add {queue}"));
        }
    }

    fn heal(&self) {
        for id in 1..=self.servers {
            must(&format!("-n {} route flush type blackhole", self.space(id)));
        }
    }
}

impl Drop for Network {
    fn drop(&mut self) {
        // Removes all that was made; what a failed start did not make cannot be removed.
        for id in 1..=self.servers {
            let _ = ip(&format!("link del {}c{id}", self.tag));
            let _ = ip(&format!("netns del {}", self.space(id)));
            let _ = fs::remove_dir_all(self.hosts(id).parent().expect("it has one"));
        }
        let _ = ip(&format!("link del {}b", self.tag));
    }
}

fn skipped() -> bool {
    if !wide() {
        println!("belongs to the wide suite, which needs root: RAFT_TEST_WIDE=1");
    }
    !wide()
}

/// The present term of the leader.
fn term(cluster: &Cluster) -> u64 {
    cluster.status(cluster.leader()).expect("the leader answers").term
}

/// S6, S21, S27, S49–S51: under load, the leader is cut off whole, in one direction, and from one
/// other.
#[test]
fn partitions_of_every_shape_leave_a_linearizable_history() {
    if skipped() {
        return;
    }
    let network = Network::new(3, 0);
    let cluster = network.cluster();
    let load = Load::hopping(&cluster.addresses());
    let other = |leader: usize| leader % 3 + 1;
    let seen = load.run(|| {
        let shapes: [&dyn Fn(usize); 5] = [
            &|leader| network.isolate(leader),
            &|leader| network.mute(leader),
            &|leader| network.deafen(leader),
            &|leader| network.cut_both(leader, other(leader)),
            &|leader| network.cut(leader, other(leader)),
        ];
        for shape in shapes {
            shape(cluster.leader());
            // Whatever is cut, two servers still reach each other: the cluster must serve.
            serves_within(&cluster, LEADER_WITHIN);
            std::thread::sleep(Duration::from_secs(2)); // load under the partition
            network.heal();
            cluster.leader();
            serves_within(&cluster, LEADER_WITHIN);
        }
    });
    seen.check();
    cluster.leader();
    cluster.assert_servers_equal(&load.keys);
}

fn serves_within(cluster: &Cluster, within: Duration) {
    let mut client = Client::connect(cluster.addresses());
    wait_for("a write is answered", within, || match client.ask("INCR probe") {
        Answer::Done(_) => Some(()),
        _ => {
            client.hop();
            None
        }
    });
}

/// S11, S13 (diss. §9.6): a follower that was alone for many election timeouts comes back and
/// deposes nobody: pre-vote kept its term where it was.
#[test]
fn a_rejoining_follower_does_not_depose_the_leader() {
    if skipped() {
        return;
    }
    let network = Network::new(3, 1);
    let cluster = network.cluster();
    let (follower, before) = (cluster.follower(), term(&cluster));
    network.isolate(follower);
    let (end, mut looks) = (Instant::now() + Duration::from_secs(10), 0);
    while Instant::now() < end {
        if let Some(status) = cluster.status(follower) {
            assert_eq!(status.term, before, "a server that nobody hears raises no term");
            looks += 1;
        }
        std::thread::sleep(Duration::from_millis(200));
    }
    assert!(looks > 10, "it has answered {looks} times");
    let (leader, before) = (cluster.leader(), term(&cluster)); // the two may have had a quarrel
    network.heal();
    assert!(matches!(cluster.client(leader).ask("SET rejoined yes"), Answer::Done(_)));
    let commit = cluster.status(leader).expect("the leader answers").commit;
    wait_for("the follower catches up", LEADER_WITHIN, || {
        cluster.status(follower).filter(|status| status.applied >= commit)
    });
    assert_eq!((cluster.leader(), term(&cluster)), (leader, before), "the same leader and term");
}

/// S14: the leader and one follower do not reach each other, and both reach the third. At most one
/// election follows, and it ends.
#[test]
fn one_cut_link_causes_at_most_one_election() {
    if skipped() {
        return;
    }
    let network = Network::new(3, 2);
    let cluster = network.cluster();
    let (leader, follower, before) = (cluster.leader(), cluster.follower(), term(&cluster));
    network.cut_both(leader, follower);
    let end = Instant::now() + Duration::from_secs(15);
    let mut client =
        cluster.client((1..=3).find(|id| ![leader, follower].contains(id)).expect("3"));
    while Instant::now() < end {
        let answer = client.ask("INCR through-the-third");
        assert!(matches!(answer, Answer::Done(_)), "the third server serves: {answer:?}");
        std::thread::sleep(Duration::from_millis(50));
    }
    let after = term(&cluster);
    assert!(after <= before + 1, "terms {before} to {after}: more than one election");
    network.heal();
    cluster.leader();
    cluster.assert_servers_equal(&["through-the-third".to_owned()]);
}

/// A value of a megabyte goes to two followers over a link that needs almost a second for it, and
/// the longest election timeout is half a second. The arriving bytes tell that the leader is there.
#[test]
fn a_long_message_on_a_slow_link_is_no_reason_for_an_election() {
    if skipped() {
        return;
    }
    let network = Network::new(3, 3);
    network.slow_down("20mbit");
    let cluster = network.cluster();
    in_time(|| {
        let (leader, before) = (cluster.leader(), term(&cluster));
        for id in [leader, cluster.follower()] {
            let set = format!("SET large {}", "x".repeat(1_000_000));
            let answer = Client::speaking(Voice::Resp, vec![cluster.address(id)]).ask(&set);
            assert!(matches!(&answer, Answer::Done(it) if it == "+OK"), "server {id}: {answer:?}");
        }
        let after = term(&cluster);
        if after == before { Ok(()) } else { Err(format!("from term {before} to {after}")) }
    });
}

/// S58: a link that comes and goes ten times a second. The third server goes on serving, terms do
/// not run away, and nobody dials at full speed.
#[test]
fn a_link_that_flaps_costs_at_most_an_election() {
    if skipped() {
        return;
    }
    let network = Network::new(3, 4);
    let cluster = network.cluster();
    let (leader, follower, before) = (cluster.leader(), cluster.follower(), term(&cluster));
    let third = (1..=3).find(|id| ![leader, follower].contains(id)).expect("there are three");
    let mut client = cluster.client(third);
    for _ in 0..50 {
        network.cut_both(leader, follower);
        let answer = client.ask("INCR n");
        assert!(matches!(answer, Answer::Done(_)), "the third server serves: {answer:?}");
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

/// S51: servers that know each other by name lose each other for longer than a connection lives,
/// and the name server for good. They find each other at their old addresses.
#[test]
fn a_cluster_heals_without_its_name_server() {
    if skipped() {
        return;
    }
    let network = Network::new(3, 5);
    network.name_servers();
    let cluster = network.cluster_at(|id| format!("server-{id}"));
    let knows_all = |id| cluster.log_text(id).matches("connected to peer=").count() >= 2;
    wait_for("all reach each other", LEADER_WITHIN, || (1..=3).all(knows_all).then_some(()));
    network.forget_names();
    (1..=3).for_each(|id| network.mute(id));
    let has_ended = |id| cluster.log_text(id).matches("disconnected").count() >= 2;
    wait_for("all connections end", Duration::from_secs(60), || {
        (1..=3).all(has_ended).then_some(())
    });
    network.heal();
    cluster.leader();
    serves_within(&cluster, LEADER_WITHIN);
    cluster.assert_servers_equal(&["probe".to_owned()]);
}

/// A server that starts while the name server is away finds the peers that dial it. Then another
/// server may fail: the two that are left reach each other.
#[test]
fn a_server_starts_without_its_name_server() {
    if skipped() {
        return;
    }
    let network = Network::new(3, 6);
    network.name_servers();
    let cluster = network.cluster_at(|id| format!("server-{id}"));
    let (leader, follower) = (cluster.leader(), cluster.follower());
    network.forget_names();
    let reached = format!(" connected to peer=n{leader} ");
    let times = || cluster.log_text(follower).matches(&reached).count();
    let before = times();
    cluster.restart(follower);
    wait_for("it reaches its leader", LEADER_WITHIN, || (times() > before).then_some(()));
    cluster.kill(leader);
    cluster.leader();
}
