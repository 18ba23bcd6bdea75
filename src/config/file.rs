//! Reads and parses `cluster.toml`.

use std::fs;
use std::path::{Path, PathBuf};

use serde::Deserialize;

use super::ConfigError;
use super::sections::{Cluster, Limits, Server, Storage, Teaching, Timings, Tuning};
use super::suggest::nearest;

/// The cluster id in the sample file. `serve` and `init` reject it: two clusters that both kept it
/// could accept each other's servers as peers.
pub const PLACEHOLDER_CLUSTER: &str = "change-me";

/// A parsed and validated `cluster.toml`.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct ClusterFile {
    /// `[cluster]`: the cluster's identity.
    pub cluster: Cluster,
    /// `[raft]`: heartbeat interval and election timeout.
    #[serde(default)]
    pub raft: Timings,
    /// `[limits]`: limits on a server's load.
    #[serde(default)]
    pub limits: Limits,
    /// `[storage]`: the journal and snapshots.
    #[serde(default)]
    pub storage: Storage,
    /// `[teaching]`: classroom features.
    #[serde(default)]
    pub teaching: Teaching,
    /// `[tuning]`: optional optimizations.
    #[serde(default)]
    pub tuning: Tuning,
    /// `[[server]]`, one for each member.
    #[serde(default, rename = "server")]
    pub servers: Vec<Server>,
    /// The file's own path. Paths in the file are relative to its directory.
    #[serde(skip)]
    pub path: PathBuf,
    /// The raw contents, which distinguish an explicit value from a default.
    #[serde(skip)]
    pub(super) raw: toml::Table,
}

/// A server's id and advertised addresses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    /// The server id.
    pub id: u32,
    /// The address that clients connect to, resolved again for each connection.
    pub client: String,
    /// The address that peers connect to, resolved again for each connection.
    pub peer: String,
}

impl ClusterFile {
    /// Reads and validates the file at `path`.
    pub fn load(path: &Path) -> Result<ClusterFile, ConfigError> {
        let text = fs::read_to_string(path)
            .map_err(|source| ConfigError::Read { file: path.to_owned(), source })?;
        ClusterFile::parse(&text, path)
    }

    /// Parses and validates `text`, which was read from `path`.
    pub fn parse(text: &str, path: &Path) -> Result<ClusterFile, ConfigError> {
        let explain = |error| syntax_error(&error, text, path);
        let mut file: ClusterFile = toml::from_str(text).map_err(explain)?;
        file.raw = toml::from_str(text).map_err(explain)?;
        file.path = path.to_owned();
        file.validate()?;
        Ok(file)
    }

    /// All servers in the file, sorted by id.
    pub fn members(&self) -> Vec<Member> {
        members(&self.servers)
    }
}

pub(super) fn members(servers: &[Server]) -> Vec<Member> {
    let member = |server: &Server| Member {
        id: server.id,
        client: server.client.clone(),
        peer: server.peer.clone(),
    };
    let mut members: Vec<Member> = servers.iter().map(member).collect();
    members.sort_by_key(|member| member.id);
    members
}

/// Adds the line number to the TOML parser's message, and a suggestion for an unknown key.
fn syntax_error(error: &toml::de::Error, text: &str, file: &Path) -> ConfigError {
    let offset = error.span().map_or(0, |span| span.start.min(text.len()));
    let line = text.as_bytes()[..offset].iter().filter(|byte| **byte == b'\n').count() + 1;
    let message = error.message();
    let problem = match unknown_key(message) {
        Some((unknown, known)) => match nearest(unknown, &known) {
            Some(meant) => format!("unknown key `{unknown}`; did you mean `{meant}`?"),
            None => format!("unknown key `{unknown}`; valid keys: {}", known.join(", ")),
        },
        None => {
            let message = message
                .lines()
                .collect::<Vec<_>>()
                .join("; ")
                .replace("u64", "a number")
                .replace("usize", "a number");
            match key_at(text, offset) {
                Some(key) if message.starts_with("invalid ") => format!("`{key}`: {message}"),
                _ => message,
            }
        }
    };
    ConfigError::Syntax { file: file.to_owned(), line, problem }
}

/// The key in the line at `offset`, if that line sets one.
fn key_at(text: &str, offset: usize) -> Option<&str> {
    let begin = text.as_bytes()[..offset].iter().rposition(|byte| *byte == b'\n');
    let line = text[begin.map_or(0, |newline| newline + 1)..].lines().next()?;
    line.split_once('=').map(|(key, _)| key.trim())
}

/// Extracts the unknown and valid keys from serde's "unknown field `x`, expected one of …".
fn unknown_key(message: &str) -> Option<(&str, Vec<&str>)> {
    let mut quoted = message.strip_prefix("unknown field ")?.split('`').skip(1).step_by(2);
    let unknown = quoted.next()?;
    Some((unknown, quoted.collect()))
}
