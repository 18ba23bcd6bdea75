//! Which connection a port closes when too many are waiting for their clients.
//!
//! The victim is the oldest connection of the largest group. A group has the connections of only
//! one host, so a host that connects quickly displaces its own connections and not those of others.

use std::cmp::Reverse;
use std::collections::{BTreeSet, HashMap};
use std::hash::Hash;

/// The connections that may be evicted, by group. A lower id is older.
pub struct EvictionOrder<G, I>(HashMap<G, BTreeSet<I>>);

impl<G: Eq + Hash, I: Copy + Ord> EvictionOrder<G, I> {
    pub fn new(connections: impl IntoIterator<Item = (G, I)>) -> Self {
        let mut order = EvictionOrder(HashMap::new());
        connections.into_iter().for_each(|(group, id)| order.insert(group, id));
        order
    }

    pub fn insert(&mut self, group: G, id: I) {
        self.0.entry(group).or_default().insert(id);
    }

    pub fn remove(&mut self, group: G, id: I) {
        let Some(ids) = self.0.get_mut(&group) else { return };
        ids.remove(&id);
        if ids.is_empty() {
            self.0.remove(&group);
        }
    }

    pub fn victim(&self) -> Option<I> {
        let largest = self.0.values().min_by_key(|it| (Reverse(it.len()), it.first()))?;
        largest.first().copied()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_victim_is_the_oldest_of_the_largest_group() {
        let groups = ['a', 'b', 'c', 'c', 'c'];
        let mut order = EvictionOrder::new(groups.into_iter().zip(0_usize..));
        let mut evicted = Vec::new();
        while let Some(id) = order.victim() {
            order.remove(groups[id], id);
            evicted.push(id);
        }
        assert_eq!(evicted, [2, 3, 0, 1, 4]);
        assert!(order.0.is_empty());
    }
}
