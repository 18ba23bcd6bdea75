//! A set of members.
//!
//! A small set of integers is packed in numeric order, each in as few bytes as it needs. Any other
//! member turns it into an ordinary [`Table`] for good.

use core::fmt::NumBuffer;
use std::borrow::Borrow;
use std::cmp::Ordering;
use std::ops::Deref;

use super::partition_point;
use super::sequence::{Entry, INLINE_BYTES_MAX, Layout, Sequence, Text, Tree, digest};
use super::table::{Table, entry_hash, name_order, named};
use crate::config::limits::{PACKED_SET_INTEGERS_MAX, PACKED_SET_MEMBERS_MAX};
use crate::kv::bytes::{Slice, parse_integer};
use crate::kv::digest::Sum;

/// The length of `i64::MIN` as text.
const DIGITS_MAX: usize = 20;

#[derive(Clone, Debug)]
pub(in crate::kv) struct Set {
    pub(super) table: Table,
    /// Whether the names in the table are integers in binary, and not the members themselves.
    pub(super) is_binary: bool,
}

impl Default for Set {
    fn default() -> Set {
        Set { table: Table::new(false), is_binary: true }
    }
}

impl Set {
    /// A set with more members is never packed, so the order of their insertion does not matter.
    pub(in crate::kv) const PACKED_LEN_MAX: usize = PACKED_SET_INTEGERS_MAX;

    /// Like `insert` for each. The members must be distinct, and beyond [`Set::PACKED_LEN_MAX`]
    /// they must be in the order of [`Set::with_orders`].
    pub(in crate::kv) fn of_distinct(members: &[Member<'_>]) -> Set {
        if members.len() <= Set::PACKED_LEN_MAX {
            let mut set = Set::default();
            members.iter().for_each(|member| _ = set.insert(member));
            return set;
        }
        let layout = Layout { has_orders: true, has_values: false };
        let mut tree = Tree::builder(layout);
        let mut sum = Sum::default();
        for member in members {
            let mut long = None;
            let entry = named(Text::new(member, INLINE_BYTES_MAX, &mut long), Text::EMPTY);
            sum.add(entry_hash(entry));
            tree.push(entry);
        }
        Set { table: Table(Sequence::of_tree(tree.finish(), sum)), is_binary: false }
    }

    pub(in crate::kv) fn len(&self) -> usize {
        self.table.0.len()
    }

    pub(in crate::kv) fn contains(&self, member: &[u8]) -> bool {
        self.find(member).1.is_some()
    }

    /// Like `contains`, for what `source.scan` yields, in that order. Large sets all have the same
    /// order, so this set is then read once from front to back.
    pub(in crate::kv) fn contains_each(&self, source: &Set) -> impl FnMut(u64, &[u8]) -> bool {
        let mut ascending =
            source.table.0.tree().and(self.table.0.tree()).map(Tree::contains_ascending);
        move |cursor, member| match &mut ascending {
            Some(contains) => contains(cursor, member),
            None => self.contains(member),
        }
    }

    /// Returns whether the member is new.
    pub(in crate::kv) fn insert(&mut self, member: &[u8]) -> bool {
        if self.is_binary {
            let (position, old) = self.find(member);
            if old.is_some() {
                return false;
            }
            if let Some(integer) = parse_integer(member)
                && self.len() < PACKED_SET_INTEGERS_MAX
            {
                let mut bytes = [0; 8];
                let name = Text::Inline(encode_integer(integer, &mut bytes));
                let new = Entry { order: 0, name, value: Text::EMPTY };
                self.table.replace(position, None, Some(new));
                return true;
            }
            let mut table = Table::new(false);
            for member in self.iter() {
                table.insert(&member, b"", PACKED_SET_MEMBERS_MAX);
            }
            *self = Set { table, is_binary: false };
        }
        self.table.insert(member, b"", PACKED_SET_MEMBERS_MAX)
    }

    /// Returns whether the member existed.
    pub(in crate::kv) fn remove(&mut self, member: &[u8]) -> bool {
        let (position, Some(old)) = self.find(member) else { return false };
        self.table.replace(position, Some(entry_hash(old)), None);
        true
    }

    /// The member at this position of `iter`, which must be below `len`.
    pub(in crate::kv) fn nth(&self, position: usize) -> Member<'_> {
        self.member(self.table.0.nth(position))
    }

    pub(in crate::kv) fn iter(&self) -> impl Iterator<Item = Member<'_>> {
        self.table.0.iter().map(|entry| self.member(entry))
    }

    /// Like `iter`, with the number by which a large set orders each member.
    pub(in crate::kv) fn with_orders(&self) -> impl Iterator<Item = (u64, Member<'_>)> {
        let is_packed = self.table.0.tree().is_none();
        let order = move |cursor, member: &Member<'_>| {
            if is_packed { member.order() } else { cursor }
        };
        self.scan(0).map(move |(cursor, member)| (order(cursor, &member), member))
    }

    /// See [`Hash::scan`](super::Hash::scan).
    pub(in crate::kv) fn scan(&self, cursor: u64) -> impl Iterator<Item = (u64, Member<'_>)> {
        self.table.scan(cursor).map(|entry| (entry.order, self.member(entry)))
    }

    /// Like `scan` from the start, until `visit` returns false. It lends each member, because
    /// moving one out of an iterator takes longer than comparing it.
    pub(in crate::kv) fn scan_while<'a, E>(
        &'a self,
        mut visit: impl FnMut(u64, &Member<'a>) -> Result<bool, E>,
    ) -> Result<(), E> {
        for entry in self.table.scan(0) {
            if !visit(entry.order, &self.member(entry))? {
                break;
            }
        }
        Ok(())
    }

    /// See [`Table::find`].
    fn find(&self, member: &[u8]) -> (usize, Option<Entry<'_>>) {
        if !self.is_binary {
            return self.table.find(member);
        }
        let Some(integer) = parse_integer(member) else { return (0, None) };
        let integer_at = |position| decode_integer(self.table.0.nth(position).name.get());
        let position = partition_point(self.len(), &|position| integer_at(position) < integer);
        let exists = position < self.len() && integer_at(position) == integer;
        (position, exists.then(|| self.table.0.nth(position)))
    }

    #[inline]
    fn member<'a>(&self, entry: Entry<'a>) -> Member<'a> {
        match self.is_binary {
            true => Member::of_integer(decode_integer(entry.name.get())),
            false => Member::Stored(entry.name.slice()),
        }
    }
}

/// A member of a set or a sorted set, as text.
#[derive(Clone, Copy, Debug)]
pub(in crate::kv) enum Member<'a> {
    Stored(Slice<'a>),
    /// An integer that is stored in binary. Its text is `digits[start..]`.
    Printed {
        digits: [u8; DIGITS_MAX],
        start: u8,
    },
}

impl Member<'_> {
    fn of_integer(integer: i64) -> Member<'static> {
        let mut digits = [0; DIGITS_MAX];
        let mut buffer = NumBuffer::new();
        let text = integer.format_into(&mut buffer);
        let start = DIGITS_MAX - text.len();
        digits[start..].copy_from_slice(text.as_bytes());
        Member::Printed { digits, start: start as u8 }
    }

    pub(in crate::kv) fn as_slice(&self) -> Slice<'_> {
        match self {
            Member::Stored(slice) => *slice,
            Member::Printed { digits, start } => Slice::Packed(&digits[usize::from(*start)..]),
        }
    }

    /// See [`Set::with_orders`].
    pub(in crate::kv) fn order(&self) -> u64 {
        name_order(digest(self))
    }
}

impl<'a> From<Slice<'a>> for Member<'a> {
    fn from(slice: Slice<'a>) -> Member<'a> {
        Member::Stored(slice)
    }
}

impl Deref for Member<'_> {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        self.as_slice().get()
    }
}

impl Borrow<[u8]> for Member<'_> {
    fn borrow(&self) -> &[u8] {
        self
    }
}

impl PartialEq for Member<'_> {
    fn eq(&self, other: &Self) -> bool {
        **self == **other
    }
}

impl Eq for Member<'_> {}

impl PartialOrd for Member<'_> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

/// Bytewise.
impl Ord for Member<'_> {
    fn cmp(&self, other: &Self) -> Ordering {
        (**self).cmp(other)
    }
}

/// Little-endian, without the high bytes that only repeat the sign.
pub(super) fn encode_integer(integer: i64, bytes: &mut [u8; 8]) -> &[u8] {
    *bytes = integer.to_le_bytes();
    let sign_bits = if integer < 0 { integer.leading_ones() } else { integer.leading_zeros() };
    &bytes[..8 - (sign_bits as usize - 1) / 8]
}

pub(super) fn decode_integer(bytes: &[u8]) -> i64 {
    let is_negative = bytes.last().is_some_and(|byte| byte.cast_signed() < 0);
    let mut all = [if is_negative { u8::MAX } else { 0 }; 8];
    all[..bytes.len()].copy_from_slice(bytes);
    i64::from_le_bytes(all)
}
