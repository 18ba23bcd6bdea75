//! A [`Connection`] whose client has closed its socket without waiting for the replies.
//!
//! The writes that have arrived are still executed, in order, as in Redis. Replies are discarded,
//! so reads are left out. So are LOCK and the blocking commands, because nobody would get what they
//! take, but a transaction is executed whole. Only a command that blocks ends the connection, again
//! as in Redis.

use std::io::ErrorKind;

use super::{Connection, Phase};
use crate::kv::request::Proposal;
use crate::node::ext::blocking::connection::blocking_call;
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

    /// Whether `request` is left out because its client has gone.
    pub(super) fn is_useless_without_client(&self, request: &ClientRequest) -> bool {
        // A wait finds out whether its command blocks, and takes nothing.
        if !self.disconnect.is_client_gone || blocking_call(request).is_some() {
            return false;
        }
        match request {
            ClientRequest::Read(_) | ClientRequest::StaleRead(_) => true,
            ClientRequest::Write(Proposal::Single(statement)) => statement.action.takes_lock(),
            // The client of a ONCE can get the reply by repeating the request.
            _ => false,
        }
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
