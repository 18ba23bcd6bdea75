//! The sections of `cluster.toml` and their defaults.
//!
//! A new setting is a field and a default here, a row in `docs/operate/settings.md`, and the code
//! that uses it. Parsing, units, suggestions and `--check-config` all follow from the field.

use std::collections::BTreeMap;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use crate::config::limits;

/// `[cluster]`.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Cluster {
    /// The cluster's name, unique among all clusters that could ever reach each other. It is
    /// recorded in every data directory and sent in every peer handshake.
    pub id: String,
}

/// `[raft]`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct RaftSection {
    /// The leader's heartbeat interval, in milliseconds. When idle, the interval may double.
    pub heartbeat_ms: u64,
    /// The range from which election timeouts are drawn, in milliseconds: the first value is
    /// inclusive, the second exclusive (§5.2).
    pub election_ms: [u64; 2],
    /// How this server confirms reads while it leads.
    pub reads: Reads,
}

/// How a leader knows that its state is current.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Reads {
    /// By a round of heartbeats, which assumes nothing about clocks.
    #[default]
    ReadIndex,
    /// By a lease while it has one.
    Lease,
}

/// `[limits]`. [`crate::config::limits`] explains the defaults.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct LimitsSection {
    /// Maximum number of client connections. One beyond it gets an error and is closed.
    pub connections: usize,
    /// Every request gets a reply within this time, in milliseconds.
    pub request_deadline_ms: u64,
    /// How long a partly received request may take to complete, and how long a client may read
    /// none of its pending replies, in milliseconds.
    pub request_arrival_ms: u64,
    /// Unanswered commands per connection at which the server stops reading from it.
    pub pipeline_commands: usize,
    /// The same limit in bytes.
    pub pipeline_bytes: usize,
    /// Longest line in the line protocol, in bytes.
    pub line_bytes: usize,
    /// Longest key, in bytes.
    pub key_bytes: usize,
    /// Longest value, in bytes.
    pub value_bytes: usize,
    /// Maximum number of arguments in a request, including the command name.
    pub arguments: usize,
    /// Largest request, in bytes.
    pub request_bytes: usize,
    /// Commands that one connection may queue between MULTI and EXEC.
    pub transaction_commands: usize,
    /// The same limit in bytes.
    pub transaction_bytes: usize,
    /// Largest reply to one request, in bytes of keys and values.
    pub reply_bytes: usize,
    /// Bytes of unread replies per connection at which its further requests wait.
    pub unread_reply_bytes: usize,
    /// Total bytes of pending requests on one server. Further requests wait their turn, and get
    /// `TRYAGAIN` if it comes too late.
    pub gateway_bytes: usize,
    /// Bytes of log on the leader that may be unapplied or not yet durable.
    pub uncommitted_bytes: usize,
    /// Size of the change buffer, in bytes, for FEED clients that reconnect or fall behind.
    pub feed_history_bytes: usize,
    /// Approximate memory limit for keys and values, in bytes. 0 means a third of all memory, or
    /// up to three fifths on a large server.
    pub store_bytes: u64,
    /// Approximate memory limits for the keys and values of single databases, by their numbers.
    pub database_bytes: BTreeMap<String, u64>,
    /// Memory for the requests, transactions and replies of all connections together, in bytes.
    /// 0 means an eighth of all memory, up to a default.
    pub client_memory_bytes: usize,
    /// Whether a pipeline that waits for that memory is ended when other requests lack it too. Its
    /// client may only have paused, so this is off by default.
    pub end_stuck_pipelines: bool,
    /// Nominal time that one log entry may take, in milliseconds. The lowest among the members
    /// applies. The default is two fifths of `request_deadline_ms`, between 1 and 10 s.
    pub entry_time_ms: u32,
    /// Memory that one log entry may take, in bytes. The lowest among the members applies. 0 means
    /// a quarter of all memory, up to a default.
    pub entry_memory_bytes: u64,
}

/// `[storage]`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct StorageSection {
    /// Size in bytes at which the journal (the write-ahead log) starts a new segment.
    pub segment_bytes: u64,
    /// Take a snapshot when the log has grown by this many bytes. The default rises to the size of
    /// the last snapshot. See also [`StorageSection::log_bytes_max`].
    pub snapshot_bytes: u64,
    /// Take a snapshot when the log has grown by this many entries. The default counts only the
    /// entries in memory.
    pub snapshot_entries: u64,
    /// Take a snapshot when the log has grown at all and the last snapshot is this old, in seconds.
    pub snapshot_age_s: u64,
    /// Bytes of log kept in memory even when fully replicated, for slightly lagging followers and
    /// for LOG and FEED.
    pub log_tail_bytes: u64,
    /// Size limit of the data directory, in bytes. 0 means the size of the disk. Terms, votes and
    /// deletions may exceed it.
    pub quota_bytes: u64,
}

/// `[teaching]`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct TeachingSection {
    /// Enables fault injection with the FAULT command.
    pub faults: bool,
}

/// `[tuning]`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Tuning {
    /// Enables the latency shortcuts and the polling connection driver. If false, each connection
    /// has its own blocking thread, and all work passes between threads over channels.
    pub fast_paths: bool,
    /// The number of polling threads, or 0 to follow the cores, the memory and the descriptors.
    pub(crate) client_threads: usize,
}

impl Tuning {
    pub(super) const CLIENT_THREADS_MAX: usize = 64;
}

/// One `[[server]]`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ServerSection {
    /// The server's [place](crate::config::naming): 1 to 255.
    pub id: u32,
    /// The address that clients connect to: `host:port`, resolved again for each connection.
    pub client: String,
    /// The address that peers connect to.
    pub peer: String,
    /// The listen address for clients, if it differs from `client`.
    pub client_listen: Option<String>,
    /// The listen address for peers, if it differs from `peer`.
    pub peer_listen: Option<String>,
    /// The data directory, relative to the file's directory. Default: `data/server-<id>`.
    pub data: Option<PathBuf>,
    /// The address of the probes and metrics; `None` turns them off.
    pub http: Option<String>,
    /// The listen address for HTTP, if it differs from `http`.
    pub http_listen: Option<String>,
    /// The address at which the server answers only as a Redis Sentinel.
    pub sentinel: Option<String>,
    /// The listen address for that, if it differs from `sentinel`.
    pub sentinel_listen: Option<String>,
}

impl Default for RaftSection {
    fn default() -> RaftSection {
        RaftSection { heartbeat_ms: 50, election_ms: [300, 500], reads: Reads::default() }
    }
}

impl LimitsSection {
    /// The entries of `database_bytes` whose keys are databases. In a valid file all are.
    pub(crate) fn database_limits(&self) -> impl Iterator<Item = (u8, u64)> {
        self.database_bytes.iter().filter_map(|(key, bytes)| Some((database_named(key)?, *bytes)))
    }
}

/// Each database has one name, so no two keys of a table mean the same.
pub(super) fn database_named(key: &str) -> Option<u8> {
    (0..).take(limits::DATABASES).find(|number: &u8| number.to_string() == key)
}

impl Default for LimitsSection {
    fn default() -> LimitsSection {
        LimitsSection {
            connections: limits::CONNECTIONS_MAX,
            request_deadline_ms: limits::REQUEST_DEADLINE_MS,
            request_arrival_ms: limits::REQUEST_ARRIVAL_SECONDS_MAX * 1000,
            pipeline_commands: limits::PIPELINE_COMMANDS_MAX,
            pipeline_bytes: limits::PIPELINE_BYTES_MAX,
            line_bytes: limits::LINE_BYTES_MAX,
            key_bytes: limits::KEY_BYTES_MAX,
            value_bytes: limits::VALUE_BYTES_MAX,
            arguments: limits::ARGUMENTS_MAX,
            request_bytes: limits::REQUEST_BYTES_MAX,
            transaction_commands: limits::TRANSACTION_COMMANDS_MAX,
            transaction_bytes: limits::TRANSACTION_BYTES_MAX,
            reply_bytes: limits::REPLY_BYTES_MAX,
            unread_reply_bytes: limits::UNREAD_REPLY_BYTES_MAX,
            gateway_bytes: limits::GATEWAY_BYTES_MAX,
            uncommitted_bytes: limits::UNCOMMITTED_BYTES_MAX,
            feed_history_bytes: limits::CHANGE_BUFFER_BYTES_MAX,
            store_bytes: 0,
            database_bytes: BTreeMap::new(),
            client_memory_bytes: 0,
            end_stuck_pipelines: false,
            entry_time_ms: limits::default_entry_time_ms(limits::REQUEST_DEADLINE_MS),
            entry_memory_bytes: 0,
        }
    }
}

impl Default for StorageSection {
    fn default() -> StorageSection {
        StorageSection {
            segment_bytes: limits::SEGMENT_BYTES,
            snapshot_bytes: limits::SNAPSHOT_LOG_BYTES,
            snapshot_entries: limits::SNAPSHOT_LOG_ENTRIES,
            snapshot_age_s: limits::SNAPSHOT_AGE_SECONDS,
            log_tail_bytes: limits::LOG_TAIL_BYTES,
            quota_bytes: 0,
        }
    }
}

impl Default for Tuning {
    fn default() -> Tuning {
        Tuning { fast_paths: true, client_threads: 0 }
    }
}

impl StorageSection {
    /// Bytes of log that trigger a snapshot: `snapshot_bytes`, capped at half the quota. Without
    /// the cap, the snapshot could come due only when the quota is nearly used up.
    pub fn log_bytes_max(&self) -> u64 {
        match self.quota_bytes {
            0 => self.snapshot_bytes,
            quota_bytes => self.snapshot_bytes.min(quota_bytes / 2),
        }
    }
}
