//! Published messages.

use super::{Driver, DriverAction, driver};
use crate::config::limits::SUBSCRIBER_BACKLOG_BYTES_MAX;
use crate::kv::cluster::ClusterVersion;
use crate::kv::reply::Reply;
use crate::node::client::reply_queue::BacklogLimit;
use crate::node::ext::sentinel::connection::push_events;
use crate::protocol::topology::Event;
use crate::server::gateway::Slot;
use crate::server::gateway::answer::Answer;

fn publish(driver: &mut Driver, message: &str) -> bool {
    push_events(&mut driver.connection, &[Event { channel: "+sdown", message: message.to_owned() }])
}

#[test]
fn a_message_lies_between_the_confirmations_even_if_an_earlier_reply_is_pending() {
    let mut driver = driver();
    assert!(!publish(&mut driver, "early"));
    driver.receive("INCR a\nSUBSCRIBE +sdown\n");
    assert!(publish(&mut driver, "m"));
    driver.receive("UNSUBSCRIBE\n");
    assert!(!publish(&mut driver, "late"));
    driver.answer(0, 1);
    assert_eq!(
        driver.send().replace('\n', " "),
        ":1 *3 +subscribe ++sdown :1 *3 +message ++sdown +m *3 +unsubscribe ++sdown :0 "
    );
}

fn at_version_6() -> Driver {
    let driver = driver();
    driver.connection.settings.raise_version(ClusterVersion::V6);
    driver
}

fn push(driver: &mut Driver, message: &str) -> bool {
    let message = Reply::List(vec![Reply::Value(message.into())]);
    driver.connection.with_subscriber(|it, mut view| it.push_message(&message, &mut view))
}

fn confirm(driver: &mut Driver, number: u64) -> bool {
    driver.connection.with_subscriber(|it, mut view| it.confirm(number, &mut view))
}

#[test]
fn confirmations_and_messages_are_sent_in_log_order() {
    let mut driver = at_version_6();
    driver.receive("INCR a\nSUBSCRIBE c\nUNSUBSCRIBE\n");
    assert_eq!(driver.slots(), [0, 1, 2]);
    driver.connection.accept_answer(Slot(1), Answer::Done(Reply::Ok));
    assert!(confirm(&mut driver, 1) && push(&mut driver, "first"));
    assert_eq!(driver.send(), "");
    driver.answer(0, 1);
    driver.connection.accept_answer(Slot(2), Answer::Done(Reply::Ok));
    assert!(push(&mut driver, "second") && confirm(&mut driver, 2));
    assert_eq!(
        driver.send().replace('\n', " "),
        ":1 *3 +subscribe +c :1 *1 +first *1 +second *3 +unsubscribe +c :0 "
    );
}

#[test]
fn a_subscription_with_an_unknown_outcome_closes_the_connection() {
    let mut driver = at_version_6();
    driver.receive("SUBSCRIBE c\n");
    driver.connection.accept_answer(Slot(0), Answer::Unknown);
    assert!(!confirm(&mut driver, 1), "it must be removed if it is applied after all");
    assert!(driver.send().starts_with("-UNKNOWN") && driver.connection.is_closed());
}

#[test]
fn a_pattern_for_sentinel_is_confirmed_even_if_the_cluster_cannot_record_it() {
    let mut driver = at_version_6();
    driver.receive("PSUBSCRIBE *\n");
    driver.connection.accept_answer(Slot(0), Answer::Unknown);
    assert!(publish(&mut driver, "m") && driver.connection.ext.pubsub.is_provisional);
    let expected = "*3 +psubscribe +* :1 *4 +pmessage +* ++sdown +m ";
    assert_eq!(driver.send().replace('\n', " "), expected);
}

#[test]
fn only_a_subscriber_that_does_not_read_is_too_slow() {
    let mut driver = at_version_6();
    driver.receive("SUBSCRIBE c\n");
    confirm(&mut driver, 1);
    driver.send();
    let message = Reply::List(vec![Reply::Value(vec![0; 1 << 20].into())]);
    for _ in 0..SUBSCRIBER_BACKLOG_BYTES_MAX >> 20 {
        assert!(!driver.connection.replies.is_too_slow(BacklogLimit::Share(0)));
        driver.connection.with_subscriber(|it, mut view| it.push_message(&message, &mut view));
    }
    assert!(driver.connection.replies.is_too_slow(BacklogLimit::Share(0)));
}

/// A RESP3 client that has sent SUBSCRIBE, in slot 1, and these requests.
fn subscribing_before(requests: &[&str]) -> Driver {
    let encode = |request: &&str| {
        let words = request.split(' ').map(|word| format!("${}\r\n{word}\r\n", word.len()));
        format!("*{}\r\n{}", request.split(' ').count(), words.collect::<String>())
    };
    let input: String = ["HELLO 3", "SUBSCRIBE c"].iter().chain(requests).map(encode).collect();
    let mut driver = at_version_6();
    driver.receive(&input);
    assert_eq!(driver.slots()[0], 1);
    driver
}

#[test]
fn a_wait_begins_only_when_the_gateway_has_answered_an_earlier_subscription() {
    let mut driver = subscribing_before(&["BLPOP q 0"]);
    assert!(confirm(&mut driver, 1));
    assert_eq!(driver.receive(""), DriverAction::Wait);
    driver.connection.accept_answer(Slot(1), Answer::Done(Reply::Ok));
    assert!(matches!(driver.receive(""), DriverAction::Join(_)));
}

#[test]
fn a_failed_subscription_closes_the_connection_whatever_waits_behind_it() {
    let exec = ["MULTI", "INCR n", "SELECT 1", "EXEC"];
    for requests in [&["BLPOP q 0"][..], &["SELECT 1"], &["INFO"], &["AUTH a b"], &exec] {
        let mut driver = subscribing_before(requests);
        driver.connection.accept_answer(Slot(1), Answer::Unknown);
        if let Some(&slot) = driver.slots().get(1) {
            let replies = Reply::List(vec![Reply::Integer(1), Reply::Ok]);
            driver.connection.accept_answer(Slot(slot), Answer::Done(replies));
        }
        while driver.receive("") == DriverAction::Continue {}
        assert!(driver.send().contains("-UNKNOWN"), "{requests:?}");
        assert!(driver.connection.is_closed(), "{requests:?}");
    }
}

#[test]
fn a_stopping_server_sends_the_replies_of_a_former_subscriber() {
    let mut driver = subscribing_before(&["UNSUBSCRIBE", "INCR n"]);
    assert!(confirm(&mut driver, 1) && confirm(&mut driver, 2));
    driver.answer(3, 1);
    assert!(!driver.connection.is_idle());
}
