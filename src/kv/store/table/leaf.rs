//! A row, with its hash and its size, and the *leaf* that packs a few rows into one buffer.
//!
//! An allocation for each key and value would cost more than most of them are long. A row is
//! therefore a sequence of bytes, directly followed by the next row:
//!
//! ```text
//! key length │ key │ flags │ version │ deadline, if any │ digest, if cached │ value
//!     1               1         8              8                   8
//! ```
//!
//! A long key, a long string or a collection is *large*. It is kept beside the buffer and is empty
//! in the row. That bounds the bytes that a write must move or copy, and lets replies share a long
//! string.

use std::hint::black_box;
use std::ops::Range;
use std::sync::OnceLock;
use std::{array, mem};

use crate::kv::bytes::{Bytes, Slice};
use crate::kv::collections::Collection;
use crate::kv::digest::{Digest, Kind};
use crate::kv::store::StoredDeadline;
use crate::kv::store::patched::PatchedString;
use crate::kv::store::value::StoredString::{Patched, Plain};
use crate::kv::store::value::{Found, Value, Versioned};

/// The first write to a leaf after a clone copies all of its rows.
pub(super) const LEAF_ROWS: usize = 16;

const HAS_DEADLINE: u8 = 1;
const HAS_DIGEST: u8 = 2;

/// A longer key has an allocation of its own.
pub(in crate::kv::store) const PACKED_KEY_BYTES_MAX: usize = u8::MAX as usize;

/// A longer string has an allocation of its own.
pub(in crate::kv::store) const PACKED_STRING_BYTES_MAX: usize = 512;

/// The digest of a string up to this length is recomputed when needed. That is cheap, and caching
/// it would enlarge a short row noticeably.
const REHASHED_STRING_BYTES_MAX: usize = 32;

/// A row's share of its leaf (7), the hash index (18), the key order (6) and the SCAN order (15).
const ROW_OVERHEAD_BYTES: usize = 46;

/// A row's share of the index of deadlines.
const DEADLINE_OVERHEAD_BYTES: usize = 15;

/// The size of the reference count in front of a string.
const REFERENCE_COUNT_BYTES: usize = 8;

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

    /// The memory that the row takes, with averages for what depends on history.
    #[inline]
    pub(in crate::kv::store) fn memory_bytes(&self) -> u64 {
        let key = string_bytes(self.key);
        let value = match self.found.value {
            Value::String(Plain(string)) => string_bytes(string),
            Value::String(Patched(string)) => long_string_bytes(string.len()),
            Value::Collection(collection) => size_of::<Large>() + collection.memory_bytes(),
        };
        let header = with_rounding(1 + header_bytes(self.header()));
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

/// Up to [`LEAF_ROWS`] rows.
#[derive(Debug, Default)]
pub(super) struct Leaf {
    len: u8,
    /// Row `at` is `bytes[offsets[at]..offsets[at + 1]]`.
    offsets: [u16; LEAF_ROWS + 1],
    pub(super) bytes: Vec<u8>,
    /// The bits [`key_bit`] and [`value_bit`] are set for what is large.
    large_bits: u32,
    /// One item for each bit that is set, in the order of the bits.
    pub(super) large: Vec<Large>,
    /// Copies of the rows for `Store::get`, which returns a reference. A write drops them.
    unpacked: OnceLock<Box<Unpacked>>,
}

type Unpacked = [Option<(Bytes, Versioned)>; LEAF_ROWS];

/// A row that has been taken out of its leaf.
pub(super) struct Detached {
    bytes: Vec<u8>,
    key: Option<Large>,
    pub(super) value: Option<Large>,
}

fn key_bit(at: usize) -> u32 {
    1 << (2 * at)
}

fn value_bit(at: usize) -> u32 {
    2 << (2 * at)
}

impl Leaf {
    #[inline]
    pub(super) fn key(&self, at: usize) -> Slice<'_> {
        if let Some(Large::String(key)) = self.large(key_bit(at)) {
            return Slice::Shared(key);
        }
        Slice::Packed(&self.bytes[self.key_range(at)])
    }

    #[inline]
    pub(super) fn get(&self, at: usize) -> Row<'_> {
        let flags_at = self.key_range(at).end;
        let flags = self.bytes[flags_at];
        let mut rest = &self.bytes[flags_at + 1..self.range(at).end];
        let mut number = || {
            let (bytes, after) = rest.split_first_chunk().expect("the flags match the row");
            rest = after;
            u64::from_le_bytes(*bytes)
        };
        let version = number();
        let deadline = (flags & HAS_DEADLINE != 0).then(&mut number).map(StoredDeadline::from);
        let digest = (flags & HAS_DIGEST != 0).then(number).map(Digest::from_bits);
        let value = self.large(value_bit(at));
        let value = value.map_or(Value::String(Plain(Slice::Packed(rest))), Large::as_value);
        Row { key: self.key(at), found: Found { value, version, deadline }, digest }
    }

    /// The bytes of a row, to prefetch.
    #[inline]
    pub(super) fn packed(&self, at: usize) -> &[u8] {
        &self.bytes[self.range(at)]
    }

    /// Prefetches the fields that lead to a row, and those that a write checks.
    #[inline]
    pub(super) fn prefetch(&self, at: usize) {
        black_box((self.packed(at).len(), self.large.len(), self.unpacked.get().is_some()));
    }

    pub(super) fn unpacked(&self, at: usize) -> &(Bytes, Versioned) {
        let unpack = |at| {
            let row = (at < usize::from(self.len)).then(|| self.get(at))?;
            Some((row.key.to_bytes(), Versioned::from(row.found)))
        };
        let rows = self.unpacked.get_or_init(|| Box::new(array::from_fn(unpack)));
        rows[at].as_ref().expect("the row exists")
    }

    /// Must precede every write.
    pub(super) fn drop_unpacked(&mut self) {
        self.unpacked.take();
    }

    #[inline]
    pub(super) fn large_value(&self, at: usize) -> Option<&Large> {
        self.large(value_bit(at))
    }

    pub(super) fn large_value_mut(&mut self, at: usize) -> Option<&mut Large> {
        self.large_position(value_bit(at)).ok().map(|position| &mut self.large[position])
    }

    pub(super) fn push(&mut self, key: &[u8], header: RowHeader, value: NewValue<'_>) {
        let at = usize::from(self.len);
        self.offsets[at + 1] = self.offsets[at];
        self.len += 1;
        let mut packed_key = key;
        if key.len() > PACKED_KEY_BYTES_MAX {
            self.replace_large(key_bit(at), Some(Large::String(Bytes::from(key))));
            packed_key = &[];
        }
        let length = 1 + packed_key.len() + header_bytes(header) + value.packed().len();
        let row = self.resize(at, self.range(at), length);
        row[0] = u8::try_from(packed_key.len()).expect("a packed key is short");
        row[1..=packed_key.len()].copy_from_slice(packed_key);
        self.set(at, header, value);
    }

    /// Replaces all of a row but its key. Returns the old value if it was large.
    pub(super) fn set(
        &mut self,
        at: usize,
        header: RowHeader,
        value: NewValue<'_>,
    ) -> Option<Large> {
        let (range, packed) = (self.key_range(at).end..self.range(at).end, value.packed());
        let bytes = self.resize(at, range, header_bytes(header) + packed.len());
        write_header(bytes, header).copy_from_slice(packed);
        self.replace_large(value_bit(at), value.into_large())
    }

    pub(super) fn set_header(&mut self, at: usize, header: RowHeader) {
        let start = self.key_range(at).end;
        let range = start..start + header_bytes(self.get(at).header());
        write_header(self.resize(at, range, header_bytes(header)), header);
    }

    pub(super) fn pop(&mut self) -> Detached {
        self.len -= 1;
        let at = usize::from(self.len);
        let bytes = self.packed(at).to_vec();
        self.bytes.truncate(self.range(at).start);
        let value = self.replace_large(value_bit(at), None);
        Detached { bytes, key: self.replace_large(key_bit(at), None), value }
    }

    /// Replaces a whole row. Returns the old value if it was large.
    pub(super) fn replace(&mut self, at: usize, row: Detached) -> Option<Large> {
        self.resize(at, self.range(at), row.bytes.len()).copy_from_slice(&row.bytes);
        self.replace_large(key_bit(at), row.key);
        self.replace_large(value_bit(at), row.value)
    }

    #[inline]
    fn range(&self, at: usize) -> Range<usize> {
        usize::from(self.offsets[at])..usize::from(self.offsets[at + 1])
    }

    #[inline]
    fn key_range(&self, at: usize) -> Range<usize> {
        let start = usize::from(self.offsets[at]);
        start + 1..start + 1 + usize::from(self.bytes[start])
    }

    /// Gives a part of row `at` a new length, and returns it to be filled.
    #[inline]
    fn resize(&mut self, at: usize, part: Range<usize>, length: usize) -> &mut [u8] {
        let end = part.start + length;
        if end != part.end {
            self.move_tail(at, part.end, end);
        }
        &mut self.bytes[part.start..end]
    }

    /// Moves the bytes from offset `from` on, which is in row `at` or at its end, to `to`.
    fn move_tail(&mut self, at: usize, from: usize, to: usize) {
        let (rows, old_total) = (usize::from(self.len), self.bytes.len());
        let total = old_total - from + to;
        if total > self.bytes.capacity() {
            // The rows still to come probably have a similar size.
            self.bytes = with_capacity(&self.bytes, allocated_bytes(total * LEAF_ROWS / rows));
        }
        self.bytes.resize(total.max(old_total), 0);
        self.bytes.copy_within(from..old_total, to);
        self.bytes.truncate(total);
        for offset in &mut self.offsets[at + 1..=rows] {
            *offset = u16::try_from(usize::from(*offset) - from + to).expect("a leaf is small");
        }
        // The margin keeps a leaf at the limit of a size class from moving back and forth.
        if rows == LEAF_ROWS && allocated_bytes(total + total / 32) < self.bytes.capacity() {
            self.bytes = with_capacity(&self.bytes, allocated_bytes(total));
        }
    }

    #[inline]
    fn large(&self, bit: u32) -> Option<&Large> {
        if self.large_bits & bit == 0 {
            return None;
        }
        self.large_position(bit).ok().map(|position| &self.large[position])
    }

    /// Where the item of a bit is in `large`, or else where it would go.
    #[inline]
    fn large_position(&self, bit: u32) -> Result<usize, usize> {
        let position = (self.large_bits & (bit - 1)).count_ones() as usize;
        if self.large_bits & bit != 0 { Ok(position) } else { Err(position) }
    }

    fn replace_large(&mut self, bit: u32, new: Option<Large>) -> Option<Large> {
        match (self.large_position(bit), new) {
            (Ok(position), Some(new)) => Some(mem::replace(&mut self.large[position], new)),
            (Ok(position), None) => {
                self.large_bits &= !bit;
                let old = self.large.remove(position);
                if self.large.is_empty() {
                    self.large = Vec::new();
                }
                Some(old)
            }
            (Err(position), Some(new)) => {
                self.large_bits |= bit;
                self.large.insert(position, new);
                None
            }
            (Err(_), None) => None,
        }
    }
}

impl Clone for Leaf {
    fn clone(&self) -> Leaf {
        let bytes = with_capacity(&self.bytes, self.bytes.capacity());
        Leaf { bytes, large: self.large.clone(), unpacked: OnceLock::new(), ..*self }
    }
}

/// A copy. Shrinking a vector in place would often leave it in its old size class.
fn with_capacity(bytes: &[u8], capacity: usize) -> Vec<u8> {
    let mut copy = Vec::with_capacity(capacity);
    copy.extend_from_slice(bytes);
    copy
}

fn header_bytes(header: RowHeader) -> usize {
    1 + 8 * (1 + usize::from(header.deadline.is_some()) + usize::from(header.digest.is_some()))
}

/// Returns the bytes after the header.
fn write_header(bytes: &mut [u8], header: RowHeader) -> &mut [u8] {
    let RowHeader { version, deadline, digest } = header;
    bytes[0] = deadline.map_or(0, |_| HAS_DEADLINE) | digest.map_or(0, |_| HAS_DIGEST);
    let mut end = 1;
    let mut write = |number: u64| {
        bytes[end..end + 8].copy_from_slice(&number.to_le_bytes());
        end += 8;
    };
    write(version);
    deadline.map(u64::from).into_iter().for_each(&mut write);
    digest.map(Digest::to_bits).into_iter().for_each(write);
    &mut bytes[end..]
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
fn allocated_bytes(bytes: usize) -> usize {
    bytes.next_multiple_of((bytes.next_power_of_two() / 8).max(16))
}
