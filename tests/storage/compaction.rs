//! Snapshots and the journal together, after every crash: while a snapshot is written or received,
//! while the segments it covers are removed, and while it replaces the log. Recovery must find no
//! gap and lose nothing that was acknowledged. Rows of `scenarios.md`: S34–S38, S42.

use std::assert_matches;

use raft_server::internals::storage::disk::{
    Cuts, Disk, Files, MemoryDisk, RecordingDisk, Throttle, Urgency,
};
use raft_server::internals::storage::journal::maintenance::{SegmentTask, perform};
use raft_server::internals::storage::journal::recovery::{self, Recovered};
use raft_server::internals::storage::journal::reserve::{Reservation, Reserved, Spare};
use raft_server::internals::storage::journal::{
    Damage, Journal, JournalError, Options, is_spare, segment_name, segment_number,
};
use raft_server::internals::storage::snapshot::{
    self, Discovered, Header, SnapshotError, SnapshotFile, Snapshots,
};
use raft_server::raft::durability::{Write, WriteTicket};
use raft_server::raft::types::{
    Command, Entry, EntryId, HardState, Index, Payload, ServerId, SnapshotId, Term, Timestamp,
};

/// Segments of two or three batches.
const OPTIONS: Options =
    Options { journal_id: 0xFEED, run_id: 7, segment_bytes: 200, restored_at: Index::ZERO };

/// Preallocation in small steps, with a spare and with recycling of obsolete segments.
const RESERVATION: Reservation =
    Reservation { step_bytes: 150, ahead_bytes: 500, kept_bytes: 0, ready_max: 2, block_bytes: 1 };

/// Opens the journal, with reserved space or without.
fn open_journal(
    disk: &RecordingDisk,
    snapshot: SnapshotId,
    reserves: bool,
) -> Result<(Journal<RecordingDisk>, Recovered), JournalError> {
    let segment_bytes = if reserves { 600 } else { OPTIONS.segment_bytes };
    let options = Options { segment_bytes, ..OPTIONS };
    let (mut journal, recovered) = recovery::open(disk.clone(), options, snapshot)?;
    if reserves {
        journal.enable_reservation(RESERVATION);
        while journal.reserve(0)? == Reserved::Some {}
    }
    Ok((journal, recovered))
}

fn entry(index: u64, term: u64) -> Entry {
    let command = Command::from(format!("{index}@{term}").as_bytes());
    let id = EntryId::new(Term(term), Index(index));
    Entry { id, timestamp: Timestamp(7 * index), payload: Payload::Command(command) }
}

fn write(term: u64, indexes: std::ops::RangeInclusive<u64>) -> Write {
    let hard_state = HardState { current_term: Term(term), voted_for: Some(ServerId(1)) };
    let entries = indexes.map(|index| entry(index, term)).collect();
    Write { ticket: WriteTicket(0), hard_state: Some(hard_state), base: None, entries }
}

fn id(index: u64, term: u64) -> SnapshotId {
    SnapshotId { last: EntryId::new(Term(term), Index(index)), timestamp: Timestamp(7 * index) }
}

fn open_snapshots<D: Disk>(disk: D) -> Result<(Snapshots<D>, Discovered<D>), SnapshotError> {
    Snapshots::open(disk, snapshot::Options::new("c".to_owned()))
}

fn take<D: Disk>(
    snapshots: &Snapshots<D>,
    id: SnapshotId,
) -> Result<SnapshotFile<D>, SnapshotError> {
    let membership = vec![ServerId(1)];
    let mut writer = snapshots.begin(Header {
        cluster_id: "c".to_owned(),
        membership,
        id,
        state_hash: 1,
        keys: 2,
    })?;
    writer.item(b"the state")?;
    writer.finish()
}

fn run_all_tasks<D: Disk>(journal: &mut Journal<D>) -> Result<(), JournalError> {
    while journal.run_next_task()? {}
    Ok(())
}

/// What the server has acknowledged: the log from index 1, as if it were never compacted. Entries
/// that only a snapshot covers are placeholders and are never compared.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Model {
    hard_state: HardState,
    log: Vec<Entry>,
}

impl Model {
    fn with_write(&self, write: &Write) -> Model {
        let mut next = self.clone();
        next.hard_state = write.hard_state.unwrap_or(next.hard_state);
        for entry in &write.entries {
            next.log.truncate(entry.id.index.0 as usize - 1);
            next.log.push(entry.clone());
        }
        next
    }

    /// Recovery with this snapshot: [IS6] [IS7].
    fn with_snapshot(&self, snapshot: SnapshotId) -> Model {
        let mut next = self.clone();
        let index = snapshot.last.index.0;
        let term = snapshot.last.term.0;
        if !self.log.iter().any(|entry| entry.id == snapshot.last) {
            next.log = (1..=index).map(|index| entry(index, term)).collect();
        }
        if self.hard_state.current_term < snapshot.last.term {
            let current_term = snapshot.last.term;
            next.hard_state = HardState { current_term, voted_for: None };
        }
        next
    }

    fn is(&self, recovered: &Recovered) -> bool {
        let from = recovered.snapshot.last.index.0 as usize;
        let base = if from == 0 {
            Some(EntryId::ZERO)
        } else {
            self.log.get(from - 1).map(|entry| entry.id)
        };
        self.hard_state == recovered.hard_state
            && base == Some(recovered.snapshot.last)
            && self.log.get(from..) == Some(&recovered.entries)
    }
}

/// What the server does next. Each step changes one of the two directories only.
#[derive(Clone, Debug)]
enum Step {
    OpenSnapshots,
    /// Always right after `OpenSnapshots`.
    OpenJournal,
    Append(Write),
    /// Publish a snapshot, our own or a leader's.
    Take(SnapshotId),
    /// Perform a task without reporting the result yet.
    Perform,
    /// Run all tasks: remove or recycle the segments that the newest snapshot covers.
    Compact,
    KeepNewest,
}

/// The two directories, and what recovery may return after a crash at each moment.
struct Server {
    snapshots_disk: RecordingDisk,
    journal_disk: RecordingDisk,
    snapshots: Option<Snapshots<RecordingDisk>>,
    newest: Option<SnapshotFile<RecordingDisk>>,
    journal: Option<Journal<RecordingDisk>>,
    /// A task's result that has not been reported yet.
    done: Option<Result<Option<Spare<<RecordingDisk as Disk>::File>>, JournalError>>,
    /// Whether the journal reserves its space.
    reserves: bool,
    /// How many operations each directory has seen, and the states allowed then.
    moments: Vec<((usize, usize), Vec<Model>)>,
}

impl Server {
    fn new(reserves: bool) -> Server {
        let journal_disk = RecordingDisk::default();
        recovery::create(&journal_disk, OPTIONS.journal_id).expect("no fault is injected");
        let mut server = Server {
            snapshots_disk: RecordingDisk::default(),
            journal_disk,
            snapshots: None,
            newest: None,
            journal: None,
            done: None,
            reserves,
            moments: Vec::new(),
        };
        server.moments.push((server.now(), vec![Model::default()]));
        server
    }

    fn now(&self) -> (usize, usize) {
        (self.snapshots_disk.operations(), self.journal_disk.operations())
    }

    fn models(&self) -> Vec<Model> {
        self.moments.last().expect("the list is never empty").1.clone()
    }

    fn newest_id(&self) -> SnapshotId {
        self.newest.as_ref().map_or(SnapshotId::NONE, SnapshotFile::id)
    }

    /// Runs a step, and records the allowed states during and after it.
    fn step(&mut self, step: &Step) -> Result<(), String> {
        let before = self.models();
        let from = self.now();
        let (result, after) = self.act(step, &before);
        let mut during = before;
        during.extend(after.clone());
        let to = self.now();
        for snapshots in from.0..=to.0 {
            for journal in from.1..=to.1 {
                self.moments.push(((snapshots, journal), during.clone()));
            }
        }
        let last = if result.is_ok() { after } else { during };
        self.moments.push((to, last));
        result
    }

    fn act(&mut self, step: &Step, before: &[Model]) -> (Result<(), String>, Vec<Model>) {
        let same = before.to_vec();
        match step {
            Step::OpenSnapshots => {
                self.snapshots = None;
                self.newest = None;
                self.journal = None;
                self.done = None;
                let opened = open_snapshots(self.snapshots_disk.clone()).map(|(opened, found)| {
                    assert!(found.damaged.is_empty(), "{:?}", found.damaged);
                    self.snapshots = Some(opened);
                    self.newest = found.newest;
                });
                (opened.map_err(|error| error.to_string()), same)
            }
            Step::OpenJournal => {
                match open_journal(&self.journal_disk, self.newest_id(), self.reserves) {
                    Ok((journal, recovered)) => {
                        let is = same.iter().find(|model| model.is(&recovered)).cloned();
                        let model = is.unwrap_or_else(|| panic!("{recovered:?}, not {same:?}"));
                        self.journal = Some(journal);
                        (Ok(()), vec![model])
                    }
                    Err(error) => (Err(error.to_string()), same),
                }
            }
            Step::Append(write) => {
                let journal = self.journal.as_mut().expect("open comes first");
                let written = journal.append_and_sync(write).map_err(|error| error.to_string());
                (written, before.iter().map(|model| model.with_write(write)).collect())
            }
            Step::Take(id) => {
                let taken = take(self.snapshots.as_ref().expect("open comes first"), *id);
                let taken = taken.map(|file| self.newest = Some(file));
                let after = before.iter().map(|model| model.with_snapshot(*id)).collect();
                (taken.map_err(|error| error.to_string()), after)
            }
            Step::Perform => {
                let newest = self.newest_id();
                let journal = self.journal.as_mut().expect("open comes first");
                journal.snapshot_published(newest);
                let task = journal.take_task();
                let done = task.map(|task| perform(&self.journal_disk, &task, &Throttle::Full));
                let result = match &done {
                    Some(Err(error)) => Err(error.to_string()),
                    _ => Ok(()),
                };
                self.done = done;
                (result, same)
            }
            Step::Compact => {
                let newest = self.newest_id();
                let journal = self.journal.as_mut().expect("open comes first");
                journal.snapshot_published(newest);
                let reported = self.done.take().map_or(Ok(()), |done| journal.finish_task(done));
                let compacted = reported.and_then(|()| run_all_tasks(journal));
                (compacted.map_err(|error| error.to_string()), same)
            }
            Step::KeepNewest => {
                let newest = self.newest.clone().expect("one was taken");
                let snapshots = self.snapshots.as_ref().expect("open comes first");
                let kept = snapshots.keep_only(&newest).map(|_| ());
                (kept.map_err(|error| error.to_string()), same)
            }
        }
    }
}

/// Elections, truncations, local snapshots, and two from a leader: one beyond the log, and one at
/// an index where the log has another term.
fn workload() -> Vec<Step> {
    let based = |write: Write, base: SnapshotId| Step::Append(Write { base: Some(base), ..write });
    let mut steps = vec![
        Step::OpenSnapshots,
        Step::OpenJournal,
        Step::Append(write(1, 1..=4)),
        Step::Append(write(1, 5..=8)),
        Step::Take(id(6, 1)),
        Step::Compact,
        Step::KeepNewest,
        Step::Append(write(2, 7..=9)),
        Step::OpenSnapshots,
        Step::OpenJournal,
        Step::Append(write(2, 10..=12)),
        Step::Append(write(2, 13..=14)),
        Step::Take(id(12, 2)),
        Step::KeepNewest,
        Step::Perform,
        Step::Append(write(2, 15..=15)),
        Step::Compact,
        Step::Append(write(2, 16..=16)),
        Step::Take(id(30, 3)),
        based(write(3, 31..=32), id(30, 3)),
        Step::Compact,
        Step::KeepNewest,
        Step::OpenSnapshots,
        Step::OpenJournal,
        Step::Append(write(3, 33..=36)),
        Step::Append(write(3, 37..=38)),
        Step::Take(id(35, 4)),
        based(write(4, 36..=37), id(35, 4)),
        Step::Append(write(4, 38..=40)),
        Step::Take(id(40, 4)),
        Step::Compact,
        Step::KeepNewest,
        Step::Perform,
        Step::Append(write(4, 41..=44)),
        Step::Append(write(4, 45..=46)),
        Step::Compact,
        Step::OpenSnapshots,
        Step::OpenJournal,
        Step::Append(write(4, 47..=47)),
    ];
    // Enough writes that every recycled segment is used.
    for index in (48..=78).step_by(3) {
        steps.push(Step::Append(write(4, index..=index)));
        steps.push(Step::Append(write(4, index + 1..=index + 2)));
        steps.push(Step::Take(id(index, 4)));
        steps.push(if index % 2 == 0 { Step::Compact } else { Step::Perform });
        steps.push(Step::KeepNewest);
    }
    steps
}

fn run(reserves: bool) -> Server {
    let mut server = Server::new(reserves);
    for step in workload() {
        server.step(&step).expect("no fault is injected");
    }
    server
}

/// Recovers from a crash state, then writes, compacts and restarts.
fn check(snapshots: &Files, journal: &Files, allowed: &[Model]) {
    let context = || format!("allowed {allowed:#?}, from {snapshots:?} and {journal:?}");
    let (opened, found) =
        open_snapshots(RecordingDisk::new(snapshots)).expect("no fault is injected");
    assert!(found.damaged.is_empty(), "{:?}, {}", found.damaged, context());
    let disk = RecordingDisk::new(journal);
    let start = |snapshot| {
        let opened = recovery::open(disk.clone(), OPTIONS, snapshot);
        opened.unwrap_or_else(|error| panic!("refused: {error}, {}", context()))
    };
    let (mut journal, recovered) = start(found.id());
    let model = allowed.iter().find(|model| model.is(&recovered));
    let model = model.unwrap_or_else(|| panic!("recovered {recovered:#?}, {}", context()));
    let next = model.log.len() as u64 + 1;
    journal.append_and_sync(&write(9, next..=next)).expect("no fault is injected");
    run_all_tasks(&mut journal).expect("no fault is injected");
    let model = model.with_write(&write(9, next..=next));
    assert!(model.is(&start(found.id()).1), "{}", context());
    let newest = id(next, 9);
    take(&opened, newest).expect("no fault is injected");
    assert!(model.is(&start(newest).1), "{}", context());
}

fn check_moment(server: &Server, moment: &((usize, usize), Vec<Model>), cuts: Cuts) -> u64 {
    let ((snapshots, journal), allowed) = moment;
    let mut states: Vec<Files> = Vec::new();
    server.snapshots_disk.crash_states(*snapshots, cuts, &mut |files| states.push(files));
    states.sort();
    states.dedup();
    let mut checked = 0;
    server.journal_disk.crash_states(*journal, cuts, &mut |journal| {
        for snapshots in &states {
            check(snapshots, &journal, allowed);
            checked += 1;
        }
    });
    checked
}

/// S36, S37, S38, S42: the power fails after any operation on either directory.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn every_crash_state_has_a_snapshot_and_the_log_after_it() {
    for (reserves, least) in [(false, 8), (true, 2)] {
        let server = run(reserves);
        assert!(server.journal.as_ref().is_some_and(|journal| journal.segment() > least));
        assert!(
            server.journal_disk.list().expect("in-memory I/O").len() < 5,
            "old segments are gone"
        );
        assert_eq!(server.snapshots_disk.list().expect("in-memory I/O").len(), 1);
        let mut recoveries = 0;
        for moment in &server.moments {
            recoveries += check_moment(&server, moment, Cuts::Every);
        }
        println!("{recoveries} crash states of {:?} operations, 0 wrong", server.now());
        assert!(recoveries > 1000, "the workload has become too small: {recoveries}");
    }
}

/// S34, S35: each operation on either directory fails once. The process restarts, continues and
/// compacts, and then the power fails.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn every_failed_operation_leaves_a_snapshot_and_the_log_after_it() {
    for reserves in [false, true] {
        fail_each_operation(reserves);
    }
}

fn fail_each_operation(reserves: bool) {
    let (snapshots, journal) = run(reserves).now();
    let first = Server::new(reserves).now().1;
    let mut recoveries = 0;
    let mut fail = |place: &dyn Fn(&Server) -> RecordingDisk, failing: usize| {
        let mut server = Server::new(reserves);
        place(&server).fail_at(failing);
        for step in workload() {
            if server.step(&step).is_err() {
                break;
            }
        }
        server.step(&Step::OpenSnapshots).expect("only one operation fails");
        server.step(&Step::OpenJournal).expect("only one operation fails");
        let [model] = &server.models()[..] else { panic!("recovery picks one state") };
        let last = model.log.len() as u64;
        server
            .step(&Step::Append(write(5, last + 1..=last + 2)))
            .expect("only one operation fails");
        server.step(&Step::Take(id(last + 1, 5))).expect("only one operation fails");
        server.step(&Step::KeepNewest).expect("only one operation fails");
        server.step(&Step::Compact).expect("only one operation fails");
        recoveries += check_moment(&server, server.moments.last().expect("many"), Cuts::Few);
    };
    for failing in 0..snapshots {
        fail(&|server: &Server| server.snapshots_disk.clone(), failing);
    }
    for failing in first..journal {
        fail(&|server: &Server| server.journal_disk.clone(), failing);
    }
    println!("{recoveries} crash states after a failed operation, 0 wrong");
    assert!(recoveries > 200, "the workload has become too small: {recoveries}");
}

/// Entries 1 to 20 in segments of their own, without those that a snapshot of entry 10 covers.
fn compacted() -> MemoryDisk {
    let disk = MemoryDisk::new();
    recovery::create(&disk, OPTIONS.journal_id).expect("in-memory I/O");
    let options = Options { segment_bytes: 1, ..OPTIONS };
    let (mut journal, _) =
        recovery::open(disk.clone(), options, SnapshotId::NONE).expect("in-memory I/O");
    for index in 1..=20 {
        journal.append_and_sync(&write(1, index..=index)).expect("in-memory I/O");
    }
    journal.snapshot_published(id(10, 1));
    run_all_tasks(&mut journal).expect("in-memory I/O");
    disk
}

fn open(disk: &MemoryDisk, snapshot: SnapshotId) -> Result<Recovered, JournalError> {
    recovery::open(disk.clone(), OPTIONS, snapshot).map(|(_, recovered)| recovered)
}

/// S37, S38: entries that are not in the journal must be in a snapshot.
#[test]
fn a_gap_between_snapshot_and_log_is_refused() {
    for snapshot in [SnapshotId::NONE, id(9, 1)] {
        let refused = open(&compacted(), snapshot).expect_err("entry 10 is nowhere");
        let JournalError::Damaged { damage, .. } = &refused else { panic!("{refused}") };
        assert_eq!(*damage, Damage::Uncovered { needed: Index(10), snapshot });
    }
    for index in 10..=20 {
        let recovered = open(&compacted(), id(index, 1)).expect("all is there");
        assert_eq!(recovered.entries.len() as u64, 20 - index);
    }
    // A snapshot beyond the log, or of another entry than the log's, discards the log.
    for (index, term) in [(30, 1), (15, 2), (20, 7)] {
        let disk = compacted();
        let recovered = open(&disk, id(index, term)).expect("the snapshot is all there is");
        assert!(recovered.entries.is_empty());
        assert!(open(&disk, id(index, term)).expect("again").entries.is_empty());
        let refused = open(&disk, id(10, 1)).expect_err("the log begins after the newer snapshot");
        assert_matches!(refused, JournalError::Damaged { .. }, "{refused}");
    }
}

/// S42: a missing segment is noticed, unless the snapshot covers all its entries.
#[test]
fn a_missing_segment_is_refused_unless_a_snapshot_covers_it() {
    let names = compacted().list().expect("in-memory I/O");
    let segments: Vec<u64> = names.iter().filter_map(|name| segment_number(name)).collect();
    let oldest = segments[0];
    assert!(oldest > 5, "old segments are gone: {segments:?}");
    for &segment in &segments[..segments.len() - 1] {
        let disk = compacted();
        disk.remove(&segment_name(segment)).expect("in-memory I/O");
        assert!(open(&disk, id(10, 1)).is_err(), "segment {segment} is needed");
        // The oldest segment has entry 11, and each later one has the next entry.
        let covered = 11 + segment - oldest;
        assert!(open(&disk, id(covered - 1, 1)).is_err());
        let recovered = open(&disk, id(covered, 1)).expect("the snapshot covers it");
        assert_eq!(recovered.entries.len() as u64, 20 - covered);
    }
}

/// This includes the head of the oldest remaining segment.
#[test]
fn flipped_bits_in_a_compacted_journal_are_detected() {
    let disk = compacted();
    let expected = open(&disk, id(10, 1)).expect("the data is intact").entries;
    let names = disk.list().expect("in-memory I/O");
    let newest = names.iter().max().expect("there are some").clone();
    for name in names {
        let bytes = disk.read(&name).expect("in-memory I/O");
        for bit in 0..bytes.len() * 8 {
            let mut flipped = bytes.clone();
            flipped[bit / 8] ^= 1 << (bit % 8);
            disk.overwrite(&name, flipped);
            let read = recovery::open(copy(&disk), OPTIONS, id(10, 1));
            let in_the_seal = name == newest && bit / 8 >= bytes.len() - 48;
            match read {
                Ok((_, recovered)) => {
                    assert!(in_the_seal, "bit {bit} of {name} went unnoticed");
                    assert_eq!(recovered.entries, expected);
                }
                Err(JournalError::Damaged { .. }) => {}
                Err(error) => panic!("bit {bit} of {name}: {error}"),
            }
        }
        disk.overwrite(&name, bytes);
    }
}

fn copy(disk: &MemoryDisk) -> MemoryDisk {
    let copied = MemoryDisk::new();
    for name in disk.list().expect("in-memory I/O") {
        copied.overwrite(&name, disk.read(&name).expect("in-memory I/O"));
    }
    copied
}

/// A partitioned leader may write a long tail that is later replaced. If those entries counted, no
/// later segment could be removed until a snapshot covered their indexes.
#[test]
fn replaced_entries_keep_no_segment() {
    let options = Options { segment_bytes: 1, ..OPTIONS };
    for restarts in [false, true] {
        let disk = MemoryDisk::new();
        recovery::create(&disk, OPTIONS.journal_id).expect("in-memory I/O");
        let start = |snapshot| recovery::open(disk.clone(), options, snapshot);
        let (mut journal, _) = start(SnapshotId::NONE).expect("it is new");
        journal.append_and_sync(&write(1, 1..=9)).expect("in-memory I/O");
        let replaced = journal.segment();
        journal.append_and_sync(&write(2, 5..=8)).expect("in-memory I/O");
        if restarts {
            (journal, _) = start(SnapshotId::NONE).expect("the data is intact");
        }
        journal.snapshot_published(id(8, 2));
        run_all_tasks(&mut journal).expect("in-memory I/O");
        assert!(disk.read(&segment_name(replaced)).is_err(), "it stays, restarts={restarts}");
        // This snapshot can no longer be matched against the log.
        assert_matches!(start(id(4, 1)), Err(JournalError::Damaged { .. }));
        let (mut journal, recovered) = start(id(5, 2)).expect("it covers what is missing");
        assert_eq!(recovered.entries, [entry(6, 2), entry(7, 2), entry(8, 2)]);
        journal.append_and_sync(&write(3, 8..=9)).expect("in-memory I/O");
        let (_, recovered) = start(id(5, 2)).expect("the data is intact");
        assert_eq!(recovered.entries, [entry(6, 2), entry(7, 2), entry(8, 3), entry(9, 3)]);
        let (mut journal, recovered) = start(id(9, 3)).expect("a later one will do, too");
        assert!(recovered.entries.is_empty());
        journal.append_and_sync(&write(3, 10..=10)).expect("in-memory I/O");
        let (_, recovered) = start(id(9, 3)).expect("the data is intact");
        assert_eq!(recovered.entries, [entry(10, 3)]);
    }
}

/// S30, S35: a recycled segment has stale batches after the new ones. They are ignored wherever the
/// newest batch is torn, and a synced batch is never treated as torn.
#[test]
fn stale_batches_of_a_recycled_segment_are_ignored() {
    for block_bytes in [1, 16] {
        cut_a_write_over_stale_batches(block_bytes);
    }
}

fn cut_a_write_over_stale_batches(block_bytes: u64) {
    let disk = MemoryDisk::new();
    recovery::create(&disk, OPTIONS.journal_id).expect("in-memory I/O");
    let options = Options { segment_bytes: 600, ..OPTIONS };
    let opened = recovery::open(disk.clone(), options, SnapshotId::NONE);
    let (mut journal, _) = opened.expect("in-memory I/O");
    journal.enable_reservation(Reservation { block_bytes, ..RESERVATION });
    let mut index = 0;
    let append = |journal: &mut Journal<MemoryDisk>, index: &mut u64| {
        *index += 1;
        journal.append_and_sync(&write(1, *index..=*index)).expect("there is space");
        while journal.reserve(0).expect("in-memory I/O") == Reserved::Some {}
    };
    while journal.segment() < 5 {
        append(&mut journal, &mut index);
        // The snapshot lags by one entry, so the previous segment stays and the spare is reused.
        journal.snapshot_published(id(index - 1, 1));
        run_all_tasks(&mut journal).expect("in-memory I/O");
    }
    append(&mut journal, &mut index);
    let name = segment_name(journal.segment());
    let before = disk.read(&name).expect("in-memory I/O");
    let known = id(index - 2, 1);
    journal.append_and_sync(&write(1, index + 1..=index + 1)).expect("there is space");
    let after = disk.read(&name).expect("in-memory I/O");
    assert_eq!(before.len(), after.len(), "what is reserved does not grow");
    let changed: Vec<usize> = (0..before.len()).filter(|&at| before[at] != after[at]).collect();
    let first = changed[0];
    let last = changed[changed.len() - 1];
    assert!(before[last + 1..].iter().any(|&byte| byte != 0), "it has been used before");
    let mut is_complete = false;
    for cut in first..=last {
        let torn = MemoryDisk::new();
        for name in disk.list().expect("in-memory I/O") {
            torn.overwrite(&name, disk.read(&name).expect("in-memory I/O"));
        }
        torn.overwrite(&name, [&after[..=cut], &before[cut + 1..]].concat());
        let (_, recovered) = recovery::open(torn.clone(), options, known).expect("it is torn");
        let ends = recovered.entries.last().map(|entry| entry.id.index.0);
        // The batch may be followed by padding.
        is_complete |= cut as u64 + block_bytes > last as u64 && ends == Some(index + 1);
        assert_eq!(ends, Some(if is_complete { index + 1 } else { index }), "cut at {cut}");
        let listed = torn.list().expect("in-memory I/O");
        assert!(!listed.iter().any(|name| is_spare(name)), "recovery removes spares");
    }
    assert!(is_complete);
}

/// A journal under continuous load, with snapshots and maintenance.
struct Busy {
    disk: RecordingDisk,
    journal: Journal<RecordingDisk>,
    index: u64,
}

impl Busy {
    fn new() -> Busy {
        let disk = RecordingDisk::default();
        recovery::create(&disk, OPTIONS.journal_id).expect("in-memory I/O");
        let (journal, _) = open_journal(&disk, SnapshotId::NONE, true).expect("in-memory I/O");
        let mut busy = Busy { disk, journal, index: 0 };
        while busy.journal.segment() < 6 {
            busy.write();
            busy.compact();
        }
        busy
    }

    /// Writes an entry, then reserves space. Returns the reservation's result.
    fn write(&mut self) -> Reserved {
        self.index += 1;
        let next = write(1, self.index..=self.index);
        self.journal.append_and_sync(&next).expect("there is space");
        self.journal.reserve(0).expect("in-memory I/O")
    }

    /// Publishes a snapshot of all but the last entry, and runs the resulting tasks.
    fn compact(&mut self) {
        self.journal.snapshot_published(id(self.index - 1, 1));
        run_all_tasks(&mut self.journal).expect("in-memory I/O");
    }

    fn bytes(&self) -> u64 {
        let listed = self.disk.list().expect("in-memory I/O");
        listed.iter().map(|name| self.disk.length_bytes(name).expect("the file exists")).sum()
    }
}

/// In the steady state a write creates, extends and removes no file: a new segment is a renamed
/// spare. The journal's total size does not grow.
#[test]
fn a_busy_journal_with_plenty_of_space_only_overwrites() {
    let mut busy = Busy::new();
    let bytes = busy.bytes();
    let segment = busy.journal.segment();
    let mut written = 0;
    while busy.journal.segment() < segment + 20 {
        let before = busy.disk.operations();
        let segment = busy.journal.segment();
        assert_eq!(busy.write(), Reserved::Enough, "all of it was reserved before");
        // A write and a sync; a rename and a sync of the directory.
        let usual = if busy.journal.segment() > segment { 4 } else { 2 };
        assert_eq!(busy.disk.operations() - before, usual, "entry {}", busy.index);
        busy.compact();
        assert!(busy.bytes() <= bytes, "{} bytes, and {bytes} before", busy.bytes());
        written += 1;
    }
    assert!(written > 40, "the segments have become too short");
}

/// Rotating to a ready spare is cheaper than extending the segment, however short it is.
#[test]
fn a_ready_spare_is_preferred_to_extending() {
    let disk = RecordingDisk::default();
    recovery::create(&disk, OPTIONS.journal_id).expect("in-memory I/O");
    let (mut journal, _) = open_journal(&disk, SnapshotId::NONE, true).expect("in-memory I/O");
    assert_eq!(journal.take_task(), None, "nothing has been written");
    journal.append_and_sync(&write(1, 1..=4)).expect("there is space");
    assert!(journal.run_next_task().expect("in-memory I/O"), "a spare is prepared");
    assert!(!journal.run_next_task().expect("in-memory I/O"), "and no second one");
    for index in 5..20 {
        assert_eq!(journal.reserve(0).expect("in-memory I/O"), Reserved::Enough);
        journal.append_and_sync(&write(1, index..=index)).expect("there is space");
        if journal.segment() > 1 {
            let length = disk.length_bytes(&segment_name(1)).expect("in-memory I/O");
            return assert!(length < 600, "it was left early, at {length} bytes");
        }
    }
    panic!("the spare is not used");
}

/// The journal keeps only the ready spare that `available_bytes` has counted on.
#[test]
fn spares_are_removed_when_space_is_short() {
    let mut busy = Busy::new();
    let spares = |busy: &Busy| {
        let listed = busy.disk.list().expect("in-memory I/O");
        listed.iter().filter(|name| is_spare(name)).count()
    };
    let segment = busy.journal.segment();
    while busy.journal.segment() < segment + 5 {
        busy.write();
    }
    busy.compact();
    assert_eq!(spares(&busy), 3, "two ready spares and the inline one");
    let available = busy.journal.available_bytes();
    busy.journal.set_budget(0, false);
    run_all_tasks(&mut busy.journal).expect("in-memory I/O");
    assert_eq!(spares(&busy), 2);
    assert_eq!(
        busy.journal.available_bytes(),
        available,
        "removing spares keeps the available space"
    );
    let before = busy.bytes();
    for _ in 0..100 {
        busy.write();
        busy.compact();
        busy.journal.set_budget(1_000, true);
    }
    assert!(busy.bytes() <= before, "{} bytes, and {before} before", busy.bytes());
    assert_eq!(spares(&busy), 1, "segments are removed and not kept");
}

/// Otherwise, with free space at the threshold, spares would be created and removed in a loop.
#[test]
fn a_spare_is_prepared_only_if_it_can_be_kept() {
    for budget in (0..20_000).step_by(100) {
        let disk = RecordingDisk::default();
        recovery::create(&disk, OPTIONS.journal_id).expect("in-memory I/O");
        let options = Options { segment_bytes: 600, ..OPTIONS };
        let opened = recovery::open(disk.clone(), options, SnapshotId::NONE);
        let (mut journal, _) = opened.expect("in-memory I/O");
        // The inline spare is large enough: no other spare has to stay.
        journal.enable_reservation(Reservation { ahead_bytes: 700, ..RESERVATION });
        while journal.reserve(0).expect("in-memory I/O") == Reserved::Some {}
        journal.append_and_sync(&write(1, 1..=4)).expect("there is space");
        let before = disk.operations();
        for _ in 0..10 {
            journal.set_budget(budget, false);
            for _ in 0..3 {
                journal.run_next_task().expect("in-memory I/O");
            }
        }
        // A spare of 600 bytes in steps of 150: made once, or not at all.
        assert!(disk.operations() - before <= 10, "with a budget of {budget} bytes");
    }
}

/// While the disk is filling up, other files need the space.
#[test]
fn a_spare_is_not_prepared_while_space_is_short() {
    let disk = MemoryDisk::new();
    let urgency = Urgency::default();
    let throttle = Throttle::Considerate(urgency.clone());
    let prepare =
        SegmentTask::Prepare { spare: "spare-1.seg".to_owned(), bytes: 600, step_bytes: 150 };
    urgency.set(true);
    assert!(perform(&disk, &prepare, &throttle).expect("in-memory I/O").is_none());
    assert!(disk.list().expect("in-memory I/O").is_empty());
    urgency.set(false);
    assert!(perform(&disk, &prepare, &throttle).expect("in-memory I/O").is_some());
}
