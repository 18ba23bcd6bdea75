//! Asks a client's socket what has become of the replies to its pops. The connection decides what
//! counts as received, in `connection.rs`.

use std::io::ErrorKind;
use std::sync::atomic::Ordering::Relaxed;
use std::thread;
use std::time::{Duration, Instant};

use super::connection::Transmission;
use crate::node::client::Client;
use crate::node::context::Node;
use crate::transport::socket;

const WRITER_CHECK_INTERVAL: Duration = Duration::from_micros(50);

/// Reports the pops that a client has received, and removes a closed client once it has none in
/// transit. Silence counts for the replies that have arrived before `silent_since`.
pub fn check(node: &Node, client: &Client, silent_since: Option<Instant>, now: Instant) {
    let (sent_bytes, is_closed) =
        client.with_connection(|it| (it.sent_bytes_to_check(), it.are_pops_closed()));
    let transmission = sent_bytes.and_then(|it| transmission(node, client, it, is_closed));
    let is_finished = client.with_connection(|connection| {
        if let Some(transmission) = transmission {
            connection.observe_transmission(transmission, now);
        }
        connection.report_received_pops(silent_since);
        connection.abandon_overdue_pops(now);
        client.socket.omits_close_notify.store(connection.has_pops_in_transit(), Relaxed);
        connection.are_pops_closed() && !connection.has_pops_in_transit()
    });
    if is_finished {
        node.clients.remove(client.id);
    }
}

fn transmission(node: &Node, client: &Client, sent: u64, is_closed: bool) -> Option<Transmission> {
    if client.socket.is_relayed() {
        return Some(Transmission::Acknowledged(sent));
    }
    match node.redelivery.send_queues.unacknowledged_bytes(client.socket.tcp()) {
        Some(bytes) => Some(Transmission::Acknowledged(sent.saturating_sub(bytes))),
        // The driver may have taken an error that it has not reported yet.
        None if !is_closed => None,
        None => {
            client.take_socket_error();
            Some(Transmission::Ended)
        }
    }
}

pub fn socket_failed(client: &Client, kind: ErrorKind) {
    let has_pops = client.with_connection(|connection| {
        connection.observe_socket_error(kind);
        connection.has_pops_in_transit()
    });
    // A client can read a reply and reset the connection before the writer has noted that the
    // reply was sent. No write blocks after a reset.
    while has_pops && kind == ErrorKind::ConnectionReset && client.is_writing() {
        thread::sleep(WRITER_CHECK_INTERVAL);
    }
}

/// Returns whether the client has pops in transit. It then keeps its place and its socket, until
/// its host has acknowledged the last reply or has rejected it.
pub fn connection_closed(node: &Node, client: &Client) -> bool {
    if !client.with_connection(|connection| connection.has_pops_in_transit()) {
        return false;
    }
    let is_serving = node.server.read(|it| it.raft().leader().is_some() && it.health().is_ok());
    socket::close(client.socket.tcp());
    let now = Instant::now();
    client.with_connection(|connection| connection.close_pops(is_serving, now));
    check(node, client, None, now);
    true
}
