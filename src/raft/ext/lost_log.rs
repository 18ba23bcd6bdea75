//! Repairing a follower that has lost entries which it acknowledged.
//!
//! Raft assumes stable storage, so in Figure 2 `matchIndex` only increases. But a disk can lose
//! synced data, and an operator can start a server on an old copy of its directory. The leader
//! would then ignore that follower's rejections as stale forever. Instead it resets `match_index`
//! and replicates the entries again. What is committed stays committed.

use crate::raft::Raft;
use crate::raft::event::Event;
use crate::raft::types::{Index, ServerId};

impl Raft {
    /// Resets `match_index` if the follower rejects a probe at that very index. If the rejection
    /// was only delayed, the cost is that some entries are sent twice.
    pub(in crate::raft) fn detect_lost_entries(&mut self, follower: ServerId, rejected: Index) {
        let Some(progress) = self.progress_mut(follower) else { return };
        let answers_probe = progress.is_probing() && rejected.next() == progress.next_index;
        if answers_probe && rejected == progress.match_index {
            // This is safe, because a lower `match_index` can only delay a commit.
            progress.match_index = Index::ZERO;
            self.record(Event::LacksAcknowledged { follower, last: rejected });
        }
    }

    /// Whether neither the log nor the newest snapshot can bring a follower up to date from `next`.
    /// Early compaction drops only entries that were on all disks, so the follower has lost data.
    pub(crate) fn is_beyond_log_and_snapshot(&self, next: Index) -> bool {
        let base = self.log.base().index;
        next <= base && self.snapshots.newest().last.index < base
    }

    /// Requests a snapshot that closes the gap, unless one is being written anyway. The follower
    /// rejects each heartbeat, so the leader tries again until the snapshot exists.
    pub(in crate::raft) fn request_snapshot_for_lost_log(&mut self) {
        if !self.snapshots.is_being_written() {
            self.request_snapshot();
        }
    }
}
