//! Notices that a blocked client has disconnected, so that no element is popped for nobody.
//!
//! That is not always possible. `nc -N` ends its input and still listens, and a close can be hidden
//! behind requests that the server has no memory for. The pop of such a client is held, and
//! returns to its key unless the reply arrives.

use super::connection::HalfClose;
use crate::node::client::Client;

impl Client {
    /// Closes the connection of a blocked client that has disconnected, even if the driver has not
    /// read that far.
    pub fn abort_if_waiter_is_gone(&self) {
        if !self.with_connection(|it| it.is_blocked_on_keys()) {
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

    /// Whether the input of a client with a blocking command has ended, or may have.
    pub(super) fn may_be_gone(&self) -> bool {
        let (has_ended, is_blocked) =
            self.with_connection(|it| (it.has_read_end_of_input(), it.is_blocked_on_keys()));
        has_ended || if is_blocked { self.socket.has_input() } else { self.socket.is_read_closed() }
    }
}
