//! Admission control: a request that cannot succeed is refused on arrival, before it has any
//! effect.

use super::request::{Footprint, RequestKind};
use super::{Gateway, Refusal};
use crate::raft::types::Index;

impl Gateway {
    /// Refuses all further requests, because the server is shutting down.
    pub fn stop(&mut self) {
        self.stopping = true;
    }

    /// Updates the local commit index, `ours`, and the highest one that a leader has reported,
    /// `known`.
    ///
    /// A follower with a stalled disk receives no entries from a new leader. The cluster would
    /// execute its clients' writes, but it could never answer them, nor any read. So it refuses
    /// requests once its commit index has been stuck for a full deadline.
    pub fn observe_commit(&mut self, ours: Index, known: Index) {
        if ours > self.commit_index || ours >= known {
            (self.commit_index, self.behind_since) = (ours, None);
        } else if self.behind_since.is_none() {
            self.behind_since = Some(self.now);
        }
    }

    fn is_stuck(&self) -> bool {
        self.behind_since.is_some_and(|since| self.now - since >= self.options.deadline_ticks)
    }

    /// The reason to refuse a request however few others are pending, if there is one.
    pub(super) fn refusal(&self, request: &RequestKind, footprint: Footprint) -> Option<Refusal> {
        let needs_leader = matches!(request, RequestKind::Write(_) | RequestKind::Read(_));
        if self.stopping {
            Some(Refusal::Stopping)
        } else if self.leader_wait_expired && needs_leader {
            Some(Refusal::NoLeader { last: self.previous_leader })
        } else if self.is_stuck() && needs_leader {
            Some(Refusal::Behind)
        } else {
            self.space_refusal(request, footprint)
        }
    }
}
