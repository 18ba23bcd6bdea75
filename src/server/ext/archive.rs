//! What the driver needs for backups: a snapshot that reaches an index, and a copy of the executed
//! entries before they are compacted.

use crate::raft::types::{Entry, Index};
use crate::server::Server;

impl Server {
    /// Requests a snapshot that reaches `index`. A damaged snapshot can be replaced only by a later
    /// one, so `index` may be just beyond the log. A leader then appends a no-op. A follower waits
    /// for the leader's next entry, which comes within a minute.
    pub(crate) fn request_snapshot_at(&mut self, index: Index) {
        if self.raft.log().last_index().next() == index
            && self.raft.is_leader()
            && self.majority_can_write()
            && self.raft.propose_time().is_ok()
        {
            self.relay();
        }
        self.request_snapshot();
    }

    /// Keeps the entries after `index` in memory, as far as the limit on a log's tail allows.
    pub(crate) fn keep_log_after(&mut self, index: Index) {
        self.kept_log.for_archive = Some(index);
        self.raft.keep_log_after(self.kept_log.earliest());
    }

    /// Up to `bytes_max` of the executed entries after `index`, but at least one. There are none if
    /// the first has been compacted.
    pub(crate) fn executed_entries(&self, index: Index, bytes_max: usize) -> Vec<Entry> {
        let log = self.raft.log();
        match index >= log.base().index {
            true => log.slice_up_to(index.next(), self.executed_index(), bytes_max),
            false => Vec::new(),
        }
    }
}
