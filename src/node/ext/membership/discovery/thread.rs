//! The discovery thread: follows the roster, writes the address cache, and reads `cluster.toml`
//! when a peer connects, in case it has moved.
//!
//! The peer receiver does not read the file itself. If the file's disk hung, this server would stop
//! receiving messages although its data disk works.

use std::time::Duration;

use crate::node::context::Node;
use crate::node::notifier::Wakeups;

/// Polling keeps the roster off the path of a request. A server that connects does not wait for it.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The body of the thread. It is woken when a peer has connected.
pub fn run(node: &Node, wakeups: &Wakeups) {
    let mut has_failed = false;
    loop {
        let must_read = wakeups.wait_timeout(POLL_INTERVAL) || has_failed;
        let result = node.membership.poll(must_read);
        if let Err(error) = &result
            && !has_failed
        {
            log::warn!("cannot add a peer, and will keep trying: {error}");
        }
        has_failed = result.is_err();
        node.membership.store();
    }
}
