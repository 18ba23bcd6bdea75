//! CONFIG GET and CONFIG SET.

use crate::kv::bytes::Bytes;
use crate::kv::glob::Pattern;
use crate::kv::reply::Reply;
use crate::kv::store::Notifications;
use crate::node::client::Client;
use crate::node::context::Node;
use crate::node::ext::pubsub::notifications;
use crate::node::ext::reports::info::{port_of, store_bytes_max};
use crate::node::services::stats::slow_log;
use crate::protocol::Settings;
use crate::protocol::commands::{CommandId, FIXED_SETTINGS, IGNORED_SETTINGS};
use crate::protocol::types::request::matches_replicated_setting;

/// The settings whose names match one of the glob patterns.
pub fn get(node: &Node, patterns: &[Bytes]) -> Reply {
    let fixed = FIXED_SETTINGS.map(|(name, value)| (name, value.to_owned()));
    let derived = [
        ("cluster-enabled", if node.config.redis.cluster_mode { "yes" } else { "no" }.to_owned()),
        ("port", port_of(&node.config.client_listen).to_owned()),
        ("proto-max-bulk-len", node.config.limits.value_bytes.to_string()),
        ("maxclients", node.clients.connections_max.to_string()),
        ("maxmemory", store_bytes_max(node).to_string()),
    ];
    let of_redis = fixed.into_iter().chain(derived).map(|(name, value)| (name.to_owned(), value));
    let own = node.config.settings().into_iter();
    let own = own.map(|(section, key, value)| (format!("{section}.{key}"), value));
    let all = of_redis.chain(slow_log::commands::settings(node)).chain(own);
    let globs: Vec<Pattern> =
        patterns.iter().map(|pattern| Pattern::new(&pattern.to_ascii_lowercase())).collect();
    let text = |text: String| Reply::Value(Bytes::from(text.into_bytes()));
    let replicated = matches_replicated_setting(patterns)
        .then(|| (Notifications::NAME.to_owned(), notifications::get(node).to_string()));
    let matching = all
        .chain(replicated)
        .chain(entry_budget(node))
        .chain(ignored(node))
        .filter(|(name, _)| globs.iter().any(|glob| glob.matches(name.as_bytes())));
    Reply::Map(matching.map(|(name, value)| [text(name), text(value)]).collect())
}

/// The budget in force, which may be lower than this server's own settings in `limits`.
fn entry_budget(node: &Node) -> Vec<(String, String)> {
    let Some(budget) = node.server.read(|it| it.cluster().budget_in_force()) else { return vec![] };
    vec![
        ("entry-time-ms".to_owned(), budget.time_ms.to_string()),
        ("entry-memory-bytes".to_owned(), budget.memory_bytes.to_string()),
    ]
}

fn ignored(node: &Node) -> Vec<(String, String)> {
    let values = node.settings.ignored.lock();
    let settings = IGNORED_SETTINGS.iter().flat_map(|setting| {
        let value = values.get(setting.names[0]).map_or(setting.default, String::as_str);
        setting.names.iter().map(move |name| ((*name).to_owned(), value.to_owned()))
    });
    settings.collect()
}

/// Only the replicated setting can fail, so it is changed first. The others concern this server,
/// and last until it restarts.
pub fn set(node: &Node, client: &Client, settings: &Settings) -> Reply {
    if let Some(Err(error)) = settings.notifications.map(|it| notifications::set(node, client, it))
    {
        return error;
    }
    let current = &node.settings;
    current.ignored.lock().extend(settings.ignored.iter().cloned());
    if let Some(bytes) = settings.max_memory_bytes {
        current.set_max_memory_bytes(bytes);
    }
    slow_log::commands::configure(node, settings.slow_log)
}

/// CONFIG SET from a client that may not change these settings. Libraries set
/// `notify-keyspace-events` whenever they start, which succeeds if it already has that value.
pub fn set_without_right(
    node: &Node,
    client: &Client,
    settings: &Settings,
    permission: Result<(), Reply>,
) -> Reply {
    let is_current = |wanted| wanted == notifications::get(node);
    if !settings.have_local_effect() && settings.notifications.is_some_and(is_current) {
        return set(node, client, &Settings { notifications: None, ..settings.clone() });
    }
    match permission {
        Err(refusal) if !settings.lacks_right => refusal,
        _ => {
            let command = CommandId::named(b"config|set").expect("it is in the table");
            client.with_connection(|connection| connection.deny(command))
        }
    }
}
