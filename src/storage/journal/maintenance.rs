//! Background work on segment files: removing obsolete ones, recycling them, preallocating spares.
//!
//! Creating, extending, renaming or removing a file forces a commit of the file system's metadata,
//! which waits for all other pending I/O, such as a snapshot. Overwriting allocated blocks does
//! not. Replicas reach the end of a segment at the same moment, so a stall there would stall the
//! whole cluster.
//!
//! The journal therefore hands this work out, one [`SegmentTask`] at a time. Another thread can
//! [`perform`] the task and report the result. Until then the journal assumes that nothing has
//! happened: a segment being removed still exists, and a spare being prepared does not.
//!
//! Under load, and if space is plentiful, the next spare is prepared before it is needed, and a few
//! obsolete segments are recycled as spares. If the log fills no more than those between two
//! snapshots, no file is created or removed at all.
//!
//! A recycled segment is written only after its rename is durable. Otherwise segment 3 could become
//! a spare and then segment 9, a power loss could undo the renames, and recovery would find a
//! segment 3 that begins with the batches of segment 9.

use super::error::{JournalError, io_error};
use super::segment::{segment_name, spare_name};
use super::spare::{Spare, create_spare, is_no_space};
use super::writer::{ClosedSegment, Journal};
use crate::config::limits;
use crate::raft::types::{Index, SnapshotId};
use crate::storage::disk::{Disk, Throttle};

/// Work on a journal file other than the active segment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SegmentTask {
    /// Recycle or remove an obsolete segment.
    Retire {
        /// The segment's number.
        segment: u64,
        /// Its new name as a spare; `None` to remove it.
        spare: Option<String>,
    },
    /// Preallocate a spare.
    Prepare {
        /// Its name.
        spare: String,
        /// Its size.
        bytes: u64,
        /// How much to write between two syncs.
        step_bytes: u64,
    },
    /// Remove a spare to free its space.
    GiveBack {
        /// Its name.
        spare: String,
        /// Its size.
        bytes: u64,
    },
}

/// Performs a task on the journal's disk, and returns the spare that it produced, if any. A lack of
/// space for a spare is not an error. The result is durable.
pub fn perform<D: Disk>(
    disk: &D,
    task: &SegmentTask,
    throttle: &Throttle,
) -> Result<Option<Spare<D::File>>, JournalError> {
    let sync_directory = |name: &str| {
        disk.sync_directory().map_err(io_error(disk, "syncing the directory of", name))
    };
    let remove = |name: &str| {
        disk.remove_unread(name, throttle).map_err(io_error(disk, "removing", name))?;
        sync_directory(name).map(|()| None)
    };
    match task {
        SegmentTask::Retire { segment, spare: Some(spare) } => {
            let name = segment_name(*segment);
            match disk.rename(&name, spare) {
                Err(error) if is_no_space(&error) => return remove(&name),
                renamed => renamed.map_err(io_error(disk, "renaming", &name))?,
            }
            sync_directory(&name)?;
            let file = disk.reopen(spare).map_err(io_error(disk, "opening", spare))?;
            let reserved_bytes =
                disk.length_bytes(spare).map_err(io_error(disk, "getting the size of", spare))?;
            Ok(Some(Spare { name: spare.clone(), file, reserved_bytes }))
        }
        SegmentTask::Retire { segment, spare: None } => remove(&segment_name(*segment)),
        SegmentTask::Prepare { spare, bytes, step_bytes } => {
            let created = create_spare(disk, spare, *bytes, *step_bytes, throttle);
            created.map_err(io_error(disk, "reserving space in", spare))
        }
        SegmentTask::GiveBack { spare, .. } => remove(spare),
    }
}

impl<D: Disk> Journal<D> {
    /// Notifies the journal that a snapshot is durable, which makes the segments that it covers
    /// obsolete. An older snapshot has no effect.
    pub fn snapshot_published(&mut self, snapshot: SnapshotId) {
        self.snapshot_index = self.snapshot_index.max(snapshot.last.index);
    }

    /// Takes the next task, unless one is still running. The caller passes the result of
    /// [`perform`] to [`finish_task`](Self::finish_task).
    pub fn take_task(&mut self) -> Option<SegmentTask> {
        if self.poisoned || self.running_task.is_some() {
            return None;
        }
        self.running_task =
            self.plan_retire().or_else(|| self.plan_give_back()).or_else(|| self.plan_prepare());
        self.running_task.clone()
    }

    /// Records the result of the running task. After an error the process must exit.
    pub fn finish_task(
        &mut self,
        result: Result<Option<Spare<D::File>>, JournalError>,
    ) -> Result<(), JournalError> {
        let task = self.running_task.take().expect("a task is running");
        let spare = result.inspect_err(|_| self.poisoned = true)?;
        if let SegmentTask::Retire { segment, .. } = &task {
            self.remove_closed(*segment);
        }
        let Some(space) = &mut self.space else { return Ok(()) };
        match (task, spare) {
            (_, Some(spare)) => space.add_ready(spare),
            (SegmentTask::Prepare { bytes, .. }, None) => {
                space.budget_bytes = space.budget_bytes.saturating_add(bytes);
                space.prepare_failed = true;
            }
            (SegmentTask::GiveBack { bytes, .. }, None) => {
                space.budget_bytes = space.budget_bytes.saturating_add(bytes);
                space.prepare_failed = false;
            }
            (SegmentTask::Retire { .. }, None) => space.prepare_failed = false,
        }
        Ok(())
    }

    /// Performs the next task on the calling thread. Returns whether there was one.
    pub fn run_next_task(&mut self) -> Result<bool, JournalError> {
        let Some(task) = self.take_task() else { return Ok(false) };
        let result = perform(&self.disk, &task, &Throttle::Full);
        self.finish_task(result).map(|()| true)
    }

    /// Picks the oldest segment if a snapshot covers it. Each removal is durable before the next
    /// begins, so a crash leaves the newest segments without gaps.
    fn plan_retire(&mut self) -> Option<SegmentTask> {
        // Segments of format 2 have no head and can only be retired as a group. The newest goes
        // first, which leaves the others before a gap, where recovery ignores them.
        let group_end = self.closed.iter().position(|closed| closed.followed_by_head)?;
        let is_needed = |closed: &ClosedSegment| closed.last_index > self.snapshot_index;
        if self.closed[..=group_end].iter().any(is_needed) {
            return None;
        }
        let ClosedSegment { number, last_index, .. } = self.closed[group_end];
        // A segment found before a gap has index 0. Its content is unchecked, so it is not reused.
        let recycle = last_index > Index::ZERO && self.is_worth_recycling(number);
        let spare = if recycle { self.next_spare_name() } else { None };
        Some(SegmentTask::Retire { segment: number, spare })
    }

    /// Picks a ready spare to remove when space is no longer plentiful. `available_bytes` may have
    /// counted on the first one, so that one stays unless the inline spare is as large.
    fn plan_give_back(&mut self) -> Option<SegmentTask> {
        let has_plenty = self.has_plenty_of_space(0);
        let space = self.space.as_mut()?;
        let is_last = space.ready.len() == 1;
        if has_plenty || (is_last && space.ready[0].reserved_bytes > space.inline_bytes()) {
            return None;
        }
        let Spare { name, reserved_bytes, .. } = space.ready.pop_back()?;
        Some(SegmentTask::GiveBack { spare: name, bytes: reserved_bytes })
    }

    /// Plans a spare if the journal is busy and has no ready one.
    fn plan_prepare(&mut self) -> Option<SegmentTask> {
        let space = self.space.as_ref()?;
        let step_bytes = space.options.step_bytes;
        let bytes = self.options.segment_bytes;
        let is_busy = self.written_bytes >= step_bytes / 2;
        // Space must stay plentiful with the spare, or the next task would remove it again.
        let has_plenty = self.has_plenty_of_space(bytes);
        if !is_busy || !has_plenty || !space.ready.is_empty() || space.prepare_failed {
            return None;
        }
        let spare = self.next_spare_name()?;
        self.space.as_mut()?.budget_bytes -= bytes;
        Some(SegmentTask::Prepare { spare, bytes, step_bytes })
    }

    fn is_worth_recycling(&self, segment: u64) -> bool {
        let Some(space) = &self.space else { return false };
        let segment_bytes = self.options.segment_bytes;
        let useful_sizes = segment_bytes..=2 * segment_bytes.max(space.options.ahead_bytes);
        let length = self.disk.length_bytes(&segment_name(segment));
        self.has_plenty_of_space(0)
            && space.ready.len() < space.options.ready_max
            && length.is_ok_and(|length| useful_sizes.contains(&length))
    }

    /// Whether the journal can afford optional files, after allocating `extra_bytes` more.
    fn has_plenty_of_space(&self, extra_bytes: u64) -> bool {
        let Some(space) = &self.space else { return false };
        let file_bytes = self.options.segment_bytes.max(space.options.ahead_bytes);
        let plenty_bytes = file_bytes.saturating_mul(limits::RECYCLING_FREE_SEGMENTS_MIN);
        !space.low_on_space && space.budget_bytes >= plenty_bytes.saturating_add(extra_bytes)
    }

    fn next_spare_name(&mut self) -> Option<String> {
        let space = self.space.as_mut()?;
        space.last_spare += 1;
        Some(spare_name(space.last_spare))
    }

    /// Stops tracking a retired segment. Any older ones are now before a gap, and can go singly.
    fn remove_closed(&mut self, segment: u64) {
        let at = self.closed.iter().position(|closed| closed.number == segment);
        let at = at.expect("a segment is retired once");
        self.closed.remove(at);
        for leftover in &mut self.closed[..at] {
            leftover.followed_by_head = true;
        }
    }
}
