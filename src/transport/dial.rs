//! Connects to a peer: resolve, connect, handshake. Also the backoff between attempts.
//!
//! [`dial`] first tries the address at which the peer last answered, and only then resolves its
//! name. A network fault often cuts off the name server too, and the peer should be reachable as
//! soon as its own link recovers. So if an address is known, a slow lookup goes on in the
//! background.
//!
//! Connecting has a timeout, and `dial` does not retry. The peer's sender thread does, after the
//! delay that [`Backoff`] gives (S52). No other thread ever waits for an unreachable peer.

use std::io;
use std::net::{SocketAddr, TcpStream, ToSocketAddrs};
use std::time::{Duration, Instant};

use thiserror::Error;

use super::channel::Channel;
use super::handshake::inquiry::{self, Request};
use super::handshake::proof;
use super::handshake::{self, ClusterFault, HandshakeError, Identity, PeerHistory};
use super::secure::PeerSecurity;
use super::secure::{self, PeerTls, TlsSession};
use super::{lookup, socket};
use crate::config::limits::{
    CONNECT_FAR_MS_MAX, CONNECT_MS_MAX, DIAL_BACKOFF_MS_MAX, DIAL_BACKOFF_MS_MIN,
};
use crate::config::naming::place;
use crate::raft::types::ServerId;

/// The usual timeout for establishing a connection.
pub const CONNECT_TIMEOUT: Duration = Duration::from_millis(CONNECT_MS_MAX);

/// A server without data computes a slow hash for its first proof.
const PROOF_TIMEOUT_MIN: Duration = Duration::from_millis(500);

/// One attempt in this many has a longer timeout.
pub const LONG_TIMEOUT_EVERY: u32 = 8;

/// The connect timeout of the given consecutive attempt, counted from 1. Short timeouts notice a
/// recovered peer quickly but never reach a distant one, so some attempts wait longer.
pub fn connect_timeout(attempt: u32) -> Duration {
    match attempt.is_multiple_of(LONG_TIMEOUT_EVERY) {
        true => Duration::from_millis(CONNECT_FAR_MS_MAX),
        false => CONNECT_TIMEOUT,
    }
}

/// Why a peer could not be reached.
#[derive(Debug, Error)]
pub enum DialError {
    /// The name does not resolve.
    #[error("cannot resolve {address}: {source}")]
    Resolve {
        /// The configured address.
        address: String,
        /// The resolver's error.
        source: io::Error,
    },
    /// The TCP connection could not be established.
    #[error("cannot connect to {address}: {source}")]
    Connect {
        /// The address tried last.
        address: SocketAddr,
        /// The operating system's error.
        source: io::Error,
    },
    /// The connection was established, but the handshake failed.
    #[error("{address}: {source}")]
    Hello {
        /// The address that answered.
        address: SocketAddr,
        /// What went wrong.
        source: HandshakeError,
    },
}

/// A connection whose handshake has succeeded.
#[derive(Debug)]
pub struct Dialled {
    /// The connection.
    pub stream: TcpStream,
    /// The server that answered.
    pub peer: Identity,
}

/// Makes connections to one peer.
pub struct Dialler<'a> {
    pub ours: &'a Identity,
    pub peer: ServerId,
    /// For each TCP connection attempt.
    pub timeout: Duration,
    pub security: &'a PeerSecurity,
}

impl Dialler<'_> {
    /// Connects to the peer: first at `last_address`, then at every address that `name` resolves
    /// to. Also returns the TLS session if there is one.
    pub fn dial(
        &self,
        name: &str,
        last_address: Option<SocketAddr>,
        history: &dyn PeerHistory,
    ) -> Result<(Dialled, Option<TlsSession>), DialError> {
        let greet = |channel: Channel<'_>| {
            let deadline = Instant::now() + handshake::HANDSHAKE_TIMEOUT;
            handshake::initiate(channel, self.ours, self.peer, history, deadline)
        };
        // An empty server must learn that a member with data exists, or it could found a second
        // cluster. Its reply is not read, because it has proved nothing.
        let announce = |channel: Channel<'_>| {
            let deadline = Instant::now() + handshake::HANDSHAKE_TIMEOUT;
            drop(handshake::send_hello(channel, self.ours, self.peer, history, deadline));
        };
        try_addresses(name, last_address, |address| {
            let (peer, stream, session) =
                open(address, self.peer, self.security, self.timeout, greet, announce)?;
            Ok((Dialled { stream, peer }, session))
        })
    }

    /// Asks the peer to inject a fault, and returns its description of the result.
    pub(crate) fn request_fault(
        &self,
        name: &str,
        fault: &ClusterFault,
    ) -> Result<String, DialError> {
        // A client is waiting, so the TLS handshake gets no more time than the other steps.
        let security = self.security.with_timeout(self.timeout);
        try_addresses(name, None, |address| {
            let request = |channel: Channel<'_>| {
                let deadline = Instant::now() + self.timeout;
                handshake::fault::request(channel, self.ours, self.peer, fault, deadline)
            };
            Ok(open(address, self.peer, &security, self.timeout, request, |_| ())?.0)
        })
    }
}

/// Sends an inquiry, and returns the address that has answered and its answer. Addresses are tried
/// as in [`dial`], and `timeout` applies to each step: connecting, TLS, and the exchange.
pub(crate) fn inquire(
    name: &str,
    last_address: Option<SocketAddr>,
    request: &Request,
    security: &PeerSecurity,
    timeout: Duration,
) -> Result<(SocketAddr, Vec<u8>), DialError> {
    Inquirer::default().inquire(name, last_address, request, security, timeout)
}

/// Sends inquiries to one peer, and keeps a TLS connection for the next one. A handshake costs far
/// more than a report for the dashboard does.
#[derive(Default)]
pub(crate) struct Inquirer {
    kept: Option<(SocketAddr, TcpStream, TlsSession)>,
}

impl Inquirer {
    /// Like [`inquire`]. The request may arrive twice, so it must change nothing.
    pub(crate) fn inquire(
        &mut self,
        name: &str,
        last_address: Option<SocketAddr>,
        request: &Request,
        security: &PeerSecurity,
        timeout: Duration,
    ) -> Result<(SocketAddr, Vec<u8>), DialError> {
        let ask = |channel: Channel<'_>| inquiry::ask(channel, request, Instant::now() + timeout);
        if let Some((address, stream, session)) = self.kept.take() {
            match ask(Channel { socket: &stream, session: Some(&session) }) {
                Err(source) if secure::is_closed(&source) => {}
                Err(source) => return Err(DialError::Hello { address, source }),
                Ok(answer) => {
                    self.kept = Some((address, stream, session));
                    return Ok((address, answer));
                }
            }
        }
        let peer = ServerId(request.receiver);
        let security = security.with_timeout(timeout);
        try_addresses(name, last_address, |address| {
            let (answer, stream, session) = open(address, peer, &security, timeout, ask, |_| ())?;
            self.kept = session.map(|session| (address, stream, session));
            Ok((address, answer))
        })
    }
}

/// Connects, and runs the first `exchange`. Without TLS, a proof precedes it if this server or the
/// peer demands one. A peer that has nothing to prove with gets `announce` instead.
fn open<T>(
    address: SocketAddr,
    peer: ServerId,
    security: &PeerSecurity,
    timeout: Duration,
    exchange: impl Fn(Channel<'_>) -> Result<T, HandshakeError>,
    announce: impl Fn(Channel<'_>),
) -> Result<(T, TcpStream, Option<TlsSession>), DialError> {
    let mut needs_proof = security.keys.are_required();
    loop {
        let (stream, session) = connect(address, peer, security.tls.as_ref(), timeout)?;
        let channel = Channel { socket: &stream, session: session.as_ref() };
        let proved = match needs_proof && session.is_none() {
            true => proof::initiate(
                channel,
                &security.keys,
                place(peer.0),
                Instant::now() + timeout.max(PROOF_TIMEOUT_MIN),
            ),
            false => Ok(()),
        };
        if matches!(proved, Err(HandshakeError::NoSecretYet)) {
            announce(channel);
        }
        match proved.and_then(|()| exchange(channel)) {
            Ok(result) => return Ok((result, stream, session)),
            Err(source) if proof::is_demanded(&source) && !needs_proof => needs_proof = true,
            Err(source) => return Err(DialError::Hello { address, source }),
        }
    }
}

/// Connects with TLS if this server uses it, unless it is optional and the peer does not.
fn connect(
    address: SocketAddr,
    peer: ServerId,
    tls: Option<&PeerTls>,
    timeout: Duration,
) -> Result<(TcpStream, Option<TlsSession>), DialError> {
    if let Some(tls) = tls {
        let stream = connect_socket(address, timeout)?;
        let session = secure::initiate(&stream, tls, peer)
            .map_err(|source| DialError::Hello { address, source })?;
        if session.is_some() {
            return Ok((stream, session));
        }
    }
    Ok((connect_socket(address, timeout)?, None))
}

fn connect_socket(address: SocketAddr, timeout: Duration) -> Result<TcpStream, DialError> {
    let connect = |source| DialError::Connect { address, source };
    let stream = TcpStream::connect_timeout(&address, timeout).map_err(connect)?;
    socket::prepare_for_peer(&stream).map_err(connect)?;
    Ok(stream)
}

/// Calls `attempt` with `last_address`, then with every address of `name`, until it succeeds.
fn try_addresses<T>(
    name: &str,
    last_address: Option<SocketAddr>,
    mut attempt: impl FnMut(SocketAddr) -> Result<T, DialError>,
) -> Result<T, DialError> {
    let resolve = |source| DialError::Resolve { address: name.to_owned(), source };
    let mut failure = resolve(io::Error::from(io::ErrorKind::NotFound));
    let mut reach = |address| match attempt(address) {
        Ok(reached) => Some(reached),
        // A failed handshake at one address is more informative than a closed port at the next.
        Err(DialError::Connect { .. }) if matches!(failure, DialError::Hello { .. }) => None,
        Err(error) => {
            failure = error;
            None
        }
    };
    if let Some(reached) = last_address.and_then(&mut reach) {
        return Ok(reached);
    }
    let look_up = |name: &str| name.to_socket_addrs().map(Vec::from_iter);
    let resolved = match last_address.is_some() && name.parse::<SocketAddr>().is_err() {
        true => lookup::within(CONNECT_TIMEOUT, name, look_up).unwrap_or(Ok(Vec::new())),
        false => look_up(name),
    };
    let mut others = resolved.map_err(resolve)?.into_iter().filter(|it| Some(*it) != last_address);
    let reached = others.find_map(reach);
    reached.ok_or(failure)
}

/// Exponential backoff between dials, from 10 ms to 500 ms. A random jitter of up to half is
/// subtracted so that servers do not retry in lockstep.
#[derive(Clone, Debug)]
pub struct Backoff {
    jitter: fastrand::Rng,
    failures: u32,
}

impl Backoff {
    /// A backoff whose jitter is determined by `seed`.
    pub fn new(seed: u64) -> Backoff {
        Backoff { jitter: fastrand::Rng::with_seed(seed), failures: 0 }
    }

    /// Counts a failed dial or a broken link, and returns the delay before the next attempt.
    pub fn next_delay(&mut self) -> Duration {
        let delay_ms = (DIAL_BACKOFF_MS_MIN << self.failures.min(6)).min(DIAL_BACKOFF_MS_MAX);
        self.failures = self.failures.saturating_add(1);
        Duration::from_millis(delay_ms - self.jitter.u64(0..=delay_ms / 2))
    }

    /// Call after a successful dial.
    pub fn reset(&mut self) {
        self.failures = 0;
    }
}
