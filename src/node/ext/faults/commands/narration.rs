//! A sentence in the dashboard's timeline for each FAULT.

use std::collections::BTreeSet;

use crate::node::context::Node;
use crate::node::events;
use crate::protocol::{Fault, FaultAction};
use crate::raft::types::ServerId;

/// Narrates an action that applies to `only` one server, or else to all.
pub(super) fn narrate(node: &Node, action: &FaultAction, only: Option<ServerId>) {
    let Some(text) = sentence(action, only.unwrap_or(ServerId(node.config.id))) else { return };
    let sentence = match only.filter(|_| action.is_cluster_wide()) {
        Some(server) => format!("{text}, on {server} only."),
        None => format!("{text}."),
    };
    events::fault_injected(node, sentence);
}

pub(super) fn narrate_crash(node: &Node, server: ServerId) {
    events::fault_injected(node, format!("{server} crashes, and keeps only what is on its disk."));
}

/// `None` for a crash, which a surviving server narrates.
fn sentence(action: &FaultAction, target: ServerId) -> Option<String> {
    use FaultAction::*;
    Some(match *action {
        Basic(Fault::Partition { ref groups }) => {
            let names = |group: &BTreeSet<u32>| {
                group.iter().map(|id| ServerId(*id).to_string()).collect::<Vec<_>>().join(", ")
            };
            let groups: Vec<String> = groups.iter().map(names).collect();
            let rest = if groups.len() == 1 { " from the others" } else { "" };
            format!("A partition separates {}{rest}", groups.join(" from "))
        }
        Basic(Fault::Heal) => "All faults are healed".to_owned(),
        Cut { link: [a, b] } => format!("The link between n{a} and n{b} is cut"),
        Connect { link: [a, b] } => format!("The link between n{a} and n{b} is restored"),
        Isolate { server } => format!("n{server} is isolated"),
        Reconnect { server } => format!("All links of n{server} are restored"),
        Slow { factor: 1 } => "Slow motion ends".to_owned(),
        Slow { factor } => format!("Time passes {factor} times slower"),
        Basic(Fault::Disk { ms: 0 }) => format!("The disk of {target} has its normal speed"),
        Basic(Fault::Disk { ms }) => format!("Each disk write of {target} takes {ms} ms longer"),
        Basic(Fault::Drop { percent: 0 }) => format!("{target} loses no messages"),
        Basic(Fault::Drop { percent }) => format!("{target} loses {percent} % of its messages"),
        Delay { ms: 0 } => format!("Messages to {target} are not delayed"),
        Delay { ms } => format!("Messages to {target} are delayed by {ms} ms"),
        Basic(Fault::Pause { ms }) => format!("{target} is paused for {ms} ms"),
        Pause => format!("{target} is paused"),
        Resume => format!("{target} resumes"),
        Restart => format!("{target} is told to restart"),
        Crash { .. } => return None,
    })
}
