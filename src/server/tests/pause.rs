//! The pause of writes during a leadership transfer.

use crate::server::gateway::{Answer, Refusal, Request};

use super::support::*;

fn pausable() -> Request {
    let mut request = increment();
    request.cost.is_pausable = true;
    request
}

#[test]
fn only_the_pausable_writes_that_arrive_during_the_pause_wait_for_its_end() {
    let mut gateway = follower();
    submit(&mut gateway, ALICE, 0, vec![pausable()]);
    gateway.pause_writes();
    continue_pipeline(&mut gateway, ALICE, 1, vec![pausable(), pausable()]);
    submit(&mut gateway, BOB, 0, vec![increment()]);
    assert_eq!(forwarded_sequences(&mut gateway, LEADER), [1, 2]);
    assert!(gateway.has_writes_before_pause());

    applied(&mut gateway, 1);
    assert!(!gateway.has_writes_before_pause());
    assert_eq!(forwarded(&mut gateway, LEADER), None);

    gateway.resume_writes(&[]);
    assert_eq!(forwarded_sequences(&mut gateway, LEADER), [3, 4]);
}

#[test]
fn a_write_from_before_the_pause_counts_while_it_waits_behind_a_read() {
    let mut gateway = follower();
    submit(&mut gateway, ALICE, 0, vec![count(), pausable()]);
    gateway.pause_writes();
    assert!(gateway.has_writes_before_pause());
}

#[test]
fn the_paused_requests_of_a_departed_client_are_never_sent() {
    let mut gateway = follower();
    gateway.pause_writes();
    submit(&mut gateway, ALICE, 0, vec![pausable(), count(), pausable()]);
    submit(&mut gateway, BOB, 0, vec![pausable()]);
    gateway.resume_writes(&[ALICE]);
    let refused = Answer::Refused(Refusal::LeaderMoved);
    assert_eq!(answers(&mut gateway), [0, 1, 2].map(|slot| (slot, refused.clone())));
    assert_eq!(forwarded_sequences(&mut gateway, LEADER), [1]);
    assert_eq!(gateway.pending_requests(), 1);
}
