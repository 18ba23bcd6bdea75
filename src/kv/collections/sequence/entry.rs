//! An entry, and the columns in which consecutive entries are stored.
//!
//! | column | per entry |
//! |---|---|
//! | `orders` | the number that it is sorted by, if the layout has one |
//! | `lengths` | a byte for the name, and one for the value if the layout has values |
//! | `inline` | the bytes of its short strings |
//! | `long` | a reference to each of its long strings |
//!
//! There are no offsets: an entry starts at the sum of the lengths before it. A short string
//! therefore costs a single byte more than its contents.

use std::ops::Range;

use crate::kv::bytes::{Bytes, Slice};
use crate::kv::digest::{Digest, Kind};

/// The longest string that can be stored inline.
pub const INLINE_BYTES_MAX: usize = LONG as usize - 1;

/// In `lengths`, marks a string that is in `long`.
const LONG: u8 = u8::MAX;

/// The hash of a string. The state hash and the order of large hashes and sets depend on it.
pub fn digest(bytes: &[u8]) -> u64 {
    Digest::of(Kind::Element).bytes(bytes).value()
}

/// The parts that all entries of a sequence have, besides a name.
#[derive(Clone, Copy, Debug, Default)]
pub struct Layout {
    pub has_orders: bool,
    pub has_values: bool,
}

/// A string with an allocation of its own. It is hashed once, and shared instead of copied.
#[derive(Clone, Debug)]
pub struct Long {
    pub(super) bytes: Bytes,
    digest: u64,
}

/// A name or a value.
#[derive(Clone, Copy, Debug)]
pub enum Text<'a> {
    Inline(&'a [u8]),
    Long(&'a Long),
}

impl<'a> Text<'a> {
    pub const EMPTY: Text<'static> = Text::Inline(b"");

    /// Prepares a string for insertion. If it is too long to be inline, `owner` holds its copy.
    pub fn new(bytes: &'a [u8], inline_bytes_max: usize, owner: &'a mut Option<Long>) -> Text<'a> {
        Text::of_slice(Slice::Packed(bytes), inline_bytes_max, owner)
    }

    /// Like `new`, but a string that has an allocation of its own is shared instead of copied.
    pub(in crate::kv) fn of_slice(
        slice: Slice<'a>,
        inline_bytes_max: usize,
        owner: &'a mut Option<Long>,
    ) -> Text<'a> {
        if slice.len() <= inline_bytes_max {
            return Text::Inline(slice.get());
        }
        Text::Long(owner.insert(Long { bytes: slice.to_bytes(), digest: digest(&slice) }))
    }

    pub fn get(self) -> &'a [u8] {
        match self {
            Text::Inline(bytes) => bytes,
            Text::Long(long) => &long.bytes,
        }
    }

    pub fn slice(self) -> Slice<'a> {
        match self {
            Text::Inline(bytes) => Slice::Packed(bytes),
            Text::Long(long) => Slice::Shared(&long.bytes),
        }
    }

    pub fn digest(self) -> u64 {
        match self {
            Text::Inline(bytes) => digest(bytes),
            Text::Long(long) => long.digest,
        }
    }

    /// A long string in a new allocation, if only the caller holds references to the old one.
    pub fn copy_unless_shared(self, own_references: u64) -> Option<Long> {
        let Text::Long(long) = self else { return None };
        let mut copy = long.clone();
        (copy.bytes.defragment(own_references + 1) > 0).then_some(copy)
    }

    /// Its byte in `lengths`, and its parts of `inline` and `long`.
    pub(super) fn columns(self) -> (u8, &'a [u8], &'a [Long]) {
        match self {
            Text::Inline(bytes) => (bytes.len() as u8, bytes, &[]),
            Text::Long(long) => (LONG, &[], std::slice::from_ref(long)),
        }
    }
}

/// An element of a list, a member with its score, or a field with its value.
#[derive(Clone, Copy, Debug)]
pub struct Entry<'a> {
    /// 0 if the layout has no orders.
    pub order: u64,
    pub name: Text<'a>,
    /// Empty if the layout has no values.
    pub value: Text<'a>,
}

impl<'a> Entry<'a> {
    /// What a sorted sequence is sorted by.
    pub fn key(&self) -> (u64, &'a [u8]) {
        (self.order, self.name.get())
    }
}

/// Consecutive entries, borrowed from their columns.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Entries<'a> {
    pub(super) has_values: bool,
    /// Empty if the layout has none.
    pub(super) orders: &'a [u64],
    pub(super) lengths: &'a [u8],
    pub(super) inline: &'a [u8],
    pub(super) long: &'a [Long],
}

/// Where an entry starts in each column.
#[derive(Clone, Copy, Debug)]
pub(super) struct Offsets {
    pub(super) orders: usize,
    pub(super) lengths: usize,
    pub(super) inline: usize,
    pub(super) long: usize,
}

impl<'a> Entries<'a> {
    pub(super) fn len(&self) -> usize {
        self.lengths.len() >> usize::from(self.has_values)
    }

    /// Counts from the nearer end, so the ends of a list are reached in constant time.
    pub(super) fn offsets(&self, index: usize) -> Offsets {
        let (before, after) = self.lengths.split_at(index << usize::from(self.has_values));
        let (inline, long) = if before.len() <= after.len() {
            measure(before)
        } else {
            let (inline, long) = measure(after);
            (self.inline.len() - inline, self.long.len() - long)
        };
        Offsets { orders: index.min(self.orders.len()), lengths: before.len(), inline, long }
    }

    /// The entries before this index, and the others.
    #[inline]
    pub(super) fn split_at(&self, index: usize) -> (Entries<'a>, Entries<'a>) {
        let at = self.offsets(index);
        let has_values = self.has_values;
        let (orders, orders_after) = self.orders.split_at(at.orders);
        let (lengths, lengths_after) = self.lengths.split_at(at.lengths);
        let (inline, inline_after) = self.inline.split_at(at.inline);
        let (long, long_after) = self.long.split_at(at.long);
        let before = Entries { has_values, orders, lengths, inline, long };
        let orders = orders_after;
        let lengths = lengths_after;
        let inline = inline_after;
        (before, Entries { has_values, orders, lengths, inline, long: long_after })
    }

    pub(super) fn range(&self, indexes: Range<usize>) -> Entries<'a> {
        self.split_at(indexes.start).1.split_at(indexes.len()).0
    }

    /// Reads from each cache line that a search may need, so that the misses overlap.
    pub(super) fn prefetch(&self) {
        let orders = self.orders.iter().step_by(8).fold(0, |all, order| all ^ order);
        std::hint::black_box((orders, self.lengths.first().copied(), self.lengths.last().copied()));
    }

    pub(super) fn nth(&self, index: usize) -> Entry<'a> {
        self.split_at(index).1.pop_front().expect("the index is in range")
    }

    #[inline]
    pub(super) fn pop_front(&mut self) -> Option<Entry<'a>> {
        let name = self.pop_front_text()?;
        let value = if self.has_values { self.pop_front_text()? } else { Text::EMPTY };
        Some(Entry { order: *self.orders.split_off_first().unwrap_or(&0), name, value })
    }

    pub(super) fn pop_back(&mut self) -> Option<Entry<'a>> {
        let value = if self.has_values { self.pop_back_text()? } else { Text::EMPTY };
        let name = self.pop_back_text()?;
        Some(Entry { order: *self.orders.split_off_last().unwrap_or(&0), name, value })
    }

    fn pop_front_text(&mut self) -> Option<Text<'a>> {
        let length = *self.lengths.split_off_first()?;
        if length == LONG {
            return Some(Text::Long(self.long.split_off_first()?));
        }
        let text;
        (text, self.inline) = self.inline.split_at(length as usize);
        Some(Text::Inline(text))
    }

    fn pop_back_text(&mut self) -> Option<Text<'a>> {
        let length = *self.lengths.split_off_last()?;
        if length == LONG {
            return Some(Text::Long(self.long.split_off_last()?));
        }
        let text;
        (self.inline, text) = self.inline.split_at(self.inline.len() - length as usize);
        Some(Text::Inline(text))
    }
}

/// The number of inline bytes and of long strings that these lengths stand for.
fn measure(lengths: &[u8]) -> (usize, usize) {
    let mut sum = 0;
    let mut long = 0;
    // Without a branch, the compiler vectorizes the loop.
    for &length in lengths {
        sum += length as u32;
        long += (length == LONG) as u32;
    }
    ((sum - long * LONG as u32) as usize, long as usize)
}
