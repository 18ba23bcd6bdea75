//! Passes what a tick has produced to the client connections.
//!
//! The ticker should not do that itself. A connection is locked while its large request is parsed
//! and encoded, and no heartbeat would be sent meanwhile.

use std::sync::Arc;

use crossbeam_channel::Sender;

use crate::node::client::wake_all;
use crate::node::context::Node;
use crate::node::events;
use crate::node::spawner::{LazyThread, Spawner};
use crate::server::gateway::answer::Answered;

/// The channel to the thread `client-timer`. Each request, feed and wait is due only once until it
/// is served, which bounds the channel.
pub struct ClientTimer {
    work: Sender<(Vec<Answered>, events::Due)>,
    thread: LazyThread,
}

impl ClientTimer {
    pub fn new(threads: &Spawner<Node>) -> ClientTimer {
        let (work, ticks) = crossbeam_channel::unbounded();
        let thread = threads.lazy("client-timer", move |node| {
            for (answers, due) in ticks {
                serve(node, answers, due);
            }
        });
        ClientTimer { work, thread }
    }

    /// `answers` are timeouts and refusals that would otherwise wait for a busy applier.
    pub fn hand_off(&self, node: &Node, answers: Vec<Answered>, due: events::Due) {
        if answers.is_empty() && due.is_empty() {
            return;
        }
        if self.thread.start() {
            self.work.send((answers, due)).expect("the thread never ends");
        } else {
            // The system refuses the thread. A late heartbeat is better than a client that hangs.
            serve(node, answers, due);
        }
    }
}

pub fn serve(node: &Node, answers: Vec<Answered>, due: events::Due) {
    wake_all(events::serve_due(node, answers, due).iter().map(Arc::as_ref));
}
