//! What the blocking driver (`client_reader`, `client_writer`) and the polling driver
//! (`client_poller`) have in common.

use std::io::{self, ErrorKind};
use std::net::Shutdown;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Instant;

use crate::kv::reply::Reply;
use crate::node::client::read_ahead::ReadAheadStatus;
use crate::node::client::{Client, ClientSocket, DriverAction, PollQueue, Submission, TurnReport};
use crate::node::context::Node;
use crate::node::ext::blocking;
use crate::node::ext::sentinel::topology;
use crate::node::probe::{Observation, Submitted};
use crate::node::services::auth;
use crate::node::services::memory::socket_buffers;
use crate::node::{clock, commands, events, fast_path};
use crate::protocol::types::request::ServerCommand;
use crate::server::Server;

/// With more open connections than this, the polling threads serve them. They submit the requests
/// of many clients together, which threads of their own cannot.
const BLOCKING_CONNECTIONS_MAX: usize = 8;

/// What a driver does next. The connection's other actions are handled by [`advance`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Next {
    Read {
        deadline: Option<Instant>,
    },
    Continue,
    Wait,
    /// Call [`close`].
    Close,
}

/// The polling thread that should take over a connection now. A pause blocks that thread, so a
/// connection that may bring FAULT RESUME keeps its own.
pub fn poller_if_busy(node: &Node) -> Option<&Arc<PollQueue>> {
    let is_busy = node.config.tuning.fast_paths && node.clients.count() > BLOCKING_CONNECTIONS_MAX;
    (is_busy && !node.faults.is_paused()).then(|| node.pollers.least_loaded())?
}

/// A limit on the size of the next read from this client, while memory is scarce or the client
/// has not authenticated.
pub fn read_bytes_max(node: &Node, client: &Client, is_unauthenticated: bool) -> Option<usize> {
    // Saves locking the connection.
    let may_be_limited = is_unauthenticated || node.memory.budget.is_scarce();
    may_be_limited.then(|| client.with_connection(|connection| connection.read_bytes_max()))?
}

/// Advances the connection with the `received` bytes, and collects its requests for [`submit`].
pub fn advance(
    node: &Arc<Node>,
    client: &Arc<Client>,
    received: &mut Vec<u8>,
    now: Instant,
    requests: &mut Vec<Submission>,
) -> (Next, TurnReport) {
    if !received.is_empty() {
        node.stats.input_bytes.fetch_add(received.len() as u64, Relaxed);
    }
    if received.len() >= socket_buffers::LONG_INPUT_BYTES {
        socket_buffers::limit_input(node, client);
    }
    events::turn_begins(node, client, !received.is_empty(), now);
    let exclusion = node.server.exclusion();
    let earlier_requests = requests.len();
    let (action, mut report) = client.with_connection(|connection| {
        connection.set_exclusion(exclusion);
        connection.set_tls_buffer_bytes(client.socket.buffered_bytes());
        let action = connection.advance(received, now, requests);
        (action, connection.take_turn_report())
    });
    let probe = &node.server.probe;
    probe.note(|| describe_turn(client, &report, &requests[earlier_requests..]));
    events::turn_ended(node, &report);
    if let Some(error) = &report.protocol_error
        && let Some(times) = node.client_warnings.count(error, now)
    {
        log::info!("closing the connection of client {} times={times}: {error}", client.address);
    }
    match action {
        DriverAction::Read { deadline } => return (Next::Read { deadline }, report),
        DriverAction::Wait => return (Next::Wait, report),
        DriverAction::Close => return (Next::Close, report),
        DriverAction::Continue => {}
        DriverAction::Execute(command) if probe.is_on() && command.may_block() => {
            probe.note(|| Observation::Command(client.id));
        }
        DriverAction::Authenticate(login) if probe.is_on() => probe.note(|| {
            let password = login.password.as_bytes().into();
            Observation::Login { client: client.id, user: login.user, password }
        }),
        DriverAction::Execute(command) => execute(node, client, *command),
        DriverAction::Authenticate(credentials) => {
            auth::authenticate(node, client, *credentials, now)
        }
        DriverAction::Join(request) => requests.push(blocking::join(node, client.id, *request)),
        DriverAction::EndPipeline => node.server.update(|server| {
            node.pollers.submit_batch(server);
            server.end_pipeline(client.id);
        }),
        DriverAction::ShutDownOutput => client.socket.shut_down(Shutdown::Write),
    }
    report.has_output = true; // a command may have been answered since
    (Next::Continue, report)
}

#[cold]
fn describe_turn(client: &Client, report: &TurnReport, requests: &[Submission]) -> Observation {
    let describe = |(_, slot, request): &Submission| {
        client.with_connection(|connection| Submitted {
            slot: *slot,
            request: request.unshared(),
            later: connection.replies().requests_after(*slot),
            merged: (connection.replies().last_merged_into(*slot).0 - slot.0) as usize,
        })
    };
    let submitted = requests.iter().map(describe).collect();
    Observation::Parsed { client: client.id, count: report.requests_parsed, submitted }
}

/// Call it after [`Next::Wait`]. See [`Client::read_ahead`].
pub fn read_ahead(node: &Node, client: &Client, scratch: &mut [u8]) -> ReadAheadStatus {
    let status = client.read_ahead(scratch, clock::now()).unwrap_or_else(|error| {
        read_failed(node, client, &error);
        ReadAheadStatus::Idle
    });
    if status == ReadAheadStatus::More {
        socket_buffers::limit_input(node, client);
    }
    status
}

fn execute(node: &Arc<Node>, client: &Arc<Client>, command: ServerCommand) {
    // ext::sentinel
    if topology::take_query(node, client, &command) {
        return;
    }
    let may_block = command.may_block();
    let node = Arc::clone(node);
    let run = move |client: &Arc<Client>| {
        let reply = commands::execute(&node, client, &command);
        client.with_connection(|connection| {
            connection.meter().set_time(clock::now());
            connection.complete_command(reply);
        });
        if node.faults.is_paused() {
            // The polling thread would send the reply to FAULT only after the pause.
            client.flush(&mut Vec::new(), ClientSocket::send_nonblocking);
        }
    };
    if !may_block {
        return run(client);
    }
    let is_started = client.spawn("command", move |client| {
        run(client);
        client.wake();
    });
    if !is_started {
        let reply = Reply::busy("the system allows no more threads");
        client.with_connection(|connection| connection.complete_command(reply));
    }
}

/// Submits requests to the server, with one lock for all of them.
pub fn submit(node: &Node, requests: &mut Vec<Submission>) {
    if requests.is_empty() {
        return;
    }
    let submit = |server: &mut Server| server.submit_requests(requests.drain(..));
    match node.config.tuning.fast_paths {
        true => fast_path::submit(node, submit),
        false => node.server.update(submit),
    }
}

/// Disconnects a client whose socket has accepted nothing for `limits.request_arrival_ms`, unless
/// it is still sending. A subscriber is limited by the size of its backlog instead. A short output
/// stays until its memory is needed, and one with popped elements waits for its reader.
pub fn abort_stalled(client: &Client) {
    if client
        .with_connection(|it| it.is_subscribed() || it.fits_usual_socket() || it.waits_for_reader())
    {
        return client.wake();
    }
    log::warn!("client {} does not read its replies: closing its connection", client.address);
    client.abort();
}

/// A read has failed. That is ordinary, unless TLS reports it.
pub fn read_failed(node: &Node, client: &Client, error: &io::Error) {
    if error.kind() == ErrorKind::InvalidData
        && let Some(times) = node.client_warnings.count("TLS has failed", clock::now())
    {
        let address = client.address;
        log::warn!("closing the connection of client {address} times={times}: TLS failed: {error}");
    }
    client.socket_failed(error.kind());
    // Usually the next read finds the end of the input. A socket that fails again has no more.
    if client.with_connection(|it| std::mem::replace(&mut it.disconnect.has_read_failed, true)) {
        client.abort();
    }
}

/// Releases everything that the server holds for a client.
pub fn close(node: &Arc<Node>, client: &Arc<Client>) {
    client.remove_driver();
    if let count @ 1.. = client.with_connection(|it| it.disconnect.dropped_writes)
        && let Some(times) = node.client_warnings.count("writes are dropped", clock::now())
    {
        log::info!(
            "the connection of client {} has ended times={times}: at least {count} writes that it \
             had sent were not executed",
            client.address
        );
    }
    socket_buffers::release(node, client);
    blocking::leave(node, client.id);
    node.server.update(|server| node.pollers.hang_up(server, client.id));
    if !events::connection_closed(node, client) {
        node.clients.remove(client.id);
    }
}
