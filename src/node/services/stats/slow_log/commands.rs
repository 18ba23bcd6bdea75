//! SLOWLOG, and its settings in CONFIG.

use std::sync::atomic::Ordering::Relaxed;

use super::SlowEntry;
use crate::kv::reply::{Reply, integer};
use crate::node::context::Node;
use crate::protocol::SlowLogSettings;

/// SLOWLOG GET
pub fn entries(node: &Node, count: usize) -> Reply {
    let mut replies = Vec::new();
    let mut bytes = 0;
    let newest =
        Vec::from_iter(node.stats.slow_log.entries.lock().kept.iter().take(count).cloned());
    for (id, entry) in newest {
        let reply = entry_reply(id, &entry);
        bytes += reply.heap_bytes();
        if bytes > node.config.limits.reply_bytes {
            let count = replies.len();
            return Reply::too_big_because(format!(
                "only {count} entries fit in one reply (limits.reply_bytes); ask for fewer"
            ));
        }
        replies.push(reply);
    }
    Reply::List(replies)
}

/// SLOWLOG LEN
pub fn length(node: &Node) -> Reply {
    integer(node.stats.slow_log.entries.lock().kept.len())
}

/// SLOWLOG RESET. The ids are not used again, so a tool can see which entries are new.
pub fn reset(node: &Node) -> Reply {
    node.stats.slow_log.entries.lock().kept.clear();
    Reply::Ok
}

/// The names and values for CONFIG GET.
pub fn settings(node: &Node) -> [(String, String); 2] {
    let slow_log = &node.stats.slow_log;
    [
        (SlowLogSettings::THRESHOLD.to_owned(), slow_log.threshold_us.load(Relaxed).to_string()),
        (SlowLogSettings::ENTRIES_MAX.to_owned(), slow_log.entries_max.load(Relaxed).to_string()),
    ]
}

/// CONFIG SET. The change concerns this server, and lasts until it restarts.
pub fn configure(node: &Node, settings: SlowLogSettings) -> Reply {
    let slow_log = &node.stats.slow_log;
    if let Some(threshold_us) = settings.threshold_us {
        slow_log.threshold_us.store(threshold_us, Relaxed);
    }
    if let Some(entries_max) = settings.entries_max {
        slow_log.set_entries_max(entries_max);
    }
    Reply::Ok
}

fn entry_reply(id: u64, entry: &SlowEntry) -> Reply {
    Reply::List(vec![
        integer(id),
        integer(entry.unix_s),
        integer(entry.latency.as_micros()),
        Reply::List(entry.arguments.iter().cloned().map(Reply::Value).collect()),
        Reply::Value(entry.client_address.to_string().into()),
        Reply::Value(entry.client_name.clone()),
    ])
}
