//! What the store holds under a key, and its hash.

use std::ops::Range;

use byteview::ByteView;

use super::patched::PatchedString;
use super::table::{collection_digest, finish_hash, pair_digest};
use super::{Clock, StoredDeadline};
use crate::kv::bytes::{Bytes, Slice};
use crate::kv::collections::Collection;
use crate::kv::rdb;

/// A substring shares the memory of its string if it leaves out at most this fraction.
const UNUSED_DIVISOR: usize = 16;

/// A value with its version and deadline.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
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
    pub(in crate::kv) deadline: Option<StoredDeadline>,
}

/// A value of any type.
#[derive(Clone, Copy, Debug)]
pub(in crate::kv) enum Value<'a> {
    String(StoredString<'a>),
    Collection(&'a Collection),
}

/// The string of a key.
#[derive(Clone, Copy, Debug)]
pub(in crate::kv) enum StoredString<'a> {
    Plain(Slice<'a>),
    Patched(&'a PatchedString),
}

impl<'a> StoredString<'a> {
    pub(in crate::kv) const EMPTY: StoredString<'static> = StoredString::Plain(Slice::Packed(&[]));

    #[inline]
    pub(in crate::kv) fn len(self) -> usize {
        match self {
            StoredString::Plain(string) => string.len(),
            StoredString::Patched(string) => string.len(),
        }
    }

    pub(in crate::kv) fn is_patched(self) -> bool {
        matches!(self, StoredString::Patched(_))
    }

    /// All bytes in one piece. A patched string may have to be copied, which an entry must pay for.
    #[inline]
    pub(in crate::kv) fn joined(self) -> Slice<'a> {
        match self {
            StoredString::Plain(string) => string,
            StoredString::Patched(string) => Slice::Shared(string.joined()),
        }
    }

    /// Like [`joined`](Self::joined), it may copy all of a patched string.
    pub(in crate::kv) fn to_bytes(self) -> Bytes {
        self.joined().to_bytes()
    }

    pub(in crate::kv) fn to_patched(self) -> PatchedString {
        match self {
            StoredString::Plain(string) => PatchedString::new(string.to_bytes()),
            StoredString::Patched(string) => string.clone(),
        }
    }

    /// Takes no longer than reading `other`.
    pub(in crate::kv) fn equals(self, other: &[u8]) -> bool {
        self.len() == other.len() && *self.joined() == *other
    }

    /// Calls `visit` with consecutive pieces of a range within the string.
    pub(in crate::kv) fn for_each_piece(self, range: Range<usize>, mut visit: impl FnMut(&[u8])) {
        match self {
            StoredString::Plain(string) => visit(&string[range]),
            StoredString::Patched(string) => string.for_each_piece(range, &mut visit),
        }
    }

    /// A range within the string, for a reply. It is a copy unless it is nearly the whole string.
    /// If short ranges were shared, one byte could keep a megabyte alive beyond any limit.
    pub(in crate::kv) fn substring(self, range: Range<usize>) -> Bytes {
        let unused_bytes = self.len() - range.len();
        let is_nearly_all = unused_bytes <= self.len() / UNUSED_DIVISOR;
        match self {
            _ if unused_bytes == 0 => self.to_bytes(),
            StoredString::Plain(Slice::Shared(string)) if is_nearly_all => string.slice(range),
            _ => self.copy_range(range),
        }
    }

    /// A copy of a range within the string.
    pub(in crate::kv) fn copy_range(self, range: Range<usize>) -> Bytes {
        let mut copy = ByteView::with_size(range.len());
        let mut buffer = copy.get_mut().expect("a new buffer is not shared");
        let mut end = 0;
        self.for_each_piece(range, |piece| {
            buffer[end..end + piece.len()].copy_from_slice(piece);
            end += piece.len();
        });
        drop(buffer);
        copy.into()
    }

    /// 0 beyond the end of the string.
    pub(in crate::kv) fn byte(self, index: usize) -> u8 {
        let mut byte = 0;
        if index < self.len() {
            self.for_each_piece(index..index + 1, |piece| byte |= piece.first().unwrap_or(&0));
        }
        byte
    }
}

impl From<Found<'_>> for Versioned {
    fn from(Found { value, version, deadline }: Found<'_>) -> Versioned {
        let value = if let Value::String(it) = value { it.to_bytes() } else { Bytes::default() };
        Versioned { value, version, deadline_ms: deadline.map(u64::from) }
    }
}

impl Value<'_> {
    /// How many bytes are hashed when the value moves to another key.
    pub(in crate::kv) fn rehashed_bytes(self) -> usize {
        if let Value::String(StoredString::Plain(it)) = self { it.len() } else { 0 }
    }

    /// What TYPE returns.
    pub(in crate::kv) fn type_name(self) -> &'static str {
        match self {
            Value::String(_) => "string",
            Value::Collection(collection) => collection.type_name(),
        }
    }

    /// A copy in the form that DUMP and an export encode.
    pub(in crate::kv) fn to_rdb(self, clock: Clock) -> rdb::Value {
        match self {
            Value::String(string) => rdb::Value::String(string.joined().to_vec()),
            Value::Collection(collection) => collection.to_rdb(clock),
        }
    }
}

impl Found<'_> {
    /// The contribution of the key to the state hash, recomputed from every byte.
    pub(in crate::kv) fn recomputed_hash(&self, key: &[u8]) -> u64 {
        let digest = match self.value {
            Value::String(StoredString::Plain(string)) => pair_digest(key, &string),
            Value::String(patched) => PatchedString::new(patched.to_bytes()).digest(key),
            Value::Collection(it) => collection_digest(key, it.recomputed_hash()),
        };
        finish_hash(digest, self.version, self.deadline)
    }
}
