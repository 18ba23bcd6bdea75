//! A [`Connection`] whose client has closed its socket without waiting for the replies.
//!
//! The writes that have arrived are still executed, in order, as in Redis. Replies are discarded,
//! so reads are left out. But nobody would work on a job that is taken now, or release a lock. Such
//! a request is refused, and with it the rest of the input, as in any refused pipeline.

use std::io::ErrorKind;

use super::{Close, Connection, Phase};
use crate::kv::reply::{Refused, Reply};
use crate::kv::request::{Action, ScriptAction, Statement};
use crate::node::ext::blocking::connection::blocking_call;
use crate::protocol::types::request::ClientRequest;
use crate::server::gateway::Slot;

/// Dropped writes are counted in this many of the chunks that were read ahead. Any thread may do
/// that, under the connection's lock.
const COUNTED_CHUNKS_MAX: usize = 16;

#[derive(Default)]
pub struct Disconnect {
    pub is_client_gone: bool,
    /// A read of the socket has failed. The second failure ends the connection.
    pub has_read_failed: bool,
    /// The last submitted write that takes a job or a lock.
    pub(super) last_taking_slot: Option<Slot>,
    /// The number of writes that were not executed, which the client may never learn.
    pub dropped_writes: usize,
}

impl Connection {
    /// The socket has failed. Unless this closes the connection, its input is still handled.
    pub fn lose_client(&mut self, error: ErrorKind) {
        self.disconnect.is_client_gone = true;
        // After a timeout, the client may have given up and repeated its writes long ago.
        let has_closed = matches!(error, ErrorKind::BrokenPipe | ErrorKind::ConnectionReset);
        // A write that takes a job or a lock is in flight. The gateway drops that write if the
        // connection ends before the write has started.
        let is_taking =
            self.disconnect.last_taking_slot.is_some_and(|it| !self.replies.has_encoded(it));
        let has_ended = matches!(self.phase, Phase::Lingering { .. } | Phase::Closed);
        match self.waiting_slot() {
            _ if !has_closed || is_taking || has_ended || self.is_listener() => self.abort(),
            Some(slot) if self.replies.has_reached(slot) => self.abort(),
            Some(_) => self.close(Close::InputEnded), // the blocking command never begins
            None => {}
        }
    }

    /// What a client that is gone gets in place of the execution of `request`, if anything.
    pub(super) fn reply_without_client(&mut self, request: &ClientRequest) -> Option<Reply> {
        let takes = |statement: &Statement| match &statement.action {
            Action::Script(ScriptAction::Run(call)) => self.ext.scripts.may_take(call),
            _ => statement.takes_job_or_lock(),
        };
        if blocking_call(request).is_some() || request.statements().iter().any(takes) {
            self.pipeline.refusal.get_or_insert(Refused::Busy("the client has disconnected"));
        }
        matches!(request, ClientRequest::Read(_) | ClientRequest::StaleRead(_))
            .then_some(Reply::Nothing)
    }

    /// Frees the input that will never be handled.
    pub(super) fn discard_input(&mut self) {
        self.disconnect.dropped_writes += self.session.skip_requests();
        for chunk in self.memory.read_ahead.chunks.iter().take(COUNTED_CHUNKS_MAX) {
            self.session.push(chunk);
            self.disconnect.dropped_writes += self.session.skip_requests();
        }
        self.session.discard_input();
        self.memory.read_ahead.clear();
    }
}
