//! Hashes that are stable across machines and versions.
//!
//! Servers compare the hashes of their states, and a client may take a SCAN cursor, which is
//! derived from a hash, to another server. The standard library's hasher guarantees no such
//! stability.
//!
//! The state is large and its hash is needed often, so the hash is maintained incrementally. Each
//! table keeps a [`Sum`] of its elements' hashes, and a change subtracts the old hash and adds the
//! new one. Addition is commutative, so equal tables have equal sums whatever their history.
//!
//! Every write therefore computes hashes, which must be fast. [`Digest`] consumes eight bytes per
//! step, and long values in four independent lanes. A CRC would not do: it is linear, so sums of
//! CRCs collide easily. The digest detects accidents and does not resist an adversary. It need not,
//! because all servers apply the same log no matter who wrote it.

/// 64-bit FNV-1a, which defines the SCAN order.
pub(super) struct Fnv1a(u64);

impl Fnv1a {
    pub(super) fn new() -> Fnv1a {
        Fnv1a(0xcbf2_9ce4_8422_2325)
    }

    pub(super) fn update(&mut self, bytes: &[u8]) {
        for byte in bytes {
            self.0 = (self.0 ^ u64::from(*byte)).wrapping_mul(0x0000_0100_0000_01b3);
        }
    }

    pub(super) fn value(&self) -> u64 {
        self.0
    }
}

/// A bijective bit mixer (the finalizer of SplitMix64).
pub(super) fn mix(mut number: u64) -> u64 {
    number = (number ^ (number >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    number = (number ^ (number >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    number ^ (number >> 31)
}

/// Domain separation: objects of different kinds hash differently even if their content is equal.
/// The numbers are part of the state hash and must not change.
#[derive(Clone, Copy)]
pub(super) enum Kind {
    /// A key with its value.
    Pair = 1,
    /// A deleted key.
    Tombstone,
    /// A range of sequence numbers.
    Range,
    /// A client of ONCE.
    Client,
    /// A cached reply to a client of ONCE.
    Reply,
    /// A table with all of its elements.
    Table,
    /// A whole state.
    State,
    /// The facts about the cluster.
    Cluster,
    /// A user with its name.
    User,
    /// The roster.
    Roster,
    /// A key with its collection.
    CollectionPair,
    /// An element of a collection, or all of them.
    Element,
    /// A key with its patched string.
    PatchedPair,
}

/// A hash in progress.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Digest(u64);

impl Digest {
    pub(super) fn of(kind: Kind) -> Digest {
        Digest(0).number(kind as u64)
    }

    /// Mixes in a number. The step is a bijection of both the digest and the number.
    #[inline]
    pub(super) fn number(self, number: u64) -> Digest {
        let product = (self.0 ^ number).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        Digest(product ^ (product >> 32))
    }

    /// Mixes in a byte string. The length goes first, so that `ab` + `c` differs from `a` + `bc`
    /// and the last word can be zero-padded.
    pub(super) fn bytes(self, bytes: &[u8]) -> Digest {
        let mut digest = self.number(bytes.len() as u64);
        let (blocks, rest) = bytes.as_chunks::<32>();
        if !blocks.is_empty() {
            let mut lanes = [1, 2, 3, 4].map(Digest);
            for block in blocks {
                let words = block.as_chunks::<8>().0;
                lanes = std::array::from_fn(|at| lanes[at].number(u64::from_le_bytes(words[at])));
            }
            digest = lanes.into_iter().fold(digest, |digest, lane| digest.number(lane.0));
        }
        let (words, end) = rest.as_chunks::<8>();
        for word in words {
            digest = digest.number(u64::from_le_bytes(*word));
        }
        if !end.is_empty() {
            // Little-endian, like the full words.
            let filled = end.iter().rfold(0, |word, byte| word << 8 | u64::from(*byte));
            digest = digest.number(filled);
        }
        digest
    }

    pub(super) fn value(self) -> u64 {
        mix(self.0)
    }

    /// The unfinished state, to be stored and resumed with `from_bits`.
    pub(super) fn to_bits(self) -> u64 {
        self.0
    }

    pub(super) fn from_bits(bits: u64) -> Digest {
        Digest(bits)
    }
}

/// The sum of the hashes of a table's elements.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Sum(u64);

impl Sum {
    pub(super) fn add(&mut self, element: u64) {
        self.0 = self.0.wrapping_add(element);
    }

    pub(super) fn subtract(&mut self, element: u64) {
        self.0 = self.0.wrapping_sub(element);
    }

    pub(super) fn value(self) -> u64 {
        self.0
    }
}

impl FromIterator<u64> for Sum {
    fn from_iter<I: IntoIterator<Item = u64>>(elements: I) -> Sum {
        Sum(elements.into_iter().fold(0, u64::wrapping_add))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    fn hash(bytes: &[u8]) -> u64 {
        Digest::of(Kind::Pair).bytes(bytes).value()
    }

    /// Servers of different versions compare their states, and a later version verifies a snapshot.
    /// These values may change only together with the snapshot's encoding version.
    #[test]
    fn hash_values_are_stable() {
        let bytes: Vec<u8> = (0..100).collect();
        assert_eq!(hash(b""), 0x9ef9_ea8d_d217_236e);
        assert_eq!(hash(b"color"), 0x79ab_d864_5d02_b2b8);
        assert_eq!(hash(&bytes), 0x07b3_7733_ffd9_f41a);
    }

    #[test]
    fn every_bit_and_the_length_affect_the_hash() {
        let mut seen = BTreeSet::new();
        for length in 0..100 {
            let mut bytes = vec![0; length];
            assert!(seen.insert(hash(&bytes)), "{length} zeros");
            for position in 0..length {
                for bit in 0..8 {
                    bytes[position] = 1 << bit;
                    assert!(seen.insert(hash(&bytes)), "bit {bit} of byte {position} of {length}");
                }
                bytes[position] = 0;
            }
        }
    }
}
