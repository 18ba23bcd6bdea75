//! The tasks that a server gives to the applier.

use crate::gateway::ClientId;
use crate::gateway::request::PendingRead;
use crate::kv::request::{Action, Query, SHORT_BYTES_MAX, encoding};
use crate::raft::types::{Entry, Payload, SnapshotId};

/// A task for the state machine. Tasks must run in the order in which they were taken.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Task {
    /// Replace the state with that of this installed snapshot.
    Restore(SnapshotId),
    /// Take a copy-on-write view of the current state, to be written as this snapshot.
    Freeze(SnapshotId),
    /// Apply this committed entry [ALL1].
    Apply(Entry),
    /// Execute this query on the current state.
    Query(PendingRead),
}

impl Task {
    /// The client, if the task is a query.
    pub(super) fn reader(&self) -> Option<ClientId> {
        match self {
            Task::Query(read) => Some(read.client),
            _ => None,
        }
    }

    /// The key, if the task is a GET.
    pub(crate) fn key_to_get(&self) -> Option<&[u8]> {
        match self {
            Task::Query(read) if let Action::Query(Query::Get { key }) = &read.statement.action => {
                Some(key)
            }
            _ => None,
        }
    }

    /// The command, if the task applies one.
    pub(super) fn command(&self) -> Option<&[u8]> {
        match self {
            Task::Apply(Entry { payload: Payload::Command(command), .. }) => Some(&command.0),
            _ => None,
        }
    }

    /// Whether the task is sure to cost about as little as a key lookup.
    pub(crate) fn is_short(&self) -> bool {
        match self {
            Task::Restore(_) | Task::Freeze(_) => false,
            Task::Apply(Entry { payload: Payload::Command(command), .. }) => {
                command.len() <= SHORT_BYTES_MAX
                    && encoding::decode_untagged(&command.0).is_some_and(|it| it.is_short())
            }
            Task::Apply(_) => true,
            Task::Query(read) => read.statement.is_short(),
        }
    }
}
