//! A consumer group: how far it has read, its consumers, and its pending entries.
//!
//! An entry is *pending* from its delivery until it is acknowledged, and belongs to exactly one
//! consumer. It stays pending if it is deleted from the stream.

use std::ops::RangeInclusive;

use imbl::OrdMap;
use serde::{Deserialize, Serialize};
use triomphe::Arc;

use super::{PartKind, StreamId, Totals, digest};
use crate::kv::bytes::Bytes;

/// The memory of a group, a consumer and a pending entry, besides names. Nodes are half full.
/// The numbers are part of the log format.
const GROUP_MEMORY_BYTES: usize = 1800;
const CONSUMER_MEMORY_BYTES: usize = 450;
pub(in crate::kv) const PENDING_MEMORY_BYTES: usize = 135;

/// About the size of the numbers in a record of a snapshot.
const RECORD_BYTES: usize = 20;

#[derive(Clone, Debug, Default)]
pub(in crate::kv) struct Group {
    pub(in crate::kv) cursor: Cursor,
    consumers: OrdMap<Bytes, Consumer>,
    pending: OrdMap<StreamId, Pending>,
    /// Over the consumers and the pending entries.
    totals: Totals,
}

/// How far a group has read.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(in crate::kv) struct Cursor {
    /// The entries after this id are new to the group.
    pub(in crate::kv) last_id: StreamId,
    /// How many entries have been added up to that id, if known.
    pub(in crate::kv) entries_read: Option<u64>,
}

#[derive(Clone, Debug)]
pub(in crate::kv) struct Consumer {
    /// Shared with its pending entries.
    pub(in crate::kv) name: Arc<Bytes>,
    /// The time of day at which it last tried to read or claim.
    pub(in crate::kv) seen_ms: u64,
    /// The time of day at which it last got a new pending entry or claimed one, if it ever has.
    pub(in crate::kv) active_ms: Option<u64>,
    pending: OrdMap<StreamId, ()>,
}

#[derive(Clone, Debug)]
pub(in crate::kv) struct Pending {
    pub(in crate::kv) consumer: Arc<Bytes>,
    pub(in crate::kv) delivery: Delivery,
}

/// When and how often a pending entry was delivered.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Delivery {
    /// The time of day of the last delivery.
    pub at_ms: u64,
    /// The number of deliveries.
    pub count: u64,
}

impl Consumer {
    pub(in crate::kv) fn pending_len(&self) -> usize {
        self.pending.len()
    }

    /// Whether its two times differ. Below cluster version 7 they never do, so only then is
    /// `active_ms` hashed and written to a snapshot.
    pub(super) fn has_own_active_time(&self) -> bool {
        self.active_ms != Some(self.seen_ms)
    }

    fn totals(&self) -> Totals {
        let hash = digest(PartKind::Consumer, StreamId::MIN).bytes(&self.name).number(self.seen_ms);
        let hash = match self.has_own_active_time() {
            true => hash.number(self.active_ms.unwrap_or(u64::MAX)),
            false => hash,
        };
        let name_bytes = self.name.len();
        Totals::of(hash.value(), RECORD_BYTES + name_bytes, CONSUMER_MEMORY_BYTES + name_bytes)
    }
}

impl Pending {
    fn totals(&self, id: StreamId) -> Totals {
        let Delivery { at_ms, count } = self.delivery;
        let hash = digest(PartKind::Pending, id).bytes(&self.consumer).number(at_ms).number(count);
        Totals::of(hash.value(), RECORD_BYTES, PENDING_MEMORY_BYTES)
    }
}

impl Group {
    pub(in crate::kv) fn new(cursor: Cursor) -> Group {
        Group { cursor, ..Group::default() }
    }

    pub(in crate::kv) fn consumer(&self, name: &[u8]) -> Option<&Consumer> {
        self.consumers.get(name)
    }

    /// In the order of their names.
    pub(in crate::kv) fn consumers(&self) -> impl Iterator<Item = &Consumer> {
        self.consumers.values()
    }

    pub(in crate::kv) fn consumers_len(&self) -> usize {
        self.consumers.len()
    }

    pub(in crate::kv) fn pending(&self, id: StreamId) -> Option<&Pending> {
        self.pending.get(&id)
    }

    pub(in crate::kv) fn pending_len(&self) -> usize {
        self.pending.len()
    }

    /// The lowest and the highest id that is pending.
    pub(in crate::kv) fn pending_bounds(&self) -> Option<(StreamId, StreamId)> {
        Some((self.pending.get_min()?.0, self.pending.get_max()?.0))
    }

    /// The pending entries in a range, of all consumers or of one.
    pub(in crate::kv) fn pending_in<'a>(
        &'a self,
        ids: RangeInclusive<StreamId>,
        consumer: Option<&'a Consumer>,
    ) -> Box<dyn Iterator<Item = (StreamId, &'a Pending)> + 'a> {
        match consumer {
            _ if ids.is_empty() => Box::new(std::iter::empty()),
            None => Box::new(self.pending.range(ids).map(|(id, pending)| (*id, pending))),
            Some(it) => Box::new(
                it.pending.range(ids).filter_map(|(id, ())| Some((*id, self.pending(*id)?))),
            ),
        }
    }

    /// Sets the times of a consumer, and creates it if it is new.
    pub(in crate::kv) fn set_consumer(
        &mut self,
        name: &[u8],
        seen_ms: u64,
        active_ms: Option<u64>,
    ) {
        if let Some(consumer) = self.consumers.get_mut(name) {
            self.totals.subtract(consumer.totals());
            consumer.seen_ms = seen_ms;
            consumer.active_ms = active_ms;
            self.totals.add(consumer.totals());
        } else {
            let name = Bytes::from(name);
            let new = Consumer {
                name: Arc::new(name.clone()),
                seen_ms,
                active_ms,
                pending: OrdMap::new(),
            };
            self.totals.add(new.totals());
            self.consumers.insert(name, new);
        }
    }

    /// Removes a consumer with its pending entries.
    pub(in crate::kv) fn remove_consumer(&mut self, name: &[u8]) {
        let Some(consumer) = self.consumers.remove(name) else { return };
        self.totals.subtract(consumer.totals());
        for id in consumer.pending.keys() {
            self.acknowledge(*id);
        }
    }

    /// Makes an entry pending for a consumer, if that exists, and for no other.
    pub(in crate::kv) fn assign(&mut self, id: StreamId, consumer: &[u8], delivery: Delivery) {
        self.acknowledge(id);
        let Some(consumer) = self.consumers.get_mut(consumer) else { return };
        consumer.pending.insert(id, ());
        let pending = Pending { consumer: consumer.name.clone(), delivery };
        self.totals.add(pending.totals(id));
        self.pending.insert(id, pending);
    }

    /// Returns whether the entry was pending.
    pub(in crate::kv) fn acknowledge(&mut self, id: StreamId) -> bool {
        let Some(pending) = self.pending.remove(&id) else { return false };
        self.totals.subtract(pending.totals(id));
        if let Some(consumer) = self.consumers.get_mut(&pending.consumer[..]) {
            consumer.pending.remove(&id);
        }
        true
    }

    /// What it adds to the totals of its stream.
    pub(super) fn totals(&self, name: &[u8]) -> Totals {
        self.totals_with(name, self.totals)
    }

    /// Like `totals`, but recomputed. It follows each consumer to its pending entries, as a
    /// snapshot does, so it differs if the two maps disagree.
    pub(super) fn recomputed_totals(&self, name: &[u8]) -> Totals {
        let mut totals = Totals::default();
        for consumer in self.consumers() {
            totals.add(consumer.totals());
            for (id, pending) in self.pending_in(StreamId::ALL, Some(consumer)) {
                totals.add(Pending { consumer: consumer.name.clone(), ..*pending }.totals(id));
            }
        }
        self.totals_with(name, totals)
    }

    fn totals_with(&self, name: &[u8], contents: Totals) -> Totals {
        let Cursor { last_id, entries_read } = self.cursor;
        let hash = digest(PartKind::Group, last_id).number(entries_read.unwrap_or(u64::MAX));
        let hash = hash.bytes(name).number(contents.hashes.value()).value();
        let memory_bytes = GROUP_MEMORY_BYTES + name.len() + contents.memory_bytes;
        Totals::of(hash, RECORD_BYTES + name.len() + contents.bytes, memory_bytes)
    }
}
