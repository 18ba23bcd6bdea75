//! Running out of disk space or memory.

use std::assert_matches;

use crate::kv::bytes::Bytes;
use crate::kv::request::Command;
use crate::raft::message::{AppendEntriesReply, Message};
use crate::raft::types::{self, Index, ServerId, Term, Timestamp};
use crate::raft::{self, ConnectionId};
use crate::server::apply::Task;
use crate::server::gateway::message::MessageBatch;
use crate::server::gateway::message::PeerMessage;
use crate::server::gateway::{Answer, Level, Refusal, Request, Slot, Space};
use crate::server::{LocalHandoff, Server};

use super::cluster::{Cluster, Host, Setup};
use super::support::*;

fn delete() -> Request {
    write(Command::Delete { keys: vec![Bytes::from(b"n".to_vec())] })
}

/// Submits requests. Returns each slot that is refused for lack of space, with the full server.
fn refused(server: &mut Server, first: u64, requests: Vec<Request>) -> Vec<(u64, ServerId)> {
    server.submit_requests((first..).zip(requests).map(|(at, request)| (ALICE, Slot(at), request)));
    let answers = server.drain_answers().into_iter();
    let refused = answers.filter_map(|answered| match answered.answer {
        Answer::Refused(Refusal::NoSpace { server, .. }) => Some((answered.slot.0, server)),
        _ => None,
    });
    refused.collect()
}

/// S35: deletions are still accepted until the leader has no space at all.
#[test]
fn writes_for_a_full_leader_are_refused_before_they_are_sent() {
    let mut server = follower_of_three();
    report_space(LEADER, Level::Low, &mut server);
    let requests = || vec![increment(), delete(), count()];
    assert_eq!(refused(&mut server, 0, requests()), [(0, LEADER)]);
    let forwarded = server.take_outgoing(LEADER).gateway;
    let writes = |messages: &[PeerMessage]| {
        let of = |message: &PeerMessage| match message {
            PeerMessage::Forward { commands, .. } => commands.len(),
            _ => 0,
        };
        messages.iter().map(of).sum::<usize>()
    };
    assert_eq!(writes(&forwarded), 1, "only the deletion is forwarded");
    report_space(LEADER, Level::None, &mut server);
    assert_eq!(refused(&mut server, 3, requests()), [(3, LEADER), (4, LEADER)]);
    report_space(LEADER, Level::Ample, &mut server);
    assert_eq!(refused(&mut server, 6, requests()), []);
}

#[test]
fn a_full_store_refuses_only_writes_that_could_grow_it() {
    let mut gateway = follower();
    let mut refused = |store_bytes, first| {
        gateway.set_store_bytes(store_bytes);
        submit(&mut gateway, ALICE, first, vec![increment(), delete(), count()]);
        let answers = gateway.drain_answers();
        answers.into_iter().map(|it| (it.slot.0, it.answer)).collect::<Vec<_>>()
    };
    let full = Refusal::StoreFull {
        database: None,
        used_bytes: 1000,
        limit_bytes: options().store_bytes_max,
    };
    assert_eq!(refused(999, 0), []);
    assert_eq!(refused(1000, 3), [(3, Answer::Refused(full))]);
    assert_eq!(refused(999, 6), []);
}

/// One full follower does no harm, but with a full majority no write could commit.
#[test]
fn writes_are_refused_when_no_majority_has_space() {
    let mut server = follower_of_three();
    report_space(NEXT_LEADER, Level::None, &mut server);
    assert_eq!(refused(&mut server, 0, vec![increment()]), []);
    server.set_space(Space { level: Level::Low, used_bytes: 1, limit_bytes: 2 });
    assert_eq!(refused(&mut server, 1, vec![increment(), delete()]), [(1, US)]);
    let count = server.take_outgoing(NEXT_LEADER).gateway;
    assert_matches!(count[..], [PeerMessage::Space(Space { level: Level::Low, .. })]);
}

/// Of three servers one is down and one is low on space. New writes could commit only with the
/// second, and would use up the space that it keeps for deletions.
#[test]
fn a_disconnected_server_counts_as_full() {
    let mut server = follower_of_three();
    report_space(LEADER, Level::Low, &mut server);
    server.disconnected(NEXT_LEADER, ConnectionId(2));
    assert_eq!(refused(&mut server, 0, vec![increment(), delete()]), [(0, LEADER)]);
}

/// The successor may reach a server that the leader cannot. If the leader waited until it was
/// connected to a majority with space, it would keep refusing writes that the others could commit.
#[test]
fn a_full_leader_transfers_to_a_connected_server() {
    let mut leader = leader_of_three();
    leader.set_space(Space { level: Level::Low, used_bytes: 1, limit_bytes: 2 });
    let agreed = AppendEntriesReply {
        term: leader.raft().current_term(),
        heartbeat_seq: raft::message::HeartbeatSeq(0),
        match_index: leader.raft().log().last_index(),
        mismatch: None,
    };
    let agreed = vec![Message::AppendEntriesReply(agreed)];
    leader.receive(LEADER, MessageBatch { raft: agreed, gateway: Vec::new() });
    leader.disconnected(LEADER, ConnectionId(1));
    leader.disconnected(NEXT_LEADER, ConnectionId(2));
    leader.tick(10);
    assert!(!leader.raft().is_transferring_leadership(), "no peer is connected");
    leader.connected(LEADER, ConnectionId(3));
    leader.tick(20);
    assert!(leader.raft().is_transferring_leadership(), "the successor may reach the third server");
}

/// The message that a server has space again can be lost.
#[test]
fn a_space_report_is_repeated_and_expires() {
    let mut server = follower_of_three();
    report_space(LEADER, Level::None, &mut server);
    (0..30).for_each(|now| server.tick(10 * now));
    let leader = server.raft().leader();
    assert_eq!(leader, None, "the leader is silent");
    (0..20).for_each(|now| server.tick(300 + 10 * now));
    assert_eq!(server.gateway().space_of(LEADER).level, Level::Ample);
    server.set_space(Space { level: Level::Low, used_bytes: 1, limit_bytes: 2 });
    let mut count = 0;
    for now in 0..50 {
        server.tick(500 + 10 * now);
        let messages = server.take_outgoing(LEADER).gateway;
        count += messages.iter().filter(|it| matches!(it, PeerMessage::Space(_))).count();
    }
    assert!((4..=6).contains(&count), "reported {count} times in 50 ticks");
}

/// S35: requests that do not fit wait, and are appended when space is available.
#[test]
fn a_leader_appends_and_writes_only_what_fits() {
    let (mut leader, mut machine) = single_leader();
    let last = leader.raft().log().last_index();
    leader.set_free_space(0);
    leader.submit_requests([0, 1].map(|at| (ALICE, Slot(at), increment())));
    assert_eq!(leader.raft().log().last_index(), last, "nothing is appended without space");
    let wanted = leader.raft().wanted_bytes();
    assert!(wanted > 0, "it reports how much space it needs");
    leader.set_free_space(wanted);
    assert_eq!(leader.raft().log().last_index(), last.next(), "one entry fits");
    let write = leader.take_write(usize::MAX).expect("the entry is due to be written");
    assert_eq!(write.entries.len(), 1);
    leader.set_free_space(0);
    leader.persisted(write.ticket);
    assert_eq!(leader.raft().log().last_index(), last.next(), "the second does not fit");
    leader.set_free_space(2 * wanted);
    drain(&mut leader, &mut machine);
    assert_eq!(leader.drain_answers().len(), 2);
}

/// It holds new entries in memory without acknowledging them, and still persists terms and votes.
#[test]
fn a_full_follower_acknowledges_nothing_and_still_votes() {
    let mut server = follower_of_three();
    let write = server.take_write(usize::MAX).expect("the term is new");
    server.persisted(write.ticket);
    server.set_free_space(0);
    let id = |term, index| types::EntryId::new(Term(term), Index(index));
    let payload = types::Payload::Command(command_of(increment()));
    let entry = types::Entry { id: id(1, 1), timestamp: Timestamp(1), payload };
    let append = raft::message::AppendEntries {
        term: Term(1),
        prev: types::EntryId::ZERO,
        leader_commit: Index::ZERO,
        heartbeat_seq: raft::message::HeartbeatSeq(0),
        entries: vec![entry],
    };
    let raft = vec![raft::message::Message::AppendEntries(append)];
    server.receive(LEADER, MessageBatch { raft, gateway: Vec::new() });
    assert_eq!(server.take_write(usize::MAX), None);
    assert!(server.raft().is_blocked_on_space());
    assert_eq!(server.raft().durable().index(), Index::ZERO);
    while server.raft().current_term() == Term(1) {
        server.tick(0);
        for peer in [LEADER, NEXT_LEADER] {
            server.take_outgoing(peer);
            let granted =
                raft::message::PreVoteReply { term: Term(2), granted: true, leader_heard: false };
            let raft = vec![raft::message::Message::PreVoteReply(granted)];
            server.receive(peer, MessageBatch { raft, gateway: Vec::new() });
        }
    }
    let write = server.take_write(usize::MAX).expect("a term and a vote");
    assert!(write.hard_state.is_some() && write.entries.is_empty());
}

/// Sends writes to the leader, one in each tick.
fn increments(cluster: &mut Cluster, count: usize) {
    for _ in 0..count {
        let slot = Slot(cluster.next_number());
        cluster.leader().submit_requests([(ALICE, slot, increment())]);
        cluster.run(1);
        let answers = cluster.leader().drain_answers();
        assert_matches!(&answers[..], [it] if it.answer.is_done());
    }
}

/// It ignores a snapshot of entries that it already has in memory, so the leader must offer a newer
/// one.
#[test]
fn a_full_follower_is_offered_a_snapshot_beyond_its_commit_index() {
    for renewed in [false, true] {
        let mut cluster = Cluster::new(Setup::default());
        let full = 2;
        let full_id = ServerId(full);
        cluster.server(full).set_free_space(0);
        let snapshot = |cluster: &mut Cluster| {
            let Host { server, machine, .. } = cluster.host(1);
            server.request_snapshot();
            let mut handoff = LocalHandoff::default();
            execute(server, machine, &mut handoff);
            let (id, _) = handoff.frozen.take().expect("a snapshot was requested");
            server.snapshot_saved(id, 10);
        };
        increments(&mut cluster, 5);
        snapshot(&mut cluster);
        if renewed {
            cluster.leader().link_renewed(full_id);
        }
        report_space(full_id, Level::None, cluster.leader());
        for _ in 0..5 {
            increments(&mut cluster, 3);
            snapshot(&mut cluster);
            report_space(full_id, Level::None, cluster.leader());
        }
        let status = cluster.leader().raft().status();
        let peer = status.peers.iter().find(|it| it.id == full_id).expect("the follower is a peer");
        let commit = cluster.server(full).raft().commit_index();
        assert!(peer.snapshot.is_some(), "no snapshot is sent: {peer:?}");
        assert!(peer.next_index > commit.next(), "the snapshot is too old: {peer:?}");
    }
}

/// A follower can have space for a deletion but not for the entries before it in the log.
#[test]
fn a_stalled_follower_with_little_space_triggers_a_snapshot() {
    for level in [Level::None, Level::Low, Level::Ample] {
        let mut cluster = Cluster::new(Setup::default());
        let full = 2;
        cluster.server(full).set_free_space(0);
        increments(&mut cluster, 50);
        let server = cluster.leader();
        report_space(ServerId(full), level, server);
        let at_first_report =
            server.take_apply_tasks(usize::MAX).iter().any(|it| matches!(it, Task::Freeze(_)));
        assert_eq!(at_first_report, level == Level::None, "{level:?}");
        report_space(ServerId(full), level, server);
        let at_second_report =
            server.take_apply_tasks(usize::MAX).iter().any(|it| matches!(it, Task::Freeze(_)));
        assert_eq!(at_second_report, level == Level::Low, "{level:?}");
    }
}
