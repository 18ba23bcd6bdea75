//! The peer port of a server that FAULT CRASH has stopped: it answers FAULT, and nothing else.
//!
//! The main thread runs it before recovery, and each connection gets a short-lived thread. A peer's
//! hello is left without an answer, so the peers see this server as down.

use std::net::{SocketAddr, TcpStream};
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use crossbeam_channel::Receiver;

use super::Faults;
use super::crash::Marker;
use crate::kv::reply::InvalidRequest;
use crate::node::ext::faults;
use crate::node::peers::pending_handshakes::PendingHandshakes;
use crate::raft::ConnectionId;
use crate::raft::types::ServerId;
use crate::transport::handshake::inquiry::{CRASHED, Party};
use crate::transport::handshake::{ClusterFault, HandshakeError};
use crate::transport::listener::{Listener, Opening};
use crate::transport::secure::PeerTls;
use crate::transport::socket;

/// The listener is polled, because a blocked `accept` could not hand it over.
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// What the acceptor shares with the threads that it starts.
pub struct CrashedAcceptor {
    pub marker: Marker,
    pub faults: Arc<Faults>,
    pub party: Party,
    pub tls: Option<PeerTls>,
    pub handshakes: PendingHandshakes,
}

impl CrashedAcceptor {
    /// Returns when the server is to restart: after FAULT, a SIGHUP, or the crash's duration.
    pub fn run(self, listener: &mut Listener, sighups: &Receiver<()>) {
        let id = self.marker.identity.server.0;
        log::warn!(
            "crashed on purpose: waiting for FAULT RESTART {id} on another server, or SIGHUP"
        );
        self.faults.restore(&self.marker);
        let acceptor = Arc::new(self);
        let is_over = || acceptor.faults.try_restart(sighups.try_recv().is_ok());
        for id in (1..).map(ConnectionId).take_while(|_| !is_over()) {
            match listener.accept_nonblocking() {
                Ok((socket, address)) => acceptor.start(id, Arc::new(socket), address),
                Err(_) => thread::sleep(POLL_INTERVAL),
            }
        }
        log::info!("restarting after FAULT CRASH");
    }

    fn start(self: &Arc<Self>, id: ConnectionId, socket: Arc<TcpStream>, from: SocketAddr) {
        self.handshakes.add(id, from.ip(), &socket);
        let acceptor = Arc::clone(self);
        let thread = thread::Builder::new().name(format!("crashed-answer-{from}"));
        let spawned = thread.spawn(move || {
            if let Err(error) = acceptor.answer(socket, from) {
                log::debug!("a connection to the peer port failed from={}: {error}", from.ip());
            }
            acceptor.handshakes.remove(id);
        });
        if spawned.is_err() {
            self.handshakes.remove(id);
        }
    }

    fn answer(&self, socket: Arc<TcpStream>, from: SocketAddr) -> Result<(), HandshakeError> {
        let opening = Opening::receive(Arc::clone(&socket), self.tls.as_ref())?;
        if opening.is_inquiry() {
            return opening.answer_inquiry(&self.party, |_| Err(CRASHED.to_owned()));
        }
        if !opening.is_fault_request() {
            return Ok(());
        }
        let is_trusted = opening.is_encrypted() || socket::is_local(&socket, from);
        let Marker { identity, peers, .. } = &self.marker;
        opening.answer_fault_request(identity, peers, |sender, request| match is_trusted {
            true => self.execute(sender, request),
            false => Err(format!("NOPERM {}", InvalidRequest::NotPermitted)),
        })
    }

    fn execute(&self, sender: ServerId, request: ClusterFault) -> Result<String, String> {
        let id = self.marker.identity.server;
        let refusal = |predicate| format!("ERR server {} {predicate}", id.0);
        let action = match request {
            ClusterFault::Recall => return Ok(self.faults.answer_recall(sender)),
            ClusterFault::Crashing { .. } => {
                self.faults.observe_crash(sender);
                return Err(refusal("has crashed"));
            }
            request => faults::decode(request)?,
        };
        let line = self.faults.inject_while_crashed(&action, &self.marker).map_err(refusal)?;
        log::warn!("FAULT {action}: {line}");
        Ok(line)
    }
}
