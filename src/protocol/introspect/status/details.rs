//! The lines of STATUS that are not in [`StatusReport`](super::StatusReport), whose fields are
//! fixed because programs construct it. In JSON they are fields of the same object.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::StatusError;

/// More of a server's view of itself and its cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StatusDetails {
    /// The cluster version that this server has applied.
    pub cluster_version: u32,
    /// The highest cluster version that this server supports.
    pub cluster_version_max: u32,
    /// The members that keep the cluster version below `cluster_version_max`, because they are
    /// older or not connected to this server.
    pub upgrade_waits_for: Vec<u32>,
    /// `ok`, or why clients should use another server, such as `cut-off`, `behind` or `stopping`.
    pub health: Option<String>,
    /// The client address of each server that this one knows, by id.
    pub client_addresses: BTreeMap<u32, String>,
    /// For each peer, `tls` if the connections in both directions are encrypted, `plain` if one is
    /// not, or `down`. Empty if this server has no `[tls]` section.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub peer_links: BTreeMap<u32, String>,
    /// Whether clients must authenticate. It is left out if they need not.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub authentication: bool,
    /// The servers that have been admitted, but are not voters yet.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub admitted: Vec<u32>,
    /// The read replicas, running or not.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub read_replicas: Vec<u32>,
    /// The servers that were removed to be replaced, and have no admitted successor yet.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub vacated: Vec<u32>,
    /// The other removed servers whose places have no successor.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub removed: Vec<u32>,
    /// On a leader: its log may have a change to the members that is not yet committed and applied.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub member_change_pending: bool,
    /// The nominal time that one entry may take, once the log has set a budget.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub entry_time_ms: Option<u32>,
    /// Likewise the memory.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub entry_memory_bytes: Option<u64>,
    /// The members that have the least memory for an entry, unless all have the same.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub entry_memory_limited_by: Vec<u32>,
    /// The smallest voter's limit on the store, once the log has recorded one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub store_limit_bytes: Option<u64>,
    /// The voters that have this limit, unless all have the same.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub store_limited_by: Vec<u32>,
    /// The read replicas whose own limit is lower, and which may run out of memory.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub small_read_replicas: Vec<u32>,
}

impl StatusDetails {
    /// The lines to add to the reply to STATUS.
    pub fn to_lines(&self) -> Vec<String> {
        self.print_fields()
    }

    /// Parses a reply to STATUS. Lines with unknown keys are skipped.
    pub fn parse_lines(lines: &[String]) -> Result<StatusDetails, StatusError> {
        StatusDetails::parse_fields(lines)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn details_round_trip_and_empty_ones_are_omitted() {
        let mut details = StatusDetails::default();
        assert_eq!(details.to_lines(), ["cluster_version: 0", "cluster_version_max: 0"]);
        details.cluster_version_max = 2;
        details.upgrade_waits_for = vec![2, 3];
        details.health = Some("cut-off".to_owned());
        details.client_addresses = [(1, "a:1".to_owned()), (2, "[::1]:2".to_owned())].into();
        details.authentication = true;
        details.admitted = vec![1002];
        details.entry_time_ms = Some(500);
        details.entry_memory_bytes = Some(1 << 30);
        details.entry_memory_limited_by = vec![3];
        details.store_limit_bytes = Some(1 << 32);
        details.store_limited_by = vec![2];
        details.small_read_replicas = vec![4];
        details.read_replicas = vec![4, 1005];
        details.vacated = vec![6];
        details.removed = vec![7];
        details.member_change_pending = true;
        details.peer_links = [(2, "tls".to_owned()), (3, "plain".to_owned())].into();
        assert_eq!(StatusDetails::parse_lines(&details.to_lines()), Ok(details));
    }
}
