//! Collects the report behind STATUS, WHY, EXPLAIN and INFO.

use std::collections::BTreeSet;

use crate::config::limits::TICK_MS;
use crate::kv::cluster::ClusterVersion;
use crate::kv::roster::State;
use crate::node::context::Node;
use crate::protocol::introspect::{PeerReport, PeerState, RoleName, StatusDetails, StatusReport};
use crate::raft::types::ServerId;
use crate::raft::{self, Raft};
use crate::server::gateway::Level;
use crate::server::{Server, Unhealthy};

/// The server's state at one moment.
pub fn status(node: &Node) -> StatusReport {
    let cluster = node.config.cluster.clone();
    let connections = node.clients.count() as u64;
    node.server.read(|server| report(server, cluster, connections))
}

/// The reply to STATUS. The peers stay at the end.
pub fn status_lines(node: &Node) -> Vec<String> {
    let (report, details) = with_details(node);
    let mut lines = report.to_lines();
    let before_peers = lines.len() - report.peers.len();
    let problems = node.problems.current();
    let problems = problems.iter().flat_map(|problem| problem.to_lines());
    lines.splice(before_peers..before_peers, details.to_lines().into_iter().chain(problems));
    lines
}

pub fn with_details(node: &Node) -> (StatusReport, StatusDetails) {
    let cluster = node.config.cluster.clone();
    let connections = node.clients.count() as u64;
    let (report, mut details) =
        node.server.read(|server| (report(server, cluster, connections), details(server)));
    let members = node.peers.members().into_iter().chain([node.config.member().clone()]);
    details.client_addresses = members.map(|member| (member.id, member.client)).collect();
    details.authentication = node.auth.directory.requires_authentication();
    if node.config.tls.is_some() {
        let link = |id| node.links.get(ServerId(id)).map_or("down", |it| it.encryption.describe());
        details.peer_links =
            report.peers.iter().map(|it| (it.id, link(it.id).to_owned())).collect();
    }
    (report, details)
}

fn details(server: &Server) -> StatusDetails {
    let raft = server.raft();
    let version = server.cluster().version();
    let replicas = server.running_replicas().filter(|it| raft.learner() != Some(*it));
    let members = raft.membership().servers().chain(raft.learner()).chain(replicas);
    let is_awaited = |member: &ServerId| {
        !version.is_latest() && server.supported_version(*member).is_none_or(|it| it <= version)
    };
    let is_admitted =
        |id: &u32| server.roster().is_admitted(*id) && !raft.membership().contains(ServerId(*id));
    let records = server.cluster().member_budgets();
    let budget = server.cluster().budget_in_force();
    let memory_of = |id: &u32| records.get(*id).map(|it| it.budget.memory_bytes);
    let entry_memory_bytes = budget.map(|it| it.memory_bytes);
    let (smallest, larger): (Vec<_>, Vec<_>) =
        records.servers().partition(|id| memory_of(id) == entry_memory_bytes);
    StatusDetails {
        entry_time_ms: budget.map(|it| it.time_ms),
        entry_memory_bytes,
        entry_memory_limited_by: if larger.is_empty() { Vec::new() } else { smallest },
        admitted: server.roster().iter().map(|it| it.server).filter(is_admitted).collect(),
        read_replicas: server.read_replicas().map(|it| it.0).collect(),
        vacated: server.roster().servers_in(State::Vacated).collect(),
        removed: [State::Removed, State::RemovedReplica]
            .into_iter()
            .flat_map(|state| server.roster().servers_in(state))
            .collect(),
        member_change_pending: server.has_pending_member_change(),
        cluster_version: version.0,
        cluster_version_max: ClusterVersion::LATEST.0,
        upgrade_waits_for: members.filter(is_awaited).map(|member| member.0).collect(),
        health: Some(server.health().map_or_else(Unhealthy::name, |()| "ok").to_owned()),
        ..store_limit_details(server)
    }
}

/// The cluster's limit on the store. A read replica's gateway may have a lower one.
fn store_limit_details(server: &Server) -> StatusDetails {
    let limit_of = |id: u32| server.cluster().member_budgets().store_bytes(id);
    let voters = || server.raft().membership().servers().map(|it| it.0);
    let limit = voters().filter_map(limit_of).min().filter(|bytes| *bytes < u64::MAX);
    let Some(bytes) = limit else { return StatusDetails::default() };
    let (smallest, others): (Vec<_>, Vec<_>) = voters().partition(|id| limit_of(*id) == limit);
    let is_small = |id: &u32| limit_of(*id).is_some_and(|it| it < bytes);
    StatusDetails {
        store_limit_bytes: limit,
        store_limited_by: if others.is_empty() { Vec::new() } else { smallest },
        small_read_replicas: server.read_replicas().map(|it| it.0).filter(is_small).collect(),
        ..StatusDetails::default()
    }
}

pub(super) fn report(server: &Server, cluster: String, connections: u64) -> StatusReport {
    let raft = server.raft();
    let gateway = server.gateway();
    let status = raft.status();
    let is_listed = |peer: &ServerId| {
        raft.membership().contains(*peer)
            || raft.is_connected(*peer)
            || raft.learner() == Some(*peer)
    };
    let replicas = server.read_replicas().filter(|replica| *replica != raft.id());
    let listed: BTreeSet<ServerId> = raft.peers().filter(is_listed).chain(replicas).collect();
    let peers = listed.into_iter().map(|peer| peer_report(peer, raft, &status)).collect();
    StatusReport {
        server: status.id.0,
        cluster,
        version: env!("CARGO_PKG_VERSION").to_owned(),
        role: match status.role {
            raft::RoleName::Follower => RoleName::Follower,
            raft::RoleName::PreCandidate => RoleName::PreCandidate,
            raft::RoleName::Candidate => RoleName::Candidate,
            raft::RoleName::Leader => RoleName::Leader,
        },
        votes: raft.membership().contains(raft.id()) && server.exclusion().is_none(),
        term: status.term.0,
        leader: status.leader.map(|leader| leader.0),
        voted_for: status.voted_for.map(|candidate| candidate.0),
        commit: status.commit_index.0,
        applied: status.last_applied.0,
        last_index: status.last_index.0,
        durable_index: status.durable_index.0,
        first_index: status.first_index.0,
        snapshot: status.snapshot.last.index.0,
        snapshot_bytes: status.snapshot_bytes,
        disk_full: server.space().level < Level::Ample,
        memory_full: gateway.store_is_full(),
        committed_in_term: status.committed_in_term,
        connections,
        pending: gateway.pending_requests() as u64,
        pending_bytes: gateway.pending_bytes() as u64,
        peers,
    }
}

/// Only a leader knows a peer's replication progress.
fn peer_report(id: ServerId, raft: &Raft, status: &raft::Status) -> PeerReport {
    let progress = status.peers.iter().find(|peer| peer.id == id);
    let last_contact_ticks = match progress {
        Some(peer) => Some(peer.heard_ago_ticks),
        None if status.leader == Some(id) => status.leader_heard_ago_ticks,
        None => None,
    };
    let state = match (raft.is_connected(id), progress) {
        (false, _) => PeerState::Down,
        (true, None) => PeerState::Connected,
        (true, Some(peer)) if peer.streaming => PeerState::Stream,
        (true, Some(peer)) if peer.snapshot.is_some() => PeerState::Snapshot,
        (true, Some(_)) => PeerState::Probe,
    };
    PeerReport {
        id: id.0,
        votes: raft.membership().contains(id),
        match_index: progress.map(|peer| peer.match_index.0),
        next_index: progress.map(|peer| peer.next_index.0),
        last_contact_ms: last_contact_ticks.map(|ticks| u64::from(ticks) * TICK_MS),
        state,
    }
}
