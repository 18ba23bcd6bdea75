//! Forwarding writes to the leader: request IDs, retries and order.

use std::assert_matches;

use crate::kv::StateMachine;
use crate::kv::reply::{ReadResult, Reply};
use crate::kv::request::RequestId;
use crate::kv::request::encoding;
use crate::raft::types::{self, Index, Term};
use crate::server::gateway::message::MessageBatch;
use crate::server::gateway::message::{MalformedGatewayMessage, PeerMessage};
use crate::server::gateway::{Answer, Gateway, Slot};

use super::support::*;

/// S73: an outcome is matched by request ID, not by log index.
#[test]
fn a_write_is_answered_by_its_own_entry_only() {
    let mut gateway = follower();
    submit(&mut gateway, ALICE, 0, vec![increment()]);
    assert_eq!(forwarded_sequences(&mut gateway, LEADER), [1]);
    for not_ours in [
        RequestId { server: LEADER.0, ..ours(1) },
        RequestId { incarnation: INCARNATION - 1, ..ours(1) },
        ours(2),
    ] {
        gateway.write_applied(not_ours, Some(Reply::Integer(7)), 0);
    }
    assert_eq!(answers(&mut gateway), []);
    applied(&mut gateway, 1);
    assert_eq!(answers(&mut gateway), [(0, done(1))]);
    assert_eq!((gateway.pending_bytes(), gateway.pending_requests()), (0, 0));
}

/// S71: an entry that is ignored as a duplicate has no outcome.
#[test]
fn an_ignored_duplicate_answers_no_client() {
    let mut gateway = follower();
    submit(&mut gateway, ALICE, 0, vec![increment()]);
    gateway.write_applied(ours(1), None, 0);
    assert_eq!(answers(&mut gateway), []);
}

/// They are sent oldest first and ahead of any new write.
#[test]
fn a_new_leader_gets_all_pending_writes_in_order() {
    let mut gateway = follower();
    submit(&mut gateway, ALICE, 0, vec![increment(), increment()]);
    assert_eq!(forwarded_sequences(&mut gateway, LEADER), [1, 2]);
    applied(&mut gateway, 1);
    gateway.observe_leader(None, Term(2));
    submit(&mut gateway, BOB, 0, vec![increment()]);
    assert!(!gateway.has_messages(LEADER), "it is no longer the leader");
    gateway.observe_leader(Some(NEXT_LEADER), Term(2));
    assert_eq!(forwarded_sequences(&mut gateway, NEXT_LEADER), [2, 3]);
    assert!(!gateway.has_messages(NEXT_LEADER));
}

/// It may have lost the writes that it received in its earlier term.
#[test]
fn a_reelected_leader_gets_all_pending_writes_again() {
    let mut gateway = follower();
    submit(&mut gateway, ALICE, 0, vec![increment()]);
    let (first, _, _) = forwarded(&mut gateway, LEADER).expect("it is forwarded");
    gateway.observe_leader(Some(LEADER), Term(3));
    let (second, part, again) = forwarded(&mut gateway, LEADER).expect("again");
    assert!(second > first, "or the leader would treat it as a delayed part of the first attempt");
    assert_eq!((part, again), (0, vec![1]));
}

#[test]
fn a_write_is_resent_after_a_reconnect_or_a_timeout() {
    let mut gateway = follower();
    submit(&mut gateway, ALICE, 0, vec![increment()]);
    assert_eq!(forwarded_sequences(&mut gateway, LEADER), [1]);
    gateway.link_renewed(NEXT_LEADER);
    assert!(!gateway.has_messages(LEADER), "a link to another peer does not matter");
    gateway.link_renewed(LEADER);
    assert_eq!(forwarded_sequences(&mut gateway, LEADER), [1]);
    ticks(&mut gateway, options().resend_ticks);
    assert_eq!(forwarded_sequences(&mut gateway, LEADER), [1]);
}

/// Answered reads must not hide that a write was lost on an open connection, or the reverse.
#[test]
fn reads_and_writes_are_retried_independently() {
    let mut gateway = follower();
    submit(&mut gateway, ALICE, 0, vec![increment()]);
    assert_eq!(forwarded_sequences(&mut gateway, LEADER), [1]);
    for slot in 0..options().resend_ticks {
        submit(&mut gateway, BOB, slot, vec![count()]);
        let request = read_request(&mut gateway);
        gateway.handle_read_index_reply(request, Index(1));
        for read in gateway.take_ready_reads(Index(1)) {
            gateway.read_executed(read.client, read.slot, ReadResult::Reply(Reply::Integer(0)));
        }
        gateway.tick();
    }
    assert_eq!(forwarded_sequences(&mut gateway, LEADER), [1]);

    let mut gateway = follower();
    submit(&mut gateway, BOB, 0, vec![count()]);
    let lost = read_request(&mut gateway);
    for sequence in 1..=options().resend_ticks {
        submit(&mut gateway, ALICE, sequence, vec![increment()]);
        assert_eq!(forwarded_sequences(&mut gateway, LEADER), [sequence]);
        applied(&mut gateway, sequence);
        gateway.tick();
    }
    assert!(read_request(&mut gateway) > lost);
}

/// S77: the retry follows a backoff, and the client never sees the refusal.
#[test]
fn a_refused_forward_is_retried_from_the_oldest_write() {
    let mut gateway = follower();
    submit(&mut gateway, ALICE, 0, vec![increment()]);
    let (attempt, _, _) = forwarded(&mut gateway, LEADER).expect("it is forwarded");
    submit(&mut gateway, ALICE, 1, vec![increment()]);
    assert_eq!(forwarded(&mut gateway, LEADER), Some((attempt, 1, vec![2])));
    gateway.handle_forward_refused(LEADER, INCARNATION, attempt - 1);
    gateway.handle_forward_refused(NEXT_LEADER, INCARNATION, attempt);
    gateway.tick();
    assert!(
        !gateway.has_messages(LEADER),
        "refusals of another attempt or from another server are ignored"
    );
    gateway.handle_forward_refused(LEADER, INCARNATION, attempt);
    submit(&mut gateway, ALICE, 2, vec![increment()]);
    assert!(!gateway.has_messages(LEADER), "a new write does not skip the backoff");
    ticks(&mut gateway, options().backoff_ticks);
    assert_eq!(forwarded(&mut gateway, LEADER), Some((attempt + 1, 0, vec![1, 2, 3])));
    assert_eq!(answers(&mut gateway), []);
}

/// Each part is accepted once, and none after a refused or lost one. Otherwise a connection's
/// writes could enter the log out of order.
#[test]
fn a_leader_accepts_the_parts_of_an_attempt_only_in_order() {
    let mut leader = leaderless();
    leader.observe_leader(Some(US), Term(1));
    let mut accepts = |attempt, part| leader.accepts_forward(LEADER, INCARNATION, attempt, part);
    assert!(!accepts(1, 1), "part 0 was lost");
    assert!(accepts(1, 0));
    assert!(!accepts(1, 0), "duplicated");
    assert!(accepts(1, 1));
    assert!(accepts(2, 0));
    assert!(!accepts(1, 2), "delayed");
    leader.refuse_forward(LEADER, INCARNATION, 2);
    assert!(!leader.accepts_forward(LEADER, INCARNATION, 2, 1), "after a refused part");
    assert!(leader.accepts_forward(LEADER, INCARNATION + 1, 1, 0), "a new incarnation starts over");
    assert!(!leader.accepts_forward(LEADER, INCARNATION, 3, 0), "from the old incarnation");
}

/// The parts that it accepted in its earlier term may have been overwritten.
#[test]
fn a_reelected_leader_does_not_continue_an_old_attempt() {
    let mut leader = leaderless();
    leader.observe_leader(Some(US), Term(1));
    assert!(leader.accepts_forward(LEADER, INCARNATION, 1, 0));
    leader.observe_leader(None, Term(2));
    leader.observe_leader(Some(US), Term(3));
    assert!(!leader.accepts_forward(LEADER, INCARNATION, 1, 1));
    assert!(leader.accepts_forward(LEADER, INCARNATION, 2, 0));
}

/// S71: two attempts can put the same write in the log twice.
#[test]
fn a_write_that_is_forwarded_twice_is_executed_once() {
    let mut no_leader = new_server(LEADER, 3);
    let mut gateway = follower();
    submit(&mut gateway, ALICE, 0, vec![increment()]);
    let first = gateway.take_outgoing(LEADER);
    gateway.link_renewed(LEADER);
    let second = gateway.take_outgoing(LEADER);
    assert_ne!(first, second);
    let entries = |messages: Vec<PeerMessage>| {
        messages.into_iter().find_map(|message| match message {
            PeerMessage::Forward { commands, .. } => Some(commands),
            _ => None,
        })
    };
    let mut machine = StateMachine::default();
    let mut outcomes = Vec::new();
    for (index, messages) in (1..).zip([first, second]) {
        let commands = entries(messages).expect("it is forwarded");
        outcomes.push(machine.apply_encoded(index, 0, &commands[0].0, &mut Vec::new()).reply);
    }
    assert_eq!(outcomes, [Some(Reply::Integer(1)), None]);

    // S77: a server that does not lead refuses a forward, and never forwards it again.
    gateway.link_renewed(LEADER);
    let forward = gateway.take_outgoing(LEADER);
    no_leader.receive(US, MessageBatch { raft: Vec::new(), gateway: forward });
    let reply = no_leader.take_outgoing(US).gateway;
    assert_matches!(reply.as_slice(), [PeerMessage::ForwardRefused { .. }], "{reply:?}");
    assert!(!no_leader.has_messages(NEXT_LEADER));
}

/// S57, S93: a peer's messages are validated before they reach the log or the state machine.
#[test]
fn malformed_gateway_messages_are_rejected() {
    let mut gateway = follower();
    submit(&mut gateway, ALICE, 0, vec![increment()]);
    let forward = gateway.take_outgoing(LEADER).remove(0);
    assert_eq!(forward.check_shape(US), Ok(()));
    let forged = forward.check_shape(NEXT_LEADER);
    assert_matches!(forged, Err(MalformedGatewayMessage::NotItsOwn { .. }));
    let PeerMessage::Forward { incarnation, attempt, part, .. } = forward else {
        panic!("a forward, not {forward:?}")
    };
    let commands = vec![types::Command(b"garbage".to_vec().into())];
    let garbage = PeerMessage::Forward { incarnation, attempt, part, commands };
    let garbage = garbage.check_shape(US);
    assert_matches!(garbage, Err(MalformedGatewayMessage::Command(_)));
    let index = Index(types::NUMBER_MAX + 1);
    let too_far = PeerMessage::StateHash { index, hash: 0 }.check_shape(US);
    assert_eq!(too_far, Err(MalformedGatewayMessage::IndexTooLarge(index)));
}

/// No write is refused before its deadline.
#[test]
fn a_full_backlog_delays_writes_and_keeps_their_order() {
    let (mut leader, mut machine) = single_leader();
    leader.submit_requests((0..12).map(|at| (ALICE, Slot(at), increment())));
    let proposed = leader.raft().log().last_index().0 - 1;
    assert!(proposed < 12, "the backlog is full after {proposed} writes");
    drain(&mut leader, &mut machine);
    let answered = leader.drain_answers();
    let got: Vec<(u64, Answer)> =
        answered.into_iter().map(|answered| (answered.slot.0, answered.answer)).collect();
    let expected: Vec<(u64, Answer)> = (0..12).map(|at| (at, done(at as i64 + 1))).collect();
    assert_eq!(got, expected);
}

/// A write that timed out may still reach a leader, so the next write of its connection is resent
/// with a low-water mark above it.
#[test]
fn an_abandoned_write_cannot_execute_after_a_later_one() {
    let mut gateway = follower();
    submit(&mut gateway, ALICE, 0, vec![increment()]);
    ticks(&mut gateway, 1);
    submit(&mut gateway, ALICE, 1, vec![increment()]);
    assert_eq!(forwarded_sequences(&mut gateway, LEADER), [1, 2]);
    ticks(&mut gateway, options().deadline_ticks - 1);
    assert_eq!(answers(&mut gateway), [(0, Answer::Unknown)]);
    gateway.observe_leader(Some(NEXT_LEADER), Term(2));
    let messages = gateway.take_outgoing(NEXT_LEADER);
    let [PeerMessage::Forward { commands, .. }] = messages.as_slice() else {
        panic!("a forward, not {messages:?}")
    };
    assert_eq!((sequences(commands), encoding::low_water_mark(&commands[0].0)), (vec![2], 2));
}

/// Writes 1 and 3 time out together. Write 2 is pending, so only write 1 is discarded.
#[test]
fn the_mark_passes_a_discarded_write_while_a_later_abandoned_one_is_kept() {
    let mut gateway = follower();
    submit(&mut gateway, ALICE, 0, vec![increment()]);
    submit(&mut gateway, BOB, 0, vec![count(), increment()]);
    let request = read_request(&mut gateway);
    ticks(&mut gateway, 1);
    submit(&mut gateway, ALICE, 1, vec![increment()]);
    gateway.handle_read_index_reply(request, Index(0));
    assert_eq!(gateway.take_ready_reads(Index(0)).len(), 1);
    gateway.read_executed(BOB, Slot(0), ReadResult::Reply(Reply::Integer(0)));
    assert_eq!(forwarded_sequences(&mut gateway, LEADER), [2, 3]);
    ticks(&mut gateway, options().deadline_ticks - 1);
    gateway.observe_leader(Some(NEXT_LEADER), Term(2));
    let messages = gateway.take_outgoing(NEXT_LEADER);
    let [PeerMessage::Forward { commands, .. }] = messages.as_slice() else {
        panic!("a forward, not {messages:?}")
    };
    assert_eq!((sequences(commands), encoding::low_water_mark(&commands[0].0)), (vec![2, 3], 2));
}

/// Bob's older write keeps the low-water mark from rising.
#[test]
fn an_abandoned_write_keeps_its_order_while_an_older_one_is_pending() {
    let mut gateway = follower();
    submit(&mut gateway, ALICE, 0, vec![count(), increment()]);
    let request = read_request(&mut gateway);
    ticks(&mut gateway, 1);
    submit(&mut gateway, BOB, 0, vec![increment()]);
    submit(&mut gateway, ALICE, 2, vec![increment()]);
    gateway.handle_read_index_reply(request, Index(0));
    assert_eq!(gateway.take_ready_reads(Index(0)).len(), 1);
    gateway.read_executed(ALICE, Slot(0), ReadResult::Reply(Reply::Integer(0)));
    let taken = |gateway: &mut Gateway, to| {
        let messages = gateway.take_outgoing(to);
        let found = messages.into_iter().find_map(|message| match message {
            PeerMessage::Forward { commands, .. } => Some(commands),
            _ => None,
        });
        found.expect("a forward")
    };
    let late = taken(&mut gateway, LEADER);
    assert_eq!(sequences(&late), [1, 2, 3]);
    ticks(&mut gateway, options().deadline_ticks - 1);
    assert_eq!(answers(&mut gateway), [(0, done(0)), (1, Answer::Unknown)]);
    gateway.observe_leader(Some(NEXT_LEADER), Term(2));
    let again = taken(&mut gateway, NEXT_LEADER);
    // NEXT_LEADER's copies are applied; then LEADER leads again and gets the late forward.
    let mut machine = StateMachine::default();
    let mut index = 0;
    let mut apply = |command: &types::Command| {
        index += 1;
        machine.apply_encoded(index, 1, &command.0, &mut Vec::new()).reply
    };
    assert!(again.iter().all(|command| apply(command).is_some()));
    let outcomes: Vec<_> = late.iter().map(&mut apply).collect();
    assert_eq!(outcomes, [None, None, None], "Alice's first write executed after her second");
}
