//! What the applier reports back to the server.

use super::StoreStats;
use super::divergence::StateHash;
use crate::gateway::{ClientId, Slot};
use crate::kv::command::RequestId;
use crate::kv::dedup::Sessions;
use crate::kv::reply::{ReadResult, Reply};

/// The results of executing tasks.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Executed {
    /// The results for the gateway, in order.
    pub(crate) finished: Vec<Finished>,
    /// The log index of the snapshot that replaced the state, if one did. The changes up to that
    /// index are unknown.
    pub(crate) restored_at: Option<u64>,
    /// The statistics of the store after the tasks.
    pub(crate) store: StoreStats,
    /// The latest state hash to compare with peers, if these tasks produced one.
    pub(crate) hash: Option<StateHash>,
}

/// The result of a task.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Finished {
    /// The state was replaced by a snapshot's, which includes entries that were never applied here.
    Restored {
        /// The requests that the snapshot covers.
        sessions: Sessions,
    },
    /// A command was applied.
    Applied {
        /// Its request ID.
        request: RequestId,
        /// Its reply, or `None` if it was ignored as a duplicate.
        reply: Option<Reply>,
    },
    /// A query was executed.
    Answered {
        /// The client to reply to.
        client: ClientId,
        /// The request's position in the client's pipeline.
        slot: Slot,
        /// The query's result.
        result: ReadResult,
    },
}

impl Finished {
    /// About the memory of the reply.
    pub(super) fn bytes(&self) -> usize {
        match self {
            Finished::Applied { reply: Some(reply), .. }
            | Finished::Answered { result: ReadResult::Reply(reply), .. } => reply.heap_bytes(),
            _ => 0,
        }
    }
}
