//! Logs why a peer cannot be reached, as a warning only if that is more than a start or a restart.

use std::time::Instant;

use super::PeerSender;
use crate::config::naming::place;
use crate::transport::dial::DialError;
use crate::transport::handshake::inquiry::is_empty_refusal;
use crate::transport::handshake::{HandshakeError, Refusal};
use crate::transport::secure::TlsFailure;

/// The failed attempts since the last connection.
pub(super) struct Outage {
    since: Instant,
    failures: u64,
    /// The number of failures at the last warning, rounded down to a power of two.
    warned_at: u64,
    /// The last attempt was refused too.
    was_refused: bool,
    /// The last refusal that has caused a warning.
    refusal: Option<String>,
}

impl Outage {
    pub(super) fn new() -> Outage {
        let since = Instant::now();
        Outage { since, failures: 0, warned_at: 0, was_refused: false, refusal: None }
    }

    /// Counts a failure, and logs it if that is due.
    pub(super) fn report(&mut self, sender: &PeerSender, error: &DialError) {
        self.failures += 1;
        let (peer, failures) = (sender.peer, self.failures);
        // A peer that exits in the middle of a TLS handshake looks like a refusal, but only once.
        let was_refused = std::mem::replace(&mut self.was_refused, is_refusal(error));
        let is_refused = was_refused && self.was_refused && !may_be_early(sender, error);
        let is_due = match is_refused {
            // A peer that returns with a bad certificate is reported however long it was down.
            true => self.is_new_refusal(error) || failures >= 2 * self.warned_at,
            false => failures >= 2 * self.warned_at && self.is_overdue(sender),
        };
        if is_due && !sender.links.is_stopping() && !sender.link.is_removed() {
            self.warned_at = 1 << failures.ilog2();
            log::warn!("cannot reach peer={peer} failures={failures}: {error}");
        } else if failures == 1 && is_member(sender) {
            log::info!("waiting for peer={peer}: {error}");
        }
    }

    fn is_new_refusal(&mut self, error: &DialError) -> bool {
        let DialError::Hello { source, .. } = error else { return false };
        // Other refusals can differ each time.
        let reason = TlsFailure::of(source).map(TlsFailure::to_string).unwrap_or_default();
        self.refusal.replace(reason.clone()) != Some(reason)
    }

    fn is_overdue(&self, sender: &PeerSender) -> bool {
        let presence = *sender.link.presence.lock();
        let due = presence.warning_due(self.since, &sender.links.presences());
        Instant::now() >= due && is_member(sender)
    }
}

/// Whether one side has rejected the other's identity, which only an operator can fix.
pub(super) fn is_refusal(error: &DialError) -> bool {
    let DialError::Hello { source, .. } = error else { return false };
    match source {
        // The peer is about to join, or its replacement is about to introduce itself.
        _ if is_empty_refusal(source) => false,
        HandshakeError::Refused(Refusal::Server { expected, found }) => {
            place(expected.0) != place(found.0)
        }
        HandshakeError::Refused(_) | HandshakeError::RefusedByPeer(_) => true,
        _ => TlsFailure::of(source).is_some(),
    }
}

/// A server that has just been admitted may dial a peer that has not applied that entry yet.
fn may_be_early(sender: &PeerSender, error: &DialError) -> bool {
    let DialError::Hello { source: HandshakeError::RefusedByPeer(text), .. } = error else {
        return false;
    };
    sender.peers.identity().has_joined && Refusal::is_unknown(text)
}

/// Nothing is missing while a server that is only listed, or only admitted, is down.
fn is_member(sender: &PeerSender) -> bool {
    sender.server.read(|server| {
        let (raft, peer) = (server.raft(), sender.peer);
        raft.membership().is_unknown()
            || raft.membership().contains(peer)
            || raft.learner() == Some(peer)
            || raft.read_replicas().any(|replica| replica == peer)
    })
}
