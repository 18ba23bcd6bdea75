//! The tasks that a server gives to the applier.

use std::cell::OnceCell;

use crate::gateway::ClientId;
use crate::gateway::request::PendingRead;
use crate::kv::request::encoding::{self, EntryBody};
use crate::kv::request::{Action, Query};
use crate::raft::types::{Entry, Payload, SnapshotId};

/// The length of the longest command that can be short.
pub(super) const SHORT_ENTRY_BYTES_MAX: usize = 4096;

/// A task for the state machine. Tasks must run in the order in which they were taken.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Task {
    /// Replace the state with that of this installed snapshot.
    Restore(SnapshotId),
    /// Take a copy-on-write view of the current state, to be written as this snapshot.
    Freeze(SnapshotId),
    /// Apply this committed entry [ALL1].
    Apply(CommittedEntry),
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

    /// The key, if the task applies a short SET.
    pub(super) fn key_to_set(&self) -> Option<&[u8]> {
        let Task::Apply(committed) = self else { return None };
        committed.short_body()?.key_to_set()
    }

    /// Whether the task is sure to cost about as little as a key lookup.
    pub(crate) fn is_short(&self) -> bool {
        match self {
            Task::Restore(_) | Task::Freeze(_) => false,
            Task::Apply(committed) => match committed.short_body() {
                Some(EntryBody::Proposal(_, proposal)) => proposal.is_short(),
                _ => !matches!(committed.entry.payload, Payload::Command(_)),
            },
            Task::Query(read) => read.statement.is_short(),
        }
    }
}

/// A committed entry on its way to the state machine. Its command is decoded once, by whoever first
/// needs to know what it does.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct CommittedEntry {
    pub(crate) entry: Entry,
    body: OnceCell<EntryBody>,
}

impl From<Entry> for CommittedEntry {
    fn from(entry: Entry) -> CommittedEntry {
        CommittedEntry { entry, body: OnceCell::new() }
    }
}

impl CommittedEntry {
    /// The decoded command, unless the entry has none.
    pub(super) fn into_body(self) -> Option<EntryBody> {
        let Payload::Command(command) = &self.entry.payload else { return None };
        let decode = || encoding::decode_committed(self.entry.id.index.0, &command.0);
        Some(self.body.into_inner().unwrap_or_else(decode))
    }

    /// A long command is decoded only when its turn has come, because that takes time and memory.
    fn short_body(&self) -> Option<&EntryBody> {
        let Payload::Command(command) = &self.entry.payload else { return None };
        let decode = || encoding::decode_committed(self.entry.id.index.0, &command.0);
        (command.len() <= SHORT_ENTRY_BYTES_MAX).then(|| self.body.get_or_init(decode))
    }
}
