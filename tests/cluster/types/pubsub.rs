//! Publish/subscribe across a cluster.

use std::io::{self, Read};

use crate::support::{
    Cluster, Connection, Driver, LEADER_TIMEOUT, Protocol, REPLY_TIMEOUT, wait_for,
};

fn open(cluster: &Cluster, id: usize) -> Connection {
    Connection::open(&cluster.address(id))
}

/// The reply in one line.
fn call(connection: &mut Connection, request: &str) -> String {
    connection.request(request).join(" ")
}

/// A connection that can publish.
fn publisher(cluster: &Cluster, id: usize) -> Connection {
    wait_for("cluster version 6", LEADER_TIMEOUT, || {
        let mut connection = open(cluster, id);
        (connection.call("PUBSUB NUMPAT").starts_with(':')).then_some(connection)
    })
}

fn subscriber(cluster: &Cluster, id: usize, request: &str) -> Connection {
    let mut connection = publisher(cluster, id);
    assert!(call(&mut connection, request).ends_with(" :1"), "{request}");
    connection
}

fn await_subscribers(connection: &mut Connection, channel: &str, count: usize) {
    wait_for(&format!("{count} subscribers"), LEADER_TIMEOUT, || {
        let reply = call(connection, &format!("PUBSUB NUMSUB {channel}"));
        reply.ends_with(&format!(" :{count}")).then_some(())
    });
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn every_server_delivers_in_order_and_counts_all_subscribers() {
    let cluster = Cluster::start(3);
    let leader = cluster.leader();
    let follower = cluster.follower();
    let mut writer = publisher(&cluster, leader);
    assert_eq!(writer.call("PUBLISH news early"), ":0");
    let mut subscribers = [1, 2, 3].map(|id| subscriber(&cluster, id, "SUBSCRIBE news"));
    let mut pattern = subscriber(&cluster, follower, "PSUBSCRIBE *");
    let mut shard = subscriber(&cluster, follower, "SSUBSCRIBE news");

    assert!(writer.call("PUBLISH +switch-master forged").starts_with("-ERR this channel"));
    assert!(writer.call("SUBSCRIPTIONS 1 1 FORGET").starts_with("-ERR unknown command"));
    writer.send("MULTI\nPUBLISH news 1\nSPUBLISH news s\nPUBLISH news \"2\\n\"\n");
    (0..4).for_each(|_| drop(writer.line()));
    assert_eq!(call(&mut writer, "EXEC"), "*3 :4 :1 :4");
    for request in ["ONCE me 1 PUBLISH news 3", "ONCE me 1 PUBLISH news 3", "PUBLISH news 4"] {
        assert_eq!(writer.call(request), ":4");
    }
    for message in ["+1", "+\"2\\n\"", "+3", "+4"] {
        for subscriber in &mut subscribers {
            assert_eq!(subscriber.reply(), ["*3", "+message", "+news", message]);
        }
        assert_eq!(pattern.reply(), ["*4", "+pmessage", "+*", "+news", message]);
    }
    assert_eq!(shard.reply(), ["*3", "+smessage", "+news", "+s"]);
    assert_eq!(call(&mut pattern, "RESET"), "+RESET");
    assert_eq!(call(&mut subscribers[leader - 1], "UNSUBSCRIBE"), "*3 +unsubscribe +news :0");
    assert_eq!(writer.call("PUBLISH news 5"), ":2");

    // A restarted server has no subscribers, and delivers nothing of what it replays.
    cluster.restart(follower);
    await_subscribers(&mut writer, "news", 1);
    let mut late = subscriber(&cluster, follower, "SUBSCRIBE news");
    assert_eq!(writer.call("PUBLISH news 6"), ":2");
    assert_eq!(late.reply()[3], "+6");
    drop((subscribers, late));
    await_subscribers(&mut writer, "news", 0);
}

#[test]
fn in_resp3_a_pipeline_sees_its_own_subscriptions_even_while_the_store_is_full() {
    let cluster = Cluster::start(1);
    let mut connection = publisher(&cluster, 1);
    assert_eq!(connection.call("SET a 1"), "+OK");
    assert_eq!(connection.call("CONFIG SET maxmemory 1"), "+OK");
    assert!(connection.call("SET b 1").starts_with("-OOM"));
    let requests = "HELLO 3,PUBLISH c 0,SUBSCRIBE c,PUBLISH c 1,UNSUBSCRIBE c,PUBLISH c 2,QUIT";
    connection.send(&requests.split(',').map(|it| Protocol::Resp.encode(it)).collect::<String>());
    let output = connection.read_to_end().replace("\r\n", " ");
    let message = ">3 $7 message $1 c $1 1 ";
    assert_eq!(output.matches("message").count(), 1, "{output}");
    assert!(output.find(" subscribe") < output.find(message), "{output}");
    assert!(output.find(message) < output.find("unsubscribe"), "{output}");
    let rest = ":0 >3 $9 subscribe $1 c :1 :1 >3 $11 unsubscribe $1 c :0 :0 +OK ";
    assert!(output.replace(message, "").ends_with(rest), "{output}");
}

#[test]
fn a_subscriber_that_would_miss_a_message_is_disconnected_even_while_it_is_blocked() {
    let cluster = Cluster::start(1);
    let _idle = Driver::Polling.select(&cluster);
    let mut writer = publisher(&cluster, 1);
    let mut client = open(&cluster, 1);
    let slow_pattern = format!("PSUBSCRIBE *{}b*", "?".repeat(4000));
    let requests = ["HELLO 3", &slow_pattern, "BLPOP q 0"];
    client.send(&requests.map(|it| Protocol::Resp.encode(it)).concat());
    wait_for("a blocked client", REPLY_TIMEOUT, || {
        call(&mut writer, "INFO clients").contains("blocked_clients:1").then_some(())
    });
    assert_eq!(writer.call("CONFIG SET notify-keyspace-events K$"), "+OK");
    assert_eq!(writer.call(&format!("SET {} 1", "a".repeat(8000))), "+OK");
    assert!(client.read_to_end().ends_with(":1\r\n_\r\n"));
}

/// Without the rule, the two threads race, and the PUBLISH wins now and then.
#[test]
#[ignore = "slow: depends on the scheduling of threads"]
fn a_publish_follows_an_unconfirmed_subscribe_on_another_connection() {
    let cluster = Cluster::start(1);
    let mut writer = publisher(&cluster, 1);
    let mut subscriber = open(&cluster, 1);
    assert_eq!(subscriber.call("PING"), "+PONG");
    let mut overtaken = 0;
    for round in 0..300 {
        subscriber.send(&format!("SUBSCRIBE c{round}\n"));
        let receivers = writer.integer(&format!("PUBLISH c{round} m"));
        (0..=receivers).for_each(|_| drop(subscriber.reply()));
        overtaken += 1 - receivers;
    }
    assert!(overtaken <= 6, "{overtaken}");
}

#[test]
#[ignore = "slow: sends 200 MiB"]
fn only_the_subscriber_that_does_not_read_is_disconnected() {
    let cluster = Cluster::prepare(1);
    cluster.limit("client_memory_bytes = 2000000000");
    cluster.start_all();
    let mut writer = publisher(&cluster, 1);
    let [mut reader, slow] = [(); 2].map(|()| subscriber(&cluster, 1, "SUBSCRIBE c"));
    let message = "x".repeat(16 * 1024 * 1024);
    for _ in 0..12 {
        assert!(writer.call(&format!("PUBLISH c {message}")).starts_with(':'));
        assert!(reader.reply()[3][1..] == message);
    }
    await_subscribers(&mut writer, "c", 1);
    let received = io::copy(&mut slow.clone_stream().take(u64::MAX), &mut io::sink()).unwrap_or(0);
    assert!(received < message.len() as u64);
    assert!(call(&mut writer, "INFO stats").contains("pubsub_clients_disconnected:1"));
}

#[test]
#[ignore = "slow: waits for several election timeouts"]
fn a_server_that_is_cut_off_disconnects_its_subscribers_but_serves_sentinel_clients() {
    let cluster = Cluster::prepare(3);
    cluster.set("teaching", "faults = true");
    cluster.limit("request_deadline_ms = 1500");
    cluster.start_all();
    let mut writer = publisher(&cluster, cluster.leader());
    let id = cluster.follower();
    let mut cut_off = subscriber(&cluster, id, "SUBSCRIBE c");
    let mut sentinel = subscriber(&cluster, id, "SUBSCRIBE -sdown");
    assert!(!call(&mut open(&cluster, id), &format!("FAULT PARTITION {id}")).starts_with('-'));
    assert!(cut_off.read_to_end().contains("cut off"));
    await_subscribers(&mut writer, "c", 0);
    assert!(open(&cluster, id).call("SUBSCRIBE c").starts_with('-'));
    let mut provisional = open(&cluster, id);
    assert_eq!(call(&mut provisional, "PSUBSCRIBE *"), "*3 +psubscribe +* :1");

    assert!(!call(&mut open(&cluster, id), "FAULT HEAL").starts_with('-'));
    assert_eq!(sentinel.reply()[2], "+-sdown");
    let rest = provisional.read_to_end();
    assert!(rest.contains("-sdown") && rest.contains("subscription has ended"), "{rest}");
    let _again = subscriber(&cluster, id, "SUBSCRIBE d");
    await_subscribers(&mut writer, "c", 0);
}

#[test]
#[ignore = "slow: waits for several election timeouts"]
fn a_paused_server_is_not_counted_and_disconnects_its_subscribers_only_if_it_skips_entries() {
    let cluster = Cluster::prepare(3);
    cluster.set("storage", "snapshot_entries = 400\nlog_tail_bytes = 0");
    cluster.start_all();
    let leader = cluster.leader();
    let id = cluster.follower();
    let mut writer = publisher(&cluster, leader);
    let mut paused = subscriber(&cluster, id, "SUBSCRIBE c");
    cluster.pause(id);
    await_subscribers(&mut writer, "c", 0);
    assert_eq!(writer.call("PUBLISH c kept"), ":0");
    cluster.resume(id);
    assert_eq!(paused.reply()[3], "+kept");
    await_subscribers(&mut writer, "c", 1);

    cluster.pause(id);
    await_subscribers(&mut writer, "c", 0);
    let message = "x".repeat(60_000);
    for _ in 0..1000 {
        assert_eq!(writer.call(&format!("PUBLISH other {message}")), ":0");
    }
    wait_for("a snapshot", REPLY_TIMEOUT, || cluster.status(leader).filter(|it| it.snapshot > 0));
    cluster.resume(id);
    assert!(paused.read_to_end().contains("skipped entries"));
    let _again = subscriber(&cluster, id, "SUBSCRIBE d");
    await_subscribers(&mut writer, "c", 0);
}

/// The write is in the log ahead of the subscription, and too new for the read.
#[test]
fn a_program_that_subscribes_and_then_reads_gets_the_value_or_its_message() {
    let cluster = Cluster::prepare(1);
    cluster.set("teaching", "faults = true");
    cluster.start_all();
    let [mut worker, mut listener, mut reader] = [(); 3].map(|()| publisher(&cluster, 1));
    assert!(call(&mut reader, "FAULT DISK 2s").contains("2000 ms longer"));
    let mut observer = open(&cluster, 1);
    let mut last_index = || {
        let info = observer.request("INFO raft");
        info.into_iter().find(|it| it.starts_with("+raft_last_index:")).expect("the field")
    };
    let before = last_index();
    worker.send("MULTI\nSET result done\nPUBLISH result done\nEXEC\n");
    wait_for("the write's entry", REPLY_TIMEOUT, || (last_index() != before).then_some(()));
    listener.send("SUBSCRIBE result\n");
    assert_eq!(reader.call("GET result"), "_", "no read waits for a subscription");
    assert_eq!(listener.try_reply().expect("a reply").join(" "), "*3 +subscribe +result :1");
    assert_eq!(listener.try_reply().expect("a message").join(" "), "*3 +message +result +done");
}

#[test]
fn a_server_that_lags_delivers_no_message_from_before_the_subscribe() {
    let cluster = Cluster::start_with_stable_leader(3);
    let leader = cluster.leader();
    let follower = cluster.follower();
    let mut writer = publisher(&cluster, leader);
    let mut listener = publisher(&cluster, follower);
    cluster.pause(follower);
    for _ in 0..200 {
        assert_eq!(writer.call("PUBLISH news old"), ":0");
    }
    listener.send("SUBSCRIBE news\n");
    cluster.resume(follower);
    assert_eq!(listener.try_reply().expect("a reply").join(" "), "*3 +subscribe +news :1");
    assert_eq!(writer.call("PUBLISH news new"), ":1");
    assert_eq!(listener.try_reply().expect("a message").join(" "), "*3 +message +news +new");
}

#[test]
fn without_a_majority_a_redis_client_gets_no_error_for_a_subscription() {
    let cluster = Cluster::prepare(3);
    cluster.limit("request_deadline_ms = 2000");
    cluster.start_all();
    publisher(&cluster, 1);
    [2, 3].into_iter().for_each(|id| cluster.kill(id));
    // The first one times out, and the next are refused on arrival. After the restart, the server
    // does not know the cluster version either.
    for request in ["SUBSCRIBE news", "SSUBSCRIBE news", "restart", "PSUBSCRIBE news.*"] {
        if request == "restart" {
            cluster.kill(1);
            cluster.serve(1);
            continue;
        }
        let open = || Connection::try_open(&cluster.address(1), Protocol::Resp, REPLY_TIMEOUT).ok();
        let mut client = wait_for("the server listens", LEADER_TIMEOUT, open);
        client.send(&Protocol::Resp.encode(request));
        assert_eq!(client.read_to_end(), "", "{request}");
    }
}
