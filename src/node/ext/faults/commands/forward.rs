//! Sends faults to other servers.
//!
//! A request goes to the peer port, on a connection of its own that a partition does not affect. It
//! needs no password there.

use std::io;
use std::thread;
use std::time::Duration;

use crate::config::Member;
use crate::node::context::Node;
use crate::node::ext::faults;
use crate::node::ext::faults::crash::{CRASHING, RESTARTS};
use crate::node::spawner::in_parallel;
use crate::protocol::FaultAction;
use crate::raft::types::ServerId;
use crate::transport::dial::DialError;
use crate::transport::handshake::{ClusterFault, HandshakeError};

const FORWARD_TIMEOUT: Duration = Duration::from_secs(1);

/// A server answers CRASH only after it has notified its own peers, of which one may be frozen.
const CRASH_TIMEOUT: Duration = Duration::from_secs(4);

const RETRY_INTERVAL: Duration = Duration::from_millis(10);

/// Returns a line for each peer. They are told in parallel, so that they all enter slow motion
/// within much less than an election timeout.
pub(super) fn to_all(node: &Node, action: &FaultAction) -> Vec<String> {
    let tell = |member: &Member| forward(node, member, action).unwrap_or_else(|error| error);
    in_parallel("fault-forward", &node.peers.members(), tell)
}

/// Returns the other server's reply, or why there is none.
pub(super) fn forward(
    node: &Node,
    member: &Member,
    action: &FaultAction,
) -> Result<String, String> {
    let fault = faults::encode(action);
    let is_crash = matches!(action, FaultAction::Crash { .. });
    let timeout = if is_crash { CRASH_TIMEOUT } else { FORWARD_TIMEOUT };
    let reply = match request_past_crash(node, member, &fault, timeout) {
        Ok(reply) => Ok(reply),
        Err(DialError::Resolve { source, .. } | DialError::Connect { source, .. }) => Err(source),
        Err(DialError::Hello { source: HandshakeError::RefusedByPeer(reason), .. }) => {
            Err(io::Error::other(reason))
        }
        Err(DialError::Hello { source, .. }) => Err(io::Error::other(source)),
    };
    // Waits for one more answer, so that the client finds the server down, or up again.
    if reply.as_ref().is_ok_and(|line| is_crash || line.contains(RESTARTS)) {
        let _any = request_past_crash(node, member, &ClusterFault::Recall, FORWARD_TIMEOUT);
    }
    reply.map_err(|error| format!("server {} could not be told: {error}", member.id))
}

/// Asks a peer that has just connected for the faults that this server has lost in a restart.
pub fn recall(node: &Node, peer: ServerId) {
    let identity = node.peers.identity();
    let is_founding = identity.incarnation <= 1 && !identity.has_joined;
    if node.config.teaching.faults
        && !is_founding
        && node.faults.begin_recall(peer)
        && let Some(member) = node.peers.member(peer)
        && let Some(answer) = request(node, &member, &ClusterFault::Recall)
    {
        node.faults.finish_recall(peer, &answer);
    }
}

/// `None` unless the peer has accepted the request.
pub(super) fn request(node: &Node, member: &Member, fault: &ClusterFault) -> Option<String> {
    let dialler = node.peers.dialler(ServerId(member.id), FORWARD_TIMEOUT);
    dialler.request_fault(&member.peer, fault).ok()
}

/// Repeats a request while the peer is between its old and its new program.
fn request_past_crash(
    node: &Node,
    member: &Member,
    fault: &ClusterFault,
    timeout: Duration,
) -> Result<String, DialError> {
    let peer = ServerId(member.id);
    loop {
        let result = node.peers.dialler(peer, timeout).request_fault(&member.peer, fault);
        let is_answered = match &result {
            Err(DialError::Hello { source: HandshakeError::RefusedByPeer(reason), .. }) => {
                !reason.ends_with(CRASHING)
            }
            result => result.is_ok(),
        };
        if is_answered || !node.faults.may_be_crashing(peer) {
            return result;
        }
        thread::sleep(RETRY_INTERVAL);
    }
}
