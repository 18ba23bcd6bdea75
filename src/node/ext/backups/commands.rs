//! BACKUP: sends a snapshot file to a client, byte for byte.
//!
//! A backup must contain every write that was acknowledged before it began. The client therefore
//! gets an index from a linearizable LASTINDEX, and BACKUP BEGIN waits for a snapshot that reaches
//! that index.
//!
//! The file then stays open for that connection, even if a newer snapshot replaces it. The number
//! of open backups is limited, so that abandoned connections cannot fill the disk with unlinked
//! files.

use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::config::limits::{BACKUP_WAIT_MS_MAX, BACKUPS_MAX};
use crate::kv::reply::{Reply, integer};
use crate::node::client::Client;
use crate::node::context::Node;
use crate::node::ext::redelivery::settler;
use crate::node::snapshots::files::NoSnapshot;
use crate::raft::types::Index;
use crate::server::gateway::ClientId;

/// BACKUP BEGIN: waits for a snapshot at `index` or later, and replies with its index, term and
/// length in bytes.
///
/// After a timeout the reply is an empty list, and the client retries with the same index. With
/// a newer index, the snapshot in progress would be too old every time.
pub fn begin(node: &Node, client: ClientId, index: u64) -> Reply {
    let index = index.saturating_sub(node.server.read(|server| server.cluster().index_offset()));
    end(node, client);
    {
        let mut open = node.backups.downloads.lock();
        if open.len() >= BACKUPS_MAX {
            return Reply::try_again("backups being read from this server", BACKUPS_MAX);
        }
        open.insert(client, None);
    }
    let deadline = Instant::now() + Duration::from_millis(BACKUP_WAIT_MS_MAX);
    let index = index_to_reach(node, client, Index(index));
    let request_snapshot = || node.server.update(|server| server.request_snapshot_at(index));
    match node.snapshot_files.wait_for(index, deadline, request_snapshot) {
        Ok(file) => {
            let last = file.id().last;
            let numbers = [last.index.0, last.term.0, file.length_bytes()];
            node.backups.downloads.lock().insert(client, Some(file));
            Reply::List(numbers.map(integer).into())
        }
        Err(reason) => {
            end(node, client);
            match reason {
                NoSnapshot::Failed => {
                    Reply::busy("this server could not write a snapshot; its log says why")
                }
                NoSnapshot::TimedOut => Reply::List(Vec::new()),
            }
        }
    }
}

/// The index at which the pops up to `requested` are settled. A retry gets the same index.
fn index_to_reach(node: &Node, client: ClientId, requested: Index) -> Index {
    let earlier = node.backups.targets.lock().get(&client).copied().filter(|it| it.0 == requested);
    let index = earlier.map_or_else(|| settler::wait_until_settled(node, requested), |it| it.1);
    node.backups.targets.lock().insert(client, (requested, index));
    index
}

/// BACKUP READ: a chunk of the connection's snapshot; empty past the end of the file.
pub fn read(node: &Node, client: ClientId, index: u64, offset_bytes: u64, count: usize) -> Reply {
    let file = node.backups.downloads.lock().get(&client).cloned().flatten();
    let Some(file) = file.filter(|file| file.id().last.index == Index(index)) else {
        return Reply::err(format!(
            "BACKUP READ: no BACKUP BEGIN on this connection returned index {index}"
        ));
    };
    match file.chunk(offset_bytes, count) {
        Ok(bytes) => Reply::Value(bytes.into()),
        Err(error) => {
            log::error!("cannot read snapshot={} for a backup: {error}", file.id());
            Reply::err(format!("BACKUP READ: the snapshot cannot be read: {error}"))
        }
    }
}

pub fn connection_closed(node: &Node, client: &Arc<Client>) {
    node.backups.targets.lock().remove(&client.id);
    let file = node.backups.downloads.lock().remove(&client.id);
    if file.is_some() {
        // Closing an unlinked snapshot frees its blocks, which is slow.
        client.spawn("command", |_| drop(file));
    }
}

fn end(node: &Node, client: ClientId) {
    let file = node.backups.downloads.lock().remove(&client);
    drop(file); // outside the lock: freeing an unlinked file is slow
}
