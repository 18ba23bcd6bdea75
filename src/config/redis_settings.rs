//! What to tell someone who tries a setting of Redis, as a flag, in the file or with CONFIG SET.
//! A guess by spelling would lead to an unrelated setting.

/// The names of some settings, and what takes their place. A name may end with `*`.
const ADVICE: &[(&[&str], &str)] = &[
    (&["maxclients"], "set `connections` in [limits] of cluster.toml"),
    (&["maxmemory"], "set `store_bytes` in [limits] of cluster.toml"),
    (&["maxmemory-clients"], "set `client_memory_bytes` in [limits] of cluster.toml"),
    (
        &["maxmemory-*", "lfu-*"],
        "this server never evicts keys; when it is full, it refuses writes",
    ),
    (&["timeout", "tcp-keepalive"], "this server closes a connection only if its client is gone"),
    (&["proto-max-bulk-len"], "set `value_bytes` in [limits] of cluster.toml"),
    (&["client-query-buffer-limit"], "set `request_bytes` in [limits] of cluster.toml"),
    (&["client-output-buffer-limit"], "set `unread_reply_bytes` in [limits] of cluster.toml"),
    (
        &["lua-time-limit", "busy-reply-threshold"],
        "set `entry_time_ms` in [limits] of cluster.toml",
    ),
    (&["port", "bind"], "set `client` or `client_listen` in each [[server]] of cluster.toml"),
    (&["unixsocket*"], "this server listens only on TCP"),
    (&["dir"], "set `data` in each [[server]] of cluster.toml"),
    (
        &["append*", "aof-*", "auto-aof-*", "no-appendfsync-on-rewrite"],
        "every write is synced to a majority of the disks, and cluster.toml cannot change that",
    ),
    (
        &["save", "dbfilename", "rdb*", "stop-writes-on-bgsave-error"],
        "snapshots are automatic; for backups, set `directory` in [backup] of cluster.toml",
    ),
    (&["databases"], "there are always 16 databases"),
    (
        &["requirepass", "masterauth", "aclfile", "protected-mode"],
        "set the first password with [auth] password_file in cluster.toml, and change it with \
         ACL SETUSER",
    ),
    (&["tls-*"], "add a [tls] section to cluster.toml, and run `raft-server certs`"),
    (
        &["replicaof", "slaveof", "replica-*", "repl-*", "min-replicas-*", "min-slaves-*"],
        "the servers elect their leader; list each as a [[server]] in cluster.toml",
    ),
    (&["cluster-enabled"], "set `cluster_mode` in [redis] of cluster.toml"),
    (&["loglevel"], "set the environment variable RUST_LOG"),
    (&["logfile", "syslog-*"], "the server logs to standard error"),
    (
        &["daemonize", "pidfile", "supervised"],
        "the server stays in the foreground; see `raft-server generate systemd`",
    ),
    (&["io-threads"], "set `client_threads` in [tuning] of cluster.toml"),
    (&["slowlog-log-slower-than"], "set `slow_ms` in [log] of cluster.toml"),
    (&["slowlog-max-len"], "set `slow_entries` in [log] of cluster.toml"),
    (&["notify-keyspace-events"], "send CONFIG SET to the running cluster"),
    (&["latency-monitor-threshold"], "there is no latency monitor; use LATENCY HISTOGRAM"),
    (&["loadmodule"], "this server has no modules"),
];

/// What to do instead, if `name` is a setting of Redis. Case does not matter, and an underscore
/// counts as a dash.
pub(crate) fn advice(name: &str) -> Option<&'static str> {
    let name = name.to_ascii_lowercase().replace('_', "-");
    let matches = |pattern: &&str| match pattern.strip_suffix('*') {
        Some(prefix) => name.starts_with(prefix),
        None => name == *pattern,
    };
    ADVICE.iter().find(|(names, _)| names.iter().any(matches)).map(|(_, advice)| *advice)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::suggest::is_setting;

    #[test]
    fn every_setting_that_the_advice_names_exists() {
        let mut checked = 0;
        for (_, advice) in ADVICE {
            let Some((before, after)) = advice.split_once("` in [") else { continue };
            let key = before.rsplit('`').next();
            let section = after.split(']').next();
            assert!(section.zip(key).is_some_and(|(it, key)| is_setting(it, key)), "{advice}");
            checked += 1;
        }
        assert_eq!(checked, 12);
    }
}
