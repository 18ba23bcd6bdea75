//! Reads and parses `cluster.toml`.

use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use serde::Deserialize;
use toml::de::{DeTable, DeValue};

use super::sections::{
    Cluster, LimitsSection, RaftSection, ServerSection, StorageSection, TeachingSection, Tuning,
};
use super::text::{self, Problem, with_lookalike};
use super::{
    Auth, Backup, ConfigError, Dashboard, Log, Redis, Tls, is_standard_stream, redis_settings,
    suggest, values,
};

/// Thousands of times what a cluster needs. A longer file was given by mistake.
const FILE_BYTES_MAX: u64 = 16 << 20;

/// The cluster id in the sample file. `serve` and `init` reject it: two clusters that both kept it
/// could accept each other's servers as peers.
pub const PLACEHOLDER_CLUSTER: &str = "change-me";

/// A parsed and validated `cluster.toml`.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ClusterConfig {
    /// `[cluster]`: the cluster's identity.
    pub cluster: Cluster,
    /// `[raft]`: heartbeat interval and election timeout.
    #[serde(default)]
    pub raft: RaftSection,
    /// `[limits]`: limits on a server's load.
    #[serde(default)]
    pub limits: LimitsSection,
    /// `[storage]`: the journal and snapshots.
    #[serde(default)]
    pub storage: StorageSection,
    /// `[teaching]`: classroom features.
    #[serde(default)]
    pub teaching: TeachingSection,
    /// `[tuning]`: optional optimizations.
    #[serde(default)]
    pub tuning: Tuning,
    /// `[tls]`, as written. See [`tls_of`](Self::tls_of).
    pub tls: Option<Tls>,
    /// `[auth]`, as written. See [`auth_of`](Self::auth_of).
    #[serde(default)]
    pub auth: Auth,
    /// `[log]`: the log format and the slow log.
    #[serde(default)]
    pub log: Log,
    /// `[redis]`: how Redis clients find a server.
    #[serde(default)]
    pub redis: Redis,
    /// `[dashboard]`: the page on the HTTP port.
    #[serde(default)]
    pub dashboard: Dashboard,
    /// `[backup]`, as written. See [`backup_of`](Self::backup_of).
    #[serde(default)]
    pub backup: Backup,
    /// `[[server]]`, one for each member.
    #[serde(default, rename = "server")]
    pub servers: Vec<ServerSection>,
    /// The file's own path. Paths in the file are relative to its directory.
    #[serde(skip)]
    pub path: PathBuf,
    /// The raw contents, which distinguish an explicit value from a default.
    #[serde(skip)]
    pub(crate) raw: toml::Table,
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

impl ClusterConfig {
    /// Reads and validates the file at `path`, or standard input if that is `-`.
    pub fn load(path: &Path) -> Result<ClusterConfig, ConfigError> {
        let bytes = read(path).map_err(|source| ConfigError::Read { file: path.into(), source })?;
        ClusterConfig::parse(&text::decode(&bytes), path)
    }

    /// Parses and validates `text`, which was read from `path`.
    pub fn parse(text: &str, path: &Path) -> Result<ClusterConfig, ConfigError> {
        let locate = |problem: Problem, text: &str| {
            let before = &text.as_bytes()[..problem.offset.min(text.len())];
            let line = before.iter().filter(|byte| **byte == b'\n').count() + 1;
            ConfigError::Syntax { file: path.to_owned(), line, problem: problem.text }
        };
        let explain = |error, text: &str| locate(syntax_error(&error, text), text);
        // Files that were joined each bring their own byte order mark.
        let lines = text.split('\n').map(|line| line.trim_matches(['\u{feff}', '\r']));
        let text = lines.collect::<Vec<_>>().join("\n");
        let checked = text::check_encoding(&text).and_then(|()| check_line_ends(&text));
        checked.map_err(|problem| locate(problem, &text))?;
        let document = DeTable::parse(&text).map_err(|error| explain(error, &text))?;
        if document.get_ref().is_empty() {
            let problem = "it is empty, or has only comments".to_owned();
            return Err(ConfigError::Invalid { file: path.to_owned(), problem });
        }
        let text = values::to_plain(&text, document.get_ref()).map_err(|it| locate(it, &text))?;
        let mut file: ClusterConfig = toml::from_str(&text).map_err(|it| explain(it, &text))?;
        file.raw = toml::from_str(&text).map_err(|error| explain(error, &text))?;
        file.path = path.to_owned();
        file.adjust_dependent_limits();
        file.validate()?;
        Ok(file)
    }

    /// All servers in the file, sorted by id.
    pub fn members(&self) -> Vec<Member> {
        let member = |server: &ServerSection| Member {
            id: server.id,
            client: server.client.clone(),
            peer: server.peer.clone(),
        };
        let mut members: Vec<Member> = self.servers.iter().map(member).collect();
        members.sort_by_key(|member| member.id);
        members
    }
}

/// A running server reads its file again to find new peers. Standard input can be read only once,
/// so its content is kept.
fn read(path: &Path) -> io::Result<Vec<u8>> {
    static STDIN: OnceLock<Vec<u8>> = OnceLock::new();
    if !is_standard_stream(path) {
        return read_bounded(File::open(path)?);
    }
    if let Some(bytes) = STDIN.get() {
        return Ok(bytes.clone());
    }
    let bytes = read_bounded(io::stdin())?;
    Ok(STDIN.get_or_init(|| bytes).clone())
}

fn read_bounded(source: impl Read) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    if source.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes)? as u64 > FILE_BYTES_MAX {
        return Err(io::Error::other(format!("it is longer than {FILE_BYTES_MAX} bytes")));
    }
    Ok(bytes)
}

/// Refuses a line that is really two. If the first is a comment, it would hide the second.
fn check_line_ends(text: &str) -> Result<(), Problem> {
    let (offset, cause) = match (text.find('\r'), text.find('\u{feff}')) {
        (Some(offset), _) => (offset, "a line ends with CR alone; save the file with LF or CR LF"),
        (None, Some(offset)) => (offset, "a byte order mark within a line; put a newline there"),
        (None, None) => return Ok(()),
    };
    Err(Problem { offset, text: cause.to_owned() })
}

/// Rewords the TOML parser's message, and adds the likely cause.
fn syntax_error(error: &toml::de::Error, text: &str) -> Problem {
    let offset = error.span().map_or(0, |span| span.start.min(text.len()));
    let begin = text.as_bytes()[..offset].iter().rposition(|byte| *byte == b'\n');
    // Without its comment. A `#` in a string ends the line too, which costs at most a hint.
    let rest = &text[begin.map_or(0, |newline| newline + 1)..];
    let line = rest.split(['\n', '#']).next().unwrap_or_default();
    let message = error.message().lines().collect::<Vec<_>>().join("; ");
    let message = message.replace("u64", "a whole number").replace("usize", "a whole number");
    let setting = line.split_once('=').map(|(key, value)| (key.trim(), value.trim()));
    let first_word = line.split_whitespace().next().unwrap_or_default();
    let problem = match (unknown_key(error.message()), setting) {
        // Whatever else is wrong with this line, its value must not be repeated.
        (_, Some((key, _))) if is_password(key) => {
            format!("`{key}`: put the password in a file, and name that in [auth] password_file")
        }
        (Some((unknown, valid)), _) => suggest::unknown_key(unknown, &valid),
        (None, Some((key, value))) => match mistake(key, value) {
            Some(advice) => format!("`{key}`: {advice}"),
            None if message.starts_with("invalid ") => format!("`{key}`: {message}"),
            None => message,
        },
        // A line of redis.conf has no equals sign.
        (None, None) if let Some(advice) = redis_settings::advice(first_word) => {
            format!("`{first_word}` is a setting of Redis: {advice}")
        }
        (None, None) if line.trim_start().starts_with([';', '/']) => {
            "a comment starts with #".to_owned()
        }
        (None, None) if message.contains("duplicate") => {
            format!("{} appears twice; merge the two sections", line.trim())
        }
        (None, None) => message,
    };
    Problem { offset, text: with_lookalike(problem, line) }
}

fn is_password(key: &str) -> bool {
    let key = key.to_ascii_lowercase();
    key.contains("pass") && !key.contains("file") && !key.ends_with("no_password")
}

/// Recognizes values that are not TOML, but common in other formats.
fn mistake(key: &str, value: &str) -> Option<String> {
    if DeValue::parse(value).is_ok() || !value.is_ascii() || value.is_empty() || value == "[" {
        return None;
    }
    if value.starts_with('"') && value.contains('\\') {
        return Some("a backslash in double quotes starts an escape; use single quotes".to_owned());
    }
    if value.starts_with(['"', '\'', '{']) {
        return None;
    }
    let name = key.rsplit('.').next().unwrap_or(key);
    let is_text = name == "id" || suggest::is_text(name);
    Some(match values::plain_value(name, value) {
        _ if value.starts_with('[') && !is_text => {
            format!("{value} is not a list such as [300, 500] or [\"300ms\", \"1s\"]")
        }
        Err(why) if !is_text => why,
        _ => format!("the value needs quotes: {key} = \"{value}\""),
    })
}

/// Extracts the unknown and valid keys from serde's "unknown field `x`, expected one of …".
fn unknown_key(message: &str) -> Option<(&str, Vec<&str>)> {
    let mut quoted = message.strip_prefix("unknown field ")?.split('`').skip(1).step_by(2);
    let unknown = quoted.next()?;
    Some((unknown, quoted.collect()))
}
