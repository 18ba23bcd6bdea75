//! Notices that a blocked client has disconnected, so that no element is popped for nobody.
//!
//! That is not always possible. `nc -N` ends its input and still listens, and a close can be hidden
//! behind requests that the server has no memory for. The pop of such a client is held, and
//! returns to its key unless the reply arrives.

use super::connection::HalfClose;
use crate::node::client::Client;

/// Closes the connection of a blocked client that has disconnected, even if the driver has not
/// read that far.
pub fn abort_if_waiter_is_gone(client: &Client) {
    if !client.with_connection(|it| it.is_blocked_on_keys()) {
        return;
    }
    if client.with_connection(|it| it.disconnect.is_client_gone) {
        return client.abort();
    }
    let _probing = client.probing.lock();
    let is_read_closed = client.socket.is_read_closed();
    let half_close = client.with_connection(|connection| {
        // The connection knows the end only if it has read everything, so the socket is asked too.
        let has_ended = is_read_closed || connection.has_read_end_of_input();
        connection.with_wait(|wait, _| (has_ended && wait.is_blocked).then(|| wait.half_close()))?
    });
    match half_close {
        None => {}
        Some(HalfClose::IsGone) => client.abort(),
        Some(HalfClose::Probe) => {
            client.probe();
            client.check_socket();
        }
        Some(HalfClose::IsProbed) => client.check_socket(),
    }
}

/// Whether the input of a client with a blocking command has ended, or may have.
pub(super) fn may_be_gone(client: &Client) -> bool {
    let (has_ended, is_blocked) =
        client.with_connection(|it| (it.has_read_end_of_input(), it.is_blocked_on_keys()));
    has_ended || if is_blocked { client.socket.has_input() } else { client.socket.is_read_closed() }
}
