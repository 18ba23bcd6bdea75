//! The commands that change a server or the cluster. Most belong to a feature.

use super::{saving, settings};
use crate::kv::reply::Reply;
use crate::node::client::Client;
use crate::node::context::Node;
use crate::node::ext::membership::commands as membership;
use crate::node::ext::membership::commands::{members, relay, resolve};
use crate::node::ext::reports::info;
use crate::node::ext::{backups, client_list, faults, sentinel};
use crate::node::services::stats::slow_log;
use crate::protocol::{AdminCommand, FaultAction, FaultScope};
use crate::server::Server;

pub fn execute(node: &Node, client: &Client, command: &AdminCommand) -> Reply {
    match *command {
        AdminCommand::Transfer { to } => membership::transfer(node, to),
        AdminCommand::Failover { ref name } => sentinel::failover::execute(node, name),
        AdminCommand::StepDown => membership::step_down(node),
        AdminCommand::Add { server } => membership::add(node, resolve(node, server)),
        AdminCommand::Remove { server } => membership::remove(node, resolve(node, server)),
        AdminCommand::Members => Reply::Value(members::report(node).into_bytes().into()),
        AdminCommand::Member(ref request) => relay::execute(node, request),
        AdminCommand::Snapshot => {
            node.server.update(Server::request_snapshot);
            Reply::Text("a snapshot will be taken")
        }
        AdminCommand::Save { waits } => saving::save(node, waits),
        AdminCommand::BackupBegin { index } => backups::commands::begin(node, client.id, index),
        AdminCommand::BackupRead { index, offset_bytes, count_bytes } => {
            backups::commands::read(node, client.id, index, offset_bytes, count_bytes)
        }
        AdminCommand::KillClients { ref filter, returns_count } => {
            client_list::kill(node, client, filter, returns_count)
        }
        AdminCommand::UnblockClient { id, with_error } => {
            client_list::unblock(node, id, with_error)
        }
        AdminCommand::ResetSlowLog => slow_log::commands::reset(node),
        AdminCommand::Configure(ref changes) => settings::set(node, client, changes),
        AdminCommand::ResetStatistics => info::reset_statistics(node),
        AdminCommand::Fault { ref fault, local_only } => {
            let is_everywhere = fault.is_cluster_wide() && !local_only;
            let scope = if is_everywhere { FaultScope::Cluster } else { FaultScope::Here };
            faults::commands::execute(node, &FaultAction::Basic(fault.clone()), scope)
        }
        AdminCommand::FaultAction { ref action, scope } => {
            faults::commands::execute(node, action, scope)
        }
    }
}
