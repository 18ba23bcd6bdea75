//! What the store holds under a key, and its hash.

use super::table::{collection_digest, finish_hash, pair_digest};
use crate::kv::bytes::{Bytes, Slice};
use crate::kv::collections::Collection;
use crate::rdb;

/// A value with its version and deadline.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct Versioned {
    /// The value. It is empty if the key holds a collection.
    pub value: Bytes,
    /// The log index of the last entry that wrote the value or its deadline: the same on every
    /// server.
    pub version: u64,
    /// When the key expires, if ever: a log time or, with the top bit set, a time of day.
    pub deadline_ms: Option<u64>,
}

/// What the store holds under a key, borrowed from it.
#[derive(Clone, Copy, Debug)]
pub(in crate::kv) struct Found<'a> {
    pub(in crate::kv) value: Value<'a>,
    /// See [`Versioned::version`].
    pub(in crate::kv) version: u64,
    /// See [`Versioned::deadline_ms`].
    pub(in crate::kv) deadline_ms: Option<u64>,
}

/// A value of any type.
#[derive(Clone, Copy, Debug)]
pub(in crate::kv) enum Value<'a> {
    String(Slice<'a>),
    Collection(&'a Collection),
}

impl From<Found<'_>> for Versioned {
    fn from(Found { value, version, deadline_ms }: Found<'_>) -> Versioned {
        let value = if let Value::String(it) = value { it.to_bytes() } else { Bytes::default() };
        Versioned { value, version, deadline_ms }
    }
}

impl Value<'_> {
    /// What TYPE returns.
    pub(in crate::kv) fn type_name(self) -> &'static str {
        match self {
            Value::String(_) => "string",
            Value::Collection(collection) => collection.type_name(),
        }
    }

    /// A copy in the form that DUMP and an export encode.
    pub(in crate::kv) fn to_rdb(self) -> rdb::Value {
        match self {
            Value::String(string) => rdb::Value::String(string.to_vec()),
            Value::Collection(collection) => collection.to_rdb(),
        }
    }
}

impl Found<'_> {
    /// The contribution of the key to the state hash, recomputed from every byte.
    pub(in crate::kv) fn recomputed_hash(&self, key: &[u8]) -> u64 {
        let digest = match self.value {
            Value::String(string) => pair_digest(key, &string),
            Value::Collection(it) => collection_digest(key, it.recomputed_hash()),
        };
        finish_hash(digest, self.version, self.deadline_ms)
    }
}
