//! The counters in INFO and LATENCY HISTOGRAM, and CONFIG RESETSTAT.
//!
//! The counters are also metrics, which must never decrease. A reset therefore only records their
//! values, and INFO shows the difference.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering::Relaxed;

use crate::kv::bytes::Bytes;
use crate::kv::reply::Reply;
use crate::node::context::Node;
use crate::node::logging::histogram::BOUNDS_US;
use crate::node::services::stats::meter::RequestOutcome;
use crate::node::services::stats::requests::CommandTotals;
use crate::protocol::commands::CommandId;

/// A total since the start, with a name that no other has.
type Counter = (String, u64);

/// Counters of what this server never does: forking, MIGRATE, and the replication of Redis.
const ALWAYS_ZERO: [&str; 6] = [
    "total_forks",
    "latest_fork_usec",
    "migrate_cached_sockets",
    "sync_full",
    "sync_partial_ok",
    "sync_partial_err",
];

pub fn stats(node: &Node) -> Vec<String> {
    let line = |counter: &Counter| format!("{}:{}", counter.0, since_reset(node, counter));
    let mut lines: Vec<String> = general(node).iter().map(line).collect();
    lines.extend(ALWAYS_ZERO.map(|name| format!("{name}:0")));
    let names = ["pubsub_channels", "pubsub_patterns", "pubsubshard_channels"];
    let counts = names.iter().zip(&node.pubsub.names);
    lines.extend(counts.map(|(name, count)| format!("{name}:{}", count.load(Relaxed))));
    let tracked = node.tracking.update(|table| table.totals());
    lines.extend(tracked.map(|(name, count)| format!("{name}:{count}")));
    let [requests, input, output] = node.stats.rates.lock().per_second();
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

/// LATENCY HISTOGRAM. Unknown and unused commands are left out.
pub fn latency_histograms(node: &Node, names: &[Bytes]) -> Reply {
    let named = names.iter().filter_map(|name| CommandId::named(name));
    let named: BTreeSet<_> =
        named.flat_map(CommandId::with_subcommands).map(CommandId::position).collect();
    let is_wanted = |id: CommandId| names.is_empty() || named.contains(&id.position());
    let wanted = used_commands(node).filter(|it| it.command.is_some_and(is_wanted));
    let pairs =
        wanted.filter_map(|it| Some([Reply::Value(it.name().into()), histogram(node, &it)?]));
    Reply::Map(pairs.collect())
}

/// The number of calls, and how many took at most each bound. Empty buckets are left out.
fn histogram(node: &Node, totals: &CommandTotals) -> Option<Reply> {
    let integer = |number: u64| Reply::Integer(number.cast_signed());
    let mut calls = 0;
    let mut cumulative = Vec::new();
    for (position, bucket) in buckets(totals).iter().enumerate() {
        let count = since_reset(node, bucket);
        calls += count;
        let bound_us = BOUNDS_US.get(position).filter(|_| count > 0);
        cumulative.extend(bound_us.map(|bound_us| [integer(*bound_us), integer(calls)]));
    }
    let fields = [("calls", integer(calls)), ("histogram_usec", Reply::Map(cumulative))];
    (calls > 0).then(|| Reply::Map(fields.map(|(name, it)| [Reply::Value(name.into()), it]).into()))
}

fn buckets(totals: &CommandTotals) -> Vec<Counter> {
    let name = totals.name();
    let counts = totals.latency.buckets.into_iter().enumerate();
    counts.map(|(position, count)| (format!("{name} bucket {position}"), count)).collect()
}

/// CONFIG RESETSTAT
pub fn reset(node: &Node) -> Reply {
    let commands =
        used_commands(node).flat_map(|it| of_command(&it).into_iter().chain(buckets(&it)));
    let counters = general(node).into_iter().chain(errors(node)).chain(commands).collect();
    *node.stats.baseline.lock() = counters;
    Reply::Ok
}

fn since_reset(node: &Node, (name, total): &Counter) -> u64 {
    total.saturating_sub(node.stats.baseline.lock().get(name).copied().unwrap_or(0))
}

fn general(node: &Node) -> Vec<Counter> {
    let stats = &node.stats;
    let errors = stats.errors.lock().values().sum();
    let counters = [
        ("total_connections_received", node.clients.accepted.load(Relaxed)),
        ("total_commands_processed", stats.parsed_requests.load(Relaxed)),
        ("total_net_input_bytes", stats.input_bytes.load(Relaxed)),
        ("total_net_output_bytes", stats.output_bytes.load(Relaxed)),
        ("rejected_connections", stats.rejected_connections.load(Relaxed)),
        ("expired_keys", node.stats.expired_keys.load(Relaxed)),
        ("evicted_keys", 0),
        ("evicted_clients", node.memory.budget.evictions()),
        ("pubsub_messages_delivered", node.pubsub.delivered.load(Relaxed)),
        ("pubsub_clients_disconnected", node.pubsub.disconnected.load(Relaxed)),
        ("keyspace_hits", stats.hits.load(Relaxed)),
        ("keyspace_misses", stats.misses.load(Relaxed)),
        ("total_error_replies", errors),
    ];
    counters.map(|(name, total)| (name.to_owned(), total)).into()
}

fn errors(node: &Node) -> Vec<Counter> {
    let errors = node.stats.errors.lock();
    errors.iter().map(|(code, total)| (format!("errorstat_{code}"), *total)).collect()
}

fn used_commands(node: &Node) -> impl Iterator<Item = CommandTotals> {
    node.stats.requests.totals().filter(|it| it.command.is_some() && it.latency.count() > 0)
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
