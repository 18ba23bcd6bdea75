//! The client acceptor: accepts connections on the client port and starts a driver for each.

use std::io::Write;
use std::net::{Shutdown, SocketAddr, TcpStream};
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::{client_driver, client_reader};
use crate::node::context::Node;
use crate::transport::listener::{Accepted, Listener};
use crate::transport::socket::prepare_for_client;

/// The exact text of Redis. Clients compare all of it to decide whether to retry.
const REFUSAL: &[u8] = b"-ERR max number of clients reached\r\n";

const REFUSAL_TIMEOUT: Duration = Duration::from_secs(1);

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
pub fn admit(node: &Arc<Node>, socket: TcpStream, address: SocketAddr) {
    if let Err(error) = prepare_for_client(&socket) {
        return log::debug!("client {address} has already disconnected: {error}");
    }
    let client = node.clients.create(socket, address);
    let refusal = if !node.clients.add(&client) {
        "limits.connections is reached"
    } else if let Some(poller) = client_driver::poller_if_busy(node) {
        return client.use_polling_driver(poller);
    } else if client_reader::start(node, &client).is_err() {
        client_driver::close(node, &client);
        "the system allows no more threads"
    } else {
        return;
    };
    if let Some(times) = node.client_warnings.count(refusal, Instant::now()) {
        log::warn!("refusing client {address} times={times}: too many connections; {refusal}");
    }
    refuse(&client.socket);
}

/// Errors are ignored: the client may already be gone.
fn refuse(mut socket: &TcpStream) {
    let _ = socket.set_write_timeout(Some(REFUSAL_TIMEOUT));
    let _ = socket.write_all(REFUSAL);
    let _ = socket.shutdown(Shutdown::Write);
}
