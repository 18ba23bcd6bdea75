//! The hash, and the table that it and the set are made of: entries that are looked up by name.
//!
//! A small table is packed, in insertion order. Once it has too many entries or too long a string,
//! it becomes a tree sorted by the hashes of the names, and stays one. Unlike the order of a hash
//! table, this order does not change as the table grows, so a hash can serve as a SCAN cursor.

use super::Form;
use super::sequence::{
    Entry, INLINE_BYTES_MAX, Iter, Layout, Packed, Sequence, Text, Tree, digest,
};
use crate::config::limits::{PACKED_ELEMENT_BYTES_MAX, PACKED_HASH_FIELDS_MAX};
use crate::kv::bytes::Slice;
use crate::kv::digest::{Digest, Kind};
use crate::kv::validate::ensure;

/// A map from fields to values.
#[derive(Clone, Debug)]
pub(in crate::kv) struct Hash(pub(super) Table);

impl Default for Hash {
    fn default() -> Hash {
        Hash(Table::new(true))
    }
}

impl Hash {
    pub(in crate::kv) fn len(&self) -> usize {
        self.0.0.len()
    }

    pub(super) fn form(&self) -> Form {
        if self.0.0.tree().is_some() { Form::Hash } else { Form::PackedHash }
    }

    pub(in crate::kv) fn get(&self, field: &[u8]) -> Option<Slice<'_>> {
        self.0.find(field).1.map(|entry| entry.value.slice())
    }

    /// Returns whether the field is new.
    pub(in crate::kv) fn insert(&mut self, field: &[u8], value: &[u8]) -> bool {
        self.0.insert(field, value, PACKED_HASH_FIELDS_MAX)
    }

    /// Returns whether the field existed.
    pub(in crate::kv) fn remove(&mut self, field: &[u8]) -> bool {
        let (position, Some(old)) = self.0.find(field) else { return false };
        self.0.replace(position, Some(entry_hash(old)), None);
        true
    }

    /// The field and value at this position of `iter`, which must be below `len`.
    pub(in crate::kv) fn nth(&self, position: usize) -> (Slice<'_>, Slice<'_>) {
        let entry = self.0.0.nth(position);
        (entry.name.slice(), entry.value.slice())
    }

    pub(in crate::kv) fn iter(&self) -> impl Iterator<Item = (Slice<'_>, Slice<'_>)> {
        self.0.0.iter().map(|entry| (entry.name.slice(), entry.value.slice()))
    }

    /// The fields from this cursor on, each with the cursor that would continue at it. Cursors
    /// never decrease. A page must not end between equal ones: a packed hash has only one.
    pub(in crate::kv) fn scan(
        &self,
        cursor: u64,
    ) -> impl Iterator<Item = (u64, Slice<'_>, Slice<'_>)> {
        self.0.scan(cursor).map(|entry| (entry.order, entry.name.slice(), entry.value.slice()))
    }
}

/// Where a name with this digest is in a tree. A client can store 53 bits exactly in a
/// floating-point number, so a cursor must not have more.
pub(super) fn name_order(digest: u64) -> u64 {
    digest >> 12
}

/// The contribution of an entry to the sum of its table or sorted set.
pub(super) fn entry_hash(entry: Entry<'_>) -> u64 {
    pair_hash(entry.name.digest(), entry.value.digest())
}

/// Combines two digests. Their order matters.
pub(super) fn pair_hash(first: u64, second: u64) -> u64 {
    Digest::of(Kind::Element).number(first).number(second).value()
}

pub(super) fn named<'a>(name: Text<'a>, value: Text<'a>) -> Entry<'a> {
    Entry { order: name_order(name.digest()), name, value }
}

/// The entries in the order of a table. Fails if two have the same name.
pub(super) fn sorted_by_name(tree: &Tree) -> Result<Vec<Entry<'_>>, &'static str> {
    let mut entries: Vec<_> = tree.iter().map(|entry| named(entry.name, entry.value)).collect();
    entries.sort_unstable_by(|a, b| a.order.cmp(&b.order).then_with(|| a.key().cmp(&b.key())));
    let is_unique = entries.windows(2).all(|pair| pair[0].key() != pair[1].key());
    ensure(is_unique, "a collection has a name twice")?;
    Ok(entries)
}

/// The entries of a tree sorted by [`name_order`], from a cursor on.
pub(super) fn scan_tree(tree: &Tree, cursor: u64) -> Iter<'_> {
    tree.range(tree.search(cursor, b"").0..tree.len())
}

#[derive(Clone, Debug)]
pub(super) struct Table(pub(super) Sequence);

impl Table {
    pub(super) fn new(has_values: bool) -> Table {
        Table(Sequence::Packed(Packed::new(has_values)))
    }

    /// The entry with this name and its position, or else the position that it would get.
    pub(super) fn find(&self, name: &[u8]) -> (usize, Option<Entry<'_>>) {
        match &self.0 {
            Sequence::Packed(packed) => match packed.find(name) {
                Some((position, entry)) => (position, Some(entry)),
                None => (packed.len(), None),
            },
            Sequence::Tree(it) => it.0.search(name_order(digest(name)), name),
        }
    }

    /// Returns whether the name is new. With more than `packed_max` entries it becomes a tree.
    pub(super) fn insert(&mut self, name: &[u8], value: &[u8], packed_max: usize) -> bool {
        if name.len().max(value.len()) > PACKED_ELEMENT_BYTES_MAX {
            self.unpack();
        }
        let (position, old) = self.find(name);
        if old.is_some_and(|old| old.value.get() == value) {
            return false;
        }
        let is_new = old.is_none();
        let mut long_name = None;
        let mut long_value = None;
        let name = Text::new(name, INLINE_BYTES_MAX, &mut long_name);
        let value = Text::new(value, INLINE_BYTES_MAX, &mut long_value);
        self.replace(position, old.map(entry_hash), Some(named(name, value)));
        if self.0.len() > packed_max {
            self.unpack();
        }
        is_new
    }

    /// Puts `new` at a position, in place of the entry there if its hash is given.
    pub(super) fn replace(&mut self, position: usize, old: Option<u64>, new: Option<Entry<'_>>) {
        let mut sum = self.0.sum();
        sum.subtract(old.unwrap_or(0));
        sum.add(new.map_or(0, entry_hash));
        self.0.splice(position..position + usize::from(old.is_some()), new, sum);
    }

    /// The entries from a cursor on. The order of each is its cursor, and 0 if they are packed.
    pub(super) fn scan(&self, cursor: u64) -> Iter<'_> {
        self.0.tree().map_or_else(|| self.0.iter(), |tree| scan_tree(tree, cursor))
    }

    fn unpack(&mut self) {
        let Sequence::Packed(packed) = &self.0 else { return };
        let mut tree = Tree::new(Layout { has_orders: true, has_values: packed.has_values() });
        for entry in packed.iter() {
            tree.insert_sorted(named(entry.name, entry.value));
        }
        self.0 = Sequence::of_tree(tree, packed.sum());
    }
}
