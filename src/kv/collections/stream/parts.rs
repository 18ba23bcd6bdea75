//! A stream as a snapshot holds it: a sequence of small parts, which are untrusted input.

use serde::{Deserialize, Serialize};
use triomphe::Arc;

use super::block::Block;
use super::{Cursor, Delivery, Group, PartKind, Stream, StreamBlock, StreamId, digest};
use crate::config::limits::STREAM_NAME_BYTES_MAX;
use crate::kv::bytes::Bytes;
use crate::kv::validate::{Validation, ensure};

/// A part of a stream in a snapshot. The blocks come first, then each group followed by its
/// consumers, each of those followed by its activity and pending entries, and last the counters.
///
/// Postcard encodes by position, so never reorder variants or fields.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum StreamPart<'a> {
    /// Some of its entries.
    Block(#[serde(borrow)] StreamBlock<'a>),
    /// A consumer group.
    Group {
        /// Its name.
        #[serde(serialize_with = "super::serialize_bytes")]
        name: &'a [u8],
        /// The entries after this id are new to it.
        last_id: StreamId,
        /// How many entries have been added up to that id, if known.
        entries_read: Option<u64>,
    },
    /// A consumer of the last group.
    Consumer {
        /// Its name.
        #[serde(serialize_with = "super::serialize_bytes")]
        name: &'a [u8],
        /// The time of day at which it last tried to read or claim.
        seen_ms: u64,
    },
    /// An entry that the last consumer has not acknowledged.
    Pending(StreamId, Delivery),
    /// The end of the stream.
    Counters(StreamCounters),
    /// When the last consumer was last active, unless that is when it was last seen.
    Activity {
        /// The time of day, or `None` if it has never been active.
        active_ms: Option<u64>,
    },
}

/// What a stream remembers of entries that it may not have any more.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StreamCounters {
    /// The next entry must have a higher id.
    pub last_id: StreamId,
    /// The highest id that XDEL has deleted.
    pub max_deleted_id: StreamId,
    /// The number of entries that were ever added.
    pub entries_added: u64,
}

impl StreamCounters {
    pub(super) fn hash(self) -> u64 {
        let StreamId { ms, sequence } = self.max_deleted_id;
        let hash = digest(PartKind::Counters, self.last_id).number(ms).number(sequence);
        hash.number(self.entries_added).value()
    }
}

impl Stream {
    /// Its parts, in order.
    pub(in crate::kv) fn parts(&self) -> impl Iterator<Item = StreamPart<'_>> {
        let blocks = self.0.blocks.values().map(|block| StreamPart::Block(block.encoded()));
        let groups = self.groups().flat_map(|(name, group)| group_parts(name, group));
        blocks.chain(groups).chain([StreamPart::Counters(self.counters())])
    }
}

fn group_parts<'a>(name: &'a [u8], group: &'a Group) -> impl Iterator<Item = StreamPart<'a>> {
    let consumers = group.consumers().flat_map(|consumer| {
        let pending = group.pending_in(StreamId::ALL, Some(consumer));
        let pending = pending.map(|(id, pending)| StreamPart::Pending(id, pending.delivery));
        let head = StreamPart::Consumer { name: &consumer.name, seen_ms: consumer.seen_ms };
        let activity = StreamPart::Activity { active_ms: consumer.active_ms };
        [head].into_iter().chain(consumer.has_own_active_time().then_some(activity)).chain(pending)
    });
    let Cursor { last_id, entries_read } = group.cursor;
    [StreamPart::Group { name, last_id, entries_read }].into_iter().chain(consumers)
}

/// A stream under construction.
#[derive(Debug, Default)]
pub(in crate::kv) struct StreamBuilder {
    stream: Stream,
    /// The last group, which is not in the stream yet.
    group: Option<(Bytes, Group)>,
    /// The last consumer of that group, and the id of its last pending entry.
    consumer: Option<(Bytes, Option<StreamId>)>,
}

impl StreamBuilder {
    /// Validates and adds the next part.
    pub(in crate::kv) fn push(&mut self, part: StreamPart<'_>) -> Validation {
        const ORDER: &str = "the parts of a stream are not in order";
        match part {
            StreamPart::Block(block) => {
                let block = Block::load(block)?;
                ensure(self.group.is_none() && block.base > self.stream.top_id(), ORDER)?;
                Arc::make_mut(&mut self.stream.0).set_block(block.base, Some(block));
            }
            StreamPart::Group { name, last_id, entries_read } => {
                check_name(name, self.group.as_ref().map(|(previous, _)| previous))?;
                self.finish_group();
                self.group = Some((name.into(), Group::new(Cursor { last_id, entries_read })));
            }
            StreamPart::Consumer { name, seen_ms } => {
                check_name(name, self.consumer.as_ref().map(|(previous, _)| previous))?;
                self.group.as_mut().ok_or(ORDER)?.1.set_consumer(name, seen_ms, Some(seen_ms));
                self.consumer = Some((name.into(), None));
            }
            StreamPart::Activity { active_ms } => {
                let (Some((_, group)), Some((name, None))) = (&mut self.group, &self.consumer)
                else {
                    return Err(ORDER);
                };
                let consumer = group.consumer(name).filter(|it| !it.has_own_active_time());
                group.set_consumer(name, consumer.ok_or(ORDER)?.seen_ms, active_ms);
            }
            StreamPart::Pending(id, delivery) => {
                let ((_, group), (consumer, previous)) =
                    self.group.as_mut().zip(self.consumer.as_mut()).ok_or(ORDER)?;
                ensure(previous.replace(id) < Some(id), ORDER)?;
                ensure(group.pending(id).is_none(), "an entry is pending for two consumers")?;
                group.assign(id, consumer, delivery);
            }
            StreamPart::Counters(counters) => {
                let covers_entries = counters.last_id >= self.stream.top_id()
                    && counters.entries_added >= self.stream.len() as u64;
                ensure(covers_entries, "the counters of a stream are too low")?;
                self.stream.set_counters(counters);
            }
        }
        Ok(())
    }

    /// Frees a block other than the last. The stream keeps its length and its hash, and is of no
    /// other use afterwards.
    pub(in crate::kv) fn discard(&mut self) {
        let blocks = &mut Arc::make_mut(&mut self.stream.0).blocks;
        if let Some(&(first, _)) = blocks.get_min().filter(|_| blocks.len() > 1) {
            blocks.remove(&first);
        }
    }

    /// Call this after the counters.
    pub(in crate::kv) fn finish(mut self) -> Stream {
        self.finish_group();
        self.stream
    }

    fn finish_group(&mut self) {
        self.consumer = None;
        if let Some((name, group)) = self.group.take() {
            self.stream.set_group(&name, Some(group));
        }
    }
}

fn check_name(name: &[u8], previous: Option<&Bytes>) -> Validation {
    ensure(name.len() <= STREAM_NAME_BYTES_MAX, "a name in a stream is too long")?;
    ensure(previous.is_none_or(|it| **it < *name), "the names in a stream are not in order")
}
