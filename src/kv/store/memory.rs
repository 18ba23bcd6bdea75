//! How much memory the store takes.
//!
//! The figure is computed from the contents, with averages for what depends on history: how full
//! the nodes and hash tables are, and how far the allocator rounds up a leaf. The hash index is
//! randomly seeded, so its exact size would differ between two runs of one simulation.

use super::Store;
use super::row::{Large, Row};
use super::table::header_bytes;
use super::value::Value;
use crate::kv::bytes::Slice;

/// A row's share of its leaf (7), the hash index (18), the key order (6) and the SCAN order (15).
const ROW_OVERHEAD_BYTES: usize = 46;

/// A row's share of the index of deadlines.
const DEADLINE_OVERHEAD_BYTES: usize = 15;

/// The size of the reference count in front of a string.
const REFERENCE_COUNT_BYTES: usize = 8;

/// The part of an allocation that is never touched takes no memory, in units of this size.
const PAGE_BYTES: usize = 4096;

/// What a key and an element count in the nominal size. Both are part of the log format.
const NOMINAL_KEY_BYTES: u64 = 100;
const NOMINAL_ELEMENT_BYTES: u64 = 48;

impl Store {
    /// A rough measure of `memory_bytes` that depends only on the replicated state.
    pub(super) fn nominal_bytes(&self) -> u64 {
        let keys = self.len_with_expired() as u64;
        self.totals.bytes + keys * NOMINAL_KEY_BYTES + self.totals.elements * NOMINAL_ELEMENT_BYTES
    }

    /// What a key adds to `nominal_bytes`, if it exists.
    pub(in crate::kv) fn nominal_bytes_of(&self, key: &[u8]) -> Option<u64> {
        let row = self.table.get(self.table.row_of(key)?);
        let bytes = row.bytes() + NOMINAL_KEY_BYTES + row.elements() * NOMINAL_ELEMENT_BYTES;
        self.unless_expired(row.found).map(|_| bytes)
    }

    /// The memory that the keys and values take on this server, with their indexes. Tombstones,
    /// which are bounded, do not count. No outcome of a write may depend on it.
    pub fn memory_bytes(&self) -> u64 {
        self.totals.memory_bytes.0
    }

    /// What a key adds to `memory_bytes`, if it exists.
    pub(in crate::kv) fn memory_bytes_of(&self, key: &[u8]) -> Option<u64> {
        let row = self.table.get(self.table.row_of(key)?);
        self.unless_expired(row.found).map(|_| row_bytes(&row))
    }
}

#[inline]
pub(super) fn row_bytes(row: &Row<'_>) -> u64 {
    let key = string_bytes(row.key);
    let value = match row.found.value {
        Value::String(string) => string_bytes(string),
        Value::Collection(collection) => size_of::<Large>() + collection.memory_bytes(),
    };
    let header = with_rounding(1 + header_bytes(row.header()));
    let deadline = row.found.deadline_ms.map_or(0, |_| DEADLINE_OVERHEAD_BYTES);
    (ROW_OVERHEAD_BYTES + key + header + deadline + value) as u64
}

#[inline]
fn string_bytes(string: Slice<'_>) -> usize {
    match string {
        Slice::Packed(bytes) => with_rounding(bytes.len()),
        Slice::Shared(bytes) => {
            let bytes = REFERENCE_COUNT_BYTES + bytes.len();
            size_of::<Large>() + allocated_bytes(bytes).min(bytes + PAGE_BYTES)
        }
    }
}

/// Packed bytes, with their average share of the unused end of their buffer.
#[inline]
fn with_rounding(bytes: usize) -> usize {
    bytes + bytes / 8
}

/// An upper estimate of what an allocation takes: many allocators have four sizes per doubling.
pub(super) fn allocated_bytes(bytes: usize) -> usize {
    bytes.next_multiple_of((bytes.next_power_of_two() / 8).max(16))
}
