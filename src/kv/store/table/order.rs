//! Reads the table in the order of one of its trees.

use super::{RowNumber, Table};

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

    /// Iterates in the order of deadlines, starting at `from_ms`.
    pub(in crate::kv::store) fn in_deadline_order(
        &self,
        from_ms: u64,
    ) -> impl Iterator<Item = (u64, RowNumber)> {
        self.deadlines.iter_from(self.deadlines_before(from_ms))
    }

    /// The number of rows with an earlier deadline.
    pub(in crate::kv::store) fn deadlines_before(&self, deadline_ms: u64) -> usize {
        self.deadlines.rank(deadline_ms, &[], &self.rows)
    }
}
