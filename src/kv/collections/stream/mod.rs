//! A stream: entries in the order of their ids, and the consumer groups that read them.
//!
//! Entries are stored in [`block`]s of up to a hundred. An approximate trim removes only whole
//! blocks, so their boundaries are replicated state: they are hashed, and a snapshot keeps them.
//! Blocks, groups, consumers and pending entries are in persistent maps, so a clone takes constant
//! time and a change copies one path.
//!
//! Unlike the other collections, a stream exists while it is empty.

mod block;
mod group;
mod id;
mod parts;

use std::ops::RangeInclusive;

use imbl::OrdMap;
use serde::Serializer;
use triomphe::Arc;

pub use block::{StreamBlock, StreamEntry};
pub use group::Delivery;
pub(in crate::kv) use group::{Consumer, Cursor, Group, PENDING_MEMORY_BYTES};
pub use id::StreamId;
pub(in crate::kv) use parts::StreamBuilder;
pub use parts::{StreamCounters, StreamPart};

use crate::kv::bytes::Bytes;
use crate::kv::digest::{Digest, Kind, Sum};
use block::Block;

/// The memory of a stream with the first node of its blocks, and what a block adds to its bytes.
/// Both are part of the log format.
const STREAM_MEMORY_BYTES: usize = 1700;
const BLOCK_MEMORY_BYTES: usize = 220;

/// About the size of a block's header in a snapshot.
const BLOCK_HEADER_BYTES: usize = 12;

#[derive(Clone, Debug, Default)]
pub(in crate::kv) struct Stream(Arc<Contents>);

#[derive(Clone, Debug, Default)]
struct Contents {
    /// By their base, which is above every id in the blocks before.
    blocks: OrdMap<StreamId, Block>,
    len: usize,
    counters: StreamCounters,
    groups: OrdMap<Bytes, Arc<Group>>,
    /// Over the blocks and the groups.
    totals: Totals,
}

/// The entries that a trim keeps.
#[derive(Clone, Copy, Debug)]
pub(in crate::kv) enum Keep {
    Newest(usize),
    From(StreamId),
}

impl Stream {
    pub(in crate::kv) fn len(&self) -> usize {
        self.0.len
    }

    pub(in crate::kv) fn blocks_len(&self) -> usize {
        self.0.blocks.len()
    }

    pub(in crate::kv) fn counters(&self) -> StreamCounters {
        self.0.counters
    }

    /// The last id must not be below `top_id`, nor the number of added entries below `len`.
    pub(in crate::kv) fn set_counters(&mut self, counters: StreamCounters) {
        Arc::make_mut(&mut self.0).counters = counters;
    }

    /// The id of the oldest entry, or 0-0 if there is none.
    pub(in crate::kv) fn first_id(&self) -> StreamId {
        let first = self.0.blocks.get_min().and_then(|(_, it)| it.encoded().entries().next());
        first.map_or(StreamId::MIN, |entry| entry.id)
    }

    /// The id of the newest entry, or 0-0 if there is none.
    pub(in crate::kv) fn top_id(&self) -> StreamId {
        self.0.blocks.get_max().map_or(StreamId::MIN, |(_, block)| block.last_id)
    }

    pub(in crate::kv) fn get(&self, id: StreamId) -> Option<StreamEntry<'_>> {
        let mut entries = self.0.blocks.get_prev(&id)?.1.encoded().entries();
        entries.find(|entry| entry.id >= id).filter(|entry| entry.id == id)
    }

    /// The entries with these ids, oldest first.
    pub(in crate::kv) fn range(
        &self,
        ids: RangeInclusive<StreamId>,
    ) -> impl Iterator<Item = StreamEntry<'_>> {
        let (start, end) = ids.into_inner();
        let base = self.0.blocks.get_prev(&start).map_or(start, |(base, _)| *base);
        let blocks = self.0.blocks.range(base..=StreamId::MAX);
        let entries = blocks.flat_map(|(_, block)| block.encoded().entries());
        entries.skip_while(move |it| it.id < start).take_while(move |it| it.id <= end)
    }

    /// The entries with these ids, newest first.
    pub(in crate::kv) fn reverse_range(
        &self,
        ids: RangeInclusive<StreamId>,
    ) -> impl Iterator<Item = StreamEntry<'_>> {
        let (start, end) = ids.into_inner();
        let blocks = self.0.blocks.range(StreamId::MIN..=end).rev();
        let entries =
            blocks.flat_map(|(_, it)| Vec::from_iter(it.encoded().entries()).into_iter().rev());
        entries.skip_while(move |it| it.id > end).take_while(move |it| it.id >= start)
    }

    /// Adds an entry with at least one field. Its id must be above the last id.
    pub(in crate::kv) fn append(&mut self, id: StreamId, fields: &[[Bytes; 2]]) {
        let contents = Arc::make_mut(&mut self.0);
        let mut buffer = Vec::new();
        let entry = StreamEntry::new(id, fields, &mut buffer);
        let last = contents.blocks.get_max().and_then(|(_, it)| it.with(entry));
        let block = last.unwrap_or_else(|| Block::new(entry));
        contents.set_block(block.base, Some(block));
        contents.counters.last_id = id;
        contents.counters.entries_added = contents.counters.entries_added.saturating_add(1);
    }

    /// Returns whether the entry existed.
    pub(in crate::kv) fn remove(&mut self, id: StreamId) -> bool {
        let Some((&base, block)) = self.get(id).and(self.0.blocks.get_prev(&id)) else {
            return false;
        };
        let rest = block.retain(&mut |other| other != id);
        let contents = Arc::make_mut(&mut self.0);
        contents.set_block(base, rest);
        contents.counters.max_deleted_id = contents.counters.max_deleted_id.max(id);
        true
    }

    /// Removes the oldest blocks that hold nothing to keep, up to `removed_max` entries in all.
    pub(in crate::kv) fn trim_blocks(&mut self, keep: Keep, removed_max: usize) {
        let len_min = self.len().saturating_sub(removed_max);
        while let Some((base, block)) = self.0.blocks.get_min() {
            let base = *base;
            let len_after = self.len() - block.len();
            let is_needed = match keep {
                Keep::Newest(len) => len_after < len,
                Keep::From(id) => block.last_id >= id,
            };
            if is_needed || len_after < len_min {
                return;
            }
            Arc::make_mut(&mut self.0).set_block(base, None);
        }
    }

    /// Removes all entries but those to keep.
    pub(in crate::kv) fn trim(&mut self, keep: Keep) {
        self.trim_blocks(keep, usize::MAX);
        let mut remaining = self.len();
        let mut keeps = |id| match keep {
            Keep::Newest(len) => {
                remaining -= 1;
                remaining < len
            }
            Keep::From(first) => id >= first,
        };
        let is_exact = match keep {
            Keep::Newest(len) => self.len() <= len,
            Keep::From(first) => self.first_id() >= first,
        };
        if let Some((base, block)) = self.0.blocks.get_min().filter(|_| !is_exact) {
            let base = *base;
            let rest = block.retain(&mut keeps);
            Arc::make_mut(&mut self.0).set_block(base, rest);
        }
    }

    pub(in crate::kv) fn group(&self, name: &[u8]) -> Option<&Group> {
        self.0.groups.get(name).map(|group| &**group)
    }

    /// In the order of their names.
    pub(in crate::kv) fn groups(&self) -> impl Iterator<Item = (&Bytes, &Group)> {
        self.0.groups.iter().map(|(name, group)| (name, &**group))
    }

    pub(in crate::kv) fn groups_len(&self) -> usize {
        self.0.groups.len()
    }

    /// Adds a group or replaces it, or removes it if `group` is `None`.
    pub(in crate::kv) fn set_group(&mut self, name: &[u8], group: Option<Group>) {
        let Contents { groups, totals, .. } = Arc::make_mut(&mut self.0);
        totals.add(group.as_ref().map(|group| group.totals(name)).unwrap_or_default());
        let old = match group {
            Some(group) => groups.insert(Bytes::from(name), Arc::new(group)),
            None => groups.remove(name),
        };
        totals.subtract(old.map(|group| group.totals(name)).unwrap_or_default());
    }

    /// Calls `modify` on a group, if it exists.
    pub(in crate::kv) fn modify_group(&mut self, name: &[u8], modify: &mut dyn FnMut(&mut Group)) {
        let Contents { groups, totals, .. } = Arc::make_mut(&mut self.0);
        let Some(group) = groups.get_mut(name).map(Arc::make_mut) else { return };
        totals.subtract(group.totals(name));
        modify(group);
        totals.add(group.totals(name));
    }

    pub(super) fn bytes(&self) -> usize {
        self.0.totals.bytes
    }

    pub(super) fn memory_bytes(&self) -> usize {
        STREAM_MEMORY_BYTES + self.0.totals.memory_bytes
    }

    /// The sum of the hashes of its parts.
    pub(super) fn sum(&self) -> Sum {
        Sum::from_iter([self.0.totals.hashes.value(), self.0.counters.hash()])
    }

    /// Like `sum`, but recomputed from every byte.
    pub(super) fn recomputed_sum(&self) -> Sum {
        let blocks = self.0.blocks.values().map(|block| block.encoded().hash());
        let groups = self.groups().map(|(name, it)| it.recomputed_totals(name).hashes.value());
        blocks.chain(groups).chain([self.0.counters.hash()]).collect()
    }

    #[cfg(test)]
    pub(super) fn addresses(&self) -> Vec<*const u8> {
        self.0.blocks.values().map(|block| block.bytes.as_ptr()).collect()
    }

    /// Moves the next block to a new allocation, and returns its base.
    ///
    /// The map cannot tell whether a node is shared with a copy that has since changed. Such a node
    /// is copied, but its blocks stay shared.
    pub(super) fn defragment(
        &mut self,
        after: Option<StreamId>,
        work_bytes: &mut usize,
    ) -> Option<StreamId> {
        let blocks = &mut Arc::get_mut(&mut self.0)?.blocks;
        let rest = after.unwrap_or(StreamId::MIN)..=StreamId::MAX;
        let base = blocks.range(rest).map(|(base, _)| *base).find(|base| Some(*base) > after)?;
        *work_bytes += blocks.get_mut(&base)?.bytes.defragment(1);
        Some(base)
    }
}

impl Contents {
    /// Adds the block with this base or replaces it, or removes it if `block` is `None`.
    fn set_block(&mut self, base: StreamId, block: Option<Block>) {
        let totals = |block: &Block| {
            Totals::of(
                block.hash,
                BLOCK_HEADER_BYTES + block.bytes(),
                BLOCK_MEMORY_BYTES + block.bytes(),
            )
        };
        let old = match block {
            Some(block) => {
                self.len += block.len();
                self.totals.add(totals(&block));
                self.blocks.insert(base, block)
            }
            None => self.blocks.remove(&base),
        };
        if let Some(old) = old {
            self.len -= old.len();
            self.totals.subtract(totals(&old));
        }
    }
}

/// Sums over some parts of a stream. A change subtracts the old part and adds the new one.
#[derive(Clone, Copy, Debug, Default)]
struct Totals {
    hashes: Sum,
    bytes: usize,
    memory_bytes: usize,
}

impl Totals {
    fn of(hash: u64, bytes: usize, memory_bytes: usize) -> Totals {
        Totals { hashes: Sum::from_iter([hash]), bytes, memory_bytes }
    }

    fn add(&mut self, part: Totals) {
        self.hashes.add(part.hashes.value());
        self.bytes += part.bytes;
        self.memory_bytes += part.memory_bytes;
    }

    fn subtract(&mut self, part: Totals) {
        self.hashes.subtract(part.hashes.value());
        self.bytes -= part.bytes;
        self.memory_bytes -= part.memory_bytes;
    }
}

/// The kinds of parts. The numbers are part of the state hash.
#[derive(Clone, Copy)]
enum PartKind {
    Block,
    Group,
    Consumer,
    Pending,
    Counters,
}

/// Starts the hash of a part.
fn digest(kind: PartKind, id: StreamId) -> Digest {
    Digest::of(Kind::Element).number(kind as u64).number(id.ms).number(id.sequence)
}

/// Serde would otherwise write a slice byte by byte.
fn serialize_bytes<S: Serializer>(bytes: &&[u8], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_bytes(bytes)
}
