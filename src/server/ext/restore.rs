//! Moves a restored cluster to indexes that no earlier restore of its backup has used.
//!
//! The servers of a cluster are restored one by one and must agree, so `restore` cannot choose an
//! index that differs from one time to the next. The first leader can. Before any write, it appends
//! an entry that sets the [index offset](crate::kv::cluster::ClusterState::index_offset) from its
//! wall clock. From then on, clients see each log index plus that offset.
//!
//! The log itself shows whether that is still to be done: it begins at the restored snapshot, and
//! has neither such an entry nor a write. A leader that has a write therefore also has the offset
//! before it (Log Matching), and a cluster that an earlier release has restored and used is left
//! as it is.

use crate::kv::cluster::Control;
use crate::kv::request::encoding;
use crate::kv::restore_index::Backup;
use crate::raft::Refused;
use crate::raft::types::{Index, Payload};
use crate::server::Server;

/// What a server of a restored cluster knows about the restore.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::server) struct Restored {
    /// The last index of the restored snapshot.
    index: Index,
    backup: Backup,
    /// The first commit index that this server has learned from a leader.
    first_commit: Option<Index>,
}

impl Server {
    /// Declares that the cluster began with a restored snapshot that ends at `index`.
    pub(crate) fn set_restored(&mut self, index: Index, backup: Backup) {
        self.restored = Some(Restored { index, backup, first_commit: None });
        self.is_upkeep_due = true;
    }

    /// The last index of the snapshot with which the cluster began, if it was restored.
    pub(super) fn restored_index(&self) -> Option<Index> {
        self.restored.as_ref().map(|restored| restored.index)
    }

    /// The index offset, or `None` while this server may have yet to apply it.
    pub(crate) fn known_index_offset(&self) -> Option<u64> {
        let is_known = self.restored.as_ref().is_none_or(|restored| {
            self.executed_index() >= restored.first_commit.unwrap_or(self.raft.leader_commit())
        });
        is_known.then(|| self.cluster.index_offset())
    }

    /// Appends the index offset if it is due. Like a timestamp entry, it would block reads if a
    /// majority of the disks were full, and is then put off until a write is proposed.
    pub(super) fn leave_used_indexes(&mut self) {
        let Some(restored) = &mut self.restored else { return };
        if restored.first_commit.is_none() && self.raft.status().committed_in_term {
            restored.first_commit = Some(self.raft.leader_commit());
        }
        if self.is_index_offset_due() && self.majority_can_write() {
            let _retried_at_the_next_input = self.propose_index_offset_if_due();
        }
    }

    /// Whether this server leads, and must append the offset before any write.
    pub(super) fn is_index_offset_due(&self) -> bool {
        let (Some(restored), log) = (&self.restored, self.raft.log()) else { return false };
        let is_write_or_offset = |index| match log.payload_at(Index(index)) {
            Payload::Command(command) => {
                matches!(
                    encoding::decode_control(&command.0),
                    None | Some(Control::SetIndexOffset(_))
                )
            }
            _ => false,
        };
        self.raft.is_leader()
            && log.base().index == restored.index
            && !(restored.index.0 + 1..=log.last_index().0).any(is_write_or_offset)
    }

    pub(in crate::server) fn propose_index_offset_if_due(&mut self) -> Result<(), Refused> {
        let Some(&Restored { index, backup, .. }) =
            self.restored.as_ref().filter(|_| self.is_index_offset_due())
        else {
            return Ok(());
        };
        let now = self.read_clocks();
        let visible_index = index.0 + self.cluster.index_offset();
        let fresh_index = backup.fresh_index(visible_index, now.wall_ms.unwrap_or(now.log.0));
        self.propose_control(&Control::SetIndexOffset(fresh_index - index.0)).map(drop)
    }
}
