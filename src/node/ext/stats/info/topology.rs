//! The parts of INFO from which Redis clients learn how the servers are arranged.

use crate::node::context::Node;
use crate::node::ext::sentinel::topology::topology;
use crate::protocol::introspect::StatusReport;
use crate::protocol::topology::Topology;

/// The value of `redis_mode`.
pub fn mode(node: &Node) -> &'static str {
    if node.config.redis.cluster_mode { "cluster" } else { "standalone" }
}

/// Every server accepts writes, which is what clients mean by master.
pub fn replication(_node: &Node, status: &StatusReport) -> Vec<String> {
    vec![
        "role:master".to_owned(),
        "connected_slaves:0".to_owned(),
        format!("master_repl_offset:{}", status.applied),
        "repl_backlog_active:0".to_owned(),
        "repl_backlog_size:0".to_owned(),
        "repl_backlog_histlen:0".to_owned(),
    ]
}

/// The master that SENTINEL names.
pub fn sentinel(node: &Node, is_sentinel_port: bool) -> Vec<String> {
    Topology { is_sentinel_port, ..topology(node) }.sentinel_info()
}

/// Whether CLUSTER works.
pub fn cluster(node: &Node) -> Vec<String> {
    vec![format!("cluster_enabled:{}", u8::from(node.config.redis.cluster_mode))]
}
