//! Mutual TLS between servers.
//!
//! The TLS handshake comes first, and the ordinary [`handshake`] and all frames run inside it.
//! Three checks tie a connection to one server:
//!
//! 1. Each side verifies the other's certificate: its chain, its dates and its cluster.
//! 2. The dialler verifies that the certificate names the place of the server that it has dialled.
//! 3. A handshake packet must claim an id in the place that the certificate names. This is checked
//!    before any other field is used, so a refused connection changes no state.
//!
//! Messages do not name their sender: they are attributed to the connection's server.
//!
//! Certificates are checked only when a connection is made. An open connection outlives the expiry
//! of a certificate and the removal of its CA, so rotating them interrupts nothing.
//!
//! While TLS is optional, the first byte decides. The acceptor answers in kind, and the dialler
//! tries again in plain text if the acceptor has not sent a single byte of TLS. A bad certificate
//! comes after that byte, so it never leads to plain text.

mod failure;
#[cfg(test)]
mod tests;

use std::fmt;
use std::io::ErrorKind;
use std::net::TcpStream;
use std::sync::Arc;
use std::time::{Duration, Instant};

use rustls::pki_types::ServerName;
use rustls::{ClientConnection, Connection, ServerConnection};

pub(crate) use self::failure::TlsFailure;
use super::channel::Channel;
use super::handshake::proof::PeerKeys;
use super::handshake::{self, HANDSHAKE_TIMEOUT, HandshakeError, wire};
use crate::config::naming::place;
use crate::raft::types::ServerId;
use crate::transport::tls::{self, Encryption, TlsCredentials};

/// The first byte of a TLS record that holds an alert.
const ALERT: u8 = 0x15;

/// How this server uses TLS with its peers.
#[derive(Clone)]
pub struct PeerTls {
    /// Consulted for each new connection, so a reload takes effect at once.
    pub(crate) credentials: Arc<TlsCredentials>,
    /// Whether plain connections are ruled out.
    pub(crate) is_required: bool,
    /// The time allowed for a whole TLS handshake.
    pub(crate) timeout: Duration,
}

/// All that protects this server's connections with its peers.
#[derive(Clone, Default)]
pub struct PeerSecurity {
    /// `None` if they are all plain.
    pub tls: Option<PeerTls>,
    /// For the plain ones.
    pub keys: Arc<PeerKeys>,
}

impl PeerSecurity {
    /// A copy whose TLS handshake gets this time.
    pub(super) fn with_timeout(&self, timeout: Duration) -> PeerSecurity {
        PeerSecurity { tls: self.tls.clone().map(|tls| PeerTls { timeout, ..tls }), ..self.clone() }
    }
}

/// An established TLS connection with a server of this cluster.
pub struct TlsSession {
    pub(super) encryption: Encryption,
    /// The server that the other side's certificate names.
    pub(super) peer: ServerId,
}

impl fmt::Debug for TlsSession {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.debug_struct("TlsSession").field("peer", &self.peer).finish_non_exhaustive()
    }
}

/// Runs the dialler's side of the TLS handshake. `None` if the other side does not use TLS and the
/// settings allow that. Plain text then needs a new connection.
pub(super) fn initiate(
    socket: &TcpStream,
    settings: &PeerTls,
    peer: ServerId,
) -> Result<Option<TlsSession>, HandshakeError> {
    let deadline = Instant::now() + settings.timeout;
    // The verifier looks at the cluster and the server id, and ignores the host.
    let host = ServerName::from(socket.peer_addr()?.ip());
    let connection = ClientConnection::new(settings.credentials.for_dialling(place(peer.0)), host);
    let mut connection = connection.map_err(|error| TlsFailure::from(&error))?;
    let mut client_hello = Vec::new();
    while connection.wants_write() {
        connection.write_tls(&mut client_hello)?;
    }
    let answer = wire::write_all(Channel::plain(socket), &client_hello, deadline)
        .and_then(|()| wire::peek(socket, deadline));
    match answer {
        Ok(byte) if tls::is_handshake(byte) || byte == ALERT => {
            complete(connection.into(), socket, deadline).map(Some)
        }
        Err(error) => Err(error),
        _ if settings.is_required => Err(TlsFailure::NoAnswer.into()),
        _ => Ok(None),
    }
}

/// Runs the acceptor's side of the TLS handshake. Returns the session, or `None` if the other side
/// uses plain text and the settings allow that, and the deadline for the ordinary handshake.
pub(super) fn accept(
    socket: &TcpStream,
    settings: Option<&PeerTls>,
) -> Result<(Option<TlsSession>, Instant), HandshakeError> {
    let start = Instant::now();
    let deadline = start + settings.map_or(HANDSHAKE_TIMEOUT, |it| it.timeout);
    let refuse = |failure: TlsFailure| {
        handshake::send_refusal(Channel::plain(socket), &failure.to_string(), deadline);
        Err(failure.into())
    };
    let session = match (tls::is_handshake(wire::peek(socket, deadline)?), settings) {
        (true, Some(settings)) => {
            socket.set_nodelay(true)?;
            let connection = ServerConnection::new(settings.credentials.for_accepting_peers());
            let connection = connection.map_err(|error| TlsFailure::from(&error))?;
            Some(complete(connection.into(), socket, deadline)?)
        }
        (true, None) => return refuse(TlsFailure::NotEnabled),
        (false, Some(PeerTls { is_required: true, .. })) => return refuse(TlsFailure::PlainText),
        (false, Some(_)) => None,
        (false, None) => return Ok((None, deadline)),
    };
    Ok((session, Instant::now() + HANDSHAKE_TIMEOUT))
}

/// Checks the id that a handshake packet claims for its sender against the certificate.
pub(super) fn check_sender(channel: Channel<'_>, claimed: ServerId) -> Result<(), TlsFailure> {
    match channel.session.map(|session| session.peer) {
        Some(certified) if certified.0 != place(claimed.0) => {
            Err(TlsFailure::WrongServer { certified, claimed })
        }
        _ => Ok(()),
    }
}

fn complete(
    mut connection: Connection,
    socket: &TcpStream,
    deadline: Instant,
) -> Result<TlsSession, HandshakeError> {
    tls::handshake(&mut connection, socket, deadline).map_err(wire::classify)?;
    let unnamed = || TlsFailure::Protocol("the certificate names no server".to_owned());
    let peer = ServerId(tls::peer_name(&connection).ok_or_else(unnamed)?.server);
    Ok(TlsSession { encryption: Encryption::new(connection), peer })
}

/// Whether the other side has closed the connection.
pub(crate) fn is_closed(error: &HandshakeError) -> bool {
    use ErrorKind::{BrokenPipe, ConnectionReset, UnexpectedEof};
    let HandshakeError::Io(error) = error else { return false };
    matches!(error.kind(), UnexpectedEof | ConnectionReset | BrokenPipe)
}
