//! The counters in INFO, and CONFIG RESETSTAT.
//!
//! The counters are also metrics, which must never decrease. A reset therefore only records their
//! values, and INFO shows the difference.

use std::sync::atomic::Ordering::Relaxed;

use crate::kv::reply::Reply;
use crate::node::client::{CommandTotals, RequestOutcome};
use crate::node::context::Node;

/// A total since the start, with a name that no other has.
type Counter = (String, u64);

pub fn stats(node: &Node) -> Vec<String> {
    let mut lines: Vec<String> = general(node).iter().map(|it| line(node, it)).collect();
    let names = ["pubsub_channels", "pubsub_patterns", "pubsubshard_channels"];
    let counts = names.iter().zip(&node.pubsub.names);
    lines.extend(counts.map(|(name, count)| format!("{name}:{}", count.load(Relaxed))));
    let tracked = node.tracking.update(|table| table.totals());
    lines.extend(tracked.map(|(name, count)| format!("{name}:{count}")));
    let [requests, input, output] = node.clients.activity().rates.lock().per_second();
    lines.extend([
        format!("instantaneous_ops_per_sec:{requests:.0}"),
        format!("instantaneous_input_kbps:{:.2}", input / 1024.0),
        format!("instantaneous_output_kbps:{:.2}", output / 1024.0),
    ]);
    lines
}

/// The time of a command runs from its arrival to its reply, and so includes replication.
pub fn command_stats(node: &Node) -> Vec<String> {
    let lines = used_commands(node).filter_map(|totals| {
        let [calls, us, rejected, failed] = of_command(&totals).map(|it| since_reset(node, &it));
        let average_us = us as f64 / calls.max(1) as f64;
        (calls + rejected > 0).then(|| {
            format!(
                "cmdstat_{}:calls={calls},usec={us},usec_per_call={average_us:.2},\
                 rejected_calls={rejected},failed_calls={failed}",
                totals.name()
            )
        })
    });
    lines.collect()
}

pub fn error_stats(node: &Node) -> Vec<String> {
    let counts = errors(node).into_iter().map(|counter| (since_reset(node, &counter), counter.0));
    let counts = counts.filter(|(count, _)| *count > 0);
    counts.map(|(count, name)| format!("{name}:count={count}")).collect()
}

/// CONFIG RESETSTAT
pub fn reset(node: &Node) -> Reply {
    let commands = used_commands(node).flat_map(|totals| of_command(&totals));
    let counters = general(node).into_iter().chain(errors(node)).chain(commands).collect();
    *node.clients.activity().baseline.lock() = counters;
    Reply::Ok
}

fn line(node: &Node, counter: &Counter) -> String {
    format!("{}:{}", counter.0, since_reset(node, counter))
}

fn since_reset(node: &Node, (name, total): &Counter) -> u64 {
    total.saturating_sub(node.clients.activity().baseline.lock().get(name).copied().unwrap_or(0))
}

fn general(node: &Node) -> Vec<Counter> {
    let (activity, (connections, requests)) = (node.clients.activity(), node.clients.totals());
    let errors = activity.errors.lock().values().sum();
    let counters = [
        ("total_connections_received", connections),
        ("total_commands_processed", requests),
        ("total_net_input_bytes", activity.input_bytes.load(Relaxed)),
        ("total_net_output_bytes", activity.output_bytes.load(Relaxed)),
        ("rejected_connections", activity.rejected_connections.load(Relaxed)),
        ("expired_keys", node.expired_keys.load(Relaxed)),
        ("evicted_keys", 0),
        ("evicted_clients", node.clients.memory().evictions()),
        ("pubsub_messages_delivered", node.pubsub.delivered.load(Relaxed)),
        ("pubsub_clients_disconnected", node.pubsub.disconnected.load(Relaxed)),
        ("keyspace_hits", activity.hits.load(Relaxed)),
        ("keyspace_misses", activity.misses.load(Relaxed)),
        ("total_error_replies", errors),
    ];
    counters.map(|(name, total)| (name.to_owned(), total)).into()
}

fn errors(node: &Node) -> Vec<Counter> {
    let errors = node.clients.activity().errors.lock();
    errors.iter().map(|(code, total)| (format!("errorstat_{code}"), *total)).collect()
}

fn used_commands(node: &Node) -> impl Iterator<Item = CommandTotals> {
    node.clients.stats().totals().filter(|it| it.command.is_some() && it.latency.count() > 0)
}

/// Calls, microseconds, rejected calls and failed calls. A rejected call is one that may be
/// retried, and does not count as a call.
fn of_command(totals: &CommandTotals) -> [Counter; 4] {
    let failed = totals.count(RequestOutcome::Error) + totals.count(RequestOutcome::Unknown);
    let counters = [
        ("calls", totals.count(RequestOutcome::Ok) + failed),
        ("usec", u64::try_from(totals.latency.sum.as_micros()).unwrap_or(u64::MAX)),
        ("rejected", totals.count(RequestOutcome::Refused)),
        ("failed", failed),
    ];
    counters.map(|(field, total)| (format!("{} {field}", totals.name()), total))
}
