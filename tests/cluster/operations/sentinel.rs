//! SENTINEL, CLUSTER and ROLE on real servers. `tests/external/failures` tries real clients.

use std::time::{Duration, Instant};

use crate::support::{Cluster, Connection, Driver, LEADER_TIMEOUT, wait_for};

/// How long a query waits for a leader, with the default election timeouts.
const LEADER_WAIT: Duration = Duration::from_secs(1);

fn call(cluster: &Cluster, id: usize, request: &str) -> String {
    Connection::open(&cluster.address(id)).request(request).join(" ")
}

/// `host port`, as in events.
fn words(cluster: &Cluster, id: usize) -> String {
    cluster.address(id).replace(':', " ")
}

/// The server that server `id` names as the master.
fn master(cluster: &Cluster, id: usize) -> Option<usize> {
    let reply = call(cluster, id, "SENTINEL GET-MASTER-ADDR-BY-NAME blue").replace('+', "");
    (1..=cluster.len()).find(|it| reply == format!("*2 {}", words(cluster, *it)))
}

fn subscribe(cluster: &Cluster, id: usize, channel: &str) -> Connection {
    let mut connection = Connection::open(&cluster.address(id));
    assert_eq!(connection.request(&format!("SUBSCRIBE {channel}"))[1], "+subscribe");
    connection
}

/// Skips the messages of other elections, which a busy machine can cause.
fn await_message(subscriber: &mut Connection, ending: &str) {
    while !subscriber.reply()[3].ends_with(ending) {}
}

#[test]
fn clients_are_told_of_each_new_leader_and_never_of_one_that_is_gone() {
    let cluster = Cluster::prepare(3);
    cluster.set("redis", "sentinel_name = \"blue\"\ncluster_mode = true");
    cluster.start_all();
    every_server_describes_the_same_cluster(&cluster);
    a_failover_is_published_by_both_drivers(&cluster);

    // A query during the election gets its result.
    let old = cluster.leader();
    let killed = Instant::now();
    cluster.kill(old);
    let witness = old % 3 + 1;
    let new = wait_for("another master", LEADER_TIMEOUT, || {
        let named = master(&cluster, witness);
        assert!(named.is_some() || killed.elapsed() >= LEADER_WAIT, "the query did not wait");
        named.filter(|it| *it != old)
    });
    a_server_without_a_majority_sends_clients_away(&cluster, new, 6 - old - new);
}

fn every_server_describes_the_same_cluster(cluster: &Cluster) {
    let leader = wait_for("all name the leader", LEADER_TIMEOUT, || {
        let leader = cluster.leader();
        (1..=3).all(|id| master(cluster, id) == Some(leader)).then_some(leader)
    });
    for id in 1..=3 {
        let role = if id == leader { "*3 +master" } else { "*5 +slave" };
        let address = cluster.address(id);
        let own_id = call(cluster, id, "SENTINEL MYID");
        let slots = format!(":0 :16383 *4 +{}", cluster.address(leader).replace(':', " :"));
        for (request, expected) in [
            ("ROLE", role),
            ("SENTINEL MASTERS", "+num-slaves +2 +num-other-sentinels +2 +quorum +2"),
            ("SENTINEL MASTER blue", "+flags +master "),
            ("SENTINEL MASTER mymaster", "-ERR No such master with that name"),
            ("SENTINEL GET-MASTER-ADDR-BY-NAME mymaster", "_"),
            ("SENTINEL FAILOVER mymaster", "-ERR No such master with that name"),
            ("CLUSTER SLOTS", &slots),
            ("CLUSTER NODES", &format!("{own_id} {address}@")),
            ("CLUSTER INFO", "+cluster_state:ok"),
            ("HELLO", "+mode +cluster"),
            ("INFO", "+cluster_enabled:1"),
            ("INFO", "+role:master"),
        ] {
            let reply = call(cluster, id, request);
            assert!(reply.contains(expected), "{request} at {id}: {reply}");
        }
        assert!(!call(cluster, id, "SENTINEL SENTINELS blue").contains(&own_id));
        assert!(call(cluster, id % 3 + 1, "SENTINEL SENTINELS blue").contains(&own_id));
    }
}

fn a_failover_is_published_by_both_drivers(cluster: &Cluster) {
    for driver in [Driver::Blocking, Driver::Polling] {
        let _idle = driver.select(cluster);
        let mut subscribers = [1, 2, 3].map(|id| subscribe(cluster, id, "+switch-master"));
        let old = wait_for("a failover starts", LEADER_TIMEOUT, || {
            let leader = cluster.leader();
            (call(cluster, leader, "SENTINEL FAILOVER blue") == "+OK").then_some(leader)
        });
        let new = wait_for("a new leader", LEADER_TIMEOUT, || {
            Some(cluster.leader()).filter(|it| *it != old)
        });
        let message = format!("+blue {} {}", words(cluster, old), words(cluster, new));
        subscribers.iter_mut().for_each(|it| await_message(it, &message));
    }
}

fn a_server_without_a_majority_sends_clients_away(cluster: &Cluster, leader: usize, other: usize) {
    let mut subscriber = subscribe(cluster, leader, "+sdown");
    let paused = Instant::now();
    cluster.pause(other);
    wait_for("no master is named", LEADER_TIMEOUT, || {
        master(cluster, leader).is_none().then_some(())
    });
    assert!(paused.elapsed() >= LEADER_WAIT, "the query did not wait for an election");
    await_message(&mut subscriber, &format!("+master blue {}", words(cluster, leader)));
    for (request, expected) in [
        ("SENTINEL GET-MASTER-ADDR-BY-NAME blue", "_"),
        ("SENTINEL MASTERS", "+flags +s_down,master,disconnected"),
        ("SENTINEL MASTER blue", "-NOQUORUM"),
        ("SENTINEL CKQUORUM blue", "-NOQUORUM"),
        ("SENTINEL REPLICAS blue", "*0"),
        ("SENTINEL FAILOVER blue", "-NOLEADER"),
        ("ROLE", "+slave +? :0 +connect "),
        ("CLUSTER NODES", " myself,slave,fail - "),
        ("CLUSTER SLOTS", "-NOLEADER"),
        ("CLUSTER INFO", "+cluster_state:fail"),
    ] {
        let reply = call(cluster, leader, request);
        assert!(reply.contains(expected), "{request}: {reply}");
    }
}

#[test]
fn one_server_is_its_own_master_and_disconnects_a_subscriber_that_loses_its_channel() {
    let cluster = Cluster::start(1);
    let address = call(&cluster, 1, "SENTINEL GET-MASTER-ADDR-BY-NAME mymaster");
    assert_eq!(address.replace('+', ""), format!("*2 {}", words(&cluster, 1)));
    for request in ["CLUSTER INFO", "CLUSTER SLOTS", "CLUSTER KEYSLOT a"] {
        assert_eq!(call(&cluster, 1, request), "-ERR This instance has cluster support disabled");
    }
    assert!(call(&cluster, 1, "HELLO").contains("+mode +standalone"));

    let set_user = |rules: &str| cluster.client(1).retry(&format!("ACL SETUSER ann {rules}"));
    wait_for("users exist", LEADER_TIMEOUT, || {
        (set_user("on nopass +@pubsub +ping &+sdown &+slave") == "+OK").then_some(())
    });
    let [mut kept, mut lost] = ["+sdown", "+slave"].map(|channel| {
        let mut connection = cluster.connect_as(1, "ann", "any");
        assert_eq!(connection.request(&format!("SUBSCRIBE {channel}"))[3], ":1");
        connection
    });
    assert_eq!(set_user("resetchannels &+sdown"), "+OK");
    assert_eq!(kept.request("PING x"), ["*2", "+pong", "+x"]);
    let after_loss = lost.try_send("PING\n").and_then(|()| lost.try_reply());
    assert!(after_loss.is_err(), "{after_loss:?}");
}
