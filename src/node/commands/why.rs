//! WHY: what the server is doing or waiting for, in sentences.

use super::status::report;
use crate::node::context::Node;
use crate::protocol::introspect::{StatusReport, why};
use crate::raft::types::ServerId;
use crate::server::Server;

/// What WHY reads under the server mutex.
pub struct Facts {
    status: StatusReport,
    full_server: Option<ServerId>,
}

impl Facts {
    pub fn of(server: &Server) -> Facts {
        let status = report(server, String::new(), 0);
        Facts { status, full_server: server.gateway().full_server() }
    }

    pub fn explain(mut self, node: &Node) -> Vec<String> {
        self.status.cluster.clone_from(&node.config.cluster);
        self.status.connections = node.clients.count() as u64;
        // The list of problems says more about these.
        self.status.disk_full = false;
        self.status.memory_full = false;
        let mut lines = why(&self.status, node.config.raft.election_ms[1]);
        if let Some(ServerId(id)) = self.full_server {
            lines
                .push(format!("writes that need space are refused (NOSPACE): server {id} is full"));
        }
        lines.extend(node.problems.current().iter().map(|problem| format!("problem {problem}")));

        lines.extend(node.faults.describe().map(|it| format!("on purpose (FAULT), it {it}")));
        lines
    }
}
