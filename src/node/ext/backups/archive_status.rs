//! What the log archiver shares with the other threads.

use std::sync::atomic::AtomicU64;
use std::time::{Duration, Instant};

use crate::locks::Mutex;
use crate::raft::types::Index;
use crate::storage::archive::file::Start;

/// How far the log has been archived.
#[derive(Debug, Default)]
pub struct ArchiveStatus {
    progress: Mutex<Progress>,
    /// The attempts that have failed since the start.
    pub failures: AtomicU64,
    /// Why the last attempt failed, if it did.
    pub error: Mutex<Option<String>>,
    /// How often entries have been left out since the start.
    pub gaps: AtomicU64,
}

#[derive(Debug)]
struct Progress {
    last_index: Index,
    /// All entries that were executed before this time are archived.
    complete_at: Instant,
    chain: Option<Start>,
}

impl Default for Progress {
    fn default() -> Progress {
        Progress { last_index: Index::ZERO, complete_at: Instant::now(), chain: None }
    }
}

impl ArchiveStatus {
    /// The entry after which the archiver continues.
    pub fn last_index(&self) -> Index {
        self.progress.lock().last_index
    }

    /// An upper bound on how long an executed entry has waited. It grows while the archiver hangs.
    pub fn lag(&self, executed: Index) -> Duration {
        let progress = self.progress.lock();
        if progress.last_index < executed { progress.complete_at.elapsed() } else { Duration::ZERO }
    }

    /// Where the archive has been without a gap since. It needs a backup there or later.
    pub fn chain(&self) -> Option<Start> {
        self.progress.lock().chain
    }

    /// Returns whether the chain is a new one.
    pub fn record_progress(&self, last_index: Index, chain: Start) -> bool {
        let mut progress = self.progress.lock();
        progress.last_index = last_index;
        progress.chain.replace(chain) != Some(chain)
    }

    /// Records that no entry that was executed before `time` is left to archive.
    pub fn record_complete(&self, time: Instant) {
        self.progress.lock().complete_at = time;
    }
}
