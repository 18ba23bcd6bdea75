//! Published messages.

use super::{Driver, driver};
use crate::limits::SUBSCRIBER_BACKLOG_BYTES_MAX;
use crate::protocol::topology::Event;

fn publish(driver: &mut Driver, message: &str) -> bool {
    driver.connection.deliver(&[Event { channel: "+sdown", message: message.to_owned() }])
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

#[test]
fn only_a_subscriber_that_does_not_read_is_disconnected() {
    let mut driver = driver();
    driver.receive("SUBSCRIBE +sdown\n");
    let message = "x".repeat(SUBSCRIBER_BACKLOG_BYTES_MAX / 2);
    for _ in 0..3 {
        publish(&mut driver, &message);
        assert!(driver.send().contains(&message));
    }
    for is_closed in [false, true] {
        publish(&mut driver, &message);
        assert_eq!(driver.connection.is_closed(), is_closed);
    }
}
