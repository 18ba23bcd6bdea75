//! The client acceptor: accepts connections on the client port and starts a driver for each.

use std::net::{Shutdown, SocketAddr, TcpStream};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::thread;
use std::time::{Duration, Instant};

use super::{client_driver, client_reader};
use crate::node::client::{Client, ClientSocket};
use crate::node::context::Node;
use crate::transport::listener::{Accepted, Listener};
use crate::transport::socket::prepare_for_client;

/// The exact text of Redis. Clients compare all of it to decide whether to retry.
const REFUSAL: &[u8] = b"-ERR max number of clients reached\r\n";

/// How long the acceptor waits for the driver of an evicted one to release its descriptor.
const EVICTION_TIMEOUT: Duration = Duration::from_millis(100);

/// The body of the thread. It runs from before recovery until the listener is closed.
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
pub fn admit(node: &Arc<Node>, socket: ClientSocket, address: SocketAddr) {
    if !socket.is_relayed()
        && let Err(error) = prepare_for_client(socket.tcp())
    {
        return log::debug!("client {address} has already disconnected: {error}");
    }
    let client = node.clients.create(socket, address, &node.auth);
    let refusal = if !node.clients.add(&client) && !replace_unauthenticated(node, &client) {
        "limits.connections is reached"
    } else if let Some(poller) = client_driver::poller_if_busy(node) {
        return client.use_polling_driver(poller);
    } else if client_reader::start(node, &client).is_err() {
        client_driver::close(node, &client);
        "the system allows no more threads"
    } else {
        return;
    };
    node.clients.activity().rejected_connections.fetch_add(1, Relaxed);
    if let Some(times) = node.client_warnings.count(refusal, Instant::now()) {
        log::warn!("refusing client {address} times={times}: too many connections; {refusal}");
    }
    refuse(&client.socket);
}

/// Gives `client` the place of the oldest connection that has not authenticated, so that such
/// connections cannot keep users out. It must not wait: the handshake thread calls it.
fn replace_unauthenticated(node: &Node, client: &Arc<Client>) -> bool {
    let oldest = node.auth.unauthenticated.oldest_except(&node.clients.evicted());
    let Some(oldest) = oldest.and_then(|id| node.clients.get(id)) else {
        return node.clients.add(client); // it may have closed in the meantime
    };
    let event = "evicted before authentication";
    if let Some(times) = node.client_warnings.count(event, Instant::now()) {
        log::warn!(
            "closing client {} times={times}: it has not authenticated, and limits.connections is \
             reached",
            oldest.address
        );
    }
    node.clients.evict(&oldest);
    node.clients.add(client)
}

/// Keeps the acceptor of a plain port from taking descriptors faster than evicted connections
/// release theirs. With TLS, the limit on pending handshakes does that.
pub fn wait_for_evicted(node: &Node) {
    let start = Instant::now();
    while node.clients.count() > node.clients.connections_max()
        && start.elapsed() < EVICTION_TIMEOUT
    {
        thread::sleep(Duration::from_micros(100));
    }
}

/// These are the first few bytes, so the socket takes them all unless the client is gone.
fn refuse(socket: &ClientSocket) {
    let _ = socket.send_nonblocking(REFUSAL);
    socket.shut_down(Shutdown::Write);
}
