//! The leader's side of forwarding.
//!
//! The leader accepts the parts of an attempt strictly in order, and none after a part that it has
//! refused. This keeps each gateway's writes in order in the log, even if messages are lost,
//! duplicated or reordered. The sender recovers from a gap by starting a new attempt.

use super::Gateway;
use super::message::PeerMessage;
use crate::kv::request::RequestId;
use crate::raft::types::ServerId;
use crate::server::coverage::{self, Branch};

/// What one peer has forwarded to us in the current term.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Inbox {
    incarnation: u64,
    attempt: u64,
    next_part: u64,
    /// We have refused a part of this attempt.
    refused: bool,
    /// The highest sequence number that we have appended in this term. Parts are accepted in order,
    /// so every lower one that is still pending at the peer is in our log too.
    appended: u64,
}

impl Gateway {
    /// Accepts this part if it is the next one expected from the peer. Any other part is delayed or
    /// duplicated, or follows one that was lost or refused.
    pub fn accepts_forward(
        &mut self,
        from: ServerId,
        incarnation: u64,
        attempt: u64,
        part: u64,
    ) -> bool {
        let fresh = Inbox { incarnation, attempt, next_part: 0, refused: false, appended: 0 };
        let inbox = self.inboxes.entry(from).or_insert_with(|| fresh.clone());
        if (incarnation, attempt) > (inbox.incarnation, inbox.attempt) {
            let appended = if incarnation == inbox.incarnation { inbox.appended } else { 0 };
            *inbox = Inbox { appended, ..fresh };
        }
        let is_current = (incarnation, attempt) == (inbox.incarnation, inbox.attempt);
        let accepted = is_current && part == inbox.next_part && !inbox.refused;
        if accepted {
            inbox.next_part = part + 1;
        } else if incarnation < inbox.incarnation {
            coverage::reached(Branch::ForwardOfOldIncarnation);
        } else {
            coverage::reached(Branch::ForwardOutOfOrder);
        }
        accepted
    }

    /// Whether we have already appended this write, from an earlier attempt in this term.
    ///
    /// The state machine would ignore the duplicate. But without this check, retries would make a
    /// slow cluster slower by filling the log with copies of writes that are waiting to commit.
    pub fn has_appended(&self, from: ServerId, request: RequestId) -> bool {
        self.inboxes.get(&from).is_some_and(|inbox| {
            inbox.incarnation == request.incarnation && request.sequence <= inbox.appended
        })
    }

    /// Whether a later incarnation of the peer has forwarded anything in this term. The inbox then
    /// counts that incarnation's sequence numbers, so no write of this one may be appended.
    pub(crate) fn is_superseded(&self, from: ServerId, incarnation: u64) -> bool {
        self.inboxes.get(&from).is_some_and(|inbox| inbox.incarnation > incarnation)
    }

    /// Records that the core has appended a forwarded write.
    pub fn appended(&mut self, from: ServerId, request: RequestId) {
        if let Some(inbox) = self.inboxes.get_mut(&from) {
            inbox.appended = inbox.appended.max(request.sequence);
        }
    }

    /// Refuses the rest of an attempt, because the core did not append all writes of a part.
    pub fn refuse_forward(&mut self, to: ServerId, incarnation: u64, attempt: u64) {
        if let Some(inbox) = self.inboxes.get_mut(&to) {
            inbox.refused = true;
        }
        self.send(to, PeerMessage::ForwardRefused { incarnation, attempt });
    }
}
