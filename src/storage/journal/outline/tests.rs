//! The two passes find the same log as a replay that keeps all entries in memory.

use std::hash::{DefaultHasher, Hash, Hasher};

use crate::raft::durability::{Write, WriteTicket};
use crate::raft::types::{Entry, EntryId, HardState, Index, Payload, SnapshotId, Term, Timestamp};
use crate::storage::disk::RecordingDisk;
use crate::storage::journal::{Options, recovery};

/// Returns the entries that both ways of reading have found.
fn compare(disk: &RecordingDisk, options: &Options, snapshot: SnapshotId) -> Vec<Entry> {
    let (expected, expected_report) = recovery::inspect(disk, options, snapshot, &mut |_| {});
    let (outline, report) = recovery::outline(disk, options, snapshot, &mut |_| {});
    assert_eq!(format!("{report:?}"), format!("{expected_report:?}"));
    assert_eq!((outline.base(), outline.last()), (expected.base, expected.last()));
    assert_eq!(outline.state.hard_state, expected.hard_state);
    for index in 0..=expected.last().index.0 + 1 {
        for term in 0..=expected.hard_state.current_term.0 {
            let id = EntryId::new(Term(term), Index(index));
            assert_eq!(outline.contains(id), expected.contains(id), "{id}");
        }
    }
    let mut entries = Vec::new();
    outline.read_entries(disk, options.journal_id, &mut |it| entries.push(it)).expect("no damage");
    assert_eq!(entries, expected.entries);
    entries
}

/// Returns the number of maintenance tasks, which remove segments.
fn check_random_journal(seed: u64) -> usize {
    println!("seed {seed}");
    let mut hasher = DefaultHasher::new();
    let mut below = |end: u64| {
        seed.hash(&mut hasher);
        hasher.finish() % end
    };
    let disk = RecordingDisk::default();
    let options = Options { segment_bytes: 400, ..Options::new(7, 1) };
    recovery::create(&disk, options.journal_id).expect("an empty disk");
    let mut snapshot = SnapshotId::NONE;
    let mut term = Term(1);
    let mut tasks = 0;
    let (mut journal, _) = recovery::open(disk.clone(), options, snapshot).expect("a journal");
    let mut log = Vec::<Entry>::new();
    let timestamp = Timestamp(1);
    for step in 0..40_u8 {
        let length = log.len() as u64;
        let mut base = None;
        match below(10) {
            0 | 1 => term = term.next(),
            // Within one term, this repeats ids with other payloads.
            2..=4 => log.truncate(below(length + 1) as usize),
            5 => {
                let index = snapshot.last.index.plus(1 + below(length + 3));
                snapshot = SnapshotId { last: EntryId::new(term, index), timestamp };
                base = Some(snapshot);
                log = Vec::new();
            }
            6 if length > 0 => {
                let at = below(length) as usize;
                snapshot = SnapshotId { last: log[at].id, timestamp };
                log.drain(..=at);
                journal.snapshot_published(snapshot);
            }
            _ => {}
        }
        let entry = |offset| Entry {
            id: EntryId::new(term, snapshot.last.index.plus(log.len() as u64 + offset)),
            timestamp,
            payload: Payload::Command([step; 20].as_slice().into()),
        };
        let entries: Vec<Entry> = (1..2 + below(4)).map(entry).collect();
        log.extend_from_slice(&entries);
        let hard_state = Some(HardState { current_term: term, voted_for: None });
        let write = Write { ticket: WriteTicket(0), hard_state, base, entries };
        journal.append_and_sync(&write).expect("no fault is injected");
        while below(2) == 0 && journal.run_next_task().expect("no fault is injected") {
            tasks += 1;
        }
        assert_eq!(compare(&disk, &options, snapshot), log);
        // The journal may not continue these snapshots.
        let last = EntryId::new(term, snapshot.last.index.plus(below(8)));
        compare(&disk, &options, SnapshotId { last, timestamp });
        compare(&disk, &options, SnapshotId::NONE);
    }
    tasks
}

#[test]
fn two_passes_agree_with_a_replay_in_memory() {
    assert!((0..50).map(check_random_journal).sum::<usize>() > 0, "no segment was removed");
}
