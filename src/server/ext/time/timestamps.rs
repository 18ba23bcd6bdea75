//! Decides when the leader appends an entry that carries only a timestamp.
//! [`clock`](crate::server::clock) explains why these entries are needed.

use super::Time;
use crate::config::limits::{CLOCK_ENTRY_MS_EXPIRING, CLOCK_ENTRY_MS_MAX, CLOCK_ENTRY_MS_MIN};
use crate::raft::Raft;
use crate::raft::types::{EntryId, Index, ServerId};
use crate::server::Server;

/// The last timestamp entry that this server has appended. The times are monotonic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct LastEntry {
    id: EntryId,
    appended_ms: u64,
    executed_ms: Option<u64>,
}

impl Time {
    /// Call when the applier has executed the entries up to `index`.
    pub(in crate::server) fn observe_executed(&mut self, index: Index, now_ms: u64) {
        if let Some(last) = &mut self.last_entry
            && last.id.index <= index
        {
            last.executed_ms.get_or_insert(now_ms);
        }
    }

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
        let until_due = if self.store.awaits_removal {
            self.ms_until_removal_entry()
        } else if self.time.is_timestamp_due {
            CLOCK_ENTRY_MS_MIN.saturating_sub(idle_ms)
        } else {
            self.ms_until_expiry_entry()
        };
        until_due.min(self.idle_ms_max().saturating_sub(idle_ms))
    }

    /// The time until an entry is needed to expire a key.
    ///
    /// A read of an overdue key waits for the entry. The leader does not know which keys are being
    /// read, so after any recent read the minimum interval is a single tick, once the last entry
    /// has committed.
    fn ms_until_expiry_entry(&self) -> u64 {
        let Some(deadline) = self.store.next_deadline else { return u64::MAX };
        let until_deadline = deadline.0.saturating_sub(self.clock.now().0);
        if self.executed_index() < self.raft.commit_index() {
            // The entries that the applier has yet to finish may remove the key.
            return until_deadline.max(1);
        }
        let has_readers = self.clock.monotonic_ms() < self.time.has_readers_until_ms;
        let is_committed = self.raft.commit_index() == self.raft.log().last_index();
        if has_readers && is_committed {
            return until_deadline;
        }
        until_deadline.max(CLOCK_ENTRY_MS_MIN.saturating_sub(self.clock.idle_ms()))
    }

    /// The time until the next entry that removes expired keys. Writes do not postpone it, because
    /// they may add keys faster than they remove them.
    ///
    /// Such an entry delays every request. So the next one waits until it has been executed, and
    /// then as long again, which leaves half of the time to the clients. The interval has a limit,
    /// because an entry that takes long has usually waited for a disk or the network.
    fn ms_until_removal_entry(&self) -> u64 {
        let term = self.raft.current_term();
        let Some(last) = self.time.last_entry.filter(|it| it.id.term == term) else { return 0 };
        let Some(executed_ms) = last.executed_ms else { return 1 };
        let interval_ms = (2 * (executed_ms - last.appended_ms)).min(CLOCK_ENTRY_MS_MIN);
        (last.appended_ms + interval_ms).saturating_sub(self.clock.monotonic_ms())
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
            && let Ok(id) = self.raft.propose_time()
        {
            let appended_ms = self.clock.monotonic_ms();
            self.time.last_entry = Some(LastEntry { id, appended_ms, executed_ms: None });
            self.time.is_timestamp_due = false;
            self.relay();
        }
    }
}
