//! PUBLISH, PUBSUB and the table of subscriptions.

use super::{Client, render};
use crate::config::limits::QUERY_WORK_MAX;
use crate::kv::tests::prelude::*;
use crate::kv::tests::snapshot::round_trip;

/// Two servers with subscribers of each kind.
fn subscribed() -> Client {
    let mut client = Client::new();
    client.check(
        "SUBSCRIPTIONS 1 1 ADD 7 1 CHANNEL news sport news
        SUBSCRIPTIONS 1 1 ADD 7 2 PATTERN n*
        SUBSCRIPTIONS 1 1 ADD 8 1 CHANNEL news
        SUBSCRIPTIONS 2 5 ADD 7 1 CHANNEL news
        SUBSCRIPTIONS 2 5 ADD 7 2 PATTERN n* s*
        SUBSCRIPTIONS 2 5 ADD 7 3 SHARD news",
    );
    client.events.clear();
    client
}

#[test]
fn counts_cover_the_present_incarnation_of_every_server() {
    subscribed().check(
        "PUBLISH news m => :5
        SPUBLISH news m => :1
        PUBLISH +switch-master m => -ERR this channel is reserved for the events of Sentinel
        PUBSUB NUMSUB news none => [news :3 none :0]
        PUBSUB CHANNELS => [news sport]
        PUBSUB channels s* => [sport]
        PUBSUB SHARDCHANNELS => [news]
        PUBSUB NUMPAT => :2
        PUBSUB NUMPAT x => -ERR wrong number of arguments for 'pubsub|numpat' command
        SUBSCRIPTIONS 2 5 ABSENT
        PUBLISH news m => :3
        SUBSCRIPTIONS 2 5 PRESENT
        PUBLISH news m => :5
        SUBSCRIPTIONS 1 1 REMOVE 7 3 CHANNEL
        PUBLISH news m => :4
        SUBSCRIPTIONS 1 1 CLOSE 8 8
        SUBSCRIPTIONS 1 1 CLOSE 8
        PUBLISH news m => :3
        SUBSCRIPTIONS 2 4 FORGET => -ERR the server has restarted
        SUBSCRIPTIONS 2 6 PRESENT
        PUBLISH news m => :1
        SUBSCRIPTIONS 1 1 FORGET
        PUBLISH news m => :0",
    );
}

#[test]
fn a_snapshot_keeps_the_subscriptions_and_a_restored_cluster_has_none() {
    let mut client = subscribed();
    client.check("SUBSCRIPTIONS 2 5 ABSENT");
    let mut restored = round_trip(&client.server.machine);
    assert!(restored == client.server.machine && restored.memory_bytes() > 0);
    restored
        .reset_for_new_cluster(restored.applied_index() + crate::config::limits::RESTORE_INDEX_GAP);
    assert_eq!((restored.channels().hosts(), restored.memory_bytes()), (vec![], 0));
}

#[test]
fn messages_keep_their_order_and_vanish_with_their_transaction() {
    let mut client = subscribed();
    let outcome = client.exec("PUBLISH k 1; SET k a; PUBLISH k 2; SET k b; PUBSUB NUMPAT");
    assert_eq!(render(&outcome), "[:0 OK :0 OK :2]");
    let effects: Vec<_> = client.events.drain(..).map(|event| event.effect).collect();
    let message = |text: &str| Effect::Message(text.into());
    assert_eq!(effects, [message("1"), Effect::String("b".into()), message("2")]);

    client.each("RPUSH list MIB");
    client.events.clear();
    assert!(render(&client.exec("PUBLISH news m; 65× LINDEX list 0")).starts_with("-TOOBIG"));
    assert_eq!(client.events, []);
}

#[test]
fn patterns_and_messages_count_against_the_budget() {
    let mut client = subscribed();
    let letters = "a".repeat(1000);
    client.check(&format!("SUBSCRIPTIONS 1 1 ADD 9 1 PATTERN *{letters}b"));
    client.events.clear();
    let publish = format!("PUBLISH {letters}{letters} m");
    assert!(client.run_within([10_000, 0, 10_000], &publish).starts_with("-TOOBIG more"));
    assert!(client.run_within([100_000, 0, 2000], &publish).starts_with("-CreatesTooMuch"));
    assert_eq!(client.events, []);
    assert_eq!(client.run_within([100_000, 0, 10_000], &publish), ":0");
}

#[test]
fn a_long_listing_of_channels_is_deferred() {
    let mut client = Client::new();
    let names: String = (0..=QUERY_WORK_MAX).map(|number| format!(" c{number}")).collect();
    client.check(&format!("SUBSCRIPTIONS 1 1 ADD 7 1 CHANNEL{names}"));
    let query = client.statement("PUBSUB CHANNELS c409?");
    let ReadResult::Slow(deferred) = client.server.machine.read_as_is(&query, 0, 1000) else {
        panic!("it has run on the applier");
    };
    assert_eq!(render(&deferred.run()), "[c4090 c4091 c4092 c4093 c4094 c4095 c4096]");
}
