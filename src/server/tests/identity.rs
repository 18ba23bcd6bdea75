//! Reused server ids, and removal notices.

use crate::kv::StateMachine;
use crate::kv::cluster::{ClusterVersion, Control};
use crate::kv::request::encoding;
use crate::raft::message::{AppendEntries, HeartbeatSeq, Message};
use crate::raft::quorum::Membership;
use crate::raft::types::{Command, Entry, EntryId, Index, Payload, ServerId, Term, Timestamp};
use crate::server::Server;
use crate::server::gateway::message::MessageBatch;
use crate::server::gateway::{Answer, Slot};

use super::cluster::{Cluster, Setup};
use super::support::*;

fn id(term: u64, index: u64) -> EntryId {
    EntryId::new(Term(term), Index(index))
}

fn entry(id: EntryId, payload: Payload) -> Entry {
    Entry { id, timestamp: Timestamp(1), payload }
}

/// An INCR with the request ID of our write number `sequence`.
fn like_ours(sequence: u64) -> Payload {
    let mut command = command_of(increment());
    encoding::tag(&mut command.0, ours(sequence), sequence);
    Payload::Command(command)
}

fn append(to: &mut Server, term: u64, prev: EntryId, commit: u64, entries: Vec<Entry>) {
    let term = Term(term);
    let leader_commit = Index(commit);
    let heartbeat_seq = HeartbeatSeq(0);
    let request = AppendEntries { term, prev, leader_commit, heartbeat_seq, entries };
    to.receive(
        LEADER,
        MessageBatch { raft: vec![Message::AppendEntries(request)], gateway: Vec::new() },
    );
}

/// The old entry is either known to be committed, or from an earlier term.
#[test]
fn an_entry_of_an_earlier_server_with_our_id_answers_no_request() {
    for (old_term, known_commit) in [(2, 1), (1, 0)] {
        let mut server = new_server(US, 3);
        let mut machine = StateMachine::default();
        server.submit_requests([(ALICE, Slot(0), increment()), (ALICE, Slot(1), count())]);
        server.submit_requests([(BOB, Slot(0), increment())]);
        append(&mut server, 2, id(old_term, 1), known_commit, Vec::new());
        assert!(!server.take_outgoing(LEADER).gateway.is_empty(), "the writes are forwarded");
        append(&mut server, 2, EntryId::ZERO, 1, vec![entry(id(old_term, 1), like_ours(1))]);
        drain(&mut server, &mut machine);
        assert_eq!(machine.applied_index(), 1);
        assert_eq!(server.drain_answers(), []);

        append(&mut server, 2, id(old_term, 1), 2, vec![entry(id(2, 2), like_ours(2))]);
        drain(&mut server, &mut machine);
        let answers = server.drain_answers().into_iter().map(|it| (it.client, it.answer));
        assert_eq!(answers.collect::<Vec<(_, Answer)>>(), [(BOB, done(2))]);
    }
}

#[test]
fn an_id_with_a_session_from_before_the_upgrade_is_retired_unless_its_log_is_intact() {
    let mut machine = StateMachine::default();
    let Payload::Command(Command(write)) = like_ours(1) else { unreachable!() };
    machine.apply_encoded(1, 1, &write, &mut Vec::new());
    machine.apply_next_control(1, &Control::RaiseVersion(ClusterVersion::LATEST));
    let mut server = new_server(LEADER, 2);
    let members = Payload::Membership(Membership::new([LEADER, NEXT_LEADER]));
    let request = AppendEntries {
        term: Term(1),
        prev: EntryId::ZERO,
        leader_commit: Index(1),
        heartbeat_seq: HeartbeatSeq(0),
        entries: vec![entry(id(1, 1), members)],
    };
    server.receive(
        US,
        MessageBatch { raft: vec![Message::AppendEntries(request)], gateway: Vec::new() },
    );
    server.observe_cluster(machine.cluster());
    assert!(server.is_retired(US) && !server.is_retired(ServerId(4)));
    server.report_directory(US, 7, false);
    assert!(server.is_retired(US), "an empty directory is a new one");
    server.report_directory(US, 8, true);
    assert!(!server.is_retired(US));

    machine
        .reset_for_new_cluster(machine.applied_index() + crate::config::limits::RESTORE_INDEX_GAP);
    server.observe_cluster(machine.cluster());
    server.report_directory(US, 9, false);
    assert!(!server.is_retired(US), "a restored cluster has no retired ids");
}

#[test]
fn a_removal_is_announced_once_it_is_committed_and_an_old_notice_is_ignored() {
    let mut cluster = Cluster::new(Setup::default());
    let [leader, other, removed] = [1, 2, 3];
    let [leader_id, removed_id] = [leader, removed].map(ServerId);
    let notice_of =
        |cluster: &Cluster, id: u32| cluster.hosts[&id].server.removal_notice(removed_id);
    cluster.server(leader).remove_server(removed_id).expect("the others are a majority");
    cluster.settle_losing(|_, to| to == leader);
    assert!(!cluster.server(other).raft().membership().contains(removed_id));
    assert_eq!([notice_of(&cluster, leader), notice_of(&cluster, other)], [None, None]);

    cluster.run(5);
    let notice = notice_of(&cluster, leader).expect("the removal is committed");
    cluster.server(removed).step_removal_notice(leader_id, notice);
    assert!(cluster.server(removed).is_removed());

    cluster.server(leader).add_server(removed_id).expect("no change is under way");
    assert_eq!(notice_of(&cluster, leader), None, "it is a learner");
    cluster.run(5);
    cluster.server(removed).step_removal_notice(leader_id, notice);
    assert!(!cluster.server(removed).is_removed());
}

#[test]
fn a_learner_believes_only_its_leader() {
    let mut cluster = Cluster::new(Setup::default());
    let [leader, other, learner] = [1, 2, 3];
    let ids = [leader, other, learner].map(ServerId);
    cluster.server(leader).remove_server(ids[2]).expect("the others are a majority");
    cluster.run(5);
    cluster.server(leader).add_server(ids[2]).expect("no change is under way");
    cluster.settle();
    let notice = cluster.server(other).removal_notice(ids[2]).expect("it knows no learner");
    cluster.server(learner).step_removal_notice(ids[1], notice);
    assert!(!cluster.server(learner).is_removed());

    cluster.server(leader).remove_server(ids[2]).expect("it is the learner");
    let notice = cluster.server(leader).removal_notice(ids[2]).expect("it is no member");
    cluster.server(learner).step_removal_notice(ids[0], notice);
    assert!(cluster.server(learner).is_removed());
}
