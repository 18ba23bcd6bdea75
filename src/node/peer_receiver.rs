//! Peers that connect to us: accepting them, and the thread that reads from each.

use std::collections::BTreeMap;
use std::net::{Shutdown, TcpStream};
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::gateway::message::GatewayMessage;
use crate::raft::ConnectionId;
use crate::raft::types::ServerId;
use crate::server::Messages;
use crate::transport::listener::{Accepted, Inbound, Listener, accept_hello};

use super::crowd::Door;
use super::faults::Faults;
use super::introductions::Introductions;
use super::links::Links;
use super::lookout::{Lookout, MESSAGE_LOOK_MAX};
use super::monitor::Monitor;
use super::peers::Peers;
use super::repeats::Repeats;

/// The end of a connection that lived this long is always logged.
const SETTLED_AFTER: Duration = Duration::from_secs(1);

/// What receiver threads share.
pub struct PeerReceivers {
    /// The server.
    pub monitor: Arc<Monitor>,
    /// Our own links, to be checked when a peer comes or goes.
    pub links: Arc<Links>,
    /// The other servers.
    pub peers: Arc<Peers>,
    /// Connections that have not said who they are.
    pub strangers: Strangers,
    /// While a long message arrives, the server is told at this interval that the sender is alive.
    pub heartbeat: Duration,
    /// Looks for new servers.
    pub introductions: Arc<Introductions>,
    /// To wake `client-read` when forwarded writes wait for its next round, or GETs in the tray.
    pub door: Arc<Door>,
    /// What is broken on purpose.
    pub faults: Arc<Faults>,
    /// What was logged of peers: one that is refused, or refuses us, comes again and again.
    pub repeats: Repeats,
}

/// Connections to the peer port that have not said who they are, at most so many. A peer says it at
/// once, so if there are too many, the oldest is closed: silent connections must not keep out a
/// server that comes back.
pub struct Strangers {
    /// In the order in which they came. A leaf lock.
    silent: Mutex<BTreeMap<ConnectionId, Arc<TcpStream>>>,
    most: usize,
}

impl Strangers {
    /// None yet.
    pub fn new(most: usize) -> Strangers {
        Strangers { silent: Mutex::default(), most }
    }

    /// A connection has come. Returns whether an older one was closed for it.
    fn add(&self, connection: ConnectionId, socket: &Arc<TcpStream>) -> bool {
        let mut silent = self.silent.lock();
        silent.insert(connection, Arc::clone(socket));
        if silent.len() <= self.most {
            return false;
        }
        if let Some((_, oldest)) = silent.pop_first() {
            let _already_closed = oldest.shutdown(Shutdown::Both); // its thread notices
        }
        true
    }

    /// It has said who it is, or is closed.
    fn remove(&self, connection: ConnectionId) {
        self.silent.lock().remove(&connection);
    }
}

impl PeerReceivers {
    /// The body of the thread `peer-accept`: one receiver thread for each connection.
    pub fn accept(self: Arc<Self>, mut listener: Listener) {
        // Connections are numbered as they were opened, and not as their greetings end: only the
        // end of the newest counts.
        let mut last_connection = 0;
        loop {
            let (socket, address) = match listener.accept() {
                Accepted::Connection(socket, address) => (socket, address),
                Accepted::Trouble(error) => {
                    log::warn!("cannot accept a peer: {error}");
                    continue;
                }
                Accepted::Closed => return,
            };
            last_connection += 1;
            let connection = ConnectionId(last_connection);
            let socket = Arc::new(socket);
            if self.strangers.add(connection, &socket)
                && let Some(times) = self.repeats.count("strangers", Instant::now())
            {
                log::warn!("too many connections do not say who they are times={times}");
            }
            let shared = Arc::clone(&self);
            let thread = thread::Builder::new().name(format!("peer-recv-{address}"));
            let spawned = thread.spawn(move || shared.receive(socket, connection));
            if let Err(error) = spawned {
                self.strangers.remove(connection);
                log::warn!("no thread to receive from {address}: {error}");
            }
        }
    }

    /// The body of a receiver thread.
    fn receive(&self, socket: Arc<TcpStream>, connection: ConnectionId) {
        let peers = &*self.peers;
        let caller = socket.peer_addr();
        let accepted = accept_hello(socket, peers.ours(), &peers.ids(), &*self.introductions);
        self.strangers.remove(connection);
        let inbound = match accepted {
            Ok(inbound) => inbound,
            Err(error) => {
                if let Some(times) = self.repeats.count(&error.to_string(), Instant::now()) {
                    log::warn!("a connection to the peer port failed times={times}: {error}");
                }
                return;
            }
        };
        let peer = inbound.peer.server;
        if let Ok(caller) = caller {
            peers.called_from(peer, caller.ip());
        }
        let (since, run) = (Instant::now(), inbound.peer.incarnation);
        let told = self.repeats.count(&format!("{peer} {run}"), since);
        if let Some(times) = told {
            log::info!("peer={peer} connected incarnation={run} times={times}");
        }
        self.introductions.called(peer);
        self.monitor.with(|server| server.connected(peer, connection));
        self.links.ask_to_check(peer);
        let reason = self.receive_frames(peer, inbound);
        if told.is_some() || since.elapsed() >= SETTLED_AFTER {
            log::info!("peer={peer} disconnected: {reason}");
        }
        self.monitor.with(|server| server.disconnected(peer, connection));
        self.links.ask_to_check(peer);
    }

    /// Gives the server all frames of one read under one lock. Returns why the connection ended.
    fn receive_frames(&self, peer: ServerId, mut inbound: Inbound) -> String {
        let mut is_met = false;
        let mut lookout = Lookout::new(MESSAGE_LOOK_MAX);
        let (mut heard_at, mut is_arriving) = (Instant::now(), false);
        loop {
            // How fast the parts of a long frame follow each other says nothing about the next one.
            let received = match is_arriving {
                true => inbound.receive(),
                false => lookout.wait(
                    &mut inbound,
                    |it| Some(it.receive_nonblocking()).filter(|it| !matches!(it, Ok(None))),
                    Inbound::receive,
                ),
            };
            is_arriving = matches!(received, Ok(None));
            let frame = match received {
                Ok(Some(frame)) => frame,
                Ok(None) => {
                    let is_due = heard_at.elapsed() >= self.heartbeat;
                    if is_due && !self.faults.loses_one_from(peer) {
                        heard_at = Instant::now();
                        self.monitor.with(|server| server.part_arrived(peer));
                    }
                    continue;
                }
                Err(error) => return error.to_string(),
            };
            // Its first frame shows that the peer has accepted us, too.
            if !is_met && let Err(error) = self.peers.meet(&inbound.peer) {
                return format!("refused: {error}");
            }
            is_met = true;
            if self.faults.loses_one_from(peer) {
                continue;
            }
            let malformed =
                frame.gateway.iter().find_map(|message| message.check_shape(peer).err());
            if let Some(error) = malformed {
                return format!("dropped: {error}");
            }
            // A frame of questions leaves no work to other threads: `step` answers them.
            let only_asks = frame.raft.is_empty()
                && frame.gateway.iter().all(|it| matches!(it, GatewayMessage::ReadQuestion { .. }));
            let incoming = Messages { raft: frame.raft, gateway: frame.gateway };
            let heard = self.monitor.step(peer, incoming);
            if heard.calls_for_a_round || heard.has_filled_tray {
                self.door.ring();
            }
            // After filling the tray, this thread would get its core back only when all is sent.
            if heard.others_have_work && !only_asks && !heard.has_filled_tray {
                thread::yield_now(); // see "Stepping aside" in `node`
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io::{ErrorKind, Read};
    use std::net::TcpListener;

    use super::*;

    #[test]
    fn the_oldest_stranger_makes_room_for_a_newcomer() {
        let listener = TcpListener::bind("127.0.0.1:0").expect("there is a port");
        let address = listener.local_addr().expect("it is bound");
        let strangers = Strangers::new(2);
        let come = |number| {
            let client = TcpStream::connect(address).expect("somebody listens");
            let socket = Arc::new(listener.accept().expect("somebody has come").0);
            (strangers.add(ConnectionId(number), &socket), client, socket)
        };
        let (first, second) = (come(1), come(2));
        strangers.remove(ConnectionId(2)); // it is a peer
        let (third, fourth) = (come(3), come(4));
        assert_eq!([&first, &second, &third, &fourth].map(|it| it.0), [false, false, false, true]);
        let is_closed = |mut client: &TcpStream| {
            client.set_nonblocking(true).expect("it is open");
            client.read(&mut [0; 1]).map_err(|error| error.kind()) != Err(ErrorKind::WouldBlock)
        };
        assert_eq!(
            [first, second, third, fourth].map(|it| is_closed(&it.1)),
            [true, false, false, false]
        );
    }
}
