//! Whole files: the segments of a journal, and a snapshot.

use raft_server::internals::storage::disk::{Disk, MemoryDisk};
use raft_server::internals::storage::journal::{self, recovery};
use raft_server::internals::storage::snapshot::{self, Snapshots};
use raft_server::internals::storage::state_file;
use raft_server::raft::durability::{Write, WriteTicket};
use raft_server::raft::types::{
    Command, Entry, EntryId, HardState, Index, Payload, ServerId, SnapshotId, Term, Timestamp,
};

use super::replay::replay;
use super::{Differences, pinned, pins};

const FILE: &str = "files.txt";

/// Compares the files on `disk` with the pinned ones, and returns a disk that holds the latter.
fn compare(disk: &MemoryDisk, extension: &str) -> MemoryDisk {
    let mut differences = Differences::default();
    let golden = MemoryDisk::new();
    let mut names = disk.list().expect("in-memory I/O");
    names.sort();
    for name in &names {
        differences.compare(name, &disk.read(name).expect("in-memory I/O"), &pinned(FILE, name));
        golden.overwrite(name, pinned(FILE, name));
    }
    differences.assert_none();
    let mut labels: Vec<String> = pins(FILE).into_iter().map(|pin| pin.label).collect();
    labels.retain(|label| label.ends_with(extension));
    labels.dedup();
    assert_eq!(names, labels);
    golden
}

#[test]
fn a_journal_keeps_its_bytes() {
    let options = journal::Options { segment_bytes: 200, ..journal::Options::new(0x0102_0304, 5) };
    let entry = |index: u64| Entry {
        id: EntryId::new(Term(2), Index(index)),
        timestamp: Timestamp(1000 + index),
        payload: Payload::Command(Command::from(&b"command"[..])),
    };
    let hard_state = HardState { current_term: Term(2), voted_for: Some(ServerId(3)) };
    let disk = MemoryDisk::new();
    recovery::create(&disk, options.journal_id).expect("in-memory I/O");
    let open = |disk| recovery::open(disk, options, SnapshotId::NONE).expect("an intact journal");
    let (mut journal, _) = open(disk.clone());
    for index in 1..=3 {
        let hard_state = (index == 1).then_some(hard_state);
        let entries = vec![entry(index)];
        let write = Write { ticket: WriteTicket(0), hard_state, base: None, entries };
        journal.append_and_sync(&write).expect("in-memory I/O");
    }
    journal.seal().expect("in-memory I/O");

    let (_, recovered) = open(compare(&disk, ".seg"));
    assert_eq!((recovered.hard_state, recovered.incarnation), (hard_state, 2));
    assert_eq!(recovered.entries, [1, 2, 3].map(entry));
}

#[test]
fn a_snapshot_file_keeps_its_bytes() {
    let state = replay("v1", &mut Differences::default());
    let last = EntryId::new(Term(2), Index(state.applied_index()));
    let id = SnapshotId { last, timestamp: Timestamp(state.clock_ms()) };
    let open = |disk| Snapshots::open(disk, snapshot::Options::new("golden".to_owned()));
    let disk = MemoryDisk::new();
    let (snapshots, _) = open(disk.clone()).expect("in-memory I/O");
    let members = vec![ServerId(1), ServerId(3)];
    let saved = state_file::save(&snapshots, "golden", members, id, &state).expect("in-memory I/O");

    let (_, discovered) = open(compare(&disk, ".snap")).expect("an intact snapshot");
    let file = discovered.newest.expect("a snapshot");
    assert_eq!(file.header(), saved.header());
    assert_eq!(state_file::load(&file).expect("a valid state"), state);
}
