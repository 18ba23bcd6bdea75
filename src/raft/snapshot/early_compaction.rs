//! Dropping fully replicated entries from memory before the next snapshot. Not in the paper.
//!
//! An entry is *fully replicated* when it is committed and on the disks of all servers. No server
//! will need it again, whoever leads, so memory only has to hold a tail and the entries that some
//! server lacks. On disk the entry stays until a snapshot covers it.
//!
//! Only the leader knows what is fully replicated, and it sends that index with its heartbeats. A
//! follower that guessed could later lead a cluster with one server down and another in need of
//! dropped entries. Nothing would commit until it had written and sent a new snapshot.
//!
//! No commit waits for a read replica, so a silent replica does not delay compaction. It gets a
//! snapshot later.

use super::Snapshots;
use crate::raft::message::FullyReplicated;
use crate::raft::progress::Progress;
use crate::raft::types::{Index, ServerId, SnapshotId};
use crate::raft::{Leader, Raft, Role};

impl Snapshots {
    /// Keeps the entries after the newest snapshot, because a new learner needs them.
    pub(in crate::raft) fn cancel_early_compaction(&mut self) {
        self.compact_to = self.compact_to.min(self.newest.last.index);
    }
}

impl Raft {
    /// Call it after a restart in which `Recovered::snapshot` named the base of an early-compacted
    /// log and not a snapshot file. `snapshot` is the newest snapshot on disk, and `bytes` is the
    /// size of the entries between that snapshot and the base.
    pub(crate) fn resume_early_compaction(&mut self, snapshot: SnapshotId, bytes: u64) {
        self.log.count_bytes_before_base(bytes);
        let file_bytes = self.snapshots.newest_file_bytes;
        self.snapshots = Snapshots::recovered(self.id, &self.log, snapshot, file_bytes);
        self.snapshots.fully_replicated = self.log.base().index;
        self.snapshots.last_command = self.log.base().index;
    }

    /// Extends `compact_to` over the entries that are fully replicated and applied, except a tail.
    pub(super) fn plan_early_compaction(&mut self) {
        self.snapshots.fully_replicated = self.fully_replicated_index();
        if self.has_follower_catching_up() {
            return;
        }
        let done = self.last_applied.min(self.durable.index());
        let tail_bytes = self.options.snapshots.fully_replicated_tail_bytes;
        let before_tail = self.log.index_before(done, tail_bytes);
        let target = before_tail.min(self.snapshots.fully_replicated);
        self.snapshots.compact_to = self.snapshots.compact_to.max(target);
    }

    /// Whether early compaction could drop at least the first entry in memory. This is cheaper than
    /// calling `plan_early_compaction`, which does a binary search.
    pub(super) fn can_compact_early(&self) -> bool {
        let done = self.last_applied.min(self.durable.index());
        let first = self.log.base().index.next();
        let tail_bytes = self.options.snapshots.fully_replicated_tail_bytes;
        !self.has_follower_catching_up()
            && first <= done
            && self.log.bytes_between(first, done) >= tail_bytes
            && self.fully_replicated_index() >= first
    }

    /// Whether a learner, or a follower that was sent a snapshot, may lack fully replicated entries
    /// and need the log after a snapshot.
    fn has_follower_catching_up(&self) -> bool {
        let Role::Leader(leader) = &self.role else { return false };
        leader.learner.is_some() || self.awaited(leader).any(|it| it.snapshots_in_a_row > 0)
    }

    /// The followers that must have an entry before it counts as fully replicated: all except
    /// silent read replicas.
    fn awaited<'a>(&'a self, leader: &'a Leader) -> impl Iterator<Item = &'a Progress> {
        let is_ignored = |server| leader.read_replicas.contains(&server) && self.is_silent(server);
        leader.progress.iter().filter(move |(server, _)| !is_ignored(**server)).map(|(_, it)| it)
    }

    fn fully_replicated_index(&self) -> Index {
        let known = self.snapshots.fully_replicated;
        let Role::Leader(leader) = &self.role else { return known };
        // The leader must know every member before it can say that all members have an entry. The
        // members are uncertain while a membership change is uncommitted, because a removal can
        // still be undone. They are also uncertain until the leader's no-op commits, because a new
        // leader may be unaware of a member.
        if self.log.membership_index().max(leader.noop_index) > self.commit_index {
            return known;
        }
        // The entry must be on the leader's disk too. Otherwise the leader could lose the entry in
        // a crash, and then need it from servers that have already dropped it.
        let on_leader = self.durable.index().min(self.commit_index);
        // A majority is not enough. No snapshot may cover these entries yet, so the leader would
        // have nothing to send to a follower that lacks them.
        // Mutant: `settled-when-committed`
        let on_followers = self.awaited(leader).map(|progress| progress.match_index);
        known.max(on_followers.fold(on_leader, Index::min))
    }

    /// The notice that accompanies a heartbeat, if the index has advanced since the last one.
    pub(in crate::raft) fn take_fully_replicated(
        &mut self,
        to: ServerId,
    ) -> Option<FullyReplicated> {
        let term = self.current_term;
        let index = self.snapshots.fully_replicated;
        let is_enabled = self.options.snapshots.fully_replicated_tail_bytes < u64::MAX;
        let progress = self.progress_mut(to)?;
        let is_due = is_enabled && progress.beat_due && index > progress.fully_replicated_sent;
        is_due.then(|| {
            progress.fully_replicated_sent = index;
            FullyReplicated { term, index }
        })
    }

    /// An entry stays fully replicated, so a delayed notice is harmless.
    pub(in crate::raft) fn handle_fully_replicated(&mut self, notice: &FullyReplicated) {
        self.snapshots.fully_replicated = self.snapshots.fully_replicated.max(notice.index);
    }
}
