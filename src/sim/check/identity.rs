//! Checks what servers believe about their own removal and about each other's data directories.

use super::{ClusterView, SafetyChecker};
use crate::kv::cluster::ClusterVersion;
use crate::raft::quorum::Membership;
use crate::raft::types::{Index, Payload, ServerId};
use crate::server::Server;
use crate::sim::base::{CheckResult, ensure, host_of};

/// The id of a simulated server's first data directory.
pub(crate) fn directory_of(server: ServerId) -> u64 {
    u64::from(server.0) << 32
}

/// A server that has just accepted a removal notice must be missing from a committed membership,
/// and not only from one that it knows to have been superseded.
pub(crate) fn check_removal(
    server: &Server,
    initial: &Membership,
    safety: &SafetyChecker,
) -> CheckResult {
    let id = server.raft().id();
    let known = server.raft().commit_index();
    let mut is_member = initial.contains(id);
    let mut is_out = known == Index::ZERO && !is_member;
    for entry in safety.committed() {
        if let Payload::Membership(members) = &entry.payload {
            is_member = members.contains(id);
        }
        is_out |= entry.id.index >= known && !is_member;
    }
    ensure(is_out, "Only a committed removal ends a server", || {
        format!("{id} believes that it was removed, but has been a voter since index {known}")
    })
}

/// In a cluster that has converged, no member believes that it is out, and each knows the data
/// directories of the leader's connected voters.
pub(crate) fn check_identities(view: &ClusterView) -> CheckResult {
    let Some(leader) = view.leader_with_quorum().and_then(|(host, _)| view.server(host)) else {
        return Ok(());
    };
    let members = leader.raft().membership();
    let index = leader.state.applied_index();
    for (_, it) in view.running().filter(|(_, it)| it.state.applied_index() == index) {
        let server = it.server;
        let id = it.raft().id();
        let is_promoted = it.raft().log().membership_index() <= it.raft().commit_index();
        let is_in = members.contains(id) && is_promoted || leader.server.is_read_replica(id);
        ensure(!is_in || !server.is_removed(), "A member serves its clients", || {
            format!("{id} is a member, but believes that it was removed")
        })?;
        for member in members.servers().filter(|member| leader.raft().is_connected(*member)) {
            let directory = view.directories[usize::from(host_of(member))];
            let is_bound = !server.is_other_directory(member, directory)
                && server.is_other_directory(member, !directory);
            let is_required = server.cluster().version() >= ClusterVersion::OLDEST_SERVED;
            ensure(is_bound || !is_required, "A server id belongs to one data directory", || {
                format!("{id} would not tell {member} from a new server with that id")
            })?;
        }
    }
    Ok(())
}
