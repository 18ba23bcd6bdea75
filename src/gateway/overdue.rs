//! Reads that found the state too old: they would have returned a key that is long past its
//! deadline, because the entry that expires it has not been applied (`kv/exec/overdue.rs`).
//!
//! After a pause or on a slow disk that entry is on its way, so a linearizable read executes again
//! after the next one. If nothing commits, the read is refused.

use super::connection::{Connection, Stage};
use super::{Answer, ClientId, Gateway, PendingRead, Refusal, Slot};
use crate::kv::command::{DeferredQuery, Outcome};

/// A read is retried during this fraction of its deadline.
const DEADLINE_DIVISOR: u64 = 4;

impl Gateway {
    /// The answer to a read that returned a deferred query, or `None` if it will execute again.
    pub(super) fn answer_or_retry(
        &mut self,
        client: ClientId,
        slot: Slot,
        deferred: Box<DeferredQuery>,
    ) -> Option<Answer> {
        let connection = self.connections.get_mut(&client)?;
        let request = connection.pending.get(slot)?;
        // A piggybacked read follows an entry that was stamped after the read arrived.
        let must_be_current = request.stage == Stage::Read && !request.is_stale;
        let Some(query) = deferred.too_early().filter(|_| must_be_current) else {
            return Some(Answer::Done(deferred.into_provisional()));
        };
        let until = request.admitted_at + self.options.deadline_ticks / DEADLINE_DIVISOR;
        if self.now < until && !connection.has_released_read_after(slot) {
            connection.unreleased_reads.push_front((slot, None));
            self.reads.await_next_entry(PendingRead { client, slot, query: query.clone() }, until);
            return None;
        }
        Some(match query.is_time() {
            true => Answer::Done(Outcome::NO_TIME_OF_DAY),
            false => Answer::Refused(Refusal::NotInTime),
        })
    }
}

impl Connection {
    /// Such a read would see an older state than a retry of the read in `slot`.
    fn has_released_read_after(&self, slot: Slot) -> bool {
        self.pending.first_from(Slot(slot.0 + 1)).is_some_and(|(next, request)| {
            let is_held = self.unreleased_reads.front().is_some_and(|(first, _)| *first == next);
            matches!(request.stage, Stage::Read | Stage::Wait) && !is_held
        })
    }
}
