//! `notify-keyspace-events`, the one setting that is replicated. Reading or changing it blocks.

use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use crate::config::limits::AUTHENTICATION_READ_MS_MAX;
use crate::kv::reply::Reply;
use crate::kv::store::Notifications;
use crate::node::client::{Client, to_reply};
use crate::node::context::Node;
use crate::server::gateway::answer::Answer;
use crate::server::gateway::request::Request;

/// The setting after a linearizable read. If that fails it is this server's own, because CONFIG GET
/// must also work without a majority.
pub fn get(node: &Node) -> Notifications {
    let timeout = match node.has_leader() {
        true => node.gateway_timeout(),
        false => Duration::from_millis(AUTHENTICATION_READ_MS_MAX),
    };
    node.catch_up(timeout);
    Notifications::from_bits(node.pubsub.notifications.load(Relaxed)).unwrap_or_default()
}

/// Changes the setting through the log.
pub fn set(node: &Node, client: &Client, setting: Notifications) -> Result<(), Reply> {
    let revision = client.with_connection(|connection| connection.authorized_revision())?;
    let request = Request::write(&setting.proposal(), revision);
    match node.execute(request, node.gateway_timeout()) {
        Answer::Done(Reply::Ok) => Ok(()),
        answer => Err(to_reply(answer)),
    }
}
