//! A planned change of the leader executes no write twice, and fails none.

use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::thread;
use std::time::Duration;

use rustix::process::Signal;

use crate::support::{Cluster, Connection, LEADER_TIMEOUT, Protocol, StopOnDrop, wait_for};

fn send(connection: &mut Connection, request: &str) {
    connection.send(&Protocol::Resp.encode(request));
}

fn subscribe(cluster: &Cluster, id: usize) -> Connection {
    let mut subscriber = Connection::open(&cluster.address(id));
    assert_eq!(subscriber.request("SUBSCRIBE +switch-master")[1], "+subscribe");
    subscriber
}

/// Pushes numbers at the leader. When a sentinel announces another master, it closes the connection
/// as go-redis does. Returns the number of acknowledged pushes, each of which had its own reply.
fn push_until_switch(cluster: &Cluster, key: &str, move_leader: impl FnOnce(usize)) -> usize {
    let leader = cluster.leader();
    let sentinel = cluster.follower();
    let mut subscriber = subscribe(cluster, sentinel);
    let mut writer = Connection::open(&cluster.address(leader));
    let socket = writer.socket().try_clone().expect("a descriptor");
    thread::scope(|scope| {
        let pushes = scope.spawn(move || {
            let request = Protocol::Resp.encode(&format!("RPUSH {key} job"));
            let mut acknowledged = 0;
            while writer.try_send(&request).is_ok()
                && let Ok(reply) = writer.try_reply()
            {
                acknowledged += 1;
                assert_eq!(reply, [format!(":{acknowledged}")]);
            }
            acknowledged
        });
        wait_for("the first push", LEADER_TIMEOUT, || {
            (cluster.client(sentinel).retry(&format!("LLEN {key}")) != ":0").then_some(())
        });
        move_leader(leader);
        subscriber.reply();
        socket.shutdown(std::net::Shutdown::Both).expect("it is open");
        pushes.join().expect("the writer has finished")
    })
}

fn length(cluster: &Cluster, key: &str) -> String {
    cluster.client(cluster.leader()).retry(&format!("LLEN {key}"))
}

#[test]
fn a_write_that_is_unanswered_at_the_announcement_is_not_executed() {
    let cluster = Cluster::start_with_stable_leader(3);
    for request in ["SENTINEL FAILOVER mymaster", "RAFT TRANSFER"] {
        let key = &request[..4];
        let mut old = 0;
        let acknowledged = push_until_switch(&cluster, key, |leader| {
            old = leader;
            assert!(Connection::open(&cluster.address(leader)).call(request).starts_with('+'));
        });
        // This write is paused too, so its reply shows that the pause has ended.
        let mut later = Connection::open(&cluster.address(old));
        send(&mut later, "SET later 1");
        assert_eq!(later.reply(), ["+OK"]);
        assert_eq!(length(&cluster, key), format!(":{acknowledged}"), "{request}");
    }

    let acknowledged = push_until_switch(&cluster, "stop", |leader| {
        cluster.signal(leader, Signal::TERM);
    });
    wait_for("the old leader exits", LEADER_TIMEOUT, || (1..=3).find_map(|id| cluster.exited(id)));
    assert_eq!(length(&cluster, "stop"), format!(":{acknowledged}"));
}

#[test]
fn a_client_that_stays_or_that_never_waits_loses_nothing() {
    let cluster = Cluster::start_with_stable_leader(3);
    let address = cluster.address(cluster.leader());
    let _subscriber = subscribe(&cluster, cluster.leader());
    let is_done = AtomicBool::new(false);
    let (stayed, left) = thread::scope(|scope| {
        let stop = StopOnDrop(&is_done);
        let stays = scope.spawn(|| {
            let mut connection = Connection::open(&address);
            let mut count = 0;
            while !is_done.load(Relaxed) {
                count += 1;
                send(&mut connection, "INCR stayed");
                assert_eq!(connection.reply(), [format!(":{count}")]);
            }
            count
        });
        let mut operator = Connection::open(&address);
        // These connections end during the pause, but not because of the announcement.
        assert!(operator.call("RAFT TRANSFER").starts_with('+'));
        wait_for("another master", LEADER_TIMEOUT, || {
            let master = operator.request("SENTINEL GET-MASTER-ADDR-BY-NAME mymaster");
            (!address.ends_with(&master.last()?[1..])).then_some(())
        });
        let left = 20;
        for _ in 0..left {
            send(&mut Connection::open(&address), "RPUSH left job");
            thread::sleep(Duration::from_millis(5));
        }
        drop(stop);
        (stays.join().expect("it has seen no error"), left)
    });
    assert_eq!(cluster.client(1).retry("GET stayed"), format!("+{stayed}"));
    wait_for("all pushes", LEADER_TIMEOUT, || {
        (length(&cluster, "left") == format!(":{left}")).then_some(())
    });
}

#[test]
fn without_a_subscriber_a_client_that_writes_and_leaves_loses_nothing() {
    let cluster = Cluster::start_with_stable_leader(3);
    let address = cluster.address(cluster.leader());
    let mut clients = Vec::from_iter((0..40).map(|_| Connection::open(&address)));
    clients.iter_mut().for_each(|client| assert_eq!(client.call("PING"), "+PONG"));
    assert!(Connection::open(&address).call("RAFT TRANSFER").starts_with('+'));
    for mut client in clients {
        send(&mut client, "RPUSH left job");
        drop(client);
        thread::sleep(Duration::from_millis(10));
    }
    wait_for("all pushes", LEADER_TIMEOUT, || (length(&cluster, "left") == ":40").then_some(()));
}

#[test]
fn only_a_change_without_a_transfer_counts_as_unplanned() {
    let cluster = Cluster::prepare(3);
    cluster.set("raft", "election_ms = [3000, 4000]");
    cluster.enable_http();
    cluster.start_all();
    let unplanned = |id| cluster.metrics(id).get("unplanned_leader_changes_total");
    let old = cluster.leader();
    let before = [1, 2, 3].map(unplanned);
    assert!(Connection::open(&cluster.address(old)).call("RAFT TRANSFER").starts_with('+'));
    let new = wait_for("another leader", LEADER_TIMEOUT, || {
        Some(cluster.leader()).filter(|leader| *leader != old)
    });
    (1..=3).for_each(|id| assert_eq!(cluster.client(id).retry("SET a 1"), "+OK"));
    assert_eq!([1, 2, 3].map(unplanned), before);
    cluster.kill(new);
    assert_eq!(cluster.client(old).retry("SET a 2"), "+OK");
    let mut survivors = (1..=3).filter(|id| *id != new);
    assert!(survivors.any(|id| unplanned(id) > before[id - 1]));
}
