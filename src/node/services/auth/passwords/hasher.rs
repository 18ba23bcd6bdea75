//! A password hasher: computes slow hashes, so that they delay no other thread.

use std::num::NonZero;
use std::sync::Arc;
use std::thread;

use crate::node::context::Node;
use crate::node::spawner::{LazyThread, Spawner};

/// One thread computes slow hashes for each four processors, within this range.
const HASH_THREADS: std::ops::RangeInclusive<usize> = 1..=4;

/// Most processors stay free, however many attempts arrive.
pub fn prepare(threads: &Spawner<Node>) -> Vec<LazyThread> {
    let processors = thread::available_parallelism().map_or(1, NonZero::get);
    let count = (processors / 4).clamp(*HASH_THREADS.start(), *HASH_THREADS.end());
    let run = |node: &Arc<Node>| loop {
        node.auth.hash_queue.pop()();
    };
    (1..=count).map(|number| threads.lazy(&format!("password-hasher-{number}"), run)).collect()
}
