//! A running server and the replicated users: publishing them, catching up, and changing them.

use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use super::client::{Connection, wake_all};
use super::context::Node;
use crate::config::limits::V1_ENTRY_BYTES_MAX;
use crate::kv::StateMachine;
use crate::kv::request::{Action, Proposal, Query, Statement};
use crate::kv::users::{UserChange, UsersError};
use crate::raft::types::Index;
use crate::server::Server;
use crate::server::gateway::answer::Answer;
use crate::server::gateway::request::{Request, RequestKind};

/// How long the reply to a change of the users waits for the other servers to apply it.
const USER_CHANGE_SPREAD_MS_MAX: u64 = 1000;

/// The gateway answers by its deadline, but counts it in ticks, which a busy host delays.
const DEADLINE_FACTOR: u32 = 2;

/// Puts the state machine's users in force on every connection. The applier calls this before it
/// passes on the answers and changes that it has produced with them.
///
/// Returns `false` if the users of the recovered log are newer, and stay in force.
pub fn publish(node: &Node, machine: &StateMachine) -> bool {
    let (applied_index, mut is_current) = (Index(machine.applied_index()), true);
    let published = node.auth.directory.publish(machine.users().clone(), |recovered| {
        is_current = node.server.read(|server| recovered.is_superseded(server, applied_index));
        is_current
    });
    let Some(accounts) = published else { return is_current };
    node.clients.settings.generation.advance();
    node.auth.cache.retain(&accounts.users);
    let clients = node.clients.all();
    for client in &clients {
        client.with_connection(Connection::follow_users);
        if client.with_connection(|connection| connection.is_closed()) {
            client.abort();
            // Not left to the driver: this batch's answers could start the connection's next write.
            node.server.update(|server| server.hang_up(client.id));
        }
    }
    wake_all(clients.iter().map(Arc::as_ref));
    true
}

/// Makes a linearizable read. If it is done, the users in force include every earlier change.
pub fn catch_up(node: &Node, timeout: Duration) -> Answer {
    let read = Request::read(Statement::in_first(Action::Query(Query::AppliedIndex)));
    node.clients.own_requests().execute(&node.server, read, timeout)
}

/// Whether a request could succeed now. One that waits for a leader would delay a shutdown.
pub fn has_leader(node: &Node) -> bool {
    node.server.read(|server| server.raft().leader().is_some())
}

/// Executes a write with which the server cleans up after its clients.
pub fn write_as_server(node: &Node, proposal: &Proposal) -> Answer {
    // The revision of any user is valid, and `default` always exists.
    let revision = node.auth.directory.current().users.default_user().revision();
    let request = Request::write(proposal, revision);
    node.clients.own_requests().clean_up(&node.server, request, gateway_timeout(node))
}

/// A timeout that leaves the decision to the gateway.
pub fn gateway_timeout(node: &Node) -> Duration {
    Duration::from_millis(node.config.limits.request_deadline_ms)
        * DEADLINE_FACTOR
        * node.faults.slow_factor()
}

/// Submits a change that was authorized under `revision`. The cluster version must allow it.
pub fn submit(node: &Node, change: &UserChange, revision: u64) -> Answer {
    let request = Request::user_change(change, revision);
    // Far more than a user's rules may take, and more than an old member can be sent.
    if matches!(&request.kind, RequestKind::Write(it) if it.len() > V1_ENTRY_BYTES_MAX) {
        return Answer::Done(UsersError::UserTooBig.into());
    }
    node.clients.own_requests().execute(&node.server, request, gateway_timeout(node))
}

/// Gives the reachable servers time to apply the changes that this one has applied.
pub fn wait_for_peers(node: &Node) {
    let index = node.server.read(Server::last_hashed_index);
    let timeout = Duration::from_millis(USER_CHANGE_SPREAD_MS_MAX);
    wait_until(node, timeout, |server| server.reachable_peers_have_applied(index));
}

/// Blocks until `condition` holds or the timeout has passed.
pub fn wait_until(node: &Node, timeout: Duration, condition: impl Fn(&Server) -> bool) {
    let start = Instant::now();
    while !node.server.read(&condition) && start.elapsed() < timeout {
        thread::sleep(Duration::from_millis(1));
    }
}
