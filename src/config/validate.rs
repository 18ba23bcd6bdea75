//! Semantic checks on a syntactically valid `cluster.toml`.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv6Addr};
use std::ops::RangeInclusive;

use super::dependent::REQUEST_BYTES_MIN;
use super::sections::database_named;
use super::text::with_lookalike;
use super::{ClusterConfig, ConfigError, PLACEHOLDER_CLUSTER, ServerSection};
use crate::config::limits::{self, CLUSTER_ID_BYTES_MAX, TICK_MS};
use crate::config::naming::is_name;

/// Timings above a minute indicate a wrong unit rather than a slow network.
const TIMING_MS_MAX: u64 = 60_000;

/// Segments that must fit in the quota in addition to the log since the last snapshot: the active
/// one, the next one, and two being removed.
const QUOTA_SEGMENTS_MIN: u64 = 4;

/// A segment must hold a few batches, or every write would start a new file.
const SEGMENT_BYTES_MIN: u64 = 4096;

/// With less, a pipeline would wait for its client after every few replies.
const UNREAD_BYTES_MIN: u64 = limits::REPLY_BYTES_FLOOR as u64;

impl ClusterConfig {
    /// Rejects a configuration that cannot work, with a one-line message that says what to do.
    pub(super) fn validate(&self) -> Result<(), ConfigError> {
        check_cluster_id(&self.cluster.id)
            .and_then(|()| self.check_timings())
            .and_then(|()| self.check_limits())
            .and_then(|()| self.check_storage())
            .and_then(|()| self.check_tuning())
            .and_then(|()| self.check_servers())
            .and_then(|()| self.check_security())
            .and_then(|()| self.check_operations())
            .map_err(|problem| self.invalid(problem))
    }

    /// Rejects the sample's cluster id. Must run before a data directory is touched.
    pub fn check_not_placeholder(&self) -> Result<(), ConfigError> {
        if self.cluster.id != PLACEHOLDER_CLUSTER {
            return Ok(());
        }
        Err(self.invalid(format!(
            "[cluster] id is still the sample's \"{PLACEHOLDER_CLUSTER}\"; \
             give the cluster a name that no other cluster has"
        )))
    }

    /// An error that names this file.
    pub(super) fn invalid(&self, problem: String) -> ConfigError {
        ConfigError::Invalid { file: self.path.clone(), problem }
    }

    fn check_timings(&self) -> Result<(), String> {
        let heartbeat = self.raft.heartbeat_ms;
        let [low, high] = self.raft.election_ms;
        if heartbeat == 0 || high > TIMING_MS_MAX {
            return Err(format!(
                "[raft] timings must be between 1 and {TIMING_MS_MAX} ms; \
                 heartbeat_ms is {heartbeat}, election_ms [{low}, {high}]"
            ));
        }
        // One or two lost heartbeats must not trigger an election.
        if low < heartbeat.saturating_mul(3) {
            return Err(format!(
                "[raft] election_ms starts at {low}; it must be at least three times \
                 heartbeat_ms, which is {heartbeat}"
            ));
        }
        // Without randomized timeouts, split votes can repeat indefinitely (§5.2).
        if high <= low {
            return Err(format!("[raft] election_ms [{low}, {high}]: the second must be larger"));
        }
        // The core counts ticks.
        let [low_ticks, high_ticks] = [low, high].map(|ms| ms.div_ceil(TICK_MS));
        if low_ticks <= heartbeat.div_ceil(TICK_MS) || high_ticks <= low_ticks {
            return Err(format!(
                "[raft] heartbeat_ms {heartbeat} and election_ms [{low}, {high}] must still differ \
                 when they are rounded up to {TICK_MS} ms"
            ));
        }
        Ok(())
    }

    fn check_limits(&self) -> Result<(), String> {
        let set = &self.limits;
        let one_request = set.request_bytes as u64;
        let one_pair = set.key_bytes.saturating_add(set.value_bytes) as u64;
        let connections = limits::CONNECTIONS_FOR_OPERATORS as u64 + 1;
        let election = self.raft.election_ms[1];
        let deadline = set.request_deadline_ms;
        let unread = set.unread_reply_bytes as u64;
        let minimums = [
            ("connections", set.connections as u64, connections, "some are reserved"),
            ("request_deadline_ms", deadline, election, "an election takes that long"),
            ("request_arrival_ms", set.request_arrival_ms, 1, "0 would close every connection"),
            ("pipeline_commands", set.pipeline_commands as u64, 1, "one command"),
            ("pipeline_bytes", set.pipeline_bytes as u64, 1, "one command"),
            ("reply_bytes", set.reply_bytes as u64, one_pair, "a key and its value"),
            ("unread_reply_bytes", unread, UNREAD_BYTES_MIN, "a few replies"),
            ("gateway_bytes", set.gateway_bytes as u64, one_request, "one full request"),
            ("uncommitted_bytes", set.uncommitted_bytes as u64, one_request, "one full request"),
        ];
        for (key, value, min, why) in minimums {
            at_least(&format!("[limits] {key}"), value, min, why)?;
        }
        if let memory @ 1.. = set.client_memory_bytes as u64 {
            at_least("[limits] client_memory_bytes", memory, one_request, "one full request")?;
        }
        for (key, bytes) in &set.database_bytes {
            if database_named(key).is_none() {
                let last = limits::DATABASES - 1;
                let text =
                    format!("[limits] database_bytes: {key:?} is no database; use 0 to {last}");
                return Err(with_lookalike(text, key));
            }
            let why = "for no limit, leave the database out";
            at_least(&format!("[limits] database_bytes.{key}"), *bytes, 1, why)?;
        }
        self.check_request_limits().and_then(|()| self.check_entry_budget())
    }

    fn check_tuning(&self) -> Result<(), String> {
        let threads = self.tuning.client_threads as u64;
        within("[tuning] client_threads", threads, 0..=super::Tuning::CLIENT_THREADS_MAX as u64)
    }

    fn check_entry_budget(&self) -> Result<(), String> {
        let time_ms = self.limits.entry_time_ms;
        let bytes = self.limits.entry_memory_bytes;
        let allowed = limits::ENTRY_TIME_MS_MIN.into()..=limits::ENTRY_TIME_MS_CEILING.into();
        within("[limits] entry_time_ms", time_ms.into(), allowed)?;
        if bytes == 0 {
            return Ok(());
        }
        let allowed = limits::ENTRY_MEMORY_BYTES_MIN..=limits::ENTRY_MEMORY_BYTES_CEILING;
        within("[limits] entry_memory_bytes", bytes, allowed)
            .map_err(|problem| problem + ", or 0 for a share of the memory")
    }

    fn check_storage(&self) -> Result<(), String> {
        let segment = self.storage.segment_bytes;
        at_least("[storage] segment_bytes", segment, SEGMENT_BYTES_MIN, "a few small batches")?;
        if segment > limits::SEGMENT_BYTES_MAX {
            return Err(format!(
                "[storage] segment_bytes is {segment}; it must be at most {} (every start \
                 rewrites the newest segment)",
                limits::SEGMENT_BYTES_MAX
            ));
        }
        let storage = &self.storage;
        at_least("[storage] snapshot_bytes", storage.snapshot_bytes, 1024, "a few entries")?;
        at_least("[storage] snapshot_entries", storage.snapshot_entries, 1, "one entry")?;
        at_least("[storage] snapshot_age_s", storage.snapshot_age_s, 1, "a second")?;
        if storage.quota_bytes > 0 {
            // The log may take half of the quota (`log_bytes_max`), the segments the rest.
            let half = QUOTA_SEGMENTS_MIN * segment;
            let min = half + storage.snapshot_bytes.min(half);
            let why = "the log until a snapshot is taken, and some segments";
            at_least("[storage] quota_bytes", storage.quota_bytes, min, why)?;
        }
        Ok(())
    }

    /// Checks the per-request limits. Each has a ceiling, because a request must fit in one peer
    /// frame and a value in one reply.
    fn check_request_limits(&self) -> Result<(), String> {
        let set = &self.limits;
        let bounds = [
            ("request_bytes", set.request_bytes, REQUEST_BYTES_MIN, limits::REQUEST_BYTES_CEILING),
            ("line_bytes", set.line_bytes, 1024, set.request_bytes),
            ("key_bytes", set.key_bytes, 1, limits::KEY_BYTES_CEILING),
            ("value_bytes", set.value_bytes, 1, limits::VALUE_BYTES_CEILING.min(set.request_bytes)),
            ("arguments", set.arguments, 8, limits::ARGUMENTS_CEILING),
            (
                "reply_bytes",
                set.reply_bytes,
                limits::REPLY_BYTES_FLOOR,
                limits::REPLY_BYTES_CEILING,
            ),
            ("transaction_commands", set.transaction_commands, 1, limits::ARGUMENTS_CEILING),
            ("transaction_bytes", set.transaction_bytes, 1024, limits::REQUEST_BYTES_CEILING),
        ];
        for (key, value, min, max) in bounds {
            within(&format!("[limits] {key}"), value as u64, min as u64..=max as u64)?;
        }
        Ok(())
    }

    fn check_servers(&self) -> Result<(), String> {
        if self.servers.is_empty() {
            return Err("no [[server]]; a cluster needs at least one".to_owned());
        }
        let mut ids = BTreeMap::new();
        let mut addresses = BTreeMap::new();
        for server in &self.servers {
            let id = server.id;
            if !(1..=255).contains(&id) {
                return Err(format!("server id {id} is not between 1 and 255"));
            }
            if ids.insert(id, ()).is_some() {
                return Err(format!("server id {id} is given twice"));
            }
            let ports = ports(server);
            check_ports(id, &ports)?;
            for Port { key, advertised, .. } in ports {
                let Some(address) = advertised else { continue };
                let user = format!("{key} of server {id}");
                if let Some(other) = addresses.insert(address.to_ascii_lowercase(), user.clone()) {
                    return Err(format!("{user} and {other} are both {address}"));
                }
            }
        }
        Ok(())
    }
}

pub(super) fn within(key: &str, value: u64, allowed: RangeInclusive<u64>) -> Result<(), String> {
    if allowed.contains(&value) {
        return Ok(());
    }
    Err(format!("{key} is {value}; it must be between {} and {}", allowed.start(), allowed.end()))
}

fn at_least(key: &str, value: u64, min: u64, why: &str) -> Result<(), String> {
    if value >= min {
        return Ok(());
    }
    Err(format!("{key} is {value}; it must be at least {min} ({why})"))
}

fn check_cluster_id(id: &str) -> Result<(), String> {
    if is_name(id, "._-") && id.len() <= CLUSTER_ID_BYTES_MAX {
        return Ok(());
    }
    let problem = format!(
        "[cluster] id {id:?} must be 1 to {CLUSTER_ID_BYTES_MAX} letters, digits, dots, dashes or \
         underscores"
    );
    Err(with_lookalike(problem, id))
}

/// The settings for one of a server's ports.
struct Port<'a> {
    key: &'static str,
    users: &'static str,
    advertised: Option<&'a String>,
    listen: Option<&'a String>,
}

fn ports(server: &ServerSection) -> [Port<'_>; 4] {
    [
        ("client", "clients", Some(&server.client), &server.client_listen),
        ("peer", "peers", Some(&server.peer), &server.peer_listen),
        ("http", "HTTP", server.http.as_ref(), &server.http_listen),
        ("sentinel", "Sentinel clients", server.sentinel.as_ref(), &server.sentinel_listen),
    ]
    .map(|(key, users, advertised, listen)| Port {
        key,
        users,
        advertised,
        listen: listen.as_ref(),
    })
}

fn check_ports(id: u32, ports: &[Port<'_>]) -> Result<(), String> {
    let mut bound = BTreeMap::new();
    for &Port { key, users, advertised, listen } in ports {
        if let Some(address) = advertised {
            let host =
                check_address(address).map_err(|why| format!("{key} of server {id}: {why}"))?;
            // Others connect to this address.
            if host.parse::<IpAddr>().is_ok_and(|ip| ip.is_unspecified()) {
                return Err(format!(
                    "{key} of server {id}: {address} is not reachable from other hosts; \
                     use it as {key}_listen, and set {key} to a reachable name or address"
                ));
            }
        }
        if let Some(address) = listen {
            check_address(address).map_err(|why| format!("{key}_listen of server {id}: {why}"))?;
        }
        if let Some(address) = listen.or(advertised)
            && let Some(others) = bound.insert(address, users)
        {
            return Err(format!("server {id} listens for both {others} and {users} on {address}"));
        }
    }
    Ok(())
}

/// Checks `host:port` (a name, an IPv4 address or a bracketed IPv6 address) and returns the host.
///
/// The name is not resolved: it may not resolve yet, and every connection resolves it anyway.
pub fn check_address(address: &str) -> Result<&str, String> {
    host_of(address).map_err(|problem| with_lookalike(problem, address))
}

/// Checks an address that other hosts are to connect to.
pub fn check_advertised(address: &str) -> Result<(), String> {
    match check_address(address)?.parse::<IpAddr>() {
        Ok(ip) if ip.is_unspecified() => {
            Err(format!("{address} is not reachable from other hosts"))
        }
        _ => Ok(()),
    }
}

fn host_of(address: &str) -> Result<&str, String> {
    let shape = "an address is host:port, or [IPv6]:port";
    let (host, port) =
        address.rsplit_once(':').ok_or_else(|| format!("{address:?} has no port; {shape}"))?;
    if !port.parse::<u16>().is_ok_and(|port| port > 0) {
        return Err(format!("{address:?}: {port:?} is not a port from 1 to 65535; {shape}"));
    }
    if let Some(inside) = host.strip_prefix('[').and_then(|host| host.strip_suffix(']')) {
        return match inside.parse::<Ipv6Addr>() {
            Ok(_) => Ok(inside),
            Err(_) => Err(format!("{address:?}: {inside:?} is not an IPv6 address; {shape}")),
        };
    }
    if !is_name(host, "._-") {
        return Err(format!("{address:?}: {host:?} is not a host; {shape}"));
    }
    Ok(host)
}
