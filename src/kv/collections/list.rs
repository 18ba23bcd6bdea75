//! A sequence of elements. Every position must be in range.

use std::ops::Range;

use crate::kv::bytes::{Bytes, Slice};

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(in crate::kv) struct List(Vec<Bytes>);

impl List {
    pub(in crate::kv) fn len(&self) -> usize {
        self.0.len()
    }

    pub(in crate::kv) fn nth(&self, position: usize) -> Slice<'_> {
        Slice::Shared(&self.0[position])
    }

    pub(in crate::kv) fn range(
        &self,
        positions: Range<usize>,
    ) -> impl DoubleEndedIterator<Item = Slice<'_>> {
        self.0[positions].iter().map(Slice::Shared)
    }

    /// Inserts before this position, which may be `len`.
    pub(in crate::kv) fn insert(&mut self, position: usize, element: &[u8]) {
        self.0.insert(position, element.into());
    }

    pub(in crate::kv) fn replace(&mut self, position: usize, element: &[u8]) {
        self.0[position] = element.into();
    }

    pub(in crate::kv) fn remove_range(&mut self, positions: Range<usize>) {
        self.0.drain(positions);
    }
}
