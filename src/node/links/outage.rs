//! The failed attempts to reach a peer since the last connection.

use std::io::ErrorKind;
use std::time::Instant;

use crate::config::naming::place;
use crate::transport::dial::DialError;
use crate::transport::handshake::inquiry::is_empty_refusal;
use crate::transport::handshake::{HandshakeError, Refusal};
use crate::transport::secure::TlsFailure;

#[derive(Clone)]
pub struct Outage {
    pub since: Instant,
    pub failed_at: Instant,
    pub failures: u64,
    /// Why the last attempt has failed.
    pub error: String,
    /// At the last attempt the peer's host answered that nothing listens on the port.
    pub is_port_closed: bool,
    /// How many attempts in a row were refused.
    refusals: u64,
}

impl Outage {
    /// The outage after one more failure. This server `has_joined` if it is not an initial member.
    pub fn after(earlier: Option<&Outage>, error: &DialError, has_joined: bool) -> Outage {
        let failed_at = Instant::now();
        let (since, failures, refusals) =
            earlier.map_or((failed_at, 0, 0), |it| (it.since, it.failures, it.refusals));
        let is_refused = is_refusal(error) && !(has_joined && is_unknown_to_peer(error));
        let refusals = if is_refused { refusals + 1 } else { 0 };
        let is_port_closed = matches!(
            error,
            DialError::Connect { source, .. } if source.kind() == ErrorKind::ConnectionRefused
        );
        let error = error.to_string();
        Outage { since, failed_at, failures: failures + 1, error, is_port_closed, refusals }
    }

    /// A peer that exits in the middle of a TLS handshake looks like a refusal, but only once.
    pub fn is_refused(&self) -> bool {
        self.refusals > 1
    }
}

/// Whether one side has rejected the other's identity, which only an operator can fix.
pub fn is_refusal(error: &DialError) -> bool {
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
fn is_unknown_to_peer(error: &DialError) -> bool {
    let DialError::Hello { source: HandshakeError::RefusedByPeer(text), .. } = error else {
        return false;
    };
    Refusal::is_unknown(text)
}
