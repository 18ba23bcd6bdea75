//! Settings given as flags or environment variables.

use std::path::PathBuf;

use super::suggest::nearest;
use super::{ConfigError, LogFormat, parse_server_id};

/// The prefix of this program's environment variables. An unknown variable with it is an error,
/// unless a container platform has set it.
pub const ENVIRONMENT_PREFIX: &str = "RAFT_SERVER_";

/// Settings that override the file. Each exists as a flag and as an environment variable.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ConfigOverrides {
    /// `--config`, `RAFT_SERVER_CONFIG`: the file to read; default `cluster.toml`.
    pub config: Option<PathBuf>,
    /// `--id`, `RAFT_SERVER_ID`: which of the file's servers to run.
    pub id: Option<u32>,
    /// `--data`, `RAFT_SERVER_DATA`: the data directory, relative to the current directory.
    pub data: Option<PathBuf>,
    /// `--client-listen`, `RAFT_SERVER_CLIENT_LISTEN`: the listen address for clients.
    pub client_listen: Option<String>,
    /// `--peer-listen`, `RAFT_SERVER_PEER_LISTEN`: the listen address for peers.
    pub peer_listen: Option<String>,
    /// `--http-listen`, `RAFT_SERVER_HTTP_LISTEN`: the listen address for HTTP.
    pub http_listen: Option<String>,
    /// `--sentinel-listen`, `RAFT_SERVER_SENTINEL_LISTEN`: the listen address for Sentinel clients.
    pub sentinel_listen: Option<String>,
    /// `--log-format`, `RAFT_SERVER_LOG_FORMAT`: the form of log lines.
    pub log_format: Option<LogFormat>,
}

impl ConfigOverrides {
    /// Reads the variables that start with [`ENVIRONMENT_PREFIX`]. An unknown name or an invalid
    /// value is an error. An empty value, as in `NAME=$UNSET`, is ignored, and so are the variables
    /// that Kubernetes and Docker set for a service named `raft-server` or `raft-server-…`.
    pub fn from_environment(
        variables: impl IntoIterator<Item = (String, String)>,
    ) -> Result<ConfigOverrides, ConfigError> {
        const SUFFIXES: [&str; 8] = [
            "CONFIG",
            "ID",
            "DATA",
            "CLIENT_LISTEN",
            "PEER_LISTEN",
            "HTTP_LISTEN",
            "SENTINEL_LISTEN",
            "LOG_FORMAT",
        ];
        let mut overrides = ConfigOverrides::default();
        for (name, value) in variables {
            let Some(suffix) = name.strip_prefix(ENVIRONMENT_PREFIX) else { continue };
            let value = unquoted(&value).to_owned();
            match suffix {
                _ if value.is_empty() && SUFFIXES.contains(&suffix) => {}
                "CONFIG" => overrides.config = Some(value.into()),
                "ID" => overrides.id = Some(parsed(&name, parse_server_id(&value))?),
                "DATA" => overrides.data = Some(value.into()),
                "CLIENT_LISTEN" => overrides.client_listen = Some(value),
                "PEER_LISTEN" => overrides.peer_listen = Some(value),
                "HTTP_LISTEN" => overrides.http_listen = Some(value),
                "SENTINEL_LISTEN" => overrides.sentinel_listen = Some(value),
                "LOG_FORMAT" => overrides.log_format = Some(parsed(&name, value.parse())?),
                _ if is_service_variable(suffix, &value) => {}
                _ => {
                    let known =
                        format!("valid names after {ENVIRONMENT_PREFIX}: {}", SUFFIXES.join(", "));
                    let hint = match nearest(suffix, &SUFFIXES) {
                        Some(meant) => format!("did you mean {ENVIRONMENT_PREFIX}{meant}?"),
                        None => known,
                    };
                    let problem = format!("environment: unknown variable {name}; {hint}");
                    return Err(ConfigError::Override(problem));
                }
            }
        }
        Ok(overrides)
    }
}

fn parsed<T>(name: &str, value: Result<T, String>) -> Result<T, ConfigError> {
    value.map_err(|why| ConfigError::Override(format!("environment: {name}: {why}")))
}

/// A file of variables may pass on its quotes (`docker run --env-file`) or its line ending.
fn unquoted(value: &str) -> &str {
    let value = value.trim_end_matches(['\r', '\n']);
    let inside = |quote| value.strip_prefix(quote)?.strip_suffix(quote);
    inside('"').or_else(|| inside('\'')).unwrap_or(value)
}

/// Whether this describes a Kubernetes service or a linked Docker container. `PORT=7001` does not:
/// whoever sets it expects an effect.
fn is_service_variable(suffix: &str, value: &str) -> bool {
    let words: Vec<&str> = suffix.split('_').collect();
    // The rest of the service's name comes first, and may have any number of words.
    (0..words.len()).any(|start| match words[start..] {
        ["SERVICE", "HOST"] | ["SERVICE", "PORT", ..] | ["ENV", _, ..] => true,
        ["PORT", port, "TCP" | "UDP" | "SCTP", ..] => port.parse::<u16>().is_ok(),
        ["PORT"] => value.contains("://"),
        ["NAME"] => value.starts_with('/'),
        _ => false,
    })
}
