//! What must hold for read replicas.
//!
//! Their clients are checked like all others, and the safety checker counts only the voters' disks
//! towards a commit. What remains is that a replica stays one, and that it is fully functional.

use super::{ClusterView, SafetyChecker};
use crate::kv::cluster::Control;
use crate::kv::request::encoding;
use crate::kv::roster::RosterChange;
use crate::raft::Raft;
use crate::raft::types::Payload;
use crate::sim::base::{CheckResult, HostSet, ensure, host_of, hosts_in};

/// Checks that no membership has a server from `replicas`, the hosts that were added as read
/// replicas and that the operator has not tried to promote. That includes their replacements.
pub(crate) fn check_no_vote(raft: &Raft, replicas: HostSet) -> CheckResult {
    raft.membership().servers().try_for_each(|voter| {
        let is_replica = replicas & 1 << host_of(voter) != 0;
        ensure(!is_replica, "A read replica is promoted only on request", || {
            format!("{} counts {voter} among the voters", raft.id())
        })
    })
}

/// A replica that gets the log from its first entry must learn who the voters are, or it could
/// never take a snapshot. Most replicas start from a snapshot, so their state would not show that.
pub(crate) fn check_membership_precedes(log: &SafetyChecker) -> CheckResult {
    let is_mark = |change: &RosterChange| matches!(change, RosterChange::MarkReadReplica(_));
    for entry in log.committed().take_while(|it| !matches!(it.payload, Payload::Membership(_))) {
        let Payload::Command(command) = &entry.payload else { continue };
        let Some(Control::Roster(changes)) = encoding::decode_control(&command.0) else { continue };
        ensure(!changes.iter().any(is_mark), "A read replica knows the voters", || {
            format!("{} admits a read replica, and no earlier entry has a membership", entry.id)
        })?;
    }
    Ok(())
}

/// In a cluster that has converged, each read replica knows that it is one. Otherwise it would not
/// be ready for clients.
pub(crate) fn check_converged(view: &ClusterView, replicas: HostSet) -> CheckResult {
    hosts_in(replicas).filter_map(|host| view.server(host)).try_for_each(|running| {
        let server = running.server;
        let id = running.raft().id();
        ensure(server.is_read_replica(id), "A read replica knows its role", || {
            format!("{id} has applied the whole log, and its roster has {:?}", server.roster())
        })
    })
}
