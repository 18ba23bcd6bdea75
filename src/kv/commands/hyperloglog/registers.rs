//! The HyperLogLog algorithm, with the hash function and the estimator that Redis uses.
//!
//! Part of an element's hash chooses a register. The position of the lowest 1 in the rest is the
//! element's *rank*, and a register keeps the highest rank that it has seen. One element in 2^r has
//! the rank r, so high ranks are evidence of many distinct elements.
//!
//! The estimator is Otmar Ertl's. It needs only basic arithmetic and square roots, whose results
//! IEEE 754 defines exactly, so every host computes the same count.

const INDEX_BITS: u32 = 14;
pub(super) const REGISTERS: usize = 1 << INDEX_BITS;

/// The rank of a hash that has no 1 outside its index.
pub(super) const RANK_MAX: u8 = (u64::BITS - INDEX_BITS + 1) as u8;

/// The register that an element's hash chooses, and the element's rank.
#[derive(Clone, Copy)]
pub(super) struct Observation {
    pub(super) index: usize,
    pub(super) rank: u8,
}

impl Observation {
    pub(super) fn of(element: &[u8]) -> Observation {
        let hash = murmur_hash_64a(element);
        let rank = RANK_MAX.min((hash >> INDEX_BITS).trailing_zeros() as u8 + 1);
        Observation { index: hash as usize % REGISTERS, rank }
    }
}

/// The rank in each register, from 0 for an empty one to [`RANK_MAX`].
pub(super) struct Registers(Vec<u8>);

impl Registers {
    pub(super) fn new() -> Registers {
        Registers(vec![0; REGISTERS])
    }

    pub(super) fn ranks(&self) -> &[u8] {
        &self.0
    }

    /// Returns whether the register has changed.
    pub(super) fn observe(&mut self, Observation { index, rank }: Observation) -> bool {
        let old = self.0[index];
        self.0[index] = old.max(rank);
        rank > old
    }

    /// The number of distinct elements. The order of the operations is part of the log format.
    pub(super) fn estimate(&self) -> i64 {
        const ALPHA: f64 = std::f64::consts::LOG2_E / 2.0;
        let mut histogram = [0_u32; RANK_MAX as usize + 1];
        self.0.iter().for_each(|rank| histogram[usize::from(*rank)] += 1);
        let [empty, ordinary @ .., saturated] = histogram.map(f64::from);
        let all = REGISTERS as f64;
        // The sum of 2^-rank over all registers, with corrections for the two extreme ranks.
        let sum = all * tau((all - saturated) / all);
        let sum = ordinary.iter().rfold(sum, |sum, count| (sum + count) / 2.0);
        let sum = sum + all * sigma(empty / all);
        (ALPHA * all * all / sum).round() as i64
    }
}

/// σ(x) = x + Σ x^(2^k) · 2^(k − 1), for k from 1. It is infinite if all registers are empty.
fn sigma(x: f64) -> f64 {
    let mut power = x;
    let mut weight = 0.5;
    series(x, || {
        power *= power;
        weight *= 2.0;
        power * weight
    })
}

/// τ(x) = (1 − x − Σ (1 − x^(2^−k))² · 2^−k) / 3, for k from 1.
fn tau(x: f64) -> f64 {
    let mut root = x;
    let mut weight = 1.0;
    let next_term = || {
        root = root.sqrt();
        weight /= 2.0;
        -(1.0 - root) * (1.0 - root) * weight
    };
    series(1.0 - x, next_term) / 3.0
}

/// Adds terms until one no longer changes the sum. The weights above double or halve with each
/// term, so that takes at most about a thousand terms.
fn series(mut sum: f64, mut next_term: impl FnMut() -> f64) -> f64 {
    loop {
        let next = sum + next_term();
        if next == sum {
            return sum;
        }
        sum = next;
    }
}

/// MurmurHash64A over little-endian words, with Redis' seed.
fn murmur_hash_64a(bytes: &[u8]) -> u64 {
    const SEED: u64 = 0xadc8_3b19;
    let multiply = |word: u64| word.wrapping_mul(0xc6a4_a793_5bd1_e995);
    let fold = |word: u64| word ^ word >> 47;
    let (words, tail) = bytes.as_chunks();
    let mut hash = SEED ^ multiply(bytes.len() as u64);
    for word in words {
        hash = multiply(hash ^ multiply(fold(multiply(u64::from_le_bytes(*word)))));
    }
    if !tail.is_empty() {
        hash = multiply(hash ^ tail.iter().rfold(0, |word, byte| word << 8 | u64::from(*byte)));
    }
    fold(multiply(fold(hash)))
}
