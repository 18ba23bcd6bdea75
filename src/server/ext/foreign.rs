//! Keeps a gateway from taking another server's entries for its own.
//!
//! A request ID is unique only if server ids are never reused. Cluster version 1 does not enforce
//! that, so the log that a new server replays may hold the same IDs as its pending writes. Position
//! tells them apart. A write is appended after it was submitted and a leader was known, so it
//! follows everything that was committed then, and has at least that leader's term.
//!
//! The state machine ignores the new server's copy of such an ID as a duplicate, and the write
//! times out as unknown.

use super::Server;
use crate::kv::command::RequestId;
use crate::kv::request::encoding;
use crate::raft::types::{Entry, Index, Payload, Term};

/// Finds the entries that precede all writes of this incarnation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct ForeignEntries {
    incarnation: u64,
    /// The term and the known commit index when this server first had a leader to send writes to.
    first_contact: Option<(Term, Index)>,
    /// How many of them carry one of our request IDs and are being applied. They are a prefix of
    /// the log, so their results arrive before any of ours.
    in_flight: usize,
}

impl ForeignEntries {
    pub(super) fn new(incarnation: u64) -> ForeignEntries {
        ForeignEntries { incarnation, first_contact: None, in_flight: 0 }
    }
}

impl Server {
    /// Must run before the gateway sends a write.
    pub(super) fn observe_first_contact(&mut self) {
        if self.foreign.first_contact.is_none() && self.raft.leader().is_some() {
            let contact = (self.raft.current_term(), self.raft.leader_commit());
            self.foreign.first_contact = Some(contact);
        }
    }

    /// Returns whether `entry`, which is about to be applied, is too old to be one of our writes.
    pub(super) fn note_if_foreign(&mut self, entry: &Entry) -> bool {
        let is_later = |(term, index)| entry.id.term >= term && entry.id.index > index;
        if self.foreign.first_contact.is_some_and(is_later) {
            return false;
        }
        if let Payload::Command(command) = &entry.payload
            && encoding::request_id(&command.0).is_ok_and(|it| self.has_our_prefix(it))
        {
            self.foreign.in_flight += 1;
        }
        true
    }

    /// Returns whether this is the result of an entry that `note_if_foreign` has counted.
    pub(super) fn take_if_foreign(&mut self, request: RequestId) -> bool {
        let is_foreign = self.foreign.in_flight > 0 && self.has_our_prefix(request);
        self.foreign.in_flight -= usize::from(is_foreign);
        is_foreign
    }

    fn has_our_prefix(&self, request: RequestId) -> bool {
        (request.server, request.incarnation) == (self.raft.id().0, self.foreign.incarnation)
    }
}
