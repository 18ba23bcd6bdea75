//! What a server reports about itself: STATUS, WHY, EXPLAIN, INFO, LOG, CONFIG GET and more.

use super::status::{status, status_lines};
use super::why::Facts;
use super::{replicas, saving, settings};
use crate::dashboard::is_clock_entry;
use crate::kv::reply::Reply;
use crate::kv::request::encoding;
use crate::node::client::Client;
use crate::node::context::Node;
use crate::node::ext::reports::info::{info, latency_histograms, memory_stats, sentinel_info};
use crate::node::ext::sentinel::topology;
use crate::node::ext::{client_list, monitor};
use crate::node::services::stats::slow_log;
use crate::protocol::introspect::explain;
use crate::protocol::{ClientFilter, Introspection};
use crate::raft::types::{Entry, Index, Payload};

/// Bytes of commands that one LOG decodes. Of later commands it shows only the size.
const LOG_BYTES_MAX: usize = 1024 * 1024;

pub fn answer(node: &Node, client: &Client, query: &Introspection) -> Reply {
    match query {
        Introspection::Status => Reply::Lines(status_lines(node)),
        Introspection::Topology(query) => topology::answer(node, client, query),
        Introspection::Why => Reply::Lines(node.server.read(Facts::of).explain(node)),
        Introspection::Explain { command, route } => {
            Reply::Lines(explain(command, *route, &status(node)))
        }
        Introspection::Info { sections } if client.socket.is_sentinel => {
            Reply::Info(sentinel_info(node, sections))
        }
        Introspection::Info { sections } => Reply::Info(info(node, sections)),
        Introspection::Log { from, count } => Reply::Lines(log_lines(node, *from, *count)),
        Introspection::ConfigGet { patterns } => settings::get(node, patterns),
        Introspection::ClientList => client_list::list(node, &ClientFilter::default()),
        Introspection::SelectedClients(filter) => client_list::list(node, filter),
        Introspection::ClientInfo => client_list::info(client),
        Introspection::SlowLog { count } => slow_log::commands::entries(node, *count),
        Introspection::SlowLogLength => slow_log::commands::length(node),
        Introspection::Monitor => monitor::commands::begin(node, client),
        Introspection::LastSave => Reply::Integer(saving::last_save_unix_s(node)),
        Introspection::LatencyHistogram { commands } => latency_histograms(node, commands),
        Introspection::MemoryStats => memory_stats(node),
        Introspection::MemoryPurge => {
            node.memory.defragmenter.request();
            Reply::Ok
        }
        Introspection::Replicas { replicas, on_disk, wait_ms } => {
            replicas::wait(node, *replicas, *on_disk, *wait_ms)
        }
    }
}

/// One line per entry, committed or not: index, term, timestamp, command.
fn log_lines(node: &Node, from: u64, count: usize) -> Vec<String> {
    let (entries, commit_index) = node.server.read(|server| {
        let log = server.raft().log();
        let first = log.base().index.next().max(Index(from));
        let last = log.last_index().min(Index(first.0.saturating_add(count as u64 - 1)));
        let entries = (first <= last).then(|| log.slice_up_to(first, last, usize::MAX));
        let entries = entries.into_iter().flatten().map(|it| (is_clock_entry(log, &it), it));
        (Vec::from_iter(entries), server.raft().commit_index())
    });
    let mut decoded_bytes = 0;
    let line = |(is_clock, entry): (bool, Entry)| {
        let text = describe_payload(&entry, is_clock, &mut decoded_bytes);
        let state = if entry.id.index <= commit_index { "" } else { " (not committed)" };
        format!("{} {} {}ms {text}{state}", entry.id.index, entry.id.term, entry.timestamp.0)
    };
    entries.into_iter().map(line).collect()
}

fn describe_payload(entry: &Entry, is_clock: bool, decoded_bytes: &mut usize) -> String {
    let is_decoded = *decoded_bytes < LOG_BYTES_MAX;
    if let Payload::Command(command) = &entry.payload {
        *decoded_bytes += command.len();
    }
    match &entry.payload {
        Payload::Command(command) if !is_decoded => {
            format!("(a command of {} bytes: see LOG {})", command.len(), entry.id.index)
        }
        Payload::Noop if is_clock => "(clock)".to_owned(),
        Payload::Noop => "(no-op)".to_owned(),
        Payload::Membership(members) => format!("(members {members})"),
        Payload::Command(command) if let Some(control) = encoding::decode_control(&command.0) => {
            format!("({control})")
        }
        Payload::Command(command) => {
            encoding::describe(&command.0).unwrap_or_else(|error| format!("({error})"))
        }
    }
}
