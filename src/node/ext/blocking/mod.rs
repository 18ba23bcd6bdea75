//! BLPOP and the other commands that wait for a key. A blocked client needs no thread.
//!
//! This file drives the [`Waiters`]: passes them their answers, and does what they request.
//!
//! A waiter's requests have its client's id and the slot of its command. The connection has nothing
//! else at the gateway meanwhile, so every answer for that client belongs to the wait.

pub(crate) mod connection;
pub mod disconnects;
pub mod pipelines;
pub mod waiters;

use std::sync::Arc;

use self::connection::WaitRequest;
pub use self::waiters::SharedWaiters;
use crate::kv::request::Annotations;
use crate::locks::Mutex;
use crate::node::client::{Client, Connection, Submission, wake_all};
use crate::node::clock;
use crate::node::context::Node;
use crate::node::probe::Observation;
use crate::server::Unhealthy;
use crate::server::gateway::ClientId;
use crate::server::gateway::answer::Answered;
use crate::server::waiters::{Order, WaiterRequest, Waiters};

pub fn start() -> SharedWaiters {
    SharedWaiters {
        waiters: Mutex::default(),
        is_empty: true.into(),
        are_plain_pops_paused: false.into(),
        are_pipelined_pops_paused: false.into(),
        started: clock::now(),
        keys: Arc::default(),
    }
}

/// Begins a client's wait. Returns its first request, which is a read.
pub fn join(node: &Node, client: ClientId, request: WaitRequest) -> Submission {
    let WaitRequest { slot, database, call, revision, is_tracked, follows_write } = request;
    node.server.probe.note(|| Observation::WaitBegun(client, slot));
    let first = node.blocking.update(|waiters| {
        let first = waiters.join(client, database, call, node.blocking.now_ms());
        if is_tracked {
            waiters.end_with_attempt(client);
        }
        if follows_write {
            waiters.mark_as_pipelined(client);
        }
        first
    });
    (client, slot, first.encode(revision, Annotations::default()))
}

/// Gives each answer to its waiter or its connection, and lets the waiters take their next steps.
/// Returns the clients whose drivers must be woken.
///
/// The attempts that a push has caused are submitted before that push is answered. They therefore
/// precede the next write of the client that has pushed, as in Redis.
pub fn intercept_answers(node: &Node, mut answers: Vec<Answered>) -> Vec<Arc<Client>> {
    let ended = node.blocking.update_if_any(|waiters| {
        let own: Vec<Answered> = answers.extract_if(.., |it| waiters.contains(it.client)).collect();
        let answered: Vec<ClientId> = own.iter().map(|it| it.client).collect();
        own.into_iter().for_each(|it| waiters.answered(it.client, it.answer));
        for client in answered.iter().filter_map(|id| node.clients.get(*id)) {
            client.with_connection(|it| it.with_wait(|wait, _| wait.has_request = false));
        }
        carry_out(node, waiters, &answered, &mut answers)
    });
    let mut clients = node.clients.route_answers(answers);
    clients.extend(ended.unwrap_or_default());
    clients
}

/// CLIENT UNBLOCK. Returns whether the client was waiting.
pub fn unblock(node: &Node, client: ClientId, with_error: bool) -> bool {
    let was_waiting = node.blocking.update(|waiters| waiters.unblock(client, with_error));
    proceed(node);
    was_waiting
}

/// Forgets a closed connection. Call it before the gateway does.
pub fn leave(node: &Node, client: ClientId) {
    let leave = |waiters: &mut Waiters| waiters.contains(client).then(|| waiters.leave(client));
    if node.blocking.update_if_any(leave).flatten().is_some() {
        node.server.probe.note(|| Observation::WaitLeft(client));
        proceed(node);
    }
}

/// The server is stopping, and accepts no more connections. See [`Waiters::dismiss_paused`].
pub fn dismiss_paused(node: &Node) {
    node.blocking.update_if_any(|waiters| waiters.dismiss_paused(Unhealthy::Stopping));
    proceed(node);
}

fn proceed(node: &Node) {
    wake_all(intercept_answers(node, Vec::new()).iter().map(Arc::as_ref));
}

/// Appends the answers of the finished waits to `answers`, and returns the other clients that must
/// be woken. Submits under the lock, so that attempts enter the log in their order.
fn carry_out(
    node: &Node,
    waiters: &mut Waiters,
    answered: &[ClientId],
    answers: &mut Vec<Answered>,
) -> Vec<Arc<Client>> {
    let mut requests = Vec::new();
    let mut ended = Vec::new();
    waiters.pause_pops(node.blocking.pause());
    // A waiter that leaves passes its turn on, which creates more orders.
    while let orders = waiters.take_orders()
        && !orders.is_empty()
    {
        node.server.probe.note(|| Observation::Orders(orders.clone()));
        for (id, order) in orders {
            let Some(client) = node.clients.get(id) else { continue };
            match order {
                Order::Submit(request) => match admit(&client, request) {
                    Some(request) => requests.push(request),
                    None => {
                        waiters.leave(id);
                        node.server.probe.note(|| Observation::WaitLeft(id));
                        ended.push(client);
                    }
                },
                Order::Block => {
                    client.with_connection(|connection| {
                        connection.with_wait(|wait, _| wait.block(&node.blocking.keys))
                    });
                    disconnects::abort_if_waiter_is_gone(&client);
                    if client.with_connection(|connection| connection.is_waiting()) {
                        client.wake(); // it must read ahead from now on
                    }
                }
                Order::Finish(answer) => {
                    let slot = client.with_connection(|connection| connection.waiting_slot());
                    answers.extend(slot.map(|slot| Answered { client: id, slot, answer }));
                }
                Order::Dismiss(unhealthy) => {
                    dismiss(node, &client, unhealthy);
                    ended.push(client);
                }
            }
        }
    }
    // Before the next attempts, which hold invalidations back again.
    if !node.tracking.is_idle() {
        let waiting = answered.iter().filter(|id| waiters.contains(**id));
        let clients = waiting.filter_map(|id| node.clients.get(*id));
        ended.extend(clients.filter(|it| it.with_connection(resume_invalidations)));
    }
    if !requests.is_empty() {
        // Not the fast path, which could execute a batch and so come back here.
        node.server.update(|server| server.submit_requests(requests));
    }
    ended
}

/// Returns whether the connection still waits, and has output to send.
fn resume_invalidations(connection: &mut Connection) -> bool {
    let Some(slot) = connection.waiting_slot() else { return false };
    connection.with_tracker(|tracker, view| tracker.resume(slot, view));
    connection.has_output()
}

/// `None` if the client has disconnected or has lost its right. Its wait is then over.
fn admit(client: &Client, request: WaiterRequest) -> Option<Submission> {
    let now = clock::now();
    let is_irrevocable = request.writes() && !request.statement.pops(); // like BLMOVE
    client.with_connection(|connection| {
        let received_at = connection.last_input().filter(|_| is_irrevocable);
        if !connection.disconnect.is_client_gone {
            connection.with_wait(|wait, _| wait.block_if_delayed(received_at, now));
        }
    });
    disconnects::abort_if_waiter_is_gone(client);
    let may_be_gone = request.statement.pops() && disconnects::may_be_gone(client);
    let admit = |it: &mut Connection| it.admit_for_wait(&request.statement, may_be_gone, now);
    let (slot, revision, annotations) = client.with_connection(admit)?;
    Some((client.id, slot, request.encode(revision, annotations)))
}

fn dismiss(node: &Node, client: &Client, unhealthy: Unhealthy) {
    if let Some(times) = node.client_warnings.count("a blocked client is dismissed", clock::now()) {
        let address = client.address;
        log::info!("closing the connection of blocked client {address} times={times}: {unhealthy}");
    }
    client.with_connection(|connection| {
        let decision =
            connection.with_wait(|it, replies| it.dismiss(unhealthy, replies, clock::now()));
        connection.close_if(decision);
    });
    if client.with_connection(|connection| connection.is_idle()) {
        client.socket.end_tls(); // no reply is lost, so this is an orderly end
        client.abort();
    }
}
