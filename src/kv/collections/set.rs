//! A set of members.

use super::Hash;
use crate::kv::bytes::Slice;

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(in crate::kv) struct Set(Hash);

impl Set {
    pub(in crate::kv) fn len(&self) -> usize {
        self.0.len()
    }

    pub(in crate::kv) fn contains(&self, member: &[u8]) -> bool {
        self.0.get(member).is_some()
    }

    /// Returns whether the member is new.
    pub(in crate::kv) fn insert(&mut self, member: &[u8]) -> bool {
        self.0.insert(member, b"")
    }

    /// Returns whether the member existed.
    pub(in crate::kv) fn remove(&mut self, member: &[u8]) -> bool {
        self.0.remove(member)
    }

    /// The member at this position of `iter`, which must be below `len`.
    pub(in crate::kv) fn nth(&self, position: usize) -> Slice<'_> {
        self.0.nth(position).0
    }

    pub(in crate::kv) fn iter(&self) -> impl Iterator<Item = Slice<'_>> {
        self.0.iter().map(|(member, _)| member)
    }

    /// See [`Hash::scan`].
    pub(in crate::kv) fn scan(&self, cursor: u64) -> impl Iterator<Item = (u64, Slice<'_>)> {
        self.0.scan(cursor).map(|(cursor, member, _)| (cursor, member))
    }
}
