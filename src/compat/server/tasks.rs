//! The released `Task`, and the functions that take or return released requests.

use crate::compat::gateway::{ClientId, PendingRead, Request, Slot};
use crate::compat::kv::command::Query;
use crate::kv::request::encoding;
use crate::raft::types::{Entry, Payload, SnapshotId};
use crate::server::Server;
use crate::server::apply::{SHORT_ENTRY_BYTES_MAX, Task as NewTask};

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Task {
    Restore(SnapshotId),
    Freeze(SnapshotId),
    Apply(Entry),
    Query(PendingRead),
}

impl Task {
    pub fn key_to_get(&self) -> Option<&[u8]> {
        match self {
            Task::Query(PendingRead { query: Query::Get { key }, .. }) => Some(key),
            _ => None,
        }
    }

    pub fn is_short(&self) -> bool {
        // The command need not be tagged, or even valid.
        let Task::Apply(Entry { payload: Payload::Command(command), .. }) = self else {
            return NewTask::from(self.clone()).is_short();
        };
        command.len() <= SHORT_ENTRY_BYTES_MAX
            && encoding::decode_untagged(&command.0).is_some_and(|proposal| proposal.is_short())
    }
}

convert! {
    shared { Restore(snapshot), Freeze(snapshot), Query(read), }
    from Task { Task::Apply(entry) => NewTask::Apply(entry.into()), }
    from NewTask { NewTask::Apply(committed) => Task::Apply(committed.entry), }
}

#[doc(hidden)]
impl Server {
    pub fn submit(&mut self, requests: impl IntoIterator<Item = (ClientId, Slot, Request)>) {
        for (client, slot, request) in requests {
            self.gateway.submit(client, slot, request);
        }
        self.submit_requests([]);
    }

    pub fn submit_pipelined(
        &mut self,
        requests: impl IntoIterator<Item = (ClientId, Slot, Request)>,
    ) {
        self.submit_requests(requests.into_iter().map(|(id, slot, it)| (id, slot, it.into())));
    }

    pub fn take_tasks(&mut self, bytes_max: usize) -> Vec<Task> {
        self.take_apply_tasks(bytes_max).into_iter().map(Into::into).collect()
    }
}
