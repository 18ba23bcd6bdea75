//! A copy-on-write vector of rows that is cheap to clone.
//!
//! It is a list of branches, each holding leaves, each holding rows. The list and the branches stay
//! in the CPU cache, so finding a row costs two cache misses: its leaf and its bytes. A
//! general-purpose persistent vector would read the header of every node on the path.
//!
//! A clone shares branches and leaves with the original. The first write to a shared row copies its
//! leaf and its branch.

use std::array;
use std::hint::black_box;

use triomphe::Arc;

use super::leaf::{LEAF_ROWS, Leaf};
use crate::kv::bytes::Bytes;
use crate::kv::store::row::{Header, Large, NewValue, Row};

/// A clone increments one reference count per branch, and the first write to a branch after that
/// increments one per leaf.
const BRANCH_LEAVES: usize = 256;

const BRANCH_ROWS: usize = LEAF_ROWS * BRANCH_LEAVES;

/// Size of a CPU cache line.
const CACHE_LINE_BYTES: usize = 64;

/// Bytes prefetched per long string. The hardware prefetcher handles the rest.
const PREFETCH_BYTES: usize = 1024;

/// The position of a row. Removing any key may change it.
pub(in crate::kv::store) type RowNumber = u32;

/// A vector that grows and shrinks at its end.
#[derive(Clone, Debug, Default)]
pub(super) struct Rows {
    /// Every branch but the last is full, and none is empty.
    branches: Vec<Arc<Branch>>,
    len: RowNumber,
}

/// Every leaf is full, except the last leaf of the last branch.
type Branch = [Option<Arc<Leaf>>; BRANCH_LEAVES];

impl Rows {
    pub(super) fn len(&self) -> RowNumber {
        self.len
    }

    #[inline]
    pub(super) fn key(&self, row: RowNumber) -> &[u8] {
        let (leaf, at) = self.leaf(row);
        leaf.key(at).get()
    }

    #[inline]
    pub(super) fn get(&self, row: RowNumber) -> Row<'_> {
        let (leaf, at) = self.leaf(row);
        leaf.get(at)
    }

    pub(super) fn push(&mut self, key: &[u8], header: Header, value: NewValue<'_>) -> RowNumber {
        let row = self.len;
        if (row as usize).is_multiple_of(BRANCH_ROWS) {
            self.branches.push(Arc::new(array::from_fn(|_| None)));
        }
        self.len = row.checked_add(1).expect("fewer than 2^32 keys fit in memory");
        self.leaf_mut(row).0.push(key, header, value);
        row
    }

    /// Removes a row and moves the last one into the gap. Returns its value if it was large.
    pub(super) fn swap_remove(&mut self, row: RowNumber) -> Option<Large> {
        self.len -= 1;
        let last = self.leaf_mut(self.len).0.pop();
        let len = self.len as usize;
        if len.is_multiple_of(BRANCH_ROWS) {
            self.branches.pop();
        } else if len.is_multiple_of(LEAF_ROWS) {
            let branch = Arc::make_mut(&mut self.branches[len / BRANCH_ROWS]);
            branch[len / LEAF_ROWS % BRANCH_LEAVES] = None;
        }
        if row == self.len {
            return last.value;
        }
        let (leaf, at) = self.leaf_mut(row);
        leaf.replace(at, last)
    }

    /// The rows of either vector, in ascending order, but for those in leaves that both share.
    pub(super) fn not_shared_with(&self, other: &Rows) -> impl Iterator<Item = RowNumber> {
        let (common, all) = (self.len.min(other.len), self.len.max(other.len));
        let is_shared = move |row| row < common && Arc::ptr_eq(self.leaf(row).0, other.leaf(row).0);
        let firsts = (0..all).step_by(LEAF_ROWS).filter(move |first| !is_shared(*first));
        firsts.flat_map(move |first| (first..all).take(LEAF_ROWS))
    }

    /// Drops the rows of the last branch, and returns how many they were.
    pub(super) fn drop_last_branch(&mut self) -> usize {
        self.branches.pop();
        let dropped = self.len as usize - self.branches.len() * BRANCH_ROWS;
        self.len -= RowNumber::try_from(dropped).expect("they were counted in `len`");
        dropped
    }

    /// The leaf of a row, and the row's position in it.
    #[inline]
    pub(super) fn leaf(&self, row: RowNumber) -> (&Arc<Leaf>, usize) {
        let row = row as usize;
        let leaf = &self.branches[row / BRANCH_ROWS][row / LEAF_ROWS % BRANCH_LEAVES];
        (leaf.as_ref().expect("the row exists"), row % LEAF_ROWS)
    }

    /// Like `leaf`, after creating or unsharing the leaf and its branch as needed.
    pub(super) fn leaf_mut(&mut self, row: RowNumber) -> (&mut Leaf, usize) {
        let row = row as usize;
        let branch = Arc::make_mut(&mut self.branches[row / BRANCH_ROWS]);
        let leaf = Arc::make_mut(branch[row / LEAF_ROWS % BRANCH_LEAVES].get_or_insert_default());
        leaf.drop_unpacked();
        (leaf, row % LEAF_ROWS)
    }

    /// Prefetches a few dozen rows. Each pass reads what the one before has loaded the address of,
    /// so that its cache misses overlap. Without `black_box` the compiler would remove the reads.
    pub(super) fn prefetch(&self, rows: &[RowNumber], with_long_strings: bool) {
        let leaves: Vec<_> = rows.iter().map(|row| self.leaf(*row)).collect();
        for (leaf, at) in &leaves {
            black_box(leaf.is_unique());
            leaf.prefetch(*at);
        }
        leaves.iter().for_each(|(leaf, at)| prefetch_bytes(leaf.packed(*at)));
        let long_strings = || {
            leaves.iter().filter_map(|(leaf, at)| match leaf.large_value(*at)? {
                Large::String(string) => Some(string),
                Large::Collection(_) => None,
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
