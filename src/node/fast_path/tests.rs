use std::net::{TcpListener, TcpStream};

use super::*;
use crate::kv::request::{Action, Command, Proposal, Query, RequestId, Statement, encoding};
use crate::node::testing::{Harness, persist_all, server};
use crate::raft::types::{Entry, EntryId, HardState, Index, Payload, SnapshotId, Term, Timestamp};
use crate::raft::{Recovered, SnapshotOptions};
use crate::server::gateway::request::{PendingRead, Request};
use crate::server::gateway::{ClientId, Slot};

const PEER: ServerId = ServerId(2);

fn link(harness: &Harness) -> std::sync::Arc<Link> {
    harness.links.get(PEER).expect("each peer has a link")
}

#[test]
fn only_a_few_short_tasks_are_executed_inline() {
    let batch =
        |task: &Task, count| ApplyBatch { tasks: vec![task.clone(); count], ..Default::default() };
    let entry = Task::Apply(
        Entry { id: EntryId::ZERO, timestamp: Timestamp(0), payload: Payload::Noop }.into(),
    );
    let read = |query| {
        Task::Query(PendingRead {
            client: ClientId(1),
            slot: Slot(0),
            statement: Statement::in_first(Action::Query(query)),
        })
    };
    assert!(is_small(&batch(&entry, INLINE_TASKS_MAX)));
    assert!(!is_small(&batch(&entry, INLINE_TASKS_MAX + 1)));
    let pairs = vec![("key".into(), vec![0; 1000].into())];
    let set = Statement::in_first(Action::Command(Command::SetMany { pairs, if_absent: false }));
    let mut bytes = encoding::encode(&Proposal::Single(set), 0);
    encoding::tag(&mut bytes, RequestId { server: 1, incarnation: 1, sequence: 1 }, 1);
    let payload = Payload::Command(crate::raft::types::Command(bytes));
    let entry = Entry { id: EntryId::ZERO, timestamp: Timestamp(0), payload };
    let count = INLINE_ENTRY_BYTES_MAX / entry.bytes();
    let entry = Task::Apply(entry.into());
    assert!(is_small(&batch(&entry, count)));
    assert!(!is_small(&batch(&entry, count + 1)));
    assert!(is_small(&batch(&read(Query::AppliedIndex), INLINE_TASKS_MAX)));
    assert!(!is_small(&batch(&read(Query::AppliedIndex), INLINE_TASKS_MAX + 1)));
    assert!(!is_small(&batch(&read(Query::Keys { pattern: "*".into() }), 1)));
}

/// A leader of two that has only a snapshot, and an empty follower that is about to be sent it.
fn leader_with_pending_chunk() -> Server {
    let recovered = Recovered {
        hard_state: HardState { current_term: Term(1), voted_for: None },
        snapshot: SnapshotId { last: EntryId::new(Term(1), Index(10)), timestamp: Timestamp(5) },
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

#[test]
fn entries_are_batched_only_while_two_inputs_are_certain_and_no_read_waits() {
    let [mut leader, mut follower] =
        [1, 2].map(|id| server(id, 2, Recovered::default(), SnapshotOptions::NEVER));
    let mut exchange = |leader: &mut Server, messages| {
        follower.receive(ServerId(1), messages);
        persist_all(&mut follower);
        leader.receive(PEER, follower.take_outgoing(ServerId(1)));
    };
    for now_ms in 1..200 {
        leader.tick(now_ms);
        persist_all(&mut leader);
        let messages = leader.take_outgoing(PEER);
        exchange(&mut leader, messages);
    }
    let flush = Proposal::Single(Statement::in_first(Action::Command(Command::Flush)));
    leader.submit_requests([(ClientId(1), Slot(0), Request::write(&flush, 0))]);
    let write = leader.take_write(usize::MAX).expect("it has appended the entry");
    assert!(!leader.raft().can_batch_entries(PEER), "the follower has nothing to acknowledge");
    let messages = leader.take_outgoing(PEER);
    assert!(leader.raft().can_batch_entries(PEER));

    let [mut synced, mut acknowledged, mut reading] = [(); 3].map(|()| leader.clone());
    synced.persisted(write.ticket);
    exchange(&mut acknowledged, messages);
    let read = Request::read(Statement::in_first(Action::Query(Query::Count)));
    reading.submit_requests([(ClientId(2), Slot(0), read)]);
    assert_eq!(
        [synced, acknowledged, reading].map(|it| it.raft().can_batch_entries(PEER)),
        [false; 3]
    );
}

/// The peer's end of a link that is up.
fn connect(harness: &Harness) -> TcpStream {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let stream = TcpStream::connect(listener.local_addr().expect("it is bound"));
    link(harness).connection.install(stream.expect("the listener is open"), None);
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
