//! Opens the journal at startup: replays it, joins it to the newest snapshot, and makes the result
//! durable.
//!
//! **What recovery reads may not be on disk.** After `kill -9` the page cache can hold a batch that
//! was never synced, and after a failed sync one that never will be. A server that acknowledged
//! such a batch could still lose it to a power failure. So recovery copies the valid part of the
//! newest segment to a temporary file, syncs it, and renames it over the original. Older segments
//! were synced before their successors were created. A crash during this is harmless:
//!
//! 1. Before the rename is durable, the next start finds the old file and repeats the work. The
//!    incarnation in the lost copy was never used, because `open` had not returned.
//! 2. After it, the new file is complete, because it was synced before the rename.
//!
//! The copy ends with this incarnation's `Start` record and a seal. The rename adds both or
//! neither, so later corruption of that record is never mistaken for a torn write.
//!
//! **The log begins after the newest snapshot.** Entries that the snapshot covers are dropped. If
//! the log lacks the snapshot's last entry, the server crashed while installing the snapshot; the
//! whole log is then discarded, with a `Base` record to say so. The snapshot must cover everything
//! that is missing before the log: removed segments, and entries that a `Base` record discarded.
//! Otherwise a snapshot or a segment has been lost, and the server refuses to start.

use std::io;

use super::batch::{FORMAT_VERSION_WITH_HEADS, HEADER_BYTES};
use super::error::{Damage, JournalError, io_error};
use super::outline::{Location, Outline};
use super::reader::{BatchRef, ReadOutcome, Report, damaged, no_beginning, read_batches};
use super::record::{self, Record};
use super::replay::RecoveredState;
use super::scan::Chain;
use super::segment::{TEMPORARY_SUFFIX, is_spare, list_segments, segment_name, segment_number};
use super::writer::{ActiveSegment, ClosedSegment, Journal, Options, note_log_end};
use crate::raft::types::{Entry, HardState, Index, SnapshotId};
use crate::storage::disk::{Disk, DiskFile};

/// What a server starts from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Recovered {
    /// Term and vote.
    pub hard_state: HardState,
    /// The snapshot that was passed to [`open`].
    pub snapshot: SnapshotId,
    /// The log after the snapshot.
    pub entries: Vec<Entry>,
    /// The server's new incarnation: one more than at the previous start.
    pub incarnation: u64,
    /// The random id of this run.
    pub run_id: u64,
    /// Statistics, for logging.
    pub report: Report,
}

/// Creates an empty journal in a directory that has none. Durable on return.
pub fn create<D: Disk>(disk: &D, journal_id: u64) -> Result<(), JournalError> {
    if let Some(&segment) = list_segments(disk)?.segments.last() {
        let exists = io::Error::from(io::ErrorKind::AlreadyExists);
        return Err(io_error(disk, "creating", &segment_name(segment))(exists));
    }
    let start = Record::Start { incarnation: 0, run_id: 0 };
    rewrite_segment(disk, journal_id, 1, Vec::new(), Chain::BEGINNING, &[start])?;
    Ok(())
}

/// Opens the journal and starts a new incarnation. Everything it returns is durable. `snapshot` is
/// the newest snapshot and must already be durable.
pub fn open<D: Disk>(
    disk: D,
    options: Options,
    snapshot: SnapshotId,
) -> Result<(Journal<D>, Recovered), JournalError> {
    let (journal, mut recovered, log) =
        open_if::<_, JournalError>(disk, options, snapshot, |_| Ok(()))?;
    journal.read_entries(&log, &mut |entry| recovered.entries.push(entry))?;
    Ok((journal, recovered))
}

/// Like [`open`], but changes nothing unless `check_end` accepts the log's last index. The entries
/// stay on disk, for [`Journal::read_entries`].
pub(crate) fn open_if<D: Disk, E: From<JournalError>>(
    disk: D,
    options: Options,
    snapshot: SnapshotId,
    check_end: impl FnOnce(Index) -> Result<(), E>,
) -> Result<(Journal<D>, Recovered, Outline), E> {
    let Options { journal_id, run_id, .. } = options;
    let mut log = Outline::default();
    let (outcome, mut closed) = replay(&disk, journal_id, &mut log, &mut |_| {})?;
    let ReadOutcome { report, newest_bytes, leftovers, chain } = outcome;
    let Report { oldest_segment, newest_segment, .. } = report;
    let (previous, previous_run_id) =
        log.state.start.ok_or_else(|| no_beginning(&disk, oldest_segment))?;
    let incarnation = previous.checked_add(1).expect("fewer than 2^64 starts");

    let mut records: Vec<Record<&Entry>> = Vec::new();
    if newest_bytes.is_empty() && newest_segment > 1 {
        // The newest segment's first batch was torn. Repeat the rotation.
        let hard_state = log.state.hard_state;
        let last = log.last();
        let run_id = previous_run_id;
        records.push(Record::Head { incarnation: previous, run_id, hard_state, last });
        closed.push(ClosedSegment::new(newest_segment - 1, last.index));
    }
    records.extend(join_snapshot(&disk, &options, oldest_segment, &mut log.state, snapshot)?);
    if log.begin_after(snapshot) {
        records.push(Record::Base(snapshot));
    }
    check_end(log.last().index)?;
    note_log_end(&mut closed, log.last().index);
    records.push(Record::Start { incarnation, run_id });
    let active = rewrite_segment(&disk, journal_id, newest_segment, newest_bytes, chain, &records)?;

    // The snapshot covers the segments before a gap, or `join_snapshot` would have failed.
    closed.splice(..0, leftovers.into_iter().map(|it| ClosedSegment::new(it, Index::ZERO)));
    let journal = Journal::resume(disk, options, active, closed, incarnation, &log);
    let hard_state = log.state.hard_state;
    let entries = Vec::new();
    Ok((journal, Recovered { hard_state, snapshot, entries, incarnation, run_id, report }, log))
}

impl<D: Disk> Journal<D> {
    /// Shows the entries that [`open_if`] has found to `visit`. Call it before the first write.
    pub(crate) fn read_entries(
        &self,
        log: &Outline,
        visit: &mut dyn FnMut(Entry),
    ) -> Result<(), JournalError> {
        log.read_entries(&self.disk, self.options.journal_id, visit)
    }
}

/// A dry run of [`open`] that changes nothing and shows each batch to `visit`. After an error, the
/// state reflects the records before it.
pub fn inspect<D: Disk>(
    disk: &D,
    options: &Options,
    snapshot: SnapshotId,
    visit: &mut dyn FnMut(&BatchRef),
) -> (RecoveredState, Result<Report, JournalError>) {
    let mut state = RecoveredState::default();
    let outcome = read_batches(disk, options.journal_id, &mut |batch| {
        visit(batch);
        apply(disk, &mut state, batch)
    });
    let report = outcome.and_then(|ReadOutcome { report, .. }| {
        join_snapshot(disk, options, report.oldest_segment, &mut state, snapshot)?;
        state.begin_after(snapshot);
        Ok(report)
    });
    (state, report)
}

/// Like [`inspect`], but leaves the entries on disk.
pub(crate) fn outline<D: Disk>(
    disk: &D,
    options: &Options,
    snapshot: SnapshotId,
    visit: &mut dyn FnMut(&BatchRef),
) -> (Outline, Result<Report, JournalError>) {
    let mut log = Outline::default();
    let report = replay(disk, options.journal_id, &mut log, visit).and_then(|(outcome, _)| {
        join_snapshot(disk, options, outcome.report.oldest_segment, &mut log.state, snapshot)?;
        log.begin_after(snapshot);
        Ok(outcome.report)
    });
    (log, report)
}

/// Applies all batches to `log`, and collects the segments that have a successor.
fn replay<D: Disk>(
    disk: &D,
    journal_id: u64,
    log: &mut Outline,
    visit: &mut dyn FnMut(&BatchRef),
) -> Result<(ReadOutcome, Vec<ClosedSegment>), JournalError> {
    let mut closed = Vec::new();
    let outcome = read_batches(disk, journal_id, &mut |batch| {
        visit(batch);
        let is_first = log.state.start.is_none();
        if batch.offset_bytes == 0 && !is_first {
            let previous = ClosedSegment::new(batch.segment - 1, log.last().index);
            closed.push(ClosedSegment { followed_by_head: has_head(batch), ..previous });
        }
        apply_records(disk, batch, is_first, |record, location| log.apply(record, location))?;
        note_log_end(&mut closed, log.last().index);
        Ok(())
    })?;
    Ok((outcome, closed))
}

/// Whether this batch must begin with a `Head` record.
fn has_head(batch: &BatchRef) -> bool {
    batch.segment > 1
        && batch.offset_bytes == 0
        && batch.header.version >= FORMAT_VERSION_WITH_HEADS
}

/// Applies the records of one batch to `state`.
pub fn apply<D: Disk>(
    disk: &D,
    state: &mut RecoveredState,
    batch: &BatchRef,
) -> Result<(), JournalError> {
    apply_records(disk, batch, state.start.is_none(), |record, _| state.apply(record))
}

fn apply_records<D: Disk>(
    disk: &D,
    batch: &BatchRef,
    is_first: bool,
    mut apply: impl FnMut(Record, Location) -> Result<(), &'static str>,
) -> Result<(), JournalError> {
    let damaged = |damage| damaged(disk, batch.segment, batch.offset_bytes, damage);
    let has_head = has_head(batch);
    if !has_head && batch.segment > 1 && is_first {
        return Err(damaged(Damage::MissingSegment(batch.segment - 1)));
    }
    for (at, record) in record::records(batch.payload).enumerate() {
        let applied = record.and_then(|record| {
            if matches!(record, Record::Head { .. }) != (has_head && at == 0) {
                return Err("a segment's head is missing or misplaced");
            }
            apply(record, (batch.header.batch, at))
        });
        let batch = batch.header.batch;
        applied.map_err(|reason| damaged(Damage::Impossible { batch, reason }))?;
    }
    Ok(())
}

/// Checks that the snapshot covers what the journal lacks, and adopts the snapshot's term. Returns
/// the record that persists a new term.
fn join_snapshot<D: Disk>(
    disk: &D,
    options: &Options,
    oldest_segment: u64,
    state: &mut RecoveredState,
    snapshot: SnapshotId,
) -> Result<Option<Record<&'static Entry>>, JournalError> {
    // A restored server never had the entries that its backup covers.
    state.needs = state.needs.max(options.restored_at);
    if state.needs > snapshot.last.index {
        let damage = Damage::Uncovered { needed: state.needs, snapshot };
        return Err(damaged(disk, oldest_segment, 0, damage));
    }
    // A received snapshot can become durable before the term that it arrived in.
    if state.hard_state.current_term < snapshot.last.term {
        state.hard_state = HardState { current_term: snapshot.last.term, voted_for: None };
        return Ok(Some(Record::HardState(state.hard_state)));
    }
    Ok(None)
}

/// Atomically replaces a segment with `bytes`, a batch of `records`, and a seal.
fn rewrite_segment<D: Disk>(
    disk: &D,
    journal_id: u64,
    number: u64,
    mut bytes: Vec<u8>,
    mut chain: Chain,
    records: &[Record<&Entry>],
) -> Result<ActiveSegment<D::File>, JournalError> {
    for batch in [records, &[]] {
        let offset = bytes.len();
        bytes.resize(offset + HEADER_BYTES, 0);
        batch.iter().for_each(|record| record::encode(record, &mut bytes));
        chain = chain.append(journal_id, number, &mut bytes[offset..]);
    }
    remove_temporary_files(disk)?;
    let name = segment_name(number);
    let temporary = name.clone() + TEMPORARY_SUFFIX;
    let mut file = disk.create(&temporary).map_err(io_error(disk, "creating", &temporary))?;
    if let Err(error) = file.write_at(0, &bytes) {
        let _ = disk.remove(&temporary); // if the disk is full, other processes need the space
        return Err(io_error(disk, "writing", &temporary)(error));
    }
    file.sync().map_err(io_error(disk, "syncing", &temporary))?;
    disk.rename(&temporary, &name).map_err(io_error(disk, "renaming", &temporary))?;
    disk.sync_directory().map_err(io_error(disk, "syncing the directory of", &name))?;
    Ok(ActiveSegment { file, number, length_bytes: bytes.len() as u64, chain })
}

/// Removes spares and unfinished copies. They may hold batches that were never acknowledged, which
/// must not reappear in a later segment.
fn remove_temporary_files<D: Disk>(disk: &D) -> Result<(), JournalError> {
    for name in disk.list().map_err(io_error(disk, "listing", ""))? {
        if is_spare(&name) || name.strip_suffix(TEMPORARY_SUFFIX).and_then(segment_number).is_some()
        {
            disk.remove(&name).map_err(io_error(disk, "removing", &name))?;
        }
    }
    Ok(())
}
