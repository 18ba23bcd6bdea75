//! How a read gets its read index from the leader's core (diss. §6.4).
//!
//! The gateway keeps the reads. The core sees only a numbered request, which stands for all reads
//! that were waiting at one gateway.

use super::Server;
use crate::config::limits::CLOCK_ENTRY_MS_MIN;
use crate::raft::types::ServerId;
use crate::raft::{ReadId, ReadOutcome};
use crate::server::gateway::message::ReadRequestId;

impl Server {
    /// On the leader, makes one ReadIndex request for the waiting reads of its own gateway.
    pub(super) fn confirm_own_reads(&mut self) {
        if let Some(number) = self.gateway.next_read_request() {
            self.request_read_index(self.raft.id(), number);
        }
    }

    /// Handles a follower's ReadIndex request.
    pub(super) fn handle_read_request(&mut self, from: ServerId, request: ReadRequestId) {
        let number = self.gateway.register_peer_read(from, request);
        self.request_read_index(from, number);
    }

    fn request_read_index(&mut self, requester: ServerId, number: u64) {
        // ext::time
        self.time.has_readers_until_ms = self.clock.monotonic_ms() + CLOCK_ENTRY_MS_MIN;
        // ext::read_lease
        if self.read_leases.is_enabled
            && self.read_leases.confirm(&self.raft, self.clock.monotonic_ms())
        {
            return self.gateway.read_confirmed(number, self.raft.commit_index());
        }
        if self.raft.request_read_for(requester, ReadId(number)).is_err() {
            self.gateway.read_failed(number);
        }
    }

    /// The core has confirmed a request with a round of heartbeats, or has lost its leadership.
    pub(super) fn read_done(&mut self, done: &ReadOutcome) {
        match *done {
            ReadOutcome::Ready { read, index } => self.gateway.read_confirmed(read.0, index),
            ReadOutcome::Failed { read } => self.gateway.read_failed(read.0),
        }
    }
}
