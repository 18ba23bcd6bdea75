//! Turns the configuration, in milliseconds and bytes, into the options of the server's parts.

use std::path::Path;

use rustix::process::{Resource, getrlimit};

use crate::config::limits::{self, TICK_MS};
use crate::config::{LimitsSection, Member, Origin, ServerConfig};
use crate::kv::budget::EntryBudget;
use crate::node::ext::memory::cgroup;
use crate::raft;
use crate::raft::types::ServerId;
use crate::server::gateway;
use crate::storage::directory::ExpectedIdentity;

/// The default memory budget of all connections together, on a machine with enough memory.
const CLIENT_MEMORY_BYTES_MAX: usize = 128 * 1024 * 1024;

/// By default keys and values may take one part in this many of the memory. They exist twice while
/// a snapshot is installed, or written under heavy overwriting, and the log needs memory too.
const STORE_MEMORY_SHARE: u64 = 3;

/// By default the client connections may take one part in this many of the memory.
const CLIENT_MEMORY_SHARE: u64 = 8;

/// By default one request may take one part in this many of the memory. It is held as received, as
/// a log entry, in the journal's buffer and in the store.
const REQUEST_MEMORY_SHARE: u64 = 5;

/// A resource limit also counts the threads' stacks in full, although little of them is ever used.
const STACK_RESERVE_BYTES: u64 = 64 << 20;

/// Lowers the default limits on requests where a single one could exhaust the memory.
pub fn fit_to_memory(mut config: ServerConfig) -> ServerConfig {
    let bytes_max = default_request_bytes_max(memory_bytes(&config));
    let is_default = |key| config.origin(&format!("limits.{key}_bytes")) == Some(Origin::Default);
    let defaults = ["request", "transaction", "line", "value"].map(is_default);
    let LimitsSection { request_bytes, transaction_bytes, line_bytes, value_bytes, .. } =
        &mut config.limits;
    let sizes = [request_bytes, transaction_bytes, line_bytes, value_bytes];
    for (bytes, _) in sizes.into_iter().zip(defaults).filter(|(_, is_default)| *is_default) {
        *bytes = bytes_max.min(*bytes);
    }
    config
}

fn default_request_bytes_max(memory_bytes: u64) -> usize {
    let share = usize::try_from(memory_bytes / REQUEST_MEMORY_SHARE).unwrap_or(usize::MAX);
    share.max(limits::USUAL_REQUEST_BYTES_MAX)
}

/// The identity that the data directory must have according to the configuration.
pub fn expected(config: &ServerConfig) -> ExpectedIdentity {
    let membership = config.blocks().into_keys().map(ServerId).collect();
    ExpectedIdentity {
        cluster_id: config.cluster.clone(),
        server_id: ServerId(config.id),
        membership,
    }
}

pub fn server_options(config: &ServerConfig) -> (raft::Options, gateway::Options) {
    let ticks = |ms: u64| u32::try_from(ms.div_ceil(TICK_MS)).expect("timeouts were validated");
    let memory_bytes = memory_bytes(config);
    let raft_options = raft::Options {
        heartbeat_ticks: ticks(config.raft.heartbeat_ms),
        election_min_ticks: ticks(config.raft.election_ms[0]),
        election_max_ticks: ticks(config.raft.election_ms[1]),
        append_bytes_max: limits::APPEND_BYTES_MAX,
        window_bytes_max: limits::WINDOW_BYTES_MAX,
        quick_commits: limits::THRIFTY_COMMITS_PER_TICK,
        backlog_bytes_max: config.limits.uncommitted_bytes,
        snapshots: snapshot_options(config, memory_bytes),
    };
    let gateway_options = gateway::Options {
        pending_bytes_max: config.limits.gateway_bytes,
        deadline_ticks: config.limits.request_deadline_ms.div_ceil(TICK_MS),
        resend_ticks: resend_ticks(config.raft.election_ms[1], config.limits.request_deadline_ms),
        backoff_ticks: 2,
        forward_bytes_max: limits::FORWARD_BYTES_MAX,
        store_bytes_max: store_bytes_max(config.limits.store_bytes, memory_bytes),
    };
    (raft_options, gateway_options)
}

/// If writes timed out before they were resent, one lost message would fail all later writes.
fn resend_ticks(election_ms: u64, deadline_ms: u64) -> u64 {
    election_ms.min(deadline_ms / 2).div_ceil(TICK_MS)
}

/// A restart reads the whole log after the snapshot into memory, so in a small container the log
/// must stay shorter than configured.
fn snapshot_options(config: &ServerConfig, memory_bytes: u64) -> raft::SnapshotOptions {
    let storage = &config.storage;
    let tail_bytes = storage.log_tail_bytes.min(memory_bytes / 32);
    raft::SnapshotOptions {
        log_bytes_max: storage.log_bytes_max().min(memory_bytes / 16),
        log_entries_max: storage.snapshot_entries,
        age_ticks_max: storage.snapshot_age_s.saturating_mul(1000) / TICK_MS,
        retry_ticks: limits::SNAPSHOT_RETRY_MS / TICK_MS,
        tail_bytes,
        // A FEED reads its changes a moment after they were applied.
        settled_tail_bytes: tail_bytes.max(limits::REPLICATED_TAIL_BYTES_MIN),
        forget_entries_max: limits::COMPACTION_STEP_ENTRIES,
        catch_up_bytes_max: limits::LOG_CATCH_UP_BYTES_MAX.min(memory_bytes / 8),
        chunk_bytes: limits::SNAPSHOT_CHUNK_BYTES,
        window_bytes_max: limits::SNAPSHOT_WINDOW_BYTES_MAX,
    }
}

pub fn client_memory_bytes(config: &ServerConfig) -> usize {
    match config.limits.client_memory_bytes {
        0 => default_client_memory_bytes(&config.limits, memory_bytes(config)),
        configured => configured,
    }
}

fn default_client_memory_bytes(limits: &LimitsSection, memory_bytes: u64) -> usize {
    let share = usize::try_from(memory_bytes / CLIENT_MEMORY_SHARE).unwrap_or(usize::MAX);
    // A few of the largest requests or replies fit at once. On a small machine they take turns.
    let largest = limits.request_bytes.max(limits.reply_bytes);
    let bytes_min = largest.min(limits::USUAL_REQUEST_BYTES_MAX);
    share.min(CLIENT_MEMORY_BYTES_MAX.max(4 * largest)).max(bytes_min)
}

/// The most that one entry may take on this server.
pub fn entry_budget(config: &ServerConfig) -> EntryBudget {
    let memory_bytes = memory_bytes(config);
    let bytes = match config.limits.entry_memory_bytes {
        0 => default_entry_memory_bytes(config.limits.store_bytes, memory_bytes),
        configured => configured,
    };
    if bytes > memory_bytes / 2 {
        log::warn!(
            "limits.entry_memory_bytes is {bytes}, which is more than half of the available \
             memory: one request may kill this server"
        );
    }
    EntryBudget::new(config.limits.entry_time_ms, bytes)
}

/// An operator who limits the store may know of a limit on the memory that the server cannot see.
fn default_entry_memory_bytes(store_bytes: u64, memory_bytes: u64) -> u64 {
    let memory_bytes = match store_bytes {
        0 => memory_bytes,
        _ => memory_bytes.min(store_bytes.saturating_mul(STORE_MEMORY_SHARE)),
    };
    // Whole MiB, because a machine's memory differs by a few pages from one boot to the next.
    let share = (memory_bytes / limits::ENTRY_MEMORY_SHARE + (1 << 19)) >> 20 << 20;
    share.clamp(limits::ENTRY_MEMORY_BYTES_MIN, limits::ENTRY_MEMORY_BYTES)
}

fn store_bytes_max(configured: u64, memory_bytes: u64) -> u64 {
    if configured > memory_bytes {
        log::warn!("limits.store_bytes is {configured}, which is more than the available memory");
    }
    match (configured, memory_bytes) {
        (0, u64::MAX) => u64::MAX,
        (0, _) => memory_bytes / STORE_MEMORY_SHARE,
        _ => configured,
    }
}

/// This server's share of the machine's memory, or of its cgroup's limit; `u64::MAX` if unknown.
/// Servers whose peer addresses have the same host share equally. A resource limit, such as
/// `ulimit -d`, is not shared.
fn memory_bytes(config: &ServerConfig) -> u64 {
    let host = |member: &Member| member.peer.rsplit_once(':').map(|(host, _)| host.to_owned());
    let own_host = host(config.member());
    let servers = config.members.iter().filter(|member| host(member) == own_host).count() as u64;
    let mut system = sysinfo::System::new();
    system.refresh_memory();
    let machine = Some(system.total_memory()).filter(|bytes| *bytes > 0);
    // ext::memory
    let limits = machine.into_iter().chain(cgroup::memory_limit_bytes(Path::new("/")));
    let share = limits.min().map_or(u64::MAX, |bytes| bytes / servers);
    let own_limits = [Resource::Data, Resource::As].map(|resource| getrlimit(resource).current);
    let usable = |bytes: u64| bytes.saturating_sub(STACK_RESERVE_BYTES).max(bytes / 4);
    own_limits.into_iter().flatten().map(usable).fold(share, u64::min)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_is_resent_before_even_the_shortest_deadline() {
        assert_eq!([500, 5000].map(|deadline_ms| resend_ticks(500, deadline_ms)), [25, 50]);
    }

    #[test]
    fn only_a_small_machine_lowers_the_default_limit_on_requests() {
        let mib = |memory: u64| default_request_bytes_max(memory << 20) >> 20;
        assert_eq!([16, 160, 320].map(mib), [4, 32, limits::REQUEST_BYTES_MAX >> 20]);
    }

    #[test]
    fn the_default_memory_of_an_entry_follows_the_machine_and_the_limit_on_the_store() {
        let mib =
            |store_bytes, memory_bytes| default_entry_memory_bytes(store_bytes, memory_bytes) >> 20;
        let memories = [1 << 20, 256 << 20, 64 << 30, u64::MAX];
        assert_eq!(memories.map(|memory| mib(0, memory)), [16, 64, 384, 384]);
        assert_eq!([4096, (256 << 20) / 3, u64::MAX].map(|it| mib(it, 1 << 30)), [16, 64, 256]);
    }

    #[test]
    fn the_default_client_memory_follows_the_machine_and_the_largest_reply() {
        let mib =
            |limits: &LimitsSection, memory: u64| default_client_memory_bytes(limits, memory) >> 20;
        let memories = [16 << 20, 256 << 20, 64 << 30, u64::MAX];
        assert_eq!(
            memories.map(|memory| mib(&LimitsSection::default(), memory)),
            [4, 32, 256, 256]
        );
        assert_eq!(
            mib(&LimitsSection { reply_bytes: 128 << 20, ..LimitsSection::default() }, 64 << 30),
            512
        );
        let low = LimitsSection {
            request_bytes: 1 << 20,
            reply_bytes: 1 << 20,
            ..LimitsSection::default()
        };
        assert_eq!(mib(&low, 64 << 30), 128);
    }
}
