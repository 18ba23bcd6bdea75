//! Overlaps the cache misses of several lookups. It affects only speed.

use std::hint::black_box;
use std::iter;

use super::{Index, Large, Prefetched, Row, RowNumber, Rows, Table, shard_hash, shard_of};
use crate::kv::bytes::Bytes;

/// Rows prefetched together when iterating over the whole table.
const PREFETCH_ROWS: usize = 16;

/// Keys of one request that are prefetched together.
const PREFETCH_KEYS: usize = 32;

/// Size of a CPU cache line.
const CACHE_LINE_BYTES: usize = 64;

/// Bytes prefetched per long string. The hardware prefetcher handles the rest.
const PREFETCH_BYTES: usize = 1024;

impl Table {
    /// Prefetches the rows of these keys, and the start of each long string.
    pub(in crate::kv::store) fn prefetch_gets(&mut self, keys: &[&[u8]]) {
        self.to_get = self.prefetch(keys, true);
    }

    /// Prefetches the rows of these keys. A SET does not wait for the bytes of a long string.
    pub(in crate::kv::store) fn prefetch_sets(&mut self, keys: &[&[u8]]) {
        self.to_set = self.prefetch(keys, false);
    }

    /// The row of each key.
    pub(in crate::kv::store) fn rows_of(&self, keys: &[Bytes]) -> Vec<Option<RowNumber>> {
        let mut rows = Vec::with_capacity(keys.len());
        for keys in keys.chunks(PREFETCH_KEYS) {
            let mut hints = self.prefetch(&Vec::from_iter(keys.iter().map(|key| &key[..])), true);
            rows.extend(
                keys.iter().map(|key| hints.next(key, &self.rows).or_else(|| self.row_of(key))),
            );
        }
        rows
    }

    fn prefetch(&self, keys: &[&[u8]], with_long_strings: bool) -> Prefetched {
        let rows = self.index.probable_rows(keys);
        self.rows.prefetch(&rows, with_long_strings);
        Prefetched(rows.into_iter())
    }

    /// Iterates in key order and prefetches ahead, for a caller that reads every value.
    pub(in crate::kv::store) fn iter(&self) -> impl Iterator<Item = Row<'_>> {
        let mut order = self.skip_keys(0);
        let batches = iter::from_fn(move || {
            let rows: Vec<RowNumber> = order.by_ref().take(PREFETCH_ROWS).collect();
            self.rows.prefetch(&rows, true);
            (!rows.is_empty()).then_some(rows)
        });
        batches.flatten().map(|row| self.get(row))
    }
}

impl Index {
    /// The probable row of each key: the first with the same hash, if any.
    fn probable_rows(&self, keys: &[&[u8]]) -> Vec<RowNumber> {
        // Hash all keys first. The CPU looks only a few hundred instructions ahead for loads to
        // overlap, and hashing between the lookups would use up that window.
        let hashes: Vec<u32> = keys.iter().map(|key| self.hash(key)).collect();
        let first_of = |hash: u32| {
            let shard = self.shards.get(shard_of(hash))?;
            Some(shard.find(shard_hash(hash), |slot| slot.hash == hash)?.row)
        };
        let mut rows = Vec::with_capacity(keys.len());
        rows.extend(hashes.into_iter().filter_map(first_of));
        rows
    }
}

impl Rows {
    /// Prefetches a few dozen rows. Each pass reads what the one before has loaded the address of,
    /// so that its cache misses overlap. Without `black_box` the compiler would remove the reads.
    fn prefetch(&self, rows: &[RowNumber], with_long_strings: bool) {
        let leaves: Vec<_> = rows.iter().map(|row| self.leaf(*row)).collect();
        for (leaf, at) in &leaves {
            black_box(leaf.is_unique());
            leaf.prefetch(*at);
        }
        leaves.iter().for_each(|(leaf, at)| prefetch_bytes(leaf.packed(*at)));
        let long_strings = || {
            leaves.iter().filter_map(|(leaf, at)| match leaf.large_value(*at)? {
                Large::String(string) => Some(string),
                Large::Patched(_) | Large::Collection(_) => None,
            })
        };
        Bytes::prefetch_ref_counts(long_strings());
        if with_long_strings {
            long_strings().for_each(|it| prefetch_bytes(&it[..it.len().min(PREFETCH_BYTES)]));
        }
    }
}

#[inline]
fn prefetch_bytes(bytes: &[u8]) {
    let lines = bytes.iter().step_by(CACHE_LINE_BYTES);
    black_box(lines.fold(bytes[bytes.len() - 1], |all, byte| all ^ byte));
}
