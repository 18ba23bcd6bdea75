//! Snapshots and log compaction (§7).
//!
//! The log cannot grow forever. From time to time each server independently writes its state
//! machine to a *snapshot* and discards the entries that the snapshot covers. A follower that needs
//! a discarded entry is sent the leader's snapshot instead, so a slow follower never forces the
//! leader to keep its log.
//!
//! | file | subject |
//! |---|---|
//! | `create` | when a snapshot is taken |
//! | `compaction` | which entries are then dropped from memory |
//! | `send` | InstallSnapshot at the leader |
//! | `install_snapshot` | InstallSnapshot at the follower (Figure 13) |
//! | `stagger` | not in the paper: servers take their snapshots at different times |
//! | `early_compaction` | not in the paper: entries on all disks are dropped without a snapshot |
//!
//! The core knows a snapshot only by its id and length. The caller reads and writes the files.
//!
//! Invariants: a snapshot covers only committed entries. An entry is compacted only when it is
//! applied, on this server's disk, and either in a snapshot or on the disks of all servers.

mod compaction;
mod create;
mod early_compaction;
mod install_snapshot;
mod send;
mod stagger;

pub use self::install_snapshot::{SnapshotTransferId, SnapshotWork};
pub use self::send::SnapshotTransfer;

use self::install_snapshot::Incoming;
use self::stagger::Stagger;
use super::Raft;
use super::log::Log;
use super::quorum::Membership;
use super::types::{Entry, Index, Payload, ServerId, SnapshotId};

/// The state of a server's snapshots: the newest, one being written and one being received.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Snapshots {
    /// On disk and verified to be readable; `NONE` if there is no snapshot.
    newest: SnapshotId,
    newest_file_bytes: u64,
    /// The log's running total of bytes (`Log::bytes_through`) at the last entry of `newest`. The
    /// growth of the log beyond this total decides when the next snapshot is due.
    newest_log_bytes: u64,
    /// Ticks since `newest` was saved, or since the server started.
    age_ticks: u64,

    // Creating.
    writing: Option<SnapshotId>,
    /// The log's running total of bytes (`Log::bytes_through`) at the last entry of `writing`. It
    /// becomes `newest_log_bytes` when that snapshot is saved.
    writing_log_bytes: u64,
    writing_membership: Membership,
    is_requested: bool,
    /// Ticks until the next attempt after a failed one.
    pub(super) backoff_ticks: u64,
    /// The index of the last command passed to the state machine.
    last_command: Index,
    /// Scales the thresholds for the snapshot after `newest`.
    stagger: Stagger,
    /// Replaces `stagger` when `writing` is saved.
    next_stagger: Stagger,

    // Compacting.
    /// The log is being compacted up to here, one step per tick.
    compact_to: Index,
    /// Compaction keeps the entries after this index, up to a limit (`Raft::keep_log_after`).
    kept_after: Option<Index>,
    /// All entries up to here are known to be committed and on the disks of all servers.
    pub(crate) fully_replicated: Index,

    // Receiving.
    incoming: Option<Incoming>,
    last_transfer: SnapshotTransferId,
    /// Ticks for which chunks are ignored after a snapshot could not be stored or was corrupt.
    receive_backoff_ticks: u64,
    /// Installed, but not yet passed to the state machine.
    pub(super) to_restore: Option<SnapshotId>,
}

impl Snapshots {
    pub(super) fn recovered(id: ServerId, log: &Log, newest: SnapshotId, bytes: u64) -> Snapshots {
        Snapshots {
            newest,
            newest_file_bytes: bytes,
            newest_log_bytes: 0,
            age_ticks: 0,
            writing: None,
            writing_log_bytes: 0,
            writing_membership: Membership::default(),
            is_requested: false,
            backoff_ticks: 0,
            last_command: Index::ZERO,
            stagger: Stagger::at_start(id, log, newest),
            next_stagger: Stagger::FULL,
            compact_to: newest.last.index,
            kept_after: None,
            fully_replicated: Index::ZERO,
            incoming: None,
            last_transfer: SnapshotTransferId(0),
            receive_backoff_ticks: 0,
            to_restore: None,
        }
    }

    /// The newest snapshot on disk; `NONE` if there is none.
    pub fn newest(&self) -> SnapshotId {
        self.newest
    }

    /// The length of the newest snapshot's file.
    pub fn newest_bytes(&self) -> u64 {
        self.newest_file_bytes
    }

    /// Whether a snapshot is being written.
    pub fn is_being_written(&self) -> bool {
        self.writing.is_some()
    }

    /// The membership to record in the snapshot that is being written.
    pub fn membership_being_written(&self) -> &Membership {
        &self.writing_membership
    }

    /// Whether a command has been applied since the newest snapshot. No-ops do not count.
    pub fn has_commands_after_newest(&self) -> bool {
        self.last_command > self.newest.last.index
    }

    pub(super) fn note_applied(&mut self, entries: &[Entry]) {
        let is_command = |entry: &&Entry| matches!(entry.payload, Payload::Command(_));
        if let Some(last) = entries.iter().rfind(is_command) {
            self.last_command = last.id.index;
        }
    }
}

impl Raft {
    pub(super) fn tick_snapshots(&mut self) {
        let snapshots = &mut self.snapshots;
        snapshots.age_ticks += 1;
        snapshots.backoff_ticks = snapshots.backoff_ticks.saturating_sub(1);
        snapshots.receive_backoff_ticks = snapshots.receive_backoff_ticks.saturating_sub(1);
        self.plan_early_compaction();
        self.compact_step();
    }

    /// Makes a snapshot that is on disk the newest one, unless there is a newer one already.
    /// `log_bytes` is `Log::bytes_through` at its end.
    fn adopt_snapshot(&mut self, snapshot: SnapshotId, file_bytes: u64, log_bytes: u64) {
        // This server's own snapshot can finish after the leader's was installed. The log may
        // already be compacted beyond it, so going back to it would lose the entries in between.
        if snapshot.last.index <= self.snapshots.newest.last.index {
            return;
        }
        assert!(snapshot.last.index <= self.last_applied, "a snapshot covers applied entries");
        self.snapshots.newest = snapshot;
        self.snapshots.newest_file_bytes = file_bytes;
        self.snapshots.newest_log_bytes = log_bytes;
        self.snapshots.age_ticks = 0;
        self.restart_silent_transfers();
        self.plan_compaction();
    }
}
