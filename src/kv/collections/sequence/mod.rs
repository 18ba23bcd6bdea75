//! A sequence of entries, addressed by position: what hashes, lists and all sets are stored in.
//!
//! A short sequence is [`Packed`] into one allocation. A long one is a [`Tree`] of leaves, each of
//! which stores its entries in the same columns. There is one way to change either: `splice`
//! replaces a range of entries by at most one.

mod entry;
mod leaf;
mod node;
mod packed;
mod tree;

use std::ops::Range;

use triomphe::Arc;

pub(super) use entry::{Entry, INLINE_BYTES_MAX, Layout, Text, digest};
pub(super) use packed::Packed;
pub(super) use tree::{Iter, Tree};

use crate::kv::digest::Sum;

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
}

/// What the allocator takes for a request of this size: it has four sizes per power of two.
fn allocation_bytes(bytes: usize) -> usize {
    bytes.next_multiple_of((bytes.next_power_of_two() / 8).clamp(16, 4096))
}
