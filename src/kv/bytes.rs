//! The byte strings used for keys, values and replies.

use std::borrow::Borrow;
use std::fmt;
use std::hint::black_box;
use std::ops::{Deref, Range};

use byteview::ByteView;
use serde::{Deserialize, Serialize};

/// The allocator gives a longer string pages of its own, so moving it would free nothing.
const MOVED_BYTES_MAX: usize = 1 << 20;

/// An immutable byte string that is cheap to clone: inline when short, reference-counted when long.
///
/// Up to 20 bytes, enough for most keys, are stored inline. A longer string takes one allocation
/// that starts with its reference count (or is a slice of a frame that does), so cloning or
/// dropping it costs at most one cache miss.
///
/// The store copies bytes out of a log entry instead of sharing them. The log frees its entries at
/// other times and on another thread, so shared memory would be freed in no useful order. Code that
/// needs the bytes for about as long as the log does shares the entry's memory.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Bytes(ByteView);

impl Bytes {
    /// Overwrites `self` with a copy of `bytes`, reusing the allocation if it is unshared and has
    /// the same length. A SET that replaces a value therefore usually allocates nothing.
    pub fn copy_from(&mut self, bytes: &[u8]) {
        if self.len() == bytes.len()
            && let Some(mut buffer) = self.0.get_mut()
        {
            return buffer.copy_from_slice(bytes);
        }
        *self = Bytes::from(bytes);
    }

    /// A part that shares the memory of the whole.
    pub(super) fn slice(&self, range: Range<usize>) -> Bytes {
        Bytes(self.0.slice(range))
    }

    /// Prefetches the reference counts of a few dozen strings that are about to be cloned or
    /// dropped, so that the cache misses overlap instead of following one another.
    pub fn prefetch_ref_counts<'a>(all: impl Iterator<Item = &'a Bytes>) {
        // Without `black_box` the compiler would remove the reads.
        black_box(all.filter(|bytes| bytes.0.ref_count() == 1).count());
    }

    /// Moves to a new allocation, unless others than the caller hold references to the old one.
    /// Returns the number of bytes copied.
    pub(super) fn defragment(&mut self, own_references: u64) -> usize {
        if self.0.ref_count() > own_references || self.len() > MOVED_BYTES_MAX {
            return 0;
        }
        *self = Bytes::from(&self[..]);
        self.len()
    }
}

impl Deref for Bytes {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        &self.0
    }
}

impl Borrow<[u8]> for Bytes {
    fn borrow(&self) -> &[u8] {
        self
    }
}

impl From<ByteView> for Bytes {
    fn from(bytes: ByteView) -> Bytes {
        Bytes(bytes)
    }
}

/// Copies the bytes.
impl<T: AsRef<[u8]> + ?Sized> From<&T> for Bytes {
    fn from(bytes: &T) -> Bytes {
        Bytes(ByteView::new(bytes.as_ref()))
    }
}

impl From<Vec<u8>> for Bytes {
    fn from(bytes: Vec<u8>) -> Bytes {
        Bytes::from(&bytes)
    }
}

impl From<String> for Bytes {
    fn from(text: String) -> Bytes {
        Bytes::from(&text)
    }
}

/// Bytes borrowed from the store, which an outcome copies if they are short and shares if not.
#[derive(Clone, Copy, Debug)]
pub(super) enum Slice<'a> {
    /// Part of a buffer that holds other strings too.
    Packed(&'a [u8]),
    /// A string with an allocation of its own.
    Shared(&'a Bytes),
}

impl<'a> Slice<'a> {
    /// Like `deref`, but borrows from the store.
    pub(super) fn get(self) -> &'a [u8] {
        match self {
            Slice::Packed(bytes) => bytes,
            Slice::Shared(bytes) => bytes,
        }
    }

    pub(super) fn to_bytes(self) -> Bytes {
        match self {
            Slice::Packed(bytes) => Bytes::from(bytes),
            Slice::Shared(bytes) => bytes.clone(),
        }
    }

    /// Like `to_bytes` for each, but the copies share one allocation. Any of them keeps all of it
    /// alive, so this is only for a few dozen that are dropped at about the same time.
    pub(super) fn to_bytes_together(
        slices: impl Iterator<Item = Slice<'a>> + Clone,
    ) -> impl Iterator<Item = Bytes> {
        let packed = slices.clone().filter(|slice| matches!(slice, Slice::Packed(_)));
        let mut buffer = ByteView::with_size(packed.clone().map(|slice| slice.len()).sum());
        let mut writable = buffer.get_mut().expect("a new buffer is not shared");
        let mut rest = &mut writable[..];
        for slice in packed {
            let copy = rest.split_off_mut(..slice.len()).expect("the lengths were added up");
            copy.copy_from_slice(&slice);
        }
        drop(writable);
        let mut end = 0;
        slices.map(move |slice| match slice {
            Slice::Packed(bytes) => {
                end += bytes.len();
                Bytes(buffer.slice(end - bytes.len()..end))
            }
            Slice::Shared(bytes) => bytes.clone(),
        })
    }
}

impl Deref for Slice<'_> {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        self.get()
    }
}

impl fmt::Debug for Bytes {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "b\"{}\"", self.escape_ascii())
    }
}

/// Parses an integer in canonical form, exactly as the server would print it. `007`, `+7`, ` 7` and
/// `-0` are rejected: otherwise INCR would rewrite bytes that the client never meant as a number.
pub fn parse_integer(bytes: &[u8]) -> Option<i64> {
    let (sign, digits) = match bytes {
        b"0" => return Some(0),
        [b'-', digits @ ..] => (-1, digits),
        digits => (1, digits),
    };
    // Accumulate with the sign, because `i64::MIN` has no positive counterpart.
    let add = |number: i64, digit: &u8| {
        let digit = digit.is_ascii_digit().then(|| i64::from(digit - b'0'))?;
        number.checked_mul(10)?.checked_add(sign * digit)
    };
    digits.first().filter(|first| **first != b'0')?;
    digits.iter().try_fold(0, add)
}

/// Decodes pairs of hexadecimal digits, in either case.
pub(crate) fn from_hex(text: &[u8]) -> Option<Vec<u8>> {
    let digit = |byte: u8| char::from(byte).to_digit(16);
    let (pairs, []) = text.as_chunks() else { return None };
    pairs.iter().map(|&[high, low]| Some((digit(high)? << 4 | digit(low)?) as u8)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn packed_slices_are_copied_next_to_each_other_and_shared_ones_not_at_all() {
        let shared = Bytes::from(&[9; 1000]);
        let [long, short, empty, last] = [&[1; 100][..], &[2; 5], &[], &[3; 21]].map(Slice::Packed);
        let all = [long, short, Slice::Shared(&shared), empty, last];
        for slices in (0..all.len()).flat_map(|start| [&all[start..], &all[..start]]) {
            let copies = Slice::to_bytes_together(slices.iter().copied());
            assert!(copies.eq(slices.iter().map(|slice| slice.to_bytes())), "{slices:?}");
        }
        let copies: Vec<Bytes> = Slice::to_bytes_together(all.into_iter()).collect();
        assert_eq!(copies[4].as_ptr(), copies[0].as_ptr().wrapping_add(105));
        assert_eq!(copies[2].as_ptr(), shared.as_ptr());
    }

    #[test]
    fn copy_from_reuses_memory_unless_it_is_shared() {
        let mut value = Bytes::from(&[1; 100]);
        let address = value.as_ptr();
        value.copy_from(&[2; 100]);
        assert_eq!((&value[..], value.as_ptr()), (&[2; 100][..], address));

        let seen = value.clone();
        value.copy_from(&[3; 100]);
        assert_eq!((&seen[..], &value[..]), (&[2; 100][..], &[3; 100][..]));
        for length in [99, 101, 20, 0] {
            value.copy_from(&vec![4; length]);
            assert_eq!(value[..], vec![4; length]);
        }
    }
}
