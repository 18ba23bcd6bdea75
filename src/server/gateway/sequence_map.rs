//! An ordered map for keys that are inserted in increasing order.
//!
//! Slots and sequence numbers are assigned in order and mostly complete in order, so a deque is
//! faster than a tree. When the keys are consecutive, a key's position is its distance from the
//! first key. Otherwise it is found by binary search.
//!
//! Removing from the middle leaves a gap instead of shifting the later values, which would make it
//! quadratic to drop a long pipeline. Gaps at either end are removed at once, and the others when
//! they outnumber the values.

use std::collections::VecDeque;

/// Up to this number of gaps is never worth compacting.
const GAPS_MIN: usize = 32;

/// The capacity that an empty map or queue keeps. Every idle connection has one of each.
pub(super) const IDLE_CAPACITY: usize = 64;

/// Above `IDLE_CAPACITY`, a map shrinks when its capacity exceeds its length by this factor.
const SHRINK_FACTOR: usize = 8;

#[derive(Clone, Debug)]
pub(super) struct SequenceMap<K, V> {
    /// The entry with the lowest key. It is stored inline, so that the common client with one
    /// request at a time needs no allocation.
    first: Option<(K, V)>,
    /// The remaining entries. `None` is a gap, and is never at either end.
    others: VecDeque<(K, Option<V>)>,
    gaps: usize,
}

impl<K, V> Default for SequenceMap<K, V> {
    fn default() -> SequenceMap<K, V> {
        SequenceMap { first: None, others: VecDeque::new(), gaps: 0 }
    }
}

impl<K: Copy + Ord + Into<u64>, V: PartialEq> PartialEq for SequenceMap<K, V> {
    fn eq(&self, other: &SequenceMap<K, V>) -> bool {
        self.iter().eq(other.iter())
    }
}

impl<K: Copy + Ord + Into<u64>, V: Eq> Eq for SequenceMap<K, V> {}

impl<K: Copy + Ord + Into<u64>, V> SequenceMap<K, V> {
    /// Inserts a value. The key must be greater than all keys in the map.
    pub(super) fn push(&mut self, key: K, value: V) {
        assert!(self.last_key().is_none_or(|last| last < key), "keys must increase");
        match self.first {
            None => self.first = Some((key, value)),
            Some(_) => self.others.push_back((key, Some(value))),
        }
    }

    pub(super) fn get(&self, key: K) -> Option<&V> {
        match &self.first {
            Some((first, value)) if *first == key => Some(value),
            _ => self.others[self.position(key).ok()?].1.as_ref(),
        }
    }

    pub(super) fn get_mut(&mut self, key: K) -> Option<&mut V> {
        if self.first_key()? == key {
            return self.first.as_mut().map(|(_, value)| value);
        }
        let at = self.position(key).ok()?;
        self.others[at].1.as_mut()
    }

    pub(super) fn remove(&mut self, key: K) -> Option<V> {
        let value = if self.first_key()? == key {
            let next = self.others.pop_front();
            let next = next.and_then(|(key, value)| Some((key, value?)));
            std::mem::replace(&mut self.first, next)?.1
        } else {
            let at = self.position(key).ok()?;
            let value = self.others[at].1.take()?;
            self.gaps += 1;
            value
        };
        self.close_gaps();
        Some(value)
    }

    /// Removes the gaps at both ends, and all gaps if they are numerous.
    fn close_gaps(&mut self) {
        let is_gap = |(_, value): &mut (K, Option<V>)| value.is_none();
        while self.others.pop_front_if(is_gap).or_else(|| self.others.pop_back_if(is_gap)).is_some()
        {
            self.gaps -= 1;
        }
        if self.gaps > self.len() + GAPS_MIN {
            self.others.retain(|(_, value)| value.is_some());
            self.gaps = 0;
        }
        let wanted = self.others.len();
        if self.others.capacity() > IDLE_CAPACITY.max(SHRINK_FACTOR * wanted) {
            self.others.shrink_to(IDLE_CAPACITY.max(2 * wanted));
        }
    }

    pub(super) fn first_key(&self) -> Option<K> {
        self.first.as_ref().map(|(key, _)| *key)
    }

    pub(super) fn last_key(&self) -> Option<K> {
        self.others.back().map(|(key, _)| *key).or_else(|| self.first_key())
    }

    /// The first entry whose key is at least `key`.
    pub(super) fn first_from(&self, key: K) -> Option<(K, &V)> {
        match &self.first {
            Some((first, value)) if *first >= key => Some((*first, value)),
            _ => {
                let at = self.position(key).unwrap_or_else(|at| at);
                self.others.range(at..).find_map(|(key, value)| Some((*key, value.as_ref()?)))
            }
        }
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (K, &V)> {
        let others = self.others.iter().filter_map(|(key, value)| Some((*key, value.as_ref()?)));
        self.first.iter().map(|(key, value)| (*key, value)).chain(others)
    }

    pub(super) fn values_mut(&mut self) -> impl Iterator<Item = &mut V> {
        let others = self.others.iter_mut().filter_map(|(_, value)| value.as_mut());
        self.first.iter_mut().map(|(_, value)| value).chain(others)
    }

    pub(super) fn len(&self) -> usize {
        usize::from(self.first.is_some()) + self.others.len() - self.gaps
    }

    pub(super) fn is_empty(&self) -> bool {
        self.first.is_none()
    }

    /// The position of `key` in `others`, or the position at which it would be inserted.
    fn position(&self, key: K) -> Result<usize, usize> {
        let first = self.others.front().map(|(key, _)| *key).ok_or(0_usize)?;
        let distance = key.into().saturating_sub(first.into());
        let at = usize::try_from(distance).unwrap_or(usize::MAX);
        match self.others.get(at) {
            Some((it, _)) if *it == key => Ok(at),
            _ => self.others.binary_search_by(|(it, _)| it.cmp(&key)),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::time::{Duration, Instant};

    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn behaves_like_a_btree_map(steps in vec((0..4_u8, 0..300_u64), 0..400)) {
            let (mut map, mut tree, mut last) = (SequenceMap::default(), BTreeMap::new(), 0);
            for (kind, number) in steps {
                if kind == 0 {
                    // Push several, because gaps are compacted only when they are numerous.
                    for _ in 0..number % 50 {
                        last += 1 + number % 2;
                        map.push(last, number);
                        tree.insert(last, number);
                    }
                } else {
                    prop_assert_eq!(map.remove(number), tree.remove(&number));
                }
                prop_assert_eq!(map.get(number), tree.get(&number));
                prop_assert_eq!(map.get_mut(number), tree.get_mut(&number));
                let from = tree.range(number..).next().map(|(key, value)| (*key, value));
                prop_assert_eq!(map.first_from(number), from);
                prop_assert_eq!(map.first_key(), tree.keys().next().copied());
                prop_assert_eq!(map.last_key(), tree.keys().last().copied());
                prop_assert_eq!((map.len(), map.is_empty()), (tree.len(), tree.is_empty()));
                prop_assert!(map.others.len() <= 2 * tree.len() + GAPS_MIN);
                let capacity_max = IDLE_CAPACITY.max(SHRINK_FACTOR * map.others.len());
                prop_assert!(kind == 0 || map.others.capacity() <= capacity_max);
            }
            prop_assert!(map.iter().eq(tree.iter().map(|(key, value)| (*key, value))));
            let mut without_gaps = SequenceMap::default();
            tree.into_iter().for_each(|(key, value)| without_gaps.push(key, value));
            prop_assert_eq!(map, without_gaps);
        }
    }

    /// Removes from the middle outward, the worst case for shifting values.
    #[test]
    fn removing_all_entries_is_not_quadratic() {
        let count = 200_000_u64;
        let mut map = SequenceMap::default();
        (0..count).for_each(|key| map.push(key, [key; 4]));
        let since = Instant::now();
        for step in 0..count / 2 {
            assert!(map.remove(count / 2 + step).is_some());
            assert!(map.remove(count / 2 - 1 - step).is_some());
        }
        assert!(map.is_empty());
        assert!(since.elapsed() < Duration::from_secs(10), "{:?}", since.elapsed());
    }
}
