//! A sequence of entries, addressed by position: what hashes, lists and all sets are stored in.
//!
//! A short sequence is [`Packed`] into one allocation. A long one is a [`Tree`] of leaves, each of
//! which stores its entries in the same columns. There is one way to change either: `splice`
//! replaces a range of entries by at most one.

mod entry;
mod leaf;
mod node;
mod tree;

use std::ops::Range;

use triomphe::Arc;

pub(super) use entry::{Entry, INLINE_BYTES_MAX, Layout, Text, digest};
pub(super) use tree::{Iter, Tree};

use crate::kv::digest::Sum;
use entry::Entries;

/// Entries, and a sum of their hashes that the owner maintains.
#[derive(Clone, Debug)]
pub(super) enum Sequence {
    Packed(Packed),
    Tree(Arc<(Tree, Sum)>),
}

impl Sequence {
    pub(super) fn of_tree(tree: Tree, sum: Sum) -> Sequence {
        Sequence::Tree(Arc::new((tree, sum)))
    }

    /// `None` if the sequence is packed.
    pub(super) fn tree(&self) -> Option<&Tree> {
        match self {
            Sequence::Packed(_) => None,
            Sequence::Tree(it) => Some(&it.0),
        }
    }

    pub(super) fn len(&self) -> usize {
        match self {
            Sequence::Packed(packed) => packed.len(),
            Sequence::Tree(it) => it.0.len(),
        }
    }

    pub(super) fn sum(&self) -> Sum {
        match self {
            Sequence::Packed(packed) => packed.sum(),
            Sequence::Tree(it) => it.1,
        }
    }

    /// The lengths of all strings, plus one for each.
    pub(super) fn bytes(&self) -> usize {
        match self {
            Sequence::Packed(packed) => packed.bytes(),
            Sequence::Tree(it) => it.0.bytes(),
        }
    }

    pub(super) fn memory_bytes(&self) -> usize {
        match self {
            Sequence::Packed(packed) => packed.memory_bytes(),
            Sequence::Tree(it) => it.0.memory_bytes() + it.0.long_memory_bytes(),
        }
    }

    pub(super) fn nth(&self, position: usize) -> Entry<'_> {
        match self {
            Sequence::Packed(packed) => packed.nth(position),
            Sequence::Tree(it) => it.0.nth(position),
        }
    }

    pub(super) fn range(&self, positions: Range<usize>) -> Iter<'_> {
        match self {
            Sequence::Packed(packed) => packed.range(positions),
            Sequence::Tree(it) => it.0.range(positions),
        }
    }

    pub(super) fn iter(&self) -> Iter<'_> {
        self.range(0..self.len())
    }

    /// Replaces the entries at these positions by `new`, and sets the sum.
    pub(super) fn splice(&mut self, positions: Range<usize>, new: Option<Entry<'_>>, sum: Sum) {
        match self {
            Sequence::Packed(packed) => packed.splice(positions, new, sum),
            Sequence::Tree(it) => {
                let (tree, its_sum) = Arc::make_mut(it);
                tree.splice(positions, new);
                *its_sum = sum;
            }
        }
    }

    /// See [`Tree::defragment`].
    pub(super) fn defragment(&mut self, position: usize, work_bytes: &mut usize) -> Option<usize> {
        match self {
            Sequence::Packed(packed) => packed.defragment(work_bytes),
            Sequence::Tree(it) => Arc::get_mut(it)?.0.defragment(position, work_bytes),
        }
    }
}

/// The sum (8 bytes), the number of strings (2), and whether there are values (1).
const HEADER_BYTES: usize = 11;

/// A short sequence in a single allocation, which every change replaces.
///
/// It has a header, then the columns `lengths` and `inline`. There are no orders or long strings.
#[derive(Clone, Debug)]
pub struct Packed(Arc<[u8]>);

impl Packed {
    pub fn new(has_values: bool) -> Packed {
        Packed::join(has_values, Sum::default(), &[], &[])
    }

    pub fn collect(has_values: bool, sum: Sum, entries: Iter<'_>) -> Packed {
        let mut lengths = Vec::with_capacity(256);
        let mut inline = Vec::with_capacity(1024);
        for entry in entries {
            for text in &[entry.name, entry.value][..=usize::from(has_values)] {
                lengths.push(text.columns().0);
                inline.extend_from_slice(text.get());
            }
        }
        Packed::join(has_values, sum, &[&lengths], &[&inline])
    }

    fn join(has_values: bool, sum: Sum, lengths: &[&[u8]], inline: &[&[u8]]) -> Packed {
        let total = |parts: &[&[u8]]| parts.iter().map(|part| part.len()).sum::<usize>();
        let strings = u16::try_from(total(lengths)).expect("a packed sequence is short");
        let mut bytes = Vec::with_capacity(HEADER_BYTES + usize::from(strings) + total(inline));
        bytes.extend_from_slice(&sum.value().to_le_bytes());
        bytes.extend_from_slice(&strings.to_le_bytes());
        bytes.push(u8::from(has_values));
        for part in lengths.iter().chain(inline) {
            bytes.extend_from_slice(part);
        }
        Packed(Arc::from(&bytes[..]))
    }

    fn entries(&self) -> Entries<'_> {
        let (header, columns) = self.0.split_at(HEADER_BYTES);
        let (lengths, inline) = columns.split_at(u16::from_le_bytes([header[8], header[9]]).into());
        Entries { has_values: header[10] == 1, orders: &[], lengths, inline, long: &[] }
    }

    pub fn has_values(&self) -> bool {
        self.entries().has_values
    }

    pub fn sum(&self) -> Sum {
        self.0.first_chunk().copied().map(u64::from_le_bytes).into_iter().collect()
    }

    pub fn len(&self) -> usize {
        self.entries().len()
    }

    pub fn bytes(&self) -> usize {
        self.0.len() - HEADER_BYTES
    }

    pub fn memory_bytes(&self) -> usize {
        allocation_bytes(size_of::<usize>() + self.0.len())
    }

    pub fn nth(&self, position: usize) -> Entry<'_> {
        self.entries().nth(position)
    }

    pub fn range(&self, positions: Range<usize>) -> Iter<'_> {
        Iter::over(self.entries().range(positions))
    }

    pub fn iter(&self) -> Iter<'_> {
        Iter::over(self.entries())
    }

    /// The entry with this name and its position, by linear search.
    pub fn find(&self, name: &[u8]) -> Option<(usize, Entry<'_>)> {
        let entries = self.entries();
        let mut start = 0;
        for (position, lengths) in
            entries.lengths.chunks_exact(1 + usize::from(entries.has_values)).enumerate()
        {
            let end = start + lengths[0] as usize;
            if entries.inline[start..end] == *name {
                return Some((position, entries.nth(position)));
            }
            start = if entries.has_values { end + lengths[1] as usize } else { end };
        }
        None
    }

    /// Replaces the entries at these positions by `new`, which must be inline, and sets the sum.
    pub fn splice(&mut self, positions: Range<usize>, new: Option<Entry<'_>>, sum: Sum) {
        let old = self.entries();
        let (before, rest) = old.split_at(positions.start);
        let after = rest.split_at(positions.len()).1;
        let (name, value) = new.map_or((&[][..], &[][..]), |it| (it.name.get(), it.value.get()));
        let strings = if new.is_some() { 1 + usize::from(old.has_values) } else { 0 };
        let new_lengths = [name.len() as u8, value.len() as u8];
        let lengths = [before.lengths, &new_lengths[..strings], after.lengths];
        let inline = [before.inline, name, value, after.inline];
        *self = Packed::join(old.has_values, sum, &lengths, &inline);
    }

    /// Like [`Tree::defragment`], but there is only one part.
    pub fn defragment(&mut self, work_bytes: &mut usize) -> Option<usize> {
        if self.0.is_unique() {
            *work_bytes += self.0.len();
            self.0 = Arc::from(&self.0[..]);
        }
        None
    }
}

/// What the allocator takes for a request of this size: it has four sizes per power of two.
fn allocation_bytes(bytes: usize) -> usize {
    bytes.next_multiple_of((bytes.next_power_of_two() / 8).clamp(16, 4096))
}
