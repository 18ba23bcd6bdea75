//! FAULT CRASH on a running server.
//!
//! The server first announces its crash to its peers. They then wait for it while its peer port is
//! closed, and their answers show whether any server remains that could restart it. A server that
//! is crashing itself refuses, so two that crash at once cannot each rely on the other.

use super::{forward, narration};
use crate::node::context::Node;
use crate::node::ext::faults::crash::check_possible;
use crate::node::spawner::in_parallel;
use crate::raft::types::ServerId;
use crate::transport::handshake::ClusterFault;

/// The duration of a crash when no other server is running that could restart the crashed one.
const LAST_CRASH_MS: u64 = 5000;

/// Schedules the crash, and returns the reply.
pub(super) fn crash(node: &Node, ms: Option<u64>) -> Result<String, &'static str> {
    check_possible(&node.config)?;
    node.faults.begin_crash()?;
    let id = node.config.id;
    let members = node.peers.members();
    let announce = |member: &_, narrate| {
        forward::request(node, member, &ClusterFault::Crashing { narrate }).is_some()
    };
    let answers = in_parallel("fault-forward", &members, |member| announce(member, false));
    let survivor = members.iter().zip(answers).find_map(|(member, runs)| runs.then_some(member));
    // This server's own timeline is about to be lost.
    survivor.inspect(|member| _ = announce(member, true));

    let duration_ms = ms.or(survivor.is_none().then_some(LAST_CRASH_MS));
    node.faults.schedule_crash(node.peers.identity().clone(), node.peers.ids(), duration_ms);
    Ok(match (ms, duration_ms) {
        (_, None) => format!("server {id} has crashed"),
        (Some(ms), _) => format!("server {id} has crashed, and restarts in {ms} ms"),
        (None, Some(ms)) => format!(
            "server {id} has crashed, and restarts in {ms} ms because no other server could \
             restart it"
        ),
    })
}

/// Answers the announcement of `peer`.
pub(super) fn observe(node: &Node, peer: ServerId, narrate: bool) -> Result<String, String> {
    node.faults.observe_crash(peer);
    if narrate {
        narration::narrate_crash(node, peer);
    }
    check_running(node).map(|()| String::new())
}

pub(super) fn check_running(node: &Node) -> Result<(), String> {
    node.faults
        .check_running()
        .map_err(|predicate| format!("server {} {predicate}", node.config.id))
}
