//! Encodes a stream, whose entries exist only in listpacks. `decode/stream.rs` has the layout.

use std::collections::BTreeMap;

use super::{length, sequence, string};
use crate::kv::rdb::format::{ENTRY_SAME_FIELDS, PACKED_END, back_length_bytes, kind};
use crate::kv::rdb::{Group, Stream, StreamEntry, StreamId};

/// The limits of a node with several entries, which are Redis' defaults.
const NODE_ENTRIES_MAX: usize = 100;
const NODE_BYTES_MAX: usize = 4096;

/// The type byte of the oldest format that loses nothing of the stream.
pub(super) fn oldest_kind(stream: &Stream) -> u8 {
    let mut consumers = stream.groups.iter().flat_map(|group| &group.consumers);
    if consumers.any(|it| it.active_ms != Some(it.seen_ms)) {
        kind::STREAM_3
    } else if needs_counters(stream) {
        kind::STREAM_2
    } else {
        kind::STREAM
    }
}

/// Whether the counters differ from those that Redis assumes when a format has none.
fn needs_counters(stream: &Stream) -> bool {
    stream.entries_added != stream.entries.len() as u64
        || stream.max_deleted_id != StreamId::default()
        || stream.groups.iter().any(|it| it.entries_read != stream.assumed_entries_read(it.last_id))
}

pub(super) fn write(out: &mut Vec<u8>, stream: &Stream) {
    let kind = oldest_kind(stream);
    sequence(out, &nodes(&stream.entries), |out, node| {
        string(out, &node[0].id.to_bytes());
        string(out, &pack(node));
    });
    length(out, stream.entries.len() as u64);
    id(out, stream.last_id);
    if kind >= kind::STREAM_2 {
        id(out, stream.entries.first().map(|first| first.id).unwrap_or_default());
        id(out, stream.max_deleted_id);
        length(out, stream.entries_added);
    }
    sequence(out, &stream.groups, |out, group| write_group(out, group, kind));
}

fn id(out: &mut Vec<u8>, id: StreamId) {
    length(out, id.ms);
    length(out, id.sequence);
}

fn write_group(out: &mut Vec<u8>, group: &Group, kind: u8) {
    string(out, &group.name);
    id(out, group.last_id);
    if kind >= kind::STREAM_2 {
        length(out, group.entries_read.unwrap_or(u64::MAX));
    }
    let mut owned = BTreeMap::<&[u8], Vec<StreamId>>::new();
    length(out, group.pending.len() as u64);
    for pending in &group.pending {
        out.extend(pending.id.to_bytes());
        out.extend(pending.delivered_ms.to_le_bytes());
        length(out, pending.deliveries);
        owned.entry(&pending.consumer).or_default().push(pending.id);
    }
    sequence(out, &group.consumers, |out, consumer| {
        string(out, &consumer.name);
        out.extend(consumer.seen_ms.to_le_bytes());
        if kind >= kind::STREAM_3 {
            out.extend(consumer.active_ms.map_or(-1, u64::cast_signed).to_le_bytes());
        }
        let ids = owned.get(&consumer.name[..]).map_or(&[][..], Vec::as_slice);
        sequence(out, ids, |out, id| out.extend(id.to_bytes()));
    });
}

/// Splits the entries into nodes, none of which is empty.
fn nodes(mut entries: &[StreamEntry]) -> Vec<&[StreamEntry]> {
    let next = || {
        let mut bytes = 0;
        let fitting = entries.iter().take(NODE_ENTRIES_MAX).take_while(|entry| {
            bytes += entry.fields.iter().map(|it| it.0.len() + it.1.len() + 4).sum::<usize>();
            bytes <= NODE_BYTES_MAX
        });
        let len = fitting.count().max(1);
        entries.split_off(..len)
    };
    std::iter::from_fn(next).collect()
}

/// The listpack of a node. Its entries share the id and the names of the first.
fn pack(entries: &[StreamEntry]) -> Vec<u8> {
    let first = &entries[0];
    let mut node = Listpack::new();
    let shared_names = || first.fields.iter().map(|(name, _)| name);
    [entries.len(), 0, first.fields.len()].into_iter().for_each(|it| node.integer(it as i64));
    shared_names().for_each(|name| node.string(name));
    node.integer(0);
    for StreamEntry { id, fields } in entries {
        let count_before = node.count;
        let shares_names = fields.iter().map(|(name, _)| name).eq(shared_names());
        node.integer(if shares_names { ENTRY_SAME_FIELDS } else { 0 });
        node.integer(id.ms.wrapping_sub(first.id.ms).cast_signed());
        node.integer(id.sequence.wrapping_sub(first.id.sequence).cast_signed());
        if !shares_names {
            node.integer(fields.len() as i64);
        }
        for (name, value) in fields {
            if !shares_names {
                node.string(name);
            }
            node.string(value);
        }
        node.integer((node.count - count_before) as i64);
    }
    node.finish()
}

struct Listpack {
    bytes: Vec<u8>,
    count: usize,
}

impl Listpack {
    /// Leaves space for the size and the count.
    fn new() -> Listpack {
        Listpack { bytes: vec![0; 6], count: 0 }
    }

    fn integer(&mut self, integer: i64) {
        let bytes = integer.to_le_bytes();
        match integer {
            0..0x80 => self.element(&[], &bytes[..1]),
            -0x8000..0x8000 => self.element(&[0xf1], &bytes[..2]),
            -0x8000_0000..0x8000_0000 => self.element(&[0xf3], &bytes[..4]),
            _ => self.element(&[0xf4], &bytes),
        }
    }

    fn string(&mut self, string: &[u8]) {
        let [a, b, c, d] = (string.len() as u32).to_le_bytes();
        match string.len() {
            0..0x40 => self.element(&[0x80 | a], string),
            0x40..0x1000 => self.element(&[0xe0 | b, a], string),
            _ => self.element(&[0xf0, a, b, c, d], string),
        }
    }

    fn element(&mut self, encoding: &[u8], data: &[u8]) {
        self.bytes.extend_from_slice(encoding);
        self.bytes.extend_from_slice(data);
        // Seven bits a byte, big-endian. All bytes but the first have their top bit set.
        let len = encoding.len() + data.len();
        let digits = back_length_bytes(len);
        for at in 0..digits {
            let digit = (len >> (7 * (digits - 1 - at))) as u8 & 0x7f;
            self.bytes.push(if at == 0 { digit } else { digit | 0x80 });
        }
        self.count += 1;
    }

    fn finish(mut self) -> Vec<u8> {
        self.bytes.push(PACKED_END);
        let size = self.bytes.len() as u32;
        let count = self.count.try_into().unwrap_or(u16::MAX);
        self.bytes[..4].copy_from_slice(&size.to_le_bytes());
        self.bytes[4..6].copy_from_slice(&count.to_le_bytes());
        self.bytes
    }
}
