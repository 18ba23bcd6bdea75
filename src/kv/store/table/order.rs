//! The three orders of the table, and reading it in each of them.

use std::ops::RangeInclusive;

use super::prefetch::Purpose;
use super::tree::Number;
use super::{RowNumber, Rows, Table};
use crate::kv::store::StoredDeadline;
use crate::kv::store::scan_order::{POSITION_BITS, ScanKey};

/// The order of the keys alone.
impl Number for () {
    type Head = ();

    fn head(self) {}

    fn of((): (), _: RowNumber, _: &Rows) {}
}

/// The order of encoded deadlines.
impl Number for u64 {
    type Head = u64;

    fn head(self) -> u64 {
        self
    }

    fn of(head: u64, _: RowNumber, _: &Rows) -> u64 {
        head
    }
}

/// The SCAN order. A position follows from its key, so half of it is enough for most comparisons.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Position(u64);

impl Position {
    pub(super) fn of_row(row: RowNumber, rows: &Rows) -> Position {
        let (group, at) = rows.group(row);
        Position(group.scan_key(at).position())
    }
}

impl Number for Position {
    type Head = u32;

    /// A cursor may be any number.
    fn head(self) -> u32 {
        u32::try_from(self.0 >> (POSITION_BITS - u32::BITS)).unwrap_or(u32::MAX)
    }

    fn of(_: u32, row: RowNumber, rows: &Rows) -> Position {
        Position::of_row(row, rows)
    }
}

impl Table {
    /// Iterates in key order, starting at `from`.
    pub(in crate::kv::store) fn in_key_order(
        &self,
        from: &[u8],
    ) -> impl Iterator<Item = RowNumber> + use<'_> {
        self.skip_keys(self.order.rank((), from, &self.rows))
    }

    /// Iterates in key order, after skipping `rank` keys.
    pub(in crate::kv::store) fn skip_keys(&self, rank: usize) -> impl Iterator<Item = RowNumber> {
        self.order.iter_from(rank).map(|((), row)| row)
    }

    pub(in crate::kv::store) fn scan_key(&self, row: RowNumber) -> ScanKey<'_> {
        let (group, at) = self.rows.group(row);
        group.scan_key(at)
    }

    /// Iterates in SCAN order, starting at `position`.
    pub(in crate::kv::store) fn in_scan_order(
        &self,
        position: u64,
    ) -> impl Iterator<Item = RowNumber> {
        let rank = self.positions.rank(Position(position), &[], &self.rows);
        let rows = self.positions.iter_from(rank).map(|(_, row)| row);
        self.prefetching(rows, Purpose::List)
    }

    /// Iterates in the order of deadlines, starting at `from`.
    pub(in crate::kv::store) fn in_deadline_order(
        &self,
        from: StoredDeadline,
    ) -> impl Iterator<Item = (StoredDeadline, RowNumber)> {
        let rank = self.deadlines.rank(from.into(), &[], &self.rows);
        self.deadlines.iter_from(rank).map(|(bits, row)| (bits.into(), row))
    }

    /// The number of rows with a deadline in this range, which is not empty.
    pub(in crate::kv::store) fn count_deadlines(
        &self,
        due: RangeInclusive<StoredDeadline>,
    ) -> usize {
        let below = |bits| self.deadlines.rank(bits, &[], &self.rows);
        let end = u64::from(*due.end()).checked_add(1).map_or(self.expiring, below);
        end - below(u64::from(*due.start()))
    }
}
