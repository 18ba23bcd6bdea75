//! How a server that cannot serve sends Redis clients away: it is cut off from the majority, has
//! been removed, or is far behind, as with a hung disk.
//!
//! Many libraries pass an error to the application and keep their connection. They look for the
//! master again only when it ends. So the server closes the connections that it has when it finds
//! that out, and from then on each one whose request fails. It first answers what it has
//! accepted, so the client knows what was executed.
//!
//! A new connection that needs no leader stays open, for metrics or stale reads. So does a line
//! client, and an operator who is examining or repairing the server.

use std::sync::atomic::Ordering::Relaxed;

use crate::kv::commands::{Flag, Keys};
use crate::kv::reply::Reply;
use crate::node::client::connection::blocked::Blocked;
use crate::node::client::connection::{Close, Connection, Phase};
use crate::node::client::reply_queue::{BacklogLimit, PendingReply, Response};
use crate::protocol::Protocol;
use crate::protocol::commands::CommandId;
use crate::protocol::topology::Event;

impl Connection {
    /// Queues the events of Sentinel that the client has subscribed to, behind the pending replies.
    /// Returns whether there were any, in which case the caller must wake the driver.
    pub fn push_sentinel_events(&mut self, events: &[Event]) -> bool {
        let mut is_subscribed = false;
        for Event { channel, message } in events {
            let pushes = self.session.sentinel_pushes(channel.as_bytes(), message.as_bytes());
            let Some((pushes, protocol)) = pushes.filter(|_| self.phase == Phase::Open) else {
                continue;
            };
            if self.replies.is_too_slow(BacklogLimit::Share(usize::MAX)) {
                self.protocol_error = Some("it does not read the messages of its channels".into());
                self.abort();
                return true;
            }
            let bytes = pushes.iter().map(Reply::heap_bytes).sum();
            self.replies.push(PendingReply::new(protocol, bytes, Some(Response::Pushes(pushes))));
            is_subscribed = true;
        }
        is_subscribed
    }

    /// Returns whether the connection has begun to close.
    pub fn send_away(&mut self) -> bool {
        // These end by their own rules, which tell the client where to resume.
        let listens =
            self.ext.feed.is_some() || self.is_subscribed() || self.waiting_slot().is_some();
        // The next command will show whether this is an operator.
        let is_logging_in = matches!(self.blocked, Some(Blocked::Authentication(_)));
        if listens || is_logging_in || !self.is_application() {
            return false;
        }
        // Any other driver may be blocked in a read, and could not end the lingering.
        let then_linger = self.is_waiting || self.replies.awaits_answer();
        self.phase = Phase::Draining { then_linger };
        true
    }

    /// A write has timed out. Its connection may have been spared, as too new or in a blocking
    /// command, when the server began to send clients away.
    pub fn send_away_if_unable_to_serve(&mut self) {
        if self.ext.sentinel.sends_clients_away.load(Relaxed) {
            self.send_away();
        }
    }

    /// A refused pipeline has ended. A removed server refuses even PING, with which tools begin.
    pub fn close_if_unable_to_serve(&mut self) {
        let is_probe = self.is_excluded && self.last_command_has(Flag::IsProbe);
        if self.ext.sentinel.sends_clients_away.load(Relaxed) && self.is_application() && !is_probe
        {
            self.close(Close::AfterReply);
        }
    }

    /// Disconnects a Redis client without the reply to the command that is being executed.
    pub fn close_instead_of_reply(&mut self) {
        if let Some(Blocked::Command(slot)) = self.blocked
            && self.session.is_redis_client()
            && !self.is_closed()
        {
            self.replies.set_protocol(slot, Protocol::Silence);
            self.close(Close::AfterReply);
        }
    }

    /// Whether to close the connection instead of answering this command. Lettuce asks only the
    /// first sentinel that completes a handshake, so one that knows no master must not.
    pub fn fails_handshake(&self, command: Option<CommandId>) -> bool {
        self.session.is_sentinel()
            && self.session.is_redis_client()
            && self.ext.pubsub.is_unavailable()
            && command == CommandId::find(b"HELLO")
    }

    /// Whether this is the unused connection that StackExchange.Redis keeps to each replica. If its
    /// sentinel has vanished with the master, only the end of that connection makes it ask again.
    /// Redis closes all clients of a promoted replica, but here the others are being served.
    pub(super) fn is_standby(&self) -> bool {
        let is_idle = match self.replies.meter.last() {
            Some((Some(command), ..)) => matches!(command.keys(), Keys::Keyless),
            _ => true,
        };
        is_idle && !self.ext.has_written && self.session.uses_library(b"SE.Redis")
    }

    /// Before its first request, it is not known whether a connection is an application's.
    fn is_application(&self) -> bool {
        self.phase == Phase::Open
            && self.replies.meter.last().is_some()
            && self.session.is_redis_client()
            && !self.last_command_has(Flag::ForOperators)
    }

    fn last_command_has(&self, flag: Flag) -> bool {
        matches!(self.replies.meter.last(), Some((Some(command), ..)) if command.has(flag))
    }
}
