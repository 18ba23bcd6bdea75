//! What the driver needs so that a point in time can be restored: a copy of the executed entries
//! before they are compacted.

use crate::raft::types::{Entry, Index};
use crate::server::Server;

impl Server {
    /// Keeps the entries after `index` in memory, as far as the limit on a log's tail allows.
    pub(crate) fn keep_log_after(&mut self, index: Index) {
        self.raft.keep_log_after(index);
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
