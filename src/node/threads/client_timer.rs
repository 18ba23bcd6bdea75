//! Passes what a tick has produced to the client connections.
//!
//! The ticker must not do that itself. A connection is locked while its large request is parsed and
//! encoded, and no heartbeat would be sent meanwhile.

use std::sync::Arc;

use crossbeam_channel::Receiver;

use crate::node::client::wake_all;
use crate::node::context::Node;
use crate::node::ext::blocking;
use crate::server::gateway::ClientId;
use crate::server::gateway::answer::Answered;

/// The work of one tick. Each request, feed and wait is due only once until it is served, which
/// bounds the channel. The waiters keep their own list of what is due.
pub struct Due {
    /// Timeouts and refusals that would otherwise wait for a busy applier.
    pub answers: Vec<Answered>,
    /// The feeds that must end or report their progress.
    pub subscribers: Vec<ClientId>,
}

/// The body of the thread.
pub fn run(node: &Node, ticks: &Receiver<Due>) {
    for Due { answers, subscribers } in ticks {
        let mut clients = blocking::intercept_answers(node, answers);
        clients.extend(node.clients.announce_changes(subscribers));
        wake_all(clients.iter().map(Arc::as_ref));
    }
}
