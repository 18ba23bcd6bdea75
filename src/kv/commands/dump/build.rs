//! Turns a decoded payload into a value of the store, as the commands that add its elements would.
//! The same limits apply, so RESTORE cannot store what a snapshot could not hold.

use crate::kv::bytes::Bytes;
use crate::kv::clock::Clock;
use crate::kv::collections::{
    Collection, Cursor, Delivery, FIELD_DEADLINE_MS_MAX, FieldsMut, Group, Hash, List, Set,
    SortedSet, Stream, StreamCounters, StreamId,
};
use crate::kv::commands::stream::words::{check_entry, check_name};
use crate::kv::commands::support::{BLOCK_BYTES, Budget, Failure, Reader, Step, check_length};
use crate::kv::rdb;

/// The copies of an entry that exist while it is added to a stream. Part of the log format.
const ENTRY_COPIES: usize = 4;

pub(super) enum Built {
    String(Bytes),
    Collection(Collection),
}

/// The value must be valid.
pub(super) fn build(
    value: rdb::Value,
    Reader { budget, store, .. }: Reader<'_>,
    value_bytes_max: usize,
) -> Result<Built, Failure> {
    let builder = Builder { budget, value_bytes_max };
    Ok(Built::Collection(match value {
        rdb::Value::String(string) => {
            return builder.admit(&string).map(|()| Built::String(string.into()));
        }
        rdb::Value::List(elements) => builder.list(elements)?.into(),
        rdb::Value::Set(members) => builder.set(members)?.into(),
        rdb::Value::SortedSet(members) => builder.sorted_set(members)?.into(),
        rdb::Value::Hash(fields) => builder.hash(fields)?.into(),
        rdb::Value::ExpiringHash(fields) => builder.expiring_hash(fields, store.clock())?,
        rdb::Value::Stream(stream) => builder.stream(stream)?.into(),
    }))
}

struct Builder<'a> {
    budget: &'a Budget,
    value_bytes_max: usize,
}

impl Builder<'_> {
    /// Checks the length of a string that is about to be stored, and charges for it.
    fn admit(&self, string: &[u8]) -> Result<(), Failure> {
        check_length(string.len(), self.value_bytes_max, "a value in the payload", "value_bytes")?;
        self.budget.charge(Step::CopyBlock, string.len() / BLOCK_BYTES)?;
        self.budget.create(string.len())
    }

    fn list(&self, elements: Vec<Vec<u8>>) -> Result<List, Failure> {
        self.budget.charge(Step::PushToList, elements.len())?;
        let mut list = List::default();
        for element in elements {
            self.admit(&element)?;
            list.insert(list.len(), &element);
        }
        Ok(list)
    }

    fn set(&self, members: Vec<Vec<u8>>) -> Result<Set, Failure> {
        self.budget.charge(Step::AddToSet, members.len())?;
        let mut set = Set::default();
        for member in members {
            self.admit(&member)?;
            set.insert(&member);
        }
        Ok(set)
    }

    fn sorted_set(&self, members: Vec<(Vec<u8>, f64)>) -> Result<SortedSet, Failure> {
        self.budget.charge(Step::AddToSortedSet, members.len())?;
        let mut set = SortedSet::default();
        for (member, score) in members {
            self.admit(&member)?;
            // Unlike ZADD, this keeps a score of -0, which a large set in Redis can have.
            set.insert(&member, score);
        }
        Ok(set)
    }

    fn hash(&self, fields: Vec<(Vec<u8>, Vec<u8>)>) -> Result<Hash, Failure> {
        self.budget.charge(Step::AddToSet, fields.len())?;
        let mut hash = Hash::default();
        for (field, value) in fields {
            self.admit(&field)?;
            self.admit(&value)?;
            hash.insert(&field, &value);
        }
        Ok(hash)
    }

    fn expiring_hash(&self, fields: Vec<rdb::Field>, clock: Clock) -> Result<Collection, Failure> {
        self.budget.charge(Step::AddToSet, fields.len())?;
        self.budget.charge(Step::AddToSortedSet, fields.len())?;
        let mut collection = Hash::default().into();
        let mut hash = FieldsMut { collection: &mut collection, clock };
        for rdb::Field { name, value, expires_at_ms } in fields {
            let unix_ms = |ms: i64| ms.max(0).cast_unsigned().min(FIELD_DEADLINE_MS_MAX);
            let deadline = expires_at_ms.map(|ms| clock.deadline_at(unix_ms(ms)));
            if deadline.is_none_or(|deadline| !clock.has_reached(deadline)) {
                [&name, &name, &value].into_iter().try_for_each(|it| self.admit(it))?;
                hash.insert(&name, &value);
                hash.set_deadline(&name, deadline);
            }
        }
        Ok(collection)
    }

    fn stream(&self, decoded: rdb::Stream) -> Result<Stream, Failure> {
        self.budget.charge(Step::CreateStream, 1 + decoded.groups.len())?;
        self.budget.charge(Step::AddToStream, decoded.entries.len())?;
        let size = |entry: &rdb::StreamEntry| -> usize {
            let bytes: usize = entry.fields.iter().map(|it| it.0.len() + it.1.len()).sum();
            ENTRY_COPIES * bytes + Budget::size_of_elements(2 * entry.fields.len(), 0)
        };
        self.budget.hold(decoded.entries.iter().map(size).max().unwrap_or(0))?;
        let mut stream = Stream::default();
        for entry in decoded.entries {
            let mut fields = Vec::with_capacity(entry.fields.len());
            for (name, value) in entry.fields {
                self.admit(&name)?;
                self.admit(&value)?;
                fields.push([name, value].map(Bytes::from));
            }
            check_entry(fields.as_flattened())?;
            stream.append(id(entry.id), &fields);
        }
        stream.set_counters(StreamCounters {
            last_id: id(decoded.last_id),
            max_deleted_id: id(decoded.max_deleted_id),
            entries_added: decoded.entries_added,
        });
        for group in &decoded.groups {
            stream.set_group(&group.name, Some(self.group(group)?));
        }
        Ok(stream)
    }

    fn group(&self, decoded: &rdb::Group) -> Result<Group, Failure> {
        self.admit_name(&decoded.name)?;
        self.budget.charge(Step::VisitGroup, decoded.consumers.len())?;
        self.budget.charge(Step::UpdatePending, decoded.pending.len())?;
        let cursor = Cursor { last_id: id(decoded.last_id), entries_read: decoded.entries_read };
        let mut group = Group::new(cursor);
        for consumer in &decoded.consumers {
            self.admit_name(&consumer.name)?;
            group.set_consumer(&consumer.name, consumer.seen_ms, consumer.active_ms);
        }
        for pending in &decoded.pending {
            let delivery = Delivery { at_ms: pending.delivered_ms, count: pending.deliveries };
            group.assign(id(pending.id), &pending.consumer, delivery);
        }
        Ok(group)
    }

    fn admit_name(&self, name: &[u8]) -> Result<(), Failure> {
        check_name(name)?;
        self.admit(name)
    }
}

fn id(rdb::StreamId { ms, sequence }: rdb::StreamId) -> StreamId {
    StreamId { ms, sequence }
}
