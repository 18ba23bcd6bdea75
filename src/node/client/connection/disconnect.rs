//! A [`Connection`] whose client has closed its socket without waiting for the replies.
//!
//! The writes that have arrived are still executed, in order, as in Redis. Replies are discarded,
//! so reads are left out. So are pops, LOCK and blocking commands, because nobody would get what
//! they take. Only a command that blocks ends the connection, again as in Redis.

use std::io::ErrorKind;

use super::{Connection, Phase};
use crate::kv::reply::Reply;
use crate::kv::request::{Action, Proposal, Query, Statement};
use crate::node::ext::blocking::connection::blocking_call;
use crate::protocol::Protocol;
use crate::protocol::types::request::ClientRequest;

/// Dropped writes are counted in this many of the chunks that were read ahead. Any thread may do
/// that, under the connection's lock.
const COUNTED_CHUNKS_MAX: usize = 16;

#[derive(Default)]
pub struct Disconnect {
    pub is_client_gone: bool,
    /// A read of the socket has failed. The second failure ends the connection.
    pub has_read_failed: bool,
    /// The number of writes that were not executed, which the client may never learn.
    pub dropped_writes: usize,
}

impl Connection {
    /// The socket has failed. Unless this closes the connection, its input is still handled.
    pub fn lose_client(&mut self, error: ErrorKind) {
        self.disconnect.is_client_gone = true;
        // After a timeout, the client may have given up and repeated its writes long ago.
        let has_closed = matches!(error, ErrorKind::BrokenPipe | ErrorKind::ConnectionReset);
        let has_ended = matches!(self.phase, Phase::Lingering { .. } | Phase::Closed);
        if !has_closed || has_ended || self.is_listener() || self.is_blocked_on_keys() {
            self.abort();
        }
    }

    /// Removes the parts of `request` that are of no use without a client. Returns the reply, if
    /// nothing is left to execute. `protocol` is that of the reply.
    pub(super) fn strip_for_gone_client(
        request: &mut ClientRequest,
        protocol: Protocol,
    ) -> Option<Reply> {
        // After CLIENT REPLY OFF, a pop is meant to drop its element.
        let takes =
            |it: &Statement| it.pops() && protocol != Protocol::Silence || it.action.takes_lock();
        let is_skipped = blocking_call(request).is_none()
            && match request {
                ClientRequest::Read(_) | ClientRequest::StaleRead(_) => true,
                ClientRequest::Write(Proposal::Single(statement)) => takes(statement),
                ClientRequest::Write(Proposal::Transaction { statements, .. }) => {
                    for statement in statements.iter_mut().filter(|it| takes(it)) {
                        statement.action = Action::Query(Query::Acknowledge);
                    }
                    false
                }
                // The client of a ONCE can get the reply by repeating the request.
                _ => false,
            };
        is_skipped.then_some(Reply::Nothing)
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
