//! The peer port of a server that has no id yet: it answers inquiries, and refuses handshakes.
//!
//! Each connection gets a short-lived thread. Once the server has decided to found or to join, new
//! connections wait in the listen backlog for the [peer
//! acceptor](crate::node::threads::peer_acceptor).

use std::net::{SocketAddr, TcpStream};
use std::sync::Arc;
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use super::inquiries::{self, InquiryReply};
use super::undecided::Undecided;
use crate::config::check_address;
use crate::config::limits::REFUSAL_LINGER_MS_MAX;
use crate::node::error::ServeError;
use crate::node::logging::sampler::LogSampler;
use crate::node::peers::pending_handshakes::PendingHandshakes;
use crate::raft::ConnectionId;
use crate::transport::handshake::HandshakeError;
use crate::transport::handshake::inquiry::{Party, Request, STARTING, Topic};
use crate::transport::listener::{Listener, Opening};
use crate::transport::secure::{PeerTls, TlsFailure, is_closed};
use crate::transport::socket;

/// The listener is polled, because a blocked `accept` could not hand it over.
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// What the acceptor shares with the threads that it starts.
pub struct EmptyAcceptor {
    rule: Arc<Undecided>,
    ours: Party,
    tls: Option<PeerTls>,
    handshakes: PendingHandshakes,
    failures: LogSampler,
}

impl EmptyAcceptor {
    /// An acceptor that serves `connections_max` connections at a time.
    pub fn new(
        rule: &Arc<Undecided>,
        ours: Party,
        tls: Option<PeerTls>,
        connections_max: usize,
    ) -> EmptyAcceptor {
        let (handshakes, failures) = (PendingHandshakes::new(connections_max), Default::default());
        EmptyAcceptor { rule: Arc::clone(rule), ours, tls, handshakes, failures }
    }

    /// Starts the thread. It ends with the decision, and returns the listener.
    pub fn start(self, listener: Listener) -> Result<JoinHandle<Listener>, ServeError> {
        let thread = thread::Builder::new().name("empty-accept".to_owned());
        let started = thread.spawn(move || Arc::new(self).run(listener));
        started.map_err(|source| ServeError::System { doing: "starting a thread", source })
    }

    fn run(self: Arc<Self>, mut listener: Listener) -> Listener {
        for id in (1..).map(ConnectionId).take_while(|_| !self.rule.is_decided()) {
            match listener.accept_nonblocking() {
                Ok((socket, address)) => self.start_connection(id, Arc::new(socket), address),
                Err(_) => thread::sleep(POLL_INTERVAL),
            }
        }
        listener
    }

    fn start_connection(
        self: &Arc<Self>,
        id: ConnectionId,
        socket: Arc<TcpStream>,
        from: SocketAddr,
    ) {
        self.handshakes.add(id, from.ip(), &socket);
        let acceptor = Arc::clone(self);
        let thread = thread::Builder::new().name(format!("empty-answer-{from}"));
        let spawned = thread.spawn(move || {
            if let Err(error) = acceptor.answer(Arc::clone(&socket)) {
                acceptor.report(&error, &socket, from);
            }
            acceptor.handshakes.remove(id);
        });
        if spawned.is_err() {
            self.handshakes.remove(id); // the other side tries again
        }
    }

    fn answer(&self, socket: Arc<TcpStream>) -> Result<(), HandshakeError> {
        let opening = Opening::receive(socket, self.tls.as_ref())?;
        if opening.is_inquiry() {
            return opening.answer_inquiry(&self.ours, |request| self.respond(&request));
        }
        let (dialler, address) = opening.refuse_hello(&self.ours)?;
        self.rule.observe_dial(dialler, address.filter(|it| check_address(it).is_ok()));
        Ok(())
    }

    fn respond(&self, request: &Request) -> Result<Vec<u8>, String> {
        if request.topic == Topic::Report {
            return Err(STARTING.to_owned());
        }
        let answer = self.rule.answer(&inquiries::decode(request)?).ok_or(STARTING)?;
        Ok(inquiries::encode(&InquiryReply { answer, records: Vec::new() }))
    }

    fn report(&self, error: &HandshakeError, socket: &TcpStream, from: SocketAddr) {
        // A health check only opens and closes a connection.
        if !is_closed(error)
            && let Some(times) = self.failures.count(&error.to_string(), Instant::now())
        {
            let from = from.ip();
            log::warn!("a connection to the peer port failed from={from} times={times}: {error}");
        }
        if TlsFailure::of(error).is_some() {
            socket::linger(socket, Duration::from_millis(REFUSAL_LINGER_MS_MAX));
        }
    }
}
