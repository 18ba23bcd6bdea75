//! The journal under random crashes and corruption; `crash_states.rs` enumerates all crashes of one
//! workload. Rows of `scenarios.md`: S28 torn writes, S29 zeros, S30 stale bytes, S31 and S32
//! flipped bits, S33 unsynced bytes, S34 failed sync, S35 partial write, S36 lost names, S41
//! interrupted truncation, S42 rotation, S98 crafted files.

use std::assert_matches;
use std::cell::Cell;
use std::io::{self, BufRead};
use std::rc::Rc;

use proptest::prelude::*;
use raft_server::internals::storage::disk::{Disk, DiskFile, MemoryDisk};
use raft_server::internals::storage::journal::recovery::{self, Recovered};
use raft_server::internals::storage::journal::reserve::{Reservation, Reserved};
use raft_server::internals::storage::journal::{Journal, JournalError, Options, segment_name};
use raft_server::raft::durability::{WRITE_OVERHEAD_BYTES, Write, WriteTicket};
use raft_server::raft::types::{
    Command, Entry, EntryId, HardState, Index, Payload, ServerId, SnapshotId, Term, Timestamp,
};

const OPTIONS: Options =
    Options { journal_id: 0xFEED, run_id: 7, segment_bytes: 240, restored_at: Index::ZERO };

fn entry(index: u64, term: u64) -> Entry {
    let command = Command::from(format!("{index}@{term}").as_bytes());
    Entry {
        id: EntryId::new(Term(term), Index(index)),
        timestamp: Timestamp(7 * index),
        payload: Payload::Command(command),
    }
}

fn write(term: u64, indexes: std::ops::RangeInclusive<u64>) -> Write {
    let hard_state = HardState { current_term: Term(term), voted_for: Some(ServerId(1)) };
    let entries = indexes.map(|index| entry(index, term)).collect();
    Write { ticket: WriteTicket(0), hard_state: Some(hard_state), base: None, entries }
}

fn open(disk: &MemoryDisk) -> Result<(Journal<MemoryDisk>, Recovered), JournalError> {
    recovery::open(disk.clone(), OPTIONS, SnapshotId::NONE)
}

fn opened(disk: &MemoryDisk) -> (Journal<MemoryDisk>, Recovered) {
    open(disk).expect("the journal is intact")
}

fn created() -> MemoryDisk {
    let disk = MemoryDisk::new();
    recovery::create(&disk, OPTIONS.journal_id).expect("no fault is injected");
    disk
}

/// Eight writes over several segments, the third of which replaces entry 2.
fn filled() -> (MemoryDisk, Journal<MemoryDisk>) {
    let disk = created();
    let (mut journal, _) = opened(&disk);
    for step in [write(1, 1..=2), write(1, 3..=3), write(2, 2..=2)] {
        journal.append_and_sync(&step).expect("no fault is injected");
    }
    for index in 3..=7 {
        journal.append_and_sync(&write(2, index..=index)).expect("no fault is injected");
    }
    assert!(journal.segment() >= 3, "the test needs several segments");
    (disk, journal)
}

/// A separate directory with the same bytes.
fn copy(disk: &MemoryDisk) -> MemoryDisk {
    let copied = MemoryDisk::new();
    for name in disk.list().expect("in-memory I/O") {
        copied.overwrite(&name, disk.read(&name).expect("in-memory I/O"));
    }
    copied
}

fn newest(disk: &MemoryDisk) -> String {
    disk.list().expect("in-memory I/O").into_iter().max().expect("there is a segment")
}

/// S41: replaced entries stay replaced, and each start is a new incarnation.
#[test]
fn recovery_returns_what_was_written() {
    let (disk, _) = filled();
    let (_, first) = opened(&disk);
    let (_, second) = opened(&disk);
    assert_eq!((first.incarnation, second.incarnation), (2, 3));
    assert_eq!(first.entries, second.entries);
    let expected: Vec<Entry> =
        (1..=7).map(|index| entry(index, 1 + u64::from(index > 1))).collect();
    assert_eq!(first.entries, expected);
}

/// S28: a write torn at any byte is discarded, and everything before it is kept.
#[test]
fn only_a_torn_tail_is_truncated() {
    let (disk, mut journal) = filled();
    journal.seal().expect("no fault is injected");
    let name = newest(&disk);
    let before = disk.read(&name).expect("in-memory I/O");
    journal.append_and_sync(&write(2, 8..=8)).expect("no fault is injected");
    assert_eq!(name, newest(&disk), "the test needs the last write in the same segment");
    let after = disk.read(&name).expect("in-memory I/O");
    for cut in before.len()..=after.len() {
        let torn = copy(&disk);
        torn.overwrite(&name, after[..cut].to_vec());
        let entries = opened(&torn).1.entries.len();
        assert_eq!(entries, if cut == after.len() { 8 } else { 7 }, "cut at {cut}");
    }
}

/// S31, S32: in a sealed journal every flipped bit is detected. Only the seal itself may be
/// truncated.
#[test]
fn every_flipped_bit_of_a_sealed_journal_is_refused_or_harmless() {
    let (disk, mut journal) = filled();
    journal.seal().expect("no fault is injected");
    let expected = opened(&copy(&disk)).1.entries;
    let last = newest(&disk);
    for name in disk.list().expect("in-memory I/O") {
        let bytes = disk.read(&name).expect("in-memory I/O");
        for bit in 0..bytes.len() * 8 {
            let flipped = copy(&disk);
            let mut damaged = bytes.clone();
            damaged[bit / 8] ^= 1 << (bit % 8);
            flipped.overwrite(&name, damaged);
            match open(&flipped) {
                Err(JournalError::Damaged { file, offset_bytes, .. }) => {
                    assert_eq!(file, disk.path(&name), "bit {bit}");
                    assert!(offset_bytes <= bit as u64 / 8, "bit {bit}");
                }
                Err(error) => panic!("bit {bit} of {name}: {error}"),
                Ok((_, recovered)) => {
                    let in_the_seal = name == last && bit / 8 >= bytes.len() - 48;
                    assert!(in_the_seal, "bit {bit} of {name} went unnoticed");
                    assert_eq!(recovered.entries, expected);
                }
            }
        }
    }
}

/// S29, S30: preallocated and recycled files both have bytes after the last batch.
#[test]
fn trailing_zeros_and_stale_batches_are_ignored() {
    let (disk, _) = filled();
    let expected = opened(&copy(&disk)).1.entries;
    let stale = disk.read(&segment_name(1)).expect("in-memory I/O");
    for tail in [vec![0; 4096], stale] {
        for name in disk.list().expect("in-memory I/O") {
            let longer = copy(&disk);
            let mut bytes = disk.read(&name).expect("in-memory I/O");
            bytes.extend(&tail);
            longer.overwrite(&name, bytes);
            assert_eq!(opened(&longer).1.entries, expected, "after {name}");
        }
    }
}

/// S42: a missing segment, another journal's file and an empty directory are all corruption.
#[test]
fn missing_and_foreign_segments_are_refused() {
    // The first segment holds no entries here, and the second one's head repeats the rest.
    for segment in 2..filled().1.segment() {
        let (disk, _) = filled();
        disk.remove(&segment_name(segment)).expect("in-memory I/O");
        assert_matches!(open(&disk), Err(JournalError::Damaged { .. }));
    }
    let (disk, _) = filled();
    let other = Options { journal_id: 1, ..OPTIONS };
    assert_matches!(
        recovery::open(disk, other, SnapshotId::NONE),
        Err(JournalError::Damaged { .. })
    );
    assert_matches!(open(&MemoryDisk::new()), Err(JournalError::Damaged { .. }));
}

/// S33–S36: whichever operation fails and whatever the crash keeps, recovery returns every
/// acknowledged write, even if recovery itself crashes.
#[test]
fn no_crash_loses_an_acknowledged_write() {
    for seed in 0..4000_u64 {
        let mut rng = fastrand::Rng::with_seed(seed);
        let mut choose = move |options: usize| rng.usize(..options);
        let disk = created();
        let mut acknowledged = 0;
        let mut incarnation = 0;
        for _ in 0..4 {
            disk.fail_after(Some(choose(30) as u64));
            if let Ok((mut journal, recovered)) = open(&disk) {
                assert!(recovered.incarnation > incarnation, "seed {seed}: incarnation reused");
                incarnation = recovered.incarnation;
                let mut last = recovered.entries.len() as u64;
                assert!(last >= acknowledged, "seed {seed}: an acknowledged entry is lost");
                acknowledged = last; // everything that recovery returns is durable
                while journal.append_and_sync(&write(1, last + 1..=last + 1)).is_ok() {
                    last += 1;
                    acknowledged = last;
                    if choose(3) == 0 && journal.seal().is_err() {
                        break;
                    }
                }
                disk.fail_after(None);
                assert!(journal.seal().is_err(), "seed {seed}: a poisoned journal wrote");
            }
            disk.crash(&mut choose);
        }
        let (_, recovered) = open(&disk).unwrap_or_else(|error| panic!("seed {seed}: {error}"));
        assert!(recovered.entries.len() as u64 >= acknowledged, "seed {seed}: entry lost");
    }
}

/// `log verify` must predict the outcome of recovery and change nothing.
#[test]
fn the_dump_verdict_predicts_recovery() {
    use raft_server::internals::storage::journal::dump::{Format, Verdict, dump};
    let (disk, _) = filled();
    let mut text = Vec::new();
    let render = |command: &Command| command.0.escape_ascii().to_string();
    let operations = disk.operations();
    let verdict = dump(&disk, &OPTIONS, SnapshotId::NONE, &render, Format::Text, &mut text)
        .expect("in-memory I/O");
    assert_eq!(disk.operations(), operations);
    let Verdict::Starts { last, .. } = verdict else { panic!("refused: {verdict:?}") };
    assert_eq!(last, EntryId::new(Term(2), Index(7)));
    assert!(String::from_utf8_lossy(&text).contains("entry 7@T2 7@2"));
    let mut lines = Vec::new();
    dump(&disk, &OPTIONS, SnapshotId::NONE, &render, Format::Json, &mut lines)
        .expect("in-memory I/O");
    assert_eq!(lines.lines().count(), text.lines().count());
    for line in lines.lines() {
        let line = line.expect("in-memory I/O");
        let value: serde_json::Value = serde_json::from_str(&line).expect("one object each");
        assert!(value["record"].is_string() && value["offset_bytes"].is_u64(), "{line}");
    }
    disk.remove(&segment_name(2)).expect("in-memory I/O");
    let verdict = dump(&disk, &OPTIONS, SnapshotId::NONE, &render, Format::Text, &mut text)
        .expect("in-memory I/O");
    let Verdict::Refuses { file, offset_bytes, .. } = verdict else { panic!("{verdict:?}") };
    assert_eq!((file, offset_bytes), (Some(disk.path(&segment_name(3))), Some(0)));
}

#[test]
fn many_entries_are_read_from_a_real_disk() {
    write_and_read_batches(20);
}

#[test]
#[ignore = "speed: limits the time of a restart"]
fn a_million_entries_are_read_in_seconds() {
    assert!(write_and_read_batches(1000) < std::time::Duration::from_secs(3));
}

/// Each batch has 1,000 entries of 256 bytes. Returns the time of reading them.
fn write_and_read_batches(batches: u64) -> std::time::Duration {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let disk = || {
        raft_server::internals::storage::disk::RealDisk::open(directory.path()).expect("it exists")
    };
    recovery::create(&disk(), 1).expect("no fault is injected");
    let (mut journal, _) =
        recovery::open(disk(), Options::new(1, 1), SnapshotId::NONE).expect("it is new");
    for batch in 0..batches {
        let mut step = write(1, batch * 1000 + 1..=(batch + 1) * 1000);
        for entry in &mut step.entries {
            entry.payload = Payload::Command(Command::from([7; 256].as_slice()));
        }
        journal.append_and_sync(&step).expect("no fault is injected");
    }
    let started = std::time::Instant::now();
    let (_, recovered) =
        recovery::open(disk(), Options::new(1, 2), SnapshotId::NONE).expect("the data is intact");
    println!("{} entries in {:?}", recovered.entries.len(), started.elapsed());
    assert_eq!(recovered.entries.len() as u64, batches * 1000);
    started.elapsed()
}

/// The error names both format versions.
#[test]
fn a_newer_format_is_not_reported_as_corruption() {
    use raft_server::internals::storage::journal::batch::{self, Header};
    let disk = created();
    let mut bytes = disk.read(&segment_name(1)).expect("in-memory I/O");
    let header = Header::decode(&bytes).expect("it begins with a batch");
    let later = Header { version: batch::FORMAT_VERSION + 1, ..header };
    batch::finish(&later, &mut bytes[..header.batch_bytes()]);
    disk.overwrite(&segment_name(1), bytes);
    let error = open(&disk).expect_err("refused");
    assert_matches!(error, JournalError::UnknownFormat { found: 4, known: 3, .. }, "{error}");
}

/// S28: any file is truncated at any byte. In a closed segment this is detected; of the newest, a
/// whole number of writes remains.
#[test]
fn a_truncated_journal_is_refused_or_yields_a_prefix() {
    let (disk, mut journal) = filled();
    journal.seal().expect("no fault is injected");
    let last = newest(&disk);
    for name in disk.list().expect("in-memory I/O") {
        let bytes = disk.read(&name).expect("in-memory I/O");
        for length in 0..bytes.len() {
            let cut = copy(&disk);
            cut.overwrite(&name, bytes[..length].to_vec());
            match open(&cut) {
                Ok((_, recovered)) => {
                    assert_eq!(name, last, "a closed segment was cut at {length}");
                    let term = |index| 1 + u64::from(index > 1);
                    let indexes = 1..=recovered.entries.len() as u64;
                    let expected: Vec<Entry> =
                        indexes.map(|index| entry(index, term(index))).collect();
                    assert_eq!(recovered.entries, expected, "cut at {length}");
                }
                Err(JournalError::Damaged { .. }) => assert_ne!(name, last, "cut at {length}"),
                Err(error) => panic!("{name} cut at {length}: {error}"),
            }
        }
    }
}

/// Appends a batch with valid checksums and an arbitrary payload.
fn craft(disk: &MemoryDisk, payload: &[u8]) {
    use raft_server::internals::storage::journal::batch::{self, HEADER_BYTES, Header};
    let name = segment_name(1);
    let mut bytes = disk.read(&name).expect("in-memory I/O");
    let mut at = 0;
    let mut last = None;
    while let Some(header) = Header::decode(&bytes[at..]) {
        at += header.batch_bytes();
        last = Some(header);
    }
    let last = last.expect("a journal begins with a batch");
    let header = Header { batch: last.batch + 1, previous_crc: last.crc, ..last };
    bytes.resize(at + HEADER_BYTES, 0);
    bytes.extend(payload);
    batch::finish(&header, &mut bytes[at..]);
    disk.overwrite(&name, bytes);
}

/// S98: invalid records with valid checksums cause neither a panic nor a huge allocation.
#[test]
fn crafted_records_are_refused() {
    use raft_server::internals::storage::journal::record::{Record, encode};
    use raft_server::raft::types::NUMBER_MAX;
    let at = |index, term| Entry { id: EntryId::new(Term(term), Index(index)), ..entry(1, 1) };
    let state = |term| {
        Record::HardState(HardState { current_term: Term(term), voted_for: Some(ServerId(1)) })
    };
    let gap = at(3, 1);
    let zero = at(0, 1);
    let far = at(u64::MAX, 1);
    let high = at(1, 9);
    let second = at(1, 1);
    let lower = at(2, 0);
    let base = |index, term| {
        let last = EntryId::new(Term(term), Index(index));
        Record::Base(SnapshotId { last, timestamp: Timestamp(0) })
    };
    let hard_state = HardState::default();
    let last = EntryId::ZERO;
    let head = Record::Head { incarnation: 0, run_id: 0, hard_state, last };
    for records in [
        vec![Record::Start { incarnation: u64::MAX, run_id: 1 }],
        vec![Record::Start { incarnation: 0, run_id: 1 }],
        vec![state(NUMBER_MAX + 1)],
        vec![state(2), state(1)],
        vec![state(1), Record::Entry(&gap)],
        vec![state(1), Record::Entry(&zero)],
        vec![state(1), Record::Entry(&far)],
        vec![state(1), Record::Entry(&high)],
        vec![state(1), Record::Entry(&second), Record::Entry(&lower)],
        vec![head],
        vec![state(1), base(1, 2)],
        vec![state(NUMBER_MAX), base(NUMBER_MAX + 1, 1)],
        vec![state(2), base(9, 2), base(8, 2)],
        vec![state(2), base(9, 2), Record::Entry(&at(9, 2))],
        vec![state(2), base(9, 2), Record::Entry(&at(11, 2))],
        vec![state(2), base(9, 2)],
    ] {
        let disk = created();
        let mut payload = Vec::new();
        records.iter().for_each(|record| encode(record, &mut payload));
        craft(&disk, &payload);
        assert_matches!(open(&disk), Err(JournalError::Damaged { .. }), "{records:?}");
    }
    // A command that claims 2^62 bytes.
    let disk = created();
    craft(&disk, &[2, 1, 1, 1, 255, 255, 255, 255, 255, 255, 255, 255, 63]);
    assert_matches!(open(&disk), Err(JournalError::Damaged { .. }));
}

/// An intact batch from a diverged copy of the directory is not mistaken for a torn write.
#[test]
fn a_segment_of_a_clone_is_refused() {
    let disk = created();
    let clone = copy(&disk);
    let small = Options { segment_bytes: 1, ..OPTIONS };
    for (disk, run_id) in [(&disk, 1), (&clone, 2)] {
        let (mut journal, _) =
            recovery::open(disk.clone(), Options { run_id, ..small }, SnapshotId::NONE)
                .expect("the data is intact");
        journal.append_and_sync(&write(1, 1..=1)).expect("no fault is injected");
    }
    disk.overwrite(&segment_name(2), clone.read(&segment_name(2)).expect("in-memory I/O"));
    assert_matches!(open(&disk), Err(JournalError::Damaged { .. }));
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

    /// S98: any bytes are refused or read, and cause no panic.
    #[test]
    fn random_bytes_never_panic(
        bytes in proptest::collection::vec(any::<u8>(), 0..400),
        payload in proptest::collection::vec(any::<u8>(), 0..60),
        changes in proptest::collection::vec((any::<u16>(), any::<u8>()), 1..8),
        segment in 1_u64..4,
    ) {
        let random = MemoryDisk::new();
        random.overwrite(&segment_name(1), bytes.clone());
        prop_assert!(open(&random).is_err());
        let crafted = created();
        craft(&crafted, &payload);
        let _ = open(&crafted);
        let (disk, _) = filled();
        let mut changed = disk.read(&segment_name(segment)).expect("in-memory I/O");
        for (at, byte) in changes {
            let at = usize::from(at) % changed.len();
            changed[at] = byte;
        }
        changed.extend(bytes);
        disk.overwrite(&segment_name(segment), changed);
        let _ = open(&disk);
    }

    /// After any sequence of writes, seals and restarts, with any segment size, the journal holds
    /// the same log as a plain vector.
    #[test]
    fn the_journal_matches_a_vector_across_restarts(
        segment_bytes in 1_u64..1000,
        steps in proptest::collection::vec((0_u8..8, any::<u64>(), 0_u64..5, 0_u64..2), 1..40),
    ) {
        let disk = created();
        let options = Options { segment_bytes, ..OPTIONS };
        let start = || {
            recovery::open(disk.clone(), options, SnapshotId::NONE).expect("the data is intact")
        };
        let (mut journal, _) = start();
        let mut model: Vec<Entry> = Vec::new();
        let (mut state, mut incarnation) = (HardState::default(), 1);
        for (kind, first, count, rise) in steps {
            match kind {
                0 => {
                    let (opened, recovered) = start();
                    incarnation += 1;
                    prop_assert_eq!(&recovered.entries, &model);
                    prop_assert_eq!(recovered.hard_state, state);
                    prop_assert_eq!(recovered.incarnation, incarnation);
                    journal = opened;
                }
                1 => {
                    journal.seal().expect("no fault is injected");
                }
                _ => {
                    let term = state.current_term.0.max(1) + rise;
                    let mut step = write(term, 1..=count);
                    let first = first % (model.len() as u64 + 1) + 1;
                    for (entry, index) in step.entries.iter_mut().zip(first..) {
                        entry.id.index = Index(index);
                    }
                    state = step.hard_state.expect("write gives one");
                    for entry in &step.entries {
                        model.truncate(entry.id.index.0 as usize - 1);
                        model.push(entry.clone());
                    }
                    journal.append_and_sync(&step).expect("no fault is injected");
                }
            }
        }
        let (_, recovered) = start();
        prop_assert_eq!(recovered.entries, model);
    }
}

fn bytes_of(disk: &MemoryDisk) -> u64 {
    let listed = disk.list().expect("in-memory I/O");
    listed.iter().map(|name| disk.length_bytes(name).expect("the file exists")).sum()
}

/// S35: entries up to `available_bytes` can be written, in batches of any size, without growing a
/// file. A larger write is refused and changes nothing. Writing resumes when there is space again.
#[test]
fn available_space_is_usable_and_a_refused_write_changes_nothing() {
    let mut refusals = 0;
    let seeds: u64 = if cfg!(full_tests) { 2000 } else { 400 };
    for seed in 0..seeds {
        let mut rng = fastrand::Rng::with_seed(seed);
        let mut choose = move |options: u64| rng.u64(..options);
        let segment_bytes = if choose(2) == 0 { 150 } else { 300 + choose(3000) };
        let options = Options { segment_bytes, ..OPTIONS };
        let disk = created();
        let (mut journal, _) =
            recovery::open(disk.clone(), options, SnapshotId::NONE).expect("the data is intact");
        let reservation = Reservation {
            step_bytes: 50 + choose(1000),
            ahead_bytes: 1000 + choose(5000),
            kept_bytes: 400,
            ready_max: 2,
            block_bytes: 1 + choose(100),
        };
        journal.enable_reservation(reservation);
        let mut last = 0;
        for _ in 0..10 {
            journal.set_budget(choose(40_000), false);
            for _ in 0..choose(3) {
                journal.run_next_task().expect("the data is intact");
            }
            while journal.reserve(0).expect("the data is intact") == Reserved::Some {
                if choose(4) == 0 {
                    break;
                }
            }
            journal.set_budget(0, false);
            // `kept_bytes` leaves space for a seal or a vote.
            let mut available = journal.available_bytes();
            for _ in 0..choose(3) {
                journal.run_next_task().expect("the data is intact");
            }
            journal.set_budget(0, false); // others take the space that was freed
            let before = bytes_of(&disk);
            if choose(2) == 0 {
                journal.seal().expect("the data is intact");
            }
            loop {
                let count = if choose(8) == 0 { 1 + choose(30) } else { 1 + choose(4) };
                let next = write(1, last + 1..=last + count);
                let cost = |entry: &Entry| entry.bytes() as u64 + WRITE_OVERHEAD_BYTES;
                let cost_bytes: u64 = next.entries.iter().map(cost).sum();
                if cost_bytes > available {
                    break;
                }
                journal.append_and_sync(&next).expect("the space was reserved");
                available -= cost_bytes;
                last += count;
            }
            assert!(bytes_of(&disk) <= before, "seed {seed}: a file has grown");
            let large = write(1, last + 1..=last + 300);
            match journal.append_and_sync(&large) {
                Err(JournalError::NoSpace { .. }) => refusals += 1,
                other => panic!("seed {seed}: {other:?}"),
            }
        }
        journal.set_budget(u64::MAX, false);
        journal.append_and_sync(&write(1, last + 1..=last + 1)).expect("there is space again");
        drop(journal);
        let (_, recovered) =
            recovery::open(disk, options, SnapshotId::NONE).expect("the data is intact");
        assert_eq!(recovered.entries.len() as u64, last + 1, "seed {seed}");
    }
    assert_eq!(refusals, 10 * seeds);
}

/// A disk with a quota that the journal's budget does not reflect.
#[derive(Clone, Debug)]
struct QuotaDisk {
    disk: MemoryDisk,
    left_bytes: Rc<Cell<u64>>,
    zeros_bytes: Rc<Cell<u64>>,
    /// Where the last write ended.
    written_to: Rc<Cell<u64>>,
}

impl QuotaDisk {
    /// A disk, and a journal on it that has finished preallocating.
    fn with_journal(options: Options, reservation: Reservation) -> (QuotaDisk, Journal<QuotaDisk>) {
        let disk = QuotaDisk {
            disk: MemoryDisk::new(),
            left_bytes: Rc::new(Cell::new(u64::MAX)),
            zeros_bytes: Rc::default(),
            written_to: Rc::default(),
        };
        recovery::create(&disk, options.journal_id).expect("in-memory I/O");
        let opened = recovery::open(disk.clone(), options, SnapshotId::NONE);
        let (mut journal, _) = opened.expect("in-memory I/O");
        journal.enable_reservation(reservation);
        while journal.reserve(0).expect("in-memory I/O") == Reserved::Some {}
        (disk, journal)
    }
}

#[derive(Debug)]
struct QuotaFile {
    file: <MemoryDisk as Disk>::File,
    length_bytes: u64,
    disk: QuotaDisk,
}

impl DiskFile for QuotaFile {
    fn write_at(&mut self, offset_bytes: u64, bytes: &[u8]) -> io::Result<()> {
        let end = offset_bytes + bytes.len() as u64;
        let grows = end.saturating_sub(self.length_bytes);
        let left = self.disk.left_bytes.get().checked_sub(grows);
        self.disk.left_bytes.set(left.ok_or(io::ErrorKind::QuotaExceeded)?);
        self.length_bytes += grows;
        let zeros = bytes.iter().filter(|byte| **byte == 0).count() as u64;
        self.disk.zeros_bytes.set(self.disk.zeros_bytes.get() + zeros);
        self.disk.written_to.set(end);
        self.file.write_at(offset_bytes, bytes)
    }

    fn sync(&mut self) -> io::Result<()> {
        self.file.sync()
    }
}

impl Disk for QuotaDisk {
    type File = QuotaFile;
    type Reader = <MemoryDisk as Disk>::Reader;

    fn list(&self) -> io::Result<Vec<String>> {
        self.disk.list()
    }
    fn length_bytes(&self, name: &str) -> io::Result<u64> {
        self.disk.length_bytes(name)
    }
    fn read(&self, name: &str) -> io::Result<Vec<u8>> {
        self.disk.read(name)
    }
    fn open(&self, name: &str) -> io::Result<Self::Reader> {
        self.disk.open(name)
    }
    fn create(&self, name: &str) -> io::Result<QuotaFile> {
        Ok(QuotaFile { file: self.disk.create(name)?, length_bytes: 0, disk: self.clone() })
    }
    fn reopen(&self, name: &str) -> io::Result<QuotaFile> {
        let length_bytes = self.length_bytes(name)?;
        Ok(QuotaFile { file: self.disk.reopen(name)?, length_bytes, disk: self.clone() })
    }
    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.disk.rename(from, to)
    }
    fn remove(&self, name: &str) -> io::Result<()> {
        self.left_bytes.set(self.left_bytes.get() + self.length_bytes(name)?);
        self.disk.remove(name)
    }
    fn sync_directory(&self) -> io::Result<()> {
        self.disk.sync_directory()
    }
    fn path(&self, name: &str) -> std::path::PathBuf {
        self.disk.path(name)
    }
}

/// S35: there is less space than the system reports. Preparing a spare is not retried, because each
/// attempt would fill the disk. Writes that fit still succeed.
#[test]
fn a_spare_that_does_not_fit_is_not_retried() {
    let (disk, mut journal) = QuotaDisk::with_journal(
        Options { segment_bytes: 10_000, ..OPTIONS },
        Reservation {
            step_bytes: 200,
            ahead_bytes: 600,
            kept_bytes: 0,
            ready_max: 2,
            block_bytes: 1,
        },
    );
    journal.append_and_sync(&write(1, 1..=9)).expect("there is space");
    disk.left_bytes.set(8_000);
    disk.zeros_bytes.set(0);
    for _ in 0..100 {
        journal.set_budget(u64::MAX, false);
        for _ in 0..3 {
            journal.run_next_task().expect("a full disk is not an error");
        }
    }
    let zeros = disk.zeros_bytes.get();
    assert!((1..=8_000).contains(&zeros), "it was tried once: {zeros}");
    assert_eq!(disk.left_bytes.get(), 8_000, "the partial spare was removed");
    for index in 10..100 {
        journal.append_and_sync(&write(1, index..=index)).expect("there is space");
        journal.run_next_task().expect("a full disk is not an error");
    }
}

/// Recovery copies the newest segment, which may not fit. A partial copy would take the last free
/// space from other processes until this server is started again.
#[test]
fn recovery_on_a_full_disk_leaves_no_temporary_file() {
    let options = Options { segment_bytes: 10_000, ..OPTIONS };
    let reservation = Reservation {
        step_bytes: 200,
        ahead_bytes: 600,
        kept_bytes: 0,
        ready_max: 2,
        block_bytes: 1,
    };
    let (disk, mut journal) = QuotaDisk::with_journal(options, reservation);
    journal.append_and_sync(&write(1, 1..=50)).expect("there is space");
    disk.left_bytes.set(0);
    recovery::open(disk.clone(), options, SnapshotId::NONE).expect_err("the disk is full");
    let names = disk.list().expect("in-memory I/O");
    assert!(names.iter().all(|name| name.ends_with(".seg")), "{names:?}");
    disk.left_bytes.set(u64::MAX);
    let (_, recovered) = recovery::open(disk, options, SnapshotId::NONE).expect("there is space");
    assert_eq!(recovered.entries.len(), 50);
}

/// To change part of an uncached block, the kernel must first read it. So a write ends at a block
/// boundary, or at the end of the reserved space if that comes first.
#[test]
fn writes_are_padded_to_blocks_within_reserved_space() {
    let (disk, mut journal) = QuotaDisk::with_journal(
        Options { segment_bytes: 10_000, ..OPTIONS },
        Reservation {
            step_bytes: 1_000,
            ahead_bytes: 1_000,
            kept_bytes: 0,
            ready_max: 2,
            block_bytes: 64,
        },
    );
    disk.left_bytes.set(0);
    let mut filled = 0;
    let mut at_the_end = 0;
    for index in 1.. {
        match journal.append_and_sync(&write(1, index..=index)) {
            Ok(()) => {}
            Err(JournalError::NoSpace { .. }) => break,
            Err(error) => panic!("reserved space is writable: {error}"),
        }
        let newest = disk.length_bytes(&segment_name(journal.segment())).expect("in-memory I/O");
        match disk.written_to.get() {
            end if end.is_multiple_of(64) => filled += 1,
            end if end == newest => at_the_end += 1,
            end => panic!("entry {index}: a write ends at {end} of {newest}"),
        }
    }
    assert!(filled > 10 && at_the_end > 0, "{filled} {at_the_end}");
}
