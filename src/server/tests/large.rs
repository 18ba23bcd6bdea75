//! Requests above 4 MiB: their deadlines, retries and admission, and their turn at the leader.

use crate::kv::StateMachine;
use crate::kv::bytes::Bytes;
use crate::kv::request::encoding;
use crate::kv::request::{Command, Query, RequestId};
use crate::raft::message::{AppendEntriesReply, HeartbeatSeq, Message};
use crate::raft::types::{Index, ServerId, Term};
use crate::server::Server;
use crate::server::gateway::message::MessageBatch;
use crate::server::gateway::message::PeerMessage;
use crate::server::gateway::{Answer, ClientId, Gateway, Options, Request, Slot};

use super::support::*;

/// The deadline of a request of 6 MiB is longer by a second.
const EXTENSION_TICKS: u64 = 100;

fn large() -> Request {
    let keys = vec![Bytes::from(vec![b'k'; 6 << 20])];
    write(Command::Delete { keys })
}

fn follower_with(options: Options) -> Gateway {
    let mut gateway = Gateway::new(US, INCARNATION, options);
    gateway.observe_leader(Some(LEADER), Term(1));
    gateway
}

#[test]
fn a_large_write_and_those_behind_it_get_more_time_and_are_not_resent_early() {
    let mut gateway = follower();
    submit(&mut gateway, ALICE, 0, vec![large(), increment()]);
    assert_eq!([(); 2].map(|()| forwarded_sequences(&mut gateway, LEADER)), [[1], [2]]);
    ticks(&mut gateway, options().resend_ticks + EXTENSION_TICKS / 2 - 1);
    assert_eq!(forwarded(&mut gateway, LEADER), None);
    ticks(&mut gateway, 1);
    assert_eq!(forwarded_sequences(&mut gateway, LEADER), [1]);

    ticks(&mut gateway, 10);
    applied(&mut gateway, 1);
    ticks(&mut gateway, options().deadline_ticks + EXTENSION_TICKS - 71);
    assert_eq!(answers(&mut gateway), [(0, done(1))]);
    ticks(&mut gateway, 1);
    assert_eq!(answers(&mut gateway), [(1, Answer::Unknown)]);
}

#[test]
fn large_requests_take_turns_while_small_ones_pass() {
    let mut gateway = follower_with(Options { store_bytes_max: u64::MAX, ..options() });
    gateway.submit_request(ALICE, Slot(0), large());
    gateway.submit_request(BOB, Slot(0), large());
    gateway.submit_request(BOB, Slot(1), stale_read(Query::Count));
    gateway.submit_request(ClientId(3), Slot(0), increment());
    let mut sent = || forwarded_sequences(&mut gateway, LEADER);
    assert_eq!([sent(), sent(), sent()], [vec![1], vec![2], vec![]]);
    assert!(gateway.pending_bytes() <= options().pending_bytes_max);
    assert!(
        gateway.take_ready_reads(Index::ZERO).is_empty(),
        "it stays behind its connection's write"
    );
    applied(&mut gateway, 1);
    assert_eq!(forwarded_sequences(&mut gateway, LEADER), [3]);
}

/// Has the follower `LEADER` forward its write number `part + 1`.
fn forward(leader: &mut Server, part: u64, request: Request) {
    forward_from(leader, 1, part, request);
}

fn forward_from(leader: &mut Server, incarnation: u64, part: u64, request: Request) {
    let mut command = command_of(request);
    let id = RequestId { server: LEADER.0, incarnation, sequence: part + 1 };
    encoding::tag(&mut command.0, id, 1);
    let commands = vec![command];
    let gateway = vec![PeerMessage::Forward { incarnation, attempt: 1, part, commands }];
    leader.receive(LEADER, MessageBatch { raft: Vec::new(), gateway });
}

/// Commits and applies the log as it is now, and returns the sizes of the entries that follow.
fn commit(leader: &mut Server, machine: &mut StateMachine) -> Vec<usize> {
    let last_index = leader.raft().log().last_index();
    drain(leader, machine);
    acknowledge(leader, LEADER);
    drain(leader, machine);
    let log = leader.raft().log();
    log.slice(last_index.next(), usize::MAX).iter().map(|it| it.payload.len() >> 20).collect()
}

fn acknowledge(leader: &mut Server, follower: ServerId) {
    let term = leader.raft().current_term();
    let match_index = leader.raft().log().last_index();
    let reply =
        AppendEntriesReply { term, heartbeat_seq: HeartbeatSeq(0), match_index, mismatch: None };
    let raft = vec![Message::AppendEntriesReply(reply)];
    leader.receive(follower, MessageBatch { raft, gateway: Vec::new() });
}

#[test]
fn a_leader_gets_more_time_to_write_a_large_entry_but_not_forever() {
    let mut leader = leader_of_three();
    let mut machine = StateMachine::default();
    commit(&mut leader, &mut machine);
    leader.submit_requests([(ALICE, Slot(0), large())]);
    let ticks = (1..200).take_while(|tick| {
        [LEADER, NEXT_LEADER].into_iter().for_each(|it| acknowledge(&mut leader, it));
        leader.tick(10 * tick);
        leader.raft().is_leader()
    });
    // Two election timeouts, and an eighth of the extension.
    assert!((40 + EXTENSION_TICKS / 8..60).contains(&(ticks.count() as u64)));
}

#[test]
fn a_long_write_does_not_time_out_while_it_is_applied() {
    let (mut leader, _) = single_leader();
    leader.submit_requests([(ALICE, Slot(0), large())]);
    let write = leader.take_write(usize::MAX).expect("the entry");
    leader.persisted(write.ticket);
    assert_eq!(leader.take_apply_tasks(usize::MAX).len(), 1);
    (0..2 * (options().deadline_ticks + EXTENSION_TICKS)).for_each(|_| leader.tick(0));
    assert_eq!(leader.drain_answers(), []);
}

#[test]
fn a_large_write_waits_at_the_leader_and_small_ones_do_not_keep_it_out() {
    let mut leader = leader_of_three();
    let mut machine = StateMachine::default();
    commit(&mut leader, &mut machine);
    leader.submit_requests([(ALICE, Slot(0), increment())]);
    forward(&mut leader, 0, large());
    leader.submit_requests([(ALICE, Slot(1), increment())]);
    forward(&mut leader, 1, increment());
    assert_eq!(commit(&mut leader, &mut machine), [6]);
    assert_eq!(commit(&mut leader, &mut machine), [0, 0]);

    leader.submit_requests([(BOB, Slot(0), large())]);
    forward(&mut leader, 2, increment());
    assert_eq!(commit(&mut leader, &mut machine), [6]);
    assert_eq!(commit(&mut leader, &mut machine), [0]);
    let sent = leader.take_outgoing(LEADER).gateway;
    assert!(!sent.iter().any(|it| matches!(it, PeerMessage::ForwardRefused { .. })));
}

/// The write's sequence number would make the new incarnation's first write look like a duplicate.
#[test]
fn a_waiting_write_is_dropped_once_its_sender_has_restarted() {
    let mut leader = leader_of_three();
    let mut machine = StateMachine::default();
    commit(&mut leader, &mut machine);
    leader.submit_requests([(ALICE, Slot(0), increment())]);
    forward_from(&mut leader, 1, 0, large());
    forward_from(&mut leader, 2, 1, increment()); // out of order, and so not accepted
    assert_eq!(commit(&mut leader, &mut machine), [0; 0]);

    let last_index = leader.raft().log().last_index();
    forward_from(&mut leader, 2, 0, increment());
    assert_eq!(leader.raft().log().last_index(), last_index.next());
}
