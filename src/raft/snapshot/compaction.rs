//! Dropping the entries that a snapshot covers from memory (§7).
//!
//! The server itself no longer needs them. But a follower that is only slightly behind should not
//! need a whole snapshot, so a bounded tail of covered entries stays in memory.

use super::Snapshots;
use crate::raft::progress::{Mode, Progress};
use crate::raft::types::Index;
use crate::raft::{Raft, Role, SnapshotOptions};

/// A step drops at least this fraction of what remains, so that a long log shrinks quickly.
const STEP_DIVISOR: u64 = 64;

impl Raft {
    /// Chooses how far to compact after a new snapshot. This is decided once per snapshot and not
    /// in each step, because a follower that is sent a snapshot meanwhile needs the log after it.
    pub(super) fn plan_compaction(&mut self) {
        let snapshot_index = self.snapshots.newest.last.index;
        if snapshot_index <= self.log.base().index {
            return;
        }
        let before_tail = self.log.index_before(snapshot_index, self.options.snapshots.tail_bytes);
        // Other servers' disks can commit an entry that this server has yet to write.
        // If that entry were dropped from memory, the log on disk would be left with a gap.
        // Mutant: `compact-beyond-disk`
        let mut target = before_tail.min(self.durable.index()).min(snapshot_index);
        // Mutant: `no-log-behind-transfer`
        if let Role::Leader(leader) = &self.role {
            let needed = leader.progress.values().filter_map(|it| self.catch_up_index(it));
            target = needed.fold(target, Index::min);
        }
        self.snapshots.compact_to = target;
        self.compact_step();
    }

    /// The index after which the log is kept for a follower that is catching up from a snapshot.
    ///
    /// If those entries were compacted, it would need another snapshot, and under steady load
    /// another after that, forever (S83). The amount kept is bounded.
    fn catch_up_index(&self, progress: &Progress) -> Option<Index> {
        if progress.snapshots_in_a_row == 0 {
            return None;
        }
        let follower_index = match &progress.mode {
            Mode::Snapshot(transfer) => transfer.snapshot.last.index,
            _ => progress.match_index,
        };
        let index = follower_index.max(self.log.base().index);
        let bytes_max = self.options.snapshots.catch_up_bytes_max;
        (self.log.bytes_between(index, self.log.last_index()) <= bytes_max).then_some(index)
    }

    pub(in crate::raft) fn has_compaction_work(&self) -> bool {
        self.snapshots.compact_to > self.log.base().index || self.can_compact_early()
    }

    /// Whether entries that a snapshot covers are about to be dropped.
    pub(crate) fn is_compacting(&self) -> bool {
        self.compaction_limit().min(self.snapshots.newest.last.index) > self.log.base().index
    }

    /// Lets the caller keep more of the log while it has memory to spare.
    pub(crate) fn set_log_retention(&mut self, options: SnapshotOptions) {
        self.options.snapshots = options;
    }

    /// Keeps the entries after `index` in memory, for an archive or for a member that is down.
    pub(crate) fn keep_log_after(&mut self, index: Option<Index>) {
        self.snapshots.kept_after = index;
    }

    /// How far the log may be compacted: to `compact_to`, or less far if `keep_log_after` has asked
    /// to keep entries. `catch_up_bytes_max` bounds those entries, as it does for a follower.
    fn compaction_limit(&self) -> Index {
        let Snapshots { compact_to, kept_after, .. } = self.snapshots;
        let Some(kept_after) = kept_after.filter(|it| *it < compact_to) else { return compact_to };
        let bytes_max = self.options.snapshots.catch_up_bytes_max;
        kept_after.max(self.log.index_before(compact_to, bytes_max))
    }

    /// Drops a bounded number of entries towards `compact_to`. Freeing a long log at once would
    /// block every other input for longer than a round trip takes.
    pub(super) fn compact_step(&mut self) {
        let base = self.log.base().index;
        let remaining = self.compaction_limit().0.saturating_sub(base.0);
        let step_max = self.options.snapshots.forget_entries_max.max(remaining / STEP_DIVISOR);
        let step = remaining.min(step_max);
        if step == 0 {
            return;
        }
        self.log.compact(base.plus(step));
        let first = self.log.base().index.next();
        if let Role::Leader(leader) = &mut self.role {
            for progress in leader.progress.values_mut() {
                if progress.is_probing() && progress.next_index < first {
                    progress.probe_forward(first);
                }
            }
        }
        self.send_snapshots_where_needed();
    }
}
