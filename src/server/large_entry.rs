//! Gives the leader's disk time for a large entry.
//!
//! A leader steps down if a majority has had for a second what it is still writing
//! (`raft::ext::stalled_disk`). A sound disk can be that much slower than the others with an entry
//! of 64 MiB. So for a limited time, acknowledgements count only up to the entry before it. To the
//! core that is the same as a delayed reply.

use super::Server;
use crate::limits::deadline_extension_ms;
use crate::raft::message::Message;
use crate::raft::types::{EntryId, Timestamp};

/// The disk gets this fraction of the extension of the write's deadline: 1 s for 16 MiB.
const WRITE_TIME_DIVISOR: u64 = 8;

/// The last large entry that this server has appended as leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct LargeEntry {
    id: EntryId,
    /// The log time by which it should be on the disk.
    due: Timestamp,
}

impl Server {
    pub(super) fn note_large_entry(&mut self, id: EntryId, bytes: usize) {
        let write_ms = deadline_extension_ms(bytes) / WRITE_TIME_DIVISOR;
        let due = Timestamp(self.clock.now().0.saturating_add(write_ms));
        self.large_entry = Some(LargeEntry { id, due });
    }

    /// Whether a large entry of this term is still to be applied.
    pub(super) fn has_large_backlog(&self) -> bool {
        self.current_large_entry().is_some_and(|it| it.id.index > self.raft.last_applied())
    }

    /// Lowers an acknowledgement of a large entry that this server is still writing.
    pub(super) fn delay_ack_of_large_entry(&self, message: &mut Message) {
        if let Some(LargeEntry { id, due }) = self.current_large_entry()
            && let Message::AppendEntriesReply(reply) = message
            && self.raft.durable().index() < id.index
            && self.clock.now() < due
        {
            reply.match_index = reply.match_index.min(id.index.previous());
        }
    }

    fn current_large_entry(&self) -> Option<LargeEntry> {
        self.large_entry.filter(|it| it.id.term == self.raft.current_term())
    }
}
