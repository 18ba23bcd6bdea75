//! Decodes a stream: its nodes, its counters and its groups.
//!
//! A node is a base id and a listpack. The listpack starts with field names that its entries may
//! share, and keeps deleted entries under a flag.
//!
//! ```text
//! node     live deleted name-count name… 0 entry…
//! entry    flags ms-offset sequence-offset (value… | field-count (name value)…) element-count
//! ```

use std::io::Read;

use super::packed::{Packed, Packing};
use super::{Allowance, Input};
use crate::kv::rdb::format::{ENTRY_DELETED, ENTRY_SAME_FIELDS, kind};
use crate::kv::rdb::{
    Consumer, Error, Group, Pending, Stream, StreamEntry, StreamId, Value, ensure,
};

const WRONG_COUNT: &str = "a stream has a wrong number of entries";

/// The memory of a group, a consumer or a pending entry besides its name. It is generous, because a
/// vector allocates space for at least four.
const RECORD_BYTES: u64 = 128;

pub(super) fn read<R: Read>(input: &mut Input<R>, kind: u8) -> Result<Value, Error> {
    let mut stream = Stream::default();
    for _ in 0..input.length()? {
        let base = input.string()?.try_into().map(StreamId::from_bytes);
        let base = base.map_err(|_| Error::Malformed("the id of a stream's node is malformed"))?;
        let node = input.string()?;
        read_node(base, &node, &mut stream.entries, &mut input.allowance)?;
    }
    stream.entries_added = input.length()?;
    ensure(stream.entries_added == stream.entries.len() as u64, WRONG_COUNT)?;
    stream.last_id = id(input)?;
    if kind >= kind::STREAM_2 {
        let _first_id = id(input)?;
        stream.max_deleted_id = id(input)?;
        stream.entries_added = input.length()?;
    }
    let groups = input.sequence(|input| read_group(input, kind, &stream))?;
    let unsupported = |what| Error::Unsupported(format!("a stream with {what}"));
    if kind >= kind::STREAM_4 && skip_producers(input)? {
        return Err(unsupported("ids that XADD IDMP has recorded"));
    }
    let groups: Option<_> = groups.into_iter().collect();
    stream.groups = groups.ok_or_else(|| unsupported("entries that XNACK has released"))?;
    Ok(Value::Stream(stream))
}

fn id<R: Read>(input: &mut Input<R>) -> Result<StreamId, Error> {
    Ok(StreamId { ms: input.length()?, sequence: input.length()? })
}

fn time_ms<R: Read>(input: &mut Input<R>) -> Result<Option<u64>, Error> {
    Ok(u64::try_from(i64::from_le_bytes(input.array()?)).ok())
}

fn read_node(
    base: StreamId,
    bytes: &[u8],
    entries: &mut Vec<StreamEntry>,
    allowance: &mut Allowance,
) -> Result<(), Error> {
    let mut node = Packed::new(Packing::Listpack, bytes)?;
    let live = node.count()?;
    let _deleted = node.count()?;
    let name_count = node.count()?;
    let shared_names = node.clone();
    let len_before = entries.len();
    // The names, and the 0 that ends them.
    (0..=name_count).try_for_each(|_| node.element().map(drop))?;
    while node.has_more()? {
        let flags = node.integer()?;
        let ms = base.ms.wrapping_add_signed(node.integer()?);
        let id = StreamId { ms, sequence: base.sequence.wrapping_add_signed(node.integer()?) };
        let mut names = (flags & ENTRY_SAME_FIELDS != 0).then(|| shared_names.clone());
        let field_count = if names.is_some() { name_count } else { node.count()? };
        if flags & ENTRY_DELETED != 0 {
            let element_count = if names.is_some() { field_count } else { 2 * field_count };
            (0..element_count).try_for_each(|_| node.element().map(drop))?;
        } else {
            allowance.item(0)?;
            let mut fields = Vec::with_capacity(1);
            for _ in 0..field_count {
                let name = names.as_mut().unwrap_or(&mut node).string(allowance)?;
                fields.push((name, node.string(allowance)?));
            }
            entries.push(StreamEntry { id, fields });
        }
        let _element_count = node.count()?;
    }
    ensure((entries.len() - len_before) as u64 == live, WRONG_COUNT)
}

/// A group lists its pending entries, and then each consumer lists the ids that it owns. Returns
/// `None` if XNACK has released entries, which then have no consumer.
fn read_group<R: Read>(
    input: &mut Input<R>,
    kind: u8,
    stream: &Stream,
) -> Result<Option<Group>, Error> {
    input.allowance.item(4 * RECORD_BYTES)?;
    let name = input.string()?;
    let last_id = id(input)?;
    let entries_read = match kind {
        kind::STREAM => stream.assumed_entries_read(last_id),
        // Redis writes -1 if it does not know.
        _ => Some(input.length()?).filter(|read| i64::try_from(*read).is_ok()),
    };
    let mut pending = input.sequence(|input| {
        input.allowance.item(RECORD_BYTES)?;
        let id = StreamId::from_bytes(input.array()?);
        let delivered_ms = time_ms(input)?;
        let delivered_ms = delivered_ms.unwrap_or(0);
        let deliveries = input.length()?;
        Ok((Pending { id, consumer: Vec::new(), delivered_ms, deliveries }, false))
    })?;
    let is_ordered = pending.is_sorted_by(|(a, _), (b, _)| a.id < b.id);
    ensure(is_ordered, "the pending entries of a group are not in order")?;
    let consumers = input.sequence(|input| read_consumer(input, kind, &mut pending))?;
    let is_owned = pending.iter().all(|(_, is_owned)| *is_owned);
    if kind >= kind::STREAM_5 && skip_released(input)? {
        return Ok(None);
    }
    ensure(is_owned, "a pending entry has no consumer")?;
    let pending = pending.into_iter().map(|(pending, _)| pending).collect();
    Ok(Some(Group { name, last_id, entries_read, consumers, pending }))
}

/// Each pending entry comes with whether a consumer has claimed it.
fn read_consumer<R: Read>(
    input: &mut Input<R>,
    kind: u8,
    pending: &mut [(Pending, bool)],
) -> Result<Consumer, Error> {
    input.allowance.item(RECORD_BYTES)?;
    let name = input.string()?;
    let seen_ms = time_ms(input)?.unwrap_or(0);
    let active_ms = if kind >= kind::STREAM_3 { time_ms(input)? } else { Some(seen_ms) };
    for _ in 0..input.length()? {
        let id = StreamId::from_bytes(input.array()?);
        let at = pending.binary_search_by_key(&id, |(pending, _)| pending.id);
        let at =
            at.map_err(|_| Error::Malformed("a consumer owns an entry that is not pending"))?;
        let (entry, is_owned) = &mut pending[at];
        ensure(!*is_owned, "an entry is pending twice")?;
        entry.consumer = input.allowance.copy(&name)?;
        *is_owned = true;
    }
    Ok(Consumer { name, seen_ms, active_ms })
}

/// Skips the ids of a group's pending entries that have no consumer. Returns whether there are any.
fn skip_released<R: Read>(input: &mut Input<R>) -> Result<bool, Error> {
    let count = input.length()?;
    input.skip(count.saturating_mul(16))?;
    Ok(count > 0)
}

/// Skips the settings and the state of `XADD IDMP`. Returns whether it has recorded any id.
fn skip_producers<R: Read>(input: &mut Input<R>) -> Result<bool, Error> {
    let mut has_ids = false;
    input.skip_lengths(2)?;
    for _ in 0..input.length()? {
        input.skip_string()?;
        for _ in 0..input.length()? {
            input.skip_string()?;
            input.skip_lengths(2)?;
            has_ids = true;
        }
    }
    input.skip_lengths(2)?;
    Ok(has_ids)
}
