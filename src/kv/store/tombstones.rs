//! Tombstones: when each absent key was last written or deleted.
//!
//! Suppose that WATCH saw a key absent, and another client creates *and* deletes it before EXEC.
//! The transaction must abort, but the key has left no trace. So removing a key leaves a tombstone
//! with the index of the last entry that wrote or deleted it. An existing key needs none, because
//! its version serves the same purpose.
//!
//! Tombstones are limited in age, number and size. Pruning one raises the *horizon*: an absent key
//! without a tombstone may have been modified at or before the horizon, but not after it. A WATCH
//! older than the horizon may have missed a change, so its transaction aborts.
//!
//! From cluster version 8 on, the members also limit the memory of all tombstones. The databases
//! in use have equal shares of it, so a deletion never has to look at another database.

use imbl::{OrdMap, OrdSet};

use super::key::{Key, KeyBytes};
use crate::config::limits::{
    TOMBSTONE_SPAN_ENTRIES, TOMBSTONES_MAX, TOMBSTONES_PRUNED_PER_ENTRY_MAX,
};
use crate::kv::cluster::{ClusterVersion, since};
use crate::kv::digest::{Digest, Kind, Sum};
use crate::kv::validate::{Validation, ensure};

/// Maximum total size of the keys of the tombstones in one database.
/// Part of the log format.
const TOMBSTONE_BYTES_MAX: usize = 8 * 1024 * 1024;

/// The memory of a tombstone beside its key: an item in each of two trees, whose nodes may be half
/// empty. Part of the log format.
const OVERHEAD_BYTES: usize = 200;

/// The tombstones and their horizon.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(in crate::kv) struct Tombstones {
    /// The last index at which each key was written or deleted.
    by_key: OrdMap<Key, u64>,
    /// The same tombstones, oldest first.
    pub(super) by_index: OrdSet<(u64, KeyBytes)>,
    /// The highest index of any pruned tombstone. Never decreases.
    horizon: u64,
    /// Sum of the hashes of all tombstones.
    sum: Sum,
    /// Total size of the keys.
    bytes: usize,
    /// Present only while a script runs that may have to be undone.
    undo: Option<Undo>,
}

/// What it takes to undo changes. A clone would do, but each later change would then copy a path
/// in both trees.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Undo {
    horizon: u64,
    /// Each key whose tombstone has changed, with the index that the tombstone had. Oldest first.
    changes: Vec<(KeyBytes, Option<u64>)>,
}

fn hash(key: &[u8], index: u64) -> u64 {
    Digest::of(Kind::Tombstone).bytes(key).number(index).value()
}

impl Tombstones {
    /// Records a removed key, which was last written or deleted at `index`.
    pub(super) fn record(&mut self, key: Key, index: u64, version: ClusterVersion) {
        if index <= self.horizon {
            return self.remove(&Key::new(key.name())); // the horizon already covers it
        }
        self.insert(key, index);
        let bytes_max =
            if version >= since::TOMBSTONE_BYTES_LIMIT { TOMBSTONE_BYTES_MAX } else { usize::MAX };
        while self.by_key.len() > TOMBSTONES_MAX || self.bytes > bytes_max {
            self.prune_oldest();
        }
    }

    /// Removes a key's tombstone, because the key exists again.
    pub(super) fn remove(&mut self, key: &Key<&[u8]>) {
        // Most keys have none, and a removal would unshare the nodes on its path even then.
        if self.by_key.contains_key(key)
            && let Some((key, index)) = self.by_key.remove_with_key(key)
        {
            self.note_change(key.name(), Some(index));
            self.subtract(key.name(), index);
        }
    }

    /// Starts to record what [`undo`](Self::undo) needs.
    pub(super) fn begin_undo(&mut self) {
        self.undo = Some(Undo { horizon: self.horizon, changes: Vec::new() });
    }

    /// Makes the changes since `begin_undo` final.
    pub(super) fn end_undo(&mut self) {
        self.undo = None;
    }

    /// Takes back the changes since `begin_undo`.
    pub(super) fn undo(&mut self) {
        let Undo { horizon, changes } = self.undo.take().expect("the changes were recorded");
        for (name, earlier) in changes.into_iter().rev() {
            match earlier {
                Some(index) => self.insert(Key::new(name), index),
                None => self.remove(&Key::new(&name[..])),
            }
        }
        self.horizon = horizon;
    }

    fn note_change(&mut self, name: &KeyBytes, earlier: Option<u64>) {
        if let Some(undo) = &mut self.undo {
            undo.changes.push((name.clone(), earlier));
        }
    }

    /// Prunes tombstones that are too old at log index `index`, a limited number per entry so that
    /// no entry is slow.
    pub(super) fn prune(&mut self, index: u64) {
        for _ in 0..TOMBSTONES_PRUNED_PER_ENTRY_MAX {
            match self.by_index.get_min() {
                Some((oldest, _)) if oldest + TOMBSTONE_SPAN_ENTRIES < index => {
                    self.prune_oldest();
                }
                _ => return,
            }
        }
    }

    /// Prunes the oldest tombstones until the others fit in `bytes_max` of memory.
    pub(super) fn trim(&mut self, bytes_max: u64) {
        while self.memory_bytes() > bytes_max {
            self.prune_oldest();
        }
    }

    /// An estimate that is the same on all servers.
    pub(in crate::kv) fn memory_bytes(&self) -> u64 {
        (self.bytes + self.by_key.len() * OVERHEAD_BYTES) as u64
    }

    /// An upper bound on the index of the last entry that wrote or deleted this absent key.
    pub(super) fn last_modified(&self, key: &Key<&[u8]>) -> u64 {
        self.by_key.get(key).copied().unwrap_or(self.horizon)
    }

    pub(super) fn hash(&self) -> u64 {
        let digest = Digest::of(Kind::Table).number(self.horizon).number(self.sum.value());
        digest.number(self.by_key.len() as u64).value()
    }

    /// The highest index of any pruned tombstone.
    pub(in crate::kv) fn horizon(&self) -> u64 {
        self.horizon
    }

    /// Every key with the index of its tombstone, in key order.
    pub(in crate::kv) fn iter(&self) -> impl Iterator<Item = (&[u8], u64)> {
        self.by_key.iter().map(|(key, index)| (&key.name()[..], *index))
    }

    /// An empty table, after a flush or for [`load`](Self::load) to fill.
    pub(super) fn with_horizon(horizon: u64) -> Tombstones {
        Tombstones { horizon, ..Tombstones::default() }
    }

    /// Validates and adds the next tombstone of a snapshot.
    pub(super) fn load(&mut self, key: &[u8], index: u64) -> Validation {
        let last = self.by_key.get_max();
        ensure(last.is_none_or(|(last, _)| last.name()[..] < *key), "tombstones are not in order")?;
        // A tombstone is at the horizon if only some of one entry's tombstones were pruned.
        ensure(index >= self.horizon, "a tombstone is older than the horizon")?;
        ensure(self.by_key.len() < TOMBSTONES_MAX, "too many tombstones")?;
        self.insert(Key::new(KeyBytes::from(key)), index);
        Ok(())
    }

    /// Replaces any earlier tombstone of the key.
    fn insert(&mut self, key: Key, index: u64) {
        let name = KeyBytes::clone(key.name());
        let earlier = self.by_key.insert(key, index);
        self.note_change(&name, earlier);
        if let Some(earlier) = earlier {
            self.subtract(&name, earlier);
        }
        self.sum.add(hash(&name, index));
        self.bytes += name.len();
        self.by_index.insert((index, name));
    }

    /// Completes the removal of a tombstone from `by_key`.
    fn subtract(&mut self, name: &KeyBytes, index: u64) {
        self.sum.subtract(hash(name, index));
        self.bytes -= name.len();
        self.by_index.remove(&(index, name.clone()));
    }

    /// Recomputes the hash sum from the tombstones.
    pub(super) fn recompute_sums(&mut self) {
        self.sum = self.by_key.iter().map(|(key, index)| hash(key.name(), *index)).collect();
    }

    fn prune_oldest(&mut self) {
        if let Some((index, name)) = self.by_index.remove_min() {
            self.note_change(&name, Some(index));
            self.sum.subtract(hash(&name, index));
            self.bytes -= name.len();
            self.by_key.remove(&Key::new(&name[..]));
            self.horizon = self.horizon.max(index);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(number: usize) -> Key {
        Key::new(KeyBytes::from(number.to_string().as_bytes()))
    }

    fn last_modified(tombstones: &Tombstones, key: &Key) -> u64 {
        tombstones.last_modified(&Key::new(key.name()))
    }

    /// Asserts that the incremental sum equals the recomputed one.
    fn check_sum(tombstones: &Tombstones) {
        let mut recomputed = tombstones.clone();
        recomputed.recompute_sums();
        assert_eq!(tombstones.sum, recomputed.sum);
    }

    /// A key whose tombstone was pruned must count as modified: a spurious abort is safe.
    #[test]
    fn pruning_raises_the_horizon() {
        let mut tombstones = Tombstones::default();
        for number in 1..=TOMBSTONES_MAX {
            tombstones.record(key(number), number as u64, ClusterVersion::V6);
        }
        assert_eq!(last_modified(&tombstones, &key(0)), 0);
        assert_eq!(last_modified(&tombstones, &key(1)), 1);
        tombstones.record(key(0), TOMBSTONES_MAX as u64 + 1, ClusterVersion::V6);
        assert_eq!(tombstones.by_key.len(), TOMBSTONES_MAX);
        assert_eq!(last_modified(&tombstones, &key(1)), 1, "now taken from the horizon");
        assert_eq!(tombstones.last_modified(&Key::new(b"never seen")), 1);
        assert_eq!(last_modified(&tombstones, &key(2)), 2);

        tombstones.remove(&Key::new(key(2).name()));
        assert_eq!(last_modified(&tombstones, &key(2)), 1, "unused while the key exists");
        check_sum(&tombstones);
    }

    #[test]
    fn undoing_restores_what_was_replaced_removed_and_pruned() {
        let mut tombstones = Tombstones::default();
        for number in 1..=5 {
            tombstones.record(key(number), number as u64, ClusterVersion::V6);
        }
        let before = tombstones.clone();
        tombstones.begin_undo();
        for number in [3, 9, 9] {
            tombstones.record(key(number), 9, ClusterVersion::V6);
        }
        tombstones.remove(&Key::new(key(4).name()));
        tombstones.trim(before.memory_bytes() / 2);
        assert!(tombstones.horizon() > 0);
        tombstones.undo();
        assert_eq!(tombstones, before);
    }

    #[test]
    fn old_tombstones_are_pruned_incrementally_and_never_early() {
        let mut tombstones = Tombstones::default();
        let many = TOMBSTONES_PRUNED_PER_ENTRY_MAX + 1;
        for number in 0..many {
            tombstones.record(key(number), 7, ClusterVersion::V6);
        }
        tombstones.prune(7 + TOMBSTONE_SPAN_ENTRIES);
        assert_eq!(tombstones.by_key.len(), many);
        tombstones.prune(8 + TOMBSTONE_SPAN_ENTRIES);
        assert_eq!((tombstones.by_key.len(), tombstones.horizon), (1, 7));
        check_sum(&tombstones);
        tombstones.prune(9 + TOMBSTONE_SPAN_ENTRIES);
        assert_eq!((tombstones.by_key.len(), tombstones.by_index.len()), (0, 0));
        tombstones.record(key(1), 7, ClusterVersion::V6);
        assert!(tombstones.by_key.is_empty(), "the horizon covers it");
    }

    #[test]
    fn long_keys_are_pruned_by_size_from_version_6_on() {
        let long = |number: u8| Key::new(KeyBytes::from(vec![number; TOMBSTONE_BYTES_MAX / 2]));
        let mut tombstones = Tombstones::default();
        (1..=3).for_each(|at| tombstones.record(long(at), at.into(), ClusterVersion::V1));
        assert_eq!((tombstones.by_key.len(), tombstones.horizon), (3, 0));
        tombstones.remove(&Key::new(long(3).name()));
        tombstones.record(long(4), 4, ClusterVersion::V6);
        assert_eq!((tombstones.by_key.len(), tombstones.horizon), (2, 1));
        assert_eq!(tombstones.bytes, TOMBSTONE_BYTES_MAX);
    }
}
