//! The InstallSnapshot RPC at the leader (§7).
//!
//! When a follower's `next_index` has been compacted, the leader sends its newest snapshot in
//! chunks. The core only chooses the offsets; the sending thread reads the bytes from the file.
//! Heartbeats continue meanwhile.
//!
//! Unlike in Figure 13, each reply says how much the follower has stored. That bounds the chunks in
//! flight and lets a transfer resume after a loss. When the snapshot is installed, an ordinary
//! `AppendEntriesReply` reports the new match index.
//!
//! For example, with chunks of 1 MiB and a window of 3 MiB, the leader sends the chunks at offsets
//! 0, 1 and 2 MiB and waits. The follower reports 1 MiB as stored, which lets the chunk at 3 MiB go
//! out. Suppose the chunk at 1 MiB was lost. The follower cannot store the chunk at 2 MiB, so it
//! reports 1 MiB again, with `gap` set. The leader then sends again from 1 MiB on.

use crate::raft::event::Event;
use crate::raft::message::{InstallSnapshot, InstallSnapshotReply};
use crate::raft::progress::Mode;
use crate::raft::types::{Bytes, ServerId, SnapshotId};
use crate::raft::{Raft, Role};

/// The progress of a snapshot that is being sent to a follower.
///
/// The simulator checks that `stored_bytes <= sent_bytes <= total_bytes`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct SnapshotTransfer {
    /// The snapshot being sent.
    pub snapshot: SnapshotId,
    /// The length of its file.
    pub total_bytes: u64,
    /// How much has been passed to the transport.
    pub sent_bytes: u64,
    /// How much the follower has reported as stored.
    pub stored_bytes: u64,
    /// If no chunk can be sent, send an empty one to query the follower's progress.
    pub ask: bool,
}

impl SnapshotTransfer {
    pub(in crate::raft) fn new(snapshot: SnapshotId, total_bytes: u64) -> SnapshotTransfer {
        SnapshotTransfer { snapshot, total_bytes, sent_bytes: 0, stored_bytes: 0, ask: false }
    }

    /// The offset and length of the next chunk, if one is due. An empty window admits a chunk of
    /// any length.
    pub fn next_chunk(&self, chunk_bytes: u64, window_bytes_max: u64) -> Option<(u64, u64)> {
        let in_flight = self.sent_bytes.saturating_sub(self.stored_bytes);
        let length = (self.total_bytes - self.sent_bytes).min(chunk_bytes);
        let fits = in_flight == 0 || in_flight + length <= window_bytes_max;
        if length > 0 && fits {
            return Some((self.sent_bytes, length));
        }
        self.ask.then_some((self.sent_bytes, 0))
    }

    /// Records that a chunk was sent.
    pub fn sent(&mut self, length_bytes: u64) {
        self.sent_bytes += length_bytes;
        self.ask = false;
    }

    /// Records the follower's progress. After a gap, or if the follower has started over, sending
    /// resumes from there. Any other reply with a lower offset is a delayed reply, and is ignored.
    /// Resending chunks in response would multiply the replies, which can be delayed in turn.
    pub fn stored(&mut self, stored_bytes: u64, gap: bool) {
        let stored_bytes = stored_bytes.min(self.total_bytes);
        if !gap && (1..self.stored_bytes).contains(&stored_bytes) {
            return;
        }
        if gap || stored_bytes < self.stored_bytes || stored_bytes > self.sent_bytes {
            self.sent_bytes = stored_bytes;
        }
        self.stored_bytes = stored_bytes;
    }

    /// Assumes that the chunks in flight are lost and resumes from the last reported offset.
    pub fn rewind(&mut self) {
        self.sent_bytes = self.stored_bytes;
        self.ask = true;
    }
}

impl Raft {
    /// Starts a transfer to every follower whose next entry has been compacted. It must be called
    /// after each compaction and whenever a `next_index` decreases.
    pub(in crate::raft) fn send_snapshots_where_needed(&mut self) {
        let Role::Leader(leader) = &mut self.role else { return };
        let base = self.log.base().index;
        let snapshot = self.snapshots.newest;
        let bytes = self.snapshots.newest_file_bytes;
        let mut events = Vec::new();
        for (&follower, progress) in &mut leader.progress {
            if progress.next_index > base || progress.is_sending_snapshot() {
                continue;
            }
            if snapshot.last.index >= base {
                progress.send_snapshot(snapshot, bytes);
                events.push(Event::SendsSnapshot { follower, snapshot, bytes });
            } else {
                // The log was compacted early, so every voter had these entries. If this server
                // lacks them, it rejects the probe and `ext::lost_log` takes over.
                progress.probe_forward(base.next());
                if !leader.read_replicas.contains(&follower) {
                    events.push(Event::LacksFullyReplicated { follower, last: base });
                }
            }
        }
        events.into_iter().for_each(|event| self.record(event));
    }

    /// Whether `take_messages(to)` would return a chunk, whose bytes must be read from disk.
    pub fn has_snapshot_chunk(&self, to: ServerId) -> bool {
        self.next_snapshot_chunk(to).is_some()
    }

    /// Builds the next InstallSnapshot for a follower. The caller fills in `data`.
    pub(in crate::raft) fn take_snapshot_chunk(&mut self, to: ServerId) -> Option<InstallSnapshot> {
        let (offset_bytes, length_bytes) = self.next_snapshot_chunk(to)?;
        let term = self.current_term;
        let Mode::Snapshot(transfer) = &mut self.progress_mut(to)?.mode else { return None };
        transfer.sent(length_bytes);
        let SnapshotTransfer { snapshot, total_bytes, .. } = *transfer;
        assert!(offset_bytes + length_bytes <= total_bytes, "a chunk lies within its snapshot");
        let data = Bytes::default();
        Some(InstallSnapshot { term, snapshot, total_bytes, offset_bytes, length_bytes, data })
    }

    fn next_snapshot_chunk(&self, to: ServerId) -> Option<(u64, u64)> {
        let Mode::Snapshot(transfer) = &self.progress(to)?.mode else { return None };
        let options = &self.options.snapshots;
        transfer.next_chunk(options.chunk_bytes, options.window_bytes_max)
    }

    /// Records a follower's progress. A reply about another snapshot is stale.
    ///
    /// A follower starts over if its disk was full or the data was corrupt. The corruption may be
    /// in the leader's file, in which case no retry would succeed. So the follower gets a newer
    /// snapshot if there is one. If there is none and it had received the whole file, the leader
    /// takes a new one.
    pub(in crate::raft) fn handle_install_snapshot_reply(
        &mut self,
        follower: ServerId,
        reply: &InstallSnapshotReply,
    ) {
        assert_eq!(reply.term, self.current_term, "step drops stale replies");
        let snapshot = self.snapshots.newest;
        let bytes = self.snapshots.newest_file_bytes;
        let Some(progress) = self.progress_mut(follower) else { return };
        progress.heard_ago_ticks = 0;
        let Mode::Snapshot(transfer) = &mut progress.mode else { return };
        // A reply about another snapshot has an offset in another file. Resuming from that offset
        // would skip chunks of this snapshot.
        if transfer.snapshot.last.index != reply.last_index {
            return;
        }
        let starts_over = reply.stored_bytes == 0 && transfer.stored_bytes > 0;
        let was_complete = transfer.stored_bytes == transfer.total_bytes;
        transfer.stored(reply.stored_bytes, reply.gap);
        if starts_over && snapshot.last.index > reply.last_index {
            progress.send_snapshot(snapshot, bytes);
            self.record(Event::SendsSnapshot { follower, snapshot, bytes });
        } else if starts_over && was_complete {
            self.request_snapshot();
        }
    }

    /// Restarts a transfer with the newest snapshot if its follower has not replied for an election
    /// timeout. That follower may never return, so the leader must not keep an older snapshot, or
    /// the entries after that snapshot, on its behalf.
    pub(super) fn restart_silent_transfers(&mut self) {
        let Role::Leader(leader) = &mut self.role else { return };
        for progress in leader.progress.values_mut() {
            if progress.heard_ago_ticks > self.options.election_max_ticks {
                progress.snapshots_in_a_row = 0;
                if progress.is_sending_snapshot() {
                    progress.send_snapshot(self.snapshots.newest, self.snapshots.newest_file_bytes);
                }
            }
        }
    }

    /// The snapshots whose files must not be deleted: the newest, and those being sent.
    pub fn snapshots_in_use(&self) -> Vec<SnapshotId> {
        let mut in_use = vec![self.snapshots.newest];
        if let Role::Leader(leader) = &self.role {
            in_use.extend(leader.progress.values().filter_map(|progress| match progress.mode {
                Mode::Snapshot(transfer) => Some(transfer.snapshot),
                _ => None,
            }));
        }
        in_use.sort_unstable();
        in_use.dedup();
        in_use
    }
}
