//! FAULT: injects a fault for teaching, if `[teaching] faults = true`.
//!
//! The server that gets the command checks it, and [forwards](forward) it to the servers that it
//! concerns. Nothing here takes the server mutex, which is held during a pause.

mod crash;
mod forward;
mod narration;

use std::collections::BTreeSet;
use std::time::Duration;

pub use self::forward::recall;
use crate::config::limits::FAULT_MS_MAX;
use crate::kv::reply::{InvalidRequest, Reply};
use crate::node::context::Node;
use crate::node::ext::faults;
use crate::protocol::{Fault, FaultAction, FaultScope};
use crate::raft::types::ServerId;
use crate::transport::handshake::ClusterFault;
use crate::transport::handshake::inquiry::Origin;

/// How long a reply waits for a pause to take effect. It is less than a peer waits for the reply.
const PAUSE_TIMEOUT: Duration = Duration::from_millis(500);

/// Applies the action on the servers in its scope, and replies with a line for each.
pub fn execute(node: &Node, action: &FaultAction, scope: FaultScope) -> Reply {
    try_execute(node, action, scope).map_or_else(Reply::err, Reply::Lines)
}

fn try_execute(
    node: &Node,
    action: &FaultAction,
    scope: FaultScope,
) -> Result<Vec<String>, String> {
    check_enabled(node)?;
    let action = &resolve_action(node, action)?;
    let ours = ServerId(node.config.id);
    let target = match scope {
        FaultScope::Server(id) => ServerId(resolve(node, id)?),
        _ => ours,
    };
    let mut lines = match node.peers.member(target).filter(|_| target != ours) {
        Some(member) => vec![forward::forward(node, &member, action)?],
        None if target == ours => vec![inject(node, action)?],
        None => return Err(format!("there is no server {}", target.0)),
    };
    let only = (scope != FaultScope::Cluster).then_some(target);
    narration::narrate(node, action, only);
    match (scope, action) {
        (FaultScope::Cluster, _) => lines.extend(forward::to_all(node, action)),
        (FaultScope::Here, FaultAction::Basic(Fault::Pause { .. })) => {
            node.faults.wait_for_resume(Duration::from_millis(FAULT_MS_MAX) + PAUSE_TIMEOUT);
            lines = vec![node.faults.report(ours)];
        }
        _ => {}
    }
    if let FaultAction::Basic(Fault::Partition { groups }) = action
        && groups
            .iter()
            .any(|it| it.contains(&ours.0) && node.peers.ids().iter().all(|id| it.contains(&id.0)))
    {
        lines[0] += "; nothing is cut, because all servers are in one group: separate groups \
                     with |, as in 1 | 2,3";
    }
    Ok(lines)
}

/// Answers a request from a peer. The peer must have shown its certificate, or run on this host.
pub fn execute_forwarded(
    node: &Node,
    sender: ServerId,
    request: ClusterFault,
    origin: Origin,
) -> Result<String, String> {
    if origin == Origin::Unknown {
        return Err(format!("NOPERM {}", InvalidRequest::NotPermitted));
    }
    let result = match request {
        _ if let Err(error) = check_enabled(node) => Err(error),
        ClusterFault::Recall => {
            crash::check_running(node).map(|()| node.faults.answer_recall(sender))
        }
        ClusterFault::Crashing { narrate } => crash::observe(node, sender, narrate),
        request => resolve_action(node, &faults::decode(request)?).and_then(|it| inject(node, &it)),
    };
    result.map_err(|error| format!("ERR {error}"))
}

fn check_enabled(node: &Node) -> Result<(), String> {
    match node.config.teaching.faults {
        true => Ok(()),
        false => Err("FAULT needs [teaching] faults = true in cluster.toml, or a cluster started \
                      with ./run_cluster.sh --teaching"
            .to_owned()),
    }
}

/// Applies the action here, and describes this server's state.
fn inject(node: &Node, action: &FaultAction) -> Result<String, String> {
    let id = ServerId(node.config.id);
    let line = match *action {
        FaultAction::Crash { ms } => crash::crash(node, ms),
        _ => node.faults.inject(action, id, &node.peers.ids()).map(|()| node.faults.report(id)),
    };
    let line = line.map_err(|predicate| format!("server {} {predicate}", id.0))?;
    log::warn!("FAULT {action}: {line}");
    node.faults.wait_for_pause(PAUSE_TIMEOUT);
    Ok(line)
}

/// Replaces each place with the id of its current server.
fn resolve_action(node: &Node, action: &FaultAction) -> Result<FaultAction, String> {
    let mut action = action.clone();
    match &mut action {
        FaultAction::Basic(Fault::Partition { groups }) => {
            for group in groups {
                let resolved = group.iter().map(|id| resolve(node, *id));
                *group = resolved.collect::<Result<BTreeSet<u32>, String>>()?;
            }
        }
        FaultAction::Cut { link } | FaultAction::Connect { link } => {
            *link = [resolve(node, link[0])?, resolve(node, link[1])?];
            if link[0] == link[1] {
                return Err("a link is between two different servers".to_owned());
            }
        }
        FaultAction::Isolate { server } | FaultAction::Reconnect { server } => {
            *server = resolve(node, *server)?;
        }
        _ => {}
    }
    Ok(action)
}

fn resolve(node: &Node, id: u32) -> Result<u32, String> {
    let server = node.peers.resolve(id);
    let is_known = server.0 == node.config.id || node.peers.ids().contains(&server);
    if is_known { Ok(server.0) } else { Err(format!("there is no server {}", server.0)) }
}
