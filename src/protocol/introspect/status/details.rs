//! The lines of STATUS that are not in [`StatusReport`](super::StatusReport), whose fields are
//! fixed because programs construct it. In JSON they are fields of the same object.

use serde::{Deserialize, Serialize};

use super::{Fields, StatusError};

/// More of a server's view of itself and its cluster. The default describes a server that is too
/// old to send these lines.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct StatusDetails {
    /// The cluster version that this server has applied.
    pub cluster_version: u32,
    /// The highest cluster version that this server supports.
    pub cluster_version_max: u32,
    /// The members that keep the cluster version below `cluster_version_max`, because they are
    /// older or not connected to this server.
    pub upgrade_waits_for: Vec<u32>,
}

impl Default for StatusDetails {
    fn default() -> StatusDetails {
        StatusDetails { cluster_version: 1, cluster_version_max: 1, upgrade_waits_for: Vec::new() }
    }
}

impl StatusDetails {
    /// The lines to add to the reply to STATUS.
    pub fn to_lines(&self) -> Vec<String> {
        let mut lines = vec![
            format!("cluster_version: {}", self.cluster_version),
            format!("cluster_version_max: {}", self.cluster_version_max),
        ];
        if !self.upgrade_waits_for.is_empty() {
            let servers: Vec<String> = self.upgrade_waits_for.iter().map(u32::to_string).collect();
            lines.push(format!("upgrade_waits_for: {}", servers.join(" ")));
        }
        lines
    }

    /// Parses a reply to STATUS. Lines with unknown keys are skipped.
    pub fn parse_lines(lines: &[String]) -> Result<StatusDetails, StatusError> {
        let fields = Fields(lines);
        let number = |text: &str| text.parse().ok();
        let numbers = |text: &str| text.split(' ').map(number).collect();
        Ok(StatusDetails {
            cluster_version: fields.or("cluster_version", 1, number)?,
            cluster_version_max: fields.or("cluster_version_max", 1, number)?,
            upgrade_waits_for: fields.or("upgrade_waits_for", Vec::new(), numbers)?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn details_round_trip_and_an_older_server_has_the_default() {
        let mut details = StatusDetails::default();
        assert_eq!(StatusDetails::parse_lines(&[]), Ok(details.clone()));
        (details.cluster_version_max, details.upgrade_waits_for) = (2, vec![2, 3]);
        assert_eq!(StatusDetails::parse_lines(&details.to_lines()), Ok(details));
    }
}
