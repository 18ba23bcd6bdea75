//! A host's disk: the real journal and snapshot code on top of simulated directories.

use super::CLUSTER;
use super::files::{Directory, OpenFile};
use super::snapshotter::Snapshotter;
use super::stale_bytes::check_stale_batch_is_ignored;
use crate::kv::StateMachine;
use crate::raft::Recovered;
use crate::raft::durability::Write;
use crate::raft::quorum::Membership;
use crate::raft::types::{Entry, SnapshotId};
use crate::sim::base::{CheckResult, Micros, PerTenThousand, Random, ensure, stream};
use crate::sim::check::DurableState;
use crate::sim::nemesis::CrashKind;
use crate::sim::plan::DiskProfile;
use crate::storage::disk::Throttle;
use crate::storage::journal::maintenance::{self, SegmentTask};
use crate::storage::journal::reserve::{Reservation, Reserved, Spare};
use crate::storage::journal::{self, Journal, JournalError, reader, recovery};
use crate::storage::snapshot::{self, Discovered, SnapshotFile, Snapshots};
use crate::storage::state_file;

/// The probability that a start is preceded by a corruption check.
const CORRUPTION_CHECK_RATE: PerTenThousand = 3_000;

/// The probability that the segment worker makes progress between two writes.
const SEGMENT_TASK_RATE: PerTenThousand = 6_000;

/// The progress of the segment worker's current task.
#[derive(Debug)]
enum TaskStage {
    /// Handed out by the journal, but not yet performed.
    Taken(SegmentTask),
    /// Performed, but not yet reported to the journal.
    Done(Result<Option<Spare<OpenFile>>, JournalError>),
}

/// Reads a whole journal. Returns its content and the number of batches.
fn read_journal(
    directory: &Directory,
    journal_id: u64,
) -> Result<(journal::RecoveredState, u64), JournalError> {
    let mut state = journal::RecoveredState::default();
    let mut apply = |batch: &reader::BatchRef| recovery::apply(directory, &mut state, batch);
    let outcome = reader::read_batches(directory, journal_id, &mut apply)?;
    Ok((state, outcome.report.batches))
}

/// One host's disk. It survives the crashes of the server.
#[derive(Debug)]
pub struct Disk {
    random: Random,
    directory: Directory,
    /// The directory of the snapshots.
    snapshots: Directory,
    journal: Option<Journal<Directory>>,
    task: Option<TaskStage>,
    segment_bytes: u64,
    reservation: Option<Reservation>,
    durable: DurableState,
    /// The write in progress.
    pending: Option<Write>,
    incarnation: u64,
    /// The factor by which a fault slows syncs down.
    pub slower: u64,
    /// No write completes before this time.
    pub hangs_until: Micros,
    /// When the most recent write completes.
    pub busy_until: Micros,
    /// The next write or sync fails.
    pub fails_next: bool,
    /// The journal has been sealed since the last write.
    is_sealed: bool,
    /// Separate streams, so that these two activities do not shift the other draws.
    corruption_random: Random,
    task_random: Random,
}

/// What recovery hands to a starting server.
#[derive(Debug)]
pub struct Startup {
    /// The Raft core's persistent state.
    pub recovered: Recovered,
    /// The incarnation number from the journal.
    pub incarnation: u64,
    /// The state at the newest snapshot.
    pub state: StateMachine,
    /// The members at the newest snapshot, if there is one.
    pub membership: Option<Membership>,
    /// The snapshotter for this incarnation.
    pub snapshotter: Snapshotter,
}

/// The result of a write.
#[derive(Debug)]
pub enum WriteOutcome {
    /// The write is durable.
    Synced(Write),
    /// There was no space. The write stays in progress and is retried.
    NoSpace,
    /// The write failed. Part of it may be on the disk.
    Failed(JournalError),
}

impl Disk {
    /// An empty disk with a new journal.
    pub fn new(seed: u64, host: u64, profile: &DiskProfile) -> Disk {
        let directory = Directory::default();
        recovery::create(&directory, host + 1).expect("no fault is active yet");
        Disk {
            random: Random::stream(seed, stream::DISK + host),
            directory,
            snapshots: Directory::default(),
            journal: None,
            task: None,
            segment_bytes: profile.segment_bytes,
            reservation: profile.reservation,
            durable: DurableState::default(),
            pending: None,
            incarnation: 0,
            slower: 1,
            hangs_until: 0,
            busy_until: 0,
            fails_next: false,
            is_sealed: true,
            corruption_random: Random::stream(seed, stream::CORRUPTION + host),
            task_random: Random::stream(seed, stream::SEGMENT_WORKER + host),
        }
    }

    /// What is guaranteed to survive a crash.
    pub fn durable(&self) -> &DurableState {
        &self.durable
    }

    /// Whether a write is in progress.
    pub fn is_busy(&self) -> bool {
        self.pending.is_some()
    }

    /// Starts a write, and returns the time at which it completes.
    pub fn begin(&mut self, now: Micros, profile: &DiskProfile, write: Write) -> Micros {
        assert!(self.pending.is_none(), "one write at a time");
        self.pending = Some(write);
        self.is_sealed = false;
        let duration = self.random.between(profile.sync_min, profile.sync_max) * self.slower;
        self.busy_until = now.max(self.hangs_until) + duration;
        self.busy_until
    }

    /// Appends the write in progress to the journal and syncs it.
    pub fn finish(&mut self) -> WriteOutcome {
        let write = self.pending.take().expect("a write is in progress");
        if std::mem::take(&mut self.fails_next) {
            self.directory.fail_once_after(self.random.below(3));
        }
        let journal = self.journal.as_mut().expect("a server that writes has a journal");
        match journal.append_and_sync(&write) {
            Ok(()) => {}
            Err(JournalError::NoSpace { .. }) => {
                self.pending = Some(write);
                return match self.advance_segment_task() {
                    Ok(()) => WriteOutcome::NoSpace,
                    Err(error) => WriteOutcome::Failed(error),
                };
            }
            Err(error) => {
                // The disk may work again by now, but the journal must not: it would leave a gap.
                let retry_succeeds = journal.append_and_sync(&write).is_ok();
                assert!(!retry_succeeds, "a journal that has failed once must never succeed again");
                return WriteOutcome::Failed(error);
            }
        }
        self.durable.apply(&write);
        // A failed segment task is as fatal as a failed write.
        match self.advance_segment_task() {
            Ok(()) => WriteOutcome::Synced(write),
            Err(error) => WriteOutcome::Failed(error),
        }
    }

    /// Preallocates one step of space, as the log writer does between writes. Returns the available
    /// space.
    pub fn preallocate(&mut self, wanted_bytes: u64) -> Result<u64, JournalError> {
        let full = self.is_full();
        let Some(journal) = &mut self.journal else { return Ok(0) };
        if self.pending.is_none() {
            journal.set_budget(u64::MAX, full);
            journal.reserve(wanted_bytes)?;
            if full {
                journal.rotate_obsolete()?;
            }
        }
        Ok(journal.available_bytes())
    }

    /// The space available for entries.
    pub fn available_bytes(&self) -> u64 {
        self.journal.as_ref().map_or(0, Journal::available_bytes)
    }

    /// The entries of the write in progress.
    pub fn pending_entries(&self) -> &[Entry] {
        self.pending.as_ref().map_or(&[], |write| &write.entries)
    }

    /// Whether the journal preallocates space, which lets the server survive a full disk.
    pub fn reserves(&self) -> bool {
        self.reservation.is_some()
    }

    /// Records that `snapshot` is durable.
    pub fn published(&mut self, snapshot: SnapshotId) {
        self.durable.publish(snapshot.last);
        if let Some(journal) = &mut self.journal {
            journal.snapshot_published(snapshot);
        }
    }

    /// Occasionally advances the segment task by one stage: taken, performed, reported.
    fn advance_segment_task(&mut self) -> Result<(), JournalError> {
        let Some(journal) = &mut self.journal else { return Ok(()) };
        if !self.task_random.chance(SEGMENT_TASK_RATE) {
            return Ok(());
        }
        self.task = match self.task.take() {
            None => journal.take_task().map(TaskStage::Taken),
            Some(TaskStage::Taken(task)) => {
                Some(TaskStage::Done(maintenance::perform(&self.directory, &task, &Throttle::Full)))
            }
            Some(TaskStage::Done(done)) => {
                journal.finish_task(done)?;
                journal.take_task().map(TaskStage::Taken)
            }
        };
        Ok(())
    }

    /// Crashes the server. The snapshot job, the segment task and the write in progress each run up
    /// to a random disk operation first.
    pub fn crash(&mut self, kind: CrashKind, interrupt_snapshotter: impl FnOnce()) {
        self.snapshots.fail_after(self.random.below(12));
        interrupt_snapshotter();
        if let Some(TaskStage::Taken(task)) = self.task.take() {
            self.directory.fail_after(self.task_random.below(4));
            let _ = maintenance::perform(&self.directory, &task, &Throttle::Full);
        }
        if let (Some(write), Some(journal)) = (self.pending.take(), self.journal.as_mut()) {
            self.directory.fail_after(self.random.below(5));
            if journal.append_and_sync(&write).is_ok() {
                self.durable.apply(&write); // synced just before the crash
            }
        }
        self.journal = None;
        match kind {
            CrashKind::Killed => {
                self.directory.kill();
                self.snapshots.kill();
            }
            CrashKind::PowerLost => {
                self.directory.lose_power(&mut self.random);
                self.snapshots.lose_power(&mut self.random);
            }
        }
    }

    /// Makes the disk full, or frees it again.
    pub fn set_full(&mut self, full: bool) {
        self.directory.set_full(full);
        self.snapshots.set_full(full);
    }

    /// Whether the disk is full.
    pub fn is_full(&self) -> bool {
        self.directory.is_full()
    }

    /// Seals the journal if no write is in progress. Returns false if the disk failed.
    pub fn seal(&mut self) -> bool {
        match &mut self.journal {
            Some(journal) if self.pending.is_none() => match journal.seal() {
                Ok(_) => {
                    self.is_sealed = !journal.needs_seal();
                    self.advance_segment_task().is_ok()
                }
                Err(_) => false,
            },
            _ => true,
        }
    }

    /// Occasionally flips a bit in a copy of the journal. Recovery must then fail or find every
    /// batch. Only an unsealed last batch may be mistaken for a torn write.
    pub fn check_corruption_is_detected(&mut self, journal_id: u64) -> CheckResult {
        if !self.corruption_random.chance(CORRUPTION_CHECK_RATE) {
            return Ok(());
        }
        check_stale_batch_is_ignored(&self.directory, journal_id)?;
        let copy = self.directory.copy();
        let Ok((intact, batches)) = read_journal(&copy, journal_id) else { return Ok(()) };
        copy.flip_bit(&mut self.corruption_random);
        let Ok((corrupted, found)) = read_journal(&copy, journal_id) else { return Ok(()) };
        let last_seems_torn = !self.is_sealed && found + 1 == batches;
        ensure(
            corrupted == intact || last_seems_torn,
            "Corruption is not mistaken for a torn write",
            || {
                format!(
                    "a flipped bit makes recovery drop {} of {batches} batches",
                    batches - found
                )
            },
        )
    }

    /// Runs crash recovery for a starting server.
    pub fn recover(&mut self, journal_id: u64) -> Result<Startup, String> {
        // Power may also fail during recovery, repeatedly.
        while self.random.chance(1_000) {
            self.directory.fail_after(self.random.below(8));
            self.snapshots.fail_after(self.random.below(8));
            if let Ok((_, discovered)) = self.open_snapshots() {
                let _ = self.open(journal_id, discovered.id());
            }
            self.directory.lose_power(&mut self.random);
            self.snapshots.lose_power(&mut self.random);
        }
        let (snapshots, discovered) = self.open_snapshots()?;
        let state = match &discovered.newest {
            Some(file) => state_file::load(file).map_err(|error| error.to_string())?,
            None => StateMachine::default(),
        };
        let (journal, found) = self.open(journal_id, discovered.id())?;
        self.journal = Some(journal);
        self.is_sealed = true; // recovery ends with a seal
        if found.incarnation <= self.incarnation {
            return Err(format!(
                "incarnation {} is not above the previous one, {}",
                found.incarnation, self.incarnation
            ));
        }
        self.incarnation = found.incarnation;
        let recovered = Recovered {
            hard_state: found.hard_state,
            snapshot: found.snapshot,
            snapshot_bytes: discovered.newest.as_ref().map_or(0, SnapshotFile::length_bytes),
            entries: found.entries,
        };
        let members = discovered.newest.as_ref().map(|newest| newest.header().membership.clone());
        let membership = members.map(Membership::new);
        let snapshotter = Snapshotter::new(snapshots, discovered.newest);
        Ok(Startup { recovered, incarnation: found.incarnation, state, membership, snapshotter })
    }

    fn open_snapshots(&self) -> Result<(Snapshots<Directory>, Discovered<Directory>), String> {
        let options =
            snapshot::Options { block_bytes: 100, ..snapshot::Options::new(CLUSTER.to_owned()) };
        let opened = Snapshots::open(self.snapshots.clone(), options);
        let (snapshots, found) = opened.map_err(|error| error.to_string())?;
        match found.damaged.first() {
            // These files are never corrupted, so any file with a snapshot's name must be intact.
            Some(error) => Err(error.to_string()),
            None => Ok((snapshots, found)),
        }
    }

    /// Records that everything recovery found is now durable.
    pub fn reset_durable(&mut self, recovered: &Recovered) {
        self.durable = DurableState::recovered_from(recovered);
    }

    fn open(
        &mut self,
        journal_id: u64,
        snapshot: SnapshotId,
    ) -> Result<(Journal<Directory>, recovery::Recovered), String> {
        let run_id = self.random.bits();
        let mut options = journal::Options::new(journal_id, run_id);
        options.segment_bytes = self.segment_bytes;
        let opened = recovery::open(self.directory.clone(), options, snapshot);
        let (mut journal, found) = opened.map_err(|error| error.to_string())?;
        if let Some(reservation) = self.reservation {
            journal.enable_reservation(reservation);
            let mut reserve = || journal.reserve(0).map_err(|error| error.to_string());
            while reserve()? == Reserved::Some {}
        }
        Ok((journal, found))
    }
}
