//! A few byte strings, one after another in a copy-on-write buffer.

use std::ops::Range;

use triomphe::Arc;

use super::row::{REFERENCE_COUNT_BYTES, allocated_bytes};

/// A row group is small, because a write that changes the length of a row moves all later rows.
pub(super) const GROUP_ROWS: usize = 16;

/// New buffers are copied from here. It is longer than a row group of the longest rows.
static ZEROS: [u8; 16 * 1024] = [0; _];

/// Up to [`GROUP_ROWS`] rows. An empty row is absent.
#[derive(Clone, Debug)]
pub(super) struct Packed {
    /// Each row starts where the one before it ends.
    ends: [u16; GROUP_ROWS],
    /// The bytes after the last row are spare.
    buffer: Arc<[u8]>,
}

impl Default for Packed {
    fn default() -> Packed {
        Packed { ends: [0; GROUP_ROWS], buffer: Arc::from(&ZEROS[..0]) }
    }
}

impl Packed {
    #[inline]
    pub(super) fn row(&self, at: usize) -> &[u8] {
        &self.buffer[self.range(at)]
    }

    #[inline]
    pub(super) fn has(&self, at: usize) -> bool {
        !self.range(at).is_empty()
    }

    /// The positions of the rows that are present.
    pub(super) fn rows(&self) -> impl Iterator<Item = usize> {
        (0..GROUP_ROWS).filter(|at| self.has(*at))
    }

    /// The size of all rows together.
    pub(super) fn len(&self) -> usize {
        self.ends[GROUP_ROWS - 1].into()
    }

    #[inline]
    pub(super) fn is_shared(&self) -> bool {
        !self.buffer.is_unique()
    }

    /// Adds row `at` after all others. The rows still to come probably have a similar size.
    pub(super) fn push<const N: usize>(&mut self, at: usize, pieces: [&[u8]; N]) {
        let total = self.len() + pieces.iter().map(|piece| piece.len()).sum::<usize>();
        if total > self.buffer.len() {
            self.reallocate(total * GROUP_ROWS / (at + 1));
        }
        self.splice(at, 0..0, pieces);
    }

    /// Removes the last row. That writes nothing, so the buffer may stay shared.
    pub(super) fn pop(&mut self, at: usize) {
        let start = self.range(at).start as u16;
        self.ends[at..].fill(start);
    }

    /// Replaces a part of row `at` with these pieces.
    #[inline]
    pub(super) fn splice<const N: usize>(
        &mut self,
        at: usize,
        part: Range<usize>,
        pieces: [&[u8]; N],
    ) {
        let length: usize = pieces.iter().map(|piece| piece.len()).sum();
        let mut start = self.range(at).start + part.start;
        if length != part.len() || self.is_shared() {
            self.move_tail(at, start + part.len(), start + length);
        }
        let buffer = self.buffer_mut();
        for piece in pieces {
            buffer[start..start + piece.len()].copy_from_slice(piece);
            start += piece.len();
        }
    }

    /// Moves to a new buffer of at least this size, which fills its allocation.
    pub(super) fn reallocate(&mut self, bytes: usize) {
        let mut buffer = Arc::<[u8]>::from(&ZEROS[..capacity_for(bytes)]);
        let copy = Arc::get_mut(&mut buffer).expect("a new buffer is not shared");
        copy[..self.len()].copy_from_slice(&self.buffer[..self.len()]);
        self.buffer = buffer;
    }

    /// Moves the bytes from offset `from` on, which is in row `at` or at its end, to `to`.
    /// Afterwards the buffer is not shared.
    fn move_tail(&mut self, at: usize, from: usize, to: usize) {
        let old_total = self.len();
        let total = self.len() - from + to;
        if total > self.buffer.len() || self.is_shared() {
            self.reallocate(total.max(old_total));
        }
        self.buffer_mut().copy_within(from..old_total, to);
        for end in &mut self.ends[at..] {
            *end = u16::try_from(usize::from(*end) - from + to).expect("a group is small");
        }
        // The margin keeps a row group at the limit of a size class from moving back and forth.
        if self.has(GROUP_ROWS - 1) && capacity_for(total + total / 32) < self.buffer.len() {
            self.reallocate(total);
        }
    }

    #[inline]
    fn buffer_mut(&mut self) -> &mut [u8] {
        Arc::get_mut(&mut self.buffer).expect("a shared buffer has been copied")
    }

    #[inline]
    fn range(&self, at: usize) -> Range<usize> {
        let start = at.checked_sub(1).map_or(0, |before| self.ends[before]);
        start.into()..self.ends[at].into()
    }
}

fn capacity_for(bytes: usize) -> usize {
    allocated_bytes(REFERENCE_COUNT_BYTES + bytes) - REFERENCE_COUNT_BYTES
}
