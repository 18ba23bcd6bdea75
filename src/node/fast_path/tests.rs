use std::net::{TcpListener, TcpStream};

use super::*;
use crate::gateway::request::PendingRead;
use crate::gateway::{ClientId, Slot};
use crate::kv::request::{Action, Query, Statement};
use crate::node::shared::testing::{Harness, persist_all, server};
use crate::raft::types::{Entry, EntryId, HardState, Index, Payload, SnapshotId, Term, Timestamp};
use crate::raft::{Recovered, SnapshotOptions};

const PEER: ServerId = ServerId(2);

fn link(harness: &Harness) -> std::sync::Arc<Link> {
    harness.links.get(PEER).expect("each peer has a link")
}

#[test]
fn only_a_few_short_tasks_are_executed_inline() {
    let batch =
        |task: &Task, count| ApplyBatch { tasks: vec![task.clone(); count], ..Default::default() };
    let entry = Task::Apply(
        Entry { id: EntryId::ZERO, stamp: Timestamp(0), payload: Payload::Noop }.into(),
    );
    let read = |query| {
        Task::Query(PendingRead {
            client: ClientId(1),
            slot: Slot(0),
            statement: Statement::in_first(Action::Query(query)),
        })
    };
    assert!(is_small(&batch(&entry, INLINE_ENTRIES_MAX)));
    assert!(!is_small(&batch(&entry, INLINE_ENTRIES_MAX + 1)));
    assert!(is_small(&batch(&read(Query::AppliedIndex), INLINE_TASKS_MAX)));
    assert!(!is_small(&batch(&read(Query::AppliedIndex), INLINE_TASKS_MAX + 1)));
    assert!(!is_small(&batch(&read(Query::Keys { pattern: "*".into() }), 1)));
}

/// A leader of two that has only a snapshot, and an empty follower that is about to be sent it.
fn leader_with_pending_chunk() -> Server {
    let recovered = Recovered {
        hard_state: HardState { current_term: Term(1), voted_for: None },
        snapshot: SnapshotId { last: EntryId::new(Term(1), Index(10)), stamp: Timestamp(5) },
        snapshot_bytes: 900,
        entries: Vec::new(),
    };
    let mut leader = server(1, 2, recovered, SnapshotOptions::NEVER);
    let mut follower = server(2, 2, Recovered::default(), SnapshotOptions::NEVER);
    for now_ms in 1..1000 {
        leader.tick(now_ms);
        persist_all(&mut leader);
        follower.receive(ServerId(1), leader.take_outgoing(PEER));
        persist_all(&mut follower);
        leader.receive(PEER, follower.take_outgoing(ServerId(1)));
        if leader.raft().has_snapshot_chunk(PEER) {
            return leader;
        }
    }
    panic!("the follower is never sent the snapshot");
}

/// The peer's end of a link that is up.
fn connect(harness: &Harness) -> TcpStream {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let stream = TcpStream::connect(listener.local_addr().expect("it is bound"));
    link(harness).connection.install_stream(stream.expect("the listener is open"), None);
    listener.accept().expect("the link has connected").0
}

fn has_messages(harness: &Harness) -> bool {
    harness.server.read(|server| server.has_messages(PEER))
}

#[test]
fn messages_are_sent_inline_only_on_an_idle_link() {
    let harness = Harness::follower_of_three();
    while !has_messages(&harness) {
        harness.server.tick();
    }
    assert!(!try_send(&harness.server, &link(&harness), PEER), "the link is down");
    let peer = connect(&harness);
    let held = link(&harness);
    let sender = held.connection.lock_if_up();
    assert!(!try_send(&harness.server, &link(&harness), PEER), "the sender holds the link");
    assert!(has_messages(&harness), "they were left to the sender");
    drop(sender);
    assert!(try_send(&harness.server, &link(&harness), PEER));
    assert!(peer.peek(&mut [0]).is_ok_and(|bytes| bytes == 1));
}

#[test]
fn snapshot_chunks_are_left_to_the_peer_sender() {
    let harness = Harness::new(leader_with_pending_chunk());
    let _peer = connect(&harness);
    assert!(!try_send(&harness.server, &link(&harness), PEER));
    assert!(harness.server.read(|server| server.raft().has_snapshot_chunk(PEER)));
}
