//! Notices that a blocked client has disconnected, so that no element is popped for nobody.

use std::io;
use std::time::Instant;

use super::connection::HalfClose;
use crate::node::client::{Client, ClientSocket, Connection};
use crate::node::ext;
use crate::node::ext::memory::read_ahead::ReadAheadStatus;

/// The size of one read before a pop.
const READ_BYTES: usize = 64 * 1024;

/// The calls to [`Client::read_ahead`] before a pop. Each reads up to 1 MiB, or all that there is.
/// A client that still has input afterwards is still sending.
const READ_AHEAD_CALLS_MAX: usize = 16;

impl Client {
    /// Closes the connection of a blocked client that has disconnected, even if the driver has not
    /// read that far.
    pub fn abort_if_waiter_is_gone(&self) {
        if !self.with_connection(|it| it.is_blocked_on_keys() || it.is_wait_queued()) {
            return;
        }
        let _probing = self.probing.lock();
        let is_read_closed = self.socket.is_read_closed();
        let is_gone = match self.with_connection(|it| it.half_close(is_read_closed)) {
            None => false,
            Some(HalfClose::IsGone) => true,
            Some(HalfClose::Probe) => self.fails_probe() || self.take_socket_error(),
            Some(HalfClose::IsProbed) => self.take_socket_error(),
        };
        if is_gone {
            self.abort();
        }
    }

    /// Call it before a blocking command takes an element. Ends the wait if the client has
    /// disconnected, or if requests that the server cannot read would hide that.
    pub fn check_before_pop(&self, now: Instant) {
        let (is_queued, is_blocked) =
            self.with_connection(|it| (it.is_wait_queued(), it.is_blocked_on_keys()));
        if is_queued {
            // A closed socket answers the earlier replies with a reset.
            self.flush(&mut Vec::new(), ClientSocket::send_nonblocking);
            if self.take_socket_error() || self.with_connection(|it| it.is_closed()) {
                return self.abort();
            }
            self.wake();
        } else if is_blocked && self.socket.has_input() {
            match self.read_ahead_to_end(now) {
                Ok(ReadAheadStatus::Postponed(_)) => {
                    self.with_connection(Connection::refuse_attempt);
                }
                Ok(_) => {}
                Err(error) => {
                    ext::socket_failed(self, error.kind());
                    self.abort();
                }
            }
        }
    }

    fn read_ahead_to_end(&self, now: Instant) -> io::Result<ReadAheadStatus> {
        let mut scratch = vec![0; READ_BYTES];
        let mut statuses = (0..READ_AHEAD_CALLS_MAX).map(|_| self.read_ahead(&mut scratch, now));
        let last = statuses.find(|status| !matches!(status, Ok(ReadAheadStatus::More)));
        last.unwrap_or(Ok(ReadAheadStatus::More))
    }
}
