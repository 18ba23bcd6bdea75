//! Recovery from every state that a crash could leave. A workload runs on a disk that records each
//! operation. The power may fail after any of them, and each unsynced write may be kept, lost, torn
//! or zeroed. Recovery must return exactly what was acknowledged, with or without the one write in
//! flight. Rows of `scenarios.md`: S28, S29, S33–S36, S41–S43.

use std::assert_matches;

use raft_server::internals::storage::disk::{Cuts, Disk, Files, RecordingDisk};
use raft_server::internals::storage::journal::recovery::{self, Recovered};
use raft_server::internals::storage::journal::reserve::{Reservation, Reserved};
use raft_server::internals::storage::journal::{Journal, JournalError, Options, segment_name};
use raft_server::raft::durability::{Write, WriteTicket};
use raft_server::raft::types::{
    Command, Entry, EntryId, HardState, Index, Payload, ServerId, SnapshotId, Term, Timestamp,
};

/// Segments of two or three batches, so that rotation is frequent.
const OPTIONS: Options =
    Options { journal_id: 0xFEED, run_id: 7, segment_bytes: 300, restored_at: Index::ZERO };

/// Preallocation in small steps, with a spare that fits one write.
const RESERVATION: Reservation =
    Reservation { step_bytes: 100, ahead_bytes: 400, kept_bytes: 0, ready_max: 2, block_bytes: 16 };

/// What a journal holds.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Model {
    hard_state: HardState,
    entries: Vec<Entry>,
}

impl Model {
    fn with(&self, write: &Write) -> Model {
        let mut next = self.clone();
        next.hard_state = write.hard_state.unwrap_or(next.hard_state);
        for entry in &write.entries {
            next.entries.truncate(entry.id.index.0 as usize - 1);
            next.entries.push(entry.clone());
        }
        next
    }
}

/// What the server does next.
#[derive(Clone, Debug)]
enum Step {
    Create,
    /// Open, or reopen after `kill -9` (no power loss).
    Open,
    Append(Write),
    Seal,
}

/// A disk, and what had been acknowledged after each of its operations.
#[derive(Debug)]
struct History {
    disk: RecordingDisk,
    /// Whether the journal reserves its space.
    reserves: bool,
    /// For each number of operations: what recovery may return after a crash at that point.
    allowed: Vec<Allowed>,
}

#[derive(Clone, Debug)]
struct Allowed {
    /// Whether the journal's creation has been reported as done.
    created: bool,
    /// The highest incarnation that recovery has returned.
    incarnation: Option<u64>,
    models: Vec<Model>,
}

fn entry(index: u64, term: u64) -> Entry {
    let payload = match index % 3 {
        0 => Payload::Noop,
        _ => Payload::Command(Command::from(format!("{index}@{term}").as_bytes())),
    };
    Entry { id: EntryId::new(Term(term), Index(index)), timestamp: Timestamp(7 * index), payload }
}

fn hard_state(term: u64, vote: u32) -> Option<HardState> {
    let voted_for = (vote > 0).then_some(ServerId(vote));
    Some(HardState { current_term: Term(term), voted_for })
}

fn append(
    hard_state: Option<HardState>,
    term: u64,
    indexes: std::ops::RangeInclusive<u64>,
) -> Step {
    let entries = indexes.map(|index| entry(index, term)).collect();
    Step::Append(Write { ticket: WriteTicket(0), hard_state, base: None, entries })
}

/// Elections, entries, truncation, seals and rotation, with restarts in between.
#[expect(clippy::reversed_empty_ranges, reason = "a hard state without entries")]
fn workload() -> Vec<Step> {
    vec![
        Step::Create,
        Step::Open,
        append(hard_state(1, 0), 1, 1..=0),
        append(hard_state(1, 2), 1, 1..=2),
        Step::Seal,
        append(None, 1, 3..=5),
        append(hard_state(2, 0), 2, 4..=4),
        append(hard_state(2, 3), 2, 1..=0),
        Step::Open,
        append(None, 2, 5..=5),
        append(None, 2, 6..=8),
        Step::Seal,
        append(hard_state(4, 1), 4, 2..=2),
        Step::Open,
        Step::Open,
        append(None, 4, 3..=4),
        Step::Seal,
        append(hard_state(5, 1), 5, 1..=0),
    ]
}

/// Runs the steps. When one fails, the process exits and is restarted, as by a supervisor. Then the
/// remaining steps follow.
fn run(disk: RecordingDisk, steps: &[Step], allowed: Allowed, reserves: bool) -> History {
    let mut history = History { disk, reserves, allowed: vec![allowed] };
    let mut journal: Option<Journal<RecordingDisk>> = None;
    for step in steps {
        if history.take(step, &mut journal).is_err() {
            // A poisoned journal acknowledges nothing, even though the disk works again (S34).
            if let Some(poisoned) = &mut journal {
                assert_matches!(poisoned.seal(), Err(JournalError::Poisoned));
            }
            if !history.now().created {
                history.take(&Step::Create, &mut journal).expect("only one operation fails");
            }
            history.take(&Step::Open, &mut journal).expect("only one operation fails");
        }
    }
    history
}

impl History {
    fn now(&self) -> &Allowed {
        self.allowed.last().expect("the list is never empty")
    }

    fn take(
        &mut self,
        step: &Step,
        journal: &mut Option<Journal<RecordingDisk>>,
    ) -> Result<(), JournalError> {
        let before = self.now().clone();
        let mut during = before.clone();
        let mut after = before.clone();
        let result = match step {
            Step::Create => {
                after.created = true;
                // As `init` does, before it makes another attempt.
                let _ = self.disk.remove(&segment_name(1));
                recovery::create(&self.disk, OPTIONS.journal_id)
            }
            Step::Open => reopen(&self.disk, journal, self.reserves).map(|recovered| {
                let model = Model { hard_state: recovered.hard_state, entries: recovered.entries };
                assert!(before.models.contains(&model), "read {model:?}, allowed {before:?}");
                assert!(
                    Some(recovered.incarnation) > before.incarnation,
                    "an incarnation was reused"
                );
                after.models = vec![model];
                after.incarnation = Some(recovered.incarnation);
            }),
            Step::Append(write) => {
                let [model] = before.models.as_slice() else { panic!("open comes first") };
                let next = adjust_to_log(write, model);
                after.models = vec![model.with(&next)];
                during.models.extend(after.models.clone());
                let journal = journal.as_mut().expect("open comes first");
                // As the log writer does between two writes.
                let reserved = journal.reserve(0).and_then(|_| journal.reserve(0));
                let prepared = reserved.and_then(|_: Reserved| journal.run_next_task());
                prepared.and_then(|_| journal.append_and_sync(&next))
            }
            Step::Seal => journal.as_mut().expect("open comes first").seal().map(|_| ()),
        };
        self.allowed.resize(self.disk.operations().max(self.allowed.len()), during.clone());
        match result {
            Ok(()) if self.allowed.len() > self.disk.operations() => {
                *self.allowed.last_mut().expect("the list is never empty") = after;
            }
            Ok(()) => self.allowed.push(after),
            Err(_) if self.allowed.len() > self.disk.operations() => {}
            Err(_) => self.allowed.push(during),
        }
        result
    }
}

/// Opens the journal in a new process. The old process is gone, even if this fails.
fn reopen(
    disk: &RecordingDisk,
    journal: &mut Option<Journal<RecordingDisk>>,
    reserves: bool,
) -> Result<Recovered, JournalError> {
    *journal = None;
    let segment_bytes = if reserves { 500 } else { OPTIONS.segment_bytes };
    let options = Options { segment_bytes, ..OPTIONS };
    let (mut opened, recovered) = recovery::open(disk.clone(), options, SnapshotId::NONE)?;
    if reserves {
        opened.enable_reservation(RESERVATION);
    }
    *journal = Some(opened);
    Ok(recovered)
}

/// After a failure the log may be shorter than the workload assumes. The write then starts at its
/// end.
fn adjust_to_log(write: &Write, model: &Model) -> Write {
    let mut write = write.clone();
    if write.hard_state.is_none() && model.hard_state == HardState::default() {
        write.hard_state = hard_state(1, 0);
    }
    if let Some(next) = write.hard_state {
        assert!(
            next.current_term >= model.hard_state.current_term,
            "the workload's terms increase"
        );
    }
    let term = write.hard_state.unwrap_or(model.hard_state).current_term;
    let first = write.entries.first().map_or(1, |entry| entry.id.index.0);
    let first = first.min(model.entries.len() as u64 + 1);
    for (index, old) in (first..).zip(&mut write.entries) {
        *old = entry(index, term.0);
    }
    write
}

/// Recovers one crash state and compares it with what was acknowledged.
fn check(files: &Files, allowed: &Allowed) -> Option<RecordingDisk> {
    let disk = RecordingDisk::new(files);
    match recovery::open(disk.clone(), OPTIONS, SnapshotId::NONE) {
        Ok((_, recovered)) => {
            let model = Model { hard_state: recovered.hard_state, entries: recovered.entries };
            assert!(
                allowed.models.contains(&model),
                "recovered {model:#?}, allowed {allowed:#?}, from {files:?}"
            );
            assert!(Some(recovered.incarnation) > allowed.incarnation, "an incarnation was reused");
            Some(disk)
        }
        Err(error) => {
            assert!(!allowed.created, "refused: {error}, allowed {allowed:#?}, from {files:?}");
            None
        }
    }
}

/// Calls `each` for every crash state of a run, starting at operation `from`.
fn check_all(history: &History, from: usize, cuts: Cuts, each: &mut dyn FnMut(&Files, &Allowed)) {
    assert_eq!(history.allowed.len(), history.disk.operations() + 1);
    for (operations, allowed) in history.allowed.iter().enumerate().skip(from) {
        history.disk.crash_states(operations, cuts, &mut |files| each(&files, allowed));
    }
}

fn nothing_acknowledged() -> Allowed {
    Allowed { created: false, incarnation: None, models: vec![Model::default()] }
}

/// S28, S29, S33, S36, S41, S42: the power fails at any point, and any unsynced data may be lost.
#[test]
fn every_crash_state_recovers_what_was_acknowledged() {
    for reserves in [false, true] {
        let history = run(RecordingDisk::default(), &workload(), nothing_acknowledged(), reserves);
        let mut recoveries = 0_u64;
        check_all(&history, 0, Cuts::Every, &mut |files, allowed| {
            check(files, allowed);
            recoveries += 1;
        });
        println!("{recoveries} crash states of {} operations, 0 wrong", history.disk.operations());
        assert!(recoveries > 5_000, "the workload has become too small: {recoveries}");
    }
}

/// A second crash interrupts the recovery from the first, or the write after it.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_crash_during_recovery_loses_nothing() {
    let history = run(RecordingDisk::default(), &workload(), nothing_acknowledged(), false);
    let mut recoveries = 0_u64;
    check_all(&history, 0, Cuts::Every, &mut |files, allowed| {
        if check(files, allowed).is_none() {
            return;
        }
        let steps = [Step::Open, append(hard_state(9, 1), 9, 1..=1)];
        let again = run(RecordingDisk::new(files), &steps, allowed.clone(), false);
        check_all(&again, 0, Cuts::Few, &mut |files, allowed| {
            check(files, allowed);
            recoveries += 1;
        });
    });
    println!("{recoveries} recoveries of interrupted recoveries, 0 wrong");
    assert!(recoveries > 100_000, "the workload has become too small: {recoveries}");
}

/// S34, S35: each operation in turn fails once. The process restarts, continues, and later loses
/// power. Data that a failed sync dropped never reaches the disk.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn no_failed_operation_and_later_crash_loses_a_write() {
    let mut recoveries = 0_u64;
    let whole = |reserves| {
        let history = run(RecordingDisk::default(), &workload(), nothing_acknowledged(), reserves);
        history.disk.operations()
    };
    let with_all = |reserves| (0..whole(reserves)).map(move |failing| (reserves, failing));
    for (reserves, failing) in with_all(false).chain(with_all(true)) {
        let disk = RecordingDisk::default();
        disk.fail_at(failing);
        let history = run(disk, &workload(), nothing_acknowledged(), reserves);
        check_all(&history, failing, Cuts::Few, &mut |files, allowed| {
            check(files, allowed);
            recoveries += 1;
        });
    }
    println!("{recoveries} crash states after a failed operation, 0 wrong");
    assert!(recoveries > 20_000, "the workload has become too small: {recoveries}");
}
