//! A block: consecutive entries of a stream, encoded in one buffer that every change replaces.
//!
//! Most entries of a stream have the same field names, so a block stores those of its first entry
//! once. Numbers are LEB128, and a string is its length followed by its bytes.
//!
//! ```text
//! block          names entry…
//! entry          ms-since-the-base sequence names values     names is empty if it is the block's
//! names, values  a string that consists of one string per field
//! ```
//!
//! A snapshot holds these bytes, so the encoding is part of its format and of the state hash.

use std::iter;

use serde::{Deserialize, Serialize};

use super::{PartKind, StreamId, digest};
use crate::config::limits::STREAM_BLOCK_ENTRIES_MAX;
use crate::kv::bytes::Bytes;
use crate::kv::validate::ensure;

/// Maximum size of a block of several entries, and so of what XADD and XDEL copy. As in Redis.
/// Part of the log format.
const STREAM_BLOCK_BYTES_MAX: usize = 4096;

/// An entry of a stream, borrowed from its block.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StreamEntry<'a> {
    /// Its id.
    pub id: StreamId,
    names: &'a [u8],
    values: &'a [u8],
}

impl<'a> StreamEntry<'a> {
    /// Encodes fields and their values into `buffer`.
    pub(super) fn new(id: StreamId, fields: &[[Bytes; 2]], buffer: &'a mut Vec<u8>) -> Self {
        buffer.reserve(fields.as_flattened().iter().map(|string| string.len() + 4).sum());
        fields.iter().for_each(|[name, _]| put_string(buffer, name));
        let names_bytes = buffer.len();
        fields.iter().for_each(|[_, value]| put_string(buffer, value));
        let (names, values) = buffer.split_at(names_bytes);
        StreamEntry { id, names, values }
    }

    /// Its fields with their values, in the order in which they were given.
    pub fn fields(mut self) -> impl Iterator<Item = (&'a [u8], &'a [u8])> {
        iter::from_fn(move || take_string(&mut self.names).zip(take_string(&mut self.values)))
    }

    /// Whether it has at least one field, and as many values as names.
    fn is_valid(self) -> bool {
        let count = |mut strings: &[u8]| {
            let mut count = 0;
            while !strings.is_empty() {
                take_string(&mut strings)?;
                count += 1;
            }
            Some(count)
        };
        count(self.names).is_some_and(|names| names > 0 && count(self.values) == Some(names))
    }
}

/// Consecutive entries of a stream, as a snapshot holds them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StreamBlock<'a> {
    /// The id of the first entry that was added to it.
    base: StreamId,
    /// The number of entries that were added to it, deleted ones included.
    added: u32,
    #[serde(borrow, serialize_with = "super::serialize_bytes")]
    bytes: &'a [u8],
}

impl<'a> StreamBlock<'a> {
    /// Its entries in order. They end early if the block is corrupt.
    pub fn entries(self) -> impl Iterator<Item = StreamEntry<'a>> {
        let (names, mut rest) = self.split();
        iter::from_fn(move || self.take_entry(names, &mut rest))
    }

    /// The names that its entries share, and the entries.
    fn split(self) -> (&'a [u8], &'a [u8]) {
        let mut rest = self.bytes;
        take_string(&mut rest).map_or((&[], &[]), |names| (names, rest))
    }

    fn take_entry(self, shared_names: &'a [u8], rest: &mut &'a [u8]) -> Option<StreamEntry<'a>> {
        let ms = self.base.ms.checked_add(take_number(rest)?)?;
        let id = StreamId { ms, sequence: take_number(rest)? };
        let names = take_string(rest)?;
        let values = take_string(rest)?;
        Some(StreamEntry { id, names: if names.is_empty() { shared_names } else { names }, values })
    }

    pub(super) fn hash(self) -> u64 {
        digest(PartKind::Block, self.base).number(self.added.into()).bytes(self.bytes).value()
    }
}

/// A block in memory. It has at least one entry.
#[derive(Clone, Debug)]
pub(super) struct Block {
    pub(super) base: StreamId,
    added: u32,
    pub(super) bytes: Bytes,
    // Derived from the fields above.
    len: u32,
    pub(super) last_id: StreamId,
    pub(super) hash: u64,
}

impl Block {
    pub(super) fn new(entry: StreamEntry<'_>) -> Block {
        let mut bytes = Vec::with_capacity(entry.names.len() + entry.values.len() + 32);
        put_string(&mut bytes, entry.names);
        put_entry(&mut bytes, entry.id, entry.names, entry);
        Block::store(StreamBlock { base: entry.id, added: 1, bytes: &bytes }, 1, entry.id)
    }

    /// Validates a block of a snapshot.
    pub(super) fn load(block: StreamBlock<'_>) -> Result<Block, &'static str> {
        let (names, mut rest) = block.split();
        let mut last_id = block.base.previous().ok_or("a stream has an entry with the id 0-0")?;
        let mut len = 0;
        while !rest.is_empty() {
            let entry = block.take_entry(names, &mut rest).filter(|entry| entry.is_valid());
            let id = entry.ok_or("an entry of a stream is malformed")?.id;
            ensure(id > last_id, "the entries of a stream are not in order")?;
            last_id = id;
            len += 1;
        }
        let is_possible =
            len > 0 && len <= block.added && block.added as usize <= STREAM_BLOCK_ENTRIES_MAX;
        ensure(is_possible, "a block has a wrong number of entries")?;
        ensure(len == 1 || block.bytes.len() <= STREAM_BLOCK_BYTES_MAX, "a block is too large")?;
        Ok(Block::store(block, len, last_id))
    }

    fn store(block: StreamBlock<'_>, len: u32, last_id: StreamId) -> Block {
        let StreamBlock { base, added, bytes } = block;
        Block { base, added, bytes: Bytes::from(bytes), len, last_id, hash: block.hash() }
    }

    pub(super) fn encoded(&self) -> StreamBlock<'_> {
        StreamBlock { base: self.base, added: self.added, bytes: &self.bytes }
    }

    pub(super) fn len(&self) -> usize {
        self.len as usize
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes.len()
    }

    /// This block with another entry at its end, unless it is full.
    pub(super) fn with(&self, entry: StreamEntry<'_>) -> Option<Block> {
        let fits = |bytes: usize| bytes <= STREAM_BLOCK_BYTES_MAX;
        if self.added as usize >= STREAM_BLOCK_ENTRIES_MAX
            || !fits(self.bytes() + entry.values.len())
        {
            return None;
        }
        let mut bytes = Vec::with_capacity(self.bytes() + entry.values.len() + 32);
        bytes.extend_from_slice(&self.bytes);
        put_entry(&mut bytes, self.base, self.encoded().split().0, entry);
        let block = StreamBlock { base: self.base, added: self.added + 1, bytes: &bytes };
        fits(bytes.len()).then(|| Block::store(block, self.len + 1, entry.id))
    }

    /// This block with only the entries whose ids `keeps` accepts, unless there are none.
    pub(super) fn retain(&self, keeps: &mut dyn FnMut(StreamId) -> bool) -> Option<Block> {
        let kept: Vec<_> = self.encoded().entries().filter(|entry| keeps(entry.id)).collect();
        let last_id = kept.last()?.id;
        let names = self.encoded().split().0;
        let mut bytes = Vec::with_capacity(self.bytes());
        put_string(&mut bytes, names);
        kept.iter().for_each(|entry| put_entry(&mut bytes, self.base, names, *entry));
        let block = StreamBlock { bytes: &bytes, ..self.encoded() };
        Some(Block::store(block, kept.len() as u32, last_id))
    }
}

fn put_entry(out: &mut Vec<u8>, base: StreamId, shared_names: &[u8], entry: StreamEntry<'_>) {
    put_number(out, entry.id.ms - base.ms);
    put_number(out, entry.id.sequence);
    put_string(out, if entry.names == shared_names { &[] } else { entry.names });
    put_string(out, entry.values);
}

fn put_string(out: &mut Vec<u8>, string: &[u8]) {
    put_number(out, string.len() as u64);
    out.extend_from_slice(string);
}

fn put_number(out: &mut Vec<u8>, mut number: u64) {
    while number >= 0x80 {
        out.push(number as u8 | 0x80);
        number >>= 7;
    }
    out.push(number as u8);
}

fn take_string<'a>(rest: &mut &'a [u8]) -> Option<&'a [u8]> {
    let length = usize::try_from(take_number(rest)?).ok()?;
    rest.split_off(..length)
}

fn take_number(rest: &mut &[u8]) -> Option<u64> {
    let mut number = 0;
    let mut shift = 0;
    loop {
        let byte = *rest.split_off_first()?;
        number |= u64::from(byte & 0x7f).checked_shl(shift)?;
        if byte < 0x80 {
            return Some(number);
        }
        shift += 7;
    }
}
