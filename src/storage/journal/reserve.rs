//! Preallocation of journal space, so that a server survives a full disk.
//!
//! If the disk fills up during a write, the outcome is unknown and the process must exit. So the
//! journal only overwrites blocks that it has written before: the active segment is zero-filled
//! some way ahead, and a *spare* file is ready to become the next segment. Only preallocation can
//! run out of space, and no batch depends on it. Overwriting also makes syncs cheaper than
//! appending does. (Copy-on-write file systems such as APFS, Btrfs and ZFS allocate on every write,
//! so there a full disk can still fail a write and stop the server.)
//!
//! The journal itself reserves a little between two writes: one step ahead in the active segment,
//! and an *inline* spare that fits any usual entry. Under load, and if space is plentiful,
//! [`maintenance`](super::maintenance) adds segment-sized *ready* spares in the background.
//!
//! Recovery ignores zeros after the last batch, and the stale batches of a recycled segment. A
//! crash is harmless at either stage of a spare:
//!
//! 1. While it is prepared, it has a spare's name, and the next start removes it.
//! 2. When it becomes a segment, its first batch is synced before the rename. So a file with a
//!    segment's name has a complete first batch, which proves that the previous segment is
//!    complete. A batch in a spare that was never renamed was never acknowledged.
//!
//! **Available space.** Suppose the active segment has C bytes left and the spare has S. Batches
//! totalling C bytes fit in the segment. Batches totalling S bytes fit too, however they are split,
//! because whatever does not fit in the segment goes to the spare. So max(C, S) is guaranteed, but
//! not C + S: the end of a segment may stay unused. For the same reason only the larger of the
//! inline spare and the first ready spare counts.

use std::collections::VecDeque;

use super::error::{JournalError, io_error};
use super::maintenance::SegmentTask;
use super::spare::{create_spare, zero_fill};
use super::writer::Journal;
use crate::config::limits::LARGE_PREALLOCATION_STEP_BYTES;
use crate::raft::durability::WRITE_OVERHEAD_BYTES;
use crate::storage::disk::{Disk, Throttle};

pub use super::segment::SPARE_NAME;
pub use super::spare::{Spare, is_no_space};

/// How much space a journal preallocates.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Reservation {
    /// The active segment is extended by this much at a time.
    pub step_bytes: u64,
    /// The minimum size of the spare. A larger entry waits until the spare has been extended.
    pub ahead_bytes: u64,
    /// Space that is set aside for terms and votes and is not available for entries.
    pub kept_bytes: u64,
    /// The maximum number of obsolete segments kept for recycling.
    pub ready_max: usize,
    /// The file system's block size, to which writes are padded. Must not be 0.
    pub block_bytes: u64,
}

/// The result of an attempt to reserve space.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reserved {
    /// Enough was already reserved.
    Enough,
    /// One step was reserved; more may be needed.
    Some,
    /// The disk or the budget is exhausted.
    NoSpace,
}

/// The space that a journal has preallocated.
#[derive(Debug)]
pub(super) struct ReservedSpace<F> {
    pub(super) options: Reservation,
    /// The preallocated length of the active segment.
    pub(super) reserved_bytes: u64,
    /// Used when the first ready spare is missing or too small.
    inline: Option<Spare<F>>,
    /// Spares made in the background, at least a segment long. Only the first counts as available.
    pub(super) ready: VecDeque<Spare<F>>,
    /// The number in the name of the newest ready spare.
    pub(super) last_spare: u64,
    /// Preparing a spare ran out of space. It is retried after a rotation or a removal.
    pub(super) prepare_failed: bool,
    /// How much more the journal may allocate.
    pub(super) budget_bytes: u64,
    /// Space is short: obsolete segments are removed instead of recycled.
    pub(super) low_on_space: bool,
}

impl<F> ReservedSpace<F> {
    /// The first ready spare, if a batch of this size fits in it.
    fn ready_for(&self, batch_bytes: u64) -> Option<&Spare<F>> {
        self.ready.front().filter(|ready| ready.reserved_bytes >= batch_bytes)
    }

    /// Takes the spare for a new segment that begins with a batch of this size.
    pub(super) fn rotate(&mut self, batch_bytes: u64) -> Option<Spare<F>> {
        let spare = match self.ready_for(batch_bytes) {
            Some(_) => self.ready.pop_front(),
            None => self.inline.take(),
        };
        self.reserved_bytes = spare.as_ref().map_or(0, |spare| spare.reserved_bytes);
        self.prepare_failed = false;
        spare
    }

    /// Adds a ready spare, at the front only if that increases the available space.
    pub(super) fn add_ready(&mut self, spare: Spare<F>) {
        match self.ready.front() {
            Some(first) if first.reserved_bytes < spare.reserved_bytes => {
                self.ready.push_front(spare);
            }
            _ => self.ready.push_back(spare),
        }
    }

    /// The guaranteed space outside the active segment.
    fn spare_bytes(&self) -> u64 {
        let ready = self.ready.front().map_or(0, |spare| spare.reserved_bytes);
        ready.max(self.inline_bytes())
    }

    pub(super) fn inline_bytes(&self) -> u64 {
        self.inline.as_ref().map_or(0, |spare| spare.reserved_bytes)
    }
}

impl<D: Disk> Journal<D> {
    /// From now on the journal writes only into preallocated space. On a full disk,
    /// `append_and_sync` returns `NoSpace` and changes nothing.
    pub fn enable_reservation(&mut self, options: Reservation) {
        self.space = Some(ReservedSpace {
            options,
            reserved_bytes: self.active.length_bytes,
            inline: None,
            ready: VecDeque::new(),
            prepare_failed: false,
            last_spare: 0,
            budget_bytes: u64::MAX,
            low_on_space: false,
        });
    }

    /// Sets how much more the journal may allocate, and whether it should free what it can.
    pub fn set_budget(&mut self, budget_bytes: u64, low_on_space: bool) {
        let pending_bytes = match self.running_task {
            Some(SegmentTask::Prepare { bytes, .. }) => bytes,
            _ => 0,
        };
        if let Some(space) = &mut self.space {
            space.budget_bytes = budget_bytes.saturating_sub(pending_bytes);
            space.low_on_space = low_on_space;
        }
    }

    /// How many bytes of entries are guaranteed to fit, counting `WRITE_OVERHEAD_BYTES` for each.
    pub fn available_bytes(&self) -> u64 {
        let Some(space) = &self.space else { return u64::MAX };
        let in_active = space.reserved_bytes.saturating_sub(self.active.length_bytes);
        in_active.max(space.spare_bytes()).saturating_sub(space.options.kept_bytes)
    }

    /// Preallocates one step. Once it returns `Enough`, an entry of `wanted_bytes` fits. After an
    /// error the process must exit.
    pub fn reserve(&mut self, wanted_bytes: u64) -> Result<Reserved, JournalError> {
        if self.poisoned {
            return Err(JournalError::Poisoned);
        }
        let Some(space) = &self.space else { return Ok(Reserved::Enough) };
        let Reservation { step_bytes, ahead_bytes, kept_bytes, .. } = space.options;
        let needed_bytes = ahead_bytes.max(wanted_bytes.saturating_add(2 * kept_bytes));
        if space.spare_bytes() < needed_bytes {
            // Only one step, because writes wait meanwhile.
            let is_large = wanted_bytes > ahead_bytes.max(LARGE_PREALLOCATION_STEP_BYTES);
            let step_bytes = if is_large { LARGE_PREALLOCATION_STEP_BYTES } else { step_bytes };
            return self.extend_inline_spare(needed_bytes.min(space.inline_bytes() + step_bytes));
        }
        if !space.ready.is_empty() {
            return Ok(Reserved::Enough); // rotating early is cheaper than extending
        }
        let end = (self.active.length_bytes + step_bytes / 2).min(self.options.segment_bytes);
        if space.reserved_bytes < end { self.extend_active(end) } else { Ok(Reserved::Enough) }
    }

    /// Rotates early if a snapshot covers the whole log, so that the active segment can be removed.
    /// Returns whether it rotated.
    pub fn rotate_obsolete(&mut self) -> Result<bool, JournalError> {
        Ok(self.last.index <= self.snapshot_index && self.rotate_if_large()?)
    }

    /// Rotates early if the active segment is much larger than the spare that replaces it.
    pub(crate) fn rotate_if_large(&mut self) -> Result<bool, JournalError> {
        let Some(space) = &self.space else { return Ok(false) };
        let frees_space = space.reserved_bytes > 2 * space.inline_bytes();
        let seal_fits = space.spare_bytes() >= 2 * WRITE_OVERHEAD_BYTES;
        if !frees_space || !seal_fits {
            return Ok(false);
        }
        self.write_seal(true)?;
        Ok(true)
    }

    /// Ensures that a batch of up to `bytes` fits in the active segment or in a spare.
    pub(super) fn ensure_space(&mut self, bytes: u64) -> Result<(), JournalError> {
        let Some(space) = &self.space else { return Ok(()) };
        let end = self.active.length_bytes + bytes;
        let inline_bytes = space.inline_bytes();
        let ahead_bytes = space.options.ahead_bytes;
        let fits = end <= space.reserved_bytes
            || space.ready_for(bytes).is_some()
            || (!self.exceeds_segment(end) && self.extend_active(end)? == Reserved::Some)
            || inline_bytes >= bytes
            || self.extend_inline_spare(bytes.max(ahead_bytes))? == Reserved::Some
            || self.extend_inline_spare(bytes)? == Reserved::Some;
        if fits { Ok(()) } else { Err(JournalError::NoSpace { bytes }) }
    }

    /// Whether a batch of this size goes to the next segment.
    ///
    /// Normally it does once the active segment is full. But while that segment has more reserved
    /// space than the spare, `available_bytes` has counted on it, so the batch stays. Rotation adds
    /// a head to the batch; if it then exceeds the ready spare, it goes to the inline spare, where
    /// `ensure_space` has allowed for the head.
    pub(super) fn needs_rotation(&self, batch_bytes: u64) -> bool {
        let end = self.active.length_bytes + batch_bytes;
        let is_full = self.exceeds_segment(end);
        let Some(space) = &self.space else { return is_full };
        let in_active = space.reserved_bytes.saturating_sub(self.active.length_bytes);
        let fits = end <= space.reserved_bytes;
        match space.ready_for(batch_bytes).or(space.inline.as_ref()) {
            Some(spare) => !fits || (is_full && spare.reserved_bytes >= in_active),
            None => !fits && is_full,
        }
    }

    /// Whether a batch that ends at `end` overfills the active segment. A first batch never does.
    fn exceeds_segment(&self, end: u64) -> bool {
        end > self.options.segment_bytes && self.active.length_bytes > 0
    }

    /// Extends the active segment by one step, or to `end` if that is further.
    fn extend_active(&mut self, end: u64) -> Result<Reserved, JournalError> {
        let Some(space) = &mut self.space else { return Ok(Reserved::Enough) };
        let from = space.reserved_bytes;
        let to = (from + space.options.step_bytes).min(self.options.segment_bytes).max(end);
        if to - from > space.budget_bytes {
            return Ok(Reserved::NoSpace);
        }
        match zero_fill(&mut self.active.file, from, to) {
            Ok(true) => {
                space.reserved_bytes = to;
                space.budget_bytes -= to - from;
                Ok(Reserved::Some)
            }
            Ok(false) => Ok(Reserved::NoSpace),
            Err(error) => {
                self.poisoned = true;
                Err(self.io_error("reserving space in")(error))
            }
        }
    }

    /// Extends the inline spare to `bytes`, creating it if necessary.
    fn extend_inline_spare(&mut self, bytes: u64) -> Result<Reserved, JournalError> {
        let Some(space) = &mut self.space else { return Ok(Reserved::Enough) };
        let from = space.inline_bytes();
        if bytes <= from {
            return Ok(Reserved::Enough);
        }
        if bytes - from > space.budget_bytes {
            return Ok(Reserved::NoSpace);
        }
        let extended = match &mut space.inline {
            Some(spare) => zero_fill(&mut spare.file, from, bytes),
            None => {
                create_spare(&self.disk, SPARE_NAME, bytes, bytes, &Throttle::Full).map(|new| {
                    space.inline = new;
                    space.inline.is_some()
                })
            }
        };
        match extended {
            Ok(true) => {
                space.budget_bytes -= bytes - from;
                space.inline.as_mut().expect("the spare was extended").reserved_bytes = bytes;
                Ok(Reserved::Some)
            }
            Ok(false) => Ok(Reserved::NoSpace),
            Err(error) => {
                self.poisoned = true;
                Err(io_error(&self.disk, "reserving space in", SPARE_NAME)(error))
            }
        }
    }
}
