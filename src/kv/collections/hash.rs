//! A map from fields to values.

use crate::kv::bytes::{Bytes, Slice};

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(in crate::kv) struct Hash(Vec<(Bytes, Bytes)>);

impl Hash {
    pub(in crate::kv) fn len(&self) -> usize {
        self.0.len()
    }

    pub(in crate::kv) fn get(&self, field: &[u8]) -> Option<Slice<'_>> {
        self.iter().find(|(it, _)| **it == *field).map(|(_, value)| value)
    }

    /// Returns whether the field is new.
    pub(in crate::kv) fn insert(&mut self, field: &[u8], value: &[u8]) -> bool {
        let found = self.0.iter_mut().find(|(it, _)| **it == *field);
        let is_new = found.map(|(_, old)| *old = value.into()).is_none();
        self.0.extend(is_new.then(|| (field.into(), value.into())));
        is_new
    }

    /// Returns whether the field existed.
    pub(in crate::kv) fn remove(&mut self, field: &[u8]) -> bool {
        self.0.iter().position(|(it, _)| **it == *field).map(|at| self.0.remove(at)).is_some()
    }

    /// The field and value at this position of `iter`, which must be below `len`.
    pub(in crate::kv) fn nth(&self, position: usize) -> (Slice<'_>, Slice<'_>) {
        (Slice::Shared(&self.0[position].0), Slice::Shared(&self.0[position].1))
    }

    pub(in crate::kv) fn iter(&self) -> impl Iterator<Item = (Slice<'_>, Slice<'_>)> {
        (0..self.len()).map(|position| self.nth(position))
    }

    /// The fields from this cursor on, each with the cursor that would continue at it. Cursors
    /// never decrease. A page must not end between equal ones: a packed hash has only one.
    pub(in crate::kv) fn scan(
        &self,
        _cursor: u64,
    ) -> impl Iterator<Item = (u64, Slice<'_>, Slice<'_>)> {
        self.iter().map(|(field, value)| (0, field, value))
    }
}
