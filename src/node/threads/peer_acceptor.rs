//! The peer acceptor: accepts connections on the peer port, and starts a thread for each that does
//! the handshake and then becomes that peer's receiver.

use std::net::{SocketAddr, TcpStream};
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use log::Level;

use super::peer_receiver;
use crate::config::limits::REFUSAL_LINGER_MS_MAX;
use crate::config::naming::place;
use crate::node::context::Node;
use crate::node::ext::faults::commands;
use crate::node::ext::membership::bootstrap::inquiries;
use crate::node::links::Link;
use crate::node::links::presence::Presence;
use crate::node::logging::sampler::{LogSampler, level_if_persistent};
use crate::node::peers::pending_handshakes::PendingHandshakes;
use crate::raft::ConnectionId;
use crate::transport::handshake::inquiry::{Origin, Party};
use crate::transport::handshake::{HANDSHAKE_TIMEOUT, HandshakeError, LogState, Refusal};
use crate::transport::listener::{Accepted, Inbound, Listener, Opening};
use crate::transport::secure::{TlsFailure, is_closed};
use crate::transport::socket;

/// The end of a connection that has lasted this long is always logged.
const STABLE_AFTER: Duration = Duration::from_secs(1);

/// What the acceptor shares with the threads that it starts.
pub struct PeerAcceptor {
    node: Arc<Node>,
    handshakes: PendingHandshakes,
    events: LogSampler,
    /// Apart from `events`, so that a flood of failures does not hide what the peers do.
    failures: LogSampler,
}

impl PeerAcceptor {
    /// An acceptor that allows `handshakes_max` handshakes at a time.
    pub fn new(node: Arc<Node>, handshakes_max: usize) -> Self {
        let handshakes = PendingHandshakes::new(handshakes_max);
        let (events, failures) = (LogSampler::default(), LogSampler::default());
        PeerAcceptor { node, handshakes, events, failures }
    }

    /// The body of the thread.
    pub fn run(self, mut listener: Listener) {
        let acceptor = Arc::new(self);
        // Numbered in the order of accepting, not of finishing the handshake: the core reacts only
        // to the end of a peer's newest connection.
        for id in (1..).map(ConnectionId) {
            match listener.accept() {
                Accepted::Connection(socket, address) => acceptor.start(id, socket, address),
                Accepted::Trouble(error) => log::warn!("cannot accept a peer: {error}"),
                Accepted::Closed => return,
            }
        }
    }

    fn start(self: &Arc<Self>, id: ConnectionId, socket: TcpStream, address: SocketAddr) {
        let socket = Arc::new(socket);
        if self.handshakes.add(id, address.ip(), &socket)
            && let Some(times) = self.failures.count("too many handshakes", Instant::now())
        {
            log::warn!("too many connections to the peer port send no handshake times={times}");
        }
        let acceptor = Arc::clone(self);
        let thread = thread::Builder::new().name(format!("peer-recv-{address}"));
        let spawned = thread.spawn(move || {
            if let Some(inbound) = acceptor.handshake(id, socket, address) {
                acceptor.serve(id, inbound, address);
            }
        });
        if let Err(error) = spawned {
            self.handshakes.remove(id);
            log::warn!("cannot start a thread to receive from {address}: {error}");
        }
    }

    fn handshake(
        &self,
        id: ConnectionId,
        socket: Arc<TcpStream>,
        address: SocketAddr,
    ) -> Option<Inbound> {
        let result = self.answer(Arc::clone(&socket), address);
        // A health check only opens and closes a connection, and a peer may exit at any time.
        if let Err(error) = &result
            && !is_closed(error)
        {
            let is_about_tls = TlsFailure::of(error).is_some();
            if let Some(times) = self.failures.count(&error.to_string(), Instant::now()) {
                let from =
                    if is_about_tls { format!(" from={}", address.ip()) } else { String::new() };
                let level = level(error, times);
                log::log!(
                    level,
                    "a connection to the peer port failed{from} times={times}: {error}"
                );
            }
            if is_about_tls {
                socket::linger(&socket, Duration::from_millis(REFUSAL_LINGER_MS_MAX));
            }
        }
        self.handshakes.remove(id);
        result.ok().flatten()
    }

    /// `None` if the peer has connected only to forward a FAULT, or with an inquiry.
    fn answer(
        &self,
        socket: Arc<TcpStream>,
        address: SocketAddr,
    ) -> Result<Option<Inbound>, HandshakeError> {
        let Node { peers, discovery, .. } = &*self.node;
        let opening = Opening::receive(Arc::clone(&socket), peers.tls())?;
        if opening.is_inquiry() {
            let ours = Party::new(&self.node.config.cluster, self.node.config.id);
            let origin = match (opening.is_encrypted(), socket::is_local(&socket, address)) {
                (true, _) => Origin::Certified,
                (false, true) => Origin::ThisHost,
                (false, false) => Origin::Unknown,
            };
            let respond = |request| inquiries::answer(&self.node, request, origin);
            return opening.answer_inquiries(&ours, respond).map(|()| None);
        }
        if !opening.is_fault_request() {
            // A peer keeps dialling a paused server, and each attempt would leave a blocked thread.
            if !self.node.faults.wait_for_resume(HANDSHAKE_TIMEOUT) {
                return Ok(None);
            }
            return opening.answer_hello(peers.identity(), &peers.ids(), discovery).map(Some);
        }
        let is_trusted = opening.is_encrypted() || socket::is_local(&socket, address);
        let inject =
            |sender, fault| commands::execute_forwarded(&self.node, sender, fault, is_trusted);
        opening.answer_fault_request(peers.identity(), &peers.ids(), inject).map(|()| None)
    }

    fn serve(&self, id: ConnectionId, inbound: Inbound, address: SocketAddr) {
        let (discovery, peer) = (&self.node.discovery, inbound.peer.server);
        match discovery.connected(peer, inbound.introduction.as_ref()) {
            Ok(Some(link)) => self.receive(id, &link, inbound, address),
            Ok(None) => {}
            Err(error) => log::warn!("cannot add peer={peer}: {error}"),
        }
        let _reported_when_it_connects = discovery.disconnected(peer);
    }

    fn receive(&self, id: ConnectionId, link: &Link, inbound: Inbound, address: SocketAddr) {
        let (node, start) = (&*self.node, Instant::now());
        let (peer, incarnation) = (inbound.peer.server, inbound.peer.incarnation);
        let logged = self.events.count(&format!("{peer} {incarnation}"), start);
        if let Some(times) = logged {
            let tls = if inbound.is_encrypted() { " tls=yes" } else { "" };
            log::info!("peer={peer} connected incarnation={incarnation} times={times}{tls}");
        }
        node.peers.set_source_address(peer, address.ip());
        *link.presence.lock() = Presence::Arrived(start);
        node.server.update(|server| {
            if let Some(directory) = inbound.peer.directory {
                let has_log = inbound.standing.as_ref().is_some_and(|it| it.log > LogState::Empty);
                server.report_directory(peer, directory, has_log);
            }
            server.connected(peer, id);
        });
        link.encryption.add_incoming(id, inbound.is_encrypted());
        link.check();

        commands::recall(node, peer);
        let reason = peer_receiver::run(node, link, inbound);

        if logged.is_some() || start.elapsed() >= STABLE_AFTER {
            log::info!("peer={peer} disconnected: {reason}");
        }
        node.server.update(|server| server.disconnected(peer, id));
        link.encryption.remove_incoming(id);
        link.check();
    }
}

/// The level at which a failed handshake is logged. Some refusals are normal while the news of an
/// admission spreads.
fn level(error: &HandshakeError, times: u64) -> Level {
    match error {
        HandshakeError::Refused(Refusal::Unknown { .. }) => level_if_persistent(times),
        HandshakeError::Refused(Refusal::Server { expected, found })
            if expected < found && place(expected.0) == place(found.0) =>
        {
            Level::Info
        }
        _ => Level::Warn,
    }
}
