//! Decides when the leader appends an entry that carries only a timestamp.
//! [`clock`](crate::server::clock) explains why these entries are needed.

use super::Time;
use crate::config::limits::{CLOCK_ENTRY_MS_EXPIRING, CLOCK_ENTRY_MS_MAX, CLOCK_ENTRY_MS_MIN};
use crate::raft::Raft;
use crate::raft::types::ServerId;
use crate::server::Server;

impl Time {
    /// Call when `peer` sends a message. A connection would prove nothing, because a rejected peer
    /// keeps reconnecting.
    pub(in crate::server) fn has_rejoined(&mut self, raft: &Raft, peer: ServerId) -> bool {
        self.newly_connected.remove(&peer) || raft.is_silent(peer)
    }
}

impl Server {
    /// The time until an idle leader appends a timestamp entry. One is due when a key expires or a
    /// peer rejoins, subject to a minimum interval, and in any case after a maximum interval.
    pub(in crate::server) fn ms_until_timestamp(&self) -> u64 {
        let idle_ms = self.clock.idle_ms();
        let until_due = if self.time.is_timestamp_due {
            CLOCK_ENTRY_MS_MIN.saturating_sub(idle_ms)
        } else {
            self.ms_until_expiry_entry()
        };
        until_due.min(self.idle_ms_max().saturating_sub(idle_ms))
    }

    /// The time until an entry is needed to expire a key, or to remove one that has expired.
    ///
    /// A read of an overdue key waits for the entry. The leader does not know which keys are being
    /// read, so after any recent read the minimum interval is a single tick, once the last entry
    /// has committed. That does not apply while expired keys await removal: each entry then takes
    /// longer than a tick to apply, and every request would wait behind a growing queue of them.
    fn ms_until_expiry_entry(&self) -> u64 {
        let Some(deadline) = self.store.next_deadline else { return u64::MAX };
        let until_deadline = deadline.0.saturating_sub(self.clock.now().0);
        if self.executed_index() < self.raft.commit_index() {
            // The entries that the applier has yet to finish may remove the key.
            return until_deadline.max(1);
        }
        let has_readers = self.clock.monotonic_ms() < self.time.has_readers_until_ms;
        let is_committed = self.raft.commit_index() == self.raft.log().last_index();
        let awaits_removal = deadline <= self.raft.last_timestamp();
        if has_readers && is_committed && !awaits_removal {
            return until_deadline;
        }
        until_deadline.max(CLOCK_ENTRY_MS_MIN.saturating_sub(self.clock.idle_ms()))
    }

    /// Servers that are short of space keep what is left for deletions.
    fn idle_ms_max(&self) -> u64 {
        let has_deadlines =
            self.store.next_deadline.is_some() && self.read_clocks().wall_ms.is_some();
        match has_deadlines && self.gateway.all_have_space() {
            true => CLOCK_ENTRY_MS_EXPIRING,
            false => CLOCK_ENTRY_MS_MAX,
        }
    }

    /// Appends a timestamp entry if one is due, unless a majority of the disks is full. There, the
    /// entry would block the next leader's no-op, and all reads would wait for that no-op.
    pub(in crate::server) fn propose_timestamp_if_due(&mut self) {
        if self.raft.is_leader()
            && self.ms_until_timestamp() == 0
            && self.majority_can_write()
            && self.raft.propose_time().is_ok()
        {
            self.time.is_timestamp_due = false;
            self.relay();
        }
    }
}
