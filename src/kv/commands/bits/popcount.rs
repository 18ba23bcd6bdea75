//! Counts the bits that are 1, with the vector instructions that every processor of the target has.
//!
//! This is the Harley-Seal method (Muła, Kurz and Lemire, "Faster Population Counts Using AVX2
//! Instructions"). Carry-save adders keep a binary counter for each bit of a vector, and only what
//! overflows from 16 vectors has to be counted.

use wide::u64x2;

const VECTOR_BYTES: usize = size_of::<u64x2>();

pub(super) fn count_ones(bytes: &[u8]) -> usize {
    let (vectors, last_bytes) = bytes.as_chunks::<VECTOR_BYTES>();
    let (blocks, last_vectors) = vectors.as_chunks::<16>();
    let [mut ones, mut twos, mut fours, mut eights] = [u64x2::splat(0); 4];
    let mut total = 0;
    for block in blocks {
        let mut carries = [u64x2::splat(0); 8];
        for at in 0..8 {
            carries[at] = add(&mut ones, load(&block[2 * at]), load(&block[2 * at + 1]));
        }
        for at in 0..4 {
            carries[at] = add(&mut twos, carries[2 * at], carries[2 * at + 1]);
        }
        for at in 0..2 {
            carries[at] = add(&mut fours, carries[2 * at], carries[2 * at + 1]);
        }
        total += 16 * count(add(&mut eights, carries[0], carries[1]));
    }
    total += 8 * count(eights) + 4 * count(fours) + 2 * count(twos) + count(ones);
    total += last_vectors.iter().map(|vector| count(load(vector))).sum::<usize>();
    total + last_bytes.iter().map(|byte| byte.count_ones() as usize).sum::<usize>()
}

/// Adds two bits to each bit of `sum`, and returns the carries.
#[inline(always)]
fn add(sum: &mut u64x2, a: u64x2, b: u64x2) -> u64x2 {
    let either = a ^ b;
    let carries = (a & b) | (either & *sum);
    *sum ^= either;
    carries
}

#[inline(always)]
fn load(bytes: &[u8; VECTOR_BYTES]) -> u64x2 {
    let words = bytes.as_chunks().0;
    u64x2::from_array([u64::from_ne_bytes(words[0]), u64::from_ne_bytes(words[1])])
}

#[inline(always)]
fn count(vector: u64x2) -> usize {
    let [low, high] = vector.to_array();
    (low.count_ones() + high.count_ones()) as usize
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_count_is_the_sum_over_the_bytes_at_every_length() {
        let mut random = fastrand::Rng::with_seed(1);
        for len in 0..1100 {
            let bytes: Vec<u8> = (0..len).map(|_| random.u8(..)).collect();
            let expected: usize = bytes.iter().map(|byte| byte.count_ones() as usize).sum();
            assert_eq!(count_ones(&bytes), expected, "{len} bytes");
            assert_eq!(count_ones(&vec![0xff; len]), 8 * len);
        }
    }
}
