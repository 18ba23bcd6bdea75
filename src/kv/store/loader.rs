//! Bulk-loads a store from a snapshot's keys, which arrive in order.
//!
//! Startup waits for this, so it is optimized. Values are inserted as they arrive. Deadlines and
//! SCAN positions are collected, sorted and inserted at the end. Inserting into a B-tree in
//! ascending order is fast, because the same few nodes stay cached, but it leaves every node half
//! empty: after a split the left half gets no more items. [`NodeFiller`] avoids that.
//!
//! Each value gets its own allocation. Sharing the buffer of the snapshot item would load faster,
//! but one surviving value would keep the whole 32 KiB alive after its neighbours were overwritten,
//! and memory use would creep up to many times the size of the data.

use std::collections::VecDeque;

use imbl::OrdSet;

use super::clock::{Clock, is_time_of_day, without_mark};
use super::key::{Key, KeyBytes};
use super::value::collection_digest;
use super::{Store, Table, Tombstones, Versioned, scan_position};
use crate::kv::bytes::Bytes;
use crate::kv::collections::Collection;
use crate::kv::digest::Sum;
use crate::kv::validate::{Validation, ensure};

/// A store under construction.
#[derive(Debug, Default)]
pub(in crate::kv) struct Loader {
    applied_index: u64,
    clock: Clock,
    /// The pairs so far, except those that `filler` is holding back.
    values: Table,
    filler: NodeFiller<(Key, Versioned)>,
    /// Sum of the hashes of the pairs so far.
    sum: Sum,
    /// Total size of the keys and values so far.
    bytes: u64,
    /// Each key with its SCAN position, in key order.
    positions: Vec<(u64, KeyBytes)>,
    deadlines: Vec<(u64, KeyBytes)>,
    tombstones: Tombstones,
}

impl Loader {
    /// Starts an empty store with the values from a snapshot's header.
    pub(in crate::kv) fn new(applied_index: u64, clock_ms: u64, horizon: u64) -> Loader {
        let tombstones = Tombstones::with_horizon(horizon);
        let clock = Clock { log_ms: clock_ms, ..Clock::default() };
        Loader { applied_index, clock, tombstones, ..Loader::default() }
    }

    /// Sets the offset of the time of day. Must precede the pairs.
    pub(in crate::kv) fn time_offset(&mut self, offset_ms: Option<i64>, since: Option<u64>) {
        (self.clock.offset_ms, self.clock.offset_since) = (offset_ms, since);
    }

    /// Validates and adds the next pair.
    pub(in crate::kv) fn pair(
        &mut self,
        key: &[u8],
        value: &[u8],
        version: u64,
        deadline_ms: Option<u64>,
    ) -> Validation {
        self.add(key, Versioned::new(key, Bytes::from(value), version, deadline_ms))
    }

    /// Validates and adds the next key, which holds a collection.
    pub(in crate::kv) fn collection(
        &mut self,
        key: &[u8],
        collection: Collection,
        version: u64,
        deadline_ms: Option<u64>,
    ) -> Validation {
        ensure(collection.len() > 0, "a collection is empty")?;
        let digest = collection_digest(key, collection.state_hash());
        let (value, collection) = (Bytes::default(), Some(collection));
        self.add(key, Versioned { value, version, deadline_ms, digest, collection })
    }

    fn add(&mut self, key: &[u8], found: Versioned) -> Validation {
        let Versioned { version, deadline_ms, .. } = found;
        let last = self.positions.last();
        ensure(last.is_none_or(|(_, last)| last[..] < *key), "keys are not in order")?;
        ensure(self.is_applied(version), "a key's version is out of range")?;
        // 0 was never in the future.
        let has_clock = |at_ms| !is_time_of_day(at_ms) || self.clock.offset_ms.is_some();
        let is_time = |at_ms| without_mark(at_ms) > 0 && has_clock(at_ms);
        ensure(deadline_ms.is_none_or(is_time), "a deadline is out of range")?;

        self.sum.add(found.hash());
        self.bytes += (key.len() + found.bytes()) as u64;
        let name = KeyBytes::from(key);
        self.positions.push((scan_position(key), KeyBytes::clone(&name)));
        if let Some(deadline_ms) = deadline_ms {
            self.deadlines.push((deadline_ms, KeyBytes::clone(&name)));
        }
        self.filler.push((Key::new(name), found), |(key, found)| {
            self.values.insert(key, found);
        });
        Ok(())
    }

    /// Validates and adds the next tombstone.
    pub(in crate::kv) fn tombstone(&mut self, key: &[u8], index: u64) -> Validation {
        ensure(self.is_applied(index), "a tombstone's index is out of range")?;
        self.tombstones.load(key, index)
    }

    /// Builds the secondary indexes and returns the store.
    pub(in crate::kv) fn finish(mut self) -> Result<Store, &'static str> {
        self.filler.finish(|(key, found)| {
            self.values.insert(key, found);
        });
        let is_gone =
            self.tombstones.iter().all(|(key, _)| self.values.get(&Key::new(key)).is_none());
        ensure(is_gone, "a key that exists has a tombstone")?;

        self.deadlines.sort_unstable();
        let expired = self.deadlines.iter().filter(|(at, _)| self.clock.has_reached(*at)).count();
        Ok(Store {
            values: self.values,
            deadlines: build_set(self.deadlines),
            positions: {
                self.positions.sort_unstable();
                build_set(self.positions)
            },
            expired,
            expirations: Default::default(),
            bytes: self.bytes,
            sum: self.sum,
            tombstones: self.tombstones,
            clock: self.clock,
        })
    }

    fn is_applied(&self, index: u64) -> bool {
        (1..=self.applied_index).contains(&index)
    }
}

/// Builds a set from items in ascending order.
fn build_set(sorted: Vec<(u64, KeyBytes)>) -> OrdSet<(u64, KeyBytes)> {
    let (mut set, mut filler) = (OrdSet::new(), NodeFiller::default());
    let mut insert = |item| {
        set.insert(item);
    };
    sorted.into_iter().for_each(|item| filler.push(item, &mut insert));
    filler.finish(&mut insert);
    set
}

/// Number of items held back. A node has 16 slots, so nodes this far behind no longer split.
const NODE_SLOTS: usize = 16;

/// Reorders ascending items slightly so that a B-tree ends up with full nodes. Every second item is
/// held back until its neighbours are in the half-empty left part of a split node, where it then
/// fills a free slot. A different node size would affect only memory use, not correctness.
#[derive(Debug)]
struct NodeFiller<T> {
    /// The items held back, in order.
    held_back: VecDeque<T>,
    hold_next: bool,
}

impl<T> Default for NodeFiller<T> {
    fn default() -> NodeFiller<T> {
        NodeFiller { held_back: VecDeque::with_capacity(NODE_SLOTS + 1), hold_next: false }
    }
}

impl<T> NodeFiller<T> {
    fn push(&mut self, item: T, mut insert: impl FnMut(T)) {
        if self.hold_next {
            self.held_back.push_back(item);
        } else {
            insert(item);
            if self.held_back.len() >= NODE_SLOTS {
                self.held_back.pop_front().into_iter().for_each(insert);
            }
        }
        self.hold_next = !self.hold_next;
    }

    fn finish(self, insert: impl FnMut(T)) {
        self.held_back.into_iter().for_each(insert);
    }
}
