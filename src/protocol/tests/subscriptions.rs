//! SUBSCRIBE and its relatives, and the syntax of SENTINEL and CLUSTER.

use crate::config::limits::{CHANNEL_BYTES_MAX, SENTINEL_PATTERNS_MAX};
use crate::protocol::session::Step;
use crate::protocol::types::ClusterQuery;
use crate::protocol::types::{ClientRequest, ServerCommand};
use crate::protocol::{Introspection, TopologyQuery};

use super::server::{Server, replies, steps, words};

/// The output for a request in RESP, with spaces for its line endings.
fn call(server: &mut Server, request: &str) -> String {
    server.receive(&words(request));
    take_output(server)
}

fn publish(server: &mut Server, channel: &str) -> String {
    if let Some((pushes, protocol)) = server.session.sentinel_pushes(channel.as_bytes(), b"m") {
        pushes.iter().for_each(|push| protocol.encode_push_into(push, &mut server.output));
    }
    take_output(server)
}

fn take_output(server: &mut Server) -> String {
    let output = std::mem::take(&mut server.output);
    String::from_utf8_lossy(&output).trim_end().replace("\r\n", " ")
}

#[test]
fn in_resp2_a_subscriber_may_send_only_a_few_commands() {
    let server = &mut Server::default();
    for (request, expected) in [
        ("UNSUBSCRIBE", "*3 $11 unsubscribe $-1 :0"),
        ("SUBSCRIBE +sdown +sdown", "*3 $9 subscribe $6 +sdown :1 *3 $9 subscribe $6 +sdown :1"),
        ("PSUBSCRIBE *", "*3 $10 psubscribe $1 * :2"),
        ("PING", "*2 $4 pong $0"),
        ("PING x", "*2 $4 pong $1 x"),
        (
            "SET a 1",
            "-ERR Can't execute 'set': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / \
             RESET are allowed in this context",
        ),
        ("UNSUBSCRIBE *", "*3 $11 unsubscribe $1 * :2"),
        ("UNSUBSCRIBE", "*3 $11 unsubscribe $6 +sdown :1"),
        ("PUNSUBSCRIBE", "*3 $12 punsubscribe $1 * :0"),
        ("GET a", "$-1"),
        ("SUBSCRIBE +slave", "*3 $9 subscribe $6 +slave :1"),
        ("RESET", "+RESET"),
        ("PING", "+PONG"),
    ] {
        assert_eq!(call(server, request), expected, "{request}");
    }
}

#[test]
fn in_resp3_messages_are_pushes_and_every_command_works() {
    let server = &mut Server::default();
    call(server, "HELLO 3");
    assert_eq!(call(server, "SUBSCRIBE +sdown"), ">3 $9 subscribe $6 +sdown :1");
    assert_eq!(call(server, "PSUBSCRIBE [-+]sdown"), ">3 $10 psubscribe $9 [-+]sdown :2");
    assert_eq!([call(server, "PING"), call(server, "SET a 1")], ["+PONG", "+OK"]);
    assert_eq!(
        publish(server, "+sdown"),
        ">3 $7 message $6 +sdown $1 m >4 $8 pmessage $9 [-+]sdown $6 +sdown $1 m"
    );
    assert_eq!(publish(server, "+slave"), "");
    assert_eq!(server.session.subscription_counts(), (1, 1));
}

#[test]
fn a_transaction_cannot_subscribe() {
    let server = &mut Server::default();
    call(server, "MULTI");
    assert!(call(server, "SUBSCRIBE +sdown").starts_with("-ERR connection commands"));
    assert_eq!(server.session.subscription_counts(), (0, 0));
}

#[test]
fn the_length_of_a_name_and_the_patterns_for_sentinel_are_limited() {
    let server = &mut Server::default();
    let subscribe = |stars: usize| format!("PSUBSCRIBE {}", "*".repeat(stars));
    assert!(call(server, &subscribe(CHANNEL_BYTES_MAX + 1)).starts_with("-TOOBIG"));
    for stars in 1..=SENTINEL_PATTERNS_MAX + 1 {
        assert!(call(server, &subscribe(stars)).ends_with(&format!(":{stars}")));
    }
    assert_eq!(publish(server, "+sdown").matches("pmessage").count(), SENTINEL_PATTERNS_MAX);
}

/// The slots are those of redis-server 7.
#[test]
fn a_key_has_the_hash_slot_that_redis_gives_it() {
    for (key, slot) in
        [("123456789", 12739), ("foo", 12182), ("a{foo}{b}", 12182), ("{}foo", 9500), ("\"\"", 0)]
    {
        let query = Introspection::Topology(TopologyQuery::Cluster(ClusterQuery::KeySlot(slot)));
        let expected = Step::Execute(ClientRequest::Server(ServerCommand::Introspect(query)));
        assert_eq!(steps(format!("CLUSTER KEYSLOT {key}\n")), [expected], "{key}");
    }
}

#[test]
fn subcommands_check_their_arguments() {
    for (request, error) in [
        ("SENTINEL MASTER", "SENTINEL MASTER takes 1 argument, got 0"),
        ("SENTINEL failover", "SENTINEL FAILOVER takes 1 argument, got 0"),
        ("SENTINEL MASTERS x", "SENTINEL MASTERS takes"),
        ("SENTINEL MONITOR x", "SENTINEL: unknown subcommand MONITOR"),
        ("CLUSTER KEYSLOT", "CLUSTER KEYSLOT takes 1 argument, got 0"),
    ] {
        let reply = replies(format!("{request}\n"));
        assert!(reply.starts_with(&format!("-ERR {error}")), "{reply}");
    }
}
