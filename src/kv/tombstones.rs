//! When keys that do not exist were last written or deleted.
//!
//! WATCH saw that a key did not exist. Before EXEC another client may create the key *and* delete
//! it again. Then the transaction must not be executed, but no trace of the key is left. So a key
//! that is removed leaves a tombstone: the log index of the last entry that wrote or deleted it.
//!
//! Tombstones are kept for a bounded span of the log and up to a bounded number. Forgetting a
//! tombstone raises the *horizon*: no entry after the horizon has touched an absent key without a
//! tombstone, but an earlier one may have. A WATCH that looked before the horizon may have missed a
//! change, so its EXEC must not take place.
//!
//! A key that exists needs no tombstone: its version tells the same.

use imbl::{OrdMap, OrdSet};

use super::digest::{Digest, Kind, Sum};
use super::key::{Key, Name};
use super::snapshot::{Checked, Octets, Record, ensure};
use crate::lab::{Rule, removed};
use crate::limits::{TOMBSTONE_SPAN_ENTRIES, TOMBSTONES_MAX, TOMBSTONES_PRUNED_PER_ENTRY_MAX};

/// The tombstones, and how far back they reach.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Tombstones {
    /// The last index at which each key was written or deleted.
    by_key: OrdMap<Key, u64>,
    /// The same, the oldest first.
    by_index: OrdSet<(u64, Name)>,
    /// The highest index of a tombstone that has been forgotten. Only rises.
    horizon: u64,
    /// The sum of the hashes of all tombstones.
    sum: Sum,
}

/// The hash of one tombstone.
fn hash(key: &[u8], index: u64) -> u64 {
    Digest::of(Kind::Tombstone).bytes(key).number(index).value()
}

impl Tombstones {
    /// Records a removed key, which was last written or deleted at `index`.
    pub(super) fn record(&mut self, key: Key, index: u64) {
        self.forget(&Key::new(key.name()));
        if index <= self.horizon || removed(Rule::DeletionLeavesATombstone) {
            return; // the horizon says as much
        }
        self.sum.add(hash(key.name(), index));
        self.by_index.insert((index, Name::clone(key.name())));
        self.by_key.insert(key, index);
        while self.by_key.len() > TOMBSTONES_MAX {
            self.forget_oldest();
        }
    }

    /// Forgets the tombstone of a key that exists again.
    pub(super) fn forget(&mut self, key: &Key<&[u8]>) {
        if let Some((key, index)) = self.by_key.remove_with_key(key) {
            self.sum.subtract(hash(key.name(), index));
            self.by_index.remove(&(index, Name::clone(key.name())));
        }
    }

    /// Forgets some tombstones older than the span, now that the log is at `index`: a few per
    /// entry, so that no entry takes long.
    pub(super) fn forget_old(&mut self, index: u64) {
        for _ in 0..TOMBSTONES_PRUNED_PER_ENTRY_MAX {
            match self.by_index.get_min() {
                Some((oldest, _)) if oldest + TOMBSTONE_SPAN_ENTRIES < index => {
                    self.forget_oldest();
                }
                _ => return,
            }
        }
    }

    /// The index of the last entry that wrote or deleted this key, which does not exist. A key
    /// without a tombstone may have been touched at the horizon, but not later.
    pub(super) fn last_touched(&self, key: &Key<&[u8]>) -> u64 {
        self.by_key.get(key).copied().unwrap_or(self.horizon)
    }

    pub(super) fn hash(&self) -> u64 {
        let digest = Digest::of(Kind::Table).number(self.horizon).number(self.sum.value());
        digest.number(self.by_key.len() as u64).value()
    }

    /// The highest index of a tombstone that has been forgotten.
    pub(super) fn horizon(&self) -> u64 {
        self.horizon
    }

    /// All tombstones, for a snapshot.
    pub(super) fn records(&self) -> impl Iterator<Item = Record<'_>> {
        let tombstones = self.by_key.iter();
        tombstones.map(|(key, index)| Record::Tombstone { key: Octets(key.name()), index: *index })
    }

    /// The keys that have a tombstone, in order.
    pub(super) fn keys(&self) -> impl Iterator<Item = &[u8]> {
        self.by_key.keys().map(|key| &key.name()[..])
    }

    /// No tombstones yet, but a horizon: [`load`](Self::load) adds the tombstones.
    pub(super) fn with_horizon(horizon: u64) -> Tombstones {
        Tombstones { horizon, ..Tombstones::default() }
    }

    /// Takes the next tombstone of a snapshot.
    pub(super) fn load(&mut self, key: &[u8], index: u64) -> Checked {
        let last = self.by_key.get_max();
        ensure(last.is_none_or(|(last, _)| last.name()[..] < *key), "tombstones are not in order")?;
        // Some lie at the horizon if only a part of one entry's tombstones was forgotten.
        ensure(index >= self.horizon, "a tombstone is older than the horizon")?;
        ensure(self.by_key.len() < TOMBSTONES_MAX, "there are more tombstones than are kept")?;
        let name = Name::from(key);
        self.sum.add(hash(key, index));
        self.by_index.insert((index, Name::clone(&name)));
        self.by_key.insert(Key::new(name), index);
        Ok(())
    }

    /// Computes the sum afresh.
    pub(super) fn sum_up(&mut self) {
        self.sum = self.by_key.iter().map(|(key, index)| hash(key.name(), *index)).collect();
    }

    fn forget_oldest(&mut self) {
        if let Some((index, name)) = self.by_index.remove_min() {
            self.sum.subtract(hash(&name, index));
            self.by_key.remove(&Key::new(&name[..]));
            self.horizon = self.horizon.max(index);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(number: usize) -> Key {
        Key::new(Name::from(number.to_string().as_bytes()))
    }

    fn last_touched(tombstones: &Tombstones, key: &Key) -> u64 {
        tombstones.last_touched(&Key::new(key.name()))
    }

    /// Asserts that the kept sum equals the one computed afresh.
    fn check_sum(tombstones: &Tombstones) {
        let mut summed_up = tombstones.clone();
        summed_up.sum_up();
        assert_eq!(tombstones.sum, summed_up.sum);
    }

    /// A key whose tombstone was forgotten must count as touched: better one EXEC too few.
    #[test]
    fn what_is_forgotten_raises_the_horizon() {
        let mut tombstones = Tombstones::default();
        for number in 1..=TOMBSTONES_MAX {
            tombstones.record(key(number), number as u64);
        }
        assert_eq!(last_touched(&tombstones, &key(0)), 0);
        assert_eq!(last_touched(&tombstones, &key(1)), 1);
        tombstones.record(key(0), TOMBSTONES_MAX as u64 + 1);
        assert_eq!(tombstones.by_key.len(), TOMBSTONES_MAX);
        assert_eq!(last_touched(&tombstones, &key(1)), 1, "from the horizon now");
        assert_eq!(tombstones.last_touched(&Key::new(b"never seen")), 1);
        assert_eq!(last_touched(&tombstones, &key(2)), 2);

        tombstones.forget(&Key::new(key(2).name()));
        assert_eq!(last_touched(&tombstones, &key(2)), 1, "it exists, so nobody asks");
        check_sum(&tombstones);
    }

    /// Old tombstones go a few per entry, and not before their time.
    #[test]
    fn tombstones_outlive_a_span_of_the_log() {
        let mut tombstones = Tombstones::default();
        let many = TOMBSTONES_PRUNED_PER_ENTRY_MAX + 1;
        for number in 0..many {
            tombstones.record(key(number), 7);
        }
        tombstones.forget_old(7 + TOMBSTONE_SPAN_ENTRIES);
        assert_eq!(tombstones.by_key.len(), many);
        tombstones.forget_old(8 + TOMBSTONE_SPAN_ENTRIES);
        assert_eq!((tombstones.by_key.len(), tombstones.horizon), (1, 7));
        check_sum(&tombstones);
        tombstones.forget_old(9 + TOMBSTONE_SPAN_ENTRIES);
        assert_eq!((tombstones.by_key.len(), tombstones.by_index.len()), (0, 0));
        tombstones.record(key(1), 7);
        assert!(tombstones.by_key.is_empty(), "the horizon says as much");
    }
}
