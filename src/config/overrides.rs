//! Settings given as flags or environment variables.

use std::path::PathBuf;

use super::ConfigError;
use super::suggest::nearest;

/// The prefix of this program's environment variables. An unknown variable with it is an error.
pub const ENVIRONMENT_PREFIX: &str = "RAFT_SERVER_";

/// Settings that override the file. Each exists as a flag and as an environment variable.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Overrides {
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
}

impl Overrides {
    /// Reads the variables that start with [`ENVIRONMENT_PREFIX`]. An unknown name or an invalid
    /// value is an error. An empty value, as in `NAME=$UNSET`, is ignored.
    pub fn from_environment(
        variables: impl IntoIterator<Item = (String, String)>,
    ) -> Result<Overrides, ConfigError> {
        const SUFFIXES: [&str; 5] = ["CONFIG", "ID", "DATA", "CLIENT_LISTEN", "PEER_LISTEN"];
        let mut overrides = Overrides::default();
        for (name, value) in variables {
            let Some(suffix) = name.strip_prefix(ENVIRONMENT_PREFIX) else { continue };
            match suffix {
                _ if value.is_empty() && SUFFIXES.contains(&suffix) => {}
                "CONFIG" => overrides.config = Some(value.into()),
                "ID" => overrides.id = Some(parse_id(&name, &value)?),
                "DATA" => overrides.data = Some(value.into()),
                "CLIENT_LISTEN" => overrides.client_listen = Some(value),
                "PEER_LISTEN" => overrides.peer_listen = Some(value),
                _ => {
                    // Kubernetes sets these for a service `raft-server` or `raft-server-…`.
                    let is_service_link =
                        ["_SERVICE_", "_PORT"].iter().any(|part| name.contains(part));
                    let known =
                        format!("valid names after {ENVIRONMENT_PREFIX}: {}", SUFFIXES.join(", "));
                    let hint = match nearest(suffix, &SUFFIXES) {
                        _ if is_service_link => format!(
                            "{known}; if Kubernetes set it for a service of this name, \
                             set `enableServiceLinks: false` in the pod's spec"
                        ),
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

fn parse_id(name: &str, value: &str) -> Result<u32, ConfigError> {
    value.parse().map_err(|_| {
        ConfigError::Override(format!(
            "environment: {name}={value:?} is not a server id; use 1 to 255"
        ))
    })
}
