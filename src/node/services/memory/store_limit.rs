//! The limits on the store and its databases that a script, a pop or a lock carries in its entry.
//!
//! Only the state machine knows how much such a write adds. All servers must agree on whether it
//! fits, so the limit is converted from this server's memory to the store's nominal size.

use std::collections::BTreeMap;
use std::sync::OnceLock;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64};

use crate::config::limits::DATABASES;
use crate::config::memory::store_reserve_bytes;
use crate::kv::StateMachine;
use crate::kv::database::{Database, DatabaseSet};
use crate::kv::request::StoreLimit;
use crate::server::gateway::Gateway;

/// What the writes that take jobs from a queue may add to the store while a disk is full.
const FULL_DISK_RESERVE_BYTES: u64 = 1024 * 1024;

#[derive(Default)]
pub struct SharedStoreLimit {
    /// The nominal size of the store minus its memory, to convert a limit on one to the other.
    nominal_excess_bytes: AtomicI64,
    /// The limit on the memory of the store, or 0 before the first tick.
    store_bytes_max: AtomicU64,
    is_disk_full: AtomicBool,
    /// Like the first two fields, for single databases. Their limits never change.
    database_excess_bytes: [AtomicI64; DATABASES],
    database_bytes_max: OnceLock<BTreeMap<Database, u64>>,
}

impl SharedStoreLimit {
    /// Call after each batch of entries.
    pub fn observe_store(&self, machine: &StateMachine) {
        let excess_bytes = machine.nominal_bytes().wrapping_sub(machine.memory_bytes());
        self.nominal_excess_bytes.store(excess_bytes.cast_signed(), Relaxed);
        for (database, _) in machine.databases() {
            let excess_bytes = machine.nominal_excess_bytes_in(database);
            self.database_excess_bytes[database.position()].store(excess_bytes, Relaxed);
        }
    }

    /// Call at each tick.
    pub fn follow_limits(&self, gateway: &Gateway) {
        self.store_bytes_max.store(gateway.options().store_bytes_max, Relaxed);
        self.database_bytes_max.get_or_init(|| gateway.options().database_bytes_max.clone());
        self.is_disk_full.store(gateway.full_server().is_some(), Relaxed);
    }

    pub fn is_disk_full(&self) -> bool {
        self.is_disk_full.load(Relaxed)
    }

    /// The limit on the store in nominal bytes, unless there is none or it is not known yet.
    pub fn get(&self) -> Option<StoreLimit> {
        if self.is_disk_full() {
            return Some(StoreLimit { bytes_max: 0, reserve_bytes: FULL_DISK_RESERVE_BYTES });
        }
        let bytes =
            Some(self.store_bytes_max.load(Relaxed)).filter(|it| (1..u64::MAX).contains(it))?;
        Some(nominal_limit(bytes, &self.nominal_excess_bytes))
    }

    pub fn has_database_limits(&self) -> bool {
        self.database_bytes_max.get().is_some_and(|limits| !limits.is_empty())
    }

    /// The limits of those `databases` that have one, in nominal bytes.
    pub fn of_databases(&self, databases: DatabaseSet) -> Vec<(Database, StoreLimit)> {
        let mut limits = Vec::new();
        for (&database, &bytes) in self.database_bytes_max.get().into_iter().flatten() {
            if databases.contains(database) {
                let excess_bytes = &self.database_excess_bytes[database.position()];
                limits.push((database, nominal_limit(bytes, excess_bytes)));
            }
        }
        limits
    }
}

fn nominal_limit(memory_bytes: u64, excess_bytes: &AtomicI64) -> StoreLimit {
    StoreLimit {
        bytes_max: memory_bytes.saturating_add_signed(excess_bytes.load(Relaxed)),
        reserve_bytes: store_reserve_bytes(memory_bytes),
    }
}
