//! The keys of tombstones, with an inline prefix for fast comparison.
//!
//! A search in an ordered map compares its key with about a dozen others. If each comparison
//! followed a pointer, cache misses would dominate insertions and deletions. So a key carries its
//! first 16 bytes inline, in the map's node, and few comparisons read further.

use std::cmp::Ordering;
use std::ops::Deref;

use equivalent::Comparable;

use crate::kv::bytes::Bytes;

/// The bytes of a key, in memory not shared with any command or value.
pub(super) type KeyBytes = Bytes;

const PREFIX_BYTES: usize = 16;

/// A stored key or, as `Key<&[u8]>`, a search key. Ordered bytewise.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Key<N = KeyBytes> {
    /// The first bytes, zero-padded, as big-endian numbers that compare like the bytes. A single
    /// `u128` would require 16-byte alignment.
    prefix: [u64; 2],
    /// The whole key.
    name: N,
}

impl<N: Deref<Target = [u8]>> Key<N> {
    pub(super) fn new(name: N) -> Key<N> {
        let mut prefix = [0; PREFIX_BYTES];
        let length = name.len().min(PREFIX_BYTES);
        prefix[..length].copy_from_slice(&name[..length]);
        let number = u128::from_be_bytes(prefix);
        Key { prefix: [(number >> 64) as u64, number as u64], name }
    }

    pub(super) fn name(&self) -> &N {
        &self.name
    }

    fn compare_with<M: Deref<Target = [u8]>>(&self, other: &Key<M>) -> Ordering {
        self.prefix.cmp(&other.prefix).then_with(|| self.compare_further(other))
    }

    /// Compares keys with equal prefixes. If either fits in the prefix, it is a prefix of the other
    /// and the lengths decide.
    fn compare_further<M: Deref<Target = [u8]>>(&self, other: &Key<M>) -> Ordering {
        if self.name.len().min(other.name.len()) <= PREFIX_BYTES {
            self.name.len().cmp(&other.name.len())
        } else {
            self.name[PREFIX_BYTES..].cmp(&other.name[PREFIX_BYTES..])
        }
    }
}

impl Ord for Key {
    fn cmp(&self, other: &Key) -> Ordering {
        self.compare_with(other)
    }
}

impl PartialOrd for Key {
    fn partial_cmp(&self, other: &Key) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Comparable<Key> for Key<&[u8]> {
    fn compare(&self, other: &Key) -> Ordering {
        self.compare_with(other)
    }
}

impl equivalent::Equivalent<Key> for Key<&[u8]> {
    fn equivalent(&self, other: &Key) -> bool {
        self.compare_with(other).is_eq()
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// Keys with common prefixes, trailing zeros and lengths around `PREFIX_BYTES`.
    fn name() -> impl Strategy<Value = Vec<u8>> {
        let filler = prop_oneof![Just(0), Just(b'a'), Just(255)];
        (0..20_usize, filler, proptest::collection::vec(prop_oneof![Just(0), any::<u8>()], 0..4))
            .prop_map(|(length, filler, end)| [vec![filler; length], end].concat())
    }

    proptest! {
        /// A snapshot lists tombstones in bytewise order.
        #[test]
        fn keys_compare_like_their_bytes(left in name(), right in name()) {
            let kept = Key::new(KeyBytes::from(&right[..]));
            prop_assert_eq!(Key::new(KeyBytes::from(&left[..])).cmp(&kept), left.cmp(&right));
            prop_assert_eq!(Key::new(&left[..]).compare(&kept), left.cmp(&right));
        }
    }
}
