//! The sections `[log]` and `[redis]`.

use std::str::FromStr;

use serde::{Deserialize, Serialize};

use super::ClusterConfig;
use super::validate::within;
use crate::config::limits::SLOW_ENTRIES_MAX;

/// The name is repeated in every reply of `SENTINEL`.
const SENTINEL_NAME_BYTES_MAX: usize = 128;

/// `[log]`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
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
pub enum LogFormat {
    /// For people.
    Text,
    /// One JSON object per line.
    Json,
}

/// `[redis]`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Redis {
    /// The name under which Sentinel clients ask for this cluster.
    pub sentinel_name: String,
    /// Whether the servers present themselves as a Redis Cluster with one shard.
    pub cluster_mode: bool,
    /// When a popped element returns to its key.
    pub redeliver_pops: RedeliverPops,
}

/// The values of `redeliver_pops`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "toml::Value", into = "toml::Value")]
pub enum RedeliverPops {
    /// `false`
    Never,
    /// `"on_failure"`: only after a blocking pop outside a transaction, and only if its client
    /// cannot have it, or its server fails soon after the pop.
    #[default]
    OnFailure,
    /// `true`: after any pop, whenever its client may not have received it.
    InDoubt,
}

impl TryFrom<toml::Value> for RedeliverPops {
    type Error = &'static str;

    fn try_from(value: toml::Value) -> Result<RedeliverPops, &'static str> {
        let text = value.as_str().map_or_else(|| value.to_string(), str::to_ascii_lowercase);
        match text.trim() {
            "false" => Ok(RedeliverPops::Never),
            "on_failure" => Ok(RedeliverPops::OnFailure),
            "true" => Ok(RedeliverPops::InDoubt),
            _ => Err("write \"on_failure\", true or false"),
        }
    }
}

impl From<RedeliverPops> for toml::Value {
    fn from(setting: RedeliverPops) -> toml::Value {
        match setting {
            RedeliverPops::Never => false.into(),
            RedeliverPops::OnFailure => "on_failure".into(),
            RedeliverPops::InDoubt => true.into(),
        }
    }
}

impl Default for Log {
    fn default() -> Log {
        Log { format: LogFormat::Text, slow_ms: 100, slow_entries: 128 }
    }
}

impl Default for Redis {
    fn default() -> Redis {
        Redis {
            sentinel_name: "mymaster".to_owned(),
            cluster_mode: false,
            redeliver_pops: RedeliverPops::default(),
        }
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
    /// The advertised HTTP address of the `[[server]]` with this id.
    pub fn http_of(&self, id: u32) -> Option<&str> {
        self.servers.iter().find(|server| server.id == id)?.http.as_deref()
    }

    pub(super) fn check_operations(&self) -> Result<(), String> {
        within("[log] slow_entries", self.log.slow_entries as u64, 0..=SLOW_ENTRIES_MAX as u64)?;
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
        self.backup.check()?;
        self.dashboard.check()
    }
}
