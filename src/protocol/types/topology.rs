//! The requests with which a Redis client finds a server.

use crate::kv::bytes::Bytes;

/// ROLE, or a subcommand of SENTINEL or CLUSTER.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TopologyQuery {
    /// ROLE
    Role,
    /// SENTINEL …
    Sentinel {
        /// The subcommand.
        query: SentinelQuery,
        /// The name of the master, if the subcommand takes one.
        name: Option<Bytes>,
    },
    /// CLUSTER …
    Cluster(ClusterQuery),
}

/// A subcommand of SENTINEL.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SentinelQuery {
    /// MASTERS
    Masters,
    /// MASTER name
    Master,
    /// GET-MASTER-ADDR-BY-NAME name
    MasterAddress,
    /// REPLICAS name, SLAVES name
    Replicas,
    /// SENTINELS name
    Sentinels,
    /// CKQUORUM name
    CheckQuorum,
    /// MYID
    MyId,
}

/// A subcommand of CLUSTER.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClusterQuery {
    /// SLOTS
    Slots,
    /// SHARDS
    Shards,
    /// NODES
    Nodes,
    /// INFO
    Info,
    /// MYID
    MyId,
    /// KEYSLOT key, with the key's hash slot.
    KeySlot(u16),
    /// HELP
    Help,
}

impl TopologyQuery {
    /// Whether the reply says which server is the master.
    pub(crate) fn depends_on_master(&self) -> bool {
        !matches!(
            self,
            TopologyQuery::Sentinel { query: SentinelQuery::MyId, .. }
                | TopologyQuery::Cluster(
                    ClusterQuery::MyId | ClusterQuery::KeySlot(_) | ClusterQuery::Help
                )
        )
    }
}
