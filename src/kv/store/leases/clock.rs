//! Lease time: the time for which the cluster has been able to accept renewals.
//!
//! Log time goes on during an outage, so a long outage would end every lease although its holder is
//! alive. Restarting every lease at an election, as etcd does, would let a dead holder's lease live
//! for as long as elections recur. So leases have a replicated clock that only stops.
//!
//! While there is a lease, the leader appends *ticks*, each once the previous one has been applied.
//! Two ticks in quick succession by the same leader prove that the cluster could commit in between,
//! and lease time advances by the difference of their timestamps. Any other interval is an
//! *outage*. Only a tick ends a lease that has run out.
//!
//! **A lease never ends early.** Both timestamps of an interval that counts come from one monotonic
//! clock, so lease time never runs faster than real time, whatever the wall clocks do.
//!
//! **A dead holder's lease ends.** No outage moves lease time back, and all outages together
//! postpone the end of a lease by at most [`LEASE_GRACE_MS`] of lease time.

use serde::{Deserialize, Serialize};

/// The usual interval between ticks.
pub(crate) const LEASE_TICK_MS: u64 = 250;

/// A longer interval between ticks is an outage. A shorter pause of the same leader goes unnoticed,
/// and counts against the leases.
pub(crate) const LEASE_STALL_MS: u64 = 2 * LEASE_TICK_MS;

/// The time that a holder has to reconnect after an outage.
pub(crate) const LEASE_GRACE_MS: u64 = 3000;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(super) struct LeaseClock {
    /// The lease time at the last tick.
    lease_ms: u64,
    /// The log time at the last tick.
    ticked_at_ms: u64,
    /// The last interval was too long, although the leader had not changed.
    was_stalled: bool,
    last_outage: Option<OutageEnd>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
struct OutageEnd {
    index: u64,
    lease_ms: u64,
}

impl LeaseClock {
    pub(super) fn starting_at(log_ms: u64) -> LeaseClock {
        LeaseClock { ticked_at_ms: log_ms, ..LeaseClock::default() }
    }

    /// The lease time at an entry between two ticks. It is not known yet whether the interval
    /// counts, so this is an upper bound.
    pub(super) fn now_ms(self, log_ms: u64) -> u64 {
        self.lease_ms.saturating_add(log_ms.saturating_sub(self.ticked_at_ms).min(LEASE_STALL_MS))
    }

    /// `elected_at_ms` is the log time at which the author of the tick became leader.
    pub(super) fn tick(&mut self, index: u64, log_ms: u64, elected_at_ms: u64) {
        let is_same_leader = elected_at_ms < self.ticked_at_ms;
        let is_stalled = log_ms.saturating_sub(self.ticked_at_ms) > LEASE_STALL_MS;
        // A cluster that stalls at every tick is merely slow, and its leases must end too.
        if is_same_leader && (!is_stalled || self.was_stalled) {
            self.lease_ms = self.now_ms(log_ms);
        }
        if !is_same_leader || is_stalled {
            self.last_outage = Some(OutageEnd { index, lease_ms: self.lease_ms });
        }
        self.ticked_at_ms = log_ms;
        self.was_stalled = is_same_leader && is_stalled;
    }

    /// Timestamps are rounded down, so reaching a deadline does not prove that it has passed.
    pub(super) fn has_passed(self, lease_ms: u64) -> bool {
        lease_ms < self.lease_ms
    }

    /// When a lease ends that has this deadline, and was last renewed at this index.
    pub(super) fn end_with_grace_ms(self, deadline_ms: u64, renewed_index: u64) -> u64 {
        match self.last_outage.filter(|outage| renewed_index < outage.index) {
            Some(outage) => {
                let grace_from_ms = outage.lease_ms.min(deadline_ms);
                deadline_ms.max(grace_from_ms.saturating_add(LEASE_GRACE_MS))
            }
            None => deadline_ms,
        }
    }

    /// The log time for the next tick, if the next lease runs out at `due_ms`.
    ///
    /// The time after a leader's last tick never counts. So the interval starts short after an
    /// outage and then doubles, and lease time advances even if no leader lasts long.
    pub(super) fn next_tick_ms(self, due_ms: u64) -> u64 {
        let since_outage_ms = self.last_outage.map(|it| self.lease_ms.saturating_sub(it.lease_ms));
        let interval_ms = since_outage_ms.map_or(LEASE_TICK_MS, |ms| ms.min(LEASE_TICK_MS));
        let until_passed_ms = due_ms.saturating_add(1).saturating_sub(self.lease_ms);
        self.ticked_at_ms.saturating_add(interval_ms.min(until_passed_ms))
    }
}
