//! Keeps a gateway from taking another server's entries for its own.
//!
//! A request ID is unique only if server ids are never reused. Cluster version 1 does not enforce
//! that, so the log that a new server replays may hold the same IDs as its pending writes. Position
//! tells them apart. A write is appended after it was submitted and a leader was known, so it
//! follows everything that was committed then, and has at least that leader's term.
//!
//! The state machine ignores the new server's copy of such an ID as a duplicate, and the write
//! times out as unknown.

use crate::kv::request::{RequestId, encoding};
use crate::raft::Raft;
use crate::raft::types::{Entry, Index, Payload, ServerId, Term};

/// Finds the entries that precede all writes of this incarnation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::server) struct ForeignEntries {
    /// The server and the incarnation in this gateway's request IDs.
    origin: (u32, u64),
    /// The term and the known commit index when this server first had a leader to send writes to.
    first_contact: Option<(Term, Index)>,
    /// No entry after `first_contact` has been applied yet, so the next entry may be foreign.
    pub(in crate::server) is_possible: bool,
    /// The number of foreign entries that carry one of our request IDs and are being applied. They
    /// are a prefix of the log, so their results arrive before any of ours.
    pub(in crate::server) in_flight: usize,
}

impl ForeignEntries {
    pub(in crate::server) fn new(id: ServerId, incarnation: u64) -> ForeignEntries {
        let origin = (id.0, incarnation);
        ForeignEntries { origin, first_contact: None, is_possible: true, in_flight: 0 }
    }

    /// Must run before the gateway sends a write.
    pub(super) fn observe_leader(&mut self, raft: &Raft) {
        if self.first_contact.is_none() && raft.leader().is_some() {
            self.first_contact = Some((raft.current_term(), raft.leader_commit()));
        }
    }

    /// Returns whether `entry`, which is about to be applied, is too old to be one of our writes.
    pub(in crate::server) fn note(&mut self, entry: &Entry) -> bool {
        let is_later = |(term, index)| entry.id.term >= term && entry.id.index > index;
        if self.first_contact.is_some_and(is_later) {
            self.is_possible = false;
        } else if let Payload::Command(command) = &entry.payload
            && encoding::request_id(&command.0).is_ok_and(|it| self.has_our_prefix(it))
        {
            self.in_flight += 1;
        }
        self.is_possible
    }

    /// While entries are in flight, returns whether this is the result of one of them.
    pub(in crate::server) fn take(&mut self, request: RequestId) -> bool {
        let is_foreign = self.has_our_prefix(request);
        self.in_flight -= usize::from(is_foreign);
        is_foreign
    }

    fn has_our_prefix(&self, request: RequestId) -> bool {
        (request.server, request.incarnation) == self.origin
    }
}
