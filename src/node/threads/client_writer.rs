//! A client writer: writes one client's replies to a blocking socket.
//!
//! A client that does not read blocks only this thread, and is disconnected after a timeout.

use std::sync::Arc;
use std::time::Duration;

use super::client_driver;
use crate::node::client::{Client, ClientSocket, Flushed};
use crate::node::context::Node;
use crate::node::notifier::Wakeups;

/// A blocked write is woken only when a large part of the socket's buffer is free. Retrying this
/// often shows the progress of a slow reader, which would otherwise be evicted as stalled.
const RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// The buffer that is kept between writes, as part of a connection's fixed cost.
const IDLE_BYTES_MAX: usize = 512;

/// It ends when the connection closes or moves to the polling thread.
pub fn run(node: &Arc<Node>, client: &Arc<Client>, wakeups: &Wakeups) {
    let timeout = Duration::from_millis(node.config.limits.request_arrival_ms);
    if client.socket.tcp().set_write_timeout(Some(timeout.min(RETRY_INTERVAL))).is_err() {
        return client.abort();
    }
    let mut buffer = Vec::new();
    while wakeups.wait() {
        let flushed = client.flush(&mut buffer, ClientSocket::send);
        if buffer.capacity() > IDLE_BYTES_MAX {
            buffer = Vec::new();
        }
        if !node.memory.budget.is_plentiful(0) {
            mimalloc::collect(true); // see `client_reader`
        }
        match flushed {
            Flushed::Done => {}
            Flushed::Stalled if client.stalled_for() >= timeout => {
                client_driver::abort_stalled(client);
            }
            Flushed::More | Flushed::Stalled => client.wake(),
        }
    }
}
