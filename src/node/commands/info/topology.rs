//! The parts of INFO from which Redis clients learn how the servers are arranged. A section
//! without lines is left out.

use crate::node::context::Node;
use crate::protocol::introspect::StatusReport;

/// The value of `redis_mode`.
pub fn mode(_node: &Node) -> &'static str {
    "standalone"
}

/// Every server accepts writes, which is what clients mean by master.
pub fn replication(_node: &Node, status: &StatusReport) -> Vec<String> {
    vec![
        "role:master".to_owned(),
        "connected_slaves:0".to_owned(),
        format!("master_repl_offset:{}", status.applied),
    ]
}

pub fn sentinel(_node: &Node) -> Vec<String> {
    Vec::new()
}

pub fn cluster(_node: &Node) -> Vec<String> {
    vec!["cluster_enabled:0".to_owned()]
}
