//! Limits how many requests for stored values a connection has unanswered.
//!
//! The size of such a reply is known, and charged to the memory budget, only when it arrives. The
//! window bounds what can arrive at once. Like TCP's slow start, it begins small and doubles with
//! each round trip, so that a pipeline of short values soon runs at full depth. A long reply
//! shrinks it at once.

use super::memory::MemoryBudget;
use crate::kv::command::SetReply;
use crate::kv::request::{Action, Command, Query};
use crate::protocol::types::request::ClientRequest;

/// The window of a new connection.
const INITIAL_READS: usize = 8;

/// The window holds this much, if the replies are as long as the last one.
const WINDOW_BYTES: usize = 8 * 1024 * 1024;

/// Unless memory is plentiful, the window is this many times smaller.
const SHRINK_FACTOR: usize = 8;

/// The window of one connection.
pub struct ReadWindow {
    reads: usize,
    reads_max: usize,
}

impl ReadWindow {
    pub fn new() -> ReadWindow {
        ReadWindow { reads: 0, reads_max: INITIAL_READS }
    }

    /// Whether there is space for another request.
    pub fn is_open(&self, budget: &MemoryBudget) -> bool {
        self.reads < (self.reads_max / SHRINK_FACTOR).max(1)
            || self.reads < self.reads_max && budget.is_plentiful(0)
    }

    /// Counts a request for which [`returns_values`] holds.
    pub fn begin_read(&mut self) {
        self.reads += 1;
    }

    /// One of those requests has got a reply of this length.
    pub fn end_read(&mut self, reply_bytes: usize) {
        self.reads -= 1;
        self.reads_max = (self.reads_max + 1).min(WINDOW_BYTES / reply_bytes.max(1));
    }
}

/// Whether the reply to `request` may refer to stored values.
pub fn returns_values(request: &ClientRequest) -> bool {
    request.statements().iter().any(|statement| match &statement.action {
        Action::Command(command) => returns_old_value(command),
        Action::Query(query) => reads_values(query),
        Action::Call(_) | Action::Script(_) => true,
    })
}

fn reads_values(query: &Query) -> bool {
    values_max(query) > 0
}

/// The most stored values that the reply to `query` contains.
pub fn values_max(query: &Query) -> usize {
    match query {
        Query::Get { .. } | Query::GetVersioned { .. } => 1,
        Query::GetMany { keys } => keys.len(),
        Query::Range { limit, .. } => limit.returned_max(),
        _ => 0,
    }
}

/// Whether the reply to `command` is a stored value.
pub fn returns_old_value(command: &Command) -> bool {
    matches!(
        command,
        Command::GetAndDelete { .. }
            | Command::GetAndExpire { .. }
            | Command::Set { answer: SetReply::Old, .. }
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Fills the window, answers all with replies of `reply_bytes`, and returns how many it took.
    fn round_trip(window: &mut ReadWindow, reply_bytes: usize) -> usize {
        let budget = MemoryBudget::unlimited();
        while window.is_open(&budget) {
            window.begin_read();
        }
        let reads = window.reads;
        (0..reads).for_each(|_| window.end_read(reply_bytes));
        reads
    }

    #[test]
    fn short_replies_double_the_window_and_long_ones_shrink_it() {
        let mut window = ReadWindow::new();
        assert_eq!([100; 4].map(|bytes| round_trip(&mut window, bytes)), [8, 16, 32, 64]);
        let long = [WINDOW_BYTES / 2, 2 * WINDOW_BYTES, 100];
        assert_eq!(long.map(|bytes| round_trip(&mut window, bytes)), [128, 2, 1]);
    }
}
