//! A server that cannot serve disconnects its Redis clients, and nobody else.

use super::sentinel_port::{FIND_MASTER, add_sentinel, assert_closed_without_reply, connect};
use crate::support::{Cluster, Connection, Driver, LEADER_TIMEOUT, Protocol, run, says, wait_for};

fn after_request(cluster: &Cluster, id: usize, request: &str) -> Connection {
    let mut connection = connect(cluster, &cluster.address(id));
    let reply = connection.request(request);
    assert!(!reply[0].starts_with('-'), "{request}: {reply:?}");
    connection
}

/// What a server calls itself in INFO, HELLO and ROLE.
fn roles(connection: &mut Connection) -> String {
    let info = connection.request("INFO replication");
    let hello = connection.request("HELLO");
    let in_info = info.iter().find_map(|line| line.strip_prefix("+role:")).expect("a role");
    let in_hello = hello.iter().skip_while(|it| *it != "+role").nth(1).expect("a role");
    format!("{in_info} {in_hello} {}", connection.request("ROLE")[1]).replace('+', "")
}

fn assert_pipeline_is_refused_and_closed(mut connection: Connection) {
    connection.send(&Protocol::Resp.encode("INCR n").repeat(100));
    let replies = connection.read_to_end();
    assert_eq!(replies.matches("-CLUSTERDOWN").count(), 100, "{replies}");
}

fn only_applications_are_sent_away(driver: Driver) {
    let cluster = &Cluster::prepare(3);
    cluster.set("teaching", "faults = true");
    cluster.limit("request_deadline_ms = 3000");
    let sentinels = [1, 2, 3].map(|id| add_sentinel(cluster, id));
    cluster.start_all();
    let _polled = driver.select(cluster);
    let id = cluster.leader();
    let address = cluster.address(id);
    let [mut idle, mut busy, mut elsewhere] =
        [id, id, id % 3 + 1].map(|id| after_request(cluster, id, "PING"));
    let mut netcat = Connection::open(&address);
    let mut silent = Connection::open(&address);
    assert_eq!(netcat.call("PING"), "+PONG");
    let mut worker = after_request(cluster, id, "RPUSH jobs a");
    let mut operator = after_request(cluster, id, &format!("FAULT ISOLATE {id}"));
    // This request is still pending when the server begins to close its connection.
    busy.send(&Protocol::Resp.encode("INCR pending"));
    worker.send(&Protocol::Resp.encode("BRPOP jobs 0"));

    wait_for("no master is named", LEADER_TIMEOUT, || {
        (netcat.request(FIND_MASTER) == ["_"]).then_some(())
    });
    assert_closed_without_reply(connect(cluster, &sentinels[id - 1]), FIND_MASTER);
    assert_closed_without_reply(connect(cluster, &sentinels[id - 1]), "HELLO 3");
    assert!(busy.line().starts_with('-'));
    assert_eq!([idle.read_to_end(), busy.read_to_end()], ["", ""]);

    assert_eq!(roles(&mut netcat), "slave replica slave");
    assert!(netcat.info("master_link_down_since_seconds") > 0);

    assert!(worker.read_to_end().starts_with('-'));
    let mut stale = after_request(cluster, id, "GET n STALE");
    assert_pipeline_is_refused_and_closed(connect(cluster, &address));
    assert_closed_without_reply(connect(cluster, &address), FIND_MASTER);
    assert!(netcat.call("INCR n").starts_with("-NOLEADER"));
    assert_eq!(netcat.call(FIND_MASTER), "_");
    assert!(operator.call("RAFT STEPDOWN").starts_with('-'));
    wait_for("it reports its health", LEADER_TIMEOUT, || {
        operator.request("STATUS").concat().contains("cut-off").then_some(())
    });
    says(cluster, &format!("status --json --config cluster.toml {address}"), 0, "cut-off");
    assert!(!operator.request("FAULT HEAL")[0].starts_with('-'));
    assert_eq!(cluster.client(id).retry("GET n"), "_");
    wait_for("it calls itself master again", LEADER_TIMEOUT, || {
        roles(&mut netcat).starts_with("master master").then_some(())
    });
    for connection in [&mut netcat, &mut silent, &mut stale, &mut elsewhere] {
        assert_eq!(connection.call("PING"), "+PONG");
    }
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_cut_off_server_answers_and_then_closes_only_its_redis_clients() {
    only_applications_are_sent_away(Driver::Blocking);
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_cut_off_server_answers_and_then_closes_only_its_redis_clients_when_polled() {
    only_applications_are_sent_away(Driver::Polling);
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_server_whose_disk_hangs_sends_its_redis_clients_away() {
    let cluster = &crate::feeds::cluster_with_faults();
    let id = cluster.leader();
    let [mut idle, mut writer] = [(); 2].map(|()| after_request(cluster, id, "INCR n"));
    let mut operator = after_request(cluster, id, "FAULT DISK 30000");
    writer.send(&Protocol::Resp.encode("INCR n"));
    assert_eq!(idle.read_to_end(), "");
    assert_eq!(roles(&mut Connection::open(&cluster.address(id))), "slave replica slave");
    assert_eq!(operator.call("PING"), "+PONG");
}

#[test]
fn a_new_leader_closes_only_the_unused_connections_of_stackexchange_redis() {
    let cluster = &Cluster::start(2);
    let id = 3 - cluster.leader();
    let [mut standby, mut writer, mut reader, mut other] =
        ["PING", "INCR n", "PING", "PING"].map(|request| after_request(cluster, id, request));
    for connection in [&mut standby, &mut writer, &mut reader] {
        assert_eq!(connection.call("CLIENT SETINFO lib-name SE.Redis"), "+OK");
    }
    assert_eq!(reader.call("GET n"), "+1");
    other.request(FIND_MASTER); // waits until this server has seen the old master
    assert_eq!(other.call("SENTINEL FAILOVER mymaster"), "+OK");
    assert_eq!(standby.read_to_end(), "");
    for connection in [&mut writer, &mut reader, &mut other] {
        assert_eq!(connection.call("PING"), "+PONG");
    }
}

#[test]
fn a_server_that_still_waits_for_an_election_accepts_writes_as_a_master() {
    let cluster = &Cluster::prepare(3);
    cluster.limit("request_deadline_ms = 60000");
    cluster.init(1);
    cluster.serve(1);
    wait_for("it has started", LEADER_TIMEOUT, || cluster.status(1));
    assert_eq!(roles(&mut Connection::open(&cluster.address(1))), "master master slave");
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_removed_server_sends_its_redis_clients_away() {
    let cluster = &Cluster::start(2);
    let mut listener = after_request(cluster, 2, "SUBSCRIBE +switch-master");
    run(cluster, "member remove 2", 0);
    listener.read_to_end(); // it fails if the connection stays open
    let mut netcat = Connection::open(&cluster.address(2));
    wait_for("it knows", LEADER_TIMEOUT, || {
        (netcat.request(FIND_MASTER) == ["_"] && netcat.call("PING") != "+PONG").then_some(())
    });
    wait_for("it calls itself a replica", LEADER_TIMEOUT, || {
        (roles(&mut netcat) == "slave replica slave").then_some(())
    });
    let mut client = connect(cluster, &cluster.address(2));
    assert!(client.call("PING").contains("removed"));
    assert_pipeline_is_refused_and_closed(client);
}
