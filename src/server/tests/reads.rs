//! ReadIndex requests, stale reads and WAITINDEX.

use crate::kv::ReadClock;
use crate::kv::bytes::Bytes;
use crate::kv::reply::{ReadResult, Reply};
use crate::kv::request::{Command, Query};
use crate::raft::types::{Index, Term};
use crate::server::apply::run_tasks;
use crate::server::gateway::message::{PeerMessage, ReadRequestId};
use crate::server::gateway::{ClientId, PendingRead, Request, Slot};
use crate::server::{ApplyLimits, LocalHandoff};

use super::support::*;

/// S23: the reply to that request may be older than the read.
#[test]
fn a_read_never_joins_a_read_index_request_in_flight() {
    let mut gateway = follower();
    submit(&mut gateway, ALICE, 0, vec![count()]);
    let first = read_request(&mut gateway);
    submit(&mut gateway, BOB, 0, vec![count()]);
    gateway.handle_read_index_reply(first, Index(5));
    assert_eq!(gateway.take_ready_reads(Index(4)), [], "not applied yet");
    let ready = gateway.take_ready_reads(Index(5));
    assert_eq!(ready.iter().map(|read| read.client).collect::<Vec<_>>(), [ALICE]);
    let second = read_request(&mut gateway);
    assert!(second > first);
    gateway.handle_read_index_reply(second, Index(5));
    let ready = gateway.take_ready_reads(Index(5));
    assert_eq!(ready.iter().map(|read| read.client).collect::<Vec<_>>(), [BOB]);
}

#[test]
fn a_reply_to_a_superseded_request_or_an_old_incarnation_is_ignored() {
    let mut gateway = follower();
    submit(&mut gateway, ALICE, 0, vec![count()]);
    let first = read_request(&mut gateway);
    gateway.link_renewed(LEADER);
    let second = read_request(&mut gateway);
    gateway.handle_read_index_reply(first, Index(1));
    let mut of_old_incarnation = second;
    of_old_incarnation.incarnation -= 1;
    gateway.handle_read_index_reply(of_old_incarnation, Index(1));
    assert!(!gateway.has_queries(Index(9)));
    gateway.handle_read_index_reply(second, Index(1));
    assert!(gateway.has_queries(Index(9)));
}

/// An earlier reply may be lost. Its reads had all arrived before the later request was sent.
#[test]
fn a_reply_confirms_earlier_requests_but_not_later_ones() {
    let mut gateway = follower();
    let requests: Vec<_> = (0..3)
        .map(|slot| {
            submit(&mut gateway, ALICE, slot, vec![count()]);
            read_request(&mut gateway)
        })
        .collect();
    gateway.handle_read_index_reply(requests[1], Index(5));
    let ready = gateway.take_ready_reads(Index(5));
    assert_eq!(ready.iter().map(|read| read.slot.0).collect::<Vec<_>>(), [0, 1]);
    gateway.handle_read_index_reply(requests[2], Index(6));
    assert!(gateway.has_queries(Index(6)));
}

/// On a congested link every reply can take longer than the retry interval.
#[test]
fn a_reply_that_is_slower_than_the_retry_still_counts() {
    let mut gateway = follower();
    submit(&mut gateway, ALICE, 0, vec![count()]);
    let first = read_request(&mut gateway);
    (0..options().resend_ticks).for_each(|_| gateway.tick());
    let second = read_request(&mut gateway);
    assert!(second > first);
    submit(&mut gateway, BOB, 0, vec![count()]);
    gateway.handle_read_index_reply(first, Index(5));
    let ready = gateway.take_ready_reads(Index(5));
    assert_eq!(ready.iter().map(|read| read.client).collect::<Vec<_>>(), [ALICE]);
    gateway.handle_read_index_reply(second, Index(5));
    assert!(!gateway.has_queries(Index(5)), "it was sent before Bob's read arrived");
}

/// The peer may have sent it long ago. Since then a new leader may have committed a write that the
/// old leader's own read must see.
#[test]
fn a_peers_request_does_not_confirm_the_leaders_own_reads() {
    let mut leader = leaderless();
    leader.observe_leader(Some(US), Term(1));
    submit(&mut leader, ALICE, 0, vec![count()]);
    let own = leader.next_read_request().expect("we lead");
    let request = ReadRequestId { incarnation: 1, sequence: 1 };
    let registered = leader.register_peer_read(NEXT_LEADER, request);
    leader.read_confirmed(registered, Index(5));
    let answer = PeerMessage::ReadIndexReply { request, read_index: Index(5) };
    assert_eq!(leader.take_outgoing(NEXT_LEADER), [answer]);
    assert!(!leader.has_queries(Index(9)));
    leader.read_confirmed(own, Index(5));
    assert!(leader.has_queries(Index(9)));
}

/// S77: a server that is not the leader refuses the request.
#[test]
fn a_refused_read_index_request_is_retried_after_a_backoff() {
    let mut gateway = follower();
    submit(&mut gateway, ALICE, 0, vec![count()]);
    let first = read_request(&mut gateway);
    gateway.handle_read_refused(first);
    assert!(!gateway.has_messages(LEADER));
    ticks(&mut gateway, options().backoff_ticks);
    assert!(read_request(&mut gateway) > first);
    assert_eq!(answers(&mut gateway), []);
}

#[test]
fn reads_that_a_deposed_leader_fails_go_to_the_next_leader() {
    let mut gateway = leaderless();
    gateway.observe_leader(Some(US), Term(1));
    submit(&mut gateway, ALICE, 0, vec![count()]);
    let number = gateway.next_read_request().expect("we lead");
    gateway.observe_leader(Some(LEADER), Term(2));
    let submitted = read_request(&mut gateway);
    gateway.read_failed(number); // reported late, with the applier's next batch
    assert!(!gateway.has_messages(LEADER), "the read stays with its new request");
    gateway.handle_read_index_reply(submitted, Index(1));
    assert!(gateway.has_queries(Index(1)));
}

/// A stale read succeeds even while other requests fail fast. It still sees the earlier writes of
/// its connection.
#[test]
fn a_stale_read_needs_no_leader() {
    let mut gateway = leaderless();
    submit(&mut gateway, BOB, 0, vec![count()]);
    ticks(&mut gateway, 50);
    assert_eq!(answers(&mut gateway).len(), 1, "without a leader, Bob's read has timed out");
    submit(&mut gateway, ALICE, 0, vec![stale_read(Query::Count)]);
    assert!(gateway.has_queries(Index(0)));
    assert_eq!(gateway.take_ready_reads(Index(0)).len(), 1);
    gateway.read_executed(ALICE, Slot(0), ReadResult::Reply(Reply::Integer(0)));
    assert_eq!(answers(&mut gateway), [(0, done(0))]);

    let mut gateway = follower();
    submit(&mut gateway, ALICE, 0, vec![increment(), stale_read(Query::Count)]);
    assert_eq!(forwarded_sequences(&mut gateway, LEADER), [1]);
    assert_eq!(gateway.take_ready_reads(Index(9)), [], "the write before it is not applied");
    applied(&mut gateway, 1);
    assert_eq!(gateway.take_ready_reads(Index(9)).len(), 1);
}

/// The timeout is capped below the gateway's deadline, at which the request would be refused.
#[test]
fn a_wait_ends_at_its_index_or_its_timeout() {
    let mut gateway = follower();
    let wait = |index, ticks| Request::wait(Index(index), ticks);
    for (number, wait) in (0..).zip([wait(7, 20), wait(7, 5), wait(8, 1000)]) {
        submit(&mut gateway, ClientId(number), number, vec![wait]);
    }
    let slots =
        |reads: Vec<PendingRead>| -> Vec<u64> { reads.iter().map(|read| read.slot.0).collect() };
    assert!(!gateway.has_queries(Index(6)));
    ticks(&mut gateway, 4);
    assert!(slots(gateway.take_ready_reads(Index(6))).is_empty());
    ticks(&mut gateway, 1);
    assert_eq!(slots(gateway.take_ready_reads(Index(6))), [1], "its five ticks have passed");
    assert_eq!(slots(gateway.take_ready_reads(Index(7))), [0]);
    ticks(&mut gateway, 19);
    assert!(!gateway.has_queries(Index(7)));
    ticks(&mut gateway, 1);
    assert_eq!(
        slots(gateway.take_ready_reads(Index(7))),
        [2],
        "the wait is capped at half the deadline"
    );
    assert_eq!(answers(&mut gateway), []);
}

/// A query of a few bytes can have a result of megabytes. Without batches, one pipeline could take
/// gigabytes at once, and every client would wait for the last result.
#[test]
fn large_results_are_built_in_bounded_batches() {
    let (mut leader, mut machine) = single_leader();
    let key = Bytes::from(b"k".to_vec());
    let set = Command::SetMany {
        pairs: vec![(key.clone(), Bytes::from(vec![b'x'; 200]))],
        if_absent: false,
    };
    leader.submit_requests([(ALICE, Slot(0), write(set))]);
    drain(&mut leader, &mut machine);
    let get = || read(Query::Get { key: key.clone() });
    let of = |client, slots: std::ops::Range<u64>| {
        slots.map(move |slot| (client, Slot(slot))).collect::<Vec<_>>()
    };
    let submitted = [of(BOB, 0..6), of(ALICE, 1..4), of(BOB, 6..7)].concat();
    leader.submit_requests(submitted.into_iter().map(|(client, slot)| (client, slot, get())));
    let mut tasks = leader.take_apply_tasks(usize::MAX).into();
    let handoff = &mut LocalHandoff::default();
    let mut some = |outcomes_max, readers_max, outcome_bytes_max| {
        let reply_bytes_max = usize::MAX;
        let bounds = ApplyLimits { reply_bytes_max, outcomes_max, readers_max, outcome_bytes_max };
        run_tasks(&mut machine, &mut tasks, ReadClock::default(), bounds, handoff, ()).0.finished
    };
    assert_eq!(some(usize::MAX, 9, 500).len(), 3);
    assert_eq!(some(1, 9, usize::MAX).len(), 1);
    assert_eq!(some(9, 2, usize::MAX).len(), 5, "all of the next two readers");
    assert_eq!(some(9, 9, usize::MAX).len(), 1);
    assert!(tasks.is_empty());
}
