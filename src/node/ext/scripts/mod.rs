//! Scripts: what a server adds to the call of a script before it proposes it, and what it leaves
//! out.
//!
//! Only the applier may access the state machine. After each batch it copies here what connections
//! need: which scripts are stored, and how full the store is.

pub(crate) mod cache;

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64};
use std::time::Instant;

use log::Level;
use parking_lot::RwLock;

use crate::config::memory::{Pool, store_reserve_bytes};
use crate::kv;
use crate::kv::request::{ScriptCall, ScriptSource, StoreLimit};
use crate::kv::store::ScriptTable;
use crate::kv::{StateMachine, StopReason};
use crate::node::context::Setup;
use crate::node::logging::sampler::LogSampler;
use crate::node::services::memory::shares::PoolLimit;
use crate::server::gateway::Gateway;

/// What the writes that take jobs from a queue may add to the store while a disk is full.
const FULL_DISK_RESERVE_BYTES: u64 = 1024 * 1024;

pub fn start(setup: &Setup) -> Arc<AppliedScripts> {
    let table = RwLock::new(setup.machine.scripts().clone());
    let scripts = AppliedScripts {
        table,
        compiled_limit: setup.limit(Pool::CompiledScripts),
        ..AppliedScripts::default()
    };
    scripts.observe_store(setup.machine);
    Arc::new(scripts)
}

/// The scripts and the size of the store, as of the last batch of entries.
#[derive(Default)]
pub struct AppliedScripts {
    table: RwLock<ScriptTable>,
    compiled_limit: PoolLimit,
    pub cache: Arc<cache::Scripts>,
    /// The nominal size of the store minus its memory, to convert a limit on one to the other.
    nominal_excess_bytes: AtomicI64,
    /// The limit on the memory of the store, or 0 before the first tick.
    store_bytes_max: AtomicU64,
    is_disk_full: AtomicBool,
    /// The memory of the compiled scripts.
    pub compiled_bytes: AtomicU64,
    messages: LogSampler,
    stops: LogSampler,
    stop_counts: [AtomicU64; StopReason::ALL.len()],
}

impl AppliedScripts {
    /// Call after a batch that may have changed the scripts. It also logs what `redis.log` wrote,
    /// and which scripts were stopped.
    pub fn follow(&self, machine: &mut StateMachine) {
        if self.table.read().state_hash() != machine.scripts().state_hash() {
            *self.table.write() = machine.scripts().clone();
        }
        let script_log = machine.take_script_log();
        for (total, count) in self.stop_counts.iter().zip(script_log.stop_counts) {
            if count > 0 {
                total.fetch_add(count, Relaxed);
            }
        }
        for script in script_log.stopped {
            let limit = match script.reason {
                StopReason::Time => "limits.entry_time_ms",
                StopReason::Memory => "limits.entry_memory_bytes",
                StopReason::Reply => "the limit on the size of a reply",
            };
            let (digest, user) = (script.digest, script.user);
            let line = format!("script {digest} of user \"{user}\" has reached {limit}");
            if let Some(times) = self.stops.count(&line, Instant::now()) {
                log::warn!("{line} and was undone (occurrence {times})");
            }
        }
        for (level, message) in script_log.messages {
            let level = match level {
                0 | 1 => Level::Debug,
                2 => Level::Info,
                _ => Level::Warn,
            };
            if log::log_enabled!(level) && self.messages.count(&message, Instant::now()).is_some() {
                log::log!(level, "a script logs: {message}");
            }
        }
    }

    /// Call after a batch that may have run scripts, on its thread.
    pub fn measure_cache(&self) {
        self.compiled_bytes.store(kv::script_cache_bytes() as u64, Relaxed);
    }

    /// Call it on the thread that is about to run scripts.
    pub fn limit_cache(&self) {
        let bytes = self.compiled_bytes.load(Relaxed) as usize;
        kv::limit_script_cache(self.compiled_limit.bytes_max(bytes));
    }

    /// Call after each batch of entries.
    pub fn observe_store(&self, machine: &StateMachine) {
        let excess_bytes = machine.nominal_bytes().wrapping_sub(machine.memory_bytes());
        self.nominal_excess_bytes.store(excess_bytes.cast_signed(), Relaxed);
    }

    /// Call at each tick.
    pub fn follow_limits(&self, gateway: &Gateway) {
        self.store_bytes_max.store(gateway.options().store_bytes_max, Relaxed);
        self.is_disk_full.store(gateway.full_server().is_some(), Relaxed);
    }

    /// How many scripts have been stopped at a limit.
    pub(crate) fn stopped(&self, reason: StopReason) -> u64 {
        self.stop_counts[reason as usize].load(Relaxed)
    }

    /// The number of scripts, and their memory.
    pub fn usage(&self) -> (usize, u64) {
        let table = self.table.read();
        (table.len(), table.memory_bytes())
    }

    /// Leaves out a text that is stored, and fills in the limits on the store.
    pub fn prepare(&self, call: &mut ScriptCall, is_at_max_memory: bool) {
        if matches!(call.source, ScriptSource::Text(_)) && self.table.read().contains(&call.digest)
        {
            call.source = ScriptSource::Omitted;
        }
        let limits = &mut call.limits;
        limits.is_at_max_memory = is_at_max_memory;
        (limits.store_bytes_max, limits.reserve_bytes) = match self.store_limit() {
            _ if self.is_disk_full.load(Relaxed) => (0, 0),
            Some(limit) => (limit.bytes_max, limit.reserve_bytes),
            None => return,
        };
    }

    /// The limit on the store in nominal bytes, unless there is none or it is not known yet.
    pub fn store_limit(&self) -> Option<StoreLimit> {
        if self.is_disk_full.load(Relaxed) {
            return Some(StoreLimit { bytes_max: 0, reserve_bytes: FULL_DISK_RESERVE_BYTES });
        }
        let bytes =
            Some(self.store_bytes_max.load(Relaxed)).filter(|it| (1..u64::MAX).contains(it))?;
        Some(StoreLimit {
            bytes_max: bytes.saturating_add_signed(self.nominal_excess_bytes.load(Relaxed)),
            reserve_bytes: store_reserve_bytes(bytes),
        })
    }
}
