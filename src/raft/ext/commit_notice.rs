//! Lazy commit notices: when a new commit index gets a message of its own.
//!
//! In the paper, followers learn the commit index from the next AppendEntries. That can be a whole
//! heartbeat interval later, too long for a follower whose clients are waiting. But an empty
//! AppendEntries after every commit would double the messages of a single writer.
//!
//! So a follower with waiting clients is notified at once, and any other at most once per tick. An
//! occasional write is still visible everywhere immediately.

use crate::raft::progress::{Mode, Progress};
use crate::raft::types::{Index, ServerId};
use crate::raft::{Raft, Role};

impl Progress {
    pub(super) fn has_waiting_clients(&self) -> bool {
        self.commit_sent < self.commit_awaited
    }
}

impl Raft {
    /// Reports that clients of `follower` wait for the entry at `index`. The leader sends it every
    /// new commit index at once until that entry is covered.
    pub fn await_commit(&mut self, follower: ServerId, index: Index) {
        if let Some(progress) = self.progress_mut(follower) {
            progress.commit_awaited = progress.commit_awaited.max(index);
        }
    }

    pub(super) fn tick_commit_notice(&mut self) {
        let Role::Leader(leader) = &mut self.role else { return };
        for progress in leader.progress.values_mut() {
            progress.may_tell_commit = true;
        }
    }

    pub(in crate::raft) fn commit_notice_is_due(&self, progress: &Progress) -> bool {
        self.has_unsent_commit(progress)
            && (progress.has_waiting_clients() || progress.may_tell_commit)
    }

    /// Whether a notice would advance the follower's commit index, which cannot pass the entries
    /// that it has been sent [AE5].
    pub(super) fn has_unsent_commit(&self, progress: &Progress) -> bool {
        let usable_commit = self.commit_index.min(progress.next_index.previous());
        progress.mode == Mode::Stream && progress.commit_sent < usable_commit
    }
}
