//! A password hasher: computes slow hashes, so that they delay no other thread.

use std::num::NonZero;
use std::thread;

use crate::node::context::Node;

/// One thread computes slow hashes for each four processors, within this range.
const HASH_THREADS: std::ops::RangeInclusive<usize> = 1..=4;

/// How many to start. Most processors stay free, however many attempts arrive.
pub fn count() -> usize {
    let processors = thread::available_parallelism().map_or(1, NonZero::get);
    (processors / 4).clamp(*HASH_THREADS.start(), *HASH_THREADS.end())
}

/// The body of the thread.
pub fn run(node: &Node) {
    loop {
        node.auth.hash_queue.pop()();
    }
}
