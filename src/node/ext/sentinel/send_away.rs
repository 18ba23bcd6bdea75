//! Closes the connections of Redis clients that should look for the master again.
//! `connection.rs` says which ones, and why.

use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use super::role;
use crate::node::client::{Client, Connection};
use crate::node::context::Node;
use crate::node::ext::tracking;
use crate::server::{Server, Unhealthy};

/// A younger connection may be a tool's that has only logged in so far. If it is an application's,
/// it is closed after its first refusal.
const AGE_MIN: Duration = Duration::from_secs(1);

pub fn tick(node: &Node) {
    let reason = node.server.read(Server::reason_to_send_clients_away);
    let was_sending_away = node.sentinel.sends_clients_away.swap(reason.is_some(), Relaxed);
    role::publish(node); // first, because a client that is sent away reconnects and asks for it
    if let Some(reason) = reason.filter(|_| !was_sending_away) {
        close_connections(node, reason);
    }
}

/// This server has become the master.
pub(super) fn close_standby_connections(node: &Node) {
    let is_standby = |it: &mut Connection| it.with_sentinel(|client, view| client.is_standby(view));
    close(node, |client| client.with_connection(|it| is_standby(it) && begin_closing(it)));
}

fn close_connections(node: &Node, reason: Unhealthy) {
    // A library may go on using its cache until it has reconnected.
    tracking::empty_caches(node).iter().for_each(|client| client.wake());

    let count = close(node, |client| {
        client.opened.elapsed() >= AGE_MIN && client.with_connection(begin_closing)
    });
    if count > 0 {
        log::warn!("closing the connections of Redis clients count={count}: {reason}");
    }
}

/// Returns `false` if the connection is spared.
fn begin_closing(connection: &mut Connection) -> bool {
    let Some(reason) = super::connection::send_away(connection) else { return false };
    connection.close(reason);
    true
}

/// Returns for how many clients `send_away` has begun to close the connection.
fn close(node: &Node, send_away: impl Fn(&Client) -> bool) -> usize {
    let mut clients = node.clients.all();
    clients.retain(|client| send_away(client));
    for client in &clients {
        // A driver that is blocked in a read would not notice.
        if client.with_connection(|connection| connection.is_drained()) {
            client.socket.end_tls();
            client.abort();
        } else {
            client.wake();
        }
    }
    clients.len()
}
