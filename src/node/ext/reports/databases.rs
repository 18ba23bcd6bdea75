//! The figures of each database, for INFO and the metrics.

use std::sync::atomic::Ordering::Relaxed;

use crate::kv::database::{Database, DatabaseSet};
use crate::node::context::Node;

pub struct DatabaseFigures {
    pub database: Database,
    pub keys: u64,
    pub memory_bytes: u64,
    pub limit_bytes: Option<u64>,
}

/// Those of each database that has keys or a limit.
pub fn in_use(node: &Node) -> Vec<DatabaseFigures> {
    let (bytes, limits) = node.server.read(|server| {
        (server.store().database_bytes, server.gateway().options().database_bytes_max.clone())
    });
    let figures = DatabaseSet::ALL.iter().map(|database| DatabaseFigures {
        database,
        keys: node.stats.key_counts[database.position()].0.load(Relaxed) as u64,
        memory_bytes: bytes[database.position()],
        limit_bytes: limits.get(&database).copied(),
    });
    figures.filter(|it| it.keys > 0 || it.limit_bytes.is_some()).collect()
}
