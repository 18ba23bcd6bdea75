//! Reads a journal that is too long for memory, in two passes.
//!
//! One pass cannot hand out entries, because a later record may replace any of them. So the first
//! pass checks every record and keeps only an [`Outline`], which says where the log's entries are.
//! The second pass reads those entries in order.

use std::io;

use super::error::{JournalError, io_error};
use super::reader::read_batches;
use super::record::{self, Record};
use super::replay::RecoveredState;
use crate::raft::types::{Entry, EntryId, Index, SnapshotId};
use crate::storage::disk::Disk;

/// The number of a record's batch, and the record's position in that batch.
pub(super) type Location = (u64, usize);

/// The log without its payloads. Its size grows only with the number of terms and truncations.
#[derive(Clone, Debug, Default)]
pub(crate) struct Outline {
    /// Every entry is compacted at once, so `state.base` is the log's last entry.
    pub(super) state: RecoveredState,
    /// The entry before the log's first.
    base: EntryId,
    /// The first entry of each run: a series of entries of one term, appended without a truncation.
    runs: Vec<(EntryId, Location)>,
}

impl Outline {
    /// The entry before the log's first.
    pub(crate) fn base(&self) -> EntryId {
        self.base
    }

    /// The last entry, or `base` if there is none.
    pub(crate) fn last(&self) -> EntryId {
        self.state.last()
    }

    /// Whether the log holds this entry or begins right after it.
    pub(crate) fn contains(&self, id: EntryId) -> bool {
        id.index <= self.last().index && self.id_at(id.index) == id
    }

    /// The entry at `index`, or `base` if the log begins later. `index` must not be beyond the end.
    pub(crate) fn id_at(&self, index: Index) -> EntryId {
        self.run_at(index).map_or(self.base, |(first, _)| EntryId::new(first.term, index))
    }

    fn run_at(&self, index: Index) -> Option<(EntryId, Location)> {
        let begun = self.runs.partition_point(|(first, _)| first.index <= index);
        self.runs[..begun].last().copied().filter(|_| index > self.base.index)
    }

    /// The first pass: [`RecoveredState::apply`] for the record at `location`.
    pub(super) fn apply(&mut self, record: Record, location: Location) -> Result<(), &'static str> {
        let last = self.last();
        if let Record::Entry(entry) = &record
            && entry.id.index <= last.index
        {
            self.state.base = self.id_at(Index(entry.id.index.0.saturating_sub(1)));
        }
        let previous = self.last();
        let is_base = matches!(record, Record::Base(_));
        self.state.apply(record).inspect_err(|_| self.state.base = last)?;
        if is_base || self.state.base != previous {
            // The record has discarded the whole log.
            self.base = self.state.base;
            self.runs.clear();
        }
        if let Some(Entry { id, .. }) = self.state.entries.pop() {
            if self.runs.is_empty() || id != EntryId::new(last.term, last.index.next()) {
                self.runs.truncate(self.runs.partition_point(|(first, _)| first.index < id.index));
                self.runs.push((id, location));
            }
            self.state.base = id;
        }
        Ok(())
    }

    /// See [`RecoveredState::begin_after`].
    pub(super) fn begin_after(&mut self, snapshot: SnapshotId) -> bool {
        let is_discarded = !self.contains(snapshot.last);
        if is_discarded {
            self.state.base = snapshot.last;
            self.runs.clear();
        }
        self.base = snapshot.last;
        is_discarded
    }

    /// The second pass: shows the log's entries to `visit`, in order.
    pub(crate) fn read_entries<D: Disk>(
        &self,
        disk: &D,
        journal_id: u64,
        visit: &mut dyn FnMut(Entry),
    ) -> Result<(), JournalError> {
        let mut next = self.base.index.next();
        let outcome = read_batches(disk, journal_id, &mut |batch| {
            for (at, record) in record::records(batch.payload).enumerate() {
                // A record before the beginning of its index's run has been replaced.
                let run_start = self.run_at(next).map(|(_, start)| start);
                let is_replaced = Some((batch.header.batch, at)) < run_start;
                if let Ok(Record::Entry(entry)) = record
                    && entry.id.index == next
                    && next <= self.last().index
                    && !is_replaced
                {
                    next = next.next();
                    visit(entry);
                }
            }
            Ok(())
        });
        if next > self.last().index {
            return Ok(()); // the first pass has reported any damage after the last entry
        }
        outcome?;
        let source = io::Error::other("it has changed meanwhile");
        Err(io_error(disk, "reading", "")(source))
    }
}

#[cfg(test)]
mod tests;
