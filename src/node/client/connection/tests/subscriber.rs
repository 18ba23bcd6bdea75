//! Published messages.

use std::assert_matches;

use super::{Driver, DriverAction, driver};
use crate::config::limits::SUBSCRIBER_BACKLOG_BYTES_MAX;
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

/// A message of the entry at `index`, for the subscription of the change with this number.
fn push(driver: &mut Driver, number: u64, index: u64) -> bool {
    let message = Reply::List(vec![Reply::Value(format!("m{index}").into())]);
    let origin = (number, index);
    driver.connection.with_subscriber(|it, mut view| it.push_message(origin, &message, &mut view))
}

fn confirm(driver: &mut Driver, number: u64) -> bool {
    driver.connection.with_subscriber(|it, mut view| it.confirm(number, &mut view))
}

#[test]
fn confirmations_and_messages_are_sent_in_log_order() {
    let mut driver = driver();
    driver.receive("INCR a\nSUBSCRIBE c\nUNSUBSCRIBE\n");
    assert_eq!(driver.slots(), [0, 1, 2]);
    driver.connection.accept_answer(Slot(1), Answer::Done(Reply::Ok));
    assert!(confirm(&mut driver, 1) && push(&mut driver, 1, 7));
    assert_eq!(driver.send(), "");
    driver.answer(0, 1);
    driver.connection.accept_answer(Slot(2), Answer::Done(Reply::Ok));
    assert!(push(&mut driver, 1, 8) && confirm(&mut driver, 2));
    assert_eq!(
        driver.send().replace('\n', " "),
        ":1 *3 +subscribe +c :1 *1 +m7 *1 +m8 *3 +unsubscribe +c :0 "
    );
}

#[test]
fn a_subscription_gets_the_messages_after_its_read_index_once_it_is_confirmed() {
    for is_confirmed_first in [true, false] {
        let mut driver = driver();
        driver.receive("SUBSCRIBE c\n");
        assert!(push(&mut driver, 1, 5) && push(&mut driver, 1, 7));
        assert!(!is_confirmed_first || confirm(&mut driver, 1));
        assert_eq!(driver.send(), "");
        driver.answer(0, 6);
        assert!(is_confirmed_first || !push(&mut driver, 1, 6) && confirm(&mut driver, 1));
        assert_eq!(driver.send().replace('\n', " "), "*3 +subscribe +c :1 *1 +m7 ");
    }
}

#[test]
fn a_message_stays_behind_collected_ones_but_ahead_of_the_end_of_its_subscription() {
    let table = [
        ("SUBSCRIBE b\n", "+subscribe +b :2 *1 +m7 *1 +m8 "),
        ("UNSUBSCRIBE a\nSUBSCRIBE b\n", "+m8 *3 +unsubscribe +a :0 *3 +subscribe +b :1 *1 +m7 "),
    ];
    for (requests, expected) in table {
        let mut driver = driver();
        driver.receive("SUBSCRIBE a\n");
        driver.answer(0, 1);
        confirm(&mut driver, 1);
        driver.send();
        driver.receive(requests);
        let last = 1 + requests.lines().count() as u64;
        driver.answer(last, 6);
        assert!(push(&mut driver, last, 7) && push(&mut driver, 1, 8));
        assert!((2..=last).all(|number| confirm(&mut driver, number)));
        assert_eq!(driver.send().replace('\n', " ")[3..], *expected);
    }
}

#[test]
fn the_end_of_another_subscription_does_not_reorder_messages() {
    let mut driver = driver();
    driver.receive("SUBSCRIBE a c\nUNSUBSCRIBE c\nSUBSCRIBE b\n");
    [0, 3].into_iter().for_each(|slot| driver.answer(slot, 6));
    assert!(confirm(&mut driver, 1) && push(&mut driver, 3, 7));
    let later = Reply::List(["message", "a", "m8"].map(|it| Reply::Value(it.into())).into());
    driver.connection.with_subscriber(|it, mut view| it.push_message((1, 8), &later, &mut view));
    assert!(confirm(&mut driver, 2) && confirm(&mut driver, 3));
    assert!(driver.send().replace('\n', " ").ends_with("+m7 *3 +message +a +m8 "));
}

#[test]
fn a_subscription_with_an_unknown_outcome_closes_the_connection() {
    let mut driver = driver();
    driver.receive("SUBSCRIBE c\n");
    driver.answer(0, 1);
    assert!(push(&mut driver, 1, 2));
    driver.connection.accept_answer(Slot(1), Answer::Unknown);
    assert!(!confirm(&mut driver, 1), "it must be removed if it is applied after all");
    let output = driver.send();
    assert!(output.starts_with("-UNKNOWN") && output.lines().count() == 1, "{output}");
    assert!(driver.connection.is_closed());
}

#[test]
fn a_pattern_for_sentinel_is_confirmed_even_if_the_cluster_cannot_record_it() {
    let mut driver = driver();
    driver.receive("PSUBSCRIBE *\n");
    (0..2).for_each(|slot| driver.connection.accept_answer(Slot(slot), Answer::Unknown));
    assert!(publish(&mut driver, "m") && driver.connection.ext.pubsub.is_provisional);
    let expected = "*3 +psubscribe +* :1 *4 +pmessage +* ++sdown +m ";
    assert_eq!(driver.send().replace('\n', " "), expected);
}

#[test]
fn only_a_subscriber_that_does_not_read_is_too_slow() {
    let mut driver = driver();
    driver.receive("SUBSCRIBE c\n");
    driver.answer(0, 1);
    confirm(&mut driver, 1);
    driver.send();
    let message = Reply::List(vec![Reply::Value(vec![0; 1 << 20].into())]);
    for _ in 0..SUBSCRIBER_BACKLOG_BYTES_MAX >> 20 {
        assert!(!driver.connection.replies.is_too_slow(BacklogLimit::Share(0)));
        (driver.connection)
            .with_subscriber(|it, mut view| it.push_message((1, 2), &message, &mut view));
    }
    assert!(driver.connection.replies.is_too_slow(BacklogLimit::Share(0)));
}

/// A RESP3 client that has sent SUBSCRIBE, in slot 2, and these requests.
fn subscribing_before(requests: &[&str]) -> Driver {
    let encode = |request: &&str| {
        let words = request.split(' ').map(|word| format!("${}\r\n{word}\r\n", word.len()));
        format!("*{}\r\n{}", request.split(' ').count(), words.collect::<String>())
    };
    let input: String = ["HELLO 3", "SUBSCRIBE c"].iter().chain(requests).map(encode).collect();
    let mut driver = driver();
    driver.receive(&input);
    assert_eq!(driver.slots()[..2], [1, 2]);
    driver.answer(1, 1);
    driver.send();
    driver
}

#[test]
fn a_wait_begins_only_when_the_gateway_has_answered_an_earlier_subscription() {
    let mut driver = subscribing_before(&["BLPOP q 0"]);
    assert!(confirm(&mut driver, 1));
    assert_eq!(driver.receive(""), DriverAction::Wait);
    driver.connection.accept_answer(Slot(2), Answer::Done(Reply::Ok));
    assert_matches!(driver.receive(""), DriverAction::Join(_));
}

#[test]
fn a_failed_subscription_of_a_redis_client_gets_no_reply_and_neither_does_a_later_request() {
    let exec = ["MULTI", "INCR n", "SELECT 1", "EXEC"];
    for requests in [&["BLPOP q 0"][..], &["SELECT 1"], &["INFO"], &["AUTH a b"], &exec] {
        let mut driver = subscribing_before(requests);
        driver.connection.accept_answer(Slot(2), Answer::Unknown);
        if let Some(&slot) = driver.slots().get(2) {
            let replies = Reply::List(vec![Reply::Integer(1), Reply::Ok]);
            driver.connection.accept_answer(Slot(slot), Answer::Done(replies));
        }
        while driver.receive("") == DriverAction::Continue {}
        assert_eq!(driver.send(), "", "{requests:?}");
        assert!(driver.connection.is_closed(), "{requests:?}");
    }
}

#[test]
fn a_stopping_server_sends_the_replies_of_a_former_subscriber() {
    let mut driver = subscribing_before(&["UNSUBSCRIBE", "INCR n"]);
    assert!(confirm(&mut driver, 1) && confirm(&mut driver, 2));
    driver.answer(4, 1);
    assert!(!driver.connection.is_idle());
}
