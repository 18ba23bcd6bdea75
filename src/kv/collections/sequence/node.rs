//! The nodes of the tree, and how they are split and merged.
//!
//! All leaves are at the same depth, and only the root can be empty. A node that has outgrown its
//! capacity is split. One that has become small is merged with a neighbour if both fit easily into
//! one, so that the next insertion does not split them again.

use std::ops::Range;

use triomphe::Arc;

use super::entry::{Entries, Entry};
use super::leaf::Leaf;

/// The capacity of a leaf.
pub(super) const LEAF_BYTES: usize = 2048;

/// The capacity of a branch.
const BRANCH_CHILDREN: usize = 32;

#[derive(Clone, Debug)]
enum Node {
    Leaf(Leaf),
    Branch(Vec<Subtree>),
}

/// A node, with what its parent needs to know to pass it by without reading it.
#[derive(Clone, Debug)]
pub(super) struct Subtree {
    /// The number of entries.
    pub(super) len: usize,
    /// The order of the first entry, if there is one.
    pub(super) first_order: u64,
    node: Arc<Node>,
}

/// Where in the whole tree a change is. A sequence that grows at one of its ends, as a queue or a
/// snapshot being loaded does, is split at that end, which leaves full nodes behind.
#[derive(Clone, Copy, Debug)]
pub(super) enum Place {
    Front,
    Middle,
    Back,
}

impl Node {
    /// How full it is, where [`LEAF_BYTES`] is full.
    fn fill(&self) -> usize {
        match self {
            Node::Leaf(leaf) => leaf.bytes(),
            Node::Branch(children) => children.len() * (LEAF_BYTES / BRANCH_CHILDREN),
        }
    }

    fn first_order(&self) -> u64 {
        match self {
            Node::Leaf(leaf) => *leaf.entries().orders.first().unwrap_or(&0),
            Node::Branch(children) => children.first().map_or(0, |child| child.first_order),
        }
    }
}

impl Subtree {
    pub(super) fn of_leaf(leaf: Leaf) -> Subtree {
        Subtree::new(Node::Leaf(leaf))
    }

    /// Builds a tree of full nodes from the bottom up. There must be a leaf.
    pub(super) fn of_leaves(mut level: Vec<Subtree>) -> Subtree {
        while level.len() > 1 {
            let branch = |children: &[Subtree]| Subtree::new(Node::Branch(children.to_vec()));
            level = level.chunks(BRANCH_CHILDREN).map(branch).collect();
        }
        level.remove(0)
    }

    fn new(node: Node) -> Subtree {
        let len = match &node {
            Node::Leaf(leaf) => leaf.entries().len(),
            Node::Branch(children) => children.iter().map(|child| child.len).sum(),
        };
        Subtree { len, first_order: node.first_order(), node: Arc::new(node) }
    }

    /// The leaf that holds this position, and the position's index in it.
    pub(super) fn leaf_at(&self, mut position: usize) -> (Entries<'_>, usize) {
        let mut subtree = self;
        loop {
            match &*subtree.node {
                Node::Leaf(leaf) => return (leaf.entries(), position),
                Node::Branch(children) => {
                    let child;
                    (child, position) = locate(children, subtree.len, position);
                    subtree = &children[child];
                }
            }
        }
    }

    /// In a sorted tree, the leaf where an entry with this key belongs, and its first position.
    pub(super) fn leaf_for(&self, order: u64, name: &[u8]) -> (Entries<'_>, usize) {
        // Branches hold no names. The rare tie is decided by the child's first leaf.
        let starts_at_or_before = |child: &Subtree| {
            child.first_order < order
                || child.first_order == order && child.leaf_at(0).0.nth(0).name.get() <= name
        };
        let mut subtree = self;
        let mut start = 0;
        loop {
            match &*subtree.node {
                Node::Leaf(leaf) => return (leaf.entries(), start),
                Node::Branch(children) => {
                    let child = children[1..].partition_point(starts_at_or_before);
                    for before in &children[..child] {
                        start += before.len;
                    }
                    subtree = &children[child];
                }
            }
        }
    }

    /// Replaces the entries at these positions by `new`, copying the nodes that are shared with a
    /// clone. This node may end up empty or over its capacity, which its parent repairs.
    pub(super) fn splice(&mut self, positions: Range<usize>, new: Option<Entry<'_>>, place: Place) {
        let len = self.len;
        self.len = len - positions.len() + usize::from(new.is_some());
        let node = Arc::make_mut(&mut self.node);
        match node {
            Node::Leaf(leaf) => leaf.splice(positions, new),
            Node::Branch(children) => {
                let (first, start) = locate(children, len, positions.start);
                let in_first = positions.len().min(children[first].len - start);
                children[first].splice(start..start + in_first, new, place);
                remove_from(children, first + 1, positions.len() - in_first);
                rebalance(children, first, place);
            }
        }
        self.first_order = node.first_order();
    }

    /// Adds a level above a root that is over its capacity, or removes those with a single child.
    pub(super) fn rebalance_root(&mut self, place: Place) {
        if self.node.fill() > LEAF_BYTES {
            let second = self.split(place);
            *self = Subtree::new(Node::Branch(vec![self.clone(), second]));
        }
        while let Node::Branch(children) = &*self.node
            && let [only] = &children[..]
        {
            *self = only.clone();
        }
    }

    /// Returns the second part.
    fn split(&mut self, place: Place) -> Subtree {
        let index = |items: usize| match place {
            Place::Front => 1,
            Place::Middle => items / 2,
            Place::Back => items - 1,
        };
        let second = Subtree::new(match Arc::make_mut(&mut self.node) {
            Node::Leaf(leaf) => Node::Leaf(leaf.split_off(index(leaf.entries().len()))),
            Node::Branch(children) => Node::Branch(children.split_off(index(children.len()))),
        });
        self.len -= second.len;
        second
    }

    fn append(&mut self, next: &Subtree) {
        self.len += next.len;
        let node = Arc::make_mut(&mut self.node);
        match (&mut *node, &*next.node) {
            (Node::Leaf(leaf), Node::Leaf(next)) => leaf.append(next),
            (Node::Branch(children), Node::Branch(next)) => {
                children.extend_from_slice(next);
                let first_added = children.len() - next.len();
                rebalance(children, first_added, Place::Middle);
            }
            _ => unreachable!("all leaves are at the same depth"),
        }
        self.first_order = node.first_order();
    }

    /// The number of levels and of leaves.
    #[cfg(test)]
    pub(super) fn shape(&self) -> (usize, usize) {
        let Node::Branch(children) = &*self.node else { return (1, 1) };
        let shapes = children.iter().map(Subtree::shape);
        shapes.fold((0, 0), |(_, leaves), child| (child.0 + 1, leaves + child.1))
    }

    /// Moves what is at this position and not shared. Returns how many positions that completes.
    pub(super) fn defragment(&mut self, position: usize, work_bytes: &mut usize) -> usize {
        if position == 0 && self.node.is_unique() {
            *work_bytes += self.node.fill();
            self.node = Arc::new(Node::clone(&self.node));
        }
        match Arc::get_mut(&mut self.node) {
            Some(Node::Branch(children)) => {
                let (child, position) = locate(children, self.len, position);
                children[child].defragment(position, work_bytes)
            }
            Some(Node::Leaf(leaf)) => {
                let Some(bytes) = leaf.defragment_pair(position) else {
                    return self.len - position;
                };
                *work_bytes += bytes;
                1
            }
            None => self.len - position,
        }
    }
}

/// The child that holds a position, and the position within it. `len` is the number of entries in
/// all children, and as a position it is the end of the last.
fn locate(children: &[Subtree], len: usize, position: usize) -> (usize, usize) {
    let mut child;
    let mut start;
    if position < len / 2 {
        child = 0;
        start = 0;
        while start + children[child].len <= position {
            start += children[child].len;
            child += 1;
        }
    } else {
        child = children.len() - 1;
        start = len - children[child].len;
        while start > position {
            child -= 1;
            start -= children[child].len;
        }
    }
    (child, position - start)
}

/// Removes `count` entries, from the start of the child `first` on.
fn remove_from(children: &mut Vec<Subtree>, first: usize, mut count: usize) {
    while count > 0 && count >= children[first].len {
        count -= children.remove(first).len;
    }
    if count > 0 {
        children[first].splice(0..count, None, Place::Middle);
        rebalance(children, first, Place::Middle);
    }
}

/// Removes, splits or merges a child that has changed, if its size calls for it.
fn rebalance(children: &mut Vec<Subtree>, child: usize, place: Place) {
    const MERGED_MAX: usize = LEAF_BYTES * 3 / 4;
    let fill = children[child].node.fill();
    let can_merge_with = |other: usize| {
        let other = children.get(other).filter(|other| other.len > 0);
        other.is_some_and(|other| fill + other.node.fill() <= MERGED_MAX)
    };
    if children[child].len == 0 {
        children.remove(child);
        // Its neighbours have become adjacent.
        if child < children.len() {
            rebalance(children, child, Place::Middle);
        }
    } else if fill > LEAF_BYTES {
        let second = children[child].split(place);
        children.insert(child + 1, second);
    } else if fill <= MERGED_MAX / 2 {
        let first = match child.checked_sub(1) {
            Some(previous) if can_merge_with(previous) => previous,
            _ if can_merge_with(child + 1) => child,
            _ => return,
        };
        let second = children.remove(first + 1);
        children[first].append(&second);
    }
}
