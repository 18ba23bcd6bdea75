//! Keeps a script within the memory of its entry, from cluster version 7 on.
//!
//! Lua's heap is measured after each allocation that the meter sees, and at each tick. What the
//! script *needs* is the growth of the heap, garbage included, plus the meter's own records, plus
//! space for what could be allocated before the next measurement:
//!
//! - A table or a stack doubles in one jump, so the next jump is at most a multiple of the largest
//!   one so far.
//! - A library function makes at most two copies of a string.
//! - An error builds a traceback.
//!
//! A measurement is the same on every server only in a new interpreter. So a script always counts
//! as needing a fixed *reserve*, and may stay in a reused interpreter only while it is certain to
//! need no more than that in a new one.

use super::Halt;
use crate::kv::scripting::lua::host::Limit;

/// The fractions of the entry's memory for the reserve, and for garbage between two collections.
const MARGIN_DIVISOR: usize = 4;
const GARBAGE_DIVISOR: usize = 8;

/// A table that grows from `n` to `2n` bytes next allocates `4n` before it frees the `2n`.
const JUMPS_OF_HEADROOM: usize = 4;

/// An allowance for the first doublings of a new interpreter's stack and string table, which start
/// small. A reused interpreter may not show those jumps in memory, so its estimate adds this.
const FIRST_JUMP_BYTES: usize = 32 << 10;

/// The memory of one run.
#[derive(Clone, Copy, Default)]
pub(in crate::kv::scripting::lua) struct Heap {
    entry_bytes: usize,
    /// What the rest of the entry has left for the script.
    pub(super) allowed_bytes: usize,
    /// The size of the heap when the script started, and at the last measurement.
    start_bytes: usize,
    pub(super) measured_bytes: usize,
    /// The largest jump in the life of the interpreter.
    pub(in crate::kv::scripting::lua) jump_bytes_max: usize,
    /// An estimate for the compiled script, which is in the heap from the start.
    script_bytes: usize,
    /// The longest string or buffer so far.
    pub(super) buffer_bytes_max: usize,
    /// What the next error may allocate.
    pub(super) traceback_bytes: usize,
    /// A reply or the result, while it is converted.
    pub(super) held_bytes: usize,
    /// The meter's records of strings and tables.
    pub(super) record_bytes: usize,
}

/// The estimates of what a run has allocated.
#[derive(Clone, Copy)]
pub(super) struct Estimates {
    /// Everything but the contents of strings.
    pub(super) object_bytes: usize,
    /// Since the last collection.
    pub(super) recent_bytes: usize,
}

impl Heap {
    pub(in crate::kv::scripting::lua) fn new(
        entry_bytes: usize,
        script_bytes: usize,
        start_bytes: usize,
        jump_bytes_max: usize,
    ) -> Heap {
        Heap {
            entry_bytes,
            allowed_bytes: entry_bytes,
            start_bytes,
            measured_bytes: start_bytes,
            jump_bytes_max,
            script_bytes,
            ..Heap::default()
        }
    }

    /// How much a script allocates between two collections.
    pub(super) fn garbage_bytes_max(&self) -> usize {
        self.entry_bytes / GARBAGE_DIVISOR
    }

    /// Records the size of the heap. A new string of `string_bytes` cannot grow, so it is no jump.
    pub(super) fn measure(&mut self, bytes: usize, string_bytes: usize) {
        let jump_bytes = bytes.saturating_sub(self.measured_bytes + string_bytes);
        self.jump_bytes_max = self.jump_bytes_max.max(jump_bytes);
        self.measured_bytes = bytes;
    }

    pub(super) fn grown_bytes(&self) -> usize {
        self.measured_bytes.saturating_sub(self.start_bytes)
    }

    /// The memory that the script counts as using if it goes on to allocate `more_bytes`.
    pub(super) fn claim(
        &self,
        more_bytes: usize,
        estimates: Estimates,
        is_new: bool,
    ) -> Result<usize, Halt> {
        let mut grown_bytes = self.grown_bytes();
        let mut jump_bytes = self.jump_bytes_max;
        if !is_new {
            // A new interpreter would also allocate the strings that this one already had. Its
            // stack may be twice as large, and its table of strings would have to grow.
            grown_bytes += estimates.recent_bytes + 4 * jump_bytes;
            jump_bytes = 2 * jump_bytes + FIRST_JUMP_BYTES;
            jump_bytes += (estimates.recent_bytes + self.script_bytes) / 4;
        }
        // The allocator adds about a quarter to a small object.
        let heap_bytes = grown_bytes + grown_bytes.min(estimates.object_bytes) / 4;
        let needed_bytes = (heap_bytes + self.script_bytes + self.record_bytes + self.held_bytes)
            .saturating_add(JUMPS_OF_HEADROOM * jump_bytes)
            .saturating_add(self.buffer_bytes_max.saturating_mul(2))
            .saturating_add(self.traceback_bytes)
            .saturating_add(more_bytes);
        let margin_bytes = self.entry_bytes / MARGIN_DIVISOR;
        if margin_bytes.max(more_bytes) > self.allowed_bytes {
            Err(Halt::Limit(Limit::Memory))
        } else if needed_bytes <= margin_bytes {
            Ok(margin_bytes)
        } else if !is_new {
            Err(Halt::Retry)
        } else if needed_bytes <= self.allowed_bytes {
            Ok(needed_bytes)
        } else {
            Err(Halt::Limit(Limit::Memory))
        }
    }
}
