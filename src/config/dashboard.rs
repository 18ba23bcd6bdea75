//! The section `[dashboard]`.

use serde::{Deserialize, Serialize};

use super::check_address;

/// `[dashboard]`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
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

#[cfg(test)]
mod tests {
    use std::path::Path;

    use crate::config::ClusterConfig;

    #[test]
    fn hosts_are_names_and_nothing_more() {
        let parse = |host: &str| {
            let server = "[[server]]\nid = 1\nclient = \"a:1\"\npeer = \"a:2\"";
            let text = format!("[cluster]\nid = \"c\"\n[dashboard]\nhosts = [{host:?}]\n{server}");
            ClusterConfig::parse(&text, Path::new("cluster.toml")).map_err(|it| it.to_string())
        };
        assert_eq!(parse("raft.test").expect("it is valid").dashboard.hosts, ["raft.test"]);
        for host in ["", "*", "*.test", "raft.test:443", "https://raft.test"] {
            assert!(parse(host).is_err_and(|error| error.contains("[dashboard] hosts")), "{host}");
        }
    }
}
