//! Reads the table in the order of one of its trees.

use std::ops::RangeInclusive;

use super::{RowNumber, Table};
use crate::kv::store::StoredDeadline;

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

    /// Iterates in SCAN order, starting at `position`.
    pub(in crate::kv::store) fn in_scan_order(
        &self,
        position: u64,
    ) -> impl Iterator<Item = (u64, RowNumber)> {
        self.positions.iter_from(self.positions.rank(position, &[], &self.rows))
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
