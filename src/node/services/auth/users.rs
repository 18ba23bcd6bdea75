//! Puts the replicated users in force on a running server, and changes them.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use crate::kv::StateMachine;
use crate::kv::users::{UserChange, UsersError};
use crate::node::client::wake_all;
use crate::node::clock;
use crate::node::context::Node;
use crate::raft::types::Index;
use crate::server::Server;
use crate::server::gateway::answer::Answer;
use crate::server::gateway::request::{Request, RequestKind};

/// How long the reply to a change of the users waits for the other servers to apply it.
const USER_CHANGE_SPREAD_MS_MAX: u64 = 1000;

/// Puts the state machine's users in force on every connection. The applier calls this before it
/// passes on the answers and changes that it has produced with them.
pub fn publish(node: &Node, machine: &StateMachine) {
    let applied_index = Index(machine.applied_index());
    let published = node.auth.directory.publish(machine.users().clone(), |recovered| {
        let is_superseded = node.server.read(|it| recovered.is_superseded(it, applied_index));
        node.auth.has_recovered_users.store(!is_superseded, Relaxed);
        is_superseded
    });
    let Some(accounts) = published else { return };
    if let Some(peers) = &node.peers.0 {
        peers.security().keys.set(super::peer_secret::cluster_keys(&accounts));
    }
    node.auth.prepare_for_logins();
    node.settings.advance_generation();
    node.auth.cache.retain(&accounts.users);
    let clients = node.clients.all();
    let now = clock::now();
    for client in &clients {
        client.with_connection(|connection| connection.follow_users(now));
        if client.with_connection(|connection| connection.is_closed()) {
            client.abort();
            // Not left to the driver: this batch's answers could start the connection's next write.
            node.server.update(|server| node.pollers.hang_up(server, client.id));
        }
    }
    wake_all(clients.iter().map(Arc::as_ref));
}

/// Far more than a user's rules may take.
const CHANGE_BYTES_MAX: usize = 15 * 1024 * 1024;

/// Submits a change that was authorized under `revision`.
pub fn submit(node: &Node, change: &UserChange, revision: u64) -> Answer {
    let request = Request::user_change(change, revision);
    if matches!(&request.kind, RequestKind::Write(it) if it.len() > CHANGE_BYTES_MAX) {
        return Answer::Done(UsersError::UserTooBig.into());
    }
    node.execute(request, node.gateway_timeout())
}

/// Gives the reachable servers time to apply the changes that this one has applied.
pub fn wait_for_peers(node: &Node) {
    let index = node.server.read(Server::last_hashed_index);
    let timeout = Duration::from_millis(USER_CHANGE_SPREAD_MS_MAX);
    node.wait_until(timeout, |server| server.reachable_peers_have_applied(index));
}
