//! Latency shortcuts. `[tuning] fast_paths = false` turns all of them off.
//!
//! Waking another thread costs more than most steps of a small request. So when a step is short and
//! cannot block, the thread that has caused it does it itself:
//!
//! | step | its own thread | done by the caller if |
//! |---|---|---|
//! | send messages to a peer | peer sender | the link is up and idle |
//! | apply entries and run reads | applier | the batch is small, and memory is not short |
//! | write replies to a client | client writer | the client is on the blocking driver |
//!
//! Whatever a shortcut cannot finish at once goes to the step's own thread. No shortcut changes
//! what is sent, stored or applied, or in which order.
//!
//! [`submit`] also saves frames: new entries for a busy follower wait, and are sent together.

use std::sync::Arc;

use super::client::{Client, ClientSocket, wake_all};
use super::context::Node;
use super::links::Link;
use super::shared_server::{ApplyBatch, Outputs, SharedServer};
use super::{apply, events};
use crate::raft::types::ServerId;
use crate::server::Server;
use crate::server::apply::Task;
use crate::transport::link::Sent;

/// The largest batch that the calling thread executes. With more, that thread would be kept too
/// long from the next commit.
const INLINE_TASKS_MAX: usize = 256;
const INLINE_ENTRY_BYTES_MAX: usize = 64 * 1024;

/// [`SharedServer::update`], with shortcuts for the work that results.
pub fn update<R>(node: &Node, input: impl FnOnce(&mut Server) -> R) -> R {
    if !node.config.tuning.fast_paths {
        return node.server.update(input);
    }
    let (result, outputs) = node.server.update_and_collect(input);
    perform(node, outputs);
    result
}

/// [`update`] for clients' requests. While this server is syncing and a follower has entries to
/// acknowledge, that follower's messages wait for the sync or the acknowledgement.
pub fn submit(node: &Node, input: impl FnOnce(&mut Server)) {
    let (busy, mut outputs) = node.server.update_and_collect(|server| {
        input(server);
        let raft = server.raft();
        Vec::from_iter(raft.peers().filter(|peer| raft.can_batch_entries(*peer)))
    });
    outputs.send.retain(|peer| !busy.contains(peer));
    perform(node, outputs);
}

fn perform(node: &Node, mut outputs: Outputs) {
    let peers = std::mem::take(&mut outputs.send);
    let small_batch = outputs.apply.take_if(|batch| {
        is_small(batch)
            && !node.memory.pacing.is_slowing()
            && !events::must_wait(node, true, &[].into())
    });
    node.server.dispatch(outputs); // first, so that the disk works while this thread sends
    for peer in peers {
        if let Some(link) = node.links.get(peer)
            && !try_send(&node.server, &link, peer)
        {
            link.notify_sender();
        }
    }
    if let Some(batch) = small_batch {
        apply::execute(node, batch, false, &|clients| send_replies(node, clients));
    }
}

/// [`wake_all`], after writing what the clients' sockets accept without blocking.
pub fn send_replies(node: &Node, clients: &[Arc<Client>]) {
    if node.config.tuning.fast_paths {
        let mut buffer = Vec::new();
        for client in clients.iter().filter(|client| !client.is_polled()) {
            client.flush(&mut buffer, ClientSocket::send_nonblocking);
        }
    }
    wake_all(clients.iter().map(Arc::as_ref));
}

/// [`send_replies`] on the client's own reader thread.
pub(crate) fn send_own_replies(node: &Node, client: &Client) {
    if node.config.tuning.fast_paths {
        client.flush(&mut Vec::new(), ClientSocket::send_nonblocking);
    }
    client.wake_from_reader();
}

/// Sends the peer's messages without blocking. Returns `false` if its sender still has work.
fn try_send(server: &SharedServer, link: &Link, peer: ServerId) -> bool {
    let link = link.connection.try_lock_if_up();
    let Some(mut link) = link.filter(|link| !link.has_remainder()) else { return false };
    let taken = server.take(|server| {
        // A snapshot chunk must be read from disk, which can block.
        let needs_disk = server.raft().has_snapshot_chunk(peer);
        (!needs_disk).then(|| (server.take_outgoing(peer), server.has_messages(peer)))
    });
    let Some((mut messages, has_more)) = taken else { return false };
    link.hold_back_large(&mut messages);
    let is_sent = messages.is_empty() || matches!(link.send_batch(&messages), Sent::All);
    is_sent && !has_more && !link.has_fragments()
}

fn is_small(batch: &ApplyBatch) -> bool {
    let bytes = |task: &Task| if let Task::Apply(it) = task { it.entry.bytes() } else { 0 };
    batch.tasks.len() <= INLINE_TASKS_MAX
        && batch.tasks.iter().map(bytes).sum::<usize>() <= INLINE_ENTRY_BYTES_MAX
        && batch.tasks.iter().all(Task::is_short)
}

#[cfg(test)]
mod tests;
