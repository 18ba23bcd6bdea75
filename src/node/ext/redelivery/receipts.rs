//! Asks a client's socket what has become of the replies to its pops.
//!
//! A request carries the TCP acknowledgement of all that its client has read. So TCP is asked
//! between a request and the next write, which could make a closed socket reset the connection.
//! None of these calls blocks, and they are made under the connection's lock.

use std::io::ErrorKind;
use std::net::Shutdown;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Instant;

use super::connection::{Pops, SilentSince};
use super::resets::Reset;
use crate::node::client::Client;
use crate::node::client::connection::View;
use crate::node::clock;
use crate::node::context::Node;
use crate::server::Unhealthy;
use crate::transport::send_queue::{HostState, SendQueue};

/// Settles the pops that have a verdict, and removes a closed client once it has none in transit.
pub fn check(node: &Node, client: &Client, mut silent_since: SilentSince, now: Instant) {
    // A socket that is closed with unread input discards the replies that it has not sent.
    silent_since.is_stopping = silent_since.is_stopping && !client.socket.has_unread_bytes();
    let mut must_abort = false;
    let mut settle = |pops: &mut Pops, is_writing| {
        inspect(client, pops, is_writing, now);
        if pops.has_expired(now) {
            pops.reset_connection(|| client.socket.reset());
            must_abort = !pops.is_closed();
        }
        for (number, sent_at) in pops.settle(|| client.socket.reset(), silent_since) {
            let reset =
                Reset { number, sent_at, client: client.address, connected_at: client.opened };
            node.redelivery.resets.lock().push(reset);
        }
        client.socket.awaits_receipt.store(pops.has_reply_in_transit(), Relaxed);
        pops.is_closed() && pops.in_transit.is_empty()
    };
    let is_finished = client.with_connection_and_writer(|connection, is_writing| {
        connection.with_pops(|pops, _| settle(pops, is_writing))
    });
    if must_abort {
        log::warn!("client {} has not received its pop: resetting its connection", client.address);
        client.abort();
    }
    if is_finished {
        node.clients.remove(client.id);
    }
}

/// The driver is about to parse. Its input may show that a reply has arrived, and a write in that
/// input must then carry the confirmation.
pub fn before_parsing(node: &Node, client: &Client, has_input: bool, now: Instant) {
    let mut is_reading = false;
    let must_check = client.with_connection(|connection| {
        is_reading = !connection.is_client_behind();
        // What is read from a closed socket does not show that a reply has arrived.
        let has_input = has_input && !connection.disconnect.is_client_gone;
        connection.with_pops(|pops, view| {
            if has_input {
                pops.observe_input(view.session);
            }
            pops.has_input_to_check()
        })
    });
    if must_check {
        // A client can answer before the writer has noted that the reply was sent. A write to a
        // client that does not read may block, so that is not waited for.
        if is_reading {
            client.wait_for_write();
        }
        check(node, client, SilentSince::default(), now);
    }
}

/// Output is about to be written to a client that has pops in transit.
pub fn before_write(client: &Client, pops: &mut Pops, view: View) {
    let now = clock::now();
    if pops.has_new_input {
        inspect(client, pops, false, now);
    }
    if pops.begin_replies(now, view.replies) {
        pops.has_earlier_input = client.socket.has_input();
        pops.has_left_early = pops.has_earlier_input && client.socket.is_read_closed();
        client.socket.awaits_receipt.store(true, Relaxed);
    }
    // After a pause of the process, this write can come before the settler's next check.
    if pops.has_expired(now) {
        inspect(client, pops, false, now);
        if pops.has_expired(now) {
            pops.reset_connection(|| client.socket.reset()); // the write then fails
        }
    }
}

/// While another thread `is_writing`, neither its bytes nor its error have been noted yet.
fn inspect(client: &Client, pops: &mut Pops, is_writing: bool, now: Instant) {
    pops.has_earlier_input = pops.has_earlier_input && client.socket.has_input();
    let follows_request = !is_writing && pops.take_new_input();
    if !pops.is_tcp_check_due() {
        return;
    }
    let queue = match client.socket.as_simulated() {
        Some(socket) => socket.unacknowledged_bytes().map(|unacknowledged_bytes| SendQueue {
            unacknowledged_bytes,
            host: if unacknowledged_bytes > 0 { HostState::Silent } else { HostState::Answering },
        }),
        None if client.socket.is_relayed() => (!pops.is_closed()).then(SendQueue::default),
        None => pops.ledger.send_queues.get(client.socket.tcp()),
    };
    match queue {
        Some(queue) => pops.observe_acknowledgements(queue, follows_request, now),
        // Until it closes the connection, the driver may have an error that it has yet to report.
        None if !pops.is_closed() || is_writing => {}
        None => pops.observe_end(client.socket.take_error().map(|it| it.kind())),
    }
}

/// An error was taken from the socket outside a write. Call it before the connection is closed.
pub fn socket_failed(client: &Client, kind: ErrorKind) {
    let has_pops = client.with_connection(|connection| {
        connection.on_socket_error(kind);
        connection.awaits_receipt()
    });
    // A client can read a reply and reset the connection before the writer has noted that the
    // reply was sent. No write blocks after a reset.
    if has_pops && kind == ErrorKind::ConnectionReset {
        client.wait_for_write();
    }
}

/// Returns whether the client has pops in transit. It then keeps its place and its socket, until
/// each has a verdict.
pub fn connection_closed(node: &Node, client: &Client) -> bool {
    if !client.with_connection(|connection| connection.awaits_receipt()) {
        return false;
    }
    let (lacks_leader, health) = node.server.read(|it| (it.lacks_leader_for_long(), it.health()));
    let is_stopping = health == Err(Unhealthy::Stopping);
    let is_outage = lacks_leader || health.is_err() && !is_stopping;
    client.socket.shut_down_stream(Shutdown::Both);
    client.with_connection(|connection| {
        connection
            .with_pops(|pops, _| pops.close(|| client.socket.reset(), is_outage, is_stopping));
    });
    check(node, client, SilentSince::default(), clock::now());
    true
}
