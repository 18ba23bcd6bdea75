//! FEED: the changes to the keys with a prefix, as a stream in log order.
//!
//! ```text
//! applier ──▶ [ change buffer ] ◀── each connection pulls as fast as its client reads
//! ```
//!
//! The [`change_buffer`] keeps the recent changes whether or not anyone listens, because a client
//! may ask for them later. With INITIAL, a feed first sends the current keys (`initial`).

pub mod change_buffer;
pub mod commands;
pub(crate) mod connection;
mod encoder;
mod initial;

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

pub use self::change_buffer::ChangeBuffer;
use crate::config::memory::Pool;
use crate::kv::store::Event;
use crate::node::client::Client;
use crate::node::context::{Node, Setup};
use crate::node::events::Applied;
use crate::server::gateway::ClientId;

pub struct Feeds {
    pub buffer: Arc<ChangeBuffer>,
    views: initial::Views,
}

pub fn start(setup: &Setup) -> Feeds {
    let limit = setup.limit(Pool::Changes);
    let buffer = Arc::new(ChangeBuffer::new(setup.machine.visible_index(), limit));
    Feeds { buffer, views: initial::Views::new(setup) }
}

/// `offset` turns a log index into the index that clients see. Returns the feeds that have
/// something to read.
pub fn batch_applied(
    buffer: &ChangeBuffer,
    applied: &Applied,
    mut events: Vec<Event>,
    offset: u64,
) -> Vec<ClientId> {
    let Applied { executed, compacted_index, skipped_indexes, .. } = *applied;
    let Some((applied_index, _)) = executed.applied else { return Vec::new() };
    // The indexes that were skipped may be those of an earlier restore, so their changes are
    // unknown.
    let skipped_to = (skipped_indexes > 0).then(|| buffer.applied_index() + skipped_indexes);
    let unknown_to = executed.restored_at.map(|index| index + offset).or(skipped_to);
    let mut feeds = unknown_to.map_or(Vec::new(), |at| {
        events.retain(|event| event.index > at);
        buffer.reset(at)
    });
    feeds.extend(buffer.append(events, applied_index.0 + offset, compacted_index.0 + offset));
    feeds
}

/// Returns the feeds that must end or report their progress.
pub fn tick(node: &Node) -> Vec<ClientId> {
    let compacted = node.server.read(|server| server.raft().log().base().index);
    node.feed.buffer.drop_compacted(compacted.0 + node.settings.index_offset.load(Relaxed));
    node.feed.buffer.tick(node.health())
}

/// Notifies the connections of these feeds. Returns their clients, whose drivers must be woken.
pub fn announce(node: &Node, feeds: Vec<ClientId>) -> Vec<Arc<Client>> {
    let clients: Vec<_> = feeds.into_iter().filter_map(|id| node.clients.get(id)).collect();
    for client in &clients {
        client.with_connection(|it| it.with_feed(|feed, _| feed.has_changes = true));
    }
    clients
}
