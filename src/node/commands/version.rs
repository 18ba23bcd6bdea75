//! Waits for the cluster version that a request needs, if this server has not applied it.

use std::time::Duration;

use crate::config::naming::list;
use crate::kv::cluster::ClusterVersion;
use crate::kv::reply::Reply;
use crate::node::client::to_reply;
use crate::node::context::Node;
use crate::raft::types::ServerId;
use crate::server::Server;
use crate::server::gateway::answer::Answer;

/// How long a request waits for the leader to raise the version.
const RISE_TIMEOUT: Duration = Duration::from_secs(2);

const NOT_KNOWN: &str =
    "this server does not know the cluster version yet; nothing was executed, try again";

/// Replies OK once the version is applied, and otherwise with a refusal.
pub fn learn(node: &Node, needed: ClusterVersion) -> Reply {
    match node.catch_up(node.gateway_timeout()) {
        Answer::Done(_) | Answer::Deferred(_) => {}
        Answer::Unknown => return Reply::busy(NOT_KNOWN),
        refused @ Answer::Refused(_) => return to_reply(refused),
    }
    node.wait_until(RISE_TIMEOUT, |server| {
        server.cluster().version() >= needed || !may_rise_soon(server, needed)
    });
    node.server.read(|server| {
        let version = server.cluster().version();
        let missing = missing_servers(server, needed);
        if version >= needed {
            Reply::Ok
        } else if missing.is_empty() || server.log_has_version(needed) {
            Reply::busy(NOT_KNOWN)
        } else {
            Reply::err(format!(
                "this command needs cluster version {needed}, and the cluster is at version \
                 {version}: it waits for {} (older, or down). Upgrade and start every server",
                list(&missing, " ")
            ))
        }
    })
}

/// Only a leader of the last release waits for anybody to reach `OLDEST_SERVED`.
fn may_rise_soon(server: &Server, needed: ClusterVersion) -> bool {
    needed <= ClusterVersion::OLDEST_SERVED
        || server.log_has_version(needed)
        || missing_servers(server, needed).is_empty()
}

/// The members that lack the version, or that are not connected to this server.
fn missing_servers(server: &Server, version: ClusterVersion) -> Vec<ServerId> {
    let raft = server.raft();
    let members =
        raft.membership().servers().chain(raft.learner()).chain(server.running_replicas());
    members.filter(|member| server.supported_version(*member) < Some(version)).collect()
}
