//! A map from fields to values.

use super::table::Table;
use crate::kv::bytes::Slice;
use crate::limits::PACKED_HASH_FIELDS_MAX;

#[derive(Clone, Debug)]
pub(in crate::kv) struct Hash(pub(super) Table);

impl Default for Hash {
    fn default() -> Hash {
        Hash(Table::new(true))
    }
}

impl Hash {
    pub(in crate::kv) fn len(&self) -> usize {
        self.0.0.len()
    }

    pub(in crate::kv) fn get(&self, field: &[u8]) -> Option<Slice<'_>> {
        self.0.find(field).1.map(|entry| entry.value.slice())
    }

    /// Returns whether the field is new.
    pub(in crate::kv) fn insert(&mut self, field: &[u8], value: &[u8]) -> bool {
        self.0.insert(field, value, PACKED_HASH_FIELDS_MAX)
    }

    /// Returns whether the field existed.
    pub(in crate::kv) fn remove(&mut self, field: &[u8]) -> bool {
        self.0.remove(field)
    }

    /// The field and value at this position of `iter`, which must be below `len`.
    pub(in crate::kv) fn nth(&self, position: usize) -> (Slice<'_>, Slice<'_>) {
        let entry = self.0.0.nth(position);
        (entry.name.slice(), entry.value.slice())
    }

    pub(in crate::kv) fn iter(&self) -> impl Iterator<Item = (Slice<'_>, Slice<'_>)> {
        self.0.0.iter().map(|entry| (entry.name.slice(), entry.value.slice()))
    }

    /// The fields from this cursor on, each with the cursor that would continue at it. Cursors
    /// never decrease. A page must not end between equal ones: a packed hash has only one.
    pub(in crate::kv) fn scan(
        &self,
        cursor: u64,
    ) -> impl Iterator<Item = (u64, Slice<'_>, Slice<'_>)> {
        self.0.scan(cursor).map(|entry| (entry.order, entry.name.slice(), entry.value.slice()))
    }
}
