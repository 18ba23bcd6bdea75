//! FEED.

use crate::config::limits::{FEED_AHEAD_ENTRIES_MAX, TICK_MS};
use crate::kv::database::Database;
use crate::kv::reply::{Reply, integer};
use crate::node::client::Client;
use crate::node::client::answer::refuse_listener;
use crate::node::context::Node;

/// FEED: replies with the first index that the feed covers.
pub fn subscribe(
    node: &Node,
    client: &Client,
    keys: (Database, &[u8]),
    from: Option<u64>,
    progress_ms: Option<u64>,
) -> Reply {
    if let Err(unhealthy) = node.feed.health() {
        return refuse_listener(unhealthy);
    }
    if let Some(refusal) = from.and_then(|from| refuse_foreign_index(node, from)) {
        return refusal;
    }
    let Some(from) = from.or_else(|| next_uncommitted_index(node)) else {
        return Reply::busy("this server does not know yet what is committed; try again");
    };
    let progress_ticks = progress_ms.map(|ms| ms.div_ceil(TICK_MS));
    match node.feed.subscribe(client.id, keys, from, progress_ticks) {
        Ok(()) => {
            client.with_connection(|connection| connection.read_changes_from(&node.feed));
            integer(from)
        }
        Err(gone) => Reply::err(gone.to_string()),
    }
}

/// `None` until this server knows the leader's commit index. A restarted server would otherwise
/// report every change since its snapshot as new.
fn next_uncommitted_index(node: &Node) -> Option<u64> {
    node.server.read(|server| {
        let raft = server.raft();
        let is_known = raft.leader().is_some() && raft.status().committed_in_term;
        let offset = server.known_index_offset().filter(|_| is_known)?;
        Some(raft.leader_commit().0 + offset + 1)
    })
}

/// An index far beyond the log comes from another restore of the same backup. A feed that waited
/// for it would stay silent forever.
fn refuse_foreign_index(node: &Node, from: u64) -> Option<Reply> {
    let committed =
        node.server.read(|it| it.raft().leader_commit().0 + it.cluster().index_offset());
    if from.saturating_sub(committed) <= FEED_AHEAD_ENTRIES_MAX {
        return None;
    }
    Some(match next_uncommitted_index(node) {
        Some(next) if from.saturating_sub(next) > FEED_AHEAD_ENTRIES_MAX => Reply::err(format!(
            "index {from} is not from this cluster, whose log has reached {next}; read the keys, \
             then FEED again"
        )),
        _ => Reply::busy("this server does not know yet what is committed; try again"),
    })
}
