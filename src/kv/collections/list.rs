//! A sequence of elements. Every position must be in range.
//!
//! A sum of the elements' hashes would not notice a different order, and a hash of each element
//! with its position would change everywhere with every push at the front. The sum is therefore
//! over the *links*, the pairs of adjacent elements, of which an insertion changes only one.

use std::iter;
use std::ops::Range;

use super::sequence::{Entry, INLINE_BYTES_MAX, Layout, Packed, Sequence, Text, Tree};
use super::table::pair_hash;
use crate::kv::bytes::Slice;
use crate::kv::digest::Sum;

/// The size up to which a list is packed. No outcome depends on whether it is.
const PACKED_BYTES_MAX: usize = 1024;

/// Stands for the digest of what precedes the first element and follows the last.
const END: u64 = 0;

#[derive(Clone, Debug)]
pub(in crate::kv) struct List(pub(super) Sequence);

impl Default for List {
    fn default() -> List {
        List(Sequence::Packed(Packed::new(false)))
    }
}

impl List {
    /// Takes a tree of the elements.
    pub(super) fn of_tree(tree: Tree) -> List {
        let sum = list_sum(tree.iter().map(|entry| entry.name.digest()));
        let mut list = List(Sequence::of_tree(tree, sum));
        list.pack_within(PACKED_BYTES_MAX);
        list
    }

    pub(in crate::kv) fn len(&self) -> usize {
        self.0.len()
    }

    pub(in crate::kv) fn nth(&self, position: usize) -> Slice<'_> {
        self.0.nth(position).name.slice()
    }

    pub(in crate::kv) fn range(
        &self,
        positions: Range<usize>,
    ) -> impl DoubleEndedIterator<Item = Slice<'_>> {
        self.0.range(positions).map(|entry| entry.name.slice())
    }

    /// Inserts before this position, which may be `len`.
    pub(in crate::kv) fn insert(&mut self, position: usize, element: &[u8]) {
        self.insert_slice(position, Slice::Packed(element));
    }

    /// Like `insert`, but shares the memory of a long element that comes from the store.
    pub(in crate::kv) fn insert_slice(&mut self, position: usize, element: Slice<'_>) {
        self.splice(position..position, Some(element));
    }

    pub(in crate::kv) fn replace(&mut self, position: usize, element: &[u8]) {
        self.splice(position..position + 1, Some(Slice::Packed(element)));
    }

    pub(in crate::kv) fn remove_range(&mut self, positions: Range<usize>) {
        if !positions.is_empty() {
            self.splice(positions, None);
            // Well below the limit, so that a push and a pop do not convert it back and forth.
            self.pack_within(PACKED_BYTES_MAX / 2);
        }
    }

    fn splice(&mut self, positions: Range<usize>, element: Option<Slice<'_>>) {
        let mut long = None;
        let new = element.map(|element| Text::of_slice(element, INLINE_BYTES_MAX, &mut long));
        if let Some(length) = element.map(|element| element.len())
            && (length > INLINE_BYTES_MAX || self.0.bytes() + length >= PACKED_BYTES_MAX)
        {
            self.unpack();
        }
        let sum = self.sum_after(positions.clone(), new);
        self.0.splice(positions, new.map(|name| Entry { order: 0, name, value: Text::EMPTY }), sum);
    }

    /// The sum, once the elements at these positions are replaced by `new`.
    fn sum_after(&self, positions: Range<usize>, new: Option<Text<'_>>) -> Sum {
        let has_before = positions.start > 0;
        let has_after = positions.end < self.len();
        let affected =
            positions.start - usize::from(has_before)..positions.end + usize::from(has_after);
        let mut digests = self.0.range(affected).map(|entry| entry.name.digest());
        let before = if has_before { digests.next() } else { None }.unwrap_or(END);
        let after = if has_after { digests.next_back() } else { None }.unwrap_or(END);
        let mut sum = self.0.sum();
        sum.subtract(links(before, digests, after));
        sum.add(links(before, new.map(Text::digest).into_iter(), after));
        sum
    }

    fn unpack(&mut self) {
        let Sequence::Packed(packed) = &self.0 else { return };
        let mut tree = Tree::new(Layout::default());
        packed.iter().for_each(|entry| tree.push(entry));
        self.0 = Sequence::of_tree(tree, packed.sum());
    }

    fn pack_within(&mut self, bytes_max: usize) {
        let fits = |tree: &Tree| tree.bytes() <= bytes_max && tree.long_memory_bytes() == 0;
        if self.0.tree().is_some_and(fits) {
            self.0 = Sequence::Packed(Packed::collect(false, self.0.sum(), self.0.iter()));
        }
    }
}

/// The sum of a list whose elements have these digests. That of the empty list is 0.
pub(super) fn list_sum(digests: impl Iterator<Item = u64>) -> Sum {
    let mut sum = Sum::default();
    sum.add(links(END, digests, END));
    sum.subtract(pair_hash(END, END));
    sum
}

/// The sum of the hashes of the links that lead from `first` through `between` to `last`.
fn links(first: u64, between: impl Iterator<Item = u64>, last: u64) -> u64 {
    let mut sum = Sum::default();
    let mut previous = first;
    for digest in between.chain(iter::once(last)) {
        sum.add(pair_hash(previous, digest));
        previous = digest;
    }
    sum.value()
}
