//! The parts of INFO about connections, memory and processor time, and MEMORY STATS.

use std::sync::atomic::Ordering::Relaxed;

use super::store_bytes_max;
use crate::kv::reply::Reply;
use crate::node::context::Node;
use crate::node::ext::{client_list, reports};
use crate::node::services::memory::{PoolReport, ServerBytes};
use crate::node::services::stats::process::{ProcessUsage, system_memory_bytes};
use crate::protocol::ClientKind;
use crate::protocol::introspect::StatusReport;
use crate::server::Server;

pub fn clients(node: &Node, status: &StatusReport) -> Vec<String> {
    let mut connected = 0;
    let mut blocked = 0;
    let mut subscribers = 0;
    let mut watching = 0;
    let mut input_bytes_max = 0;
    let mut output_bytes_max = 0;
    let mut tracking = 0;
    for (_, report) in client_list::reports(node) {
        tracking += usize::from(report.session.tracking.is_some());
        connected += 1;
        blocked += usize::from(report.is_blocked);
        subscribers += usize::from(report.kind == ClientKind::Subscriber);
        watching += usize::from(report.session.watched_keys > 0);
        let input = report.session.input;
        input_bytes_max = input_bytes_max.max(input.unparsed_bytes + input.arguments_bytes);
        output_bytes_max = output_bytes_max.max(report.output.unsent_bytes);
    }
    let memory = &node.memory.budget;
    vec![
        format!("connected_clients:{connected}"),
        format!("maxclients:{}", node.clients.connections_max),
        format!("client_recent_max_input_buffer:{input_bytes_max}"),
        format!("client_recent_max_output_buffer:{output_bytes_max}"),
        format!("blocked_clients:{blocked}"),
        format!("tracking_clients:{tracking}"),
        format!("pubsub_clients:{subscribers}"),
        format!("watching_clients:{watching}"),
        format!("pending_requests:{}", status.pending),
        format!("pending_bytes:{}", status.pending_bytes),
        format!("client_memory_used:{}", memory.used_bytes()),
        format!("client_memory_limit:{}", memory.limit_bytes),
        format!("clients_waiting_for_memory:{}", memory.waiting()),
    ]
}

/// The memory of the data and the clients, and its peak, which each call updates. As in Redis,
/// programs compare it with `maxmemory`, so it leaves out what the limit does not govern: the log,
/// the change buffer and fragmentation.
pub fn used_and_peak_bytes(node: &Node) -> (u64, u64) {
    let client_bytes = node.memory.budget.used_bytes() as u64
        + node.memory.gauge.connection_bytes(node.clients.count());
    let used_bytes = node.server.read(Server::store_memory_bytes) + client_bytes;
    (used_bytes, node.stats.peak_used_bytes.fetch_max(used_bytes, Relaxed).max(used_bytes))
}

pub fn memory(node: &Node) -> Vec<String> {
    let process = ProcessUsage::read();
    let (used, peak) = used_and_peak_bytes(node);
    let resident = process.resident_bytes.unwrap_or(used);
    let sizes = [
        ("used_memory", Some(used)),
        ("used_memory_rss", process.resident_bytes),
        ("used_memory_peak", Some(peak)),
        ("used_memory_peak_rss", process.peak_resident_bytes),
        ("total_system_memory", system_memory_bytes()),
        ("maxmemory", Some(store_bytes_max(node))),
    ];
    let mut lines = Vec::new();
    for (name, bytes) in sizes.into_iter().filter_map(|(name, bytes)| Some((name, bytes?))) {
        lines.extend([format!("{name}:{bytes}"), format!("{name}_human:{}", human(bytes))]);
    }
    let dataset = node.server.read(Server::store_memory_bytes);
    let percent = |part: u64, whole: u64| 100.0 * part.min(whole) as f64 / whole.max(1) as f64;
    let (scripts, script_bytes) = node.scripts.usage();
    let [functions, libraries] = node
        .scripts
        .function_counts
        .each_ref()
        .map(|it| it.load(std::sync::atomic::Ordering::Relaxed));
    lines.extend([
        "maxmemory_policy:noeviction".to_owned(),
        format!("number_of_cached_scripts:{scripts}"),
        format!("number_of_functions:{functions}"),
        format!("number_of_libraries:{libraries}"),
        format!("used_memory_scripts:{script_bytes}"),
        format!("used_memory_dataset:{dataset}"),
        format!("used_memory_dataset_perc:{:.2}%", percent(dataset, used)),
        format!("used_memory_overhead:{}", used.saturating_sub(dataset)),
        format!("used_memory_peak_perc:{:.2}%", percent(used, peak)),
        format!("mem_fragmentation_ratio:{:.2}", resident as f64 / used.max(1) as f64),
        format!("mem_fragmentation_bytes:{}", i128::from(resident) - i128::from(used)),
        "mem_allocator:mimalloc".to_owned(),
        format!(
            "active_defrag_running:{}",
            u8::from(node.memory.gauge.is_defragmenting.load(Relaxed))
        ),
        "mem_clients_slaves:0".to_owned(),
        format!("mem_clients_normal:{}", node.memory.budget.used_bytes()),
        format!("memory_limit:{}", node.memory.gauge.plan.memory_bytes),
    ]);
    for pool in reports::memory_pools(node, node.server.read(ServerBytes::of)) {
        let PoolReport { name, used_bytes: used, limit_bytes: limit, when_full } = pool;
        lines.push(format!("pool_{name}:used={used},limit={limit},when_full={when_full}"));
    }
    lines
}

pub fn cpu() -> Vec<String> {
    let process = ProcessUsage::read();
    let times = [("used_cpu_sys", process.system_cpu), ("used_cpu_user", process.user_cpu)];
    let lines = times.map(|(name, time)| Some(format!("{name}:{:.6}", time?.as_secs_f64())));
    // The server starts no other process.
    let children = ["sys", "user"].map(|mode| format!("used_cpu_{mode}_children:0.000000"));
    lines.into_iter().flatten().chain(children).collect()
}

/// MEMORY STATS: figures of the section `memory`, under the names that Redis gives them there.
pub fn memory_stats(node: &Node) -> Reply {
    let (used, peak) = used_and_peak_bytes(node);
    let store = node.server.read(Server::store);
    let figures = [
        ("peak.allocated", peak),
        ("total.allocated", used),
        ("clients.normal", node.memory.budget.used_bytes() as u64),
        ("keys.count", store.keys),
        ("dataset.bytes", node.server.read(Server::store_memory_bytes)),
    ];
    let pairs = figures.into_iter().filter_map(|(name, figure)| {
        Some([Reply::Value(name.into()), Reply::Integer(figure.try_into().ok()?)])
    });
    Reply::Map(pairs.collect())
}

/// A size as Redis writes it: `512B`, `1.50K`, `2.00G`.
fn human(bytes: u64) -> String {
    let units = [(50, 'P'), (40, 'T'), (30, 'G'), (20, 'M'), (10, 'K')];
    match units.into_iter().find(|(bits, _)| bytes >> bits > 0) {
        Some((bits, unit)) => format!("{:.2}{unit}", bytes as f64 / (1_u64 << bits) as f64),
        None => format!("{bytes}B"),
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn sizes_are_written_as_in_redis() {
        let sizes = [0, 1023, 1024, 1536 << 10, 3 << 30].map(super::human);
        assert_eq!(sizes, ["0B", "1023B", "1.00K", "1.50M", "3.00G"]);
    }
}
