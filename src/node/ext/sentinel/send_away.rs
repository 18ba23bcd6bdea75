//! Closes the connections of Redis clients that should look for the master again.
//! `connection.rs` says which ones, and why.

use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use super::connection::{must_continue, send_away, send_away_between_requests};
use super::role;
use crate::node::client::{Client, Connection};
use crate::node::context::Node;
use crate::node::ext::tracking;
use crate::server::Server;

/// A younger connection may be a tool's that has only logged in so far. If it is an application's,
/// it is closed after its first refusal.
const AGE_MIN: Duration = Duration::from_secs(1);

pub fn tick(node: &Node) {
    let reason = node.server.read(Server::reason_to_send_clients_away);
    let was_sending_away = node.sentinel.sends_clients_away.swap(reason.is_some(), Relaxed);
    role::publish(node); // first, because a client that is sent away reconnects and asks for it
    if let Some(reason) = reason.filter(|_| !was_sending_away) {
        // A library may go on using its cache until it has reconnected.
        tracking::empty_caches(node).iter().for_each(|client| client.wake());
        let count = close(node, |client, _| client.opened.elapsed() >= AGE_MIN);
        if count > 0 {
            log::warn!("closing the connections of Redis clients count={count}: {reason}");
        }
    }
}

/// This server has become the master.
pub(super) fn close_standby_connections(node: &Node) {
    close(node, |_, connection| connection.with_sentinel(|it, view| it.is_standby(view)));
}

/// Call it repeatedly before the server refuses requests because it stops. Returns whether a client
/// is left that will soon have its last reply.
pub fn before_stop(node: &Node) -> bool {
    let mut is_any_left = false;
    close(node, |_, connection| {
        connection.with_sentinel(|it, _| it.is_leaving = true);
        let is_idle = connection.replies().is_answered();
        is_any_left |= !is_idle || must_continue(connection);
        is_idle && send_away_between_requests(connection).is_some()
    });
    is_any_left
}

/// Sends the selected clients away, unless they are spared. Returns how many must leave.
fn close(node: &Node, mut is_selected: impl FnMut(&Client, &mut Connection) -> bool) -> usize {
    let mut clients = node.clients.all();
    clients.retain(|client| {
        client.with_connection(|connection| {
            let decision = send_away(connection).filter(|_| is_selected(client, connection));
            let must_leave = decision.is_some();
            connection.close_if(decision);
            must_leave
        })
    });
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
