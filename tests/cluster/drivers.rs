//! A connection moves from its own threads to the polling thread when many others are opened.

use std::net::Shutdown;
use std::time::Instant;

use crate::support::{
    Cluster, Connection, REPLY_TIMEOUT, open_idle_connections, reader_threads, thread_names,
    wait_for, wait_until_all_are_polled,
};

/// S75: at the move, the socket is full of unread replies, writes are waiting for the disk, and a
/// request is half received.
#[test]
fn replies_stay_in_order_across_the_move_to_the_polling_thread() {
    /// 12 MB of replies: more than the kernel buffers, and less than `unread_reply_bytes`.
    const READS: usize = 200;
    const WRITES: i64 = 50;
    let cluster = Cluster::prepare(1);
    cluster.set("teaching", "faults = true");
    cluster.limit("request_deadline_ms = 30000");
    cluster.start_all();
    let mut admin = Connection::open(&cluster.address(1));
    let mut client = Connection::open(&cluster.address(1));
    let value = "x".repeat(60_000);
    assert_eq!(client.call(&format!("SET big {value}")), "+OK");
    client.send(&format!("{}SET marker 1\n", "GET big\n".repeat(READS)));
    wait_for("the reads are executed", REPLY_TIMEOUT, || {
        (admin.call("GET marker") == "+1").then_some(())
    });

    let wait_for_pending = |admin: &mut Connection, count: i64| {
        wait_for(&format!("{count} pending requests"), REPLY_TIMEOUT, || {
            admin.request("STATUS").contains(&format!("+pending: {count}")).then_some(())
        });
    };
    let writes = "INCR n\nPING\n".repeat(WRITES as usize);
    assert!(!admin.request("FAULT DISK 60000")[0].starts_with('-'));
    client.send(&writes);
    wait_for_pending(&mut admin, WRITES);
    assert_ne!(reader_threads(&cluster, 1), Some(0), "the move has not happened yet");

    let _idle = open_idle_connections(&cluster, 1);
    client.send(&format!("{writes}IN"));
    wait_for_pending(&mut admin, 2 * WRITES);
    wait_until_all_are_polled(&cluster, 1);
    client.send("CR n\n");
    assert!(!admin.request("FAULT HEAL")[0].starts_with('-'));

    for number in 0..READS {
        assert!(client.line().strip_prefix('+') == Some(&value), "reply {number}");
    }
    assert_eq!(client.line(), "+OK");
    for count in 1..=2 * WRITES {
        assert_eq!((client.read_integer(), client.line().as_str()), (count, "+PONG"));
    }
    assert_eq!(client.read_integer(), 2 * WRITES + 1);
    assert_eq!(client.call("GET n"), format!("+{}", 2 * WRITES + 1));
}

/// One server with four polling threads, whatever the environment says, and idle clients on each.
fn with_four_pollers() -> (Cluster, Vec<Connection>) {
    let cluster = Cluster::prepare(1);
    let text = std::fs::read_to_string(cluster.config()).expect("cluster.toml");
    let mut config: toml::Table = text.parse().expect("TOML");
    config.insert("tuning".into(), toml::toml! { client_threads = 4 }.into());
    std::fs::write(cluster.config(), config.to_string()).expect("a writable directory");
    cluster.start_all();
    let idle = open_idle_connections(&cluster, 1);
    (cluster, idle)
}

#[test]
fn the_clients_of_several_polling_threads_get_their_replies_in_order() {
    let (cluster, mut clients) = with_four_pollers();
    for round in 1..=50 {
        for (key, client) in clients.iter_mut().enumerate() {
            client.send(&format!("INCR {key}\nPING\nGET {key}\n"));
        }
        for client in &mut clients {
            let replies = [(); 3].map(|()| client.reply().concat());
            assert_eq!(replies, [format!(":{round}"), "+PONG".into(), format!("+{round}")]);
        }
    }
    if cfg!(target_os = "linux") {
        let names = thread_names(&cluster, 1).expect("Linux has /proc");
        assert_eq!(names.iter().filter(|name| *name == "client-poller").count(), 4);
    }
}

#[test]
#[ignore = "slow: depends on the scheduling of threads"]
fn a_publish_follows_an_unconfirmed_subscribe_on_another_polling_thread() {
    let (_cluster, mut clients) = with_four_pollers();
    let (writer, others) = clients.split_first_mut().expect("a client");
    let (subscribers, publishers) = others.split_at_mut(4);
    assert_eq!(writer.integer("PUBLISH nobody m"), 0);
    let mut overtaken = 0;
    for round in 0..600 {
        // In every other round, the subscriber's thread has a publisher of its own.
        let publishers = &mut publishers[..round % 2 * 4];
        publishers.iter_mut().for_each(|it| it.send("PUBLISH nobody m\n"));
        let subscriber = &mut subscribers[round / 2 % 4];
        subscriber.send(&format!("SUBSCRIBE c{round}\n"));
        let receivers = writer.integer(&format!("PUBLISH c{round} m"));
        (0..=receivers).for_each(|_| drop(subscriber.reply()));
        publishers.iter_mut().for_each(|it| assert_eq!(it.read_integer(), 0));
        overtaken += 1 - receivers;
    }
    assert!(overtaken <= 6, "{overtaken}");
}

/// The client's own thread probes the closed socket while another thread applies the push.
#[test]
#[ignore = "slow: depends on the scheduling of threads"]
fn nothing_is_popped_for_a_line_client_that_has_just_disconnected() {
    let (cluster, mut clients) = with_four_pollers();
    let other = &mut clients[0];
    let await_blocked = |other: &mut Connection, line: &str| {
        let started = Instant::now();
        while !other.request("INFO clients").iter().any(|it| it == line) {
            assert!(started.elapsed() < REPLY_TIMEOUT, "INFO never has {line}");
        }
    };
    for round in 0..10_000 {
        let mut client = Connection::open(&cluster.address(1));
        client.send("BLPOP q 0\nPING\n");
        await_blocked(other, "+blocked_clients:1");
        // A process that another test is starting may hold a copy of the descriptor.
        client.clone_stream().socket().shutdown(Shutdown::Both).expect("it is connected");
        assert_eq!(other.integer("RPUSH q a"), 1);
        assert_eq!(other.call("LPOP q"), "+a", "round {round}");
        await_blocked(other, "+blocked_clients:0");
    }
}
