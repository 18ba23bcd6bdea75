//! The peer port: one thread accepts connections, and starts a thread for each.
//!
//! The port is bound before the server has its state. What a connection gets therefore depends on
//! the current [`PeerService`]: that of a running server, of a server that has no id yet, or of one
//! that has crashed on purpose. Between two services, as during recovery, connections wait.

use std::net::{SocketAddr, TcpStream};
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use log::Level;

use super::pending_handshakes::PendingHandshakes;
use crate::config::limits::REFUSAL_LINGER_MS_MAX;
use crate::config::naming::place;
use crate::locks::Mutex;
use crate::node::error::ServeError;
use crate::node::logging::sampler::{LogSampler, level_if_persistent};
use crate::node::spawner::spawn;
use crate::raft::ConnectionId;
use crate::transport::handshake::inquiry::Origin;
use crate::transport::handshake::{HandshakeError, Refusal};
use crate::transport::listener::{Accepted, Inbound, Listener, Opening};
use crate::transport::secure::{PeerSecurity, TlsFailure, is_closed};
use crate::transport::socket;

/// How often a connection that has been accepted looks for a service.
const SERVICE_CHECK_INTERVAL: Duration = Duration::from_millis(2);

/// Answers the connections to the peer port, each on its own thread.
pub trait PeerService: Send + Sync {
    /// If not, new connections wait for the next service.
    fn is_serving(&self) -> bool;

    /// Answers the first message. Returns the connection if Raft's messages will follow on it.
    fn answer(&self, opening: Opening, origin: Origin) -> Result<Option<Inbound>, HandshakeError>;

    /// Reads a connection that `answer` has returned, until it ends.
    fn receive(&self, _: ConnectionId, _: Inbound, _: SocketAddr) {}
}

pub struct PeerPort {
    service: Mutex<Option<Arc<dyn PeerService>>>,
    security: PeerSecurity,
    handshakes: PendingHandshakes,
    failures: LogSampler,
}

impl PeerPort {
    /// Starts the thread `peer-accept`, which allows `handshakes_max` handshakes at a time.
    pub fn start(
        listener: Listener,
        security: PeerSecurity,
        handshakes_max: usize,
    ) -> Result<Arc<PeerPort>, ServeError> {
        let service = Default::default();
        let failures = Default::default();
        let handshakes = PendingHandshakes::new(handshakes_max);
        let port = Arc::new(PeerPort { service, security, handshakes, failures });
        let acceptor = Arc::clone(&port);
        spawn("peer-accept", move || acceptor.run(listener)).map(|()| port)
    }

    /// Gives all further connections to `service`.
    pub fn serve_with(&self, service: impl PeerService + 'static) {
        *self.service.lock() = Some(Arc::new(service));
    }

    fn run(self: Arc<Self>, mut listener: Listener) {
        // Numbered in the order of accepting, not of finishing the handshake: the core reacts only
        // to the end of a peer's newest connection.
        for id in (1..).map(ConnectionId) {
            match listener.accept() {
                Accepted::Connection(socket, from) => self.hand_off(id, Arc::new(socket), from),
                Accepted::Trouble(error) => log::warn!("cannot accept a peer: {error}"),
                Accepted::Closed => return,
            }
        }
    }

    fn wait_for_service(&self) -> Arc<dyn PeerService> {
        loop {
            let current = self.service.lock().clone();
            match current.filter(|service| service.is_serving()) {
                Some(service) => return service,
                None => thread::sleep(SERVICE_CHECK_INTERVAL),
            }
        }
    }

    fn hand_off(self: &Arc<Self>, id: ConnectionId, socket: Arc<TcpStream>, from: SocketAddr) {
        let port = Arc::clone(self);
        let service = self.wait_for_service();
        if self.handshakes.add(id, from.ip(), &socket)
            && let Some(times) = self.failures.count("too many handshakes", Instant::now())
        {
            log::warn!("too many connections to the peer port send no handshake times={times}");
        }
        let spawned = thread::Builder::new().name(format!("peer-recv-{from}")).spawn(move || {
            let inbound = port.handshake(&*service, socket, from);
            port.handshakes.remove(id);
            inbound.into_iter().for_each(|inbound| service.receive(id, inbound, from));
        });
        if let Err(error) = spawned {
            self.handshakes.remove(id);
            log::warn!("cannot start a thread to receive from {from}: {error}");
        }
    }

    fn handshake(
        &self,
        service: &dyn PeerService,
        socket: Arc<TcpStream>,
        from: SocketAddr,
    ) -> Option<Inbound> {
        let PeerSecurity { tls, keys } = &self.security;
        let result = Opening::receive(Arc::clone(&socket), tls.as_ref()).and_then(|opening| {
            let opening = opening.check_proof(keys)?;
            let origin = match opening.is_encrypted() {
                true => Origin::Certified,
                false if socket::is_local(&socket, from) => Origin::ThisHost,
                false => Origin::Unknown,
            };
            service.answer(opening, origin)
        });
        // A health check only opens and closes a connection, and a peer may exit at any time.
        if let Err(error) = &result
            && !is_closed(error)
        {
            if let Some(times) = self.failures.count(&error.to_string(), Instant::now()) {
                let from = from.ip();
                let level = level(error, times);
                log::log!(
                    level,
                    "a connection to the peer port failed from={from} times={times}: {error}"
                );
            }
            let is_unproved = matches!(
                error,
                HandshakeError::NeedsProof | HandshakeError::Refused(Refusal::Secret)
            );
            if is_unproved || TlsFailure::of(error).is_some() {
                socket::linger(&socket, Duration::from_millis(REFUSAL_LINGER_MS_MAX));
            }
        }
        result.ok().flatten()
    }
}

/// The level at which a failed handshake is logged. Some refusals are normal while the news of an
/// admission spreads.
fn level(error: &HandshakeError, times: u64) -> Level {
    match error {
        HandshakeError::NeedsProof => Level::Debug,
        HandshakeError::Refused(Refusal::Unknown { .. }) => level_if_persistent(times),
        HandshakeError::Refused(Refusal::Server { expected, found })
            if expected < found && place(expected.0) == place(found.0) =>
        {
            Level::Info
        }
        _ => Level::Warn,
    }
}
