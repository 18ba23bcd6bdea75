//! Members ordered by score, and then bytewise. No score is NaN, and -0 ranks as 0.
//!
//! A small set is packed, in that order. A large one is two trees of the same entries: one in that
//! order, for ranks and ranges, and one in the order of a [`Table`](super::table::Table), to find a
//! member's score and for SCAN.

use std::ops::Range;

use triomphe::Arc;

use super::sequence::{Entry, Iter, Layout, Packed, Text, Tree, digest};
use super::table::{entry_hash, name_order, scan_tree, sorted_by_name};
use super::{Member, partition_point};
use crate::config::limits::{PACKED_ELEMENT_BYTES_MAX, PACKED_SORTED_SET_MEMBERS_MAX};
use crate::kv::digest::Sum;

/// A longer member gets an allocation of its own, which the two trees share.
pub(super) const INLINE_MEMBER_BYTES_MAX: usize = PACKED_ELEMENT_BYTES_MAX;

/// Finding and removing one member takes about as long as copying this many members.
const SEARCH_STEPS: usize = 8;

#[derive(Clone, Debug)]
pub(in crate::kv) struct SortedSet(pub(super) Members);

/// The name of an entry is the member, and the value is the score.
#[derive(Clone, Debug)]
pub(super) enum Members {
    Packed(Packed),
    Trees(Arc<Trees>),
}

#[derive(Clone, Debug)]
pub(super) struct Trees {
    pub(super) by_score: Tree,
    pub(super) by_name: Tree,
    pub(super) sum: Sum,
}

impl Default for SortedSet {
    fn default() -> SortedSet {
        SortedSet(Members::Packed(Packed::new(true)))
    }
}

impl SortedSet {
    /// From entries with distinct names, in any order.
    pub(super) fn of_entries(entries: &Tree) -> SortedSet {
        entries.iter().map(|entry| (entry.name.slice().into(), score_of(entry))).collect()
    }

    /// From entries in the order of a table. Sorting them once is much faster than inserting each.
    pub(super) fn of_table(by_name: Tree) -> SortedSet {
        if by_name.len() <= PACKED_SORTED_SET_MEMBERS_MAX {
            return SortedSet::of_entries(&by_name);
        }
        let scored = by_name.iter().map(|it| Entry { order: score_order(score_of(it)), ..it });
        let mut entries = Vec::from_iter(scored);
        entries.sort_unstable_by(|a, b| a.order.cmp(&b.order).then_with(|| a.key().cmp(&b.key())));
        let by_score = Tree::collect(Trees::LAYOUT, entries.into_iter());
        let sum = by_name.iter().map(entry_hash).collect();
        SortedSet(Members::Trees(Arc::new(Trees { by_score, by_name, sum })))
    }

    pub(in crate::kv) fn len(&self) -> usize {
        match &self.0 {
            Members::Packed(packed) => packed.len(),
            Members::Trees(trees) => trees.by_score.len(),
        }
    }

    pub(in crate::kv) fn score(&self, member: &[u8]) -> Option<f64> {
        match &self.0 {
            Members::Packed(packed) => packed.find(member).map(|(_, entry)| score_of(entry)),
            Members::Trees(trees) => {
                trees.by_name.search(name_order(digest(member)), member).1.map(score_of)
            }
        }
    }

    pub(in crate::kv) fn rank(&self, member: &[u8]) -> Option<usize> {
        match &self.0 {
            Members::Packed(packed) => packed.find(member).map(|(rank, _)| rank),
            Members::Trees(trees) => {
                Some(trees.by_score.search(score_order(self.score(member)?), member).0)
            }
        }
    }

    /// Returns the previous score.
    pub(in crate::kv) fn insert(&mut self, member: &[u8], score: f64) -> Option<f64> {
        self.insert_if(member, score, &|old| old.map(f64::to_bits) != Some(score.to_bits()))
    }

    /// Inserts only if `condition` holds for the old score, and returns the old score either way.
    pub(in crate::kv) fn insert_if(
        &mut self,
        member: &[u8],
        score: f64,
        condition: &dyn Fn(Option<f64>) -> bool,
    ) -> Option<f64> {
        if let Members::Trees(trees) = &mut self.0 {
            return Trees::insert_if(trees, member, score, condition);
        }
        let old = self.score(member);
        if !condition(old) {
            return old;
        }
        if old.is_some() {
            self.remove(member);
        }
        if member.len() > PACKED_ELEMENT_BYTES_MAX || self.len() >= PACKED_SORTED_SET_MEMBERS_MAX {
            self.unpack();
        }
        let Members::Packed(packed) = &mut self.0 else {
            self.insert(member, score);
            return old;
        };
        let rank = partition_point(packed.len(), &|rank| {
            let entry = packed.nth(rank);
            (score_of(entry), entry.name.get()) < (score, member)
        });
        let mut sum = packed.sum();
        let mut bytes = [0; 8];
        let new =
            Entry { order: 0, name: Text::Inline(member), value: encode_score(score, &mut bytes) };
        sum.add(entry_hash(new));
        packed.splice(rank..rank, Some(new), sum);
        old
    }

    /// Returns the score that the member had.
    pub(in crate::kv) fn remove(&mut self, member: &[u8]) -> Option<f64> {
        let rank = self.rank(member)?;
        let score = self.nth(rank).1;
        self.remove_range(rank..rank + 1);
        Some(score)
    }

    /// The number of members with a lower score, or also with an equal one.
    pub(in crate::kv) fn count_below(&self, score: f64, or_equal: bool) -> usize {
        let order = score_order(score) + u64::from(or_equal);
        match &self.0 {
            Members::Packed(_) => self.partition_point(&|_, it| score_order(it) < order),
            Members::Trees(trees) => trees.by_score.count_before(order),
        }
    }

    /// The number of members for which `is_before` holds. They must precede all others; if they do
    /// not, the result is some rank that is the same on all servers.
    pub(in crate::kv) fn partition_point(&self, is_before: &dyn Fn(&[u8], f64) -> bool) -> usize {
        // Descending the tree would be faster, but the members passed to `is_before` would then
        // depend on the tree's shape, which can differ between servers.
        partition_point(self.len(), &|rank| {
            let (member, score) = self.nth(rank);
            is_before(&member, score)
        })
    }

    /// The member with this rank, which must be below `len`.
    pub(in crate::kv) fn nth(&self, rank: usize) -> (Member<'_>, f64) {
        let entry = match &self.0 {
            Members::Packed(packed) => packed.nth(rank),
            Members::Trees(trees) => trees.by_score.nth(rank),
        };
        (entry.name.slice().into(), score_of(entry))
    }

    pub(in crate::kv) fn range(
        &self,
        ranks: Range<usize>,
    ) -> impl DoubleEndedIterator<Item = (Member<'_>, f64)> {
        self.entries(ranks).map(|entry| (entry.name.slice().into(), score_of(entry)))
    }

    pub(in crate::kv) fn remove_range(&mut self, ranks: Range<usize>) {
        if ranks.is_empty() {
            return;
        }
        match &mut self.0 {
            Members::Packed(packed) => {
                let mut sum = packed.sum();
                packed.range(ranks.clone()).for_each(|entry| sum.subtract(entry_hash(entry)));
                packed.splice(ranks, None, sum);
            }
            Members::Trees(trees) => Arc::make_mut(trees).remove_range(ranks),
        }
    }

    /// See [`Hash::scan`](super::Hash::scan).
    pub(in crate::kv) fn scan(&self, cursor: u64) -> impl Iterator<Item = (u64, Member<'_>, f64)> {
        let entries = match &self.0 {
            Members::Packed(packed) => packed.iter(),
            Members::Trees(trees) => scan_tree(&trees.by_name, cursor),
        };
        entries.map(|entry| (entry.order, entry.name.slice().into(), score_of(entry)))
    }

    pub(super) fn entries(&self, ranks: Range<usize>) -> Iter<'_> {
        match &self.0 {
            Members::Packed(packed) => packed.range(ranks),
            Members::Trees(trees) => trees.by_score.range(ranks),
        }
    }

    pub(super) fn sum(&self) -> Sum {
        match &self.0 {
            Members::Packed(packed) => packed.sum(),
            Members::Trees(trees) => trees.sum,
        }
    }

    pub(super) fn bytes(&self) -> usize {
        match &self.0 {
            Members::Packed(packed) => packed.bytes(),
            Members::Trees(trees) => trees.by_score.bytes(),
        }
    }

    pub(super) fn memory_bytes(&self) -> usize {
        match &self.0 {
            Members::Packed(packed) => packed.memory_bytes(),
            Members::Trees(it) => 2 * it.by_score.memory_bytes() + it.by_score.long_memory_bytes(),
        }
    }

    pub(super) fn defragment(&mut self, position: usize, work_bytes: &mut usize) -> Option<usize> {
        match &mut self.0 {
            Members::Packed(packed) => packed.defragment(work_bytes),
            Members::Trees(trees) => Arc::get_mut(trees)?.defragment(position, work_bytes),
        }
    }

    fn unpack(&mut self) {
        if let Members::Packed(packed) = &self.0 {
            self.0 = Members::Trees(Arc::new(Trees::collect(packed.iter())));
        }
    }
}

/// Like `insert` for each, but builds the tree by name in one pass. The members must be distinct.
impl<'a> FromIterator<(Member<'a>, f64)> for SortedSet {
    fn from_iter<I: IntoIterator<Item = (Member<'a>, f64)>>(members: I) -> SortedSet {
        let mut set = SortedSet::default();
        let mut members = members.into_iter();
        let mut by_score = loop {
            if let Members::Trees(trees) = &set.0 {
                break trees.by_score.clone();
            }
            let Some((member, score)) = members.next() else { return set };
            set.insert(&member, score);
        };
        for (member, score) in members {
            let mut long = None;
            let mut bytes = [0; 8];
            let name = Text::new(&member, INLINE_MEMBER_BYTES_MAX, &mut long);
            let value = encode_score(score, &mut bytes);
            by_score.insert_sorted(Entry { order: score_order(score), name, value });
        }
        SortedSet(Members::Trees(Arc::new(Trees::of(by_score).expect("the members are distinct"))))
    }
}

impl Trees {
    pub(super) const LAYOUT: Layout = Layout { has_orders: true, has_values: true };

    /// The entries must be in the order of a sorted set.
    fn collect<'a>(entries: impl Iterator<Item = Entry<'a>>) -> Trees {
        let entries = entries.map(|entry| Entry { order: score_order(score_of(entry)), ..entry });
        let by_score = Tree::collect(Trees::LAYOUT, entries);
        Trees::of(by_score).expect("the members are distinct")
    }

    /// Builds `by_name` from `by_score`. Fails if two entries have the same name.
    pub(super) fn of(by_score: Tree) -> Result<Trees, &'static str> {
        let by_name = Tree::collect(Trees::LAYOUT, sorted_by_name(&by_score)?.into_iter());
        Ok(Trees { sum: by_score.iter().map(entry_hash).collect(), by_score, by_name })
    }

    /// Moves a part of the set to new allocations. Returns the position to continue at, or `None`
    /// at the end.
    ///
    /// There are three passes of `len` positions each: `by_score`, `by_name`, and the long members.
    /// Both trees point to the same allocation of a long member, so the third pass copies that
    /// member once and updates both trees.
    pub(super) fn defragment(&mut self, position: usize, work_bytes: &mut usize) -> Option<usize> {
        let len = self.by_score.len();
        match (position / len, position % len) {
            (0, at) => self.by_score.defragment(at, work_bytes),
            (1, at) => Some(len + self.by_name.defragment(at, work_bytes)?),
            (2, rank) if self.by_score.long_memory_bytes() > 0 => {
                *work_bytes += self.move_member(rank);
                Some(position + 1)
            }
            _ => None,
        }
    }

    /// Returns the number of bytes copied.
    fn move_member(&mut self, rank: usize) -> usize {
        let old = self.by_score.nth(rank);
        let Some(long) = old.name.copy_unless_shared(2) else { return 0 };
        let name = Text::Long(&long);
        let mut bytes = [0; 8];
        let new = Entry { order: old.order, name, value: encode_score(score_of(old), &mut bytes) };
        self.by_score.splice(rank..rank + 1, Some(new));
        self.by_name.insert_sorted(Entry { order: name_order(name.digest()), ..new });
        name.get().len()
    }

    /// Returns the previous score.
    fn insert_if(
        trees: &mut Arc<Trees>,
        member: &[u8],
        score: f64,
        condition: &dyn Fn(Option<f64>) -> bool,
    ) -> Option<f64> {
        let order = name_order(digest(member));
        let (position, old) = trees.by_name.search(order, member);
        let old_hash = old.map_or(0, entry_hash);
        let old = old.map(score_of);
        if !condition(old) {
            return old;
        }
        let mut long = None;
        let mut bytes = [0; 8];
        let name = Text::new(member, INLINE_MEMBER_BYTES_MAX, &mut long);
        let new = Entry { order, name, value: encode_score(score, &mut bytes) };
        let Trees { by_score, by_name, sum } = Arc::make_mut(trees);
        by_name.splice(position..position + usize::from(old.is_some()), Some(new));
        if let Some(old) = old {
            by_score.remove_sorted(score_order(old), member);
        }
        by_score.insert_sorted(Entry { order: score_order(score), ..new });
        sum.subtract(old_hash);
        sum.add(entry_hash(new));
        old
    }

    fn remove_range(&mut self, ranks: Range<usize>) {
        if ranks.len() > (self.by_score.len() / SEARCH_STEPS).max(SEARCH_STEPS) {
            return self.filter_out(ranks);
        }
        for entry in self.by_score.range(ranks.clone()) {
            self.by_name.remove_sorted(name_order(entry.name.digest()), entry.name.get());
            self.sum.subtract(entry_hash(entry));
        }
        self.by_score.splice(ranks, None);
    }

    /// Like `remove_range`, in one pass over `by_name` instead of a search for each member.
    fn filter_out(&mut self, ranks: Range<usize>) {
        let removed = self.by_score.nth(ranks.start).key()..=self.by_score.nth(ranks.end - 1).key();
        let kept = self.by_name.iter().filter(|entry| {
            let is_removed = removed.contains(&(score_order(score_of(*entry)), entry.name.get()));
            if is_removed {
                self.sum.subtract(entry_hash(*entry));
            }
            !is_removed
        });
        self.by_name = Tree::collect(Trees::LAYOUT, kept);
        self.by_score.splice(ranks, None);
    }
}

/// An integer that compares as the score does.
pub(super) fn score_order(score: f64) -> u64 {
    // The addition turns -0 into 0.
    let score = score + 0.0;
    if score < 0.0 { !score.to_bits() } else { score.to_bits() | 1 << 63 }
}

/// Big-endian, without trailing zero bytes. A small integer then takes two or three.
pub(super) fn encode_score(score: f64, bytes: &mut [u8; 8]) -> Text<'_> {
    *bytes = score.to_be_bytes();
    Text::Inline(&bytes[..8 - score.to_bits().trailing_zeros() as usize / 8])
}

pub(super) fn score_of(entry: Entry<'_>) -> f64 {
    let stored = entry.value.get();
    let mut bytes = [0; 8];
    bytes[..stored.len()].copy_from_slice(stored);
    f64::from_be_bytes(bytes)
}
