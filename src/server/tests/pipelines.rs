//! Pipelined clients: what follows a refusal, waiting for capacity, and the order of reads.

use std::assert_matches;

use crate::kv::reply::{ReadResult, Reply};
use crate::kv::request::Query;
use crate::raft::types::{Index, Term};
use crate::server::gateway::{Answer, Gateway, Options, Refusal, Request, Slot};

use super::support::*;

const NOT_IN_TIME: Answer = Answer::Refused(Refusal::NotInTime);

fn stale() -> Request {
    stale_read(Query::Count)
}

fn released(gateway: &mut Gateway, applied: u64) -> Vec<u64> {
    gateway.take_ready_reads(Index(applied)).iter().map(|read| read.slot.0).collect()
}

/// A follower that has capacity for one increment and one WAITINDEX, but not for two increments.
fn small_follower() -> (Gateway, Answer) {
    let mut probe = follower();
    submit(&mut probe, ALICE, 0, vec![increment()]);
    let limit_bytes = 2 * probe.pending_bytes() - 1;
    let options = Options { pending_bytes_max: limit_bytes, ..options() };
    let mut gateway = Gateway::new(US, INCARNATION, options);
    gateway.observe_leader(Some(LEADER), Term(1));
    (gateway, Answer::Refused(Refusal::TooMuchPending { limit_bytes }))
}

#[test]
fn a_refused_read_refuses_the_write_behind_it_until_the_pipeline_ends() {
    let mut gateway = follower();
    continue_pipeline(&mut gateway, ALICE, 0, vec![count()]);
    ticks(&mut gateway, 10);
    continue_pipeline(&mut gateway, ALICE, 1, vec![increment()]);
    ticks(&mut gateway, options().deadline_ticks - 10);
    continue_pipeline(&mut gateway, ALICE, 2, vec![increment(), stale()]);
    assert_eq!(answers(&mut gateway), [0, 1, 2, 3].map(|slot| (slot, NOT_IN_TIME)));
    assert_eq!((forwarded(&mut gateway, LEADER), gateway.pending_bytes()), (None, 0));

    continue_pipeline(&mut gateway, BOB, 0, vec![increment()]);
    gateway.end_pipeline(ALICE);
    continue_pipeline(&mut gateway, ALICE, 4, vec![increment()]);
    assert_eq!(forwarded_sequences(&mut gateway, LEADER), [1, 2]);
}

#[test]
fn a_write_that_has_started_is_not_sent_after_an_earlier_one_is_refused() {
    let mut gateway = leaderless();
    continue_pipeline(&mut gateway, ALICE, 0, vec![increment()]);
    ticks(&mut gateway, 10);
    continue_pipeline(&mut gateway, ALICE, 1, vec![count(), increment()]);
    ticks(&mut gateway, options().deadline_ticks - 10);
    gateway.observe_leader(Some(LEADER), Term(1));
    let no_leader = Answer::Refused(Refusal::NoLeader { last: None });
    assert_eq!(answers(&mut gateway), [0, 1, 2].map(|slot| (slot, no_leader.clone())));
    assert_eq!(forwarded(&mut gateway, LEADER), None);
}

#[test]
fn a_refusal_on_arrival_spares_the_earlier_requests() {
    let mut gateway = leaderless();
    continue_pipeline(&mut gateway, BOB, 0, vec![count()]);
    ticks(&mut gateway, 10);
    continue_pipeline(&mut gateway, ALICE, 0, vec![increment()]);
    ticks(&mut gateway, options().deadline_ticks - 10);
    continue_pipeline(&mut gateway, ALICE, 1, vec![increment()]);
    gateway.observe_leader(Some(LEADER), Term(1));
    continue_pipeline(&mut gateway, ALICE, 2, vec![increment()]);
    assert_eq!(forwarded_sequences(&mut gateway, LEADER), [1]);
}

#[test]
fn a_read_is_not_refused_once_a_later_write_has_been_sent() {
    let mut gateway = follower();
    continue_pipeline(&mut gateway, ALICE, 0, vec![increment()]);
    ticks(&mut gateway, 1);
    continue_pipeline(&mut gateway, ALICE, 1, vec![count(), increment()]);
    assert_eq!(forwarded_sequences(&mut gateway, LEADER), [1, 2]);
    ticks(&mut gateway, options().deadline_ticks - 1);
    applied(&mut gateway, 2);
    assert_eq!(answers(&mut gateway), [(0, Answer::Unknown), (1, Answer::Unknown), (2, done(2))]);
}

#[test]
fn a_lack_of_space_does_not_extend_to_the_pipeline() {
    let mut gateway = follower();
    gateway.set_store_bytes(options().store_bytes_max);
    continue_pipeline(&mut gateway, ALICE, 0, vec![increment(), stale()]);
    assert_eq!((answers(&mut gateway).len(), released(&mut gateway, 0)), (1, vec![1]));
}

#[test]
fn connections_take_turns_when_capacity_is_short() {
    let (mut gateway, _) = small_follower();
    continue_pipeline(&mut gateway, ALICE, 0, (0..4).map(|_| increment()).collect());
    continue_pipeline(&mut gateway, BOB, 10, vec![increment(), increment()]);
    for sequence in 1..=6 {
        assert_eq!(forwarded_sequences(&mut gateway, LEADER), [sequence]);
        applied(&mut gateway, sequence);
    }
    let slots: Vec<u64> = answers(&mut gateway).into_iter().map(|(slot, _)| slot).collect();
    assert_eq!(slots, [0, 1, 10, 2, 11, 3]);
    assert!(gateway.is_idle());
}

#[test]
fn a_small_request_does_not_pass_a_large_one_that_waits() {
    let (mut gateway, _) = small_follower();
    continue_pipeline(&mut gateway, ALICE, 0, vec![increment(), increment()]);
    continue_pipeline(&mut gateway, BOB, 0, vec![Request::wait(Index(0), 1)]);
    assert_eq!(released(&mut gateway, 0), [0; 0]);
    applied(&mut gateway, 1);
    assert_eq!(released(&mut gateway, 1), [0]);
}

/// Sent so late, the write would probably end as unknown.
#[test]
fn a_write_whose_turn_comes_too_late_is_refused_with_its_pipeline() {
    let (mut gateway, too_much) = small_follower();
    continue_pipeline(&mut gateway, ALICE, 0, vec![increment()]);
    continue_pipeline(&mut gateway, BOB, 10, vec![increment()]);
    assert_eq!(forwarded_sequences(&mut gateway, LEADER), [1]);
    ticks(&mut gateway, options().deadline_ticks - 5);
    continue_pipeline(&mut gateway, BOB, 11, vec![increment()]);
    applied(&mut gateway, 1);
    assert_eq!(answers(&mut gateway), [(0, done(1)), (10, too_much.clone()), (11, too_much)]);
    assert_eq!(forwarded(&mut gateway, LEADER), None);
}

#[test]
fn a_wait_for_capacity_ends_at_the_deadline_or_with_the_connection() {
    let (mut gateway, too_much) = small_follower();
    continue_pipeline(&mut gateway, ALICE, 0, vec![increment(), increment()]);
    continue_pipeline(&mut gateway, BOB, 10, vec![increment()]);
    assert_eq!(forwarded_sequences(&mut gateway, LEADER), [1]);
    gateway.hang_up(BOB);
    ticks(&mut gateway, options().deadline_ticks);
    assert_eq!(answers(&mut gateway), [(0, Answer::Unknown), (1, too_much)]);
    assert!(gateway.is_idle());
}

#[test]
fn a_write_that_has_waited_does_not_overfill_the_store() {
    let (mut gateway, _) = small_follower();
    continue_pipeline(&mut gateway, ALICE, 0, vec![increment(), increment()]);
    gateway.set_store_bytes(options().store_bytes_max);
    applied(&mut gateway, 1);
    let last = answers(&mut gateway).pop();
    assert_matches!(last, Some((1, Answer::Refused(Refusal::StoreFull { .. }))));
}

#[test]
fn stale_reads_and_waits_do_not_overtake_a_linearizable_read() {
    let mut gateway = follower();
    let wait = Request::wait(Index(1), 20);
    continue_pipeline(&mut gateway, ALICE, 0, vec![count(), stale(), wait]);
    let request = read_request(&mut gateway);
    assert_eq!(released(&mut gateway, 5), [0; 0]);
    gateway.handle_read_index_reply(request, Index(9));
    assert_eq!(released(&mut gateway, 8), [0; 0]);
    assert_eq!(released(&mut gateway, 9), [0, 1, 2]);
}

/// The leader has received the two ReadIndex requests in the other order.
#[test]
fn a_read_with_a_lower_read_index_does_not_overtake_an_earlier_one() {
    let mut gateway = follower();
    for (slot, read_index) in [(0, 9), (1, 7)] {
        continue_pipeline(&mut gateway, ALICE, slot, vec![count()]);
        let request = read_request(&mut gateway);
        gateway.handle_read_index_reply(request, Index(read_index));
    }
    assert_eq!(released(&mut gateway, 8), [0; 0]);
    assert_eq!(released(&mut gateway, 9), [0, 1]);
    gateway.read_executed(ALICE, Slot(0), ReadResult::Reply(Reply::Integer(0)));
    assert_eq!(answers(&mut gateway), [(0, done(0))]);
}
