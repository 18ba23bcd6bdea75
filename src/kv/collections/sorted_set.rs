//! Members ordered by score, and then bytewise. No score is NaN, and -0 ranks as 0.

use std::ops::Range;

use crate::kv::bytes::{Bytes, Slice};

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(in crate::kv) struct SortedSet(Vec<(Bytes, u64)>);

impl SortedSet {
    pub(in crate::kv) fn len(&self) -> usize {
        self.0.len()
    }

    pub(in crate::kv) fn score(&self, member: &[u8]) -> Option<f64> {
        self.rank(member).map(|rank| self.nth(rank).1)
    }

    pub(in crate::kv) fn rank(&self, member: &[u8]) -> Option<usize> {
        self.0.iter().position(|(it, _)| **it == *member)
    }

    /// Returns the previous score.
    pub(in crate::kv) fn insert(&mut self, member: &[u8], score: f64) -> Option<f64> {
        let old = self.remove(member);
        let rank = self.partition_point(&|it, its_score| (its_score, it) < (score, member));
        self.0.insert(rank, (member.into(), score.to_bits()));
        old
    }

    /// Returns the score that the member had.
    pub(in crate::kv) fn remove(&mut self, member: &[u8]) -> Option<f64> {
        self.rank(member).map(|rank| f64::from_bits(self.0.remove(rank).1))
    }

    /// The number of members for which `is_before` holds. They must precede all others; if they do
    /// not, the result is some rank that is the same on all servers.
    pub(in crate::kv) fn partition_point(&self, is_before: &dyn Fn(&[u8], f64) -> bool) -> usize {
        self.0.partition_point(|(member, score)| is_before(member, f64::from_bits(*score)))
    }

    /// The member with this rank, which must be below `len`.
    pub(in crate::kv) fn nth(&self, rank: usize) -> (Slice<'_>, f64) {
        (Slice::Shared(&self.0[rank].0), f64::from_bits(self.0[rank].1))
    }

    pub(in crate::kv) fn range(
        &self,
        ranks: Range<usize>,
    ) -> impl DoubleEndedIterator<Item = (Slice<'_>, f64)> {
        ranks.map(|rank| self.nth(rank))
    }

    pub(in crate::kv) fn remove_range(&mut self, ranks: Range<usize>) {
        self.0.drain(ranks);
    }

    /// See [`Hash::scan`](super::Hash::scan).
    pub(in crate::kv) fn scan(&self, _cursor: u64) -> impl Iterator<Item = (u64, Slice<'_>, f64)> {
        self.range(0..self.len()).map(|(member, score)| (0, member, score))
    }
}
