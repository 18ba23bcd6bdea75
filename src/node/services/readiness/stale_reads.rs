//! Decides when a server that has started may answer STALE reads from its own state.
//!
//! A server starts from an earlier state, or empty after a repair, and applies its log only once a
//! leader says what is committed. Until then its state is older than what its clients have already
//! read, and may lack keys that have existed for long. So a STALE read is linearizable meanwhile:
//! it gets the current value, or an error.

use std::sync::atomic::Ordering::Relaxed;

use crate::node::context::Node;

/// Call it at each tick.
pub(super) fn tick(node: &Node) {
    if node.settings.allows_stale_reads.load(Relaxed) {
        return;
    }

    let is_allowed = node.server.read(|server| {
        // If the log has become shorter, a leader has replaced entries that were never committed.
        let target = node.readiness.recovered_index.min(server.raft().log().last_index());
        // A replacement is admitted after everything that the former server had applied. A cluster
        // of an old version has no roster to show that.
        let is_admitted = server.roster().of_server(server.raft().id().0).is_some();
        let covers_former_server = !node.readiness.has_joined || is_admitted || server.keeps_pace();
        server.executed_index() >= target && covers_former_server
    });
    node.settings.allows_stale_reads.store(is_allowed, Relaxed);
}
