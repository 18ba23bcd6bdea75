//! Changes to the users in a `Server`: full stores, and restarts.

use std::assert_matches;

use crate::kv::StateMachine;
use crate::kv::cluster::{ClusterVersion, Control};
use crate::kv::request::encoding;
use crate::kv::request::{Query, RequestId};
use crate::kv::users::UserChange;
use crate::raft::Recovered;
use crate::raft::message::{AppendEntries, HeartbeatSeq, Message};
use crate::raft::types::{self, Entry, EntryId, Index, Payload, Term, Timestamp};
use crate::server::gateway::message::MessageBatch;
use crate::server::gateway::message::PeerMessage;
use crate::server::gateway::{Answer, Level, Request, Slot};

use super::cluster::{Cluster, Host, Setup};
use super::support::*;
use byteview::ByteView;

fn create(name: &str) -> Request {
    Request::user_change(&UserChange::Set { name: name.into(), rules: Vec::new() }, 0)
}

fn tagged(request: Request, sequence: u64) -> types::Command {
    let mut command = ByteView::new(&command_of(request).0);
    encoding::tag(&mut command, RequestId { server: LEADER.0, incarnation: 1, sequence }, 1);
    types::Command(command)
}

/// An operator must be able to lock out the user who has filled the store.
#[test]
fn users_can_be_changed_while_the_store_is_full_or_the_disk_is_low() {
    let mut gateway = follower();
    gateway.set_store_bytes(options().store_bytes_max + 1);
    submit(&mut gateway, ALICE, 0, vec![increment(), create("ana")]);
    let mut server = follower_of_three();
    report_space(LEADER, Level::Low, &mut server);
    server.submit_requests([(ALICE, Slot(0), increment()), (ALICE, Slot(1), create("ana"))]);
    for answers in [gateway.drain_answers(), server.drain_answers()] {
        let answers: Vec<_> = answers.into_iter().map(|it| (it.slot, it.answer)).collect();
        assert_matches!(answers[..], [(Slot(0), Answer::Refused(_))]);
    }
}

#[test]
fn a_server_learns_when_its_peers_have_applied_a_change() {
    let mut cluster = Cluster::new(Setup { version: ClusterVersion::LATEST, ..Setup::default() });
    let slow = 2;
    cluster.leader().submit_requests([(ALICE, Slot(0), create("ana"))]);
    let mut run = |is_slow_cut_off: bool| {
        cluster.run_losing(5, |_, to| is_slow_cut_off && to == slow);
        let Host { server, machine, .. } = cluster.host(1);
        let index = Index(machine.users().get(b"ana").expect("a majority has applied it").id());
        assert_eq!(server.last_hashed_index(), index);
        server.reachable_peers_have_applied(index)
    };
    assert!(!run(true));
    assert!(run(false));
}

#[test]
fn recovered_users_stand_in_until_their_entries_are_applied_or_overwritten() {
    let entry = |term, index, payload| Entry {
        id: EntryId::new(Term(term), Index(index)),
        timestamp: Timestamp(1),
        payload,
    };
    let raise =
        types::Command(encoding::encode_control(&Control::RaiseVersion(ClusterVersion::LATEST)));
    let commands =
        [raise, tagged(create("ana"), 1), tagged(create("bob"), 2), tagged(create("cy"), 3)];
    let mut log = Recovered::default();
    log.hard_state.current_term = Term(1);
    log.entries = (1..).zip(commands).map(|(at, it)| entry(1, at, Payload::Command(it))).collect();
    let mut server = server_with(US, 3, log);
    let recovered = server.recovered_users(&StateMachine::default());
    assert_eq!(recovered.users.iter().len(), 4);
    assert!(!recovered.is_superseded(&server, Index(3)));
    assert!(recovered.is_superseded(&server, Index(4)) && recovered.is_provisional);

    // The leader of term 1 confirms a read, and has not committed the last entries.
    let mut reader = server.clone();
    let heartbeat = AppendEntries {
        term: Term(1),
        prev: EntryId::new(Term(1), Index(4)),
        leader_commit: Index(2),
        heartbeat_seq: HeartbeatSeq(0),
        entries: Vec::new(),
    };
    reader.receive(
        LEADER,
        MessageBatch { raft: vec![Message::AppendEntries(heartbeat)], gateway: vec![] },
    );
    reader.submit_requests([(ALICE, Slot(0), read(Query::AppliedIndex))]);
    let answer = |message| match message {
        PeerMessage::ReadIndexRequest { request } => {
            Some(PeerMessage::ReadIndexReply { request, read_index: Index(2) })
        }
        _ => None,
    };
    let gateway = reader.take_outgoing(LEADER).gateway.into_iter().filter_map(answer).collect();
    assert!(!recovered.is_superseded(&reader, Index(2)));
    reader.receive(LEADER, MessageBatch { raft: Vec::new(), gateway });
    assert!(!recovered.is_superseded(&reader, Index(1)));
    assert!(recovered.is_superseded(&reader, Index(2)));

    let append = AppendEntries {
        term: Term(2),
        prev: EntryId::new(Term(1), Index(2)),
        leader_commit: Index(3),
        heartbeat_seq: HeartbeatSeq(0),
        entries: vec![entry(2, 3, Payload::Noop)],
    };
    server.receive(
        LEADER,
        MessageBatch { raft: vec![Message::AppendEntries(append)], gateway: vec![] },
    );
    assert!(!recovered.is_superseded(&server, Index(2)));
    assert!(recovered.is_superseded(&server, Index(3)));
}
