//! The latest duration of each step of a write, for the diagram of EXPLAIN.
//!
//! The latest value is noisier than an average, but it shows the effect of a fault after one write.

use std::time::Instant;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use crate::raft::Raft;
use crate::raft::types::{Index, ServerId};

/// A step that a server times.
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

/// Each step's latest start and end. No other lock is taken while this one is held.
#[derive(Default)]
pub struct LatestTimes(Mutex<Vec<(Timed, Instant, Instant)>>);

impl LatestTimes {
    pub fn record(&self, step: Timed, start: Instant, end: Instant) {
        let mut times = self.0.lock();
        times.retain(|(other, ..)| *other != step);
        times.push((step, start, end));
    }

    pub fn read(&self) -> Vec<Timing> {
        let timing = |&(step, start, end): &(Timed, Instant, Instant)| Timing {
            step: step.name(),
            duration_us: end.saturating_duration_since(start).as_micros() as u64,
            age_ms: end.elapsed().as_millis() as u64,
        };
        self.0.lock().iter().map(timing).collect()
    }

    /// What a leader has measured says nothing about a later term.
    pub fn forget_leadership(&self) {
        self.0.lock().retain(|(step, ..)| *step == Timed::Fsync);
    }
}

/// Times the replication to each follower, one entry at a time.
#[derive(Default)]
pub struct ReplicationTimer {
    /// A follower, the entry that it has yet to store, and when that was appended.
    awaited: Vec<(ServerId, Index, Instant)>,
}

impl ReplicationTimer {
    /// Call on a leader after each input. `appended_at` is present if the input has appended.
    pub fn observe(&mut self, raft: &Raft, appended_at: Option<Instant>, times: &LatestTimes) {
        if self.awaited.is_empty() && appended_at.is_none() {
            return;
        }
        for (follower, match_index) in raft.match_indexes() {
            match self.awaited.iter().position(|(id, ..)| *id == follower) {
                Some(at) if self.awaited[at].1 <= match_index => {
                    let (_, _, start) = self.awaited.swap_remove(at);
                    times.record(Timed::Stored(follower.0), start, Instant::now());
                }
                Some(_) => {}
                None => {
                    let last_index = raft.log().last_index();
                    self.awaited.extend(appended_at.map(|start| (follower, last_index, start)));
                }
            }
        }
    }
}
