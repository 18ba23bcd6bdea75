//! Scripts: what a server adds to the call of a script before it proposes it, and what it leaves
//! out.
//!
//! Only the applier may access the state machine. After each batch it copies here what connections
//! need: which scripts are stored.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Instant;

use log::Level;

use crate::config::memory::Pool;
use crate::kv;
use crate::kv::request::{ScriptCall, ScriptSource};
use crate::kv::store::ScriptTable;
use crate::kv::{StateMachine, StopReason};
use crate::locks::RwLock;
use crate::node::client::RuntimeSettings;
use crate::node::context::Setup;
use crate::node::logging::sampler::LogSampler;
use crate::node::services::memory::shares::PoolLimit;

pub fn start(setup: &Setup) -> Arc<AppliedScripts> {
    let table = RwLock::new(setup.machine.scripts().clone());
    let table_bytes = setup.machine.scripts().memory_bytes().into();
    let function_counts = setup.machine.function_counts().map(AtomicU64::new);
    let compiled_limit = setup.limit(Pool::CompiledScripts);
    Arc::new(AppliedScripts {
        function_counts,
        table,
        table_bytes,
        compiled_limit,
        ..AppliedScripts::default()
    })
}

/// The scripts as of the last batch of entries.
#[derive(Default)]
pub struct AppliedScripts {
    table: RwLock<ScriptTable>,
    /// The numbers of functions and of their libraries.
    pub function_counts: [AtomicU64; 2],
    /// The memory of `table`, which can be read without its lock.
    table_bytes: AtomicU64,
    compiled_limit: PoolLimit,
    /// The memory of the compiled scripts.
    pub compiled_bytes: AtomicU64,
    messages: LogSampler,
    stops: LogSampler,
    stop_counts: [AtomicU64; StopReason::ALL.len()],
}

impl AppliedScripts {
    /// Any entry can drop scripts that were removed earlier, and the copy must not keep them alive.
    pub fn has_dropped_scripts(&self, machine: &StateMachine) -> bool {
        machine.scripts().memory_bytes() < self.table_bytes.load(Relaxed)
    }

    /// Call after a batch that may have changed the scripts. It also logs what `redis.log` wrote,
    /// and which scripts were stopped.
    pub fn follow(&self, machine: &mut StateMachine) {
        if self.table.read().state_hash() != machine.scripts().state_hash() {
            *self.table.write() = machine.scripts().clone();
        }
        self.table_bytes.store(machine.scripts().memory_bytes(), Relaxed);
        for (count, value) in self.function_counts.iter().zip(machine.function_counts()) {
            count.store(value, Relaxed);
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
            let digest = script.digest;
            let user = script.user;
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
    pub fn prepare(&self, call: &mut ScriptCall, settings: &RuntimeSettings) {
        if matches!(call.source, ScriptSource::Text(_)) && self.table.read().contains(&call.digest)
        {
            call.source = ScriptSource::Omitted;
        }
        let limits = &mut call.limits;
        limits.is_at_max_memory = settings.is_at_max_memory();
        (limits.store_bytes_max, limits.reserve_bytes) = match settings.store_limit.get() {
            _ if settings.store_limit.is_disk_full() => (0, 0),
            Some(limit) => (limit.bytes_max, limit.reserve_bytes),
            None => return,
        };
    }
}
