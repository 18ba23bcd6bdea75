//! Reads that found the state too old: they need an entry that expires a key or corrects the time
//! of day, and that has not been applied (`kv/overdue.rs`).
//!
//! That entry is usually on its way, so a linearizable read executes again after each entry that is
//! applied. The read needs only what was due at its first execution. Otherwise it would never catch
//! up with keys that keep expiring. If nothing commits, the read is refused.
//!
//! The later reads of its connection may have been released already, and would see an older state
//! than the retry. Their outcomes are discarded, and they execute again behind it.

use crate::kv::reply::{ReadResult, TooOld};
use crate::raft::types::Index;
use crate::server::coverage::{self, Branch};
use crate::server::gateway::client::Stage;
use crate::server::gateway::{Answer, PendingRead};
use crate::server::gateway::{ClientId, Gateway, Refusal, Slot};

/// A read is retried for at least this fraction of its deadline.
const RETRY_DIVISOR: u64 = 4;

/// If no entry is applied for this fraction of the deadline, writes time out too.
const STALL_DIVISOR: u64 = 2;

impl Gateway {
    /// The answer to a read that has executed, or `None` if it will execute again.
    pub(in crate::server::gateway) fn answer_or_retry(
        &mut self,
        client: ClientId,
        slot: Slot,
        result: ReadResult,
    ) -> Option<Answer> {
        if let Some(read) = self.reads.superseded.remove(&(client, slot)) {
            let request = self.clients.get_mut(&client)?.pending.get_mut(slot)?;
            request.first_clock.get_or_insert_with(|| Box::new(self.reads.clock));
            self.release_or_block(read);
            return None;
        }
        match result {
            ReadResult::TooOld(too_old) => self.retry_if_required(client, slot, *too_old),
            result => Some(result.into()),
        }
    }

    fn retry_if_required(
        &mut self,
        client: ClientId,
        slot: Slot,
        too_old: TooOld,
    ) -> Option<Answer> {
        let request = self.clients.get_mut(&client)?.pending.get_mut(slot)?;
        // A piggybacked read follows an entry that was stamped after the read arrived.
        if request.stage != Stage::Read || request.is_stale {
            return Some(too_old.result.into());
        }
        let first_clock = **request.first_clock.get_or_insert_with(|| Box::new(too_old.clock));
        if too_old.suffices_at(first_clock) {
            return Some(too_old.result.into());
        }
        let deadline_ticks = self.options.deadline_ticks;
        let mut until = request.admitted_at + deadline_ticks / RETRY_DIVISOR;
        // Until a leader has set the time of day, there is none, however many entries are applied.
        if !too_old.lacks_time_of_day {
            until = until.max(self.reads.applied_at + deadline_ticks / STALL_DIVISOR);
        }
        if self.now >= until {
            return Some(match too_old.lacks_time_of_day {
                true => too_old.result.into(),
                false => Answer::Refused(Refusal::NotInTime),
            });
        }
        coverage::reached(Branch::ReadRetried);
        self.hold_back_from(client, slot);
        let read = PendingRead { client, slot, statement: too_old.statement };
        self.reads.wait_for(Index(too_old.applied_index).next(), read, until);
        None
    }

    /// Marks the read in `slot` and the later ones of its connection as not released.
    fn hold_back_from(&mut self, client: ClientId, slot: Slot) {
        let state = self.clients.get_mut(&client).expect("the read is pending");
        while let Some((later, statement)) = state.released_reads.pop_back_if(|it| it.0 >= slot) {
            if later != slot {
                coverage::reached(Branch::ReadSuperseded);
                state.unreleased_reads.push_front((later, None));
                let read = PendingRead { client, slot: later, statement };
                self.reads.superseded.insert((client, later), read);
            }
        }
        state.unreleased_reads.push_front((slot, None));
    }
}
