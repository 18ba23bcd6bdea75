//! What the server reports about all of its parts: INFO, the metrics, its problems and its memory.
//!
//! This folder reads the services and the other features, and has no state of its own.

mod databases;
pub mod info;
pub mod metrics;

use std::sync::atomic::Ordering::Relaxed;

use crate::config::memory::Pool;
use crate::node::context::Node;
use crate::node::ext::{backups, disk, membership, tls};
use crate::node::services::problems::Problem;
use crate::node::services::{auth, memory, problems, readiness, stats};

/// What is wrong with the server now.
pub fn collect_problems(node: &Node) -> Vec<Problem> {
    let mut out = Vec::new();
    backups::problems(node, &mut out);
    readiness::problems(node, &mut out);
    disk::problems(node, &mut out);
    problems::peers::problems(node, &mut out);
    memory::problems(node, &mut out);
    stats::slowness::problems(node, &mut out);
    membership::problems(node, &mut out);
    auth::passwords::default_password::problems(node, &mut out);
    tls::problems(node, &mut out);
    out
}

/// The use and the limit of each pool of memory. `server` has the numbers that need its mutex.
pub fn memory_pools(node: &Node, server: memory::ServerBytes) -> Vec<memory::PoolReport> {
    let memory = &node.memory;
    let gauge = &node.memory.gauge;
    let store_bytes = server.store_bytes.min(gauge.plan.bytes(Pool::Store));
    let state = memory.state_bytes(&node.state_machine);
    memory.report(|pool| match pool {
        Pool::Store => store_bytes,
        Pool::Reserve => server.store_bytes - store_bytes,
        Pool::Entry => gauge.entry.grown_bytes(gauge),
        Pool::Clients => memory.budget.used_bytes() as u64,
        Pool::Process => 0,
        Pool::Connections => gauge.connection_bytes(node.clients.count()),
        Pool::Log => server.log_bytes,
        Pool::Changes => node.feed.buffer.bytes() as u64,
        Pool::SlowReads => memory.slow_reads.charged_bytes(),
        Pool::Garbage => gauge.garbage_bytes.load(Relaxed),
        Pool::Pops => node.redelivery.used_bytes(),
        Pool::Tracking => node.tracking.update(|table| table.bytes()) as u64,
        Pool::Subscribers => node.pubsub.undelivered_bytes.load(Relaxed) as u64,
        Pool::Monitors => node.monitor.bytes() as u64,
        Pool::Once => state.once_bytes,
        Pool::Tombstones => state.tombstone_bytes,
        Pool::CompiledScripts => node.scripts.compiled_bytes.load(Relaxed),
        Pool::Snapshots => gauge.snapshots.grown_bytes(gauge),
    })
}
