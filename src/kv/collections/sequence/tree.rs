//! A copy-on-write B+ tree that counts its entries (an order statistic tree).
//!
//! Each branch knows how many entries each child has, so a position is found in logarithmic time,
//! and so is the position of a key if the entries are sorted. Nodes are reference-counted. A clone
//! shares all of them, and a change copies only the shared nodes on its path.
//!
//! The shape of a tree depends on its history, and differs between a server that has applied the
//! log and one that has loaded a snapshot. Nothing that a tree returns depends on the shape.

use std::ops::Range;

use super::allocation_bytes;
use super::entry::{Entries, Entry, Layout, Long, Text};
use super::leaf::Leaf;
use super::node::{LEAF_BYTES, Place, Subtree};

#[derive(Clone, Debug)]
pub struct Tree {
    root: Subtree,
    layout: Layout,
    size: Size,
}

/// Totals over the names and values of some entries.
#[derive(Clone, Copy, Debug, Default)]
struct Size {
    /// Their lengths, plus one for each.
    bytes: usize,
    /// What they take in the columns of leaves.
    leaf_bytes: usize,
    /// What the allocations of the long ones take.
    long_bytes: usize,
}

impl Size {
    fn add(&mut self, entry: Entry<'_>, layout: Layout) {
        for text in &[entry.name, entry.value][..=usize::from(layout.has_values)] {
            let length = text.get().len();
            self.bytes += 1 + length;
            if let Text::Long(_) = text {
                self.leaf_bytes += 1 + size_of::<Long>();
                self.long_bytes += allocation_bytes(size_of::<usize>() + length);
            } else {
                self.leaf_bytes += 1 + length;
            }
        }
    }
}

impl Tree {
    pub fn new(layout: Layout) -> Tree {
        Tree { root: Subtree::of_leaf(Leaf::new(layout)), layout, size: Size::default() }
    }

    pub fn collect<'a>(layout: Layout, entries: impl Iterator<Item = Entry<'a>>) -> Tree {
        let mut builder = Tree::builder(layout);
        entries.for_each(|entry| builder.push(entry));
        builder.finish()
    }

    pub fn builder(layout: Layout) -> TreeBuilder {
        TreeBuilder { full: Vec::new(), leaf: Leaf::new(layout), layout, size: Size::default() }
    }

    pub fn len(&self) -> usize {
        self.root.len
    }

    /// The lengths of all strings, plus one for each.
    pub fn bytes(&self) -> usize {
        self.size.bytes
    }

    /// An estimate of the memory of the nodes, with branches and spare capacity.
    pub fn memory_bytes(&self) -> usize {
        size_of::<(Tree, Leaf)>()
            + match self.layout.has_orders {
                true => (self.len() * size_of::<u64>() + self.size.leaf_bytes) * 5 / 4,
                false => self.size.leaf_bytes * 9 / 8,
            }
    }

    /// The memory of the long strings, which is 0 if there are none.
    pub fn long_memory_bytes(&self) -> usize {
        self.size.long_bytes
    }

    pub fn nth(&self, position: usize) -> Entry<'_> {
        let (leaf, index) = self.root.leaf_at(position);
        leaf.nth(index)
    }

    pub fn range(&self, positions: Range<usize>) -> Iter<'_> {
        Iter { root: Some(&self.root), unread: positions, ..Iter::default() }
    }

    pub fn iter(&self) -> Iter<'_> {
        self.range(0..self.len())
    }

    /// In a tree sorted by [`Entry::key`], the number of smaller keys, and the entry with this one.
    pub fn search(&self, order: u64, name: &[u8]) -> (usize, Option<Entry<'_>>) {
        let (leaf, start) = self.root.leaf_for(order, name);
        leaf.prefetch();
        let mut low = leaf.orders.partition_point(|it| *it < order);
        let mut high = low + leaf.orders[low..].iter().take_while(|it| **it == order).count();
        while low < high {
            let middle = low.midpoint(high);
            let entry = leaf.nth(middle);
            match entry.name.get().cmp(name) {
                std::cmp::Ordering::Less => low = middle + 1,
                std::cmp::Ordering::Equal => return (start + middle, Some(entry)),
                std::cmp::Ordering::Greater => high = middle,
            }
        }
        (start + low, None)
    }

    /// In a sorted tree, the number of entries with a lower order. Beyond its ends that is quick.
    pub fn count_before(&self, order: u64) -> usize {
        let last = || self.root.leaf_at(self.len() - 1).0.orders.last();
        if self.len() == 0 || order <= self.root.first_order {
            0
        } else if last() < Some(&order) {
            self.len()
        } else {
            self.search(order, b"").0
        }
    }

    /// Tests for keys that come in ascending order. That takes one descent per leaf, not per key.
    pub fn contains_ascending(&self) -> impl FnMut(u64, &[u8]) -> bool {
        let mut rest = Entries::default();
        move |order, name| {
            if rest.orders.last().is_none_or(|last| *last <= order) {
                rest = self.root.leaf_for(order, name).0;
            }
            let smaller = rest.orders.iter().take_while(|it| **it < order).count();
            if smaller > 0 {
                rest = rest.split_at(smaller).1;
            }
            match rest.orders {
                [first, second, ..] if first == second => self.search(order, name).1.is_some(),
                [first, ..] if *first == order => {
                    let is_found = rest.pop_front().is_some_and(|entry| entry.name.get() == name);
                    if !is_found {
                        // The next key may have the same order, and be the entry just removed.
                        rest = Entries::default();
                    }
                    is_found
                }
                _ => false,
            }
        }
    }

    /// Inserts an entry into a sorted tree, or replaces the one with its key.
    pub fn insert_sorted(&mut self, entry: Entry<'_>) {
        let (position, old) = self.search(entry.order, entry.name.get());
        self.splice(position..position + usize::from(old.is_some()), Some(entry));
    }

    /// Removes the entry with this key from a sorted tree, if there is one.
    pub fn remove_sorted(&mut self, order: u64, name: &[u8]) {
        let (position, old) = self.search(order, name);
        self.splice(position..position + usize::from(old.is_some()), None);
    }

    pub fn push(&mut self, entry: Entry<'_>) {
        self.splice(self.len()..self.len(), Some(entry));
    }

    /// Replaces the entries at these positions by `new`.
    pub fn splice(&mut self, positions: Range<usize>, new: Option<Entry<'_>>) {
        if positions.len() == self.len() && new.is_none() {
            *self = Tree::new(self.layout);
            return;
        }
        let mut removed = Size::default();
        for entry in self.range(positions.clone()) {
            removed.add(entry, self.layout);
        }
        self.size.bytes -= removed.bytes;
        self.size.leaf_bytes -= removed.leaf_bytes;
        self.size.long_bytes -= removed.long_bytes;
        if let Some(new) = new {
            self.size.add(new, self.layout);
        }
        let place = match positions.start {
            0 => Place::Front,
            start if start == self.len() => Place::Back,
            _ => Place::Middle,
        };
        self.root.splice(positions, new, place);
        self.root.rebalance_root(place);
    }

    /// The number of levels and of leaves.
    #[cfg(test)]
    pub fn shape(&self) -> (usize, usize) {
        self.root.shape()
    }

    /// Moves a part to new allocations. Returns the position to continue at, or `None` at the end.
    pub fn defragment(&mut self, position: usize, work_bytes: &mut usize) -> Option<usize> {
        (position < self.len()).then(|| position + self.root.defragment(position, work_bytes))
    }
}

/// Makes a tree from its entries in order, much faster than [`Tree::push`].
pub struct TreeBuilder {
    full: Vec<Subtree>,
    leaf: Leaf,
    layout: Layout,
    size: Size,
}

impl TreeBuilder {
    pub fn push(&mut self, entry: Entry<'_>) {
        self.size.add(entry, self.layout);
        self.leaf.push(entry);
        if self.leaf.bytes() > LEAF_BYTES {
            let next = self.leaf.split_off(self.leaf.entries().len() - 1);
            self.full.push(Subtree::of_leaf(std::mem::replace(&mut self.leaf, next)));
        }
    }

    pub fn finish(mut self) -> Tree {
        self.full.push(Subtree::of_leaf(self.leaf.clone())); // without the spare capacity
        Tree { root: Subtree::of_leaves(self.full), layout: self.layout, size: self.size }
    }
}

/// Iterates over a range of a sequence from both ends, descending from the root once per leaf.
#[derive(Clone, Debug, Default)]
pub struct Iter<'a> {
    /// `None` for a packed sequence, which is all in `front`.
    root: Option<&'a Subtree>,
    front: Entries<'a>,
    /// The positions between `front` and `back`.
    unread: Range<usize>,
    back: Entries<'a>,
}

impl<'a> Iter<'a> {
    pub(super) fn over(entries: Entries<'a>) -> Iter<'a> {
        Iter { front: entries, ..Iter::default() }
    }
}

impl<'a> Iterator for Iter<'a> {
    type Item = Entry<'a>;

    #[inline]
    fn next(&mut self) -> Option<Entry<'a>> {
        if self.front.lengths.is_empty() {
            if self.unread.is_empty() {
                return self.back.pop_front();
            }
            let (leaf, index) = self.root?.leaf_at(self.unread.start);
            self.front = leaf.range(index..leaf.len().min(index + self.unread.len()));
            self.unread.start += self.front.len();
        }
        self.front.pop_front()
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        let len = self.front.len() + self.unread.len() + self.back.len();
        (len, Some(len))
    }
}

impl<'a> DoubleEndedIterator for Iter<'a> {
    fn next_back(&mut self) -> Option<Entry<'a>> {
        if self.back.lengths.is_empty() {
            if self.unread.is_empty() {
                return self.front.pop_back();
            }
            let (leaf, index) = self.root?.leaf_at(self.unread.end - 1);
            self.back = leaf.range((index + 1).saturating_sub(self.unread.len())..index + 1);
            self.unread.end -= self.back.len();
        }
        self.back.pop_back()
    }
}
