//! Finds out the cluster version for a request that needs a later one than this server has applied.

use std::time::Duration;

use crate::kv::reply::Reply;
use crate::node::client::to_reply;
use crate::node::context::Node;
use crate::server::Server;
use crate::server::gateway::answer::Answer;

/// How long a request waits for the leader to raise the version, if all members support that.
const RISE_TIMEOUT: Duration = Duration::from_secs(2);

/// Replies OK if the applied version is then the cluster's, and otherwise with a refusal.
pub fn learn(node: &Node) -> Reply {
    match node.catch_up(node.gateway_timeout()) {
        Answer::Done(_) | Answer::Deferred(_) => {}
        Answer::Unknown => return Reply::busy(NOT_KNOWN),
        refused @ Answer::Refused(_) => return to_reply(refused),
    }
    node.wait_until(RISE_TIMEOUT, |server| !is_about_to_rise(server));
    if node.server.read(is_about_to_rise) { Reply::busy(NOT_KNOWN) } else { Reply::Ok }
}

const NOT_KNOWN: &str =
    "this server does not know the cluster version yet; nothing was executed, try again";

fn is_about_to_rise(server: &Server) -> bool {
    let voters = server.raft().membership().peers_of(server.raft().id());
    let mut peers = voters.chain(server.running_replicas());
    let (version, required) = (server.cluster().version(), server.required_version());
    !version.is_latest()
        && (required > version && server.log_has_version(required)
            || peers.all(|peer| server.supported_version(peer).is_some_and(|it| it > version)))
}
