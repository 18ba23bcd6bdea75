//! What the threads count and time as it happens, for `/metrics`. All else is read at the scrape.

use std::collections::VecDeque;
use std::mem;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Instant;

use serde::{Deserialize, Serialize};

use super::disk_space::SpaceReport;
use super::percentiles::Percentiles;
use crate::locks::Mutex;
use crate::node::logging::histogram::Histogram;
use crate::raft::Raft;
use crate::raft::event::Event;
use crate::raft::types::{Index, ServerId};

/// While this many batches wait to be committed, further ones are not timed.
const TIMED_BATCHES_MAX: usize = 1024;

/// Totals since the start, and the last measured size of the data directory.
#[derive(Default)]
pub struct Measurements {
    /// A write to the journal, with its sync.
    pub fsync: Histogram,
    /// On a leader, from appending a batch of entries to committing it.
    pub commit: Histogram,
    /// The same two, for the charts.
    pub recent_fsync: Percentiles,
    pub recent_commit: Percentiles,
    pub snapshot: Histogram,
    /// The execution of a batch that has more than short commands.
    pub complex_batch: Histogram,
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
    pub disk_space: Mutex<SpaceReport>,
}

impl Measurements {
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

    /// Records a write to the journal, with its sync.
    pub fn record_fsync(&self, start: Instant, end: Instant) {
        self.fsync.record(end - start, 1);
        self.recent_fsync.record(end - start, 1);
        self.latest.record(Timed::Fsync, start, end);
    }

    /// Records the size of the data directory, and the size that it may reach.
    pub fn set_disk_usage(&self, used_bytes: u64, limit_bytes: u64) {
        self.disk_used_bytes.store(used_bytes, Relaxed);
        self.disk_limit_bytes.store(limit_bytes, Relaxed);
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Timed {
    /// A write to the journal, with its sync.
    Fsync,
    /// On a leader, from appending an entry until this follower has reported it to be on its disk.
    Stored(u32),
    /// On a leader, from appending an entry until it is committed.
    Commit,
}

impl Timed {
    /// Its name in a report. A server ignores the names that it does not know.
    pub fn name(self) -> String {
        match self {
            Timed::Fsync => "fsync".to_owned(),
            Timed::Stored(follower) => format!("stored by {follower}"),
            Timed::Commit => "commit".to_owned(),
        }
    }
}

/// How long a step has taken, and how long ago.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Timing {
    pub step: String,
    pub duration_us: u64,
    pub age_ms: u64,
}

/// Each step's latest start and end, for the diagram of EXPLAIN. The latest value is noisier than
/// an average, but it shows the effect of a fault after one write. No other lock is taken while
/// this one is held.
#[derive(Default)]
pub struct LatestTimes(Mutex<Vec<(Timed, Instant, Instant)>>);

impl LatestTimes {
    fn record(&self, step: Timed, start: Instant, end: Instant) {
        let mut times = self.0.lock();
        match times.iter_mut().find(|(other, ..)| *other == step) {
            Some(latest) => *latest = (step, start, end),
            None => times.push((step, start, end)),
        }
    }

    pub fn read(&self) -> Vec<Timing> {
        let timing = |&(step, start, end): &(Timed, Instant, Instant)| Timing {
            step: step.name(),
            duration_us: end.saturating_duration_since(start).as_micros() as u64,
            age_ms: end.elapsed().as_millis() as u64,
        };
        self.0.lock().iter().map(timing).collect()
    }
}

/// Times a leader's commits, and its replication to each follower. The entries that one input
/// appends are one batch.
#[derive(Default)]
pub struct CommitTimer {
    /// The end of the log at the last call of `observe`.
    pub last_index: Index,
    /// Something is being timed.
    pub is_running: bool,
    is_leader: bool,
    /// The last index of each uncommitted batch, and when it was appended.
    batches: VecDeque<(Index, Instant)>,
    /// A follower, the entry that it has yet to store, and when that was appended.
    awaited: Vec<(ServerId, Index, Instant)>,
}

impl CommitTimer {
    /// Call after an input that has changed the log or the role, and after every input while the
    /// timer is running. `now` is the time of the input.
    pub fn observe(&mut self, raft: &Raft, now: Instant, measurements: &Measurements) {
        let last_index = raft.log().last_index();
        let has_appended = mem::replace(&mut self.last_index, last_index) < last_index;
        let was_leader = mem::replace(&mut self.is_leader, raft.is_leader());
        if !self.is_leader {
            if was_leader {
                // What a leader has measured says nothing about a later term.
                measurements.latest.0.lock().retain(|(step, ..)| *step == Timed::Fsync);
                *self = CommitTimer { last_index, ..CommitTimer::default() };
            }
            return;
        }
        if has_appended && self.batches.len() < TIMED_BATCHES_MAX {
            self.batches.push_back((last_index, now));
        }
        for (follower, match_index) in raft.match_indexes() {
            match self.awaited.iter().position(|(id, ..)| *id == follower) {
                Some(at) if self.awaited[at].1 <= match_index => {
                    let (_, _, start) = self.awaited.swap_remove(at);
                    measurements.latest.record(Timed::Stored(follower.0), start, now);
                }
                None if has_appended => self.awaited.push((follower, last_index, now)),
                _ => {}
            }
        }
        while let Some((_, at)) = self.batches.pop_front_if(|it| it.0 <= raft.commit_index()) {
            measurements.commit.record(now.saturating_duration_since(at), 1);
            measurements.recent_commit.record(now.saturating_duration_since(at), 1);
            measurements.latest.record(Timed::Commit, at, now);
        }
        self.is_running = !self.batches.is_empty() || !self.awaited.is_empty();
    }
}
