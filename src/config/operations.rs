//! The sections `[log]`, `[redis]` and `[backup]`.

use std::path::PathBuf;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use super::validate::within;
use super::{ClusterConfig, ConfigError};
use crate::config::limits::SLOW_ENTRIES_MAX;

/// The name is repeated in every reply of `SENTINEL`.
const SENTINEL_NAME_BYTES_MAX: usize = 128;

/// A year. A longer interval indicates a wrong unit.
const BACKUP_INTERVAL_S_MAX: u64 = 366 * 24 * 3600;

/// An hour. A longer interval indicates a wrong unit.
const ARCHIVE_INTERVAL_MS_MAX: u64 = 3_600_000;

/// The directory is listed after every backup.
const BACKUPS_KEPT_MAX: usize = 100_000;

/// `[log]`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct Log {
    /// The form of log lines.
    pub format: LogFormat,
    /// A request that takes at least this long, in milliseconds, enters the slow log.
    pub slow_ms: u64,
    /// The length of the slow log. 0 turns it off.
    pub slow_entries: usize,
}

/// The form of log lines.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum LogFormat {
    /// For people.
    Text,
    /// One JSON object per line.
    Json,
}

/// `[redis]`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct Redis {
    /// The name under which Sentinel clients ask for this cluster.
    pub sentinel_name: String,
    /// Whether the servers present themselves as a Redis Cluster with one shard.
    pub cluster_mode: bool,
    /// Whether a popped element returns to its key if its client may not have received it.
    pub redeliver_pops: bool,
}

/// `[backup]`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct Backup {
    /// Where scheduled backups go; `None` turns them off. `{id}` stands for the server's place.
    pub directory: Option<PathBuf>,
    /// The time between two backups, in seconds.
    pub interval_s: u64,
    /// How many backups are kept.
    pub keep: usize,
    /// How often new log entries are copied to the directory, in milliseconds. 0 turns that off.
    pub archive_interval_ms: u64,
}

impl Default for Log {
    fn default() -> Log {
        Log { format: LogFormat::Text, slow_ms: 100, slow_entries: 128 }
    }
}

impl Default for Redis {
    fn default() -> Redis {
        Redis { sentinel_name: "mymaster".to_owned(), cluster_mode: false, redeliver_pops: false }
    }
}

impl Default for Backup {
    fn default() -> Backup {
        Backup { directory: None, interval_s: 3600, keep: 24, archive_interval_ms: 1000 }
    }
}

impl Backup {
    /// Whether the server archives its log.
    pub(crate) fn is_archiving(&self) -> bool {
        self.directory.is_some() && self.archive_interval_ms > 0
    }
}

impl FromStr for LogFormat {
    type Err = String;

    fn from_str(text: &str) -> Result<LogFormat, String> {
        match text.to_ascii_lowercase().as_str() {
            "text" => Ok(LogFormat::Text),
            "json" => Ok(LogFormat::Json),
            _ => Err(format!("{text:?} is not a log format; use text or json")),
        }
    }
}

impl ClusterConfig {
    /// `[backup]`, with the path that the server in this place uses.
    pub fn backup_of(&self, id: u32) -> Result<Backup, ConfigError> {
        let directory = self.backup.directory.as_ref();
        let directory = directory.map(|it| self.path_of(id, "[backup] directory", it));
        Ok(Backup { directory: directory.transpose()?, ..self.backup })
    }

    /// The advertised HTTP address of the `[[server]]` with this id.
    pub fn http_of(&self, id: u32) -> Option<&str> {
        self.servers.iter().find(|server| server.id == id)?.http.as_deref()
    }

    pub(super) fn check_operations(&self) -> Result<(), String> {
        let archive_ms = self.backup.archive_interval_ms;
        within("[log] slow_entries", self.log.slow_entries as u64, 0..=SLOW_ENTRIES_MAX as u64)?;
        within("[backup] interval_s", self.backup.interval_s, 1..=BACKUP_INTERVAL_S_MAX)?;
        within("[backup] keep", self.backup.keep as u64, 1..=BACKUPS_KEPT_MAX as u64)?;
        within("[backup] archive_interval_ms", archive_ms, 0..=ARCHIVE_INTERVAL_MS_MAX)?;
        // Sentinel's events separate their fields with spaces.
        let name = &self.redis.sentinel_name;
        if !(1..=SENTINEL_NAME_BYTES_MAX).contains(&name.len())
            || !name.bytes().all(|byte| byte.is_ascii_graphic())
        {
            return Err(format!(
                "[redis] sentinel_name {name:?} must be 1 to {SENTINEL_NAME_BYTES_MAX} ASCII \
                 characters without spaces"
            ));
        }
        if self.backup.directory.is_none() && self.backup != Backup::default() {
            return Err("[backup] has no `directory`, so no backups would be taken".to_owned());
        }
        self.dashboard.check()
    }
}
