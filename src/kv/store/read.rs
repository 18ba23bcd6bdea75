//! Reads many keys: several by name, or all in some order, or the hash of them all.

use super::key::Key;
use super::tombstones::Tombstones;
use super::{Found, ScanKey, Store, Versioned};
use crate::kv::bytes::{Bytes, Slice};
use crate::kv::digest::{Digest, Kind, Sum};

impl Store {
    /// Like `find` for each key, with overlapping cache misses.
    pub(in crate::kv) fn find_each(
        &self,
        keys: &[Bytes],
    ) -> impl Iterator<Item = Option<Found<'_>>> {
        self.table.rows_of(keys).into_iter().map(|row| self.row(row?).1)
    }

    /// Prefetches the memory that GETs of these keys will read.
    pub(in crate::kv) fn prefetch_gets(&mut self, keys: &[&[u8]]) {
        self.table.prefetch_gets(keys);
    }

    /// Prefetches the memory that writes to these keys will touch.
    pub(in crate::kv) fn prefetch_sets(&mut self, keys: &[&[u8]]) {
        self.table.prefetch_sets(keys);
    }

    /// Iterates in key order, starting at `from`. Expired keys are yielded with `None`, so that a
    /// caller with a work budget can count them.
    pub(in crate::kv) fn in_key_order<'a>(
        &'a self,
        from: &[u8],
    ) -> impl Iterator<Item = (Slice<'a>, Option<Found<'a>>)> + use<'a> {
        self.table.in_key_order(from).map(|row| self.row(row))
    }

    /// Like `in_key_order`, but in SCAN order, starting at `position`.
    pub(in crate::kv) fn in_scan_order(
        &self,
        position: u64,
    ) -> impl Iterator<Item = (ScanKey<'_>, Option<Found<'_>>)> {
        self.table.in_scan_order(position).map(|row| (self.table.scan_key(row), self.row(row).1))
    }

    /// Like `in_key_order`, but starts after `rank` keys, expired keys included.
    pub(in crate::kv) fn skip_keys(
        &self,
        rank: usize,
    ) -> impl Iterator<Item = (Slice<'_>, Option<Found<'_>>)> {
        self.table.skip_keys(rank).map(|row| self.row(row))
    }

    /// Every key in key order, expired keys included, for a snapshot.
    pub(in crate::kv) fn contents(&self) -> impl Iterator<Item = (&[u8], Found<'_>)> {
        self.table.iter().map(|row| (row.key.get(), row.found))
    }

    /// The value of a key, if the key exists. A collection shows as an empty value.
    ///
    /// The store has no [`Versioned`] to refer to, so it makes one for this key and its neighbours
    /// and keeps them until one of these keys is written. Commands use `find` instead.
    pub fn get(&self, key: &[u8]) -> Option<&Versioned> {
        let (row, _) = self.find_row(key)?;
        Some(&self.table.unpacked(row).1)
    }

    /// An upper bound on the index of the last entry that wrote or deleted this key or changed its
    /// deadline. Its expiry does not count, because no entry causes it. That of a field does, as in
    /// Redis, even before an entry has removed the field.
    pub(in crate::kv) fn last_modified(&self, key: &[u8]) -> u64 {
        match self.table.row_of(key) {
            Some(row) => {
                let found = self.table.get(row).found;
                let expired = found.value.expiring_hash().map_or(0, |it| it.expired(self.clock));
                if expired > 0 { u64::MAX } else { found.version }
            }
            None => self.tombstones.last_modified(&Key::new(key)),
        }
    }

    /// The hash of the store. The secondary indexes are derived from the values and not hashed.
    pub(in crate::kv) fn hash(&self) -> u64 {
        let digest = Digest::of(Kind::Table).number(self.clock.log_ms);
        let keys = self.table.len() + self.discarded;
        let digest = digest.number(self.totals.hashes.value()).number(keys as u64);
        self.held_pops.add_to(digest.number(self.tombstones.hash())).value()
    }

    pub(in crate::kv) fn tombstones(&self) -> &Tombstones {
        &self.tombstones
    }

    /// The sum of the hashes of all pairs, recomputed from their bytes.
    pub(in crate::kv) fn recomputed_sum(&self) -> Sum {
        self.table.rows().map(|row| row.found.recomputed_hash(&row.key)).collect()
    }

    /// Replaces the sum of the pairs' hashes and recomputes the other sums.
    pub(in crate::kv) fn recompute_sums(&mut self, pairs: Sum) {
        self.totals.hashes = pairs;
        self.tombstones.recompute_sums();
        self.held_pops.recompute_sum();
    }

    /// Makes the maintained hash disagree with the contents.
    #[cfg(test)]
    pub(in crate::kv) fn damage(&mut self) {
        self.totals.hashes.add(1);
    }

    /// Whether keys are looked up by their hash, as they are in any store but a clone.
    #[cfg(test)]
    pub(in crate::kv) fn is_indexed(&self) -> bool {
        self.table.is_indexed()
    }

    /// Asserts that the indexes and counters agree with the rows.
    #[cfg(test)]
    pub(in crate::kv) fn check(&self) {
        self.table.check();
        let expired = self.table.rows().filter(|row| self.has_passed(row.found.deadline));
        assert_eq!(expired.count(), self.expired);
        let mut totals = super::Totals::default();
        self.table.rows().for_each(|row| totals.add(&row));
        assert_eq!(totals.bytes, self.totals.bytes);
        assert_eq!(totals.expiring_hashes, self.totals.expiring_hashes);
        assert_eq!(totals.memory_bytes.0, self.memory_bytes());
    }
}
