//! A row: its parts, the encoding of its header, its hash and its size.
//!
//! Most keys and values are shorter than the overhead of an allocation. A row is therefore a
//! sequence of bytes in the buffer of a [row group](super::row_group):
//!
//! ```text
//! key length │ key │ flags │ version │ deadline, if any │ digest, if cached │ value
//!     1               1      3 to 8        usually 6               8
//! ```
//!
//! A long key, a long string or a collection is *large*. It is kept beside the buffer. That bounds
//! the bytes that a write must move or copy, and lets replies share a long string. A large value is
//! empty in the row. In place of a long key, the row has its SCAN position, which would be slow to
//! compute.

use crate::kv::bytes::{Bytes, Slice};
use crate::kv::collections::Collection;
use crate::kv::digest::{Digest, Kind};
use crate::kv::store::StoredDeadline;
use crate::kv::store::patched::PatchedString;
use crate::kv::store::value::StoredString::{Patched, Plain};
use crate::kv::store::value::{Found, Value};

/// The flags hold the length of the version minus one, the length of the deadline, and this bit.
const VERSION_MASK: u8 = 0b111;
const DEADLINE_SHIFT: u32 = 4;
const HAS_DIGEST: u8 = 0b1000;

/// A version takes at least this many bytes. When a version needs another byte, the later rows of
/// its group must move, which should be rare.
const VERSION_BYTES_MIN: usize = 3;

/// A longer key has an allocation of its own.
pub(in crate::kv::store) const PACKED_KEY_BYTES_MAX: usize = u8::MAX as usize;

/// A longer string has an allocation of its own.
pub(in crate::kv::store) const PACKED_STRING_BYTES_MAX: usize = 512;

/// The digest of a string up to this length is recomputed when needed. That is cheap, and caching
/// it would enlarge a short row noticeably.
const REHASHED_STRING_BYTES_MAX: usize = 256;

// A row is charged somewhat more than it takes. Servers compare their charge with the limits of the
// other members, so a lower charge would overfill a member that runs an earlier release.

/// A row's share of its row group, the hash index, the key order and the SCAN order.
const ROW_OVERHEAD_BYTES: usize = 46;

/// A row's share of the index of deadlines.
const DEADLINE_OVERHEAD_BYTES: usize = 15;

/// A longer string is charged for a digest.
const UNCHARGED_DIGEST_STRING_BYTES_MAX: usize = 32;

/// The size of the reference count in front of a string or a buffer.
pub(super) const REFERENCE_COUNT_BYTES: usize = 8;

/// The part of an allocation that is never touched takes no memory, in units of this size.
const PAGE_BYTES: usize = 4096;

/// A key with all that is stored about it.
#[derive(Clone, Copy, Debug)]
pub(in crate::kv::store) struct Row<'a> {
    pub(in crate::kv::store) key: Slice<'a>,
    pub(in crate::kv::store) found: Found<'a>,
    /// See [`RowHeader::digest`].
    pub(in crate::kv::store) digest: Option<Digest>,
}

/// The fields of a row besides its key and value.
#[derive(Clone, Copy, Debug)]
pub(in crate::kv::store) struct RowHeader {
    pub(in crate::kv::store) version: u64,
    pub(in crate::kv::store) deadline: Option<StoredDeadline>,
    /// Cached digest of the key and a string. Replacing a value or changing its deadline needs the
    /// old hash, and recomputing that would read the whole old value.
    pub(in crate::kv::store) digest: Option<Digest>,
}

/// A key or value that is not packed into its row.
#[derive(Clone, Debug)]
pub(in crate::kv) enum Large {
    String(Bytes),
    Patched(PatchedString),
    Collection(Collection),
}

/// A value to be stored.
pub(in crate::kv::store) enum NewValue<'a> {
    Packed(&'a [u8]),
    Large(Large),
}

impl Row<'_> {
    pub(in crate::kv::store) fn header(&self) -> RowHeader {
        let Found { version, deadline, .. } = self.found;
        RowHeader { version, deadline, digest: self.digest }
    }

    /// The contribution of the row to the state hash.
    #[inline]
    pub(in crate::kv::store) fn hash(&self) -> u64 {
        let digest = self.digest.unwrap_or_else(|| match self.found.value {
            Value::String(Plain(string)) => pair_digest(&self.key, &string),
            Value::String(Patched(string)) => string.digest(&self.key),
            Value::Collection(collection) => collection_digest(&self.key, collection.state_hash()),
        });
        finish_hash(digest, self.found.version, self.found.deadline)
    }

    #[inline]
    pub(in crate::kv::store) fn bytes(&self) -> u64 {
        let value_bytes = match self.found.value {
            Value::String(string) => string.len(),
            Value::Collection(collection) => collection.bytes(),
        };
        (self.key.len() + value_bytes) as u64
    }

    #[inline]
    pub(in crate::kv::store) fn elements(&self) -> u64 {
        if let Value::Collection(it) = self.found.value { it.len() as u64 } else { 0 }
    }

    /// The memory that the row is charged, with averages for what depends on history.
    #[inline]
    pub(in crate::kv::store) fn memory_bytes(&self) -> u64 {
        let key = string_bytes(self.key);
        let (value, has_digest) = match self.found.value {
            Value::String(Plain(it)) => {
                (string_bytes(it), it.len() > UNCHARGED_DIGEST_STRING_BYTES_MAX)
            }
            Value::String(Patched(it)) => (long_string_bytes(it.len()), false),
            Value::Collection(it) => (size_of::<Large>() + it.memory_bytes(), false),
        };
        let numbers = 1 + usize::from(self.found.deadline.is_some()) + usize::from(has_digest);
        let header = with_rounding(2 + 8 * numbers);
        let deadline = self.found.deadline.map_or(0, |_| DEADLINE_OVERHEAD_BYTES);
        (ROW_OVERHEAD_BYTES + key + header + deadline + value) as u64
    }
}

impl RowHeader {
    /// The header of a row with this key and value.
    pub(in crate::kv::store) fn of(
        key: &[u8],
        value: &NewValue<'_>,
        version: u64,
        deadline: Option<StoredDeadline>,
    ) -> RowHeader {
        let string = match value {
            NewValue::Large(Large::String(string)) => string,
            _ => value.packed(),
        };
        let digest = (string.len() > REHASHED_STRING_BYTES_MAX).then(|| pair_digest(key, string));
        RowHeader { version, deadline, digest }
    }

    /// Decodes the header at the start of `bytes`, and returns the bytes after it.
    #[inline]
    pub(super) fn read(bytes: &[u8]) -> (RowHeader, &[u8]) {
        let (flags, mut rest) = bytes.split_first().expect("a row has flags");
        let mut number = |length: u8| {
            let number = read_number(rest, length.into());
            let after = &rest[length.into()..];
            rest = after;
            number
        };
        let version = number((flags & VERSION_MASK) + 1);
        let deadline_bytes = flags >> DEADLINE_SHIFT;
        let deadline = (deadline_bytes > 0).then(|| number(deadline_bytes).rotate_right(1).into());
        let digest = (flags & HAS_DIGEST != 0).then(|| Digest::from_bits(number(8)));
        (RowHeader { version, deadline, digest }, rest)
    }

    #[inline]
    pub(super) fn encode(self) -> EncodedHeader {
        let mut encoded = EncodedHeader { bytes: [0; _], length: 1 };
        let mut flags = encoded.push(self.version, VERSION_BYTES_MIN) - 1;
        if let Some(deadline) = self.deadline {
            // The top bit selects the clock. It is rotated to the bottom, or every deadline on the
            // time-of-day clock would take eight bytes.
            flags |= encoded.push(u64::from(deadline).rotate_left(1), 1) << DEADLINE_SHIFT;
        }
        if let Some(digest) = self.digest {
            encoded.push(digest.to_bits(), 8);
            flags |= HAS_DIGEST;
        }
        encoded.bytes[0] = flags;
        encoded
    }
}

/// The flags, and up to three numbers in little-endian order.
pub(super) struct EncodedHeader {
    bytes: [u8; 1 + 3 * 8],
    length: usize,
}

impl EncodedHeader {
    #[inline]
    pub(super) fn bytes(&self) -> &[u8] {
        &self.bytes[..self.length]
    }

    /// Appends a number without its leading zeros, and returns its length.
    #[inline]
    fn push(&mut self, number: u64, length_min: usize) -> u8 {
        let length = (8 - number.leading_zeros() as usize / 8).max(length_min);
        self.bytes[self.length..][..8].copy_from_slice(&number.to_le_bytes());
        self.length += length;
        length as u8
    }
}

#[inline]
fn read_number(bytes: &[u8], length: usize) -> u64 {
    match bytes.first_chunk() {
        Some(word) => u64::from_le_bytes(*word) & u64::MAX >> (64 - 8 * length),
        None => bytes[..length].iter().rfold(0, |number, byte| number << 8 | u64::from(*byte)),
    }
}

/// Detaches a value of any size from its row. Cloning a collection takes constant time.
impl From<Value<'_>> for Large {
    fn from(value: Value<'_>) -> Large {
        match value {
            Value::String(Patched(string)) => Large::Patched(string.clone()),
            Value::String(string) => Large::String(string.to_bytes()),
            Value::Collection(collection) => Large::Collection(collection.clone()),
        }
    }
}

impl Large {
    #[inline]
    pub(in crate::kv::store) fn as_value(&self) -> Value<'_> {
        match self {
            Large::String(string) => Value::String(Plain(Slice::Shared(string))),
            Large::Patched(string) => Value::String(Patched(string)),
            Large::Collection(collection) => Value::Collection(collection),
        }
    }
}

impl<'a> NewValue<'a> {
    /// A string, for which `large` is called if it is too long to be packed.
    pub(in crate::kv::store) fn string(
        string: &'a [u8],
        large: impl FnOnce() -> Bytes,
    ) -> NewValue<'a> {
        match string.len() <= PACKED_STRING_BYTES_MAX {
            true => NewValue::Packed(string),
            false => NewValue::Large(Large::String(large())),
        }
    }

    /// The bytes that go into the row.
    pub(in crate::kv::store) fn packed(&self) -> &'a [u8] {
        if let NewValue::Packed(bytes) = self { bytes } else { &[] }
    }

    pub(in crate::kv::store) fn into_large(self) -> Option<Large> {
        if let NewValue::Large(large) = self { Some(large) } else { None }
    }
}

pub(in crate::kv::store) fn pair_digest(key: &[u8], value: &[u8]) -> Digest {
    Digest::of(Kind::Pair).bytes(key).bytes(value)
}

pub(in crate::kv::store) fn collection_digest(key: &[u8], contents_hash: u64) -> Digest {
    Digest::of(Kind::CollectionPair).bytes(key).number(contents_hash)
}

pub(in crate::kv::store) fn finish_hash(
    digest: Digest,
    version: u64,
    deadline: Option<StoredDeadline>,
) -> u64 {
    // As a deadline, `u64::MAX` is the end of time, and so equivalent to none.
    digest.number(version).number(deadline.map_or(u64::MAX, u64::from)).value()
}

#[inline]
fn string_bytes(string: Slice<'_>) -> usize {
    match string {
        Slice::Packed(bytes) => with_rounding(bytes.len()),
        Slice::Shared(bytes) => long_string_bytes(bytes.len()),
    }
}

fn long_string_bytes(length: usize) -> usize {
    let bytes = REFERENCE_COUNT_BYTES + length;
    size_of::<Large>() + allocated_bytes(bytes).min(bytes + PAGE_BYTES)
}

/// Packed bytes, with their average share of the unused end of their buffer.
#[inline]
fn with_rounding(bytes: usize) -> usize {
    bytes + bytes / 8
}

/// An upper estimate of what an allocation takes: many allocators have four sizes per doubling.
pub(super) fn allocated_bytes(bytes: usize) -> usize {
    bytes.next_multiple_of((bytes.next_power_of_two() / 8).max(16))
}
