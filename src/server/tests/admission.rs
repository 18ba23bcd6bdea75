//! Deadlines, refusals, and clients that hang up.

use crate::kv::bytes::Bytes;
use crate::kv::reply::{ReadResult, Reply};
use crate::kv::request::Query;
use crate::raft::types::{Index, Term};
use crate::server::gateway::{Answer, ClientId, Gateway, Options, Refusal, Request, Slot};
use rustix::time::{ClockId, clock_gettime};

use super::support::*;

/// S70: a write that has left this server may still be executed at any time.
#[test]
fn a_forwarded_write_is_unknown_at_the_deadline() {
    let mut gateway = follower();
    submit(&mut gateway, ALICE, 0, vec![increment()]);
    assert_eq!(forwarded_sequences(&mut gateway, LEADER), [1]);
    gateway.observe_leader(None, Term(2));
    ticks(&mut gateway, options().deadline_ticks - 1);
    assert_eq!(answers(&mut gateway), []);
    gateway.tick();
    assert_eq!(answers(&mut gateway), [(0, Answer::Unknown)]);
    applied(&mut gateway, 1); // executed after all: the client gets no second answer
    assert_eq!(answers(&mut gateway), []);
    assert_eq!(gateway.pending_bytes(), 0);
}

/// S70: the same holds for a write that was proposed to the local core.
#[test]
fn a_proposed_write_is_unknown_at_the_deadline() {
    let mut gateway = leaderless();
    gateway.observe_leader(Some(US), Term(1));
    submit(&mut gateway, ALICE, 0, vec![increment(), increment()]);
    let (sequence, _) = gateway.next_proposal().expect("we lead");
    gateway.proposed(sequence);
    ticks(&mut gateway, options().deadline_ticks);
    let busy = Answer::Refused(Refusal::NotInTime);
    assert_eq!(answers(&mut gateway), [(0, Answer::Unknown), (1, busy)]);
    assert_eq!(gateway.next_proposal(), None, "a refused write is never proposed");
}

/// A follower that receives no committed entries, for example because its disk is stalled, cannot
/// answer requests. After a full deadline it refuses them until it makes progress.
#[test]
fn a_follower_that_is_stuck_behind_refuses_requests() {
    let mut gateway = follower();
    gateway.observe_commit(Index(5), Index(5));
    ticks(&mut gateway, 1000);
    gateway.observe_commit(Index(5), Index(6));
    ticks(&mut gateway, options().deadline_ticks - 1);
    submit(&mut gateway, ALICE, 0, vec![increment()]);
    assert_eq!(answers(&mut gateway), [], "the entry may still arrive");
    ticks(&mut gateway, 1);
    gateway.observe_commit(Index(5), Index(7));
    for (slot, request) in (1..).zip([increment(), count(), stale_read(Query::Count)]) {
        submit(&mut gateway, ALICE, slot, vec![request]);
    }
    let behind = Answer::Refused(Refusal::Behind);
    assert_eq!(
        answers(&mut gateway),
        [(1, behind.clone()), (2, behind)],
        "the stale read is accepted"
    );

    gateway.observe_commit(Index(6), Index(7));
    submit(&mut gateway, ALICE, 4, vec![increment()]);
    assert_eq!(answers(&mut gateway), [], "it is making progress again");
}

/// S70, S77: without a leader no write is sent, so it can be refused. After one request has waited
/// a full deadline, later ones are refused at once until a leader is known.
#[test]
fn requests_fail_fast_after_one_deadline_without_a_leader() {
    let mut gateway = leaderless();
    let no_leader = |last| Answer::Refused(Refusal::NoLeader { last });
    submit(&mut gateway, ALICE, 0, vec![increment(), count()]);
    ticks(&mut gateway, options().deadline_ticks);
    assert_eq!(answers(&mut gateway), [(0, no_leader(None)), (1, no_leader(None))]);
    submit(&mut gateway, ALICE, 2, vec![increment()]);
    assert_eq!(answers(&mut gateway), [(2, no_leader(None))]);

    gateway.observe_leader(Some(LEADER), Term(1));
    submit(&mut gateway, ALICE, 3, vec![increment()]);
    assert_eq!(
        forwarded_sequences(&mut gateway, LEADER),
        [2],
        "write 1 was refused and is never sent"
    );
    applied(&mut gateway, 2);
    assert_eq!(answers(&mut gateway), [(3, done(2))]);

    gateway.observe_leader(None, Term(2));
    submit(&mut gateway, ALICE, 4, vec![increment()]);
    assert_eq!(answers(&mut gateway), [], "losing the leader again starts a new wait");
    ticks(&mut gateway, options().deadline_ticks);
    assert_eq!(answers(&mut gateway), [(4, no_leader(Some(LEADER)))]);
}

#[test]
fn failing_fast_needs_a_full_deadline_without_a_leader() {
    let mut gateway = follower();
    submit(&mut gateway, ALICE, 0, vec![count()]);
    gateway.tick();
    gateway.observe_leader(None, Term(2));
    ticks(&mut gateway, options().deadline_ticks - 1);
    assert_eq!(answers(&mut gateway).len(), 1);
    submit(&mut gateway, ALICE, 1, vec![count()]);
    assert_eq!(answers(&mut gateway), []);
}

/// Answering a request frees its share of the limit.
#[test]
fn requests_beyond_the_pending_limit_wait_for_capacity() {
    let mut gateway = follower();
    submit(&mut gateway, ALICE, 0, (0..100).map(|_| increment()).collect());
    assert!(gateway.pending_bytes() <= options().pending_bytes_max);
    let admitted = forwarded_sequences(&mut gateway, LEADER);
    assert!(admitted.len() < 100 && admitted.iter().copied().eq(1..=admitted.len() as u64));
    assert_eq!(answers(&mut gateway), []);
    applied(&mut gateway, 1);
    assert_eq!(forwarded_sequences(&mut gateway, LEADER), [admitted.len() as u64 + 1]);
}

/// Tens of thousands of requests can complete at once and in any order, while all other clients
/// wait.
#[test]
fn completing_many_requests_is_not_quadratic() {
    const MANY: u64 = 40_000;
    let options = Options { pending_bytes_max: usize::MAX, ..options() };
    let mut gateway = Gateway::new(US, INCARNATION, options);
    gateway.observe_leader(Some(LEADER), Term(1));
    let since = clock_gettime(ClockId::ThreadCPUTime);
    for slot in 0..MANY / 100 {
        for client in (0..100).rev() {
            gateway.submit_request(ClientId(client), Slot(slot), increment());
        }
    }
    (0..51).for_each(|_| gateway.tick());
    assert_eq!(gateway.drain_answers().len() as u64, MANY, "all have timed out");

    gateway.end_pipeline(ALICE);
    gateway.submit_request(ALICE, Slot(MANY), increment());
    for slot in MANY + 1..2 * MANY {
        gateway.submit_request(ALICE, Slot(slot), stale_read(Query::Count));
    }
    assert_eq!(gateway.take_ready_reads(Index(1)), [], "they wait for the write");
    gateway.hang_up(ALICE);
    assert_eq!(gateway.pending_requests(), 1, "the write continues");
    let took = clock_gettime(ClockId::ThreadCPUTime) - since;
    assert!(took.tv_sec < 1, "{took:?}");
}

#[test]
fn a_request_that_could_never_fit_is_refused_on_arrival() {
    let mut gateway = follower();
    let limit_bytes = options().pending_bytes_max;
    submit(&mut gateway, ALICE, 0, vec![read(Query::Get { key: vec![0; limit_bytes].into() })]);
    let too_much = Refusal::TooMuchPending { limit_bytes };
    assert_eq!(answers(&mut gateway), [(0, Answer::Refused(too_much))]);
}

#[test]
fn a_stopping_server_refuses_only_new_requests() {
    let mut gateway = follower();
    submit(&mut gateway, ALICE, 0, vec![increment()]);
    gateway.stop();
    submit(&mut gateway, ALICE, 1, vec![increment(), count()]);
    let stopping = Answer::Refused(Refusal::Stopping);
    assert_eq!(answers(&mut gateway), [(1, stopping.clone()), (2, stopping)]);
    assert_eq!(forwarded_sequences(&mut gateway, LEADER), [1]);
    applied(&mut gateway, 1);
    assert_eq!(answers(&mut gateway), [(0, done(1))]);
}

/// Otherwise memory would grow with every client that ever connected.
#[test]
fn an_idle_connection_is_removed_when_its_client_hangs_up() {
    let mut gateway = follower();
    assert_eq!(gateway.take_ready_reads(Index(1)), []); // the gateway remembers the applied index
    let before = gateway.clone();
    gateway.submit_request(ALICE, Slot(0), stale_read(Query::Count));
    let [read] = &gateway.take_ready_reads(Index(1))[..] else { panic!("one read") };
    gateway.read_executed(read.client, read.slot, ReadResult::Reply(Reply::Integer(0)));
    assert_eq!(gateway.drain_answers().len(), 1);
    assert!(gateway.is_idle());
    assert_ne!(gateway, before);
    gateway.hang_up(ALICE);
    assert_eq!(gateway, before);
}

/// Writes that have started continue, and stop counting toward the limit when they complete.
#[test]
fn hanging_up_drops_queued_requests_and_discards_answers() {
    let mut gateway = follower();
    submit(&mut gateway, ALICE, 0, vec![increment()]);
    assert_eq!(forwarded_sequences(&mut gateway, LEADER), [1]);
    submit(&mut gateway, ALICE, 1, vec![count(), increment()]);
    gateway.hang_up(ALICE);
    assert_eq!(forwarded(&mut gateway, LEADER), None, "the last one waited for the read");
    applied(&mut gateway, 1);
    ticks(&mut gateway, options().deadline_ticks);
    assert_eq!(answers(&mut gateway), []);
    assert_eq!((gateway.pending_bytes(), gateway.pending_requests()), (0, 0));
    assert_eq!(gateway, {
        let mut other = gateway.clone();
        other.hang_up(ALICE);
        other
    });
}

/// They must not hold capacity that other clients need until their deadline.
#[test]
fn hanging_up_frees_pending_reads_at_once() {
    let mut gateway = follower();
    let waits = vec![Request::wait(Index(99), 20), count(), increment()];
    submit(&mut gateway, ALICE, 0, waits);
    assert!(gateway.pending_bytes() > 0);
    gateway.hang_up(ALICE);
    assert_eq!((gateway.pending_bytes(), gateway.pending_requests()), (0, 0));
    assert!(!gateway.has_messages(LEADER), "no request is sent for a closed connection");
    assert!(!gateway.is_idle(), "the next tick cleans up");
    ticks(&mut gateway, 1);
    assert!(gateway.is_idle() && !gateway.has_queries(Index(99)));
    ticks(&mut gateway, 60);
    assert_eq!(answers(&mut gateway), []);
}

/// They no longer count toward the limit, so they must not stay in memory.
#[test]
fn hanging_up_drops_piggybacked_reads() {
    let mut gateway = leaderless();
    for client in 0..1000 {
        let key = Bytes::from(vec![b'x'; 1000]);
        let client = ClientId(client);
        submit(&mut gateway, client, 0, vec![increment(), read(Query::Get { key })]);
        gateway.hang_up(client);
        if gateway.pending_bytes() > 900 {
            break;
        }
    }
    let kept = format!("{gateway:?}").matches("Get").count();
    assert_eq!(kept, 0);
}
