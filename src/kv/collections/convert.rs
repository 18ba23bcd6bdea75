//! Copies a collection into the plain form that [`rdb`] encodes.
//!
//! A script can store the result of DUMP, so the order of the elements is part of the log format.
//! It is the order of the collection, which is the same on every server.

use super::{
    Collection, Consumer, FIELD_DEADLINE_MS_MAX, Fields, Group, Stream, StreamEntry, StreamId,
};
use crate::kv::clock::Clock;
use crate::kv::rdb;

impl Collection {
    /// Expired fields are left out.
    pub(in crate::kv) fn to_rdb(&self, clock: Clock) -> rdb::Value {
        match self {
            Collection::ExpiringHash(_) => {
                let hash = Fields::of(self, clock).expect("it is a hash");
                // A change of the clock's offset can move a deadline beyond what Redis loads.
                let unix_ms = |at| clock.to_unix_ms(at).min(FIELD_DEADLINE_MS_MAX).cast_signed();
                rdb::Value::of_fields(hash.iter().map(|(name, value)| rdb::Field {
                    expires_at_ms: hash.deadline(&name).map(unix_ms),
                    name: name.to_vec(),
                    value: value.to_vec(),
                }))
            }
            Collection::Hash(hash) => {
                rdb::Value::Hash(hash.iter().map(|(f, v)| (f.to_vec(), v.to_vec())).collect())
            }
            Collection::List(list) => {
                rdb::Value::List(list.range(0..list.len()).map(|it| it.to_vec()).collect())
            }
            Collection::Set(set) => rdb::Value::Set(set.iter().map(|it| it.to_vec()).collect()),
            Collection::SortedSet(set) => rdb::Value::SortedSet(
                set.range(0..set.len()).map(|(member, score)| (member.to_vec(), score)).collect(),
            ),
            Collection::Stream(it) => rdb::Value::Stream(stream(it)),
        }
    }
}

fn stream(stream: &Stream) -> rdb::Stream {
    let entry = |entry: StreamEntry<'_>| rdb::StreamEntry {
        id: id(entry.id),
        fields: entry.fields().map(|(name, value)| (name.to_vec(), value.to_vec())).collect(),
    };
    let counters = stream.counters();
    rdb::Stream {
        entries: stream.range(StreamId::ALL).map(entry).collect(),
        last_id: id(counters.last_id),
        entries_added: counter(counters.entries_added),
        max_deleted_id: id(counters.max_deleted_id),
        groups: stream.groups().map(|(name, it)| group(name, it)).collect(),
    }
}

fn group(name: &[u8], group: &Group) -> rdb::Group {
    let consumer = |consumer: &Consumer| rdb::Consumer {
        name: consumer.name.to_vec(),
        seen_ms: consumer.seen_ms,
        active_ms: consumer.active_ms,
    };
    let pending = group.pending_in(StreamId::ALL, None).map(|(at, pending)| rdb::Pending {
        id: id(at),
        consumer: pending.consumer.to_vec(),
        delivered_ms: pending.delivery.at_ms,
        deliveries: counter(pending.delivery.count),
    });
    rdb::Group {
        name: name.to_vec(),
        last_id: id(group.cursor.last_id),
        entries_read: group.cursor.entries_read.map(counter),
        consumers: group.consumers().map(consumer).collect(),
        pending: pending.collect(),
    }
}

/// A counter that was set to the greatest value can grow further, but in Redis it is signed. XINFO
/// and XPENDING report the same clamped value.
fn counter(count: u64) -> u64 {
    count.min(i64::MAX.cast_unsigned())
}

fn id(StreamId { ms, sequence }: StreamId) -> rdb::StreamId {
    rdb::StreamId { ms, sequence }
}
