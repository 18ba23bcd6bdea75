//! Holds back what a peer has sent, for FAULT DELAY and FAULT SLOW.
//!
//! The delay in force applies to everything in the queue, whenever it has arrived. So order is kept
//! when the delay changes, and nothing stays behind when it ends.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

/// Maximum size of the delayed frames of one connection. Further ones wait in the socket. It is
/// above a leader's flow-control window, so a delay does not limit replication.
const DELAYED_BYTES_MAX: usize = 32 * 1024 * 1024;

/// What an item costs in memory apart from its bytes on the wire.
const ITEM_BYTES: usize = 512;

/// Items in the order of their arrival, each with that time and its size.
pub struct DelayQueue<T> {
    items: VecDeque<(Instant, usize, T)>,
    bytes: usize,
}

impl<T> DelayQueue<T> {
    pub fn new() -> Self {
        DelayQueue { items: VecDeque::new(), bytes: 0 }
    }

    pub fn is_empty(&self) -> bool {
        self.items.is_empty()
    }

    pub fn is_full(&self) -> bool {
        self.bytes >= DELAYED_BYTES_MAX
    }

    pub fn push(&mut self, item: T, wire_bytes: usize, now: Instant) {
        self.bytes += wire_bytes + ITEM_BYTES;
        self.items.push_back((now, wire_bytes + ITEM_BYTES, item));
    }

    /// The oldest item, if it has waited for `delay`.
    pub fn pop_due(&mut self, delay: Duration, now: Instant) -> Option<T> {
        let (_, bytes, item) = self.items.pop_front_if(|(arrived, ..)| *arrived + delay <= now)?;
        self.bytes -= bytes;
        Some(item)
    }

    /// The time until the oldest item is due; `None` if there is none.
    pub fn until_due(&self, delay: Duration, now: Instant) -> Option<Duration> {
        self.items.front().map(|(arrived, ..)| (*arrived + delay).saturating_duration_since(now))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: Duration = Duration::from_millis(1);

    #[test]
    fn a_delay_is_a_latency_that_keeps_order_and_bounds_memory() {
        let mut queue = DelayQueue::new();
        let start = Instant::now();
        (0..4).for_each(|item| queue.push(item, DELAYED_BYTES_MAX / 4, start + item * MS));
        assert!(queue.is_full());
        assert_eq!(queue.until_due(100 * MS, start + 99 * MS), Some(MS));
        let mut due = |delay_ms: u32, now_ms: u32| -> Vec<u32> {
            std::iter::from_fn(|| queue.pop_due(delay_ms * MS, start + now_ms * MS)).collect()
        };
        assert_eq!([due(100, 99), due(100, 101), due(0, 101)], [vec![], vec![0, 1], vec![2, 3]]);
        assert!(queue.is_empty() && !queue.is_full());
    }
}
