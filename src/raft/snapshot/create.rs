//! Deciding when to take a snapshot (§7).
//!
//! The core does not own the state machine. When a snapshot is due, it emits `Apply::Freeze` after
//! the last entry to be covered. The caller takes a copy-on-write view at that point, writes it in
//! the background, and reports back with `snapshot_saved` or `snapshot_failed`.

use super::stagger::Stagger;
use crate::raft::Raft;
use crate::raft::event::Event;
use crate::raft::types::SnapshotId;

impl Raft {
    /// Requests a snapshot as soon as possible, however short the log is.
    pub fn request_snapshot(&mut self) {
        self.snapshots.is_requested = true;
    }

    /// Whether to take a snapshot at `last_applied`. Only one is written at a time.
    pub(in crate::raft) fn snapshot_is_due(&self) -> bool {
        let snapshots = &self.snapshots;
        let options = &self.options.snapshots;
        let new_entries = self.last_applied.0.saturating_sub(snapshots.newest.last.index.0);
        if snapshots.is_being_written() || snapshots.backoff_ticks > 0 || new_entries == 0 {
            return false;
        }
        // Age makes a snapshot due only if a command has been applied since the last snapshot. New
        // entries are not enough, because an idle leader appends no-ops.
        let is_due = snapshots.is_requested
            || new_entries >= snapshots.stagger.scale(options.log_entries_max)
            || self.bytes_after_snapshot() >= snapshots.stagger.scale(options.log_bytes_max)
            || (snapshots.has_commands_after_newest() && self.ticks_until_snapshot_is_old() == 0);
        // A snapshot records the membership, which a learner may not know until it is promoted.
        is_due && !self.log.membership_at(self.last_applied).is_unknown()
    }

    pub(in crate::raft) fn ticks_until_snapshot_is_old(&self) -> u64 {
        let age_ticks_max = self.snapshots.stagger.scale(self.options.snapshots.age_ticks_max);
        age_ticks_max.saturating_sub(self.snapshots.age_ticks)
    }

    /// Bytes of the applied entries that the newest snapshot does not cover.
    pub fn bytes_after_snapshot(&self) -> u64 {
        self.log.bytes_through(self.last_applied).saturating_sub(self.snapshots.newest_log_bytes)
    }

    /// Whether the log has grown enough for another snapshot while one is still being written. The
    /// writer should then stop throttling itself.
    pub fn snapshot_is_late(&self) -> bool {
        let bytes = self.log.bytes_through(self.last_applied);
        let growth = bytes.saturating_sub(self.snapshots.writing_log_bytes);
        self.snapshots.is_being_written() && growth >= self.options.snapshots.log_bytes_max
    }

    pub(in crate::raft) fn start_snapshot(&mut self) -> SnapshotId {
        let snapshot = self.log.snapshot_id_at(self.last_applied);
        let snapshots = &mut self.snapshots;
        snapshots.next_stagger = if std::mem::take(&mut snapshots.is_requested) {
            Stagger::new(None, self.id, self.log.membership())
        } else {
            Stagger::FULL
        };
        snapshots.writing = Some(snapshot);
        snapshots.writing_log_bytes = self.log.bytes_through(self.last_applied);
        // The log's latest membership may still be overwritten. If the snapshot recorded it, a
        // restart would bring it back.
        // Mutant: `snapshot-newest-members`
        snapshots.writing_membership = self.log.membership_at(self.last_applied).clone();
        snapshot
    }

    /// Reports that the snapshot named by `Apply::Freeze` is durable and has been read back.
    pub fn snapshot_saved(&mut self, snapshot: SnapshotId, bytes: u64) {
        assert_eq!(self.snapshots.writing, Some(snapshot), "one snapshot is written at a time");
        self.snapshots.writing = None;
        self.record(Event::SnapshotSaved { snapshot, bytes });
        if snapshot.last.index > self.snapshots.newest.last.index {
            self.snapshots.stagger = self.snapshots.next_stagger;
        }
        self.adopt_snapshot(snapshot, bytes, self.snapshots.writing_log_bytes);
        self.check_invariants();
    }

    /// Reports that the snapshot could not be written. Another is attempted after a backoff.
    pub fn snapshot_failed(&mut self, snapshot: SnapshotId) {
        assert_eq!(self.snapshots.writing, Some(snapshot), "one snapshot is written at a time");
        self.snapshots.writing = None;
        self.snapshots.backoff_ticks = self.options.snapshots.retry_ticks;
    }
}
