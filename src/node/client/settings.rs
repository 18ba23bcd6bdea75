//! What CONFIG SET has changed on this server, other than the slow log, and what connections must
//! know about the store to enforce its limits.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU16, AtomicU64, Ordering::Relaxed};

use parking_lot::Mutex;

use super::applied_scripts::AppliedScripts;
use crate::kv::command::Notifications;
use crate::kv::request::Proposal;

/// Shared by all connections. The settings last until the server restarts.
#[derive(Default)]
pub struct RuntimeSettings {
    /// The values of the settings that have no effect.
    pub ignored: Mutex<BTreeMap<&'static str, String>>,
    /// `maxmemory`, or 0. It applies in addition to `limits.store_bytes`.
    pub max_memory_bytes: AtomicU64,
    /// The memory of the store after the last batch of entries.
    pub store_bytes: AtomicU64,
    pub scripts: AppliedScripts,
    /// A copy of the replicated setting after the last batch of entries.
    notifications: AtomicU16,
}

impl RuntimeSettings {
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

    /// Whether the store cannot grow by another byte and stay below `maxmemory`.
    pub fn is_at_max_memory(&self) -> bool {
        let max_bytes = self.max_memory_bytes.load(Relaxed);
        max_bytes > 0 && self.store_bytes.load(Relaxed) + 1 >= max_bytes
    }
}
