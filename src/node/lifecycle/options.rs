//! Turns the configuration, in milliseconds and bytes, into the options of the server's parts.

use std::collections::BTreeMap;

use crate::config::ServerConfig;
use crate::config::limits::{self, TICK_MS};
use crate::config::memory::{MemoryPlan, Pool, is_set};
use crate::kv::database::Database;
use crate::raft;
use crate::raft::types::ServerId;
use crate::server::{ScaledThresholds, gateway};
use crate::storage::directory::ExpectedIdentity;

/// The identity that the data directory must have according to the configuration.
pub fn expected(config: &ServerConfig) -> ExpectedIdentity {
    let membership = config.blocks().into_keys().map(ServerId).collect();
    ExpectedIdentity {
        cluster_id: config.cluster.clone(),
        server_id: ServerId(config.id),
        membership,
    }
}

pub fn server_options(
    config: &ServerConfig,
    plan: &MemoryPlan,
) -> (raft::Options, gateway::Options) {
    let ticks = |ms: u64| u32::try_from(ms.div_ceil(TICK_MS)).expect("timeouts were validated");
    let raft_options = raft::Options {
        heartbeat_ticks: ticks(config.raft.heartbeat_ms),
        election_min_ticks: ticks(config.raft.election_ms[0]),
        election_max_ticks: ticks(config.raft.election_ms[1]),
        append_bytes_max: limits::APPEND_BYTES_MAX,
        window_bytes_max: window_bytes(plan),
        quick_commits: limits::THRIFTY_COMMITS_PER_TICK,
        backlog_bytes_max: config.limits.uncommitted_bytes,
        snapshots: snapshot_options(config, plan),
    };
    let gateway_options = gateway::Options {
        pending_bytes_max: config.limits.gateway_bytes,
        deadline_ticks: config.limits.request_deadline_ms.div_ceil(TICK_MS),
        resend_ticks: resend_ticks(config.raft.election_ms[1], config.limits.request_deadline_ms),
        backoff_ticks: 2,
        forward_bytes_max: limits::FORWARD_BYTES_MAX,
        store_bytes_max: plan.bytes(Pool::Store),
        database_bytes_max: database_limits(config),
    };
    (raft_options, gateway_options)
}

fn database_limits(config: &ServerConfig) -> BTreeMap<Database, u64> {
    let database = |number| Database::try_from(number).expect("the file has been validated");
    config.limits.database_limits().map(|(number, bytes)| (database(number), bytes)).collect()
}

/// If writes timed out before they were resent, one lost message would fail all later writes.
fn resend_ticks(election_ms: u64, deadline_ms: u64) -> u64 {
    election_ms.min(deadline_ms / 2).div_ceil(TICK_MS)
}

fn snapshot_options(config: &ServerConfig, plan: &MemoryPlan) -> raft::SnapshotOptions {
    let storage = &config.storage;
    let log = plan.log;
    let feed_tail_bytes = limits::REPLICATED_TAIL_BYTES_MIN.min(plan.bytes(Pool::Log) / 6);
    raft::SnapshotOptions {
        log_bytes_max: log.snapshot_bytes,
        log_entries_max: storage.snapshot_entries,
        age_ticks_max: storage.snapshot_age_s.saturating_mul(1000) / TICK_MS,
        retry_ticks: limits::SNAPSHOT_RETRY_MS / TICK_MS,
        tail_bytes: log.tail_bytes,
        // A FEED reads its changes a moment after they were applied.
        fully_replicated_tail_bytes: log.tail_bytes.max(feed_tail_bytes),
        forget_entries_max: limits::COMPACTION_STEP_ENTRIES,
        catch_up_bytes_max: plan.bytes(Pool::Log).min(limits::LOG_CATCH_UP_BYTES_MAX),
        chunk_bytes: limits::SNAPSHOT_CHUNK_BYTES,
        window_bytes_max: limits::SNAPSHOT_WINDOW_BYTES_MAX.min(window_bytes(plan) as u64),
    }
}

/// A setting keeps its meaning, whether it comes from a file or from a program that embeds us.
pub fn scaled_thresholds(config: &ServerConfig) -> ScaledThresholds {
    ScaledThresholds {
        bytes: config.storage.snapshot_bytes == limits::SNAPSHOT_LOG_BYTES
            && !is_set(config, "storage.snapshot_bytes"),
        entries: config.storage.snapshot_entries == limits::SNAPSHOT_LOG_ENTRIES
            && !is_set(config, "storage.snapshot_entries"),
    }
}

/// A follower holds what is in flight to it, and is taken to be as large as its leader.
fn window_bytes(plan: &MemoryPlan) -> usize {
    limits::WINDOW_BYTES_MAX.min(plan.size(Pool::Log) / 2)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_is_resent_before_even_the_shortest_deadline() {
        assert_eq!([500, 5000].map(|deadline_ms| resend_ticks(500, deadline_ms)), [25, 50]);
    }
}
