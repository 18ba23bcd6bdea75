//! The InstallSnapshot RPC at the follower (§7, Figure 13).
//!
//! Suppose server 3 was down and has entries 1 to 5, while the leader's log now begins after 9. The
//! leader sends its snapshot of index 9. Server 3 stores it, discards its own log and resets its
//! state machine from the snapshot. The next AppendEntries has `prev` at 9 and succeeds.
//!
//! The core does no I/O, so a worker takes the chunks (`take_snapshot_work`) and appends them to a
//! file. When the file is complete, the worker builds the new state from it, makes it durable and
//! calls `snapshot_installed`. Only then does the log change, so a server that crashes earlier
//! restarts with its old state.
//!
//! A snapshot covers only committed entries, so it remains valid if the leader changes while it is
//! being installed.

use std::collections::VecDeque;

use super::Snapshots;
use super::stagger::Stagger;
use crate::raft::event::Event;
use crate::raft::log::Log;
use crate::raft::message::InstallSnapshot;
use crate::raft::quorum::Membership;
use crate::raft::types::{Bytes, Index, ServerId, SnapshotId};
use crate::raft::{PendingSnapshotReply, Raft, Role};

/// Numbers the incoming transfers, so that the worker's report on an aborted one can be ignored.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SnapshotTransferId(pub u64);

/// A task for the snapshot worker. Only one is outstanding at a time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SnapshotWork {
    /// Append these chunks to the transfer's file, then call `snapshot_stored`. Offset 0 starts a
    /// new file and discards anything received before.
    Store {
        /// The transfer that the chunks belong to.
        transfer: SnapshotTransferId,
        /// The snapshot being received.
        snapshot: SnapshotId,
        /// The length of the complete file.
        total_bytes: u64,
        /// The offset of the first chunk.
        offset_bytes: u64,
        /// Consecutive chunks.
        parts: Vec<Bytes>,
    },
    /// The file is complete. Verify it, build the state from it and make it durable. Then call
    /// `snapshot_installed`, or `snapshot_refused` on failure.
    Install {
        /// The completed transfer.
        transfer: SnapshotTransferId,
        /// The snapshot that was received.
        snapshot: SnapshotId,
    },
}

/// A snapshot that the current leader is sending.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Incoming {
    transfer: SnapshotTransferId,
    snapshot: SnapshotId,
    total_bytes: u64,
    /// Bytes in the worker's file.
    stored_bytes: u64,
    /// Bytes that are stored, being stored or queued.
    accepted_bytes: u64,
    queued_chunks: VecDeque<Bytes>,
    worker: WorkerState,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum WorkerState {
    Idle,
    Storing,
    Installing,
}

impl Raft {
    /// Handles an InstallSnapshot of the current term. `step` has already applied [IS1].
    pub(in crate::raft) fn handle_install_snapshot(
        &mut self,
        leader: ServerId,
        request: InstallSnapshot,
    ) {
        assert_eq!(request.term, self.current_term, "step applies the term rules first");
        self.follow(leader);
        let last_index = request.snapshot.last.index;
        // Not in Figure 13: a late or duplicate snapshot (S82). All of it is committed here, so the
        // logs match up to its end, and an acknowledgement ends the transfer.
        if last_index <= self.commit_index {
            self.verified_index = self.verified_index.max(last_index);
            self.pending_append_reply(leader);
            return;
        }
        let gap = self.snapshots.accept_chunk(request);
        self.pending_replies_to(leader).install = Some(PendingSnapshotReply { last_index, gap });
    }

    /// Whether `take_snapshot_work` would return anything.
    pub fn has_snapshot_work(&self) -> bool {
        self.snapshots.incoming.as_ref().is_some_and(|incoming| {
            let is_complete = incoming.stored_bytes == incoming.total_bytes;
            incoming.worker == WorkerState::Idle
                && (!incoming.queued_chunks.is_empty() || is_complete)
        })
    }

    /// Takes the next task for the snapshot worker.
    pub fn take_snapshot_work(&mut self) -> Option<SnapshotWork> {
        if !self.has_snapshot_work() {
            return None;
        }
        let incoming = self.snapshots.incoming.as_mut()?;
        let Incoming { transfer, snapshot, total_bytes, stored_bytes: offset_bytes, .. } =
            *incoming;
        if incoming.queued_chunks.is_empty() {
            incoming.worker = WorkerState::Installing; // [IS4] No more chunks to wait for.
            return Some(SnapshotWork::Install { transfer, snapshot });
        }
        incoming.worker = WorkerState::Storing;
        let parts = incoming.queued_chunks.drain(..).collect();
        Some(SnapshotWork::Store { transfer, snapshot, total_bytes, offset_bytes, parts })
    }

    /// Reports that the chunks are written and the file is now `stored_bytes` long.
    pub fn snapshot_stored(&mut self, transfer: SnapshotTransferId, stored_bytes: u64) {
        let Some(incoming) = self.snapshots.incoming_mut(transfer) else { return };
        incoming.worker = WorkerState::Idle;
        incoming.stored_bytes = stored_bytes;
        let last_index = incoming.snapshot.last.index;
        if let Role::Follower(follower) = &self.role
            && let Some(leader) = follower.leader
        {
            self.pending_replies_to(leader).install.get_or_insert_default().last_index = last_index;
        }
    }

    /// Reports that the chunks could not be stored or the file is corrupt. After a backoff, the
    /// transfer starts over.
    pub fn snapshot_refused(&mut self, transfer: SnapshotTransferId) {
        if self.snapshots.incoming_mut(transfer).is_some() {
            self.snapshots.incoming = None;
            self.snapshots.receive_backoff_ticks = self.options.snapshots.retry_ticks;
        }
    }

    /// Reports that the snapshot is durable and a state has been built from it. `membership` is the
    /// one recorded in the snapshot.
    ///
    /// Returns whether an `Apply::Restore` will follow. No restore is needed if the server has
    /// meanwhile applied all entries that the snapshot covers.
    pub fn snapshot_installed(
        &mut self,
        transfer: SnapshotTransferId,
        snapshot: SnapshotId,
        membership: Membership,
        bytes: u64,
    ) -> bool {
        let index = snapshot.last.index;
        // A later leader may have started to send the same snapshot again (S82).
        let is_obsolete =
            |it: &mut Incoming| it.transfer == transfer || it.snapshot.last.index <= index;
        if self.snapshots.incoming.take_if(is_obsolete).is_some() {
            // The next acknowledgement supersedes any progress report.
            self.pending_replies.values_mut().for_each(|pending| pending.install = None);
        }
        // Restoring an older snapshot would undo writes that clients may already have read.
        let is_ahead = index > self.last_applied;
        if is_ahead {
            self.restore_from(snapshot, membership, bytes);
        }
        let log_bytes = if index < self.log.base().index {
            self.snapshots.newest_log_bytes // The exact figure was compacted with the entries.
        } else {
            self.log.bytes_through(index)
        };
        self.adopt_snapshot(snapshot, bytes, log_bytes); // [IS5]
        self.send_snapshots_where_needed(); // This server may have become leader in the meantime.
        self.check_invariants();
        is_ahead
    }

    /// [IS6]–[IS8] Replaces the state machine, and the log as far as the snapshot covers it.
    fn restore_from(&mut self, snapshot: SnapshotId, membership: Membership, bytes: u64) {
        let index = snapshot.last.index;
        let old_membership = self.log.membership().clone();
        let log_matches = self.log.term_at(index) == Some(snapshot.last.term);
        self.durable.begin_after(snapshot, log_matches);
        if log_matches {
            // [IS6] Later entries are kept. They may have been acknowledged and counted.
            // Dropping them could leave a committed entry on less than a majority.
            // Mutant: `snapshot-drops-suffix`
            self.log.compact(index);
            self.log.set_membership_at_base(membership);
        } else {
            assert!(!self.is_leader(), "Leader Completeness: {snapshot} is committed");
            // An uncommitted membership is discarded with its entry. Otherwise this server would
            // count majorities among voters that were never agreed on.
            // Mutant: `install-keeps-stale-members`
            self.log = Log::new(snapshot, membership, Vec::new()); // [IS7]
        }
        if *self.log.membership() != old_membership {
            self.record_membership();
        }
        self.verified_index = self.verified_index.max(index);
        self.commit_index = self.commit_index.max(index);
        self.last_applied = index;
        self.snapshots.to_restore = Some(snapshot); // [IS8]
        self.snapshots.stagger = Stagger::new(self.leader(), self.id, self.log.membership());
        self.record(Event::SnapshotInstalled { snapshot, bytes, suffix_kept: log_matches });
    }
}

impl Snapshots {
    /// Queues a chunk if it is the next one. Returns whether there is a gap before it.
    fn accept_chunk(&mut self, request: InstallSnapshot) -> bool {
        let InstallSnapshot { snapshot, total_bytes, offset_bytes, length_bytes, data, .. } =
            request;
        // A leader only moves on to newer snapshots, so a chunk of an older one was delayed.
        let is_stale =
            self.incoming.as_ref().is_some_and(|it| snapshot.last.index < it.snapshot.last.index);
        // Without the backoff, the leader would resend a whole window of chunks to a full disk
        // after every heartbeat.
        if is_stale || self.receive_backoff_ticks > 0 {
            return false;
        }
        if self.incoming.as_ref().is_none_or(|it| it.snapshot != snapshot) {
            self.last_transfer.0 += 1; // [IS2] A new file.
            self.incoming = Some(Incoming {
                transfer: self.last_transfer,
                snapshot,
                total_bytes,
                stored_bytes: 0,
                accepted_bytes: 0,
                queued_chunks: VecDeque::new(),
                worker: WorkerState::Idle,
            });
        }
        let incoming = self.incoming.as_mut().expect("set above");
        // [IS3] The file is only appended to, so duplicates and out-of-order chunks are dropped.
        // Appending them would produce a file of the right length with the wrong content.
        // Mutant: `snapshot-parts-any-offset`
        let is_next = offset_bytes == incoming.accepted_bytes;
        if is_next && length_bytes > 0 && incoming.accepted_bytes < incoming.total_bytes {
            incoming.accepted_bytes += length_bytes;
            incoming.queued_chunks.push_back(data);
        }
        offset_bytes > incoming.accepted_bytes
    }

    /// The snapshot that is being received, with its stored and total length in bytes.
    pub fn incoming(&self) -> Option<(SnapshotId, u64, u64)> {
        let incoming = self.incoming.as_ref()?;
        Some((incoming.snapshot, incoming.stored_bytes, incoming.total_bytes))
    }

    /// How much of the snapshot that ends at `last_index` is stored.
    pub(in crate::raft) fn stored_bytes_of(&self, last_index: Index) -> u64 {
        let incoming = self.incoming.as_ref().filter(|it| it.snapshot.last.index == last_index);
        incoming.map_or(0, |it| it.stored_bytes)
    }

    /// Called when the term changes. Another leader's file can differ even for the same snapshot.
    pub(in crate::raft) fn abort_incoming(&mut self) {
        self.incoming = None;
        self.receive_backoff_ticks = 0;
    }

    fn incoming_mut(&mut self, transfer: SnapshotTransferId) -> Option<&mut Incoming> {
        self.incoming.as_mut().filter(|incoming| incoming.transfer == transfer)
    }
}
