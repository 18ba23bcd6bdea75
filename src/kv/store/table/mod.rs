//! The rows of the store and the four indexes over them.
//!
//! ```text
//! index:     hash of the key ─▶ row number ─┐
//! order:     key             ─▶ row number ─┼─▶ rows: key, version, deadline and value
//! positions: SCAN position   ─▶ row number ─┤
//! deadlines: deadline        ─▶ row number ─┘
//! ```
//!
//! A key is stored once, in its row. Most requests name one key and need no order, so a hash index
//! finds the row with three cache misses: the index slot, the leaf and the row's bytes. Lookups can
//! also overlap their misses: a caller that knows the next keys prefetches them all at once.
//!
//! Rows are dense: when a key is removed, the last row moves into the gap. Deleting keys therefore
//! frees whole leaves, whichever keys they are. Row numbers depend on a server's history and are
//! not part of the state. Tables are equal if they hold the same keys and values.
//!
//! The rows and the three trees are copy-on-write. The hash index is not, so a clone has none and
//! looks keys up in the order. That is fast enough for snapshots and slow queries. A clone that a
//! transaction rolls back to takes over the index of the table that it replaces.

mod index;
mod leaf;
mod rows;
mod search;
mod tree;

use std::hash::{Hash, Hasher};
use std::{iter, vec};

use super::row::{Header, Large, NewValue, Row};
use super::scan_order::scan_position;
use super::value::{Value, Versioned};
use crate::kv::bytes::Bytes;
use index::Index;
use rows::Rows;
use tree::Tree;

pub(super) use leaf::header_bytes;
pub(super) use rows::RowNumber;

/// Rows prefetched together when iterating over the whole table.
const PREFETCH_ROWS: usize = 16;

/// A map from keys to their values.
#[derive(Clone, Debug, Default)]
pub(super) struct Table {
    rows: Rows,
    index: Index,
    order: Tree<()>,
    positions: Tree<u64>,
    /// Has only the rows with a deadline.
    deadlines: Tree<u64>,
    /// The rows prefetched for the next GETs.
    to_get: Prefetched,
    /// The rows prefetched for the next SETs.
    to_set: Prefetched,
}

impl Table {
    pub(super) fn len(&self) -> usize {
        self.rows.len() as usize
    }

    #[inline]
    pub(super) fn get(&self, row: RowNumber) -> Row<'_> {
        self.rows.get(row)
    }

    /// A copy of a row that lives until the next write to its leaf.
    pub(super) fn unpacked(&self, row: RowNumber) -> &(Bytes, Versioned) {
        let (leaf, at) = self.rows.leaf(row);
        leaf.unpacked(at)
    }

    pub(super) fn row_of(&self, key: &[u8]) -> Option<RowNumber> {
        if self.index.is_complete() {
            return self.index.find(key, &self.rows);
        }
        self.in_key_order(key).next().filter(|row| self.rows.key(*row) == key)
    }

    /// Like `row_of`, but faster for the next key passed to `prefetch_gets`.
    pub(super) fn row_to_get(&mut self, key: &[u8]) -> Option<RowNumber> {
        self.to_get.next(key, &self.rows).or_else(|| self.row_of(key))
    }

    /// Like `row_of`, but faster for the next key passed to `prefetch_sets`.
    pub(super) fn row_to_set(&mut self, key: &[u8]) -> Option<RowNumber> {
        self.to_set.next(key, &self.rows).or_else(|| self.row_of(key))
    }

    /// Prefetches the rows of these keys, and the start of each long string.
    pub(super) fn prefetch_gets(&mut self, keys: &[&[u8]]) {
        self.to_get = self.prefetch(keys, true);
    }

    /// Prefetches the rows of these keys. A SET does not wait for the bytes of a long string.
    pub(super) fn prefetch_sets(&mut self, keys: &[&[u8]]) {
        self.to_set = self.prefetch(keys, false);
    }

    fn prefetch(&self, keys: &[&[u8]], with_long_strings: bool) -> Prefetched {
        let rows = self.index.probable_rows(keys);
        self.rows.prefetch(&rows, with_long_strings);
        Prefetched(rows.into_iter())
    }

    /// Adds a key that is not in the table.
    pub(super) fn insert(&mut self, key: &[u8], header: Header, value: NewValue<'_>) -> RowNumber {
        let row = self.rows.push(key, header, value);
        self.index.insert(key, row);
        self.order.insert((), row, &self.rows);
        self.positions.insert(scan_position(key), row, &self.rows);
        self.move_deadline(row, None, header.deadline_ms);
        row
    }

    /// Replaces a row's header and, if one is given, its value. Returns a replaced large value.
    pub(super) fn update(
        &mut self,
        row: RowNumber,
        header: Header,
        value: Option<NewValue<'_>>,
    ) -> Option<Large> {
        self.move_deadline(row, self.get(row).found.deadline_ms, header.deadline_ms);
        let (leaf, at) = self.rows.leaf_mut(row);
        let Some(value) = value else {
            leaf.set_header(at, header);
            return None;
        };
        leaf.set(at, header, value)
    }

    /// The value of a row, if it is large.
    pub(super) fn large_mut(&mut self, row: RowNumber) -> Option<&mut Large> {
        let (leaf, at) = self.rows.leaf_mut(row);
        leaf.large_value_mut(at)
    }

    /// Removes a row and moves the last row into the gap. Returns its value if it was large.
    pub(super) fn remove(&mut self, row: RowNumber) -> Option<Large> {
        self.move_deadline(row, self.get(row).found.deadline_ms, None);
        let key = self.rows.key(row);
        self.index.remove(key, row);
        self.order.remove((), row, &self.rows);
        self.positions.remove(scan_position(key), row, &self.rows);
        let value = self.rows.swap_remove(row);

        let from = self.rows.len();
        if row < from {
            let Row { key, found, .. } = self.rows.get(row);
            self.index.relocate(&key, from, row);
            self.order.relocate((), from, row, &self.rows);
            self.positions.relocate(scan_position(&key), from, row, &self.rows);
            if let Some(deadline_ms) = found.deadline_ms {
                self.deadlines.relocate(deadline_ms, from, row, &self.rows);
            }
        }
        value
    }

    fn move_deadline(&mut self, row: RowNumber, old_ms: Option<u64>, new_ms: Option<u64>) {
        if old_ms == new_ms {
            return;
        }
        if let Some(old_ms) = old_ms {
            self.deadlines.remove(old_ms, row, &self.rows);
        }
        if let Some(new_ms) = new_ms {
            self.deadlines.insert(new_ms, row, &self.rows);
        }
    }

    /// Iterates in key order, starting at `from`.
    pub(super) fn in_key_order(&self, from: &[u8]) -> impl Iterator<Item = RowNumber> + use<'_> {
        self.skip_keys(self.order.rank((), from, &self.rows))
    }

    /// Iterates in key order, after skipping `rank` keys.
    pub(super) fn skip_keys(&self, rank: usize) -> impl Iterator<Item = RowNumber> {
        self.order.iter_from(rank).map(|((), row)| row)
    }

    /// Iterates in SCAN order, starting at `position`.
    pub(super) fn in_scan_order(&self, position: u64) -> impl Iterator<Item = (u64, RowNumber)> {
        self.positions.iter_from(self.positions.rank(position, &[], &self.rows))
    }

    /// Iterates in the order of deadlines, starting at `from_ms`.
    pub(super) fn in_deadline_order(&self, from_ms: u64) -> impl Iterator<Item = (u64, RowNumber)> {
        self.deadlines.iter_from(self.deadlines_before(from_ms))
    }

    /// The number of rows with an earlier deadline.
    pub(super) fn deadlines_before(&self, deadline_ms: u64) -> usize {
        self.deadlines.rank(deadline_ms, &[], &self.rows)
    }

    /// The number of rows with a deadline.
    pub(super) fn deadlines(&self) -> usize {
        self.deadlines.len()
    }

    /// Iterates in key order and prefetches ahead, for a caller that reads every value.
    pub(super) fn iter(&self) -> impl Iterator<Item = Row<'_>> {
        let mut order = self.skip_keys(0);
        let batches = iter::from_fn(move || {
            let rows: Vec<RowNumber> = order.by_ref().take(PREFETCH_ROWS).collect();
            self.rows.prefetch(&rows, true);
            (!rows.is_empty()).then_some(rows)
        });
        batches.flatten().map(|row| self.get(row))
    }

    /// Iterates in row order, which is faster than key order.
    pub(super) fn rows(&self) -> impl Iterator<Item = Row<'_>> {
        (0..self.rows.len()).map(|row| self.get(row))
    }

    /// Adds a key above all others. The table is unusable until `finish_loading`.
    pub(super) fn load(&mut self, key: &[u8], header: Header, value: NewValue<'_>) -> RowNumber {
        let row = self.rows.push(key, header, value);
        self.index.insert(key, row);
        row
    }

    /// Builds the trees. The rows are in key order, so their numbers break ties like their keys.
    pub(super) fn finish_loading(&mut self) {
        let (rows, all) = (&self.rows, 0..self.rows.len());
        self.order = Tree::from_sorted(&Vec::from_iter(all.clone().map(|row| ((), row))), rows);
        let build = |number_of: &dyn Fn(RowNumber) -> Option<u64>| {
            let mut entries = Vec::with_capacity(all.len());
            entries.extend(all.clone().filter_map(|row| Some((number_of(row)?, row))));
            entries.sort_unstable();
            Tree::from_sorted(&entries, rows)
        };
        self.positions = build(&|row| Some(scan_position(rows.key(row))));
        self.deadlines = build(&|row| rows.get(row).found.deadline_ms);
    }

    /// Takes over the hash index of another table, and corrects it for the rows that differ. That
    /// is quick if this table is a recent clone of the other.
    pub(super) fn take_index(&mut self, other: Table) {
        if !other.is_indexed() {
            return;
        }
        self.index = other.index;
        for row in self.rows.not_shared_with(&other.rows) {
            let [old, new] =
                [&other.rows, &self.rows].map(|it| (row < it.len()).then(|| it.key(row)));
            if old == new {
                continue;
            }
            if let Some(old) = old {
                self.index.remove(old, row);
            }
            if let Some(new) = new {
                self.index.insert(new, row);
            }
        }
    }

    /// Whether every row is in the hash index.
    pub(super) fn is_indexed(&self) -> bool {
        self.index.is_complete() || self.len() == 0
    }

    /// Frees a few thousand rows, and returns how many. Afterwards the table can only be dropped.
    pub(super) fn free_rows(&mut self) -> usize {
        self.rows.drop_last_branch()
    }

    /// The part of the table that is replicated state, in key order.
    fn state(&self) -> impl Iterator<Item = impl Eq + Hash> {
        self.skip_keys(0).map(|row| {
            let Row { key, found, .. } = self.get(row);
            let (string, collection) = match found.value {
                Value::String(string) => (Some(string.get()), None),
                Value::Collection(collection) => (None, Some(collection)),
            };
            (key.get(), string, collection, found.version, found.deadline_ms)
        })
    }

    /// Asserts that the rows and the indexes agree.
    #[cfg(test)]
    pub(super) fn check(&self) {
        let rows = &self.rows;
        self.order.check(rows);
        self.positions.check(rows);
        self.deadlines.check(rows);
        assert_eq!((self.order.len(), self.positions.len()), (self.len(), self.len()));
        assert!((0..rows.len()).all(|row| self.row_of(rows.key(row)) == Some(row)));
        assert!(self.index.len_and_capacity().0 == self.len() || !self.index.is_complete());
        assert!(self.in_scan_order(0).all(|(at, row)| at == scan_position(rows.key(row))));
        let deadline = |row| rows.get(row).found.deadline_ms;
        assert!(self.in_deadline_order(0).all(|(at, row)| Some(at) == deadline(row)));
        assert_eq!(self.deadlines(), (0..rows.len()).filter_map(deadline).count());
    }
}

impl PartialEq for Table {
    fn eq(&self, other: &Table) -> bool {
        self.state().eq(other.state())
    }
}

impl Eq for Table {}

impl Hash for Table {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        self.state().for_each(|row| row.hash(hasher));
    }
}

/// Prefetched row numbers, in the order in which their keys will be looked up. Each is only a hint.
/// If the row holds the requested key, the lookup skips hashing.
#[derive(Clone, Debug, Default)]
struct Prefetched(vec::IntoIter<RowNumber>);

impl Prefetched {
    /// Consumes the next hint if it is the row of `key`.
    fn next(&mut self, key: &[u8], rows: &Rows) -> Option<RowNumber> {
        self.0.as_slice().first().filter(|row| **row < rows.len() && rows.key(**row) == key)?;
        self.0.next()
    }
}

#[cfg(test)]
mod tests;
