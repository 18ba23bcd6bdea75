//! A *row group* holds a few [rows](super::row). Their bytes are in one buffer, and their large
//! keys and values are in a list beside it.
//!
//! A clone shares the buffer. While it does, a written row goes into an *overlay*, which is a
//! second buffer with only the rows that differ. Otherwise a few scattered writes during a snapshot
//! would copy most of the store. The first write after the clone is gone *folds* the overlay into
//! the buffer. [Later entries](super::overlays) fold the overlays of the row groups that nobody
//! writes to.

use std::hint::black_box;
use std::ops::Range;
use std::sync::OnceLock;
use std::{array, mem};

use super::packed::{GROUP_ROWS, Packed};
use super::row::{Large, NewValue, PACKED_KEY_BYTES_MAX, Row, RowHeader};
use crate::kv::bytes::{Bytes, Slice};
use crate::kv::store::scan_order::{ScanKey, scan_position};
use crate::kv::store::value::StoredString::Plain;
use crate::kv::store::value::{Found, Value, Versioned};

/// An overlay holds at most this many rows. A write to a further row copies the shared buffer
/// instead. No memory limit counts overlays, so they must stay small.
const OVERLAY_ROWS_MAX: usize = GROUP_ROWS / 4;

/// Up to [`GROUP_ROWS`] rows.
#[derive(Debug, Default)]
pub(super) struct RowGroup {
    packed: Packed,
    /// Its rows replace those of `packed`.
    overlay: Option<Box<Packed>>,
    /// The bits [`key_bit`] and [`value_bit`] are set for what is large.
    large_bits: u32,
    /// One item for each bit that is set, in the order of the bits.
    pub(super) large: Vec<Large>,
    /// Copies of the rows for `Store::get`, which returns a reference. A write drops them.
    unpacked: OnceLock<Box<Unpacked>>,
}

type Unpacked = [Option<(Bytes, Versioned)>; GROUP_ROWS];

/// A row that has been taken out of its row group.
pub(super) struct Detached {
    bytes: Vec<u8>,
    key: Option<Large>,
    pub(super) value: Option<Large>,
}

fn key_bit(at: usize) -> u32 {
    1 << (2 * at)
}

fn value_bit(at: usize) -> u32 {
    2 << (2 * at)
}

/// Where the header of a row starts.
#[inline]
fn key_end(row: &[u8]) -> usize {
    1 + usize::from(row[0])
}

impl RowGroup {
    #[inline]
    pub(super) fn key(&self, at: usize) -> Slice<'_> {
        if let Some(Large::String(key)) = self.large(key_bit(at)) {
            return Slice::Shared(key);
        }
        let row = self.packed(at);
        Slice::Packed(&row[1..key_end(row)])
    }

    #[inline]
    pub(super) fn scan_key(&self, at: usize) -> ScanKey<'_> {
        let stored = self.large(key_bit(at)).and_then(|_| self.packed(at)[1..].first_chunk());
        ScanKey { key: self.key(at), stored_position: stored.copied().map(u64::from_le_bytes) }
    }

    #[inline]
    pub(super) fn get(&self, at: usize) -> Row<'_> {
        let row = self.packed(at);
        let (RowHeader { version, deadline, digest }, rest) = RowHeader::read(&row[key_end(row)..]);
        let value = self.large(value_bit(at));
        let value = value.map_or(Value::String(Plain(Slice::Packed(rest))), Large::as_value);
        Row { key: self.key(at), found: Found { value, version, deadline }, digest }
    }

    /// The bytes of a row, which are empty only if it does not exist.
    #[inline]
    pub(super) fn packed(&self, at: usize) -> &[u8] {
        match &self.overlay {
            Some(overlay) if overlay.has(at) => overlay.row(at),
            _ => self.packed.row(at),
        }
    }

    /// Prefetches the fields that lead to a row, and those that a write checks.
    #[inline]
    pub(super) fn prefetch(&self, at: usize) {
        black_box((self.packed(at).len(), self.large.len(), self.unpacked.get().is_some()));
    }

    /// Whether a clone uses the buffer too.
    #[inline]
    pub(super) fn is_shared(&self) -> bool {
        self.packed.is_shared()
    }

    /// Whether a write would create an overlay.
    #[inline]
    pub(super) fn needs_overlay(&self) -> bool {
        self.overlay.is_none() && self.is_shared()
    }

    pub(super) fn unpacked(&self, at: usize) -> &(Bytes, Versioned) {
        let unpack = |at| {
            let row = self.packed.has(at).then(|| self.get(at))?;
            Some((row.key.to_bytes(), Versioned::from(row.found)))
        };
        let rows = self.unpacked.get_or_init(|| Box::new(array::from_fn(unpack)));
        rows[at].as_ref().expect("the row exists")
    }

    /// Must precede every write.
    pub(super) fn drop_unpacked(&mut self) {
        self.unpacked.take();
    }

    #[inline]
    pub(super) fn large_value(&self, at: usize) -> Option<&Large> {
        self.large(value_bit(at))
    }

    pub(super) fn large_value_mut(&mut self, at: usize) -> Option<&mut Large> {
        self.large_position(value_bit(at)).ok().map(|position| &mut self.large[position])
    }

    /// Adds row `at`, which follows the last row.
    pub(super) fn push(&mut self, at: usize, key: &[u8], header: RowHeader, value: NewValue<'_>) {
        let packed_key: &[u8] = if key.len() > PACKED_KEY_BYTES_MAX {
            self.replace_large(key_bit(at), Some(Large::String(Bytes::from(key))));
            &scan_position(key).to_le_bytes()
        } else {
            key
        };
        let key_length = u8::try_from(packed_key.len()).expect("a packed key is short");
        self.fold();
        self.packed.push(at, [&[key_length], packed_key, header.encode().bytes(), value.packed()]);
        self.replace_large(value_bit(at), value.into_large());
    }

    /// Replaces all of a row but its key. Returns the old value if it was large.
    pub(super) fn set(
        &mut self,
        at: usize,
        header: RowHeader,
        value: NewValue<'_>,
    ) -> Option<Large> {
        let row = self.packed(at);
        self.splice(at, key_end(row)..row.len(), [header.encode().bytes(), value.packed()]);
        self.replace_large(value_bit(at), value.into_large())
    }

    pub(super) fn set_header(&mut self, at: usize, header: RowHeader) {
        let row = self.packed(at);
        let (_, value) = RowHeader::read(&row[key_end(row)..]);
        self.splice(at, key_end(row)..row.len() - value.len(), [header.encode().bytes()]);
    }

    /// Removes row `at`, which is the last row.
    pub(super) fn pop(&mut self, at: usize) -> Detached {
        self.fold();
        let bytes = self.packed.row(at).to_vec();
        self.packed.pop(at);
        let value = self.replace_large(value_bit(at), None);
        Detached { bytes, key: self.replace_large(key_bit(at), None), value }
    }

    /// Replaces a whole row. Returns the old value if it was large.
    pub(super) fn replace(&mut self, at: usize, row: Detached) -> Option<Large> {
        self.splice(at, 0..self.packed(at).len(), [&row.bytes]);
        self.replace_large(key_bit(at), row.key);
        self.replace_large(value_bit(at), row.value)
    }

    /// A copy with a buffer of its own and no overlay, and the number of bytes in that buffer.
    pub(super) fn reallocated(&self) -> (RowGroup, usize) {
        let mut copy = self.clone();
        copy.packed.reallocate(self.packed.len());
        copy.fold();
        (copy, self.packed.len())
    }

    /// Replaces a part of row `at` with these pieces.
    #[inline]
    fn splice<const N: usize>(&mut self, at: usize, part: Range<usize>, pieces: [&[u8]; N]) {
        let is_plain = self.overlay.is_none() && !self.is_shared();
        let packed = if is_plain { &mut self.packed } else { self.buffer_to_write(at) };
        packed.splice(at, part, pieces);
    }

    /// The buffer in which row `at` may be changed. While a clone shares the main buffer, that is
    /// the overlay, which gets a copy of the row. Otherwise, or if the overlay is full, it is the
    /// main buffer, after the overlay has been folded into it.
    fn buffer_to_write(&mut self, at: usize) -> &mut Packed {
        let is_full =
            |overlay: &Packed| !overlay.has(at) && overlay.rows().count() == OVERLAY_ROWS_MAX;
        if !self.is_shared() || self.overlay.as_deref().is_some_and(is_full) {
            self.fold();
            return &mut self.packed;
        }
        let overlay = self.overlay.get_or_insert_default();
        if !overlay.has(at) {
            overlay.splice(at, 0..0, [self.packed.row(at)]);
        }
        overlay
    }

    #[inline]
    pub(super) fn fold(&mut self) {
        let Some(overlay) = self.overlay.take() else { return };
        for at in overlay.rows() {
            self.packed.splice(at, 0..self.packed.row(at).len(), [overlay.row(at)]);
        }
    }

    #[inline]
    fn large(&self, bit: u32) -> Option<&Large> {
        if self.large_bits & bit == 0 {
            return None;
        }
        self.large_position(bit).ok().map(|position| &self.large[position])
    }

    /// Where the item of a bit is in `large`, or else where it would go.
    #[inline]
    fn large_position(&self, bit: u32) -> Result<usize, usize> {
        let position = (self.large_bits & (bit - 1)).count_ones() as usize;
        if self.large_bits & bit != 0 { Ok(position) } else { Err(position) }
    }

    fn replace_large(&mut self, bit: u32, new: Option<Large>) -> Option<Large> {
        match (self.large_position(bit), new) {
            (Ok(position), Some(new)) => Some(mem::replace(&mut self.large[position], new)),
            (Ok(position), None) => {
                self.large_bits &= !bit;
                let old = self.large.remove(position);
                if self.large.is_empty() {
                    self.large = Vec::new();
                }
                Some(old)
            }
            (Err(position), Some(new)) => {
                self.large_bits |= bit;
                self.large.insert(position, new);
                None
            }
            (Err(_), None) => None,
        }
    }
}

impl Clone for RowGroup {
    fn clone(&self) -> RowGroup {
        let RowGroup { packed, overlay, large_bits, large, .. } = self;
        let packed = packed.clone();
        let overlay = overlay.clone();
        let large = large.clone();
        RowGroup { packed, overlay, large_bits: *large_bits, large, unpacked: OnceLock::new() }
    }
}
