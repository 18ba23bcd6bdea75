//! The section `[dashboard]`.

use serde::{Deserialize, Serialize};

use super::check_address;

/// `[dashboard]`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct Dashboard {
    /// Whether the HTTP port serves the dashboard and its console.
    pub enabled: bool,
    /// Further host names under which browsers reach the dashboard, such as a proxy's.
    pub hosts: Vec<String>,
}

impl Default for Dashboard {
    fn default() -> Dashboard {
        Dashboard { enabled: true, hosts: Vec::new() }
    }
}

impl Dashboard {
    pub(super) fn check(&self) -> Result<(), String> {
        match self.hosts.iter().find(|host| check_address(&format!("{host}:80")).is_err()) {
            None => Ok(()),
            Some(host) => Err(format!(
                "[dashboard] hosts: {host:?} is not a host name such as \"raft.example.org\", \
                 without a scheme, a port or a wildcard"
            )),
        }
    }
}
