//! The metrics of clients' requests, and of what they use up: connections, memory and disk.

use std::sync::atomic::Ordering::Relaxed;

use crate::kv::StopReason;
use crate::node::context::Node;
use crate::node::ext::reports;
use crate::node::ext::reports::databases::DatabaseFigures;
use crate::node::services::memory::ServerBytes;
use crate::node::services::stats::meter::RequestOutcome;
use crate::node::services::stats::requests::CommandTotals;
use crate::node::services::stats::scrape::{Scrape, Value};
use crate::server::gateway::Level;

/// Other commands get their series when they are first used.
const ALWAYS_LISTED: [&str; 2] = ["get", "set"];

pub fn collect(node: &Node, out: &mut Scrape) {
    requests(node, out);
    connections(node, out);
    pubsub(node, out);
    scripts(node, out);
    memory_pools(node, out);
    databases(node, out);
    let (store, store_max, pending, pending_bytes, level) = node.server.read(|server| {
        let gateway = server.gateway();
        let level = server.space().level;
        let store_max = gateway.options().store_bytes_max;
        (server.store(), store_max, gateway.pending_requests(), gateway.pending_bytes(), level)
    });
    out.gauge("pending_requests", "Requests that wait for an answer.", pending as u64);
    out.gauge("pending_bytes", "The size of the pending requests.", pending_bytes as u64);
    let limit = node.config.limits.gateway_bytes as u64;
    out.gauge("pending_limit_bytes", "The size at which requests are refused.", limit);

    out.gauge("keys", "The keys in the store.", store.keys);
    out.counter("expired_keys", "Keys that have expired.", node.stats.expired_keys.load(Relaxed));
    out.counter("expired_leases", "Leases that ran out.", node.stats.expired_leases.load(Relaxed));
    let memory_bytes = node.server.read(|server| server.store_memory_bytes());
    out.gauge("store_memory_bytes", "The memory of keys and values.", memory_bytes);
    out.gauge("store_memory_limit_bytes", "The memory at which writes are refused.", store_max);

    let measured = &node.server.measurements;
    let used = &measured.disk_used_bytes;
    let limit = &measured.disk_limit_bytes;
    out.gauge("disk_used_bytes", "The size of the data directory.", used.load(Relaxed));
    let help = "The size that the quota or the free space allows the directory to reach.";
    out.gauge("disk_limit_bytes", help, limit.load(Relaxed));
    let help = "Whether the disk has no space for writes that grow the store.";
    out.gauge("disk_full", help, (level < Level::Ample).into());
}

fn memory_pools(node: &Node, out: &mut Scrape) {
    let pools = reports::memory_pools(node, node.server.read(ServerBytes::of));
    let used = out.family("memory_pool_bytes", "The memory that each pool uses.");
    pools.iter().for_each(|it| used.add(&[("pool", &it.name)], Value::Gauge(it.used_bytes)));
    let limits = out.family("memory_pool_limit_bytes", "Each pool's share of the memory.");
    pools.iter().for_each(|it| limits.add(&[("pool", &it.name)], Value::Gauge(it.limit_bytes)));
}

fn databases(node: &Node, out: &mut Scrape) {
    let all = reports::databases::in_use(node);
    let mut gauge = |name, help, value: fn(&DatabaseFigures) -> Option<u64>| {
        let family = out.family(name, help);
        for figures in &all {
            if let Some(value) = value(figures) {
                family.add(&[("database", &figures.database.to_string())], Value::Gauge(value));
            }
        }
    };
    gauge("database_keys", "The keys in each database.", |it| Some(it.keys));
    let help = "The memory of each database's keys and values.";
    gauge("database_memory_bytes", help, |it| Some(it.memory_bytes));
    let help = "The memory at which writes to a database are refused.";
    gauge("database_memory_limit_bytes", help, |it| it.limit_bytes);
}

fn scripts(node: &Node, out: &mut Scrape) {
    let stopped = out.family("scripts_stopped", "Scripts that were undone at a limit.");
    for reason in StopReason::ALL {
        let count = node.scripts.stopped(reason);
        stopped.add(&[("reason", reason.name())], Value::Counter(count));
    }
}

fn requests(node: &Node, out: &mut Scrape) {
    let commands: Vec<(String, CommandTotals)> = (node.stats.requests.totals())
        .map(|totals| (totals.name(), totals))
        .filter(|(name, it)| it.latency.count() > 0 || ALWAYS_LISTED.contains(&name.as_str()))
        .collect();
    let requests = out.family("requests", "Requests of clients, by command and outcome.");
    for (command, totals) in &commands {
        for outcome in RequestOutcome::ALL {
            let labels = [("command", command.as_str()), ("outcome", outcome_label(outcome))];
            requests.add(&labels, Value::Counter(totals.count(outcome)));
        }
    }
    let help = "The time from parsing a request until its reply can be sent.";
    let durations = out.family("request_duration_seconds", help);
    for (command, totals) in commands {
        durations.add(&[("command", &command)], Value::Histogram(totals.latency));
    }
}

fn outcome_label(outcome: RequestOutcome) -> &'static str {
    match outcome {
        RequestOutcome::Ok => "ok",
        RequestOutcome::Error => "error",
        RequestOutcome::Refused => "refused",
        RequestOutcome::Unknown => "unknown",
    }
}

fn pubsub(node: &Node, out: &mut Scrape) {
    let pubsub = &node.pubsub;
    let [channels, patterns, shards] = pubsub.names.each_ref().map(|it| it.load(Relaxed));
    out.gauge("pubsub_channels", "Channels with subscribers at this server.", channels + shards);
    out.gauge("pubsub_patterns", "Patterns with subscribers at this server.", patterns);
    let help = "Messages passed to subscribers, once for each subscription.";
    out.counter("pubsub_messages", help, pubsub.delivered.load(Relaxed));
    let help = "Subscribers that were disconnected because they would have missed a message.";
    out.counter("pubsub_disconnections", help, pubsub.disconnected.load(Relaxed));
}

fn connections(node: &Node, out: &mut Scrape) {
    let clients = &node.clients;
    let memory = &node.memory.budget;
    out.gauge("connections", "Open client connections.", clients.count() as u64);
    let limit = clients.connections_max as u64;
    out.gauge("connections_limit", "How many client connections may be open.", limit);
    let blocked = node.blocking.update_if_any(|waiters| waiters.blocked_count()).unwrap_or(0);
    out.gauge("blocked_clients", "Clients that wait for a key, as in BLPOP.", blocked as u64);

    let stats = &node.stats;
    for (name, help, counter) in [
        ("connections_received", "Client connections received.", &clients.accepted),
        ("connections_rejected", "Clients refused at the limit.", &stats.rejected_connections),
        ("network_received_bytes", "Bytes received from clients.", &stats.input_bytes),
        ("network_sent_bytes", "Bytes sent to clients.", &stats.output_bytes),
    ] {
        out.counter(name, help, counter.load(Relaxed));
    }
    let used = memory.used_bytes() as u64;
    let limit = memory.limit_bytes as u64;
    out.gauge("client_memory_bytes", "The memory of requests and unsent replies.", used);
    out.gauge("client_memory_limit_bytes", "The memory at which clients must wait.", limit);
    let help = "Connections that were closed to free their memory.";
    out.counter("client_evictions", help, memory.evictions());
}
