//! Why TLS between two servers fails.

use std::io;

use thiserror::Error;

use crate::raft::types::ServerId;
use crate::transport::handshake::HandshakeError;
use crate::transport::tls;

/// A refusal that concerns TLS. [`HandshakeError`] gets no new variants, so it carries this as an
/// I/O error.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub(crate) enum TlsFailure {
    /// One side has refused the other's certificate, or the bytes are not valid TLS.
    #[error("TLS: {0}")]
    Protocol(String),
    /// The certificate is valid, but is another server's.
    #[error("the certificate of {certified} cannot speak for {claimed}")]
    WrongServer { certified: ServerId, claimed: ServerId },
    /// The acceptor requires TLS. The dialler is sent this text too.
    #[error(
        "plain text was sent to a peer port that requires TLS: give every server a [tls] section, \
         and use peers = \"optional\" until all have one"
    )]
    PlainText,
    /// The acceptor does not use TLS.
    #[error(
        "TLS was sent to a peer port that does not use it: give every server a [tls] section, and \
         use peers = \"optional\" until all have one"
    )]
    NotEnabled,
    /// The dialler requires TLS, and the acceptor has closed the connection or answered otherwise.
    #[error(
        "the peer does not answer in TLS, which this server requires: give every server a [tls] \
         section, and use peers = \"optional\" until all have one"
    )]
    NoAnswer,
}

impl TlsFailure {
    /// The failure inside `error`, if there is one.
    pub(crate) fn of(error: &HandshakeError) -> Option<&TlsFailure> {
        let HandshakeError::Io(error) = error else { return None };
        error.get_ref()?.downcast_ref()
    }
}

impl From<&rustls::Error> for TlsFailure {
    fn from(error: &rustls::Error) -> TlsFailure {
        TlsFailure::Protocol(tls::explain(error))
    }
}

impl From<TlsFailure> for HandshakeError {
    fn from(failure: TlsFailure) -> HandshakeError {
        HandshakeError::Io(io::Error::other(failure))
    }
}
