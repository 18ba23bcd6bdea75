//! A copy-on-write vector of rows that is cheap to clone.
//!
//! It is a list of branches, each holding leaves, each holding rows. The list and the branches stay
//! in the CPU cache, so finding a row costs one cache miss. Modifying the row also reads its leaf's
//! reference count, but the two misses overlap (see `is_unshared`). A general-purpose persistent
//! vector would read the header of every node on the path, one dependent miss after another.
//!
//! A clone shares branches and leaves with the original. The first write to a shared row copies its
//! leaf and its branch. Leaves are small because copying a row increments its value's reference
//! count, which is another cache miss.

use std::array;

use triomphe::Arc;

const LEAF_ROWS: usize = 16;

/// A clone increments one reference count per branch, and the first write to a branch after that
/// increments one per leaf.
const BRANCH_LEAVES: usize = 256;

const BRANCH_ROWS: usize = LEAF_ROWS * BRANCH_LEAVES;

/// A vector that grows and shrinks at its end.
#[derive(Clone, Debug)]
pub(super) struct Rows<R> {
    /// Every branch but the last is full, and none is empty.
    branches: Vec<Arc<Branch<R>>>,
    len: usize,
}

/// Every leaf is full, except the last leaf of the last branch.
type Branch<R> = [Option<Arc<Leaf<R>>>; BRANCH_LEAVES];

type Leaf<R> = [Option<R>; LEAF_ROWS];

impl<R> Default for Rows<R> {
    fn default() -> Rows<R> {
        Rows { branches: Vec::new(), len: 0 }
    }
}

impl<R: Clone> Rows<R> {
    pub(super) fn len(&self) -> usize {
        self.len
    }

    pub(super) fn get(&self, row: usize) -> Option<&R> {
        self.leaf(row)?[row % LEAF_ROWS].as_ref()
    }

    pub(super) fn get_mut(&mut self, row: usize) -> Option<&mut R> {
        if row < self.len { self.slot(row).as_mut() } else { None }
    }

    pub(super) fn push(&mut self, row: R) {
        if self.len.is_multiple_of(BRANCH_ROWS) {
            self.branches.push(Arc::new(array::from_fn(|_| None)));
        }
        let at = self.len;
        self.len += 1;
        *self.slot(at) = Some(row);
    }

    pub(super) fn pop(&mut self) -> Option<R> {
        self.len = self.len.checked_sub(1)?;
        let last = self.slot(self.len).take();
        if self.len.is_multiple_of(BRANCH_ROWS) {
            self.branches.pop();
        } else if self.len.is_multiple_of(LEAF_ROWS) {
            let branch = Arc::make_mut(&mut self.branches[self.len / BRANCH_ROWS]);
            branch[self.len / LEAF_ROWS % BRANCH_LEAVES] = None;
        }
        last
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &R> {
        (0..self.len).filter_map(|row| self.get(row))
    }

    /// Whether the row can be modified without copying, because no clone shares its leaf or branch.
    pub(super) fn is_unshared(&self, row: usize) -> bool {
        self.leaf(row).is_some_and(Arc::is_unique) && self.branches[row / BRANCH_ROWS].is_unique()
    }

    fn leaf(&self, row: usize) -> Option<&Arc<Leaf<R>>> {
        self.branches.get(row / BRANCH_ROWS)?[row / LEAF_ROWS % BRANCH_LEAVES].as_ref()
    }

    /// The slot of a row, after creating or unsharing its leaf and branch as needed.
    fn slot(&mut self, row: usize) -> &mut Option<R> {
        let branch = Arc::make_mut(&mut self.branches[row / BRANCH_ROWS]);
        let leaf = branch[row / LEAF_ROWS % BRANCH_LEAVES]
            .get_or_insert_with(|| Arc::new(array::from_fn(|_| None)));
        &mut Arc::make_mut(leaf)[row % LEAF_ROWS]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn compare(rows: &Rows<usize>, list: &[usize]) {
        assert_eq!(rows.len(), list.len());
        assert!(rows.iter().eq(list));
        assert_eq!(rows.get(list.len()), None);
        let branches = list.len().div_ceil(BRANCH_ROWS);
        assert_eq!(rows.branches.len(), branches);
        let leaves = rows.branches.iter().flat_map(|branch| branch.iter().flatten());
        assert_eq!(leaves.count(), list.len().div_ceil(LEAF_ROWS), "no leaf is kept empty");
    }

    /// Checked at the boundaries of leaves and branches, for clones too.
    #[test]
    fn rows_behave_like_a_vector() {
        let (mut rows, mut list) = (Rows::default(), Vec::new());
        let mut clones = Vec::new();
        let edges = [0, 1, LEAF_ROWS, BRANCH_ROWS - 1, BRANCH_ROWS, 2 * BRANCH_ROWS + LEAF_ROWS];
        for step in 0..=2 * BRANCH_ROWS + 2 * LEAF_ROWS {
            rows.push(step);
            list.push(step);
            let changed = step / 2;
            *rows.get_mut(changed).expect("it is there") += 1_000_000;
            list[changed] += 1_000_000;
            assert!(rows.is_unshared(changed));
            if edges.contains(&step) {
                clones.push((rows.clone(), list.clone()));
                assert!(!rows.is_unshared(changed));
            }
        }
        assert_eq!(rows.get_mut(list.len()), None);
        compare(&rows, &list);
        for length in (0..list.len()).rev() {
            assert_eq!(rows.pop(), list.pop());
            if edges.contains(&length) {
                compare(&rows, &list);
            }
        }
        assert_eq!((rows.pop(), rows.len()), (None, 0));
        assert_eq!(clones.len(), edges.len());
        clones.iter().for_each(|(rows, list)| compare(rows, list));
    }
}
