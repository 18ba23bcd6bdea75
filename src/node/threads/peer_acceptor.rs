//! The peer acceptor: accepts connections on the peer port, and starts a thread for each that does
//! the handshake and then becomes that peer's receiver.

use std::collections::BTreeMap;
use std::net::{Shutdown, SocketAddr, TcpStream};
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use crossbeam_channel::Sender;
use parking_lot::Mutex;

use super::peer_receiver;
use crate::node::context::Node;
use crate::node::shared::log_sampler::LogSampler;
use crate::raft::ConnectionId;
use crate::raft::types::ServerId;
use crate::transport::handshake::LogState;
use crate::transport::listener::{Accepted, Inbound, Listener, accept_peer};

/// The end of a connection that has lasted this long is always logged.
const STABLE_AFTER: Duration = Duration::from_secs(1);

/// What the acceptor shares with the threads that it starts.
pub struct PeerAcceptor {
    node: Arc<Node>,
    handshakes: PendingHandshakes,
    /// To the discovery thread.
    connected_peers: Sender<ServerId>,
    events: LogSampler,
}

impl PeerAcceptor {
    /// An acceptor that allows `handshakes_max` handshakes at a time.
    pub fn new(node: Arc<Node>, handshakes_max: usize, connected_peers: Sender<ServerId>) -> Self {
        let handshakes = PendingHandshakes { sockets: Mutex::default(), max: handshakes_max };
        PeerAcceptor { node, handshakes, connected_peers, events: LogSampler::default() }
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
        if self.handshakes.add(id, &socket)
            && let Some(times) = self.events.count("too many handshakes", Instant::now())
        {
            log::warn!("too many connections to the peer port send no handshake times={times}");
        }
        let acceptor = Arc::clone(self);
        let thread = thread::Builder::new().name(format!("peer-recv-{address}"));
        let spawned = thread.spawn(move || {
            if let Some(inbound) = acceptor.handshake(id, socket) {
                acceptor.receive(id, inbound, address);
            }
        });
        if let Err(error) = spawned {
            self.handshakes.remove(id);
            log::warn!("cannot start a thread to receive from {address}: {error}");
        }
    }

    fn handshake(&self, id: ConnectionId, socket: Arc<TcpStream>) -> Option<Inbound> {
        let Node { peers, discovery, .. } = &*self.node;
        let accepted = accept_peer(socket, peers.identity(), &peers.ids(), discovery);
        self.handshakes.remove(id);
        if let Err(error) = &accepted
            && let Some(times) = self.events.count(&error.to_string(), Instant::now())
        {
            log::warn!("a connection to the peer port failed times={times}: {error}");
        }
        accepted.ok()
    }

    fn receive(&self, id: ConnectionId, inbound: Inbound, address: SocketAddr) {
        let (node, start) = (&*self.node, Instant::now());
        let (peer, incarnation) = (inbound.peer.server, inbound.peer.incarnation);
        let logged = self.events.count(&format!("{peer} {incarnation}"), start);
        if let Some(times) = logged {
            log::info!("peer={peer} connected incarnation={incarnation} times={times}");
        }
        node.peers.set_source_address(peer, address.ip());
        let _looked_up_next_time = self.connected_peers.try_send(peer);
        node.server.update(|server| {
            if let Some(directory) = inbound.peer.directory {
                let has_log = inbound.standing.as_ref().is_some_and(|it| it.log > LogState::Empty);
                server.report_directory(peer, directory, has_log);
            }
            server.connected(peer, id);
        });
        node.links.to(peer).check();

        let reason = peer_receiver::run(node, inbound);

        if logged.is_some() || start.elapsed() >= STABLE_AFTER {
            log::info!("peer={peer} disconnected: {reason}");
        }
        node.server.update(|server| server.disconnected(peer, id));
        node.links.to(peer).check();
    }
}

/// Connections that have not identified themselves yet. A real peer does so at once, so at the
/// limit the oldest is closed: silent connections must not lock out a returning server.
struct PendingHandshakes {
    sockets: Mutex<BTreeMap<ConnectionId, Arc<TcpStream>>>,
    max: usize,
}

impl PendingHandshakes {
    /// Returns whether an older connection had to be closed.
    fn add(&self, id: ConnectionId, socket: &Arc<TcpStream>) -> bool {
        let mut sockets = self.sockets.lock();
        sockets.insert(id, Arc::clone(socket));
        let is_over_limit = sockets.len() > self.max;
        if is_over_limit && let Some((_, oldest)) = sockets.pop_first() {
            let _already_closed = oldest.shutdown(Shutdown::Both); // ends its thread
        }
        is_over_limit
    }

    fn remove(&self, id: ConnectionId) {
        self.sockets.lock().remove(&id);
    }
}

#[cfg(test)]
mod tests {
    use std::io::{ErrorKind, Read};
    use std::net::TcpListener;

    use super::*;

    #[test]
    fn the_oldest_pending_handshake_is_closed_at_the_limit() {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
        let address = listener.local_addr().expect("it is bound");
        let handshakes = PendingHandshakes { sockets: Mutex::default(), max: 2 };
        let connect = |id| {
            let client = TcpStream::connect(address).expect("the listener is open");
            let socket = Arc::new(listener.accept().expect("a client has connected").0);
            (handshakes.add(ConnectionId(id), &socket), client, socket)
        };
        let (first, second) = (connect(1), connect(2));
        handshakes.remove(ConnectionId(2)); // its handshake is complete
        let connections = [first, second, connect(3), connect(4)];
        assert_eq!(connections.each_ref().map(|it| it.0), [false, false, false, true]);
        let is_closed = |mut client: &TcpStream| {
            client.set_nonblocking(true).expect("it is open");
            client.read(&mut [0; 1]).map_err(|error| error.kind()) != Err(ErrorKind::WouldBlock)
        };
        assert_eq!(connections.map(|it| is_closed(&it.1)), [true, false, false, false]);
    }
}
