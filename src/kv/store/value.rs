//! What the store holds under a key, and its hash.

use super::clock::Clock;
use crate::kv::bytes::{Bytes, Slice};
use crate::kv::collections::Collection;
use crate::kv::digest::{Digest, Kind};

/// A value with its version and deadline.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Versioned {
    /// The value.
    pub value: Bytes,
    /// The log index of the last entry that wrote the value or its deadline: the same on every
    /// server.
    pub version: u64,
    /// When the key expires, if ever: a log time or, with the top bit set, a time of day.
    pub deadline_ms: Option<u64>,
    /// Cached digest of the key and the value. Replacing a value or changing its deadline needs the
    /// old hash, and recomputing that would read the whole old value.
    pub(super) digest: Digest,
    pub(super) collection: Option<Collection>,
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

impl Value<'_> {
    /// What TYPE returns.
    pub(in crate::kv) fn type_name(self) -> &'static str {
        match self {
            Value::String(_) => "string",
            Value::Collection(collection) => collection.type_name(),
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

impl Versioned {
    /// What the value adds to `Store::bytes`.
    pub(super) fn bytes(&self) -> usize {
        self.collection.as_ref().map_or(self.value.len(), Collection::bytes)
    }

    pub(super) fn new(
        key: &[u8],
        value: Bytes,
        version: u64,
        deadline_ms: Option<u64>,
    ) -> Versioned {
        let digest = pair_digest(key, &value);
        Versioned { value, version, deadline_ms, digest, collection: None }
    }

    pub(super) fn as_found(&self) -> Found<'_> {
        let string = Value::String(Slice::Shared(&self.value));
        let value = self.collection.as_ref().map_or(string, Value::Collection);
        Found { value, version: self.version, deadline_ms: self.deadline_ms }
    }

    pub(in crate::kv) fn is_expired(&self, clock: Clock) -> bool {
        self.deadline_ms.is_some_and(|deadline_ms| clock.has_reached(deadline_ms))
    }

    /// The hash of the key, value, version and deadline.
    pub(super) fn hash(&self) -> u64 {
        finish_hash(self.digest, self.version, self.deadline_ms)
    }

    /// Like `hash`, but ignores the cached digest.
    pub(super) fn recomputed_hash(&self, key: &[u8]) -> u64 {
        self.as_found().recomputed_hash(key)
    }
}

/// The contribution of one key to the state hash.
pub(in crate::kv) fn pair_hash(
    key: &[u8],
    value: &[u8],
    version: u64,
    deadline_ms: Option<u64>,
) -> u64 {
    finish_hash(pair_digest(key, value), version, deadline_ms)
}

pub(super) fn pair_digest(key: &[u8], value: &[u8]) -> Digest {
    Digest::of(Kind::Pair).bytes(key).bytes(value)
}

pub(super) fn collection_digest(key: &[u8], contents_hash: u64) -> Digest {
    Digest::of(Kind::CollectionPair).bytes(key).number(contents_hash)
}

pub(super) fn finish_hash(digest: Digest, version: u64, deadline_ms: Option<u64>) -> u64 {
    // As a deadline, `u64::MAX` is the end of time, and so equivalent to none.
    digest.number(version).number(deadline_ms.unwrap_or(u64::MAX)).value()
}
