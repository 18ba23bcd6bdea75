//! What CONFIG SET has changed on this server, other than the slow log, and what connections must
//! know about the store to enforce its limits.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering::{Acquire, Relaxed, Release};
use std::sync::atomic::{AtomicBool, AtomicU16, AtomicU32, AtomicU64};

use parking_lot::Mutex;

use crate::kv::cluster::ClusterVersion;
use crate::kv::request::{Proposal, StoreLimit};
use crate::kv::store::Notifications;
use crate::node::ext::monitor::Monitors;
use crate::node::ext::scripts::AppliedScripts;

/// Counts the changes of what connections keep a copy of: the users, the cluster version,
/// `maxmemory` and the monitors. A connection compares this one number before it parses.
#[derive(Clone, Default)]
pub struct Generation(pub(super) Arc<AtomicU64>);

impl Generation {
    /// Call it after a change.
    pub fn advance(&self) {
        self.0.fetch_add(1, Release);
    }
}

/// The cluster version that this server has applied.
pub struct AppliedVersion {
    version: AtomicU32,
    generation: Generation,
}

impl AppliedVersion {
    pub fn raise(&self, version: ClusterVersion) {
        if self.get() < version {
            self.version.fetch_max(version.0, Release);
            self.generation.advance();
        }
    }

    pub fn get(&self) -> ClusterVersion {
        ClusterVersion(self.version.load(Acquire))
    }
}

/// Shared by all connections. The settings last until the server restarts.
pub struct RuntimeSettings {
    pub generation: Generation,
    pub version: AppliedVersion,
    /// The server is cut off from the majority or has been removed, and sends Redis clients away.
    pub is_cut_off: AtomicBool,
    /// The index offset that this server has applied.
    pub index_offset: AtomicU64,
    /// The values of the settings that have no effect.
    pub ignored: Mutex<BTreeMap<&'static str, String>>,
    /// `maxmemory`, or 0. It applies in addition to `limits.store_bytes`.
    max_memory_bytes: AtomicU64,
    /// The memory of the store after the last batch of entries.
    pub store_bytes: AtomicU64,
    pub scripts: AppliedScripts,
    /// Advance `generation` after adding or removing a monitor.
    pub monitors: Monitors,
    /// A copy of the replicated setting after the last batch of entries.
    notifications: AtomicU16,
}

impl Default for RuntimeSettings {
    fn default() -> RuntimeSettings {
        let (generation, version) = (Generation::default(), AtomicU32::new(ClusterVersion::V1.0));
        RuntimeSettings {
            version: AppliedVersion { version, generation: generation.clone() },
            generation,
            is_cut_off: AtomicBool::new(false),
            index_offset: AtomicU64::new(0),
            ignored: Mutex::default(),
            max_memory_bytes: AtomicU64::new(0),
            store_bytes: AtomicU64::new(0),
            scripts: AppliedScripts::default(),
            monitors: Monitors::default(),
            notifications: AtomicU16::new(0),
        }
    }
}

impl RuntimeSettings {
    pub fn max_memory_bytes(&self) -> u64 {
        self.max_memory_bytes.load(Relaxed)
    }

    pub fn set_max_memory_bytes(&self, bytes: u64) {
        self.max_memory_bytes.store(bytes, Relaxed);
        self.generation.advance();
    }

    pub(crate) fn notifications(&self) -> Notifications {
        Notifications::from_bits(self.notifications.load(Relaxed)).unwrap_or_default()
    }

    pub(crate) fn observe_notifications(&self, applied: Notifications) {
        self.notifications.store(applied.bits(), Relaxed);
    }

    /// Adapts the calls of scripts in a proposal to this server's state.
    pub fn prepare_scripts(&self, proposal: &mut Proposal) {
        proposal.script_calls().for_each(|it| self.scripts.prepare(it, self.is_at_max_memory()));
    }

    /// The limit for a write that drains the store, if there is one and the log can carry it.
    pub(crate) fn store_limit(&self) -> Option<StoreLimit> {
        self.scripts.store_limit().filter(|_| self.version.get() >= ClusterVersion::V7)
    }

    /// Whether the store cannot grow by another byte and stay below `maxmemory`.
    pub fn is_at_max_memory(&self) -> bool {
        let max_bytes = self.max_memory_bytes();
        max_bytes > 0 && self.store_bytes.load(Relaxed) + 1 >= max_bytes
    }
}
