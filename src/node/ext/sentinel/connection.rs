//! How a server that cannot serve sends Redis clients away: it is cut off from the majority, has
//! been removed, or is far behind, as with a hung disk.
//!
//! Many libraries pass an error to the application and keep their connection. They look for the
//! master again only when it ends. So the server closes the connections that it has when it finds
//! that out, and from then on each one whose request fails. It first answers what it has
//! accepted, so the client knows what was executed.
//!
//! A server that is about to stop could still serve, so it causes no error. It ends each connection
//! at a moment when that has no request in progress.
//!
//! A new connection that needs no leader stays open, for metrics or stale reads. So does a line
//! client, and an operator who is examining or repairing the server.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use super::Sentinel;
use crate::kv::commands::{Flag, Keys};
use crate::kv::reply::Reply;
use crate::node::client::connection::{Close, Connection, View};
use crate::node::client::reply_queue::{BacklogLimit, PendingReply, Response};
use crate::protocol::Session;
use crate::protocol::commands::CommandId;
use crate::protocol::topology::Event;

/// A connection's state as the client of a master.
#[derive(Default)]
pub struct SentinelClient {
    pub server: Arc<Sentinel>,
    /// The client has used this server as its master.
    pub has_written: bool,
    /// The server is about to stop, and ends the connection with its last pending reply.
    pub is_leaving: bool,
}

impl SentinelClient {
    pub fn new(server: &Arc<Sentinel>) -> SentinelClient {
        SentinelClient { server: Arc::clone(server), has_written: false, is_leaving: false }
    }

    /// A write has timed out. Its connection may have been spared, as too new or in a blocking
    /// command, when the server began to send clients away.
    pub fn after_timeout(&self, connection: &Connection) -> Option<Close> {
        self.server.sends_clients_away.load(Relaxed).then(|| send_away(connection))?
    }

    /// A refused pipeline has ended. A removed server refuses even PING, with which tools begin.
    pub fn after_refusal(&self, connection: &Connection, is_excluded: bool) -> Option<Close> {
        let is_probe = is_excluded && last_command_has(connection, Flag::IsProbe);
        let must_leave = self.server.sends_clients_away.load(Relaxed) && is_application(connection);
        (must_leave && !is_probe).then_some(Close::AfterReply)
    }

    /// Whether this is the unused connection that StackExchange.Redis keeps to each replica. If its
    /// sentinel has vanished with the master, only the end of that connection makes it ask again.
    /// Redis closes all clients of a promoted replica, but here the others are being served.
    pub(super) fn is_standby(&self, view: View) -> bool {
        let is_idle = match view.replies.meter.last() {
            Some((Some(command), ..)) => matches!(command.keys(), Keys::Keyless),
            _ => true,
        };
        is_idle && !self.has_written && view.session.uses_library(b"SE.Redis")
    }
}

/// Queues the events of Sentinel that the client has subscribed to, behind the pending replies.
/// Returns whether there were any, in which case the caller must wake the driver.
pub fn push_events(connection: &mut Connection, events: &[Event]) -> bool {
    let mut is_subscribed = false;
    for Event { channel, message } in events {
        let decision = connection.with_sentinel(|_, view| {
            let pushes = view.session.sentinel_pushes(channel.as_bytes(), message.as_bytes());
            let (pushes, protocol) = pushes.filter(|_| view.is_open)?;
            is_subscribed = true;
            if view.replies.is_too_slow(BacklogLimit::Share(usize::MAX)) {
                return Some(Close::TooSlow("the messages of its channels"));
            }
            let bytes = pushes.iter().map(Reply::heap_bytes).sum();
            view.replies.push(PendingReply::new(protocol, bytes, Some(Response::Pushes(pushes))));
            None
        });
        connection.close_if(decision);
    }
    is_subscribed
}

/// `None` if the connection is spared.
pub(super) fn send_away(connection: &Connection) -> Option<Close> {
    // These end by their own rules, which tell the client where to resume.
    let listens =
        connection.has_feed() || connection.is_subscribed() || connection.waiting_slot().is_some();
    // After a login, the next command will show whether this is an operator.
    let is_spared = listens || connection.is_logging_in() || !is_application(connection);
    (!is_spared).then_some(Close::SentAway)
}

/// `None` if the connection is spared, or in the middle of something. Pops in transit are settled
/// by the rules for a stopping server.
pub fn send_away_between_requests(connection: &Connection) -> Option<Close> {
    send_away(connection).filter(|_| !must_continue(connection) && !connection.awaits_receipt())
}

/// Whether the client's next request depends on this connection. After a WATCH, a library would
/// send the transaction on a new connection, where nothing guards it.
pub(super) fn must_continue(connection: &Connection) -> bool {
    let session = connection.session();
    session.has_partial_request() || session.is_in_transaction() || session.is_watching()
}

/// Whether a server that knows no master closes the connection instead of answering this command.
/// Lettuce asks only the first sentinel that completes a handshake, so such a server must not.
pub fn is_sentinel_handshake(session: &Session, command: Option<CommandId>) -> bool {
    session.is_sentinel() && session.is_redis_client() && command == CommandId::find(b"HELLO")
}

/// Before its first request, it is not known whether a connection is an application's.
fn is_application(connection: &Connection) -> bool {
    connection.is_open()
        && connection.replies().meter.last().is_some()
        && connection.session().is_redis_client()
        && !last_command_has(connection, Flag::ForOperators)
}

fn last_command_has(connection: &Connection, flag: Flag) -> bool {
    matches!(connection.replies().meter.last(), Some((Some(command), ..)) if command.has(flag))
}
