//! What the threads count and time as it happens, for `/metrics`. All else is read at the scrape.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Instant;

use super::latest_times::{LatestTimes, ReplicationTimer, Timed};
use crate::observe::histogram::Histogram;
use crate::raft::Raft;
use crate::raft::event::Event;
use crate::raft::types::Index;

/// While this many batches wait to be committed, further ones are not timed.
const TIMED_BATCHES_MAX: usize = 1024;

/// Totals since the start, and the last measured size of the data directory.
#[derive(Default)]
pub struct Measurements {
    /// A write to the journal, with its sync.
    pub fsync: Histogram,
    /// On a leader, from appending a batch of entries to committing it.
    pub commit: Histogram,
    /// Writing a snapshot.
    pub snapshot: Histogram,
    /// The latest fsync, replication and commit.
    pub latest: LatestTimes,
    pub elections: AtomicU64,
    pub leader_changes: AtomicU64,
    /// The last term whose leader was counted.
    counted_term: AtomicU64,
    pub snapshots_saved: AtomicU64,
    pub snapshots_sent: AtomicU64,
    pub snapshots_installed: AtomicU64,
    pub snapshot_failures: AtomicU64,
    pub disk_used_bytes: AtomicU64,
    pub disk_limit_bytes: AtomicU64,
}

impl Measurements {
    /// Counts an event of the core.
    pub fn count(&self, event: &Event) {
        let counter = match event {
            Event::BecameCandidate { .. } => &self.elections,
            Event::BecameLeader { term, .. } | Event::FollowsLeader { term, .. }
                if self.counted_term.fetch_max(term.0, Relaxed) < term.0 =>
            {
                &self.leader_changes
            }
            Event::SnapshotSaved { .. } => &self.snapshots_saved,
            Event::SendsSnapshot { .. } => &self.snapshots_sent,
            Event::SnapshotInstalled { .. } => &self.snapshots_installed,
            _ => return,
        };
        counter.fetch_add(1, Relaxed);
    }

    /// Records the size of the data directory, and the size that it may reach.
    pub fn set_disk_usage(&self, used_bytes: u64, limit_bytes: u64) {
        self.disk_used_bytes.store(used_bytes, Relaxed);
        self.disk_limit_bytes.store(limit_bytes, Relaxed);
    }
}

/// Times a leader's commits. The entries that one input appends are one batch.
#[derive(Default)]
pub struct CommitTimer {
    last_index: Index,
    /// The last index of each uncommitted batch, and when it was appended.
    batches: VecDeque<(Index, Instant)>,
    /// Present while this server leads.
    replication: Option<ReplicationTimer>,
}

impl CommitTimer {
    /// Call after each input. Reads the clock only if something was appended, stored or committed.
    pub fn observe(&mut self, raft: &Raft, measurements: &Measurements) {
        let last_index = raft.log().last_index();
        let has_appended = std::mem::replace(&mut self.last_index, last_index) < last_index;
        if !raft.is_leader() {
            if self.replication.take().is_some() {
                measurements.latest.forget_leadership();
            }
            return self.batches.clear();
        }
        let mut now = None;
        if has_appended && self.batches.len() < TIMED_BATCHES_MAX {
            self.batches.push_back((last_index, *now.insert(Instant::now())));
        }
        self.replication.get_or_insert_default().observe(raft, now, &measurements.latest);
        while let Some((_, at)) = self.batches.pop_front_if(|it| it.0 <= raft.commit_index()) {
            let now = *now.get_or_insert_with(Instant::now);
            measurements.commit.record(now.saturating_duration_since(at), 1);
            measurements.latest.record(Timed::Commit, at, now);
        }
    }
}
