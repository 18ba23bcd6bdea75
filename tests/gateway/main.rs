//! What a server owes its clients, whatever happens to leaders, links and forwarded messages
//! (`src/gateway/mod.rs`). Plain values are driven by hand: no thread, no socket.

use std::collections::{BTreeMap, btree_map};
use std::ops::RangeFrom;

use raft_server::gateway::message::{GatewayMessage, MalformedForGateway, QuestionId};
use raft_server::gateway::{
    Answer, Answered, ClientId, Gateway, Level, Options, PendingRead, Refusal, Request, Slot, Space,
};
use raft_server::kv::command::{Bytes, Command, Outcome, Query, RequestId};
use raft_server::kv::{StateMachine, encoding};
use raft_server::raft::message::{AppendEntriesReply, Message, PreVoteReply, RequestVoteReply};
use raft_server::raft::quorum::Membership;
use raft_server::raft::types::{self, Index, ServerId, SnapshotId, Stamp, Term};
use raft_server::raft::{self, ConnectionId, Recovered, SnapshotOptions};
use raft_server::server::{self, AnswerBounds, Server, Shelf, StoreFacts, Task};
use rustix::time::{ClockId, clock_gettime};

const US: ServerId = ServerId(1);
const LEADER: ServerId = ServerId(2);
const NEXT_LEADER: ServerId = ServerId(3);
const ALICE: ClientId = ClientId(1);
const BOB: ClientId = ClientId(2);
const LIFE: u64 = 4;

fn options() -> Options {
    Options {
        pending_bytes_max: 2000,
        deadline_ticks: 50,
        resend_ticks: 10,
        backoff_ticks: 2,
        forward_bytes_max: 10_000,
        store_bytes_max: 1000,
    }
}

fn leaderless() -> Gateway {
    Gateway::new(US, LIFE, options())
}

/// The gateway of a follower.
fn following() -> Gateway {
    let mut gateway = leaderless();
    gateway.observe_leader(Some(LEADER), Term(1));
    gateway
}

fn increment() -> Request {
    let command = Command::Increment { key: Bytes::from(b"n".to_vec()), delta: 1 };
    Request::Write(types::Command(encoding::encode(&command.into())))
}

fn count() -> Request {
    Request::Read(Query::Count)
}

fn submit(gateway: &mut Gateway, client: ClientId, first: u64, requests: Vec<Request>) {
    for (slot, request) in (first..).map(Slot).zip(requests) {
        gateway.submit(client, slot, request);
    }
}

fn ticks(gateway: &mut Gateway, count: u64) {
    (0..count).for_each(|_| gateway.tick());
}

fn serials(commands: &[types::Command]) -> Vec<u64> {
    let id = |command: &types::Command| encoding::check(&command.0).expect("it was stamped");
    commands.iter().map(|command| id(command).serial).collect()
}

/// The attempt, the part and the serials of the writes that leave for `to` now.
fn forwarded(gateway: &mut Gateway, to: ServerId) -> Option<(u64, u64, Vec<u64>)> {
    gateway.take_messages(to).into_iter().find_map(|message| match message {
        GatewayMessage::Forward { attempt, part, commands, .. } => {
            Some((attempt, part, serials(&commands)))
        }
        _ => None,
    })
}

fn forwarded_serials(gateway: &mut Gateway, to: ServerId) -> Vec<u64> {
    forwarded(gateway, to).map_or(Vec::new(), |(_, _, serials)| serials)
}

/// The question that leaves for the leader now.
fn question(gateway: &mut Gateway) -> QuestionId {
    let messages = gateway.take_messages(LEADER);
    let asked = messages.into_iter().find_map(|message| match message {
        GatewayMessage::ReadQuestion { question } => Some(question),
        _ => None,
    });
    asked.expect("a question leaves")
}

fn ours(serial: u64) -> RequestId {
    RequestId { server: US.0, incarnation: LIFE, serial }
}

fn answers(gateway: &mut Gateway) -> Vec<(u64, Answer)> {
    let answers = gateway.take_answers().into_iter();
    answers.map(|Answered { slot, answer, .. }| (slot.0, answer)).collect()
}

fn done(number: i64) -> Answer {
    Answer::Done(Outcome::Integer(number))
}

fn applied(gateway: &mut Gateway, serial: u64) {
    gateway.applied(ours(serial), Some(Outcome::Integer(serial as i64)));
}

// ---- Writes. ----

/// S73: an answer belongs to a request id, not to a place in the log.
#[test]
fn a_write_is_answered_by_its_own_entry_only() {
    let mut gateway = following();
    submit(&mut gateway, ALICE, 0, vec![increment()]);
    assert_eq!(forwarded_serials(&mut gateway, LEADER), [1]);
    for not_ours in [
        RequestId { server: LEADER.0, ..ours(1) },
        RequestId { incarnation: LIFE - 1, ..ours(1) },
        ours(2),
    ] {
        gateway.applied(not_ours, Some(Outcome::Integer(7)));
    }
    assert_eq!(answers(&mut gateway), []);
    applied(&mut gateway, 1);
    assert_eq!(answers(&mut gateway), [(0, done(1))]);
    assert_eq!((gateway.pending_bytes(), gateway.pending_requests()), (0, 0));
}

/// S71: an entry that was ignored as a duplicate has no outcome, so it answers nobody.
#[test]
fn an_ignored_entry_answers_nobody() {
    let mut gateway = following();
    submit(&mut gateway, ALICE, 0, vec![increment()]);
    gateway.applied(ours(1), None);
    assert_eq!(answers(&mut gateway), []);
}

/// A change of leader is a pause: the new leader gets all outstanding writes, oldest first and
/// before any new one.
#[test]
fn a_new_leader_gets_everything_outstanding_in_order() {
    let mut gateway = following();
    submit(&mut gateway, ALICE, 0, vec![increment(), increment()]);
    assert_eq!(forwarded_serials(&mut gateway, LEADER), [1, 2]);
    applied(&mut gateway, 1);
    gateway.observe_leader(None, Term(2));
    submit(&mut gateway, BOB, 0, vec![increment()]);
    assert!(!gateway.has_messages(LEADER), "it does not lead any more");
    gateway.observe_leader(Some(NEXT_LEADER), Term(2));
    assert_eq!(forwarded_serials(&mut gateway, NEXT_LEADER), [2, 3]);
    assert!(!gateway.has_messages(NEXT_LEADER));
}

/// A leader that leads again in a new term may have lost the writes it got in the old one.
#[test]
fn the_same_leader_in_a_new_term_gets_everything_again() {
    let mut gateway = following();
    submit(&mut gateway, ALICE, 0, vec![increment()]);
    let (first, _, _) = forwarded(&mut gateway, LEADER).expect("it is forwarded");
    gateway.observe_leader(Some(LEADER), Term(3));
    let (second, part, again) = forwarded(&mut gateway, LEADER).expect("again");
    assert!(second > first, "or the leader would take it for a late part of the first attempt");
    assert_eq!((part, again), (0, vec![1]));
}

/// A write may be lost if its connection broke, or if nothing was heard of it: it is sent again.
#[test]
fn what_may_be_lost_is_sent_again() {
    let mut gateway = following();
    submit(&mut gateway, ALICE, 0, vec![increment()]);
    assert_eq!(forwarded_serials(&mut gateway, LEADER), [1]);
    gateway.link_renewed(NEXT_LEADER);
    assert!(!gateway.has_messages(LEADER), "another link has nothing to do with it");
    gateway.link_renewed(LEADER);
    assert_eq!(forwarded_serials(&mut gateway, LEADER), [1]);
    ticks(&mut gateway, options().resend_ticks);
    assert_eq!(forwarded_serials(&mut gateway, LEADER), [1]);
}

/// A forward that is lost while its connection stands is sent again, though reads beside it are
/// answered: their answers say nothing about it. The same the other way round.
#[test]
fn what_was_lost_alone_is_sent_again() {
    let mut gateway = following();
    submit(&mut gateway, ALICE, 0, vec![increment()]);
    assert_eq!(forwarded_serials(&mut gateway, LEADER), [1]);
    for slot in 0..options().resend_ticks {
        submit(&mut gateway, BOB, slot, vec![count()]);
        let question = question(&mut gateway);
        gateway.handle_read_answer(question, Index(1));
        for read in gateway.take_queries(Index(1)) {
            gateway.answered(read.client, read.slot, Outcome::Integer(0));
        }
        gateway.tick();
    }
    assert_eq!(forwarded_serials(&mut gateway, LEADER), [1]);

    let mut gateway = following();
    submit(&mut gateway, BOB, 0, vec![count()]);
    let lost = question(&mut gateway);
    for serial in 1..=options().resend_ticks {
        submit(&mut gateway, ALICE, serial, vec![increment()]);
        assert_eq!(forwarded_serials(&mut gateway, LEADER), [serial]);
        applied(&mut gateway, serial);
        gateway.tick();
    }
    assert!(question(&mut gateway) > lost);
}

/// S77: a refused forward starts again a little later, from the oldest write on, whether or not the
/// refusing server leads. The refusal is never passed on to the client.
#[test]
fn a_refused_forward_starts_again_from_the_oldest() {
    let mut gateway = following();
    submit(&mut gateway, ALICE, 0, vec![increment()]);
    let (attempt, _, _) = forwarded(&mut gateway, LEADER).expect("it is forwarded");
    submit(&mut gateway, ALICE, 1, vec![increment()]);
    assert_eq!(forwarded(&mut gateway, LEADER), Some((attempt, 1, vec![2])));
    gateway.handle_forward_refused(LEADER, LIFE, attempt - 1);
    gateway.handle_forward_refused(NEXT_LEADER, LIFE, attempt);
    gateway.tick();
    assert!(!gateway.has_messages(LEADER), "refusals of something else mean nothing");
    gateway.handle_forward_refused(LEADER, LIFE, attempt);
    submit(&mut gateway, ALICE, 2, vec![increment()]);
    assert!(!gateway.has_messages(LEADER), "nothing new goes first");
    ticks(&mut gateway, options().backoff_ticks);
    assert_eq!(forwarded(&mut gateway, LEADER), Some((attempt + 1, 0, vec![1, 2, 3])));
    assert_eq!(answers(&mut gateway), []);
}

/// A leader takes the parts of an attempt in order, each once, and none behind a refused or lost
/// one. Otherwise one connection's writes would enter the log out of order.
#[test]
fn parts_of_a_forward_are_taken_in_order() {
    let mut leader = leaderless();
    leader.observe_leader(Some(US), Term(1));
    let mut accepts = |attempt, part| leader.accepts_forward(LEADER, LIFE, attempt, part);
    assert!(!accepts(1, 1), "part 0 was lost");
    assert!(accepts(1, 0));
    assert!(!accepts(1, 0), "doubled");
    assert!(accepts(1, 1));
    assert!(accepts(2, 0));
    assert!(!accepts(1, 2), "late");
    leader.refuse_forward(LEADER, LIFE, 2);
    assert!(!leader.accepts_forward(LEADER, LIFE, 2, 1), "behind a refused one");
    assert!(leader.accepts_forward(LEADER, LIFE + 1, 1, 0), "a new life counts afresh");
    assert!(!leader.accepts_forward(LEADER, LIFE, 3, 0), "leftovers of the old one");
}

/// Parts that an earlier leadership took may be lost: later parts of that attempt must not stay.
#[test]
fn a_new_leadership_takes_no_later_part() {
    let mut leader = leaderless();
    leader.observe_leader(Some(US), Term(1));
    assert!(leader.accepts_forward(LEADER, LIFE, 1, 0));
    leader.observe_leader(None, Term(2));
    leader.observe_leader(Some(US), Term(3));
    assert!(!leader.accepts_forward(LEADER, LIFE, 1, 1));
    assert!(leader.accepts_forward(LEADER, LIFE, 2, 0));
}

// ---- Deadlines and refusals. ----

/// S70: a write that has left this server may still be executed, at any time.
#[test]
fn what_was_handed_over_is_unknown_at_the_deadline() {
    let mut gateway = following();
    submit(&mut gateway, ALICE, 0, vec![increment()]);
    assert_eq!(forwarded_serials(&mut gateway, LEADER), [1]);
    gateway.observe_leader(None, Term(2));
    ticks(&mut gateway, options().deadline_ticks - 1);
    assert_eq!(answers(&mut gateway), []);
    gateway.tick();
    assert_eq!(answers(&mut gateway), [(0, Answer::Unknown)]);
    applied(&mut gateway, 1); // it is executed all the same: nobody is told twice
    assert_eq!(answers(&mut gateway), []);
    assert_eq!(gateway.pending_bytes(), 0);
}

/// S70: a proposal to our own core counts as handed over as well.
#[test]
fn what_was_proposed_is_unknown_at_the_deadline() {
    let mut gateway = leaderless();
    gateway.observe_leader(Some(US), Term(1));
    submit(&mut gateway, ALICE, 0, vec![increment(), increment()]);
    let (serial, _) = gateway.next_proposal().expect("we lead");
    gateway.proposed(serial);
    ticks(&mut gateway, options().deadline_ticks);
    let busy = Answer::Refused(Refusal::NotInTime);
    assert_eq!(answers(&mut gateway), [(0, Answer::Unknown), (1, busy)]);
    assert_eq!(gateway.next_proposal(), None, "what was refused is never proposed");
}

/// A follower that gets no committed entries, as when its disk hangs, could tell no client how a
/// request ended. After a whole deadline without any it refuses requests, until it gets some.
#[test]
fn a_server_that_gets_nothing_refuses_what_it_could_not_answer() {
    let mut gateway = following();
    gateway.observe_commit(Index(5), Index(5));
    ticks(&mut gateway, 1000);
    gateway.observe_commit(Index(5), Index(6));
    ticks(&mut gateway, options().deadline_ticks - 1);
    submit(&mut gateway, ALICE, 0, vec![increment()]);
    assert_eq!(answers(&mut gateway), [], "it may still come");
    ticks(&mut gateway, 1);
    gateway.observe_commit(Index(5), Index(7));
    submit(&mut gateway, ALICE, 1, vec![increment(), count(), Request::StaleRead(Query::Count)]);
    let behind = Answer::Refused(Refusal::Behind);
    assert_eq!(
        answers(&mut gateway),
        [(1, behind.clone()), (2, behind)],
        "any state will do for 3"
    );

    gateway.observe_commit(Index(6), Index(7));
    submit(&mut gateway, ALICE, 4, vec![increment()]);
    assert_eq!(answers(&mut gateway), [], "it gets entries again");
}

/// S70, S77: without a leader no write leaves, so the refusal is definite. Once a request has
/// waited a whole deadline, later ones are refused at once, until a leader is heard.
#[test]
fn without_a_leader_one_deadline_is_enough() {
    let mut gateway = leaderless();
    let no_leader = |last| Answer::Refused(Refusal::NoLeader { last });
    submit(&mut gateway, ALICE, 0, vec![increment(), count()]);
    ticks(&mut gateway, options().deadline_ticks);
    assert_eq!(answers(&mut gateway), [(0, no_leader(None)), (1, no_leader(None))]);
    submit(&mut gateway, ALICE, 2, vec![increment()]);
    assert_eq!(answers(&mut gateway), [(2, no_leader(None))]);

    gateway.observe_leader(Some(LEADER), Term(1));
    submit(&mut gateway, ALICE, 3, vec![increment()]);
    assert_eq!(forwarded_serials(&mut gateway, LEADER), [2], "1 was refused and never leaves");
    applied(&mut gateway, 2);
    assert_eq!(answers(&mut gateway), [(3, done(2))]);

    gateway.observe_leader(None, Term(2));
    submit(&mut gateway, ALICE, 4, vec![increment()]);
    assert_eq!(answers(&mut gateway), [], "the next loss of a leader is a new one");
    ticks(&mut gateway, options().deadline_ticks);
    assert_eq!(answers(&mut gateway), [(4, no_leader(Some(LEADER)))]);
}

/// A deadline that began under a leader does not prove that there was none for so long.
#[test]
fn a_deadline_with_a_leader_in_it_refuses_nobody_else() {
    let mut gateway = following();
    submit(&mut gateway, ALICE, 0, vec![count()]);
    gateway.tick();
    gateway.observe_leader(None, Term(2));
    ticks(&mut gateway, options().deadline_ticks - 1);
    assert_eq!(answers(&mut gateway).len(), 1);
    submit(&mut gateway, ALICE, 1, vec![count()]);
    assert_eq!(answers(&mut gateway), []);
}

/// Beyond the byte bound, requests are refused whole, and answers make room again.
#[test]
fn too_much_pending_is_refused_before_it_is_accepted() {
    let mut gateway = following();
    let limit_bytes = options().pending_bytes_max;
    let mut accepted = 0;
    loop {
        submit(&mut gateway, ALICE, accepted, vec![increment()]);
        if let Some((slot, answer)) = answers(&mut gateway).pop() {
            let too_much = Refusal::TooMuchPending { limit_bytes };
            assert_eq!((slot, answer), (accepted, Answer::Refused(too_much)));
            break;
        }
        accepted += 1;
        assert!(gateway.pending_bytes() <= limit_bytes);
    }
    assert_eq!(forwarded_serials(&mut gateway, LEADER), (1..=accepted).collect::<Vec<u64>>());
    applied(&mut gateway, 1);
    gateway.take_answers();
    submit(&mut gateway, ALICE, accepted + 1, vec![increment()]);
    assert_eq!(answers(&mut gateway), [], "there is room again");
}

/// Tens of thousands of requests may end together, in any order. No other client is heard
/// meanwhile, so this must not take the square of their number.
#[test]
fn many_requests_end_quickly() {
    const MANY: u64 = 40_000;
    let options = Options { pending_bytes_max: usize::MAX, ..options() };
    let mut gateway = Gateway::new(US, LIFE, options);
    gateway.observe_leader(Some(LEADER), Term(1));
    let since = clock_gettime(ClockId::ThreadCPUTime);
    for slot in 0..MANY / 100 {
        for client in (0..100).rev() {
            gateway.submit(ClientId(client), Slot(slot), increment());
        }
    }
    ticks(&mut gateway, 51);
    assert_eq!(gateway.take_answers().len() as u64, MANY, "their time is over");

    gateway.submit(ALICE, Slot(MANY), increment());
    for slot in MANY + 1..2 * MANY {
        gateway.submit(ALICE, Slot(slot), Request::StaleRead(Query::Count));
    }
    assert_eq!(gateway.take_queries(Index(1)), [], "they wait for the write");
    gateway.hang_up(ALICE);
    assert_eq!(gateway.pending_requests(), 1, "the write goes on");
    let took = clock_gettime(ClockId::ThreadCPUTime) - since;
    assert!(took.tv_sec < 1, "{took:?}");
}

/// A stopping server answers the requests that it has accepted, and refuses new ones.
#[test]
fn a_stopping_server_refuses_only_what_is_new() {
    let mut gateway = following();
    submit(&mut gateway, ALICE, 0, vec![increment()]);
    gateway.stop();
    submit(&mut gateway, ALICE, 1, vec![increment(), count()]);
    let stopping = Answer::Refused(Refusal::Stopping);
    assert_eq!(answers(&mut gateway), [(1, stopping.clone()), (2, stopping)]);
    assert_eq!(forwarded_serials(&mut gateway, LEADER), [1]);
    applied(&mut gateway, 1);
    assert_eq!(answers(&mut gateway), [(0, done(1))]);
}

/// A connection is remembered between requests, but not after its client has gone: a server that
/// has had a million clients knows none of them.
#[test]
fn a_client_that_was_answered_and_hangs_up_is_forgotten() {
    let mut gateway = following();
    let before = gateway.clone();
    gateway.submit(ALICE, Slot(0), Request::StaleRead(Query::Count));
    let [read] = &gateway.take_queries(Index(1))[..] else { panic!("one read") };
    gateway.answered(read.client, read.slot, Outcome::Integer(0));
    assert_eq!(gateway.take_answers().len(), 1);
    assert!(gateway.is_at_rest());
    assert_ne!(gateway, before);
    gateway.hang_up(ALICE);
    assert_eq!(gateway, before);
}

/// A client that is gone is told nothing. Its requests that were not started never are; those that
/// were go on, and no longer count when they end.
#[test]
fn a_client_that_hangs_up_leaves_nothing_behind() {
    let mut gateway = following();
    submit(&mut gateway, ALICE, 0, vec![increment()]);
    assert_eq!(forwarded_serials(&mut gateway, LEADER), [1]);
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

// ---- Reads. ----

/// S23: a read joins only a question that has not left yet. The answer to an earlier question may
/// be older than the read.
#[test]
fn a_read_waits_for_a_question_of_its_own() {
    let mut gateway = following();
    submit(&mut gateway, ALICE, 0, vec![count()]);
    let first = question(&mut gateway);
    submit(&mut gateway, BOB, 0, vec![count()]);
    gateway.handle_read_answer(first, Index(5));
    assert_eq!(gateway.take_queries(Index(4)), [], "not applied yet");
    let ready = gateway.take_queries(Index(5));
    assert_eq!(ready.iter().map(|read| read.client).collect::<Vec<_>>(), [ALICE]);
    let second = question(&mut gateway);
    assert!(second > first);
    gateway.handle_read_answer(second, Index(5));
    let ready = gateway.take_queries(Index(5));
    assert_eq!(ready.iter().map(|read| read.client).collect::<Vec<_>>(), [BOB]);
}

/// An answer means nothing if its question was asked again, or belongs to another life.
#[test]
fn an_answer_to_an_old_question_is_ignored() {
    let mut gateway = following();
    submit(&mut gateway, ALICE, 0, vec![count()]);
    let first = question(&mut gateway);
    gateway.link_renewed(LEADER);
    let second = question(&mut gateway);
    gateway.handle_read_answer(first, Index(1));
    let mut of_another_life = second;
    of_another_life.incarnation -= 1;
    gateway.handle_read_answer(of_another_life, Index(1));
    assert!(!gateway.has_queries(Index(9)));
    gateway.handle_read_answer(second, Index(1));
    assert!(gateway.has_queries(Index(9)));
}

/// The answer to a question may be lost. The answer to a later one is good for its reads, too: they
/// had arrived when that was asked. (An earlier question's answer is not good for later reads.)
#[test]
fn an_answer_is_good_for_earlier_questions() {
    let mut gateway = following();
    let questions: Vec<_> = (0..3)
        .map(|slot| {
            submit(&mut gateway, ALICE, slot, vec![count()]);
            question(&mut gateway)
        })
        .collect();
    gateway.handle_read_answer(questions[1], Index(5));
    let ready = gateway.take_queries(Index(5));
    assert_eq!(ready.iter().map(|read| read.slot.0).collect::<Vec<_>>(), [0, 1]);
    gateway.handle_read_answer(questions[2], Index(6));
    assert!(gateway.has_queries(Index(6)));
}

/// The failing schedule: the link is busy with long frames, and each answer takes longer than a
/// gateway waits before it asks again. Nothing is lost, so the first answer must be good enough.
#[test]
fn a_slow_answer_is_an_answer() {
    let mut gateway = following();
    submit(&mut gateway, ALICE, 0, vec![count()]);
    let first = question(&mut gateway);
    (0..options().resend_ticks).for_each(|_| gateway.tick());
    let second = question(&mut gateway);
    assert!(second > first);
    submit(&mut gateway, BOB, 0, vec![count()]);
    gateway.handle_read_answer(first, Index(5));
    let ready = gateway.take_queries(Index(5));
    assert_eq!(ready.iter().map(|read| read.client).collect::<Vec<_>>(), [ALICE]);
    gateway.handle_read_answer(second, Index(5));
    assert!(!gateway.has_queries(Index(5)), "it was asked before the other read came");
}

/// A follower's question counts from when it left the follower, which may be long ago: by now
/// another server may lead, and have acknowledged a write that the leader's own read must see.
#[test]
fn anothers_question_is_not_good_for_the_leaders_reads() {
    let mut leader = leaderless();
    leader.observe_leader(Some(US), Term(1));
    submit(&mut leader, ALICE, 0, vec![count()]);
    let own = leader.next_question().expect("we lead");
    let question = QuestionId { incarnation: 1, serial: 1 };
    let adopted = leader.adopt_question(NEXT_LEADER, question);
    leader.read_confirmed(adopted, Index(5));
    let answer = GatewayMessage::ReadAnswer { question, read_index: Index(5) };
    assert_eq!(leader.take_messages(NEXT_LEADER), [answer]);
    assert!(!leader.has_queries(Index(9)));
    leader.read_confirmed(own, Index(5));
    assert!(leader.has_queries(Index(9)));
}

/// S77: a server that does not lead refuses a question, and is asked again after a pause.
#[test]
fn a_refused_question_is_asked_again_after_a_pause() {
    let mut gateway = following();
    submit(&mut gateway, ALICE, 0, vec![count()]);
    let first = question(&mut gateway);
    gateway.handle_read_refused(first);
    assert!(!gateway.has_messages(LEADER));
    ticks(&mut gateway, options().backoff_ticks);
    assert!(question(&mut gateway) > first);
    assert_eq!(answers(&mut gateway), []);
}

/// A core that lost its leadership fails the question; the reads ask the next leader.
#[test]
fn a_failed_question_goes_to_the_next_leader() {
    let mut gateway = leaderless();
    gateway.observe_leader(Some(US), Term(1));
    submit(&mut gateway, ALICE, 0, vec![count()]);
    let number = gateway.next_question().expect("we lead");
    gateway.observe_leader(Some(LEADER), Term(2));
    let asked = question(&mut gateway);
    gateway.read_failed(number); // arrives late, with the applier's next take
    assert!(!gateway.has_messages(LEADER), "and does not take the read from its new question");
    gateway.handle_read_answer(asked, Index(1));
    assert!(gateway.has_queries(Index(1)));
}

/// Requests of one connection take effect in the order they were sent, whatever is confirmed when.
/// (The first write has left when the read arrives: its place in the log may be too early for it.)
#[test]
fn one_connection_is_answered_in_its_order() {
    let mut gateway = following();
    submit(&mut gateway, ALICE, 0, vec![increment()]);
    assert_eq!(forwarded_serials(&mut gateway, LEADER), [1]);
    submit(&mut gateway, ALICE, 1, vec![count(), increment()]);
    let question = question(&mut gateway);
    gateway.handle_read_answer(question, Index(0));
    assert_eq!(gateway.take_queries(Index(0)), [], "the read waits for the first write");
    applied(&mut gateway, 1);
    assert_eq!(gateway.take_queries(Index(1)).len(), 1);
    assert!(!gateway.has_messages(LEADER), "the read is not answered yet");
    gateway.answered(ALICE, Slot(1), Outcome::Integer(1));
    assert_eq!(forwarded_serials(&mut gateway, LEADER), [2]);
    assert_eq!(answers(&mut gateway), [(0, done(1)), (1, done(1))]);
}

/// A read that comes with the write before it asks no leader. It is executed right after that
/// write, and the next write need not wait for it.
#[test]
fn a_read_goes_behind_a_write_that_is_still_here() {
    let mut gateway = following();
    submit(&mut gateway, ALICE, 0, vec![increment(), count(), increment(), count()]);
    let messages = gateway.take_messages(LEADER);
    let [GatewayMessage::Forward { commands, .. }] = messages.as_slice() else {
        panic!("a forward alone, not {messages:?}")
    };
    assert_eq!(serials(commands), [1, 2]);
    let entry = |index: u64| types::Entry {
        id: types::EntryId::new(Term(1), Index(index)),
        stamp: Stamp(0),
        payload: types::Payload::Command(commands[index as usize - 1].clone()),
    };
    let slots = |reads: Vec<PendingRead>| reads.iter().map(|it| it.slot.0).collect::<Vec<_>>();
    assert_eq!(slots(gateway.take_reads_behind(&entry(1))), [1]);
    assert_eq!(slots(gateway.take_reads_behind(&entry(1))), [0; 0], "a second copy has none");
    assert_eq!(slots(gateway.take_reads_behind(&entry(2))), [3]);
}

/// A read behind a write that was never applied here has no known place: it is refused.
#[test]
fn a_read_behind_an_unknown_write_is_refused() {
    let mut gateway = following();
    submit(&mut gateway, ALICE, 0, vec![increment()]);
    ticks(&mut gateway, 1);
    submit(&mut gateway, ALICE, 1, vec![count()]);
    assert_eq!(forwarded_serials(&mut gateway, LEADER), [1]);
    ticks(&mut gateway, options().deadline_ticks - 1);
    let not_in_time = Answer::Refused(Refusal::NotInTime);
    assert_eq!(answers(&mut gateway), [(0, Answer::Unknown), (1, not_in_time)]);
}

/// A write that was given up may still reach a leader. It must not be executed behind a later one
/// of its connection, so the later one says that nobody waits for anything before it.
#[test]
fn what_was_given_up_stays_behind() {
    let mut gateway = following();
    submit(&mut gateway, ALICE, 0, vec![increment()]);
    ticks(&mut gateway, 1);
    submit(&mut gateway, ALICE, 1, vec![increment()]);
    assert_eq!(forwarded_serials(&mut gateway, LEADER), [1, 2]);
    ticks(&mut gateway, options().deadline_ticks - 1);
    assert_eq!(answers(&mut gateway), [(0, Answer::Unknown)]);
    gateway.observe_leader(Some(NEXT_LEADER), Term(2));
    let messages = gateway.take_messages(NEXT_LEADER);
    let [GatewayMessage::Forward { commands, .. }] = messages.as_slice() else {
        panic!("a forward, not {messages:?}")
    };
    let (request, floor, _) = encoding::decode(&commands[0].0).expect("it was tagged");
    assert_eq!((commands.len(), request.serial, floor), (1, 2, 2));
}

// ---- Reads that need no leader. ----

/// GET … STALE prefers an old answer to none: it needs no leader, even when requests that do are
/// refused at once. It still sees the writes of its own connection.
#[test]
fn a_stale_read_needs_no_leader() {
    let mut gateway = leaderless();
    submit(&mut gateway, BOB, 0, vec![count()]);
    ticks(&mut gateway, 50);
    assert_eq!(answers(&mut gateway).len(), 1, "without a leader, BOB's read has given up");
    submit(&mut gateway, ALICE, 0, vec![Request::StaleRead(Query::Count)]);
    assert!(gateway.has_queries(Index(0)));
    assert_eq!(gateway.take_queries(Index(0)).len(), 1);
    gateway.answered(ALICE, Slot(0), Outcome::Integer(0));
    assert_eq!(answers(&mut gateway), [(0, done(0))]);

    let mut gateway = following();
    submit(&mut gateway, ALICE, 0, vec![increment(), Request::StaleRead(Query::Count)]);
    assert_eq!(forwarded_serials(&mut gateway, LEADER), [1]);
    assert_eq!(gateway.take_queries(Index(9)), [], "the write before it is not applied");
    applied(&mut gateway, 1);
    assert_eq!(gateway.take_queries(Index(9)).len(), 1);
}

/// WAITINDEX is answered when its index is applied, or when its time is over, but in any case
/// before the gateway's own deadline, at which it would be refused.
#[test]
fn a_wait_ends_with_its_index_or_its_time() {
    let mut gateway = following();
    let wait = |index, ticks| Request::Wait { index: Index(index), ticks };
    submit(&mut gateway, ALICE, 0, vec![wait(7, 20), wait(7, 5), wait(8, 1000)]);
    let slots = |reads: Vec<raft_server::gateway::PendingRead>| -> Vec<u64> {
        reads.iter().map(|read| read.slot.0).collect()
    };
    assert!(!gateway.has_queries(Index(6)));
    ticks(&mut gateway, 4);
    assert!(slots(gateway.take_queries(Index(6))).is_empty());
    ticks(&mut gateway, 1);
    assert_eq!(slots(gateway.take_queries(Index(6))), [1], "its five ticks are over");
    assert_eq!(slots(gateway.take_queries(Index(7))), [0]);
    ticks(&mut gateway, 19);
    assert!(!gateway.has_queries(Index(7)));
    ticks(&mut gateway, 1);
    assert_eq!(slots(gateway.take_queries(Index(7))), [2], "half of the deadline is for others");
    assert_eq!(answers(&mut gateway), []);
}

/// A stale read behind a WAITINDEX sees the index that was waited for.
#[test]
fn what_stands_behind_a_wait_sees_what_it_waited_for() {
    let mut gateway = following();
    let wait = Request::Wait { index: Index(7), ticks: 20 };
    submit(&mut gateway, ALICE, 0, vec![wait, Request::StaleRead(Query::Count)]);
    assert_eq!(gateway.take_queries(Index(6)), []);
    assert_eq!(gateway.take_queries(Index(7)).len(), 1);
    gateway.answered(ALICE, Slot(0), Outcome::Integer(7));
    assert_eq!(gateway.take_queries(Index(7)).len(), 1);
}

/// Requests of a client that hangs up must not hold room that others need until some deadline.
#[test]
fn who_hangs_up_takes_its_questions_along() {
    let mut gateway = following();
    let waits = vec![Request::Wait { index: Index(99), ticks: 20 }, count(), increment()];
    submit(&mut gateway, ALICE, 0, waits);
    assert!(gateway.pending_bytes() > 0);
    gateway.hang_up(ALICE);
    assert_eq!((gateway.pending_bytes(), gateway.pending_requests()), (0, 0));
    assert!(!gateway.has_messages(LEADER), "nobody wants to know");
    assert!(!gateway.is_at_rest(), "the next tick forgets the rest");
    ticks(&mut gateway, 1);
    assert!(gateway.is_at_rest() && !gateway.has_queries(Index(99)));
    ticks(&mut gateway, 60);
    assert_eq!(answers(&mut gateway), []);
}

// ---- Servers. ----

fn server(id: ServerId, servers: u32) -> Server {
    server_with(id, servers, Recovered::default())
}

fn server_with(id: ServerId, servers: u32, recovered: Recovered) -> Server {
    let raft_options = raft::Options {
        heartbeat_ticks: 2,
        election_min_ticks: 10,
        election_max_ticks: 20,
        append_bytes_max: 1000,
        window_bytes_max: 1000,
        quick_commits: u32::MAX,
        backlog_bytes_max: 700,
        snapshots: SnapshotOptions::NEVER,
    };
    let membership = Membership::new((1..=servers).map(ServerId));
    Server::new(id, membership, raft_options, options(), recovered, LIFE, u64::from(id.0))
}

/// Syncs and applies everything that is ready.
fn work_off(server: &mut Server, machine: &mut StateMachine) {
    loop {
        let write = server.take_write(usize::MAX);
        let tasks = server.take_tasks(usize::MAX);
        if write.is_none() && tasks.is_empty() {
            return;
        }
        if let Some(write) = write {
            server.persisted(write.ticket);
        }
        let executed = server::execute(machine, tasks, server.log_time(), &mut Shelf::default());
        server.finished(executed.finished, executed.store, executed.hash);
    }
}

fn alone() -> (Server, StateMachine) {
    let (mut leader, mut machine) = (server(US, 1), StateMachine::default());
    while !leader.raft().is_leader() {
        leader.tick(0);
        work_off(&mut leader, &mut machine);
    }
    (leader, machine)
}

/// S63: stamps in the log decide which keys have expired. When a key is due and nothing is written,
/// the leader appends an entry for its stamp alone, and no more often than every 100 ms.
#[test]
fn a_leader_tells_the_time_when_a_key_is_due() {
    let (mut leader, mut machine) = alone();
    leader.begin_log_time(5_000_000); // too late: the log is not empty
    let start = leader.raft().log().last_index();
    leader.tick(1000);
    let next_deadline = Some(Stamp(1_150));
    leader.finished(Vec::new(), StoreFacts { next_deadline, ..StoreFacts::default() }, None);
    leader.tick(1140);
    assert_eq!(leader.raft().log().last_index(), start, "nothing is due");
    leader.tick(1150);
    assert_eq!(leader.raft().log().last_index(), start.next());
    assert_eq!(leader.raft().last_stamp(), Stamp(1150));
    let tasks = leader.take_tasks(usize::MAX);
    assert_eq!(tasks, [], "it is not durable yet");
    leader.tick(1240);
    assert_eq!(leader.raft().log().last_index(), start.next(), "the last one is 90 ms old");
    leader.tick(1250);
    assert_eq!(leader.raft().log().last_index(), Index(start.0 + 2));
    work_off(&mut leader, &mut machine);
    assert_eq!(machine.clock_ms(), 1250);
    leader.finished(Vec::new(), StoreFacts::default(), None);
    leader.tick(9000);
    assert_eq!(leader.raft().log().last_index(), Index(start.0 + 2), "nothing waits for a time");
    assert_eq!(leader.log_time(), Stamp(9000));
}

/// Log time is in the log only. If nothing is written for an hour, and then a server takes over
/// that was started meanwhile, it must not go on from an hour ago.
#[test]
fn a_quiet_leader_tells_the_time_each_minute() {
    let (mut leader, mut machine) = alone();
    let hour_ms = 3_600_000;
    for now_ms in (0..=hour_ms).step_by(10_000) {
        assert!(leader.ticks_until_due(10) >= 1);
        leader.tick(now_ms);
        work_off(&mut leader, &mut machine);
    }
    assert!(leader.raft().last_stamp() > Stamp(hour_ms - 60_000));
    let told = leader.raft().log().last_index().0;
    assert!((59..=62).contains(&told), "{told} entries");
}

/// EXAT names a time since the Unix epoch, so the log time of a new cluster begins with the time of
/// day.
#[test]
fn log_time_begins_with_the_time_of_day() {
    let mut leader = server(US, 1);
    leader.begin_log_time(5_000_000);
    let mut now_ms = 0;
    while !leader.raft().is_leader() {
        now_ms += 10;
        leader.tick(now_ms);
        work_off(&mut leader, &mut StateMachine::default());
    }
    assert_eq!(leader.raft().last_stamp(), Stamp(5_000_000 + now_ms));
}

/// A SET that waited in a socket while the process was paused is stamped with the time after the
/// pause, even if it is handled before the first tick: or it would expire at that tick.
#[test]
fn a_stamp_is_not_older_than_its_request() {
    let (mut leader, _) = alone();
    leader.tick(1000);
    leader.set_time(9000); // the process was paused
    leader.submit([(ALICE, Slot(0), increment())]);
    assert_eq!(leader.raft().last_stamp(), Stamp(9000));
}

/// The stamps of a new leader go on from those of the old one, whatever its own clock says.
#[test]
fn log_time_goes_on_from_the_last_stamp_in_the_log() {
    let entry = |index, stamp| types::Entry {
        id: types::EntryId::new(Term(1), Index(index)),
        stamp: Stamp(stamp),
        payload: types::Payload::Noop,
    };
    let hard_state = types::HardState { current_term: Term(1), voted_for: None };
    let recovered = Recovered {
        hard_state,
        snapshot: SnapshotId::NONE,
        snapshot_bytes: 0,
        entries: vec![entry(1, 70_000), entry(2, 90_000)],
    };
    let mut server = server_with(US, 1, recovered);
    server.begin_log_time(1); // there is a log: it knows better
    let mut now_ms = 0;
    while !server.raft().is_leader() {
        now_ms += 10;
        server.tick(now_ms);
        work_off(&mut server, &mut StateMachine::default());
    }
    assert_eq!(server.raft().last_stamp(), Stamp(90_000 + now_ms));
}

/// S71: a forward that arrives in two attempts stands in the log twice and counts once.
#[test]
fn a_write_that_is_forwarded_twice_counts_once() {
    let mut no_leader = server(LEADER, 3);
    let mut gateway = following();
    submit(&mut gateway, ALICE, 0, vec![increment()]);
    let first = gateway.take_messages(LEADER);
    gateway.link_renewed(LEADER);
    let second = gateway.take_messages(LEADER);
    assert_ne!(first, second);
    let entries = |messages: Vec<GatewayMessage>| {
        messages.into_iter().find_map(|message| match message {
            GatewayMessage::Forward { commands, .. } => Some(commands),
            _ => None,
        })
    };
    let mut machine = StateMachine::default();
    let mut outcomes = Vec::new();
    for (index, messages) in (1..).zip([first, second]) {
        let commands = entries(messages).expect("it is forwarded");
        outcomes.push(machine.apply(index, 0, &commands[0].0, &mut Vec::new()).outcome);
    }
    assert_eq!(outcomes, [Some(Outcome::Integer(1)), None]);

    // S77: a server that does not lead refuses a forward, and never passes it on.
    gateway.link_renewed(LEADER);
    let forward = gateway.take_messages(LEADER);
    no_leader.step(US, server::Messages { raft: Vec::new(), gateway: forward });
    let reply = no_leader.take_messages(US).gateway;
    assert!(matches!(reply.as_slice(), [GatewayMessage::ForwardRefused { .. }]), "{reply:?}");
    assert!(!no_leader.has_messages(NEXT_LEADER));
}

/// S57, S93: messages of other gateways are checked before the state machine or the log sees them.
#[test]
fn impossible_words_of_a_gateway_are_refused() {
    let mut gateway = following();
    submit(&mut gateway, ALICE, 0, vec![increment()]);
    let forward = gateway.take_messages(LEADER).remove(0);
    assert_eq!(forward.check_shape(US), Ok(()));
    let forged = forward.check_shape(NEXT_LEADER);
    assert!(matches!(forged, Err(MalformedForGateway::NotItsOwn { .. })), "{forged:?}");
    let GatewayMessage::Forward { incarnation, attempt, part, .. } = forward else {
        panic!("a forward, not {forward:?}")
    };
    let commands = vec![types::Command(b"garbage".to_vec().into())];
    let garbage = GatewayMessage::Forward { incarnation, attempt, part, commands };
    let garbage = garbage.check_shape(US);
    assert!(matches!(garbage, Err(MalformedForGateway::Command(_))), "{garbage:?}");
    let index = Index(types::NUMBER_MAX + 1);
    let too_far = GatewayMessage::StateHash { index, hash: 0 }.check_shape(US);
    assert_eq!(too_far, Err(MalformedForGateway::IndexTooLarge(index)));
}

/// A full log delays a write and refuses nobody before the deadline; the order is kept.
#[test]
fn a_full_log_delays_writes_and_keeps_their_order() {
    let (mut leader, mut machine) = alone();
    leader.submit((0..12).map(|at| (ALICE, Slot(at), increment())));
    let proposed = leader.raft().log().last_index().0 - 1;
    assert!(proposed < 12, "the log is full after {proposed} writes");
    work_off(&mut leader, &mut machine);
    let answered = leader.take_answers();
    let got: Vec<(u64, Answer)> =
        answered.into_iter().map(|answered| (answered.slot.0, answered.answer)).collect();
    let expected: Vec<(u64, Answer)> = (0..12).map(|at| (at, done(at as i64 + 1))).collect();
    assert_eq!(got, expected);
}

/// Requests of a few bytes can have answers of megabytes. They are answered in portions, or one
/// client's pipeline would take gigabytes at once, and many clients would wait for the last answer.
#[test]
fn large_answers_are_built_in_portions() {
    let (mut leader, mut machine) = alone();
    let key = Bytes::from(b"k".to_vec());
    let set = Command::SetMany {
        pairs: vec![(key.clone(), Bytes::from(vec![b'x'; 200]))],
        if_absent: false,
    };
    let set = types::Command(encoding::encode(&set.into()));
    leader.submit([(ALICE, Slot(0), Request::Write(set))]);
    work_off(&mut leader, &mut machine);
    let get = || Request::Read(Query::Get { key: key.clone() });
    let of = |client, slots: std::ops::Range<u64>| {
        slots.map(move |slot| (client, Slot(slot))).collect::<Vec<_>>()
    };
    let asked = [of(BOB, 0..6), of(ALICE, 1..4), of(BOB, 6..7)].concat();
    leader.submit(asked.into_iter().map(|(client, slot)| (client, slot, get())));
    let mut tasks = leader.take_tasks(usize::MAX).into();
    let shelf = &mut Shelf::default();
    let mut some = |outcomes_max, readers_max, outcome_bytes_max| {
        let reply_bytes_max = usize::MAX;
        let bounds = AnswerBounds { reply_bytes_max, outcomes_max, readers_max, outcome_bytes_max };
        let now = Stamp::default();
        server::execute_some(&mut machine, &mut tasks, now, bounds, shelf).finished
    };
    assert_eq!(some(usize::MAX, 9, 500).len(), 3);
    assert_eq!(some(1, 9, usize::MAX).len(), 1);
    assert_eq!(some(9, 2, usize::MAX).len(), 5, "all of the next two readers");
    assert_eq!(some(9, 9, usize::MAX).len(), 1);
    assert!(tasks.is_empty());
}

fn says(from: ServerId, level: Level, to: &mut Server) {
    let space = GatewayMessage::Space(Space { level, used_bytes: 9, limit_bytes: 10 });
    to.step(from, server::Messages { raft: Vec::new(), gateway: vec![space] });
}

/// A follower of three that has heard its leader, and is connected to both others.
fn follower_of_three() -> Server {
    let mut server = server(US, 3);
    server.connected(LEADER, ConnectionId(1));
    server.connected(NEXT_LEADER, ConnectionId(2));
    let heartbeat = raft::message::AppendEntries {
        term: Term(1),
        prev: types::EntryId::ZERO,
        leader_commit: Index::ZERO,
        round: raft::message::Round(0),
        entries: Vec::new(),
    };
    let raft = vec![raft::message::Message::AppendEntries(heartbeat)];
    server.step(LEADER, server::Messages { raft, gateway: Vec::new() });
    server
}

fn delete() -> Request {
    let command = Command::Delete { keys: vec![Bytes::from(b"n".to_vec())] };
    Request::Write(types::Command(encoding::encode(&command.into())))
}

/// Submits requests. Returns the slots refused for want of room, and the server that has none.
fn refused(server: &mut Server, first: u64, requests: Vec<Request>) -> Vec<(u64, ServerId)> {
    server.submit((first..).zip(requests).map(|(at, request)| (ALICE, Slot(at), request)));
    let answers = server.take_answers().into_iter();
    let refused = answers.filter_map(|it| match it.answer {
        Answer::Refused(Refusal::NoSpace { server, .. }) => Some((it.slot.0, server)),
        _ => None,
    });
    refused.collect()
}

/// S35: once a leader has said that it is full, no write leaves that it could not append. Writes
/// that need no room still do, until there is none at all.
#[test]
fn what_a_full_leader_has_no_room_for_is_refused_before_it_leaves() {
    let mut server = follower_of_three();
    says(LEADER, Level::Low, &mut server);
    let requests = || vec![increment(), delete(), count()];
    assert_eq!(refused(&mut server, 0, requests()), [(0, LEADER)]);
    let forwarded = server.take_messages(LEADER).gateway;
    let writes = |messages: &[GatewayMessage]| {
        let of = |message: &GatewayMessage| match message {
            GatewayMessage::Forward { commands, .. } => commands.len(),
            _ => 0,
        };
        messages.iter().map(of).sum::<usize>()
    };
    assert_eq!(writes(&forwarded), 1, "the deletion leaves, and nothing else");
    says(LEADER, Level::None, &mut server);
    assert_eq!(refused(&mut server, 3, requests()), [(3, LEADER), (4, LEADER)]);
    says(LEADER, Level::Ample, &mut server);
    assert_eq!(refused(&mut server, 6, requests()), []);
}

/// Memory: when the store is as large as it may be, deletions and reads go on.
#[test]
fn a_full_store_refuses_what_would_make_it_larger() {
    let mut gateway = following();
    let mut refused = |store_bytes, first| {
        gateway.set_store_bytes(store_bytes);
        submit(&mut gateway, ALICE, first, vec![increment(), delete(), count()]);
        let answers = gateway.take_answers();
        answers.into_iter().map(|it| (it.slot.0, it.answer)).collect::<Vec<_>>()
    };
    let full = Refusal::StoreFull { used_bytes: 1000, limit_bytes: options().store_bytes_max };
    assert_eq!(refused(999, 0), []);
    assert_eq!(refused(1000, 3), [(3, Answer::Refused(full))]);
    assert_eq!(refused(999, 6), []);
}

/// One follower may be full. A majority may not: no write could be committed.
#[test]
fn writes_are_refused_when_no_majority_has_room() {
    let mut server = follower_of_three();
    says(NEXT_LEADER, Level::None, &mut server);
    assert_eq!(refused(&mut server, 0, vec![increment()]), []);
    server.set_space(Space { level: Level::Low, used_bytes: 1, limit_bytes: 2 });
    assert_eq!(refused(&mut server, 1, vec![increment(), delete()]), [(1, US)]);
    let told = server.take_messages(NEXT_LEADER).gateway;
    assert!(matches!(told[..], [GatewayMessage::Space(Space { level: Level::Low, .. })]));
}

/// A server that is down acknowledges nothing, so it is no help that its disk had room. The failing
/// schedule: of three servers one is down and one is full. The third takes writes that only the
/// full one can help to commit, until no deletion fits there any more.
#[test]
fn who_is_down_has_no_room() {
    let mut server = follower_of_three();
    says(LEADER, Level::Low, &mut server);
    server.disconnected(NEXT_LEADER, ConnectionId(2));
    assert_eq!(refused(&mut server, 0, vec![increment(), delete()]), [(0, LEADER)]);
}

/// The failing schedule: a full leader does not reach one of the others, but the third does. If the
/// leader waited until it saw a majority with room itself, it would keep the lead, and refuse
/// writes that the two others could take.
#[test]
fn a_full_leader_hands_over_to_who_is_there() {
    let mut leader = leader_of_three();
    leader.set_space(Space { level: Level::Low, used_bytes: 1, limit_bytes: 2 });
    let agreed = AppendEntriesReply {
        term: leader.raft().current_term(),
        round: raft::message::Round(0),
        match_index: leader.raft().log().last_index(),
        mismatch: None,
    };
    let agreed = vec![Message::AppendEntriesReply(agreed)];
    leader.step(LEADER, server::Messages { raft: agreed, gateway: Vec::new() });
    leader.disconnected(LEADER, ConnectionId(1));
    leader.disconnected(NEXT_LEADER, ConnectionId(2));
    leader.tick(10);
    assert!(!leader.raft().is_handing_over(), "nobody is there");
    leader.connected(LEADER, ConnectionId(3));
    leader.tick(20);
    assert!(leader.raft().is_handing_over(), "the successor may reach whom we do not");
}

/// The failing schedule: all disks are full, and the leader goes on telling the time until the last
/// bytes are used up. The next leader's no-op waits behind that entry, and all reads for the no-op.
#[test]
fn a_leader_of_full_servers_does_not_tell_the_time() {
    let mut leader = leader_of_three();
    let start = leader.raft().log().last_index();
    for full in [LEADER, NEXT_LEADER] {
        says(full, Level::None, &mut leader);
    }
    leader.tick(70_000);
    assert_eq!(leader.raft().log().last_index(), start);
    says(NEXT_LEADER, Level::Ample, &mut leader);
    leader.disconnected(NEXT_LEADER, ConnectionId(2));
    leader.tick(70_010);
    assert_eq!(leader.raft().log().last_index(), start, "one is full, and one is down");
    says(LEADER, Level::Low, &mut leader);
    leader.tick(70_020);
    assert_eq!(leader.raft().log().last_index(), start.next(), "a majority has room for it");
}

/// The first of three servers, with the vote of the second.
fn leader_of_three() -> Server {
    let mut leader = follower_of_three();
    while !leader.raft().is_leader() {
        leader.tick(0);
        if let Some(write) = leader.take_write(usize::MAX) {
            leader.persisted(write.ticket);
        }
        let term = leader.raft().current_term();
        for message in leader.take_messages(LEADER).raft {
            let granted = match message {
                Message::PreVote(request) => Message::PreVoteReply(PreVoteReply {
                    term: request.term,
                    granted: true,
                    leader_heard: false,
                }),
                _ => Message::RequestVoteReply(RequestVoteReply { term, granted: true }),
            };
            leader.step(LEADER, server::Messages { raft: vec![granted], gateway: Vec::new() });
        }
    }
    leader
}

/// The message "there is room again" may be lost. So a full server repeats itself, and counts as
/// having room once it is not heard any more.
#[test]
fn a_full_server_that_is_not_heard_any_more_is_believed_to_have_room() {
    let mut server = follower_of_three();
    says(LEADER, Level::None, &mut server);
    (0..30).for_each(|now| server.tick(10 * now));
    let leader = server.raft().leader();
    assert_eq!(leader, None, "the leader is silent");
    (0..20).for_each(|now| server.tick(300 + 10 * now));
    assert_eq!(server.gateway().space_of(LEADER).level, Level::Ample);
    server.set_space(Space { level: Level::Low, used_bytes: 1, limit_bytes: 2 });
    let mut told = 0;
    for now in 0..50 {
        server.tick(500 + 10 * now);
        let messages = server.take_messages(LEADER).gateway;
        told += messages.iter().filter(|it| matches!(it, GatewayMessage::Space(_))).count();
    }
    assert!((4..=6).contains(&told), "told {told} times in 50 ticks");
}

/// S35: a leader appends nothing that its disk may have no room for, and a write never exceeds the
/// room that was reported. Waiting requests are appended when there is room.
#[test]
fn a_leader_appends_and_writes_only_what_there_is_room_for() {
    let (mut leader, mut machine) = alone();
    let last = leader.raft().log().last_index();
    leader.set_room(0);
    leader.submit([0, 1].map(|at| (ALICE, Slot(at), increment())));
    assert_eq!(leader.raft().log().last_index(), last, "nothing is appended without room");
    let wanted = leader.raft().wanted_bytes();
    assert!(wanted > 0, "it says how much it wants");
    leader.set_room(wanted);
    assert_eq!(leader.raft().log().last_index(), last.next(), "there is room for one");
    let write = leader.take_write(usize::MAX).expect("it is to be written");
    assert_eq!(write.entries.len(), 1);
    leader.set_room(0);
    leader.persisted(write.ticket);
    assert_eq!(leader.raft().log().last_index(), last.next(), "and not for two");
    leader.set_room(2 * wanted);
    work_off(&mut leader, &mut machine);
    assert_eq!(leader.take_answers().len(), 2);
}

/// A full follower takes new entries into memory, but acknowledges none that its disk has no room
/// for. It still writes terms and votes.
#[test]
fn a_full_follower_acknowledges_nothing_and_still_votes() {
    let mut server = follower_of_three();
    let write = server.take_write(usize::MAX).expect("the term is new");
    server.persisted(write.ticket);
    server.set_room(0);
    let id = |term, index| types::EntryId::new(Term(term), Index(index));
    let Request::Write(command) = increment() else { panic!("it writes") };
    let payload = types::Payload::Command(command);
    let entry = types::Entry { id: id(1, 1), stamp: Stamp(1), payload };
    let append = raft::message::AppendEntries {
        term: Term(1),
        prev: types::EntryId::ZERO,
        leader_commit: Index::ZERO,
        round: raft::message::Round(0),
        entries: vec![entry],
    };
    let raft = vec![raft::message::Message::AppendEntries(append)];
    server.step(LEADER, server::Messages { raft, gateway: Vec::new() });
    assert_eq!(server.take_write(usize::MAX), None);
    assert!(server.raft().waits_for_room());
    assert_eq!(server.raft().durable().index(), Index::ZERO);
    while server.raft().current_term() == Term(1) {
        server.tick(0);
        for peer in [LEADER, NEXT_LEADER] {
            server.take_messages(peer);
            let granted =
                raft::message::PreVoteReply { term: Term(2), granted: true, leader_heard: false };
            let raft = vec![raft::message::Message::PreVoteReply(granted)];
            server.step(peer, server::Messages { raft, gateway: Vec::new() });
        }
    }
    let write = server.take_write(usize::MAX).expect("a term and a vote");
    assert!(write.hard_state.is_some() && write.entries.is_empty());
}

/// Disks were full for a night, and nothing could be written, not even the time. A follower that
/// then forgets its last entry, for want of room, still counts from that entry's stamp.
#[test]
fn log_time_goes_on_when_the_last_entry_is_forgotten() {
    const NIGHT_MS: u64 = 8 * 3600 * 1000;
    let mut server = follower_of_three();
    let mut append = |index: u64, stamp| {
        let prev = types::EntryId::new(Term(index - 1), Index(index - 1));
        let id = types::EntryId::new(Term(1), Index(index));
        let append = raft::message::AppendEntries {
            term: Term(1),
            prev,
            leader_commit: Index::ZERO,
            round: raft::message::Round(0),
            entries: vec![types::Entry { id, stamp, payload: types::Payload::Noop }],
        };
        let raft = vec![raft::message::Message::AppendEntries(append)];
        server.step(LEADER, server::Messages { raft, gateway: Vec::new() });
        while let Some(write) = server.take_write(usize::MAX) {
            server.set_room(0);
            server.persisted(write.ticket);
        }
    };
    append(1, Stamp(1000));
    append(2, Stamp(5_000_000));
    assert_eq!(server.log_time(), Stamp(5_000_000));
    for tick in 0..20 {
        server.tick(NIGHT_MS + tick * 10);
    }
    assert_eq!(server.raft().log().last_index(), Index(1), "it has forgotten the second entry");
    assert!(server.log_time() >= Stamp(5_000_000 + NIGHT_MS), "{:?}", server.log_time());
}

// ---- One lost message. ----

/// Three servers. At each of them one client only writes and one only reads, one request after the
/// other: so no client's answers hide that another one waits.
struct Cluster {
    servers: Vec<(Server, StateMachine)>,
    ticks: u64,
    /// How many frames have left, and which one is lost.
    sent: usize,
    lost: usize,
    /// The tick at which each waiting client has asked.
    asked: BTreeMap<(usize, ClientId), u64>,
    /// The longest that a client has waited, in ticks.
    longest: u64,
}

impl Cluster {
    /// With a leader that all servers know. From now on frame number `lost` is lost, on a
    /// connection that stands.
    fn losing(lost: usize) -> Cluster {
        let servers = (1..=3).map(|id| (server(ServerId(id), 3), StateMachine::default()));
        let mut cluster = Cluster {
            servers: servers.collect(),
            ticks: 0,
            sent: 0,
            lost: usize::MAX,
            asked: BTreeMap::new(),
            longest: 0,
        };
        let is_led = |(server, _): &(Server, StateMachine)| {
            server.raft().leader().is_some() && server.raft().status().committed_in_term
        };
        while !cluster.servers.iter().all(is_led) {
            cluster.tick();
        }
        (cluster.sent, cluster.lost) = (0, lost);
        cluster
    }

    fn tick(&mut self) {
        self.ticks += 1;
        for (server, _) in &mut self.servers {
            server.tick(10 * self.ticks);
        }
        while self.work() {}
    }

    /// All servers do the work that is ready. Returns whether a server has sent something.
    fn work(&mut self) -> bool {
        let mut is_busy = false;
        for at in 0..self.servers.len() {
            let (server, machine) = &mut self.servers[at];
            work_off(server, machine);
            for Answered { client, answer, .. } in server.take_answers() {
                assert!(matches!(answer, Answer::Done(_)), "{answer:?}");
                let asked = self.asked.remove(&(at, client)).expect("it has asked");
                self.longest = self.longest.max(self.ticks - asked);
            }
            let from = server.raft().id();
            for to in 0..self.servers.len() {
                let (server, _) = &mut self.servers[at];
                let peer = ServerId(to as u32 + 1);
                if peer == from || !server.has_messages(peer) {
                    continue;
                }
                let mut frame = server.take_messages(peer);
                for message in &mut frame.raft {
                    if let Message::InstallSnapshot(part) = message {
                        part.data = types::Bytes(vec![0_u8; part.length_bytes as usize].into());
                    }
                }
                is_busy = true;
                self.sent += 1;
                if self.sent != self.lost {
                    self.servers[to].0.step(from, frame);
                }
            }
        }
        is_busy
    }

    /// Idle clients ask: first those that write and then, in other frames, those that read.
    fn ask(&mut self) {
        for (client, request) in [(ALICE, increment as fn() -> Request), (BOB, count)] {
            for (at, (server, _)) in self.servers.iter_mut().enumerate() {
                if let btree_map::Entry::Vacant(free) = self.asked.entry((at, client)) {
                    free.insert(self.ticks);
                    server.submit([(client, Slot(self.ticks), request())]);
                }
            }
            while self.work() {}
        }
    }
}

/// Whichever frame is lost, the clients that wait for it wait until it is sent again, and not until
/// their deadline.
#[test]
fn one_lost_message_costs_a_short_pause() {
    let serve = |lost| {
        let mut cluster = Cluster::losing(lost);
        for tick in 0..12 + 3 * options().resend_ticks {
            if tick < 12 + 2 * options().resend_ticks {
                cluster.ask();
            }
            cluster.tick();
        }
        assert!(cluster.asked.is_empty(), "frame {lost}: {:?} wait", cluster.asked);
        (cluster.longest, cluster.sent)
    };
    let (longest, _) = serve(usize::MAX);
    assert!(longest <= 1, "nothing is lost, and somebody waits for {longest} ticks");
    let mut longest = BTreeMap::new();
    for lost in 1..=200 {
        let (ticks, sent) = serve(lost);
        assert!(sent > lost, "it was lost");
        assert!(ticks <= options().resend_ticks + 1, "frame {lost}: somebody waits {ticks} ticks");
        *longest.entry(ticks).or_insert(0) += 1;
    }
    println!("ticks that the unluckiest client waits, and how often: {longest:?}");
}

// ---- Reads behind writes, and servers that are back, or full. ----

fn get_n() -> Query {
    Query::Get { key: Bytes::from(b"n".to_vec()) }
}

/// `INCR n`, `GET n STALE`, `GET n` on one connection, and another client increments. The stale
/// read waits until the write is answered; the last read must not go ahead of it.
#[test]
fn a_later_read_shows_no_older_state_than_an_earlier_one() {
    let (mut leader, mut machine) = alone();
    leader.submit([
        (ALICE, Slot(0), increment()),
        (ALICE, Slot(1), Request::StaleRead(get_n())),
        (ALICE, Slot(2), Request::Read(get_n())),
        (BOB, Slot(0), increment()),
    ]);
    work_off(&mut leader, &mut machine);
    let mut got = leader.take_answers();
    got.sort_by_key(|it| (it.client, it.slot));
    assert_eq!(got[1].answer, got[2].answer, "the later GET shows what was before the earlier");
}

/// The same with WAITINDEX.
#[test]
fn a_read_after_a_wait_shows_what_was_waited_for() {
    let (mut leader, mut machine) = alone();
    let at = leader.raft().log().last_index().0;
    leader.submit([
        (ALICE, Slot(0), increment()),
        (ALICE, Slot(1), Request::Wait { index: Index(at + 2), ticks: 20 }),
        (ALICE, Slot(2), Request::Read(Query::AppliedIndex)),
        (BOB, Slot(0), increment()),
    ]);
    work_off(&mut leader, &mut machine);
    let mut got = leader.take_answers();
    got.sort_by_key(|it| (it.client, it.slot));
    assert_eq!(got[1].answer, got[2].answer);
}

/// A snapshot holds two writes, and second copies of them follow it. A read that was to go between
/// the two has no place any more.
#[test]
fn a_read_does_not_go_behind_a_second_copy() {
    let mut server = follower_of_three();
    while let Some(write) = server.take_write(usize::MAX) {
        server.persisted(write.ticket);
    }
    server.submit([
        (ALICE, Slot(0), increment()),
        (ALICE, Slot(1), Request::Read(get_n())),
        (ALICE, Slot(2), increment()),
    ]);
    let forward = server.take_messages(LEADER).gateway;
    let commands = forward.into_iter().find_map(|it| match it {
        GatewayMessage::Forward { commands, .. } => Some(commands),
        _ => None,
    });
    let commands = commands.expect("a forward");
    assert_eq!(serials(&commands), [1, 2]);
    let entry = |term, index, payload| types::Entry {
        id: types::EntryId::new(Term(term), Index(index)),
        stamp: Stamp(5),
        payload,
    };
    let command = |at: usize| types::Payload::Command(commands[at].clone());
    // LEADER and NEXT_LEADER have committed both at 1 and 2, and we have got neither.
    let mut theirs = StateMachine::default();
    let tasks = vec![
        server::Task::Apply(entry(1, 1, command(0))),
        server::Task::Apply(entry(1, 2, command(1))),
    ];
    server::execute(&mut theirs, tasks, Stamp(5), &mut Shelf::default());
    let last = types::EntryId::new(Term(1), Index(2));
    let snapshot = SnapshotId { last, stamp: Stamp(5) };
    // NEXT_LEADER leads, is handed both again, appends them again; its snapshot comes first.
    let append = |prev, entries, commit| {
        let append = raft::message::AppendEntries {
            term: Term(2),
            prev,
            leader_commit: Index(commit),
            round: raft::message::Round(0),
            entries,
        };
        server::Messages { raft: vec![Message::AppendEntries(append)], gateway: Vec::new() }
    };
    server.step(NEXT_LEADER, append(types::EntryId::ZERO, Vec::new(), 0));
    assert!(server.has_messages(NEXT_LEADER), "it is handed both again");
    server.take_messages(NEXT_LEADER);
    let mut shelf = Shelf::default();
    shelf.restored.push((snapshot, theirs));
    let members = server.raft().membership().clone();
    assert!(server.snapshot_installed(raft::SnapshotTransferId(0), snapshot, members, 100));
    let copies =
        vec![entry(2, 3, types::Payload::Noop), entry(2, 4, command(0)), entry(2, 5, command(1))];
    server.step(NEXT_LEADER, append(last, copies, 5));
    let mut machine = StateMachine::default();
    let tasks = server.take_tasks(usize::MAX);
    let executed = server::execute(&mut machine, tasks, server.log_time(), &mut shelf);
    server.finished(executed.finished, executed.store, executed.hash);
    let got = server.take_answers();
    let read = got.iter().find(|it| it.slot == Slot(1)).expect("it is answered");
    assert!(matches!(read.answer, Answer::Refused(_)), "it shows the write behind it: {read:?}");
}

/// As `what_was_given_up_stays_behind`, but an older write of BOB is still waited for.
#[test]
fn what_was_given_up_stays_behind_while_another_waits() {
    let mut gateway = following();
    submit(&mut gateway, ALICE, 0, vec![count(), increment()]);
    let question = question(&mut gateway);
    ticks(&mut gateway, 1);
    submit(&mut gateway, BOB, 0, vec![increment()]);
    submit(&mut gateway, ALICE, 2, vec![increment()]);
    gateway.handle_read_answer(question, Index(0));
    assert_eq!(gateway.take_queries(Index(0)).len(), 1);
    gateway.answered(ALICE, Slot(0), Outcome::Integer(0));
    let taken = |gateway: &mut Gateway, to| {
        let messages = gateway.take_messages(to);
        let found = messages.into_iter().find_map(|it| match it {
            GatewayMessage::Forward { commands, .. } => Some(commands),
            _ => None,
        });
        found.expect("a forward")
    };
    let late = taken(&mut gateway, LEADER);
    assert_eq!(serials(&late), [1, 2, 3]);
    ticks(&mut gateway, options().deadline_ticks - 1);
    assert_eq!(answers(&mut gateway), [(0, done(0)), (1, Answer::Unknown)]);
    gateway.observe_leader(Some(NEXT_LEADER), Term(2));
    let again = taken(&mut gateway, NEXT_LEADER);
    // NEXT_LEADER's copies are applied; then LEADER leads again and gets the late forward.
    let mut machine = StateMachine::default();
    let mut index = 0;
    let mut apply = |command: &types::Command| {
        index += 1;
        machine.apply(index, 1, &command.0, &mut Vec::new()).outcome
    };
    assert!(again.iter().all(|command| apply(command).is_some()));
    let outcomes: Vec<_> = late.iter().map(&mut apply).collect();
    assert_eq!(outcomes, [None, None, None], "ALICE's first write is executed after her second");
}

/// Reads behind a write that waits are forgotten with their client, and count no more.
#[test]
fn who_hangs_up_leaves_no_reads_behind() {
    let mut gateway = leaderless();
    for client in 0..1000 {
        let key = Bytes::from(vec![b'x'; 1000]);
        let client = ClientId(client);
        submit(&mut gateway, client, 0, vec![increment(), Request::Read(Query::Get { key })]);
        gateway.hang_up(client);
        if gateway.pending_bytes() > 900 {
            break;
        }
    }
    let kept = format!("{gateway:?}").matches("Get").count();
    assert_eq!(kept, 0);
}

/// A server reaches the others, but no server reaches it; or it is refused, and connects again and
/// again. The leader must not tell it the time for ever.
#[test]
fn a_quiet_cluster_stays_quiet() {
    for is_refused in [false, true] {
        let mut cluster = Cluster::losing(usize::MAX);
        let leader = cluster.servers.iter().position(|(it, _)| it.raft().is_leader()).expect("it");
        let alone = (leader + 1) % 3;
        let alone_id = ServerId(alone as u32 + 1);
        let mut lengths = Vec::new();
        for _ in 0..5 {
            for _ in 0..1000 {
                cluster.ticks += 1;
                for (server, _) in &mut cluster.servers {
                    server.tick(10 * cluster.ticks);
                }
                if is_refused && cluster.ticks.is_multiple_of(50) {
                    cluster.servers[leader].0.connected(alone_id, ConnectionId(cluster.ticks));
                }
                let is_lost = |from, to| to == alone || (is_refused && from == alone);
                while exchange(&mut cluster, &is_lost) {}
            }
            lengths.push(cluster.servers[leader].0.raft().log().last_index().0);
        }
        assert!(lengths[4] - lengths[1] <= 3, "{is_refused}: {lengths:?}");
    }
}

/// Every server does its work and sends its messages. Returns whether there were any.
fn exchange(cluster: &mut Cluster, is_lost: &impl Fn(usize, usize) -> bool) -> bool {
    let mut is_busy = false;
    for at in 0..3 {
        let (server, machine) = &mut cluster.servers[at];
        work_off(server, machine);
        let from = server.raft().id();
        for to in (0..3).filter(|to| *to != at) {
            let (server, _) = &mut cluster.servers[at];
            let peer = ServerId(to as u32 + 1);
            if server.has_messages(peer) {
                let frame = server.take_messages(peer);
                is_busy = true;
                if !is_lost(at, to) {
                    cluster.servers[to].0.step(from, frame);
                }
            }
        }
    }
    is_busy
}

/// A full follower may have in memory what a snapshot holds, and not want it. The leader must then
/// offer it a newer one.
#[test]
fn a_full_follower_is_offered_what_it_lacks() {
    for renewed in [false, true] {
        let mut cluster = Cluster::losing(usize::MAX);
        let leader = cluster.servers.iter().position(|(it, _)| it.raft().is_leader()).expect("it");
        let full = (leader + 1) % 3;
        let full_id = ServerId(full as u32 + 1);
        cluster.servers[full].0.set_room(0);
        for peer in (0..3).filter(|peer| *peer != leader) {
            let peer = ServerId(peer as u32 + 1);
            cluster.servers[leader].0.connected(peer, ConnectionId(1));
        }
        let mut slots = 1000..;
        let mut write =
            |cluster: &mut Cluster, count| increments(cluster, leader, &mut slots, count);
        let snapshot = |cluster: &mut Cluster| {
            let (server, machine) = &mut cluster.servers[leader];
            server.request_snapshot();
            let mut shelf = Shelf::default();
            let tasks = server.take_tasks(usize::MAX);
            let executed = server::execute(machine, tasks, server.log_time(), &mut shelf);
            server.finished(executed.finished, executed.store, executed.hash);
            let (id, _) = shelf.frozen.take().expect("it was asked for");
            server.snapshot_saved(id, 10);
        };
        write(&mut cluster, 5);
        snapshot(&mut cluster);
        if renewed {
            cluster.servers[leader].0.link_renewed(full_id);
        }
        says(full_id, Level::None, &mut cluster.servers[leader].0);
        for _ in 0..5 {
            write(&mut cluster, 3);
            snapshot(&mut cluster);
            says(full_id, Level::None, &mut cluster.servers[leader].0);
        }
        let status = cluster.servers[leader].0.raft().status();
        let peer = status.peers.iter().find(|it| it.id == full_id).expect("it is there");
        let commit = cluster.servers[full].0.raft().commit_index();
        assert!(peer.snapshot.is_some(), "it is sent none: {peer:?}");
        assert!(peer.next_index > commit.next(), "it is offered what it has: {peer:?}");
    }
}

/// Sends `count` writes, one after the other, as one client of this server.
fn increments(cluster: &mut Cluster, at: usize, slots: &mut RangeFrom<u64>, count: usize) {
    for slot in slots.take(count) {
        cluster.asked.insert((at, ClientId(77)), cluster.ticks);
        cluster.servers[at].0.submit([(ClientId(77), Slot(slot), increment())]);
        while cluster.work() {}
        cluster.tick();
    }
}

/// A follower may have room for a deletion, but not for the entries before it in the log. Then it
/// stands still.
#[test]
fn a_follower_with_little_room_is_sent_what_is_less() {
    for level in [Level::None, Level::Low, Level::Ample] {
        let mut cluster = Cluster::losing(usize::MAX);
        let leader = cluster.servers.iter().position(|(it, _)| it.raft().is_leader()).expect("it");
        let full = (leader + 1) % 3;
        cluster.servers[full].0.set_room(0);
        increments(&mut cluster, leader, &mut (1000..), 50);
        let server = &mut cluster.servers[leader].0;
        says(ServerId(full as u32 + 1), level, server);
        let is_certain =
            server.take_tasks(usize::MAX).iter().any(|it| matches!(it, Task::Freeze(_)));
        assert_eq!(is_certain, level == Level::None, "{level:?}");
        says(ServerId(full as u32 + 1), level, server);
        let takes_one =
            server.take_tasks(usize::MAX).iter().any(|it| matches!(it, Task::Freeze(_)));
        assert_eq!(takes_one, level == Level::Low, "{level:?}");
    }
}
