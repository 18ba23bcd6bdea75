//! Settings given as flags or environment variables.

use std::path::PathBuf;

use clap::Args;

use super::suggest::nearest;
use super::{ConfigError, LogFormat, parse_server_id};

/// The prefix of this program's environment variables. An unknown variable with it is an error,
/// unless a container platform has set it.
pub const ENVIRONMENT_PREFIX: &str = "RAFT_SERVER_";

/// Settings that override the file. Each exists as a flag and as an environment variable, and the
/// flag takes precedence. The comments of the fields are the text of `--help`.
#[derive(Args, Clone, Debug, Default, PartialEq, Eq)]
pub struct ConfigOverrides {
    /// The cluster's configuration file; - is standard input [env: RAFT_SERVER_CONFIG]
    /// [default: cluster.toml]
    #[arg(long, value_name = "FILE")]
    pub config: Option<PathBuf>,
    /// This server's id in the file, as 2 or n2 [env: RAFT_SERVER_ID]
    #[arg(long, value_parser = parse_server_id)]
    pub id: Option<u32>,
    /// Data directory [env: RAFT_SERVER_DATA] [default: from the file]
    #[arg(long, value_name = "DIR")]
    pub data: Option<PathBuf>,
    /// Listen address for clients [env: RAFT_SERVER_CLIENT_LISTEN] [default: from the file]
    #[arg(long, value_name = "HOST:PORT")]
    pub client_listen: Option<String>,
    /// Listen address for peers [env: RAFT_SERVER_PEER_LISTEN] [default: from the file]
    #[arg(long, value_name = "HOST:PORT")]
    pub peer_listen: Option<String>,
    /// Listen address for probes and metrics [env: RAFT_SERVER_HTTP_LISTEN] [default: from the
    /// file]
    #[arg(long, value_name = "HOST:PORT")]
    pub http_listen: Option<String>,
    /// Listen address for Redis clients in Sentinel mode [env: RAFT_SERVER_SENTINEL_LISTEN]
    /// [default: from the file]
    #[arg(long, value_name = "HOST:PORT")]
    pub sentinel_listen: Option<String>,
    /// text or json [env: RAFT_SERVER_LOG_FORMAT] [default: from the file]
    #[arg(long, value_name = "FORMAT")]
    pub log_format: Option<LogFormat>,
}

impl ConfigOverrides {
    /// Reads the variables that start with `ENVIRONMENT_PREFIX`. An unknown name or an invalid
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
