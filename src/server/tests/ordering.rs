//! The order of reads and writes within one connection.

use crate::kv::StateMachine;
use crate::kv::bytes::Bytes;
use crate::kv::reply::{ReadResult, Reply};
use crate::kv::request::Query;
use crate::raft::message::Message;
use crate::raft::types::{self, Index, SnapshotId, Term, Timestamp};
use crate::raft::{self};
use crate::server::LocalHandoff;
use crate::server::gateway::message::MessageBatch;
use crate::server::gateway::message::PeerMessage;
use crate::server::gateway::{Answer, PendingRead, Refusal, Request, Slot};

use super::support::*;

fn get_n() -> Query {
    Query::Get { key: Bytes::from(b"n".to_vec()) }
}

/// The first write has been sent when the read arrives, so the read cannot piggyback on it.
#[test]
fn a_connections_requests_take_effect_in_order() {
    let mut gateway = follower();
    submit(&mut gateway, ALICE, 0, vec![increment()]);
    assert_eq!(forwarded_sequences(&mut gateway, LEADER), [1]);
    submit(&mut gateway, ALICE, 1, vec![count(), increment()]);
    let request = read_request(&mut gateway);
    gateway.handle_read_index_reply(request, Index(0));
    assert_eq!(gateway.take_ready_reads(Index(0)), [], "the read waits for the first write");
    applied(&mut gateway, 1);
    assert_eq!(gateway.take_ready_reads(Index(1)).len(), 1);
    assert!(!gateway.has_messages(LEADER), "the read is not answered yet");
    gateway.read_executed(ALICE, Slot(1), ReadResult::Reply(Reply::Integer(1)));
    assert_eq!(forwarded_sequences(&mut gateway, LEADER), [2]);
    assert_eq!(answers(&mut gateway), [(0, done(1)), (1, done(1))]);
}

/// It needs no ReadIndex request, and the next write does not wait for it.
#[test]
fn a_read_piggybacks_on_an_unsent_write() {
    let mut gateway = follower();
    submit(&mut gateway, ALICE, 0, vec![increment(), count(), increment(), count()]);
    let messages = gateway.take_outgoing(LEADER);
    let [PeerMessage::Forward { commands, .. }] = messages.as_slice() else {
        panic!("a forward alone, not {messages:?}")
    };
    assert_eq!(sequences(commands), [1, 2]);
    let entry = |index: u64| types::Entry {
        id: types::EntryId::new(Term(1), Index(index)),
        timestamp: Timestamp(0),
        payload: types::Payload::Command(commands[index as usize - 1].clone()),
    };
    let slots = |reads: Vec<PendingRead>| reads.iter().map(|it| it.slot.0).collect::<Vec<_>>();
    assert_eq!(slots(gateway.take_reads_after(&entry(1))), [1]);
    assert_eq!(slots(gateway.take_reads_after(&entry(1))), [0; 0], "a duplicate entry has none");
    assert_eq!(slots(gateway.take_reads_after(&entry(2))), [3]);
}

/// The write was never applied here, so the read has no position in the log.
#[test]
fn a_read_that_piggybacks_on_an_unknown_write_is_refused() {
    let mut gateway = follower();
    submit(&mut gateway, ALICE, 0, vec![increment()]);
    ticks(&mut gateway, 1);
    submit(&mut gateway, ALICE, 1, vec![count()]);
    assert_eq!(forwarded_sequences(&mut gateway, LEADER), [1]);
    ticks(&mut gateway, options().deadline_ticks - 1);
    let not_in_time = Answer::Refused(Refusal::NotInTime);
    assert_eq!(answers(&mut gateway), [(0, Answer::Unknown), (1, not_in_time)]);
}

#[test]
fn a_stale_read_after_a_wait_sees_the_awaited_index() {
    let mut gateway = follower();
    let wait = Request::wait(Index(7), 20);
    submit(&mut gateway, ALICE, 0, vec![wait, stale_read(Query::Count)]);
    assert_eq!(gateway.take_ready_reads(Index(6)), []);
    assert_eq!(gateway.take_ready_reads(Index(7)).len(), 1);
    gateway.read_executed(ALICE, Slot(0), ReadResult::Reply(Reply::Integer(7)));
    assert_eq!(gateway.take_ready_reads(Index(7)).len(), 1);
}

/// One client sends `INCR n`, `GET n STALE` and `GET n` while another increments. The stale read
/// waits for the write's answer, and the last read must not overtake it.
#[test]
fn a_later_read_never_sees_an_older_state() {
    let (mut leader, mut machine) = single_leader();
    leader.submit_requests([
        (ALICE, Slot(0), increment()),
        (ALICE, Slot(1), stale_read(get_n())),
        (ALICE, Slot(2), read(get_n())),
        (BOB, Slot(0), increment()),
    ]);
    drain(&mut leader, &mut machine);
    let mut got = leader.drain_answers();
    got.sort_by_key(|it| (it.client, it.slot));
    assert_eq!(got[1].answer, got[2].answer, "the later GET saw an older state");
}

#[test]
fn a_read_after_a_wait_sees_the_awaited_index() {
    let (mut leader, mut machine) = single_leader();
    let at = leader.raft().log().last_index().0;
    leader.submit_requests([
        (ALICE, Slot(0), increment()),
        (ALICE, Slot(1), Request::wait(Index(at + 2), 20)),
        (ALICE, Slot(2), read(Query::AppliedIndex)),
        (BOB, Slot(0), increment()),
    ]);
    drain(&mut leader, &mut machine);
    let mut got = leader.drain_answers();
    got.sort_by_key(|it| (it.client, it.slot));
    assert_eq!(got[1].answer, got[2].answer);
}

/// A snapshot covers two writes, and their duplicates follow it in the log. The state between the
/// two writes, which the read must see, never exists on this server.
#[test]
fn a_read_does_not_piggyback_on_a_duplicate_entry() {
    let mut server = follower_of_three();
    while let Some(write) = server.take_write(usize::MAX) {
        server.persisted(write.ticket);
    }
    server.submit_requests([
        (ALICE, Slot(0), increment()),
        (ALICE, Slot(1), read(get_n())),
        (ALICE, Slot(2), increment()),
    ]);
    let forward = server.take_outgoing(LEADER).gateway;
    let commands = forward.into_iter().find_map(|message| match message {
        PeerMessage::Forward { commands, .. } => Some(commands),
        _ => None,
    });
    let commands = commands.expect("a forward");
    assert_eq!(sequences(&commands), [1, 2]);
    let entry = |term, index, payload| types::Entry {
        id: types::EntryId::new(Term(term), Index(index)),
        timestamp: Timestamp(5),
        payload,
    };
    let command = |at: usize| types::Payload::Command(commands[at].clone());
    // LEADER and NEXT_LEADER have committed both at 1 and 2, and we have received neither.
    let mut theirs = StateMachine::default();
    for (index, command) in (1..).zip(&commands) {
        theirs.apply_encoded(index, 5, &command.0, &mut Vec::new());
    }
    let last = types::EntryId::new(Term(1), Index(2));
    let snapshot = SnapshotId { last, timestamp: Timestamp(5) };
    // NEXT_LEADER takes over and appends both writes again. Its snapshot arrives first.
    let append = |prev, entries, commit| {
        let append = raft::message::AppendEntries {
            term: Term(2),
            prev,
            leader_commit: Index(commit),
            heartbeat_seq: raft::message::HeartbeatSeq(0),
            entries,
        };
        MessageBatch { raft: vec![Message::AppendEntries(append)], gateway: Vec::new() }
    };
    server.receive(NEXT_LEADER, append(types::EntryId::ZERO, Vec::new(), 0));
    assert!(server.has_messages(NEXT_LEADER), "both writes are resent");
    server.take_outgoing(NEXT_LEADER);
    let mut handoff = LocalHandoff::default();
    handoff.restored.push((snapshot, theirs));
    let members = server.raft().membership().clone();
    assert!(server.snapshot_installed(raft::SnapshotTransferId(0), snapshot, members, 100));
    let copies =
        vec![entry(2, 3, types::Payload::Noop), entry(2, 4, command(0)), entry(2, 5, command(1))];
    server.receive(NEXT_LEADER, append(last, copies, 5));
    execute(&mut server, &mut StateMachine::default(), &mut handoff);
    let got = server.drain_answers();
    let read = got.iter().find(|it| it.slot == Slot(1)).expect("it is answered");
    assert_eq!(read.answer, Answer::Unknown, "it has no result, and the later write was sent");
}
