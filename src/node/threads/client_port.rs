//! The path of a new connection from the client port to its driver.
//!
//! ```text
//! client-accept ──▶ client-handshake ──▶ startup gate ──▶ client_acceptor::admit
//!                   (only with TLS)      (until recovery has ended)
//! ```
//!
//! These threads start before recovery, so that a client learns of a slow start. The handshake
//! comes first, so that every refusal reaches a TLS client inside TLS.
//!
//! The Sentinel port has an acceptor of its own, `sentinel-accept`, and shares all later steps and
//! their limits.

use std::net::{SocketAddr, TcpStream};
use std::sync::{Arc, OnceLock};

use super::client_acceptor;
use crate::config::ServerConfig;
use crate::config::limits::CLIENT_HANDSHAKES_MAX;
use crate::node::client::ClientSocket;
use crate::node::context::Node;
use crate::node::error::ServeError;
use crate::node::ext::tls::handshaker;
use crate::node::lifecycle::descriptors::DescriptorLimits;
use crate::node::lifecycle::inputs::Inputs;
use crate::node::lifecycle::listen;
use crate::node::lifecycle::progress::Progress;
use crate::node::lifecycle::startup_gate::StartupGate;
use crate::node::services::auth::passwords::Digest;
use crate::node::spawner::spawn;
use crate::transport::listener::{Listener, ListenerCloser};

pub struct ClientPort {
    gate: StartupGate,
    pub sentinel_address: Option<SocketAddr>,
    closers: Vec<ListenerCloser>,
    /// Set when the server begins to serve.
    node: OnceLock<Arc<Node>>,
}

impl ClientPort {
    /// Binds the Sentinel port, and starts the threads. Connections are held until
    /// [`open`](Self::open).
    pub fn start(
        listener: Listener,
        config: &ServerConfig,
        inputs: &Inputs,
        descriptors: DescriptorLimits,
        progress: Progress,
    ) -> Result<Arc<ClientPort>, ServeError> {
        let sentinel = listen::bind_optional("sentinel", config.sentinel_listen.as_deref())?;
        let credentials = inputs.tls.as_ref();
        let password = inputs.password.iter().flatten().next().map(|it| Digest::of(it.as_bytes()));
        let port = Arc::new(ClientPort {
            gate: StartupGate::new(progress, password, descriptors.clients),
            sentinel_address: sentinel.as_ref().map(listen::address).transpose()?,
            closers: sentinel.iter().chain([&listener]).map(Listener::closer).collect(),
            node: OnceLock::new(),
        });
        let counter = Arc::clone(&port);
        let entry = Arc::clone(&port);
        let pending_max = Box::new(move || counter.handshakes_max(descriptors));
        let admit = Box::new(move |socket, address| entry.enter(socket, address));
        let handshakes = handshaker::start(config, credentials, pending_max, admit)?; // ext::tls
        for (name, listener) in [("client-accept", Some(listener)), ("sentinel-accept", sentinel)] {
            let Some(listener) = listener else { continue };
            let entry = Arc::clone(&port);
            let handshakes = handshakes.clone();
            spawn(name, move || {
                client_acceptor::run(listener, |socket, address| {
                    entry.gate.wait_for_capacity();
                    match &handshakes {
                        Some(handshakes) => handshakes.start(socket, address),
                        None => entry.enter_plain(socket, address),
                    }
                });
            })?;
        }
        let early = Arc::clone(&port);
        spawn("startup-gate", move || early.gate.answer_requests())?;
        Ok(port)
    }

    /// Serves the connections that wait, and all later ones.
    pub fn open(&self, node: &Arc<Node>) {
        let node = Arc::clone(self.node.get_or_init(|| Arc::clone(node)));
        self.gate.open(Box::new(move |socket, address, traffic| {
            client_acceptor::admit(&node, socket, address, traffic);
        }));
    }

    /// Closes the listeners. Open connections are still served.
    pub fn stop_accepting(&self) {
        self.closers.iter().for_each(ListenerCloser::close);
    }

    fn enter(&self, mut socket: ClientSocket, address: SocketAddr) {
        socket.is_sentinel = self.sentinel_address.is_some_and(|sentinel| {
            socket.tcp().local_addr().is_ok_and(|local| listen::covers(sentinel, local))
        });
        self.gate.enter(socket, address);
    }

    fn enter_plain(&self, socket: TcpStream, address: SocketAddr) {
        self.enter(ClientSocket::plain(socket), address);
        if let Some(node) = self.node.get() {
            client_acceptor::wait_for_evicted(node);
        }
    }

    /// Handshakes have descriptors of their own, and may use those of clients that are not there.
    fn handshakes_max(&self, descriptors: DescriptorLimits) -> usize {
        let in_use = match self.node.get() {
            Some(node) => node.clients.count(),
            None => self.gate.waiting_count(),
        };
        let unused = (descriptors.client_handshakes + descriptors.clients).saturating_sub(in_use);
        unused.clamp(1, CLIENT_HANDSHAKES_MAX)
    }
}
