//! FEED.

use super::Feeds;
use crate::config::limits::{FEED_AHEAD_ENTRIES_MAX, TICK_MS};
use crate::kv::reply::{Reply, integer};
use crate::node::client::Client;
use crate::node::client::answer::{refuse_listener, to_reply};
use crate::node::context::Node;
use crate::protocol::types::request::{FeedRequest, FeedStart};
use crate::server::gateway::answer::Answer;

/// FEED: replies with the first index that the feed covers.
pub fn subscribe(node: &Node, client: &Client, request: &FeedRequest) -> Reply {
    open(node, client, request).map_or_else(|refusal| refusal, integer)
}

fn open(node: &Node, client: &Client, request: &FeedRequest) -> Result<u64, Reply> {
    let Feeds { buffer, views } = &node.feed;
    buffer.health().map_err(refuse_listener)?;
    let (from, machine) = match request.from {
        FeedStart::Now => (next_uncommitted_index(node).ok_or_else(commit_unknown)?, None),
        FeedStart::Index(from) => (check_index(node, from)?, None),
        FeedStart::Initial if !views.thread.start() => {
            return Err(Reply::busy("the system allows no more threads"));
        }
        FeedStart::Initial => {
            catch_up(node)?;
            // While it is locked, no entry can come between the view and the subscription.
            let machine = node.state_machine.lock();
            (machine.visible_index() + 1, Some(machine))
        }
    };
    let keys = (request.database, &request.prefix[..]);
    let progress_ticks = request.progress_ms.map(|ms| ms.div_ceil(TICK_MS));
    let subscribed = buffer.subscribe(client.id, keys, from, progress_ticks);
    subscribed.map_err(|gone| Reply::err(gone.to_string()))?;
    let initial = machine.map(|machine| views.open(machine.database(keys.0), keys, from));
    client.with_connection(|it| it.with_feed(|feed, _| feed.read_from(buffer, initial)));
    Ok(from)
}

/// Blocks until this server has applied every write that has been acknowledged.
fn catch_up(node: &Node) -> Result<(), Reply> {
    match node.catch_up(node.gateway_timeout()) {
        Answer::Done(_) | Answer::Deferred(_) => Ok(()),
        Answer::Unknown => Err(commit_unknown()),
        refused @ Answer::Refused(_) => Err(to_reply(refused)),
    }
}

fn commit_unknown() -> Reply {
    Reply::busy("this server does not know yet what is committed; try again")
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
fn check_index(node: &Node, from: u64) -> Result<u64, Reply> {
    let committed =
        node.server.read(|it| it.raft().leader_commit().0 + it.cluster().index_offset());
    if from.saturating_sub(committed) <= FEED_AHEAD_ENTRIES_MAX {
        return Ok(from);
    }
    Err(match next_uncommitted_index(node) {
        Some(next) if from.saturating_sub(next) > FEED_AHEAD_ENTRIES_MAX => Reply::err(format!(
            "index {from} is not from this cluster, whose log has reached {next}; read the keys, \
             then FEED again"
        )),
        _ => commit_unknown(),
    })
}
