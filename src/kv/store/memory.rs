//! How much memory one key takes.
//!
//! The figure is computed from the contents, with averages for what depends on history: how full
//! the nodes and hash tables are, and how far the allocator rounds up a row group. The hash index
//! is randomly seeded, so its exact size would differ between two runs of one simulation.

use super::{NOMINAL_ELEMENT_BYTES, NOMINAL_KEY_BYTES, Store};

impl Store {
    /// What a key adds to `nominal_bytes`, if it exists.
    pub(in crate::kv) fn nominal_bytes_of(&self, key: &[u8]) -> Option<u64> {
        let row = self.table.get(self.table.row_of(key)?);
        let bytes = row.bytes() + NOMINAL_KEY_BYTES + row.elements() * NOMINAL_ELEMENT_BYTES;
        self.unless_expired(row.found).map(|_| bytes)
    }

    /// What a key adds to `memory_bytes`, if it exists.
    pub(in crate::kv) fn memory_bytes_of(&self, key: &[u8]) -> Option<u64> {
        let row = self.table.get(self.table.row_of(key)?);
        self.unless_expired(row.found).map(|_| row.memory_bytes())
    }
}
