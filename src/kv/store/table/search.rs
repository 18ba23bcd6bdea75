//! Searches a node of a tree, whose items are probably not in the CPU cache.
//!
//! A binary search of 60 items waits for six cache misses, one after another. This search has three
//! rounds, and the misses of each round overlap.

use std::hint::black_box;

/// The distance between the items that each round compares. A round searches only the gap that the
/// round before has left.
const STEPS: [usize; 3] = [16, 4, 1];

/// Like `partition_point`. `prefetch` reads the memory that `is_below` needs.
#[inline]
pub(super) fn count_below<T>(
    items: &[T],
    prefetch: impl Fn(&T) -> usize,
    is_below: impl Fn(&T) -> bool,
) -> usize {
    // The items before `start` are below, and those from `end` on are not.
    let mut start = 0;
    let mut end = items.len();
    for step in STEPS {
        // From the end, because keys often arrive in ascending order.
        let probes = (start..end).rev().step_by(step);
        // Without `black_box` the compiler would remove the reads.
        black_box(probes.clone().map(|at| prefetch(&items[at])).sum::<usize>());
        for at in probes {
            if is_below(&items[at]) {
                start = at + 1;
                break;
            }
            end = at;
        }
    }
    start
}
