//! Appends batches: one write and one sync each.
//!
//! The first failure poisons the journal, because retrying is unsafe. After a failed sync the
//! kernel may drop the dirty pages and clear the error. The next sync would then succeed, and the
//! server would acknowledge a batch that follows a hole. Only recovery may touch the files again.

use std::io;

use super::batch::{Chain, HEADER_BYTES};
use super::error::{JournalError, io_error};
use super::maintenance::SegmentTask;
use super::outline::Outline;
use super::record::{self, Record, check_base, check_entry, check_hard_state};
use super::reserve::ReservedSpace;
use super::segment::segment_name;
use crate::config::limits;
use crate::raft::durability::{WRITE_OVERHEAD_BYTES, Write};
use crate::raft::types::{Entry, EntryId, HardState, Index, SnapshotId};
use crate::storage::disk::{Disk, DiskFile};

/// The memory of a larger batch is not kept for the next one.
const BUFFER_BYTES_MAX: usize = 2 * limits::WRITE_BYTES_MAX;

/// The parameters for opening a journal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Options {
    /// The id that the journal was created with.
    pub journal_id: u64,
    /// A random number that identifies this run of the server.
    pub run_id: u64,
    /// The size at which the journal rotates to the next segment.
    pub segment_bytes: u64,
    /// The last index of the snapshot that `restore` wrote; zero if the server was not restored.
    pub restored_at: Index,
}

impl Options {
    /// Options with the default segment size.
    pub fn new(journal_id: u64, run_id: u64) -> Options {
        let segment_bytes = limits::SEGMENT_BYTES;
        let restored_at = Index::ZERO;
        Options { journal_id, run_id, segment_bytes, restored_at }
    }
}

/// The journal, open for writing. Created by [`recovery::open`](super::recovery::open).
#[derive(Debug)]
pub struct Journal<D: Disk> {
    pub(super) disk: D,
    pub(super) options: Options,
    pub(super) active: ActiveSegment<D::File>,
    /// The earlier segments, oldest first.
    pub(super) closed: Vec<ClosedSegment>,
    /// `None` if files grow as they are written.
    pub(super) space: Option<ReservedSpace<D::File>>,
    /// The task that has been taken and not yet finished.
    pub(super) running_task: Option<SegmentTask>,
    /// Whether the last batch is a seal.
    sealed: bool,
    /// Whether an I/O operation has failed.
    pub(super) poisoned: bool,
    incarnation: u64,
    hard_state: HardState,
    /// The log is compacted up to this index, so no entry up to it may be replaced.
    compacted: Index,
    pub(super) last: EntryId,
    /// The last index of the newest durable snapshot.
    pub(super) snapshot_index: Index,
    pub(super) written_bytes: u64,
    /// The batch being built. Kept to reuse its allocation.
    buffer: Vec<u8>,
}

/// The segment being written.
#[derive(Debug)]
pub(super) struct ActiveSegment<F> {
    pub(super) file: F,
    pub(super) number: u64,
    /// The end of its last batch. The file may be longer.
    pub(super) length_bytes: u64,
    pub(super) chain: Chain,
}

/// A segment that is no longer written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct ClosedSegment {
    pub(super) number: u64,
    /// Neither this segment nor an earlier one holds a current entry above this index.
    pub(super) last_index: Index,
    /// Whether the next segment can be read without this one.
    pub(super) followed_by_head: bool,
}

impl ClosedSegment {
    pub(super) fn new(number: u64, last_index: Index) -> ClosedSegment {
        ClosedSegment { number, last_index, followed_by_head: true }
    }
}

/// Notes that the log now ends at `last`, so entries beyond it no longer keep a segment alive.
///
/// If segment 2 holds entries up to 120, and an entry in segment 3 replaces those from 91 on, a
/// snapshot at 91 makes segment 2 obsolete. Otherwise a deposed leader with a long uncommitted tail
/// could remove no segment until the log had grown that long again.
pub(super) fn note_log_end(closed: &mut [ClosedSegment], last: Index) {
    // The indexes ascend, and a long journal has many segments.
    for segment in closed.iter_mut().rev().take_while(|segment| segment.last_index > last) {
        segment.last_index = last;
    }
}

/// The state before a batch. It becomes the `Head` record if the batch begins a segment.
#[derive(Clone, Copy)]
struct PriorState {
    hard_state: HardState,
    last: EntryId,
}

impl<D: Disk> Journal<D> {
    /// Continues after recovery. `active` is durable and ends in a seal, and the log in `state`
    /// begins after the newest snapshot.
    pub(super) fn resume(
        disk: D,
        options: Options,
        active: ActiveSegment<D::File>,
        closed: Vec<ClosedSegment>,
        incarnation: u64,
        log: &Outline,
    ) -> Journal<D> {
        Journal {
            disk,
            options,
            active,
            closed,
            space: None,
            running_task: None,
            sealed: true,
            poisoned: false,
            incarnation,
            hard_state: log.state.hard_state,
            compacted: log.base().index,
            last: log.last(),
            snapshot_index: log.base().index,
            written_bytes: 0,
            buffer: Vec::new(),
        }
    }

    /// Makes a write durable. After `Ok`, no crash can lose it. After `NoSpace`, nothing has
    /// changed. After any other error the outcome is unknown, and the process must exit.
    ///
    /// # Panics
    ///
    /// If the write breaks one of the rules in `record`, which Raft never does.
    pub fn append_and_sync(&mut self, write: &Write) -> Result<(), JournalError> {
        if self.poisoned {
            return Err(JournalError::Poisoned);
        }
        if write.hard_state.is_none() && write.base.is_none() && write.entries.is_empty() {
            return Ok(());
        }
        let entry_bytes: u64 = write.entries.iter().map(|entry| entry.bytes() as u64).sum();
        self.ensure_space(WRITE_OVERHEAD_BYTES + entry_bytes)?;
        let prior = self.begin_batch();
        // With space for a head and padding, so that adding them does not move a large batch.
        self.buffer.reserve(entry_bytes as usize + 2 * limits::BLOCK_BYTES as usize);
        if let Some(hard_state) = write.hard_state {
            self.add_hard_state(hard_state);
        }
        if let Some(base) = write.base {
            self.add_base(base);
        }
        for entry in &write.entries {
            self.add_entry(entry);
        }
        self.write_batch(prior, false)?;
        note_log_end(&mut self.closed, self.last.index);
        self.sealed = false;
        if self.buffer.capacity() > BUFFER_BYTES_MAX {
            self.buffer = Vec::new();
        }
        Ok(())
    }

    /// Appends an empty batch, so that corruption of the last real batch is not mistaken for a torn
    /// write. Call it on the first idle tick after a write. Returns whether it wrote a seal.
    pub fn seal(&mut self) -> Result<bool, JournalError> {
        if self.poisoned {
            return Err(JournalError::Poisoned);
        }
        if self.sealed {
            return Ok(false);
        }
        match self.ensure_space(WRITE_OVERHEAD_BYTES) {
            Err(JournalError::NoSpace { .. }) => return Ok(false),
            other => other?,
        }
        self.write_seal(false)?;
        Ok(true)
    }

    /// Whether the last batch is not yet followed by a seal.
    pub fn needs_seal(&self) -> bool {
        !self.sealed
    }

    /// The bytes written since the journal was opened.
    pub fn written_bytes(&self) -> u64 {
        self.written_bytes
    }

    /// The number of the segment being written.
    pub fn segment(&self) -> u64 {
        self.active.number
    }

    pub(super) fn write_seal(&mut self, force_rotation: bool) -> Result<(), JournalError> {
        let prior = self.begin_batch();
        self.write_batch(prior, force_rotation)?;
        self.sealed = true;
        Ok(())
    }

    fn begin_batch(&mut self) -> PriorState {
        self.buffer.clear();
        self.buffer.resize(HEADER_BYTES, 0);
        PriorState { hard_state: self.hard_state, last: self.last }
    }

    fn add_hard_state(&mut self, next: HardState) {
        if let Err(reason) = check_hard_state(&self.hard_state, &next) {
            panic!("Election Safety: {reason}, from {:?} to {next:?}", self.hard_state);
        }
        self.hard_state = next;
        record::encode(&Record::HardState(next), &mut self.buffer);
    }

    fn add_base(&mut self, base: SnapshotId) {
        if let Err(reason) = check_base(&base, self.compacted, &self.hard_state) {
            panic!("Leader Completeness: {reason}, from {} to {base}", self.compacted);
        }
        self.snapshot_published(base); // `Write` guarantees that the snapshot is durable
        self.compacted = base.last.index;
        self.last = base.last;
        record::encode(&Record::Base(base), &mut self.buffer);
    }

    fn add_entry(&mut self, entry: &Entry) {
        if let Err(reason) = check_entry(entry, self.compacted, self.last.index, &self.hard_state) {
            panic!("Log Matching: {reason}: {} after {}", entry.id, self.last);
        }
        self.last = entry.id;
        record::encode(&Record::Entry(entry), &mut self.buffer);
    }

    /// Writes and syncs the buffered batch, in the active segment or at the start of the next.
    fn write_batch(&mut self, prior: PriorState, force_rotation: bool) -> Result<(), JournalError> {
        let rotate = force_rotation || self.needs_rotation(self.buffer.len() as u64);
        // Cleared only on success, so every early return leaves the journal poisoned.
        self.poisoned = true;
        if rotate {
            self.write_to_next_segment(prior)?;
        } else {
            self.write_and_sync()?;
        }
        self.poisoned = false;
        Ok(())
    }

    fn write_to_next_segment(&mut self, prior: PriorState) -> Result<(), JournalError> {
        let PriorState { hard_state, last } = prior;
        let incarnation = self.incarnation;
        let run_id = self.options.run_id;
        let mut head = Vec::new();
        record::encode(&Record::Head { incarnation, run_id, hard_state, last }, &mut head);
        self.buffer.splice(HEADER_BYTES..HEADER_BYTES, head);
        self.active.number += 1;
        self.active.length_bytes = 0;
        let name = segment_name(self.active.number);

        let batch_bytes = self.buffer.len() as u64;
        if let Some(spare) = self.space.as_mut().and_then(|space| space.rotate(batch_bytes)) {
            // Write first, then rename: a recycled segment must never begin with stale batches.
            self.active.file = spare.file;
            self.write_and_sync()?;
            self.disk.rename(&spare.name, &name).map_err(self.io_error("renaming a spare to"))?;
        } else {
            self.active.file = self.disk.create(&name).map_err(self.io_error("creating"))?;
            self.write_and_sync()?;
        }
        // A synced file is still lost in a crash if its name is not synced (S36).
        self.disk.sync_directory().map_err(self.io_error("syncing the directory of"))?;
        self.closed.push(ClosedSegment::new(self.active.number - 1, last.index));
        Ok(())
    }

    fn write_and_sync(&mut self) -> Result<(), JournalError> {
        let ActiveSegment { number, length_bytes, chain, .. } = self.active;
        let chain = chain.append(self.options.journal_id, number, &mut self.buffer);
        let batch_bytes = self.buffer.len() as u64;
        self.pad_to_block();
        self.active.file.write_at(length_bytes, &self.buffer).map_err(self.io_error("writing"))?;
        self.active.file.sync().map_err(self.io_error("syncing"))?;
        self.active.chain = chain;
        self.active.length_bytes += batch_bytes;
        self.written_bytes += batch_bytes;
        Ok(())
    }

    /// Pads the buffer with zeros to the end of a file system block. To change part of an uncached
    /// block the kernel must first read it, which takes as long as a sync. The next batch
    /// overwrites the padding.
    fn pad_to_block(&mut self) {
        let Some(space) = &self.space else { return };
        let end = self.active.length_bytes + self.buffer.len() as u64;
        // Stay within the reserved space, because the disk may be full.
        let padded = end.next_multiple_of(space.options.block_bytes).min(space.reserved_bytes);
        let padding = usize::try_from(padded.saturating_sub(end)).expect("blocks are small");
        self.buffer.resize(self.buffer.len() + padding, 0);
    }

    /// For `map_err`: adds the operation and the active segment's path to an I/O error.
    pub(super) fn io_error(&self, doing: &'static str) -> impl FnOnce(io::Error) -> JournalError {
        move |source| io_error(&self.disk, doing, &segment_name(self.active.number))(source)
    }
}
