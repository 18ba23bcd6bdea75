//! Both bounds on the end of a lease, in the world's true time. No timestamp is taken on trust.
//!
//! An *outage* is a change of the leader, or a long time in which nothing commits. Each duration
//! is measured by the fastest or the slowest clock of the run, whichever favors the servers.

use super::model::Lease;
use crate::kv::store::leases::{LEASE_GRACE_MS, LEASE_STALL_MS};
use crate::raft::types::Term;
use crate::sim::base::{CheckResult, Micros, ensure};

pub(crate) const DEAD_LEASE_ENDS: &str = "A dead holder's lease ends";

const ROUNDING_MS: u64 = 3;

/// What an outage may take from a lease: the intervals between ticks in which it begins and ends.
const OUTAGE_COST_MS_MAX: u64 = 2 * (LEASE_STALL_MS + ROUNDING_MS);

#[derive(Clone, Copy, Debug)]
pub(super) struct EntryTimes {
    pub(super) term: Term,
    pub(super) appended_at: Micros,
    pub(super) committed_at: Micros,
}

#[derive(Debug, Default)]
pub(super) struct Lifetimes {
    /// The tick intervals of the fastest and the slowest clock, in percent.
    pub(super) tick_percents: (u64, u64),
    /// All committed entries, and the indexes of those that advance lease time.
    pub(super) entries: Vec<EntryTimes>,
    pub(super) ticks: Vec<u64>,
}

impl Lifetimes {
    /// The lease has run out in the last entry.
    pub(super) fn check_ended(&self, id: u64, lease: Lease) -> CheckResult {
        let entries = &self.entries[lease.renewed_index as usize - 1..];
        let start = entries[0].appended_at;
        let end = entries[entries.len() - 1].appended_at;
        let mut usable_ms = self.ms_max(end - start);
        let text = |ms, since| format!("lease {id}, {lease:?}, ends at most {ms} ms after {since}");
        ensure(usable_ms >= lease.ttl_ms, "No lease ends early", || {
            text(usable_ms, "its renewal")
        })?;
        for (before, after) in entries.iter().zip(&entries[1..]) {
            let gap = after.committed_at.min(end).saturating_sub(before.committed_at);
            let lost_ms = self.ms_max(gap).saturating_sub(OUTAGE_COST_MS_MAX);
            usable_ms = usable_ms.saturating_sub(lost_ms);
            ensure(usable_ms >= lease.ttl_ms, "An outage does not count against a lease", || {
                text(usable_ms, "its renewal, without the outages")
            })?;
            let (from, until) = match self.ms_min(gap) > OUTAGE_COST_MS_MAX {
                true => (before.committed_at, before.committed_at + gap),
                false if before.term < after.term => (before.appended_at, after.appended_at),
                false => continue,
            };
            let was_due = self.ms_max(from - start) >= lease.ttl_ms;
            let left_ms = self.ms_max(end - until);
            let has_time = was_due || left_ms + OUTAGE_COST_MS_MAX >= LEASE_GRACE_MS;
            ensure(has_time, "A holder has time to reconnect", || text(left_ms, "an outage"))?;
        }
        Ok(())
    }

    /// The lease has survived a tick. The time between two ticks of an established leader must
    /// count, unless the leader has stalled. All other intervals together earn one grace period.
    pub(super) fn check_alive(&self, id: u64, lease: Lease) -> CheckResult {
        let first = self.ticks.partition_point(|index| *index < lease.renewed_index);
        let tick = |position: usize| self.entries[self.ticks[position] as usize - 1];
        let mut counted = 0;
        let mut grace_ms = 0;
        let mut rounding_ms = 0;
        for position in first..self.ticks.len() {
            let is_established = position >= 2 && tick(position - 2).term == tick(position).term;
            let interval = || tick(position).appended_at - tick(position - 1).appended_at;
            if !is_established || self.ms_max(interval()) > LEASE_STALL_MS {
                grace_ms = LEASE_GRACE_MS + LEASE_STALL_MS;
                rounding_ms += 1;
            } else if position > first {
                counted += interval();
            }
        }
        let counted_ms = self.ms_min(counted);
        ensure(counted_ms <= lease.ttl_ms + grace_ms + rounding_ms, DEAD_LEASE_ENDS, || {
            format!("lease {id}, {lease:?}, is alive after {counted_ms} ms of service")
        })
    }

    fn ms_max(&self, duration: Micros) -> u64 {
        duration / 10 / self.tick_percents.0 + ROUNDING_MS
    }

    fn ms_min(&self, duration: Micros) -> u64 {
        (duration / 10 / self.tick_percents.1).saturating_sub(ROUNDING_MS)
    }
}
