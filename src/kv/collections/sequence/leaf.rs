//! A leaf of the tree: a few kilobytes of entries, in columns that are changed in place.

use std::ops::Range;

use super::entry::{Entries, Entry, Layout, Long};

/// The columns are described in [`entry`](super::entry).
#[derive(Clone, Debug, Default)]
pub(super) struct Leaf {
    layout: Layout,
    orders: Vec<u64>,
    lengths: Vec<u8>,
    inline: Vec<u8>,
    long: Vec<Long>,
}

impl Leaf {
    pub(super) fn new(layout: Layout) -> Leaf {
        Leaf { layout, ..Leaf::default() }
    }

    /// A leaf without spare capacity.
    fn join(layout: Layout, first: Entries<'_>, second: Entries<'_>) -> Leaf {
        Leaf {
            layout,
            orders: [first.orders, second.orders].concat(),
            lengths: [first.lengths, second.lengths].concat(),
            inline: [first.inline, second.inline].concat(),
            long: [first.long, second.long].concat(),
        }
    }

    pub(super) fn entries(&self) -> Entries<'_> {
        let Leaf { layout, orders, lengths, inline, long } = self;
        Entries { has_values: layout.has_values, orders, lengths, inline, long }
    }

    /// About the size of the columns, which is what a copy of the leaf costs.
    pub(super) fn bytes(&self) -> usize {
        let references = self.long.len() * size_of::<Long>();
        let others = self.orders.len() * size_of::<u64>() + self.lengths.len() + references;
        // The leaves of a list are usually full. `inline` then just fits its allocation.
        if self.layout.has_orders {
            self.inline.len() + others
        } else {
            self.inline.len().max(others)
        }
    }

    /// Replaces the entries at these indexes by `new`.
    pub(super) fn splice(&mut self, indexes: Range<usize>, new: Option<Entry<'_>>) {
        let entries = self.entries();
        let start = entries.offsets(indexes.start);
        if !indexes.is_empty() {
            let end = entries.offsets(indexes.end);
            self.orders.drain(start.orders..end.orders);
            self.lengths.drain(start.lengths..end.lengths);
            self.inline.drain(start.inline..end.inline);
            self.long.drain(start.long..end.long);
        }
        if let Some(new) = new {
            if self.layout.has_orders {
                insert(&mut self.orders, start.orders, &[new.order]);
            }
            // The value goes first, and the name then pushes it back.
            for text in &[new.value, new.name][usize::from(!self.layout.has_values)..] {
                let (length, inline, long) = text.columns();
                insert(&mut self.lengths, start.lengths, &[length]);
                insert(&mut self.inline, start.inline, inline);
                insert(&mut self.long, start.long, long);
            }
        }
        if !indexes.is_empty() {
            shrink(&mut self.orders);
            shrink(&mut self.lengths);
            shrink(&mut self.inline);
            shrink(&mut self.long);
        }
    }

    /// Appends an entry. Unlike `splice`, it may leave much spare capacity.
    pub(super) fn push(&mut self, entry: Entry<'_>) {
        self.orders.extend(self.layout.has_orders.then_some(entry.order));
        for text in &[entry.name, entry.value][..=usize::from(self.layout.has_values)] {
            let (length, inline, long) = text.columns();
            self.lengths.push(length);
            self.inline.extend_from_slice(inline);
            self.long.extend_from_slice(long);
        }
    }

    /// Moves the entries from this index on to a new leaf.
    pub(super) fn split_off(&mut self, index: usize) -> Leaf {
        let (kept, moved) = self.entries().split_at(index);
        let moved = Leaf::join(self.layout, moved, Entries::default());
        *self = Leaf::join(self.layout, kept, Entries::default());
        moved
    }

    pub(super) fn append(&mut self, next: &Leaf) {
        *self = Leaf::join(self.layout, self.entries(), next.entries());
    }

    /// Moves the pair of long strings with this index, and returns the number of bytes copied.
    /// There are no more pairs than entries.
    pub(super) fn defragment_pair(&mut self, index: usize) -> Option<usize> {
        let pair = self.long.chunks_mut(2).nth(index)?;
        Some(pair.iter_mut().map(|long| long.bytes.defragment(1)).sum())
    }
}

/// The spare capacity that a column of this length gets. Doubling, as `Vec` does, would waste a
/// quarter of the memory on average.
fn spare<T>(length: usize) -> usize {
    (length / 8).max(128 / size_of::<T>()).min(length)
}

fn insert<T: Clone>(column: &mut Vec<T>, at: usize, items: &[T]) {
    if items.is_empty() {
        return;
    }
    if column.len() + items.len() > column.capacity() {
        column.reserve_exact(items.len() + spare::<T>(column.len()));
    }
    column.splice(at..at, items.iter().cloned());
}

fn shrink<T>(column: &mut Vec<T>) {
    if column.capacity() > column.len() + 3 * spare::<T>(column.len()) {
        // `shrink_to` may leave the allocation as large as it is.
        let mut smaller = Vec::with_capacity(column.len() + spare::<T>(column.len()));
        smaller.append(column);
        *column = smaller;
    }
}
