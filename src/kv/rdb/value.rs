//! A key and its value as plain data, independent of any encoding and of the store.

use std::fmt;
use std::str::FromStr;

use super::format::PADDED_ELEMENT_BYTES;

/// A key of a database.
#[derive(Clone, Debug, PartialEq)]
pub struct Record {
    pub database: u64,
    pub key: Vec<u8>,
    /// In Unix milliseconds, like all times here.
    pub expires_at_ms: Option<i64>,
    pub value: Value,
}

#[derive(Clone, Debug, PartialEq)]
pub enum Value {
    String(Vec<u8>),
    List(Vec<Vec<u8>>),
    Set(Vec<Vec<u8>>),
    /// Members with their scores.
    SortedSet(Vec<(Vec<u8>, f64)>),
    /// Fields with their values.
    Hash(Vec<(Vec<u8>, Vec<u8>)>),
    /// At least one field has a deadline.
    ExpiringHash(Vec<Field>),
    Stream(Stream),
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Field {
    pub name: Vec<u8>,
    pub value: Vec<u8>,
    pub expires_at_ms: Option<i64>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct StreamId {
    pub ms: u64,
    pub sequence: u64,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Stream {
    /// In the order of their ids.
    pub entries: Vec<StreamEntry>,
    pub last_id: StreamId,
    pub entries_added: u64,
    pub max_deleted_id: StreamId,
    pub groups: Vec<Group>,
}

#[derive(Clone, Debug, PartialEq)]
pub struct StreamEntry {
    pub id: StreamId,
    pub fields: Vec<(Vec<u8>, Vec<u8>)>,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Group {
    pub name: Vec<u8>,
    pub last_id: StreamId,
    pub entries_read: Option<u64>,
    pub consumers: Vec<Consumer>,
    /// In the order of their ids.
    pub pending: Vec<Pending>,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Consumer {
    pub name: Vec<u8>,
    pub seen_ms: u64,
    /// When it last received an entry, if it ever has. In a format without it, this is `seen_ms`.
    pub active_ms: Option<u64>,
}

/// An entry that was delivered and not acknowledged.
#[derive(Clone, Debug, PartialEq)]
pub struct Pending {
    pub id: StreamId,
    pub consumer: Vec<u8>,
    pub delivered_ms: u64,
    pub deliveries: u64,
}

type Validation = Result<(), &'static str>;

impl Value {
    /// The hash with these fields.
    pub fn of_fields(fields: impl IntoIterator<Item = Field>) -> Value {
        let fields = Vec::from_iter(fields);
        match fields.iter().any(|it| it.expires_at_ms.is_some()) {
            true => Value::ExpiringHash(fields),
            false => Value::Hash(fields.into_iter().map(|it| (it.name, it.value)).collect()),
        }
    }

    /// Lowers each deadline of a field to the latest that Redis and this server can hold.
    pub fn limit_field_deadlines(&mut self) {
        let Value::ExpiringHash(fields) = self else { return };
        for at_ms in fields.iter_mut().filter_map(|it| it.expires_at_ms.as_mut()) {
            *at_ms = super::FIELD_DEADLINE_MS_MAX.cast_signed().min(*at_ms);
        }
    }

    /// What TYPE returns.
    pub fn type_name(&self) -> &'static str {
        match self {
            Value::String(_) => "string",
            Value::List(_) => "list",
            Value::Set(_) => "set",
            Value::SortedSet(_) => "zset",
            Value::Hash(_) | Value::ExpiringHash(_) => "hash",
            Value::Stream(_) => "stream",
        }
    }

    /// Sorts everything whose order has no meaning, so that equal values compare as equal.
    pub fn sort(&mut self) {
        match self {
            Value::String(_) | Value::List(_) => {}
            Value::Set(members) => members.sort_unstable(),
            Value::SortedSet(members) => members.sort_unstable_by(|a, b| a.0.cmp(&b.0)),
            Value::Hash(fields) => fields.sort_unstable(),
            Value::ExpiringHash(fields) => fields.sort_unstable(),
            Value::Stream(stream) => {
                stream.groups.sort_unstable_by(|a, b| a.name.cmp(&b.name));
                for group in &mut stream.groups {
                    group.consumers.sort_unstable_by(|a, b| a.name.cmp(&b.name));
                    group.pending.sort_unstable_by_key(|pending| pending.id);
                }
            }
        }
    }

    /// Whether newer servers misread this value's encoding: see `PADDED_ELEMENT_BYTES`. Only the
    /// strings of a stream are written in a listpack, where an element of such a size has a header
    /// of five bytes.
    pub fn suits_only_older_servers(&self) -> bool {
        let Value::Stream(stream) = self else { return false };
        let is_padded = |string: &[u8]| PADDED_ELEMENT_BYTES.contains(&(5 + string.len()));
        let mut fields = stream.entries.iter().flat_map(|entry| &entry.fields);
        fields.any(|(name, value)| is_padded(name) || is_padded(value))
    }

    /// Whether it is an empty collection, which no key may hold. An empty stream is allowed.
    pub(super) fn is_void(&self) -> bool {
        match self {
            Value::String(_) | Value::Stream(_) => false,
            Value::List(elements) | Value::Set(elements) => elements.is_empty(),
            Value::SortedSet(members) => members.is_empty(),
            Value::Hash(fields) => fields.is_empty(),
            Value::ExpiringHash(fields) => fields.is_empty(),
        }
    }

    /// Checks that commands could have built this value.
    pub fn validate(&self) -> Validation {
        const TWICE: &str = "a collection has a member or a field twice";
        check(!self.is_void(), "a collection is empty")?;
        match self {
            Value::String(_) | Value::List(_) => Ok(()),
            Value::Set(members) => distinct(members, |it| it).map(drop).ok_or(TWICE),
            Value::SortedSet(members) => {
                check(members.iter().all(|(_, score)| !score.is_nan()), "a score is not a number")?;
                distinct(members, |it| &it.0).map(drop).ok_or(TWICE)
            }
            Value::Hash(fields) => distinct(fields, |it| &it.0).map(drop).ok_or(TWICE),
            Value::ExpiringHash(fields) => distinct(fields, |it| &it.name).map(drop).ok_or(TWICE),
            Value::Stream(stream) => stream.validate(),
        }
    }
}

impl Stream {
    fn validate(&self) -> Validation {
        let mut top_id = StreamId::default();
        for entry in &self.entries {
            check(entry.id > top_id, "the entries of a stream are not in order")?;
            check(!entry.fields.is_empty(), "an entry of a stream has no field")?;
            top_id = entry.id;
        }
        let covers_entries =
            self.last_id >= top_id && self.entries_added >= self.entries.len() as u64;
        check(covers_entries, "the counters of a stream are too low")?;
        distinct(&self.groups, |it| &it.name).ok_or("a stream has a group twice")?;
        self.groups.iter().try_for_each(Group::validate)
    }

    /// The `entries_read` that Redis assumes for a group at this id, if the format has no counters.
    pub(super) fn assumed_entries_read(&self, id: StreamId) -> Option<u64> {
        match self.entries.first() {
            None => Some(0),
            Some(_) if id == self.last_id => Some(self.entries.len() as u64),
            Some(first) => (id <= first.id).then_some(u64::from(id == first.id)),
        }
    }
}

impl Group {
    fn validate(&self) -> Validation {
        let names = distinct(&self.consumers, |it| &it.name);
        let names = names.ok_or("a group has a consumer twice")?;
        let is_ordered = self.pending.is_sorted_by(|a, b| a.id < b.id);
        check(is_ordered, "the pending entries of a group are not in order")?;
        let has_consumer = |it: &Pending| names.binary_search(&&it.consumer[..]).is_ok();
        check(self.pending.iter().all(has_consumer), "a pending entry has no consumer")
    }
}

fn check(holds: bool, problem: &'static str) -> Validation {
    if holds { Ok(()) } else { Err(problem) }
}

/// The sorted names of the items. Fails if two are equal.
fn distinct<T>(items: &[T], name: fn(&T) -> &[u8]) -> Option<Vec<&[u8]>> {
    let mut names: Vec<&[u8]> = items.iter().map(name).collect();
    names.sort_unstable();
    names.is_sorted_by(|a, b| a < b).then_some(names)
}

impl StreamId {
    /// Big-endian, so that the bytes sort like the ids.
    pub(super) fn to_bytes(self) -> [u8; 16] {
        (u128::from(self.ms) << 64 | u128::from(self.sequence)).to_be_bytes()
    }

    pub(super) fn from_bytes(bytes: [u8; 16]) -> StreamId {
        let both = u128::from_be_bytes(bytes);
        StreamId { ms: (both >> 64) as u64, sequence: both as u64 }
    }
}

impl fmt::Display for StreamId {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{}-{}", self.ms, self.sequence)
    }
}

impl FromStr for StreamId {
    type Err = ();

    fn from_str(text: &str) -> Result<StreamId, ()> {
        let (ms, sequence) = text.split_once('-').ok_or(())?;
        Ok(StreamId { ms: ms.parse().map_err(drop)?, sequence: sequence.parse().map_err(drop)? })
    }
}
