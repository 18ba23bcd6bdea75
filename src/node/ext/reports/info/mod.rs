//! INFO, in the format that Redis clients parse: sections of `name:value` lines.
//!
//! A field of Redis for which this server has no true value is left out, unless another field
//! implies it: a tool that sees `role:slave` or `aof_enabled:1` reads the related fields unchecked.

mod resources;
mod statistics;

use std::sync::atomic::Ordering::Relaxed;

pub use self::resources::{memory_stats, used_and_peak_bytes};
pub use self::statistics::{latency_histograms, reset as reset_statistics};
use super::databases::{self, DatabaseFigures};
use crate::config::limits::TICK_MS;
use crate::kv::bytes::Bytes;
use crate::kv::cluster::ClusterVersion;
use crate::node::commands::saving::last_save_unix_s;
use crate::node::commands::status::status;
use crate::node::context::Node;
use crate::node::ext::sentinel::topology::topology;
use crate::protocol::introspect::StatusReport;

/// A section's name, and the function that makes its lines.
type Section = (&'static str, fn(&Node, &StatusReport) -> Vec<String>);

const SECTIONS: [Section; 15] = [
    ("Server", |node, _| {
        let mode = if node.config.redis.cluster_mode { "cluster" } else { "standalone" };
        server_section(node, mode, &node.config.client_listen)
    }),
    ("Clients", resources::clients),
    ("Memory", |node, _| resources::memory(node)),
    ("Persistence", persistence_section),
    ("Stats", |node, _| statistics::stats(node)),
    ("Replication", replication_section),
    ("CPU", |_, _| resources::cpu()),
    ("Modules", |_, _| Vec::new()),
    ("Commandstats", |node, _| statistics::command_stats(node)),
    ("Errorstats", |node, _| statistics::error_stats(node)),
    ("Sentinel", |node, _| topology(node, false).sentinel_info()),
    ("Cluster", |node, _| {
        vec![format!("cluster_enabled:{}", u8::from(node.config.redis.cluster_mode))]
    }),
    ("Raft", raft_section),
    ("Databases", |node, _| databases_section(node)),
    ("Keyspace", |node, _| keyspace_section(node)),
];

/// What the Sentinel port reports.
const SENTINEL_SECTIONS: [Section; 5] = [
    ("Server", |node, _| {
        server_section(node, "sentinel", node.config.sentinel_listen.as_deref().unwrap_or_default())
    }),
    ("Clients", resources::clients),
    ("Stats", |node, _| statistics::stats(node)),
    ("CPU", |_, _| resources::cpu()),
    ("Sentinel", |node, _| topology(node, true).sentinel_info()),
];

/// The lines of the requested sections. As in Redis, the default is all but `commandstats`.
pub fn info(node: &Node, requested: &[Bytes]) -> Vec<String> {
    // Clients take a server that answers INFO SENTINEL for a Sentinel, and then send it no data.
    let is_sentinel = |name: &Bytes| name.eq_ignore_ascii_case(b"sentinel");
    if !requested.is_empty() && requested.iter().all(is_sentinel) {
        return Vec::new();
    }
    select(node, &SECTIONS, requested)
}

/// INFO on the Sentinel port.
pub fn sentinel_info(node: &Node, requested: &[Bytes]) -> Vec<String> {
    select(node, &SENTINEL_SECTIONS, requested)
}

fn select(node: &Node, sections: &[Section], requested: &[Bytes]) -> Vec<String> {
    let names = |name: &str| requested.iter().any(|it| it.eq_ignore_ascii_case(name.as_bytes()));
    let wants_all = names("all") || names("everything");
    let wants_default = requested.is_empty() || names("default");
    let is_wanted = |name| wants_all || names(name) || wants_default && name != "Commandstats";
    let status = status(node);
    let mut lines = Vec::new();
    for (name, body) in sections.iter().filter(|(name, _)| is_wanted(*name)) {
        if !lines.is_empty() {
            lines.push(String::new());
        }
        lines.push(format!("# {name}"));
        lines.extend(body(node, &status));
    }
    lines
}

/// The memory limit for keys and values. As in Redis, 0 means none.
pub fn store_bytes_max(node: &Node) -> u64 {
    let bytes = node.server.read(|server| server.gateway().options().store_bytes_max);
    match node.settings.max_memory_bytes() {
        0 if bytes == u64::MAX => 0,
        0 => bytes,
        max_memory_bytes => bytes.min(max_memory_bytes),
    }
}

/// The port in a listen address.
pub fn port_of(listen: &str) -> &str {
    listen.rsplit(':').next().unwrap_or_default()
}

/// The snapshot is what Redis calls the RDB file, and the journal is its append-only file. Nothing
/// rewrites the journal.
fn persistence_section(node: &Node, status: &StatusReport) -> Vec<String> {
    let (has_changes, is_saving) = node.server.read(|server| {
        let snapshots = server.raft().snapshots();
        (snapshots.has_commands_after_newest(), snapshots.is_being_written())
    });
    let changes = if has_changes { status.applied.saturating_sub(status.snapshot) } else { 0 };
    let disk_bytes = node.server.measurements.disk_used_bytes.load(Relaxed);
    let outcome = |has_failed| if has_failed { "err" } else { "ok" };
    vec![
        "loading:0".to_owned(),
        "async_loading:0".to_owned(),
        format!("rdb_changes_since_last_save:{changes}"),
        format!("rdb_bgsave_in_progress:{}", u8::from(is_saving)),
        format!("rdb_last_save_time:{}", last_save_unix_s(node)),
        format!("rdb_last_bgsave_status:{}", outcome(node.snapshot_files.last_save().has_failed)),
        format!("rdb_saves:{}", node.server.measurements.snapshots_saved.load(Relaxed)),
        "aof_enabled:1".to_owned(),
        "aof_rewrite_in_progress:0".to_owned(),
        "aof_rewrite_scheduled:0".to_owned(),
        "aof_last_rewrite_time_sec:-1".to_owned(),
        "aof_current_rewrite_time_sec:-1".to_owned(),
        "aof_last_bgrewrite_status:ok".to_owned(),
        "aof_rewrites:0".to_owned(),
        format!("aof_last_write_status:{}", outcome(status.disk_full)),
        format!("aof_current_size:{}", disk_bytes.max(status.snapshot_bytes)),
        format!("aof_base_size:{}", status.snapshot_bytes),
        "aof_pending_rewrite:0".to_owned(),
        "aof_buffer_length:0".to_owned(),
        "aof_pending_bio_fsync:0".to_owned(),
        "aof_delayed_fsync:0".to_owned(),
    ]
}

fn replication_section(node: &Node, status: &StatusReport) -> Vec<String> {
    let silent_s = node.server.read(|server| server.silent_ticks()) * TICK_MS / 1000;
    let mut lines = topology(node, false).role_info(silent_s);
    lines.extend([
        "connected_slaves:0".to_owned(),
        "master_failover_state:no-failover".to_owned(),
        // All servers of a cluster share one history, whose offsets are the log's indexes.
        format!("master_replid:{}", sha1_smol::Sha1::from(&status.cluster).digest()),
        format!("master_replid2:{:040}", 0),
        format!("master_repl_offset:{}", status.applied),
        "second_repl_offset:-1".to_owned(),
        "repl_backlog_active:0".to_owned(),
        "repl_backlog_size:0".to_owned(),
        "repl_backlog_first_byte_offset:0".to_owned(),
        "repl_backlog_histlen:0".to_owned(),
    ]);
    lines
}

/// No name here starts with `db`, which tools take for a line of the keyspace.
fn databases_section(node: &Node) -> Vec<String> {
    let line = |DatabaseFigures { database, keys, memory_bytes, limit_bytes }| {
        let limit_bytes = limit_bytes.unwrap_or(0);
        format!("database_{database}:keys={keys},bytes={memory_bytes},limit={limit_bytes}")
    };
    databases::in_use(node).into_iter().map(line).collect()
}

/// One line for each database that has keys. Tools divide by that number.
fn keyspace_section(node: &Node) -> Vec<String> {
    let counts =
        node.stats.key_counts.iter().map(|(keys, due)| (keys.load(Relaxed), due.load(Relaxed)));
    let shown = counts.enumerate().filter(|(_, (keys, _))| *keys > 0);
    let line = |(number, (keys, due))| format!("db{number}:keys={keys},expires={due},avg_ttl=0");
    shown.map(line).collect()
}

fn server_section(node: &Node, mode: &str, listen: &str) -> Vec<String> {
    let uptime_s = node.started.elapsed().as_secs();
    let port = port_of(listen);
    let uname = rustix::system::uname();
    let system = [uname.sysname(), uname.release(), uname.machine()];
    let [file, executable] = [&node.config.file, &std::env::current_exe().unwrap_or_default()]
        .map(|path| path.to_string_lossy().replace(char::is_control, "?"));
    let time_of_day_ms = node.server.read(|server| {
        server.log_time().0.saturating_add_signed(server.cluster().time_offset_ms().unwrap_or(0))
    });
    let version = node.server.read(|server| server.cluster().version());
    vec![
        format!(
            "redis_version:{}",
            version.max(ClusterVersion::OLDEST_SERVED).redis_version().text
        ),
        "redis_git_sha1:00000000".to_owned(), // what Redis shows if it does not know
        "redis_git_dirty:0".to_owned(),
        format!("redis_mode:{mode}"),
        format!("raft_server_version:{}", env!("CARGO_PKG_VERSION")),
        format!("raft_server_optimized:{}", u8::from(!cfg!(unoptimized))),
        format!("os:{}", system.map(|part| part.to_string_lossy()).join(" ")),
        format!("arch_bits:{}", usize::BITS),
        format!("process_id:{}", std::process::id()),
        // A new run id tells clients that their cached scripts are gone.
        format!("run_id:{:040x}", node.peers.identity().run_id),
        format!("tcp_port:{port}"),
        format!("auth_required:{}", u8::from(node.auth.directory.requires_authentication())),
        // The cluster's time and not the host's, because that decides what has expired.
        format!("server_time_usec:{}", time_of_day_ms * 1000),
        format!("uptime_in_seconds:{uptime_s}"),
        format!("uptime_in_days:{}", uptime_s / (24 * 60 * 60)),
        format!("hz:{}", 1000 / TICK_MS),
        format!("configured_hz:{}", 1000 / TICK_MS),
        format!("executable:{executable}"),
        format!("config_file:{file}"),
    ]
}

fn raft_section(node: &Node, status: &StatusReport) -> Vec<String> {
    let leader = status.leader.map_or("none".to_owned(), |leader| leader.to_string());
    let mut lines = vec![
        format!("raft_server:{}", status.server),
        format!("raft_cluster:{}", status.cluster),
        format!("raft_cluster_version:{}", node.server.read(|it| it.cluster().version())),
        format!("raft_role:{}", status.role),
        format!("raft_term:{}", status.term),
        format!("raft_leader:{leader}"),
        format!("raft_commit_index:{}", status.commit),
        format!("raft_applied_index:{}", status.applied),
        format!("raft_last_index:{}", status.last_index),
        format!("raft_last_change_index:{}", node.stats.last_change_index.load(Relaxed)),
        format!("raft_durable_index:{}", status.durable_index),
        format!("raft_first_index:{}", status.first_index),
        format!("raft_snapshot_index:{}", status.snapshot),
        format!("raft_snapshot_bytes:{}", status.snapshot_bytes),
        format!("raft_disk_full:{}", u8::from(status.disk_full)),
    ];
    if let Some(budget) = node.server.read(|it| it.cluster().budget_in_force()) {
        lines.push(format!("raft_entry_time_ms:{}", budget.time_ms));
        lines.push(format!("raft_entry_memory_bytes:{}", budget.memory_bytes));
    }
    for peer in &status.peers {
        let matched = peer.match_index.map_or(String::new(), |index| format!(",match={index}"));
        lines.push(format!("raft_peer{}:state={}{matched}", peer.id, peer.state));
    }
    lines
}
