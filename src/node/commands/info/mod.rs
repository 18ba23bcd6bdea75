//! INFO, in the format that Redis clients parse: sections of `name:value` lines.

mod topology;

use std::fs;

use super::status::status;
use crate::kv::command::Bytes;
use crate::node::context::Node;
use crate::protocol::REDIS_VERSION;
use crate::protocol::introspect::{RoleName, StatusReport};
use crate::server::Server;

/// Names that select every section.
const ALL_SECTIONS: [&str; 3] = ["all", "default", "everything"];

/// The lines of the requested sections; of all, if none is named.
pub fn info(node: &Node, requested: &[Bytes]) -> Vec<String> {
    let names = |name: &str| requested.iter().any(|it| it.eq_ignore_ascii_case(name.as_bytes()));
    let wants_all = requested.is_empty() || ALL_SECTIONS.into_iter().any(names);
    let mut lines = Vec::new();
    for (name, body) in sections(node).into_iter().filter(|(name, _)| wants_all || names(name)) {
        if body.is_empty() {
            continue;
        }
        if !lines.is_empty() {
            lines.push(String::new());
        }
        lines.push(format!("# {name}"));
        lines.extend(body);
    }
    lines
}

/// The memory limit for keys and values. As in Redis, 0 means none.
pub fn store_bytes_max(node: &Node) -> u64 {
    let bytes = node.server.read(|server| server.gateway().options().store_bytes_max);
    if bytes == u64::MAX { 0 } else { bytes }
}

fn sections(node: &Node) -> [(&'static str, Vec<String>); 10] {
    let status = status(node);
    let store = node.server.read(Server::store);
    let (connections, requests) = node.clients.totals();
    let client_memory = node.clients.memory();
    let clients = vec![
        format!("connected_clients:{}", status.connections),
        format!("maxclients:{}", node.clients.connections_max()),
        "blocked_clients:0".to_owned(),
        format!("pending_requests:{}", status.pending),
        format!("pending_bytes:{}", status.pending_bytes),
        format!("client_memory_used:{}", client_memory.used_bytes()),
        format!("client_memory_limit:{}", client_memory.limit_bytes()),
        format!("clients_waiting_for_memory:{}", client_memory.waiting()),
    ];
    let memory = vec![
        format!("used_memory:{}", resident_bytes()),
        format!("used_memory_dataset:{}", store.memory_bytes()),
        format!("maxmemory:{}", store_bytes_max(node)),
    ];
    let stats = vec![
        format!("total_connections_received:{connections}"),
        format!("total_commands_processed:{requests}"),
        format!("evicted_clients:{}", client_memory.evictions()),
    ];
    [
        ("Server", server_section(node)),
        ("Clients", clients),
        ("Memory", memory),
        ("Persistence", vec!["loading:0".to_owned(), "aof_enabled:1".to_owned()]),
        ("Stats", stats),
        ("Replication", topology::replication(node, &status)),
        ("Sentinel", topology::sentinel(node)),
        ("Cluster", topology::cluster(node)),
        ("Raft", raft_section(node, &status)),
        ("Keyspace", vec![format!("db0:keys={},expires={},avg_ttl=0", store.keys, store.expiring)]),
    ]
}

fn server_section(node: &Node) -> Vec<String> {
    let uptime_s = node.started.elapsed().as_secs();
    let port = node.config.client_listen.rsplit(':').next().unwrap_or_default();
    let time_of_day_ms = node.server.read(|server| {
        server.log_time().0.saturating_add_signed(server.cluster().time_offset_ms().unwrap_or(0))
    });
    vec![
        format!("redis_version:{REDIS_VERSION}"),
        format!("redis_mode:{}", topology::mode(node)),
        format!("raft_server_version:{}", env!("CARGO_PKG_VERSION")),
        format!("process_id:{}", std::process::id()),
        // A new run id tells clients that their cached scripts are gone.
        format!("run_id:{:040x}", node.peers.identity().run_id),
        format!("tcp_port:{port}"),
        format!("auth_required:{}", u8::from(node.auth.directory.requires_authentication())),
        // The cluster's time and not the host's, because that decides what has expired.
        format!("server_time_usec:{}", time_of_day_ms * 1000),
        format!("uptime_in_seconds:{uptime_s}"),
        format!("uptime_in_days:{}", uptime_s / (24 * 60 * 60)),
    ]
}

fn raft_section(node: &Node, status: &StatusReport) -> Vec<String> {
    let role = match status.role {
        RoleName::Leader => "leader",
        RoleName::Follower => "follower",
        RoleName::Candidate => "candidate",
        RoleName::PreCandidate => "pre-candidate",
    };
    let leader = status.leader.map_or("none".to_owned(), |leader| leader.to_string());
    let mut lines = vec![
        format!("raft_server:{}", status.server),
        format!("raft_cluster:{}", status.cluster),
        format!("raft_cluster_version:{}", node.server.read(|it| it.cluster().version())),
        format!("raft_role:{role}"),
        format!("raft_term:{}", status.term),
        format!("raft_leader:{leader}"),
        format!("raft_commit_index:{}", status.commit),
        format!("raft_applied_index:{}", status.applied),
        format!("raft_last_index:{}", status.last_index),
        format!("raft_durable_index:{}", status.durable_index),
        format!("raft_first_index:{}", status.first_index),
        format!("raft_snapshot_index:{}", status.snapshot),
        format!("raft_snapshot_bytes:{}", status.snapshot_bytes),
        format!("raft_disk_full:{}", u8::from(status.disk_full)),
    ];
    for peer in &status.peers {
        let matched = peer.match_index.map_or(String::new(), |index| format!(",match={index}"));
        lines.push(format!("raft_peer{}:state={}{matched}", peer.id, peer.state));
    }
    lines
}

/// The process's resident memory; 0 on systems without `/proc`.
fn resident_bytes() -> u64 {
    let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
    let kib = status.lines().find_map(|line| line.strip_prefix("VmRSS:")?.strip_suffix("kB"));
    kib.and_then(|kib| kib.trim().parse::<u64>().ok()).unwrap_or(0) * 1024
}
