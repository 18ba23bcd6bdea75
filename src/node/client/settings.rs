//! What all connections must know about their server: the settings that CONFIG SET has changed, and
//! a few numbers from the state machine, which they may not access.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering::{Acquire, Relaxed, Release};
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64};

use crate::kv::StateMachine;
use crate::kv::cluster::ClusterVersion;
use crate::locks::Mutex;
use crate::node::services::memory::store_limit::SharedStoreLimit;
use crate::server::executed::StoreStats;

/// The settings last until the server restarts.
#[derive(Default)]
pub struct RuntimeSettings {
    /// Counts the changes of everything that connections keep a copy of, such as the users and the
    /// cluster version. A connection compares this one number before it parses.
    pub generation: AtomicU64,
    version: AtomicU32,
    /// What this server adds to a log index before it shows it to a client. A restore raises it.
    pub index_offset: AtomicU64,
    /// The values of the settings that have no effect.
    pub ignored: Mutex<BTreeMap<&'static str, String>>,
    /// `maxmemory`, or 0. It applies in addition to `limits.store_bytes`.
    max_memory_bytes: AtomicU64,
    /// The memory of the store after the last batch of entries.
    pub store_bytes: AtomicU64,
    pub store_limit: SharedStoreLimit,
    /// The state is no older than it was before the server started.
    pub allows_stale_reads: AtomicBool,
}

impl RuntimeSettings {
    pub fn new(recovered: &StateMachine) -> Arc<RuntimeSettings> {
        let store_limit = SharedStoreLimit::default();
        store_limit.observe_store(recovered);
        Arc::new(RuntimeSettings {
            store_limit,
            version: recovered.cluster().version().0.into(),
            index_offset: recovered.cluster().index_offset().into(),
            store_bytes: StoreStats::of(recovered).memory_bytes().into(),
            ..RuntimeSettings::default()
        })
    }

    /// Call it after a change to something that connections keep a copy of.
    pub fn advance_generation(&self) {
        self.generation.fetch_add(1, Release);
    }

    /// The cluster version that this server has applied, or `OLDEST_SERVED` if its log has that.
    pub fn version(&self) -> ClusterVersion {
        ClusterVersion(self.version.load(Acquire)).max(ClusterVersion::V1)
    }

    pub fn raise_version(&self, version: ClusterVersion) {
        if self.version.fetch_max(version.0, Release) < version.0 {
            self.advance_generation();
        }
    }

    pub fn max_memory_bytes(&self) -> u64 {
        self.max_memory_bytes.load(Relaxed)
    }

    pub fn set_max_memory_bytes(&self, bytes: u64) {
        self.max_memory_bytes.store(bytes, Relaxed);
        self.advance_generation();
    }

    /// Whether the store cannot grow by another byte and stay below `maxmemory`.
    pub fn is_at_max_memory(&self) -> bool {
        let max_bytes = self.max_memory_bytes();
        max_bytes > 0 && self.store_bytes.load(Relaxed) + 1 >= max_bytes
    }
}
