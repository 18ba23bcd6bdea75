//! The problems with memory, and with the other limit on clients: their connections.

use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use crate::config::memory::{Pool, WhenFull};
use crate::kv::database::DatabaseSet;
use crate::node::context::Node;
use crate::node::services::problems::Problem;
use crate::raft::types::ServerId;
use crate::server::Server;

/// A warning is due once this much of a limit is used.
const NEARLY_FULL_PERCENT: u64 = 80;

/// For how long a pool is listed after it was full.
const FULL_POOL_LISTED: Duration = Duration::from_secs(15);

pub fn problems(node: &Node, out: &mut Vec<Problem>) {
    if node.conditions.is_fragmented.load(Relaxed) {
        let what = "memory is fragmented and nearly used up, so writes that need more are refused";
        let advice = "delete keys, add memory or restart this server";
        out.push(Problem::error("memory-fragmented", what, advice));
    }
    out.extend(node.server.read(full_store));
    out.extend(node.server.read(full_databases));
    out.extend(node.server.read(small_read_replicas));
    out.extend(full_pools(node));
    let excess = node.memory.gauge.plan.warning();
    out.extend(excess.map(|(what, advice)| Problem::warning("memory-settings", what, advice)));

    let open = node.clients.count();
    let allowed = node.clients.connections_max;
    let wanted = node.config.limits.connections;
    if is_nearly_full(open as u64, allowed as u64) {
        let what = format!("{open} of at most {allowed} client connections are open");
        let advice = "look for a leak with `CLIENT LIST`, or raise [limits] connections";
        out.push(Problem::warning("many-connections", what, advice));
    }
    if allowed < wanted {
        let what = format!(
            "connections={allowed} instead of {wanted} (limits.connections): the system allows \
             too few open files"
        );
        let advice = "raise `ulimit -n` or lower the setting, and restart the server";
        out.push(Problem::warning("open-files", what, advice));
    }
}

fn full_pools(node: &Node) -> Option<Problem> {
    let describe = |pool: Pool| match pool.when_full() {
        WhenFull::Wait => format!("requests have waited for the pool {}", pool.name()),
        WhenFull::Drop => format!("the pool {} has dropped data for clients", pool.name()),
        WhenFull::Refuse => format!("the pool {} has refused clients", pool.name()),
    };
    let full = Pool::all().filter(|pool| node.memory.shares.was_full(*pool, FULL_POOL_LISTED));
    let what = Vec::from_iter(full.map(describe)).join(", and ");
    let advice = "find the load with `INFO memory` and `SLOWLOG GET` and reduce it, or add memory";
    (!what.is_empty()).then(|| Problem::warning("memory-pool", what, advice))
}

fn is_nearly_full(used: u64, limit: u64) -> bool {
    used.saturating_mul(100) > limit.saturating_mul(NEARLY_FULL_PERCENT)
}

fn full_store(server: &Server) -> Option<Problem> {
    let used = server.store_memory_bytes();
    let limit = server.gateway().options().store_bytes_max;
    let advice = "delete keys, or add memory and raise [limits] store_bytes on every server";
    if server.gateway().store_is_full() {
        let what = format!(
            "keys and values have reached their limit of {limit} bytes, so writes that need \
             memory are refused"
        );
        return Some(Problem::error("memory-full", what, advice));
    }
    let what = format!("keys and values take {used} of at most {limit} bytes");
    is_nearly_full(used, limit).then(|| Problem::warning("memory-low", what, advice))
}

/// One problem for the databases that are full, and one for those that nearly are.
fn full_databases(server: &Server) -> Vec<Problem> {
    let mut full = Vec::new();
    let mut nearly_full = Vec::new();
    for (database, usage) in server.gateway().database_usage(DatabaseSet::ALL) {
        let limit = usage.limit_bytes;
        if usage.is_full() {
            full.push(format!("database {database} has reached its limit of {limit} bytes"));
        } else if is_nearly_full(usage.used_bytes, limit) {
            let used = usage.used_bytes;
            nearly_full.push(format!("database {database} takes {used} of at most {limit} bytes"));
        }
    }
    let advice = "delete keys there, or raise [limits] database_bytes on every server";
    let mut problems = Vec::new();
    if !full.is_empty() {
        let what = format!("{}, so writes that add data there are refused", full.join(", and "));
        problems.push(Problem::error("database-full", what, advice));
    }
    if !nearly_full.is_empty() {
        problems.push(Problem::warning("database-low", nearly_full.join(", and "), advice));
    }
    problems
}

/// The leader reports them too, because such a replica may have run out of memory already.
fn small_read_replicas(server: &Server) -> Vec<Problem> {
    let raft = server.raft();
    let limits = server.cluster().member_budgets();
    let problem = |id: ServerId| {
        let needed = raft.membership().servers().filter_map(|it| limits.store_bytes(it.0)).min()?;
        let limit = limits.store_bytes(id.0).filter(|it| *it < needed && needed < u64::MAX)?;
        let what = format!(
            "read replica {id} can hold a store of {limit} bytes, but the voters allow {needed}"
        );
        let advice = "give it more memory, or lower [limits] store_bytes on the voters";
        Some(Problem::warning("small-read-replica", what, advice).about(id.0))
    };
    let replicas = server.read_replicas().filter(|id| raft.is_leader() || *id == raft.id());
    replicas.filter_map(problem).collect()
}
