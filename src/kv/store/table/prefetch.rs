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

/// What the caller will do with the rows, and so what it needs of them.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Purpose {
    /// Only their keys and headers.
    List,
    /// Their values too, and the start of each long string.
    Read,
    /// Their values, and the reference counts that tell whether they may be written in place.
    Write,
}

impl Table {
    pub(in crate::kv::store) fn prefetch_gets(&mut self, keys: &[&[u8]]) {
        self.to_get = self.prefetch(keys, Purpose::Read);
    }

    pub(in crate::kv::store) fn prefetch_sets(&mut self, keys: &[&[u8]]) {
        self.to_set = self.prefetch(keys, Purpose::Write);
    }

    /// The row of each key.
    pub(in crate::kv::store) fn rows_of(&self, keys: &[Bytes]) -> Vec<Option<RowNumber>> {
        let mut rows = Vec::with_capacity(keys.len());
        for keys in keys.chunks(PREFETCH_KEYS) {
            let names = Vec::from_iter(keys.iter().map(|key| &key[..]));
            let mut hints = self.prefetch(&names, Purpose::Read);
            rows.extend(
                keys.iter().map(|key| hints.next(key, &self.rows).or_else(|| self.row_of(key))),
            );
        }
        rows
    }

    fn prefetch(&self, keys: &[&[u8]], purpose: Purpose) -> Prefetched {
        let rows = self.index.probable_rows(keys);
        self.rows.prefetch(&rows, purpose);
        Prefetched(rows.into_iter())
    }

    /// Iterates in key order and prefetches ahead, for a caller that reads every value.
    pub(in crate::kv::store) fn iter(&self) -> impl Iterator<Item = Row<'_>> {
        self.prefetching(self.skip_keys(0), Purpose::Read).map(|row| self.get(row))
    }

    /// The same rows, which are prefetched a few at a time.
    pub(super) fn prefetching(
        &self,
        mut order: impl Iterator<Item = RowNumber>,
        purpose: Purpose,
    ) -> impl Iterator<Item = RowNumber> {
        let batches = iter::from_fn(move || {
            let mut rows = Vec::with_capacity(PREFETCH_ROWS);
            rows.extend(order.by_ref().take(PREFETCH_ROWS));
            self.rows.prefetch(&rows, purpose);
            (!rows.is_empty()).then_some(rows)
        });
        batches.flatten()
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
    fn prefetch(&self, rows: &[RowNumber], purpose: Purpose) {
        let groups: Vec<_> = rows.iter().map(|row| self.group(*row)).collect();
        for (group, at) in &groups {
            black_box(group.is_unique());
            group.prefetch(*at);
        }
        if purpose == Purpose::List {
            return groups.iter().for_each(|(group, at)| _ = black_box(group.key(*at).len()));
        }
        groups.iter().for_each(|(group, at)| prefetch_bytes(group.packed(*at)));
        if purpose == Purpose::Write {
            groups.iter().for_each(|(group, _)| _ = black_box(group.is_shared()));
        }
        let long_strings = || {
            groups.iter().filter_map(|(group, at)| match group.large_value(*at)? {
                Large::String(string) => Some(string),
                Large::Patched(_) | Large::Collection(_) => None,
            })
        };
        Bytes::prefetch_ref_counts(long_strings());
        if purpose == Purpose::Read {
            long_strings().for_each(|it| prefetch_bytes(&it[..it.len().min(PREFETCH_BYTES)]));
        }
    }
}

#[inline]
fn prefetch_bytes(bytes: &[u8]) {
    let lines = bytes.iter().step_by(CACHE_LINE_BYTES);
    black_box(lines.fold(bytes[bytes.len() - 1], |all, byte| all ^ byte));
}
