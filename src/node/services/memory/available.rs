//! How much memory this server has, and its plan for that memory.

use std::env;
use std::path::Path;

use rustix::process::{Resource, getrlimit};

use super::cgroup;
use crate::config::memory::{MemoryPlan, Pool};
use crate::config::naming::host;
use crate::config::{LimitsSection, Origin, ServerConfig};
use crate::node::services::stats::process::{system_memory, system_memory_bytes};

/// A resource limit also counts the threads' stacks in full, although little of them is ever used.
const STACKS_BYTES: u64 = 64 << 20;

/// Servers whose peer addresses have the same host share its memory equally.
pub fn plan(config: &ServerConfig) -> MemoryPlan {
    let own_host = host(&config.member().peer);
    let servers = config.members.iter().filter(|member| host(&member.peer) == own_host).count();
    MemoryPlan::new(memory_bytes(servers as u64), config)
}

/// Lowers the default limits to what the plan allows, so that CONFIG GET shows those in force.
pub fn fit_to_memory(mut config: ServerConfig) -> ServerConfig {
    let plan = plan(&config);
    let is_default = |key| config.origin(&format!("limits.{key}_bytes")) == Some(Origin::Default);
    let defaults = ["request", "transaction", "line", "value"].map(is_default);
    let LimitsSection { request_bytes, transaction_bytes, line_bytes, value_bytes, .. } =
        &mut config.limits;
    let sizes = [request_bytes, transaction_bytes, line_bytes, value_bytes];
    for (bytes, _) in sizes.into_iter().zip(defaults).filter(|(_, is_default)| *is_default) {
        *bytes = plan.request_bytes_max().min(*bytes);
    }
    config.limits.feed_history_bytes = plan.ceiling_bytes(Pool::Changes);
    config.limits.uncommitted_bytes = plan.log.backlog_bytes as usize;
    config
}

/// The memory beyond which the system ends this process, if it has the host to itself.
pub fn hard_limit_bytes() -> u64 {
    memory_bytes(1)
}

/// The part of that memory which no other process of the host or the container uses now.
pub fn unused_bytes() -> u64 {
    let Some(system) = system_memory() else { return hard_limit_bytes() };
    let machine = Some(system.available_memory()).filter(|bytes| *bytes > 0);
    let container = system.cgroup_limits().map(|it| it.total_memory.saturating_sub(it.rss));
    machine.into_iter().chain(container).fold(hard_limit_bytes(), u64::min)
}

/// Whether a resource limit can end the server long before it has used the memory of its plan.
///
/// The plan relies on the variables that `main` sets under such a limit. The allocators ignore them
/// in a privileged program, and may then map about twice the memory that they use.
pub fn is_limit_unsafe() -> bool {
    let is_ignored = env::var_os("MIMALLOC_ARENA_EAGER_COMMIT").is_some_and(|it| it == "0")
        && mimalloc::option_is_enabled(mimalloc::sys::mi_option_arena_eager_commit);
    is_ignored
        && resource_limit_bytes().is_some_and(|bytes| bytes / 2 < host_bytes().unwrap_or(u64::MAX))
}

/// A share of the host's memory; `u64::MAX` if that is unknown. A resource limit, such as
/// `ulimit -d`, is not shared.
fn memory_bytes(servers: u64) -> u64 {
    let share = host_bytes().map_or(u64::MAX, |bytes| bytes / servers);
    let usable = |bytes: u64| bytes.saturating_sub(STACKS_BYTES).max(bytes / 4);
    resource_limit_bytes().map(usable).into_iter().fold(share, u64::min)
}

/// The machine's memory, or its cgroup's limit.
fn host_bytes() -> Option<u64> {
    system_memory_bytes().into_iter().chain(cgroup::memory_limit_bytes(Path::new("/"))).min()
}

fn resource_limit_bytes() -> Option<u64> {
    [Resource::Data, Resource::As].into_iter().filter_map(|it| getrlimit(it).current).min()
}
