//! A server that is about to be removed takes no more pops, because it could not confirm them.
//!
//! It still serves other requests, so that a worker such as Celery's can record the job that it
//! has just popped. A refusal would make the worker drop the job, and the request has confirmed it.

use crate::config::limits::TICK_MS;
use crate::server::gateway::Gateway;

/// The time for this server's answer to reach the leader, which then appends the removal. It is
/// short, because the removal may be refused, or the server may be added again.
const REMOVAL_TICKS_MAX: u64 = 500 / TICK_MS;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(in crate::server::gateway) struct Removal {
    expected_until: u64,
    /// The sequence number of the last write that started before the removal was announced.
    last_sequence: u64,
}

impl Gateway {
    /// Refuses pops for a moment. Repeat the call until the earlier pops are settled.
    pub(crate) fn expect_removal(&mut self) {
        if !self.expects_removal() {
            self.removal.last_sequence = self.writes.last_sequence;
        }
        self.removal.expected_until = self.now + REMOVAL_TICKS_MAX;
    }

    pub(crate) fn expects_removal(&self) -> bool {
        self.now < self.removal.expected_until
    }

    /// Whether a write from before [`expect_removal`](Self::expect_removal) has yet to be applied.
    pub(crate) fn has_writes_before_removal(&self) -> bool {
        self.writes.started.first_key().is_some_and(|oldest| oldest <= self.removal.last_sequence)
    }
}
