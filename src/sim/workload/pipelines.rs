//! Which requests form a pipeline.
//!
//! A pipeline lasts until its client has read a refusal that invites a retry, and all other
//! replies. Whatever the client sends before then belongs to it, however late that arrives.

use std::collections::BTreeSet;

use crate::server::gateway::answer::Answer;

/// The pipeline of every request in the history.
#[derive(Debug, Default)]
pub(crate) struct Pipelines {
    /// By operation id: the operation id of the first request of its pipeline.
    starts: Vec<usize>,
    /// The operation ids of the refusals that invite a retry.
    retryable: BTreeSet<usize>,
}

/// A connection's current pipeline.
#[derive(Debug, Default)]
pub(super) struct CurrentPipeline {
    start: Option<usize>,
    pub(super) is_refused: bool,
}

impl Pipelines {
    /// Adds the next request of the history to `current`.
    pub(super) fn on_send(&mut self, current: &mut CurrentPipeline) {
        let op_id = self.starts.len();
        self.starts.push(*current.start.get_or_insert(op_id));
    }

    pub(super) fn on_reply(&mut self, current: &mut CurrentPipeline, op_id: usize, reply: &Answer) {
        if matches!(reply, Answer::Refused(refusal) if refusal.invites_retry()) {
            self.retryable.insert(op_id);
            current.is_refused = true;
        }
    }

    /// The operation id of the first request of this request's pipeline.
    pub(crate) fn start_of(&self, op_id: usize) -> usize {
        self.starts[op_id]
    }

    pub(crate) fn invites_retry(&self, op_id: usize) -> bool {
        self.retryable.contains(&op_id)
    }
}
