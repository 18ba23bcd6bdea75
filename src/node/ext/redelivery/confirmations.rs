//! The confirmations that travel in the log entries of a connection's writes.
//!
//! A client that has received an element may go on to record it, or to give it back. If that write
//! survived a failure and the confirmation did not, the element would exist twice. So the write's
//! own entry confirms the pop, and the two are committed together.

use std::collections::VecDeque;

use crate::kv::reply::Reply;
use crate::server::gateway::Slot;

/// Keeps an entry short and fast. The next write or the settler confirms any older pops.
const CONFIRMATIONS_PER_WRITE_MAX: usize = 4096;

#[derive(Default)]
pub struct Confirmations {
    /// The numbers of the received pops that wait for the next write.
    unsent: Vec<u64>,
    /// The unanswered writes that carry confirmations, in order.
    in_flight: VecDeque<(Slot, Vec<u64>)>,
}

impl Confirmations {
    pub(super) fn push(&mut self, number: u64) {
        self.unsent.push(number);
    }

    pub fn has_unsent(&self) -> bool {
        !self.unsent.is_empty()
    }

    /// The numbers for the entry of the write in `slot`.
    pub fn take_for(&mut self, slot: Slot) -> Vec<u64> {
        let first = self.unsent.len().saturating_sub(CONFIRMATIONS_PER_WRITE_MAX);
        let numbers = self.unsent.split_off(first);
        self.unsent.shrink_to(2 * first + 4);
        self.in_flight.push_back((slot, numbers.clone()));
        numbers
    }

    /// The request in `slot` gets this reply. After an error its entry may not be in the log, so
    /// the next write carries its confirmations again.
    pub fn observe_reply(&mut self, slot: Slot, reply: &Reply) {
        // A blocking command can have several entries.
        while let Ok(position) = self.in_flight.binary_search_by_key(&slot, |(slot, _)| *slot)
            && let Some((_, numbers)) = self.in_flight.remove(position)
        {
            if matches!(reply, Reply::Error(_)) {
                self.unsent.extend(numbers);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_confirmation_is_sent_until_a_write_that_carries_it_succeeds() {
        let mut confirmations = Confirmations::default();
        confirmations.push(7);
        assert_eq!(confirmations.take_for(Slot(1)), [7]);
        confirmations.observe_reply(Slot(1), &Reply::error("NOSPACE"));
        assert_eq!(confirmations.take_for(Slot(2)), [7]);
        confirmations.observe_reply(Slot(2), &Reply::Ok);
        assert!(!confirmations.has_unsent() && confirmations.in_flight.is_empty());
    }
}
