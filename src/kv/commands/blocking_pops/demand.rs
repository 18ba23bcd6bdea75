//! What a client waits for at a key, and how much of it the key has.

use crate::kv::bytes::Bytes;
use crate::kv::collections::{CollectionType, List, SortedSet, Stream, StreamId};
use crate::kv::commands::stream;
use crate::kv::store::{Store, Value};

/// What a client waits for at a key.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Demand {
    /// An element of a list.
    List,
    /// A member of a sorted set.
    SortedSet,
    /// A stream entry after this id.
    After(StreamId),
    /// A stream entry that has not been delivered to the consumer group with this name.
    Group(Bytes),
}

/// What a key has for a [`Demand`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Supply {
    /// This many elements. An absent key has none. For a stream it is an estimate, unless it is 0.
    Elements(usize),
    /// The key has another type.
    WrongType,
    /// The key of a consumer group has another type.
    NotStream,
    /// The consumer group is absent, or its stream is.
    NoGroup,
}

impl Demand {
    pub(crate) fn supply(&self, store: &Store, key: &[u8]) -> Supply {
        let collection = match (store.find(key).map(|found| found.value), self) {
            (Some(Value::Collection(collection)), _) => collection,
            (None, Demand::Group(_)) => return Supply::NoGroup,
            (_, Demand::Group(_)) => return Supply::NotStream,
            (Some(Value::String(_)), _) => return Supply::WrongType,
            (None, _) => return Supply::Elements(0),
        };
        let elements = match self {
            Demand::List => List::of(collection).map(List::len),
            Demand::SortedSet => SortedSet::of(collection).map(SortedSet::len),
            Demand::After(id) => Stream::of(collection).map(|it| usize::from(it.top_id() > *id)),
            Demand::Group(name) => {
                let Some(stream) = Stream::of(collection) else { return Supply::NotStream };
                let Some(group) = stream.group(name) else { return Supply::NoGroup };
                Some(stream::undelivered(stream, group.cursor))
            }
        };
        elements.map_or(Supply::WrongType, Supply::Elements)
    }
}

impl Supply {
    /// The number of elements, which is 0 for a key that the command would fail on.
    pub(crate) fn elements(self) -> usize {
        if let Supply::Elements(count) = self { count } else { 0 }
    }
}
