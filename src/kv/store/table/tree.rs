//! An ordered index: a copy-on-write B+ tree of row numbers.
//!
//! Rows are ordered by a number, such as a deadline, and then by their keys. The leaves do not
//! repeat the keys: a search reads them from the rows, and only where the stored numbers are equal.
//! In the index by key alone the number is `()`, and an entry takes four bytes.
//!
//! A full node first shares its entries with a sibling, and splits only if it cannot (a B* tree).
//! Nodes are therefore well filled in whatever order the keys arrive. Every subtree counts its
//! entries, so finding the n-th entry or counting a range takes logarithmic time.

use std::fmt::Debug;
use std::iter;

use triomphe::Arc;

use super::search::count_below;
use super::{RowNumber, Rows};
use crate::kv::bytes::Bytes;

/// A node that reaches this many entries or children is rebalanced. Leaves of this width fill a
/// size class of the allocator.
const WIDTH: usize = 60;

/// A node with fewer entries or children is rebalanced, unless it is the root.
const WIDTH_MIN: usize = 24;

/// A node up to this size takes entries from a full sibling. Merges and bulk loads stay within it.
const WIDTH_SPACIOUS: usize = 54;

/// What the rows of a tree are ordered by, before their keys.
pub(super) trait Number: Copy + Debug + Default + Ord {
    /// The leading part of the number, which is all that a leaf stores.
    type Head: Copy + Debug + Default + Ord;

    fn head(self) -> Self::Head;

    /// The whole number of a row.
    fn of(head: Self::Head, row: RowNumber, rows: &Rows) -> Self;
}

/// Row numbers, ordered by a number of type `N` and then by key.
#[derive(Clone, Debug, Default)]
pub(super) struct Tree<N: Number> {
    root: Option<Subtree<N>>,
}

#[derive(Clone, Debug)]
struct Subtree<N: Number> {
    /// No entry of this subtree is below this separator, and all earlier entries are.
    separator: (N, Bytes),
    /// Number of entries.
    len: usize,
    node: Node<N>,
}

#[derive(Clone, Debug)]
enum Node<N: Number> {
    Leaf(Arc<Entries<N>>),
    /// The first child has the separator of the branch.
    Branch(Arc<Vec<Subtree<N>>>),
}

#[derive(Clone, Debug)]
struct Entries<N: Number> {
    len: usize,
    heads: [N::Head; WIDTH],
    rows: [RowNumber; WIDTH],
}

impl<N: Number> Tree<N> {
    /// Builds a tree from entries in ascending order.
    pub(super) fn from_sorted(entries: &[(N, RowNumber)], rows: &Rows) -> Tree<N> {
        let mut level = Vec::new();
        let mut last = None;
        for chunk in even_chunks(entries) {
            let mut leaf = Entries::empty();
            chunk.iter().for_each(|(number, row)| leaf.insert(leaf.len, *number, *row));
            let separator = last.map(|last| separator(last, chunk[0], rows)).unwrap_or_default();
            level.push(Subtree { separator, len: leaf.len, node: Node::Leaf(Arc::new(leaf)) });
            last = chunk.last().copied();
        }
        while level.len() > 1 {
            level = even_chunks(&level).map(|chunk| Subtree::branch(chunk.to_vec())).collect();
        }
        Tree { root: level.pop() }
    }

    pub(super) fn len(&self) -> usize {
        self.root.as_ref().map_or(0, |root| root.len)
    }

    /// The number of entries below `(number, key)`.
    pub(super) fn rank(&self, number: N, key: &[u8], rows: &Rows) -> usize {
        let Some(mut subtree) = self.root.as_ref() else { return 0 };
        let mut rank = 0;
        loop {
            match &subtree.node {
                Node::Leaf(leaf) => return rank + leaf.rank(number, key, rows),
                Node::Branch(children) => {
                    let at = child_for(children, number, key);
                    rank += children[..at].iter().map(|child| child.len).sum::<usize>();
                    subtree = &children[at];
                }
            }
        }
    }

    /// Iterates in order, after skipping `rank` entries.
    pub(super) fn iter_from(&self, mut rank: usize) -> impl Iterator<Item = (N::Head, RowNumber)> {
        let mut position: Option<(&Entries<N>, usize)> = None;
        iter::from_fn(move || {
            let in_same_leaf = position.filter(|(leaf, at)| *at < leaf.len);
            let (leaf, at) = in_same_leaf.or_else(|| self.locate(rank))?;
            position = Some((leaf, at + 1));
            rank += 1;
            Some((leaf.heads[at], leaf.rows[at]))
        })
    }

    /// Adds a row, which must be in `rows`.
    pub(super) fn insert(&mut self, number: N, row: RowNumber, rows: &Rows) {
        let key = rows.key(row);
        self.edit(number, key, rows, &|leaf| {
            leaf.insert(leaf.rank(number, key, rows), number, row);
        });
    }

    /// Removes a row, which must still be in `rows`.
    pub(super) fn remove(&mut self, number: N, row: RowNumber, rows: &Rows) {
        self.edit(number, rows.key(row), rows, &|leaf| leaf.remove(leaf.position(row)));
    }

    /// Records that the row `from` has moved to `to`.
    pub(super) fn relocate(&mut self, number: N, from: RowNumber, to: RowNumber, rows: &Rows) {
        self.edit(number, rows.key(to), rows, &|leaf| leaf.rows[leaf.position(from)] = to);
    }

    /// Edits the leaf that `(number, key)` belongs in, and restores the balance.
    fn edit(&mut self, number: N, key: &[u8], rows: &Rows, edit: &dyn Fn(&mut Entries<N>)) {
        let root = self.root.get_or_insert_with(Subtree::empty_leaf);
        root.edit(number, key, rows, edit);
        if root.width() == WIDTH {
            let mut children = Vec::from_iter(self.root.take());
            rebalance(&mut children, 0, rows);
            self.root = Some(Subtree::branch(children));
        } else if let Node::Branch(children) = &root.node
            && let [only] = &children[..]
        {
            self.root = Some(only.clone());
        } else if root.len == 0 {
            self.root = None;
        }
    }

    /// The leaf of the entry with this rank, and its position there.
    fn locate(&self, mut rank: usize) -> Option<(&Entries<N>, usize)> {
        let mut subtree = self.root.as_ref().filter(|root| rank < root.len)?;
        loop {
            match &subtree.node {
                Node::Leaf(leaf) => return Some((leaf, rank)),
                Node::Branch(children) => {
                    let mut at = 0;
                    while rank >= children[at].len {
                        rank -= children[at].len;
                        at += 1;
                    }
                    subtree = &children[at];
                }
            }
        }
    }
}

impl<N: Number> Subtree<N> {
    fn empty_leaf() -> Subtree<N> {
        let node = Node::Leaf(Arc::new(Entries::empty()));
        Subtree { separator: Default::default(), len: 0, node }
    }

    fn branch(children: Vec<Subtree<N>>) -> Subtree<N> {
        let separator = children.first().map(|first| first.separator.clone()).unwrap_or_default();
        let len = children.iter().map(|child| child.len).sum();
        Subtree { separator, len, node: Node::Branch(Arc::new(children)) }
    }

    /// The number of entries of a leaf, or of children of a branch.
    fn width(&self) -> usize {
        match &self.node {
            Node::Leaf(_) => self.len,
            Node::Branch(children) => children.len(),
        }
    }

    fn edit(&mut self, number: N, key: &[u8], rows: &Rows, edit: &dyn Fn(&mut Entries<N>)) {
        match &mut self.node {
            Node::Leaf(leaf) => {
                let leaf = Arc::make_mut(leaf);
                edit(leaf);
                self.len = leaf.len;
            }
            Node::Branch(children) => {
                let children = Arc::make_mut(children);
                let at = child_for(children, number, key);
                self.len -= children[at].len;
                children[at].edit(number, key, rows, edit);
                self.len += children[at].len;
                rebalance(children, at, rows);
            }
        }
    }
}

fn child_for<N: Number>(children: &[Subtree<N>], number: N, key: &[u8]) -> usize {
    let is_below = |Subtree { separator, .. }: &Subtree<N>| {
        separator.0.cmp(&number).then_with(|| separator.1[..].cmp(key)).is_le()
    };
    count_below(&children[1..], |child| child.separator.1.len(), is_below)
}

/// Brings the width of the child `at` back within its bounds.
fn rebalance<N: Number>(children: &mut Vec<Subtree<N>>, at: usize, rows: &Rows) {
    let is_spacious = |child: &Subtree<N>| child.width() <= WIDTH_SPACIOUS;
    let left = match children[at].width() {
        WIDTH_MIN..WIDTH => return,
        ..WIDTH_MIN => at.saturating_sub(1),
        _ if children[..at].last().is_some_and(is_spacious) => at - 1,
        _ if children.get(at + 1).is_some_and(is_spacious) => at,
        _ => {
            let sibling = match children[at].node {
                Node::Leaf(_) => Subtree::empty_leaf(),
                Node::Branch(_) => Subtree::branch(Vec::new()),
            };
            children.insert(at + 1, sibling);
            at
        }
    };
    let [first, second, ..] = &mut children[left..] else {
        unreachable!("a branch has at least two children")
    };
    let total = first.width() + second.width();
    if total > WIDTH_SPACIOUS {
        redistribute(first, second, total / 2, rows);
    } else {
        redistribute(first, second, total, rows);
        children.remove(left + 1);
    }
}

/// Moves entries or children between adjacent siblings until the first has `width` of them.
fn redistribute<N: Number>(
    first: &mut Subtree<N>,
    second: &mut Subtree<N>,
    width: usize,
    rows: &Rows,
) {
    let total = first.len + second.len;
    match (&mut first.node, &mut second.node) {
        (Node::Leaf(left), Node::Leaf(right)) => {
            let left = Arc::make_mut(left);
            let right = Arc::make_mut(right);
            let heads = [&left.heads[..left.len], &right.heads[..right.len]].concat();
            let row_numbers = [&left.rows[..left.len], &right.rows[..right.len]].concat();
            left.assign(&heads[..width], &row_numbers[..width]);
            right.assign(&heads[width..], &row_numbers[width..]);
            if right.len > 0 {
                second.separator = separator(left.get(width - 1, rows), right.get(0, rows), rows);
            }
            first.len = width;
        }
        (Node::Branch(left), Node::Branch(right)) => {
            let left = Arc::make_mut(left);
            let right = Arc::make_mut(right);
            if width < left.len() {
                right.splice(..0, left.drain(width..));
            } else {
                left.extend(right.drain(..width - left.len()));
            }
            if let Some(child) = right.first() {
                second.separator = child.separator.clone();
            }
            first.len = left.iter().map(|child| child.len).sum();
        }
        _ => unreachable!("siblings have the same height"),
    }
    second.len = total - first.len;
}

/// The shortest separator between two adjacent entries.
fn separator<N: Number>(before: (N, RowNumber), after: (N, RowNumber), rows: &Rows) -> (N, Bytes) {
    if before.0 < after.0 {
        return (after.0, Bytes::default());
    }
    let key = rows.key(after.1);
    let common = iter::zip(rows.key(before.1), key).take_while(|(one, other)| one == other).count();
    (after.0, Bytes::from(&key[..=common]))
}

/// Splits into as few nodes as possible, of nearly equal width.
fn even_chunks<T>(items: &[T]) -> impl Iterator<Item = &[T]> {
    let count = items.len().div_ceil(WIDTH_SPACIOUS);
    let mut rest = items;
    (1..=count).rev().filter_map(move |left| rest.split_off(..rest.len() / left))
}

impl<N: Number> Entries<N> {
    fn empty() -> Entries<N> {
        Entries { len: 0, heads: [N::Head::default(); WIDTH], rows: [0; WIDTH] }
    }

    fn get(&self, at: usize, rows: &Rows) -> (N, RowNumber) {
        (N::of(self.heads[at], self.rows[at], rows), self.rows[at])
    }

    fn position(&self, row: RowNumber) -> usize {
        self.rows[..self.len].iter().position(|it| *it == row).expect("the row is in the index")
    }

    fn rank(&self, number: N, key: &[u8], rows: &Rows) -> usize {
        // A linear pass loads the cache lines in parallel, and a binary search one after another.
        let heads = &self.heads[..self.len];
        let head = number.head();
        let start = heads.iter().filter(|it| **it < head).count();
        let equal = heads[start..].iter().take_while(|it| **it == head).count();
        let is_below = |row: &RowNumber| (N::of(head, *row, rows), rows.key(*row)) < (number, key);
        start + count_below(&self.rows[start..start + equal], |row| rows.key(*row).len(), is_below)
    }

    fn insert(&mut self, at: usize, number: N, row: RowNumber) {
        self.heads.copy_within(at..self.len, at + 1);
        self.rows.copy_within(at..self.len, at + 1);
        self.heads[at] = number.head();
        self.rows[at] = row;
        self.len += 1;
    }

    fn remove(&mut self, at: usize) {
        self.heads.copy_within(at + 1..self.len, at);
        self.rows.copy_within(at + 1..self.len, at);
        self.len -= 1;
    }

    fn assign(&mut self, heads: &[N::Head], rows: &[RowNumber]) {
        self.len = rows.len();
        self.heads[..self.len].copy_from_slice(heads);
        self.rows[..self.len].copy_from_slice(rows);
    }
}

#[cfg(test)]
impl<N: Number> Tree<N> {
    /// Asserts that the tree is balanced, and that every entry is found at its rank.
    pub(super) fn check(&self, rows: &Rows) {
        let mut level = Vec::from_iter(&self.root);
        while let Some(Node::Branch(_)) = level.first().map(|subtree| &subtree.node) {
            for subtree in std::mem::take(&mut level) {
                let Node::Branch(children) = &subtree.node else { panic!("heights differ") };
                assert_eq!(subtree.len, children.iter().map(|child| child.len).sum::<usize>());
                assert!(subtree.separator == children[0].separator);
                assert!(children.iter().all(|child| (WIDTH_MIN..WIDTH).contains(&child.width())));
                level.extend(children.iter());
            }
        }
        assert_eq!(self.iter_from(0).count(), self.len());
        for (rank, (head, row)) in self.iter_from(0).enumerate() {
            assert_eq!(self.rank(N::of(head, row, rows), rows.key(row), rows), rank);
        }
    }
}
