//! Loads, compares, repairs and frees a table as a whole.

use std::hash::{Hash, Hasher};

use triomphe::Arc;

use super::order::Position;
use super::tree::{Number, Tree};
use super::{BRANCH_ROWS, GROUP_ROWS, NewValue, Row, RowHeader, RowNumber, Rows, Table};
use crate::kv::store::value::Value;

impl Table {
    /// Iterates in row order, which is faster than key order.
    pub(in crate::kv::store) fn rows(&self) -> impl Iterator<Item = Row<'_>> {
        (0..self.rows.len()).map(|row| self.get(row))
    }

    /// Adds a key above all others. The table is unusable until `finish_loading`.
    pub(in crate::kv::store) fn load(
        &mut self,
        key: &[u8],
        header: RowHeader,
        value: NewValue<'_>,
    ) -> RowNumber {
        let row = self.rows.push(key, header, value);
        self.index.insert(key, row);
        row
    }

    /// Builds the trees. The rows are in key order, so their numbers break ties like their keys.
    pub(in crate::kv::store) fn finish_loading(&mut self) {
        let rows = &self.rows;
        self.order = Tree::from_sorted(&Vec::from_iter((0..rows.len()).map(|it| ((), it))), rows);
        self.positions = rows.sorted_by(|row| Some(Position::of_row(row, rows)));
        self.deadlines = rows.sorted_by(|row| rows.get(row).found.deadline.map(u64::from));
        self.expiring = self.deadlines.len();
    }

    /// Takes over the hash index of another table, and corrects it for the rows that differ. That
    /// is quick if this table is a recent clone of the other. It takes the list of overlays too.
    pub(in crate::kv::store) fn take_index(&mut self, mut other: Table) {
        if !other.is_indexed() {
            return;
        }
        self.index = other.index;
        self.rows.overlaid = std::mem::take(&mut other.rows.overlaid);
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
    pub(in crate::kv::store) fn is_indexed(&self) -> bool {
        self.index.is_complete() || self.len() == 0
    }

    /// Afterwards the table can only be read by key and in key order.
    pub(in crate::kv::store) fn drop_other_orders(&mut self) {
        (self.positions, self.deadlines) = Default::default();
    }

    /// Frees a few thousand rows, and returns how many. Afterwards the table can only be dropped.
    pub(in crate::kv::store) fn free_rows(&mut self) -> usize {
        self.rows.drop_last_branch()
    }

    /// The part of the table that is replicated state, in key order.
    fn state(&self) -> impl Iterator<Item = impl Eq + Hash> {
        self.skip_keys(0).map(|row| {
            let Row { key, found, .. } = self.get(row);
            let (string, collection) = match found.value {
                Value::String(string) => (Some((string.joined().get(), string.is_patched())), None),
                Value::Collection(collection) => (None, Some(collection)),
            };
            (key.get(), string, collection, found.version, found.deadline)
        })
    }

    /// Asserts that the rows and the indexes agree.
    #[cfg(test)]
    pub(in crate::kv::store) fn check(&self) {
        let rows = &self.rows;
        self.order.check(rows);
        self.positions.check(rows);
        self.deadlines.check(rows);
        assert_eq!((self.order.len(), self.positions.len()), (self.len(), self.len()));
        assert!((0..rows.len()).all(|row| self.row_of(rows.key(row)) == Some(row)));
        assert!(self.index.len_and_capacity().0 == self.len() || !self.index.is_complete());
        let head = |row| Position::of_row(row, rows).head();
        assert!(self.positions.iter_from(0).all(|(stored, row)| stored == head(row)));
        let deadline = |row| rows.get(row).found.deadline;
        assert!(self.in_deadline_order(0.into()).all(|(at, row)| Some(at) == deadline(row)));
        assert_eq!(self.expiring, self.deadlines.len());
        assert_eq!(self.expiring, (0..rows.len()).filter_map(deadline).count());
    }
}

impl Rows {
    fn sorted_by<N: Number>(&self, number_of: impl Fn(RowNumber) -> Option<N>) -> Tree<N> {
        let mut entries = Vec::with_capacity(self.len as usize);
        entries.extend((0..self.len).filter_map(|row| Some((number_of(row)?, row))));
        entries.sort_unstable();
        Tree::from_sorted(&entries, self)
    }

    /// The row numbers of either vector, in ascending order, except those in shared row groups.
    fn not_shared_with(&self, other: &Rows) -> impl Iterator<Item = RowNumber> {
        let common = self.len.min(other.len);
        let all = self.len.max(other.len);
        let is_shared =
            move |row| row < common && Arc::ptr_eq(self.group(row).0, other.group(row).0);
        let firsts = (0..all).step_by(GROUP_ROWS).filter(move |first| !is_shared(*first));
        firsts.flat_map(move |first| (first..all).take(GROUP_ROWS))
    }

    /// Drops the rows of the last branch, and returns how many they were.
    fn drop_last_branch(&mut self) -> usize {
        self.branches.pop();
        let dropped = self.len as usize - self.branches.len() * BRANCH_ROWS;
        self.len -= RowNumber::try_from(dropped).expect("they were counted in `len`");
        dropped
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
