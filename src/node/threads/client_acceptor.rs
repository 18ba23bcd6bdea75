//! The client acceptor: accepts connections on the client port and starts a driver for each.

use std::net::{Shutdown, SocketAddr, TcpStream};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::thread;
use std::time::Duration;

use super::{client_driver, client_reader};
use crate::config::LimitsSection;
use crate::node::client::connection::EarlyTraffic;
use crate::node::client::{Client, ClientSocket};
use crate::node::context::Node;
use crate::node::services::auth::unauthenticated;
use crate::node::services::memory::{pressure, socket_buffers};
use crate::node::{clock, events};
use crate::protocol::{self, Session};
use crate::server::gateway::ClientId;
use crate::transport::listener::{Accepted, Listener};
use crate::transport::socket::prepare_for_client;

/// The exact text of Redis. Clients compare all of it to decide whether to retry.
const REFUSAL: &[u8] = b"-ERR max number of clients reached\r\n";

/// How long the acceptor waits for the driver of an evicted one to release its descriptor.
const EVICTION_TIMEOUT: Duration = Duration::from_millis(100);

/// It runs from before recovery until the listener is closed.
pub fn run(mut listener: Listener, on_connection: impl Fn(TcpStream, SocketAddr)) {
    loop {
        match listener.accept() {
            Accepted::Connection(socket, address) => on_connection(socket, address),
            Accepted::Trouble(error) => log::warn!("cannot accept a client: {error}"),
            Accepted::Closed => return,
        }
    }
}

/// Begins to serve a connection, unless too many are open.
pub fn admit(node: &Arc<Node>, socket: ClientSocket, address: SocketAddr, early: EarlyTraffic) {
    if !socket.is_relayed()
        && let Err(error) = prepare_for_client(socket.tcp())
    {
        return log::debug!("client {address} has already disconnected: {error}");
    }
    let client = create_client(node, socket, address);
    client.with_connection(|connection| connection.resume(early));
    socket_buffers::divide(node, &client);
    let refusal = if pressure::refuses_connection(node) && !unauthenticated::evict_oldest(node) {
        "the memory is used up"
    } else if !node.clients.add(&client) && !unauthenticated::replace_oldest(node, &client) {
        "limits.connections is reached"
    } else if let Some(poller) = client_driver::poller_if_busy(node) {
        return client.use_polling_driver(poller);
    } else if client_reader::start(node, &client).is_err() {
        client_driver::close(node, &client);
        "the system allows no more threads"
    } else {
        return;
    };
    node.stats.rejected_connections.fetch_add(1, Relaxed);
    if let Some(times) = node.client_warnings.count(refusal, clock::now()) {
        log::warn!("refusing client {address} times={times}: too many connections; {refusal}");
    }
    // These are the first few bytes, so the socket takes them all unless the client is gone.
    let _ = client.socket.send_nonblocking(REFUSAL);
    client.socket.shut_down(Shutdown::Write);
}

pub fn create_client(node: &Node, socket: ClientSocket, address: SocketAddr) -> Arc<Client> {
    let id = node.clients.next_id();
    let mut session = new_session(node, id, address, socket.is_relayed());
    if socket.is_sentinel {
        session.act_as_sentinel();
    } else if node.config.redis.cluster_mode {
        session.report_cluster_mode();
    }
    let connection = events::connection_opened(node, id, session, clock::now());
    Arc::new(Client::new(id, address, socket, connection, Arc::clone(&node.stats)))
}

/// The session of a new connection, not yet subject to the users.
pub fn new_session(node: &Node, id: ClientId, address: SocketAddr, is_relayed: bool) -> Session {
    let mut limits = protocol_limits(&node.config.limits);
    if is_relayed {
        // The console has only lines, even for long values. A line may take twice its size.
        limits.line_bytes = limits.line_bytes.max(limits.request_bytes / 2);
    }
    let mut session = Session::new(id.0, address.to_string(), limits);
    session.set_cluster_version(node.settings.version());
    session
}

fn protocol_limits(limits: &LimitsSection) -> protocol::Limits {
    protocol::Limits {
        line_bytes: limits.line_bytes,
        key_bytes: limits.key_bytes,
        value_bytes: limits.value_bytes,
        arguments: limits.arguments,
        request_bytes: limits.request_bytes,
        transaction_commands: limits.transaction_commands,
        transaction_bytes: limits.transaction_bytes,
    }
}

/// Keeps the acceptor of a plain port from taking descriptors faster than evicted connections
/// release theirs. With TLS, the limit on pending handshakes does that.
pub fn wait_for_evicted(node: &Node) {
    let start = clock::now();
    while node.clients.count() > node.clients.connections_max
        && clock::since(start) < EVICTION_TIMEOUT
    {
        thread::sleep(Duration::from_micros(100));
    }
}
