//! A full disk blocks new entries, but not elections or reads.
//!
//! The log writer reserves space ahead of its writes and reports how much is left
//! ([`Raft::set_free_space`]). A leader appends only what fits, and no server writes more than
//! fits, so a write never fails for lack of space. A server whose disk is full stores and
//! acknowledges no entries. Terms and votes have a reserve of their own.
//!
//! The `server` module decides which clients are refused as a result.

use crate::raft::durability::WRITE_OVERHEAD_BYTES;
use crate::raft::event::Event;
use crate::raft::progress::Mode;
use crate::raft::types::{Entry, Index, Payload, ServerId};
use crate::raft::{Raft, Refused, Role};

/// What the core knows about free disk space.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(in crate::raft) struct DiskSpace {
    /// Bytes of entries beyond the durable index that are certain to fit.
    free_bytes: u64,
    /// The largest entry refused since the last `set_free_space`.
    refused_bytes: u64,
    /// The largest entry for which the log writer has failed to reserve space. Clients retry at
    /// once, so entries up to this size trigger no further attempt until the free space grows.
    unavailable_bytes: u64,
}

impl DiskSpace {
    pub(in crate::raft) const UNLIMITED: DiskSpace =
        DiskSpace { free_bytes: u64::MAX, refused_bytes: 0, unavailable_bytes: 0 };

    fn is_unlimited(&self) -> bool {
        self.free_bytes == u64::MAX
    }
}

/// Accounting.
impl Raft {
    /// Reports how many more bytes of entries fit on the disk, counting `WRITE_OVERHEAD_BYTES` for
    /// each. Call it after every write, before `persisted`, and whenever the amount changes
    /// otherwise. Until the first call, space is unlimited.
    pub fn set_free_space(&mut self, bytes: u64) {
        let old = &self.disk_space;
        let unavailable_bytes =
            if bytes > old.free_bytes { 0 } else { old.unavailable_bytes.max(old.refused_bytes) };
        self.disk_space = DiskSpace { free_bytes: bytes, refused_bytes: 0, unavailable_bytes };
    }

    /// The value last passed to `set_free_space`.
    pub fn free_bytes(&self) -> u64 {
        self.disk_space.free_bytes
    }

    /// The space that this server needs to make progress: for the next entry to be written, or for
    /// one that it has refused.
    pub fn wanted_bytes(&self) -> u64 {
        let durable = self.durable.index();
        let has_next = durable < self.log.last_index() && !self.disk_space.is_unlimited();
        let next_bytes = if has_next { self.disk_bytes(durable, durable.next()) } else { 0 };
        next_bytes.max(self.disk_space.refused_bytes)
    }

    /// Whether an entry was refused for which the log writer has not yet tried to reserve space.
    pub fn wants_more_space(&self) -> bool {
        self.disk_space.refused_bytes > self.disk_space.unavailable_bytes
    }

    /// Whether the next entry to be written does not fit.
    pub fn is_blocked_on_space(&self) -> bool {
        let durable = self.durable.index();
        durable < self.log.last_index() && self.last_writable_index() == durable
    }

    /// Refuses a proposal that might not fit on the leader's disk.
    pub(in crate::raft) fn check_free_space(&mut self, bytes: usize) -> Result<(), Refused> {
        let entry_bytes = (Entry::OVERHEAD_BYTES + bytes) as u64 + WRITE_OVERHEAD_BYTES;
        let unwritten_bytes = self.disk_bytes(self.durable.index(), self.log.last_index());
        let space = &mut self.disk_space;
        if unwritten_bytes.saturating_add(entry_bytes) <= space.free_bytes {
            return Ok(());
        }
        space.refused_bytes = space.refused_bytes.max(entry_bytes);
        Err(Refused::NoSpace { free_bytes: space.free_bytes })
    }

    /// The last index up to which the log fits on the disk.
    pub(in crate::raft) fn last_writable_index(&self) -> Index {
        let durable = self.durable.index();
        let last = self.log.last_index();
        let fits = |index| self.disk_bytes(durable, index) <= self.disk_space.free_bytes;
        if self.disk_space.is_unlimited() || fits(last) {
            return last;
        }
        // Binary search: `low` fits and `high` does not.
        let mut low = durable;
        let mut high = last;
        while high.0 - low.0 > 1 {
            let middle = low.plus((high.0 - low.0) / 2);
            if fits(middle) { low = middle } else { high = middle }
        }
        if low == durable && self.is_first_noop(durable.next()) { durable.next() } else { low }
    }

    /// Whether the entry is a new leader's no-op. Without it nothing commits and no read is
    /// answered, so it may use the reserve for terms and votes. Like a vote, it occurs once a term.
    fn is_first_noop(&self, index: Index) -> bool {
        self.log.payload_at(index) == &Payload::Noop
            && self.log.term_at(index) > self.log.term_at(index.previous())
    }

    /// An upper bound on the disk space for the entries in `(after, to]`.
    fn disk_bytes(&self, after: Index, to: Index) -> u64 {
        self.log.bytes_between(after, to) + (to.0 - after.0) * WRITE_OVERHEAD_BYTES
    }
}

/// Recovering from a full disk.
impl Raft {
    /// Before campaigning, drops the uncommitted entries that do not fit on the disk. A restart
    /// would drop them too, and they were never acknowledged.
    ///
    /// Suppose the last writes reach followers that cannot store them, and the leader dies. The
    /// next leader's no-op would queue behind those writes and never be stored, so nothing would
    /// commit and no read would be answered.
    pub(super) fn drop_unwritable_entries(&mut self) {
        let last_kept = self.last_writable_index().max(self.commit_index);
        assert!(last_kept >= self.durable.index(), "an entry that may be acknowledged is kept");
        if last_kept == self.log.last_index() {
            return;
        }
        let old_membership_index = self.log.membership_index();
        self.verified_index = self.verified_index.min(last_kept);
        self.truncate_log(last_kept.next());
        self.record_membership_if_changed(old_membership_index);
    }

    /// Requests a snapshot and skips the backoff after a failed one. Call it once space is free.
    ///
    /// Suppose another program briefly fills the disk and a snapshot fails. During the backoff, the
    /// log could use up the space that the snapshot needs, and only a snapshot frees any.
    pub fn retry_snapshot(&mut self) {
        self.snapshots.backoff_ticks = 0;
        self.request_snapshot();
    }

    /// Reports that a follower has no space for the entries that it lacks. It is sent the newest
    /// snapshot if that is smaller than those entries. Otherwise the leader requests a new
    /// snapshot, if its estimated size, `store_bytes`, is less than half the size of the missing
    /// entries.
    ///
    /// Suppose a follower's disk fills up and clients then delete everything. The deletions queue
    /// behind entries that it cannot write, so it would stay full, and the failure of one more
    /// server would stop a cluster of three.
    pub fn follower_out_of_space(&mut self, follower: ServerId, store_bytes: u64) {
        let Role::Leader(leader) = &mut self.role else { return };
        let Some(progress) = leader.progress.get_mut(&follower) else { return };
        // A transfer counts as in progress only once the follower has stored a chunk. The follower
        // may never store any, because it ignores a snapshot whose entries it has already committed
        // in memory.
        let is_receiving = matches!(progress.mode, Mode::Snapshot(it) if it.stored_bytes > 0);
        // A snapshot covers only applied entries. If the follower has already been sent all of
        // those entries, a snapshot would give it nothing new.
        if is_receiving || progress.next_index > self.last_applied {
            return;
        }
        let snapshot = self.snapshots.newest();
        let bytes = self.snapshots.newest_bytes();
        let missing_bytes = |to| self.log.bytes_between(progress.match_index, to);
        let next_is_compacted = progress.next_index <= self.log.base().index;
        let is_better = next_is_compacted || bytes < missing_bytes(snapshot.last.index);
        if snapshot.last.index >= progress.next_index && is_better {
            progress.send_snapshot(snapshot, bytes);
            self.record(Event::SendsSnapshot { follower, snapshot, bytes });
        } else if store_bytes < missing_bytes(self.last_applied) / 2
            && self.snapshots.has_commands_after_newest()
        {
            self.request_snapshot();
        }
    }
}
