use super::*;
use crate::raft;
use crate::raft::message::{AppendEntries, HeartbeatSeq, InstallSnapshot};
use crate::raft::quorum::Membership;
use crate::raft::types::{Bytes, HardState, Payload, SnapshotId, Term, Timestamp};
use crate::server::gateway;

fn id(index: u64, term: u64) -> EntryId {
    EntryId::new(Term(term), Index(index))
}

fn entry(index: u64, term: u64) -> Entry {
    Entry { id: id(index, term), timestamp: Timestamp(index), payload: Payload::Noop }
}

fn snapshot_id(last: EntryId) -> SnapshotId {
    SnapshotId { last, timestamp: Timestamp(last.index.0) }
}

/// Restarted with a snapshot up to 4 and a log up to 10, all of term 2 and committed up to 8.
fn survivor() -> Server {
    let recovered = raft::Recovered {
        hard_state: HardState { current_term: Term(2), voted_for: None },
        snapshot: snapshot_id(id(4, 2)),
        snapshot_bytes: 1,
        entries: (5..=10).map(|index| entry(index, 2)).collect(),
    };
    let members = Membership::new([1, 2, 3].map(ServerId));
    let raft = raft::Options::default();
    let gateway = gateway::Options::default();
    let mut server = Server::new(ServerId(1), members, raft, gateway, recovered, 2, 0);
    server.restore_commit_index(Index(8));
    server
}

fn append(term: u64, prev: EntryId, entries: Vec<Entry>) -> MessageBatch {
    let term = Term(term);
    let leader_commit = Index::ZERO;
    let heartbeat_seq = HeartbeatSeq(0);
    let request = AppendEntries { term, prev, entries, leader_commit, heartbeat_seq };
    MessageBatch { raft: vec![Message::AppendEntries(request)], gateway: Vec::new() }
}

fn install(last: EntryId, term_start: EntryId) -> MessageBatch {
    let request = InstallSnapshot {
        term: Term(3),
        snapshot: snapshot_id(last),
        total_bytes: 1,
        offset_bytes: 0,
        length_bytes: 1,
        data: Bytes(vec![0].into()),
    };
    let gateway = vec![PeerMessage::TermStart(term_start)];
    MessageBatch { raft: vec![Message::InstallSnapshot(request)], gateway }
}

#[test]
fn a_leader_that_lacks_committed_entries_changes_nothing() {
    let reused_id = Entry { timestamp: Timestamp(99), ..entry(7, 2) };
    for (what, batch) in [
        ("an entry", append(3, id(7, 2), vec![entry(8, 3)])),
        ("the previous entry", append(3, id(8, 3), Vec::new())),
        ("a compacted entry", append(3, id(2, 2), vec![entry(3, 3)])),
        ("a term that is used again", append(2, id(6, 2), vec![reused_id])),
        ("a shorter snapshot", install(id(7, 3), id(9, 3))),
        ("a longer snapshot", install(id(50, 3), id(8, 3))),
    ] {
        let mut server = survivor();
        let before = server.raft().clone();
        server.receive(ServerId(2), batch);
        server.receive(ServerId(2), append(3, id(10, 2), vec![entry(11, 3)]));
        assert!(server.lost_entries().is_some(), "{what}");
        assert_eq!(server.raft().log(), before.log(), "{what}");
        assert!(!server.raft().has_snapshot_work() && !server.has_messages(ServerId(2)), "{what}");
    }
}

#[test]
fn what_raft_allows_is_no_loss() {
    for (what, batch) in [
        ("an uncommitted entry is replaced", append(3, id(8, 2), vec![entry(9, 3)])),
        ("entries are repeated", append(3, id(2, 1), (3..=9).map(|it| entry(it, 2)).collect())),
        ("a deposed leader", append(1, id(6, 1), vec![entry(7, 1)])),
        ("a snapshot", install(id(50, 3), id(9, 3))),
    ] {
        let mut server = survivor();
        server.receive(ServerId(2), batch);
        assert_eq!(server.lost_entries(), None, "{what}");
    }
}

#[test]
fn a_commit_is_recorded_only_once_its_term_and_its_entries_are_durable() {
    let mut server = survivor();
    let mut batch = append(3, id(10, 2), vec![entry(11, 3), entry(12, 3)]);
    let Message::AppendEntries(request) = &mut batch.raft[0] else { unreachable!() };
    request.leader_commit = Index(12);
    server.receive(ServerId(2), batch);
    for expected in [0, 11] {
        assert_eq!(server.last_durable_commit().index, Index(expected));
        let write = server.take_write(1).expect("an entry is not durable");
        server.persisted(write.ticket);
    }
    assert_eq!(server.last_durable_commit().index, Index(12));
}
