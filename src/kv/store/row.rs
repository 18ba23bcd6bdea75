//! A row of the table, as it is read and as it is written, and what it adds to the store's totals.

use super::memory;
use super::tally::Tally;
use super::value::{Found, Value, collection_digest, finish_hash, pair_digest};
use crate::kv::bytes::{Bytes, Slice};
use crate::kv::collections::Collection;
use crate::kv::digest::{Digest, Sum};

/// A longer key has an allocation of its own.
pub(super) const PACKED_KEY_BYTES_MAX: usize = u8::MAX as usize;

/// A longer string has an allocation of its own.
pub(super) const PACKED_STRING_BYTES_MAX: usize = 512;

/// The digest of a string up to this length is recomputed when needed. That is cheap, and caching
/// it would enlarge a short row noticeably.
const REHASHED_STRING_BYTES_MAX: usize = 32;

/// A key with all that is stored about it.
#[derive(Clone, Copy, Debug)]
pub(super) struct Row<'a> {
    pub(super) key: Slice<'a>,
    pub(super) found: Found<'a>,
    /// See [`Header::digest`].
    pub(super) digest: Option<Digest>,
}

/// The fields of a row besides its key and value.
#[derive(Clone, Copy, Debug)]
pub(super) struct Header {
    pub(super) version: u64,
    pub(super) deadline_ms: Option<u64>,
    /// Cached digest of the key and a string. Replacing a value or changing its deadline needs the
    /// old hash, and recomputing that would read the whole old value.
    pub(super) digest: Option<Digest>,
}

/// A key or value that is not packed into its row.
#[derive(Clone, Debug)]
pub(super) enum Large {
    String(Bytes),
    Collection(Collection),
}

/// A value to be stored.
pub(super) enum NewValue<'a> {
    Packed(&'a [u8]),
    Large(Large),
}

impl Row<'_> {
    pub(super) fn header(&self) -> Header {
        let Found { version, deadline_ms, .. } = self.found;
        Header { version, deadline_ms, digest: self.digest }
    }

    /// The contribution of the row to the state hash.
    #[inline]
    fn hash(&self) -> u64 {
        let digest = self.digest.unwrap_or_else(|| match self.found.value {
            Value::String(string) => pair_digest(&self.key, &string),
            Value::Collection(collection) => collection_digest(&self.key, collection.state_hash()),
        });
        finish_hash(digest, self.found.version, self.found.deadline_ms)
    }

    #[inline]
    pub(super) fn bytes(&self) -> u64 {
        let value_bytes = match self.found.value {
            Value::String(string) => string.len(),
            Value::Collection(collection) => collection.bytes(),
        };
        (self.key.len() + value_bytes) as u64
    }

    #[inline]
    pub(super) fn elements(&self) -> u64 {
        if let Value::Collection(it) = self.found.value { it.len() as u64 } else { 0 }
    }
}

impl Header {
    /// The header of a row with this key and value.
    pub(super) fn of(
        key: &[u8],
        value: &NewValue<'_>,
        version: u64,
        deadline_ms: Option<u64>,
    ) -> Header {
        let string = match value {
            NewValue::Large(Large::String(string)) => string,
            _ => value.packed(),
        };
        let digest = (string.len() > REHASHED_STRING_BYTES_MAX).then(|| pair_digest(key, string));
        Header { version, deadline_ms, digest }
    }
}

impl Large {
    #[inline]
    pub(super) fn as_value(&self) -> Value<'_> {
        match self {
            Large::String(string) => Value::String(Slice::Shared(string)),
            Large::Collection(collection) => Value::Collection(collection),
        }
    }
}

impl<'a> NewValue<'a> {
    /// A string, for which `large` is called if it is too long to be packed.
    pub(super) fn string(string: &'a [u8], large: impl FnOnce() -> Bytes) -> NewValue<'a> {
        match string.len() <= PACKED_STRING_BYTES_MAX {
            true => NewValue::Packed(string),
            false => NewValue::Large(Large::String(large())),
        }
    }

    /// The bytes that go into the row.
    pub(super) fn packed(&self) -> &'a [u8] {
        if let NewValue::Packed(bytes) = self { bytes } else { &[] }
    }

    pub(super) fn into_large(self) -> Option<Large> {
        if let NewValue::Large(large) = self { Some(large) } else { None }
    }
}

/// Sums over all rows. A write subtracts the old row and adds the new one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Totals {
    pub(super) hashes: Sum,
    /// The size of the keys and values.
    pub(super) bytes: u64,
    /// The number of elements in collections.
    pub(super) elements: u64,
    pub(super) memory_bytes: Tally,
}

impl Totals {
    #[inline]
    pub(super) fn add(&mut self, row: &Row<'_>) {
        self.hashes.add(row.hash());
        self.bytes += row.bytes();
        self.elements += row.elements();
        self.memory_bytes.0 += memory::row_bytes(row);
    }

    #[inline]
    pub(super) fn subtract(&mut self, row: &Row<'_>) {
        self.hashes.subtract(row.hash());
        self.bytes -= row.bytes();
        self.elements -= row.elements();
        // A copy of a collection may have less spare capacity than the original, or more.
        self.memory_bytes.0 = self.memory_bytes.0.saturating_sub(memory::row_bytes(row));
    }
}
