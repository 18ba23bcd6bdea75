//! What INFO shows to a script.
//!
//! A script can store the text, so it is part of the log format, and has only the fields that are
//! equal on every server. Anything about one process or its settings is left out.

use crate::kv::bytes::Bytes;
use crate::kv::cluster::ClusterVersion;
use crate::kv::commands::is;
use crate::kv::reply::{Reply, Verbatim};
use crate::kv::store::Databases;

/// The `requested` sections, or all if there are none.
pub(super) fn reply(databases: &Databases, version: ClusterVersion, requested: &[Bytes]) -> Reply {
    let time_us = databases.first().clock().unix_ms().saturating_mul(1000);
    let bytes = databases.nominal_bytes(version);
    let redis_version = version.redis_version().text;
    let sections = [
        ("Server", format!("redis_version:{redis_version}\r\nserver_time_usec:{time_us}\r\n")),
        ("Memory", format!("used_memory:{bytes}\r\nmaxmemory_policy:noeviction\r\n")),
        ("Persistence", "loading:0\r\naof_enabled:1\r\n".to_owned()),
        // A script sees the latest state and may write, whichever server was asked.
        ("Replication", "role:master\r\n".to_owned()),
        ("Keyspace", keyspace(databases)),
    ];
    let names = |name: &str| requested.iter().any(|word| is(word, name));
    let wants_all = requested.is_empty() || ["default", "all", "everything"].into_iter().any(names);
    let wanted = sections.iter().filter(|(name, _)| wants_all || names(name));
    let texts: Vec<_> = wanted.map(|(name, lines)| format!("# {name}\r\n{lines}")).collect();
    Reply::Verbatim(Box::new(Verbatim { format: "txt".into(), text: texts.join("\r\n").into() }))
}

fn keyspace(databases: &Databases) -> String {
    let mut lines = String::new();
    for (database, store) in databases.iter().filter(|(_, store)| !store.is_empty()) {
        let number = database.number();
        let keys = store.len();
        let expires = store.expiring().saturating_sub(store.len_with_expired() - keys);
        lines += &format!("db{number}:keys={keys},expires={expires},avg_ttl=0\r\n");
    }
    lines
}
