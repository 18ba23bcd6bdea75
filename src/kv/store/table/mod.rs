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
//! finds the row with three cache misses: the index slot, the row group and the row's bytes.
//! Lookups can also overlap their misses: a caller that knows the next keys prefetches them all at
//! once.
//!
//! Sixteen consecutive rows form a [row group](row_group), which is allocated and shared as a unit.
//! The three ordered indexes are [B+ trees](tree). Only they have leaves.
//!
//! Rows are dense: when a key is removed, the last row moves into the gap. Deleting keys therefore
//! frees whole row groups, whichever keys they are. Row numbers depend on a server's history and
//! are not part of the state. Tables are equal if they hold the same keys and values.
//!
//! The rows and the three trees are copy-on-write. The hash index is not, so a clone has none and
//! looks keys up in the tree `order`. That is fast enough for snapshots and slow queries. A clone
//! that a transaction rolls back to takes over the index of the table that it replaces.
//!
//! Adding keys during a snapshot copies the nodes of the ordered indexes. The old nodes are freed
//! afterwards, but they share pages with live ones, so that memory stays resident until it is
//! reused.

mod defragment;
mod order;
mod overlays;
mod packed;
mod prefetch;
mod row;
mod row_group;
mod search;
mod tree;
mod whole;

use std::hash::{BuildHasher, Hasher, RandomState};
use std::{array, vec};

use hashbrown::HashTable;
use triomphe::Arc;

use super::StoredDeadline;
use super::value::Versioned;
use crate::kv::bytes::Bytes;
use crate::kv::digest;
use order::Position;
use overlays::OverlaidGroups;
use packed::GROUP_ROWS;
use row_group::RowGroup;
use tree::Tree;

pub(crate) use defragment::DefragmentCursor;
pub(in crate::kv) use row::Large;
pub(super) use row::{NewValue, PACKED_STRING_BYTES_MAX, Row, RowHeader};
pub(super) use row::{collection_digest, finish_hash, pair_digest};

/// A clone increments one reference count per branch, and the first write to a branch after that
/// increments one per row group.
const BRANCH_GROUPS: usize = 256;

const BRANCH_ROWS: usize = GROUP_ROWS * BRANCH_GROUPS;

/// The position of a row. Removing any key may change it.
pub(super) type RowNumber = u32;

/// Number of shards, a power of two.
const SHARDS: usize = 256;

/// A shard shrinks when its capacity exceeds its length by this factor.
const SHRINK_FACTOR: usize = 4;

/// A map from keys to their values.
#[derive(Clone, Debug, Default)]
pub(super) struct Table {
    rows: Rows,
    index: Index,
    order: Tree<()>,
    positions: Tree<Position>,
    /// Has only the rows with a deadline, by its encoded form.
    deadlines: Tree<u64>,
    /// The number of those rows.
    expiring: usize,
    /// The rows prefetched for the next GETs.
    to_get: Prefetched,
    /// The rows prefetched for the next writes.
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

    /// A copy of a row that lives until the next write to its row group.
    pub(super) fn unpacked(&self, row: RowNumber) -> &(Bytes, Versioned) {
        let (group, at) = self.rows.group(row);
        group.unpacked(at)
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

    /// Adds a key that is not in the table.
    pub(super) fn insert(
        &mut self,
        key: &[u8],
        header: RowHeader,
        value: NewValue<'_>,
    ) -> RowNumber {
        let row = self.rows.push(key, header, value);
        self.index.insert(key, row);
        self.order.insert((), row, &self.rows);
        self.positions.insert(Position::of_row(row, &self.rows), row, &self.rows);
        self.move_deadline(row, None, header.deadline);
        row
    }

    /// Replaces a row's header and, if one is given, its value. Returns a replaced large value.
    pub(super) fn update(
        &mut self,
        row: RowNumber,
        header: RowHeader,
        value: Option<NewValue<'_>>,
    ) -> Option<Large> {
        if self.expiring > 0 || header.deadline.is_some() {
            self.move_deadline(row, self.get(row).found.deadline, header.deadline);
        }
        let (group, at) = self.rows.group_mut(row);
        let Some(value) = value else {
            group.set_header(at, header);
            return None;
        };
        group.set(at, header, value)
    }

    /// The value of a row, if it is large.
    pub(super) fn large_mut(&mut self, row: RowNumber) -> Option<&mut Large> {
        let (group, at) = self.rows.group_mut(row);
        group.large_value_mut(at)
    }

    /// Removes a row and moves the last row into the gap. Returns its value if it was large.
    pub(super) fn remove(&mut self, row: RowNumber) -> Option<Large> {
        self.move_deadline(row, self.get(row).found.deadline, None);
        let key = self.rows.key(row);
        self.index.remove(key, row);
        self.order.remove((), row, &self.rows);
        self.positions.remove(Position::of_row(row, &self.rows), row, &self.rows);
        let value = self.rows.swap_remove(row);

        let from = self.rows.len();
        if row < from {
            let Row { key, found, .. } = self.rows.get(row);
            self.index.relocate(&key, from, row);
            self.order.relocate((), from, row, &self.rows);
            self.positions.relocate(Position::of_row(row, &self.rows), from, row, &self.rows);
            if let Some(deadline) = found.deadline {
                self.deadlines.relocate(deadline.into(), from, row, &self.rows);
            }
        }
        value
    }

    fn move_deadline(
        &mut self,
        row: RowNumber,
        old: Option<StoredDeadline>,
        new: Option<StoredDeadline>,
    ) {
        if old == new {
            return;
        }
        if let Some(old) = old {
            self.deadlines.remove(old.into(), row, &self.rows);
        }
        if let Some(new) = new {
            self.deadlines.insert(new.into(), row, &self.rows);
        }
        self.expiring = self.deadlines.len();
    }

    /// The number of rows with a deadline.
    pub(super) fn deadlines(&self) -> usize {
        self.expiring
    }
}

/// Maps the hash of a key to its row.
#[derive(Debug, Default)]
struct Index {
    /// Shards grow independently, because resizing one table of millions of keys would stall the
    /// server. There are none before the first row, and none in a clone.
    shards: Vec<HashTable<Slot>>,
    /// Randomly seeded, so that clients cannot choose colliding keys (hash flooding). The state
    /// stays deterministic because nothing depends on the order within a shard.
    hasher: RandomState,
}

#[derive(Debug)]
struct Slot {
    /// Stored so that a shard can be resized without reading the keys.
    hash: u32,
    row: RowNumber,
}

impl Index {
    /// Whether the index has all rows. Otherwise it has none.
    fn is_complete(&self) -> bool {
        !self.shards.is_empty()
    }

    fn find(&self, key: &[u8], rows: &Rows) -> Option<RowNumber> {
        let hash = self.hash(key);
        let is_match = |slot: &Slot| slot.hash == hash && rows.key(slot.row) == key;
        Some(self.shards.get(shard_of(hash))?.find(shard_hash(hash), is_match)?.row)
    }

    fn insert(&mut self, key: &[u8], row: RowNumber) {
        if row == 0 {
            self.shards.resize_with(SHARDS, HashTable::new);
        }
        let hash = self.hash(key);
        if let Some(shard) = self.shards.get_mut(shard_of(hash)) {
            shard.insert_unique(shard_hash(hash), Slot { hash, row }, |slot| shard_hash(slot.hash));
        }
    }

    fn remove(&mut self, key: &[u8], row: RowNumber) {
        let hash = self.hash(key);
        if let Some(shard) = self.shards.get_mut(shard_of(hash))
            && let Ok(slot) = shard.find_entry(shard_hash(hash), |slot| slot.row == row)
        {
            slot.remove();
            if shard.len() < shard.capacity() / SHRINK_FACTOR {
                shard.shrink_to(shard.len() * 3 / 2, |slot| shard_hash(slot.hash));
            }
        }
    }

    /// Records that a key has moved to another row.
    fn relocate(&mut self, key: &[u8], from: RowNumber, to: RowNumber) {
        let hash = self.hash(key);
        if let Some(shard) = self.shards.get_mut(shard_of(hash))
            && let Some(slot) = shard.find_mut(shard_hash(hash), |slot| slot.row == from)
        {
            slot.row = to;
        }
    }

    fn hash(&self, key: &[u8]) -> u32 {
        let mut hasher = self.hasher.build_hasher();
        hasher.write(key); // no length prefix: SipHash already covers the length
        (hasher.finish() >> 32) as u32
    }

    /// The number of rows, and the number that would fit.
    #[cfg(test)]
    fn len_and_capacity(&self) -> (usize, usize) {
        let sum = |size: fn(&HashTable<Slot>) -> usize| self.shards.iter().map(size).sum();
        (sum(HashTable::len), sum(HashTable::capacity))
    }
}

/// The hash within a shard. `hashbrown` probes by the low bits and stores the top 7 as a tag.
fn shard_hash(hash: u32) -> u64 {
    digest::mix(hash.into())
}

/// Selects the shard by the middle bits, which `hashbrown` does not use.
fn shard_of(hash: u32) -> usize {
    (shard_hash(hash) >> 32) as usize % SHARDS
}

/// A clone has no shards: copying them would be slow, and clones look up few keys.
impl Clone for Index {
    fn clone(&self) -> Index {
        Index { shards: Vec::new(), hasher: self.hasher.clone() }
    }
}

/// A copy-on-write vector of rows that grows and shrinks at its end.
///
/// It is a list of branches, each holding row groups, each holding rows. The list and the branches
/// stay in the CPU cache, so finding a row costs two cache misses: its row group and its bytes. A
/// clone shares them all, and the first write to a shared row copies its branch and its row group,
/// but not the bytes of the other rows.
#[derive(Clone, Debug, Default)]
struct Rows {
    /// Every branch but the last is full, and none is empty.
    branches: Vec<Arc<Branch>>,
    len: RowNumber,
    overlaid: OverlaidGroups,
}

/// Every row group is full, except the last row group of the last branch.
type Branch = [Option<Arc<RowGroup>>; BRANCH_GROUPS];

impl Rows {
    fn len(&self) -> RowNumber {
        self.len
    }

    #[inline]
    fn key(&self, row: RowNumber) -> &[u8] {
        let (group, at) = self.group(row);
        group.key(at).get()
    }

    #[inline]
    fn get(&self, row: RowNumber) -> Row<'_> {
        let (group, at) = self.group(row);
        group.get(at)
    }

    fn push(&mut self, key: &[u8], header: RowHeader, value: NewValue<'_>) -> RowNumber {
        let row = self.len;
        if (row as usize).is_multiple_of(BRANCH_ROWS) {
            self.branches.push(Arc::new(array::from_fn(|_| None)));
        }
        self.len = row.checked_add(1).expect("fewer than 2^32 keys fit in memory");
        let (group, at) = self.group_mut(row);
        group.push(at, key, header, value);
        row
    }

    /// Removes a row and moves the last one into the gap. Returns its value if it was large.
    fn swap_remove(&mut self, row: RowNumber) -> Option<Large> {
        self.len -= 1;
        let (group, at) = self.group_mut(self.len);
        let last = group.pop(at);
        let len = self.len as usize;
        if len.is_multiple_of(BRANCH_ROWS) {
            self.branches.pop();
        } else if len.is_multiple_of(GROUP_ROWS) {
            let branch = Arc::make_mut(&mut self.branches[len / BRANCH_ROWS]);
            branch[len / GROUP_ROWS % BRANCH_GROUPS] = None;
        }
        if row == self.len {
            return last.value;
        }
        let (group, at) = self.group_mut(row);
        group.replace(at, last)
    }

    /// The row group of a row, and the row's position in it.
    #[inline]
    fn group(&self, row: RowNumber) -> (&Arc<RowGroup>, usize) {
        let row = row as usize;
        let group = &self.branches[row / BRANCH_ROWS][row / GROUP_ROWS % BRANCH_GROUPS];
        (group.as_ref().expect("the row exists"), row % GROUP_ROWS)
    }

    /// Like `group`, after creating or unsharing the row group and its branch as needed.
    fn group_mut(&mut self, row: RowNumber) -> (&mut RowGroup, usize) {
        let row = row as usize;
        let branch = Arc::make_mut(&mut self.branches[row / BRANCH_ROWS]);
        let group = Arc::make_mut(branch[row / GROUP_ROWS % BRANCH_GROUPS].get_or_insert_default());
        group.drop_unpacked();
        if group.needs_overlay() {
            self.overlaid.add(row / GROUP_ROWS, (self.len as usize).div_ceil(GROUP_ROWS));
        }
        (group, row % GROUP_ROWS)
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
