//! What a server counts and times. INFO and the metrics show it.
//!
//! Each connection follows its own requests with a [`meter`], and adds to the shared [`Stats`] once
//! per batch. The counters only grow, because they are also metrics.
//!
//! | file | contents |
//! |---|---|
//! | [`meter`], [`requests`], `rates`, [`slow_log`] | the clients' requests |
//! | [`measurements`], [`process`] | the server's own work, and its process |
//! | `percentiles` | the latencies in the dashboard's charts |
//! | [`slowness`] | what makes the server slow |
//! | [`disk_space`] | the last measurement of the data directory |
//! | [`scrape`] | the values of the metrics, as each part of the server reports them |

pub mod disk_space;
pub mod measurements;
pub(crate) mod meter;
mod percentiles;
pub mod process;
mod rates;
pub(crate) mod requests;
pub mod scrape;
pub mod slow_log;
pub mod slowness;

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicU64, AtomicUsize};
use std::time::Instant;

use self::percentiles::Percentiles;
pub use self::rates::Rates;
use self::requests::RequestStats;
pub use self::slow_log::SlowLog;
use crate::config::limits::DATABASES;
use crate::kv::StateMachine;
use crate::locks::Mutex;
use crate::node::context::Setup;

pub fn start(setup: &Setup) -> Arc<Stats> {
    let stats = Stats { expirations: setup.machine.expirations().into(), ..Stats::default() };
    stats.lease_expirations.store(setup.machine.lease_expirations(), Relaxed);
    stats.slow_log.configure(&setup.config.log);
    stats.batch_applied(setup.machine, false);
    Arc::new(stats)
}

/// The totals of all connections since the start.
#[derive(Default)]
pub struct Stats {
    pub requests: RequestStats,
    /// The reads and the writes that were executed, by [`Access`](meter::Access).
    pub executed: [AtomicU64; 2],
    /// Of reads and writes, except for the commands that may wait on purpose.
    pub recent_latency: Percentiles,
    pub parsed_requests: AtomicU64,
    /// Bytes of requests, after decryption.
    pub input_bytes: AtomicU64,
    /// Bytes of replies, before encryption.
    pub output_bytes: AtomicU64,
    /// Connections that were refused because too many were open.
    pub rejected_connections: AtomicU64,
    /// Keys that GET, GETV and MGET have found.
    pub hits: AtomicU64,
    /// Keys that those commands have not found.
    pub misses: AtomicU64,
    /// Error replies by their code in RESP. The codes are the server's own, so there are few.
    pub errors: Mutex<BTreeMap<String, u64>>,
    pub rates: Mutex<Rates>,
    /// The highest `used_memory` of INFO so far.
    pub peak_used_bytes: AtomicU64,
    pub slow_log: SlowLog,
    slowness: Mutex<slowness::Slowness>,
    /// The counters of INFO at the last CONFIG RESETSTAT, by name.
    pub baseline: Mutex<HashMap<String, u64>>,
    /// The keys that have expired in the entries applied since the start.
    pub expired_keys: AtomicU64,
    /// The state machine's own count of them, after the last batch.
    expirations: AtomicU64,
    /// The same two counts for leases.
    pub expired_leases: AtomicU64,
    lease_expirations: AtomicU64,
    /// The end of the last batch that has changed a key, or 0 if none has since the start.
    pub last_change_index: AtomicU64,
    /// For each database, its keys and those among them that have a deadline.
    pub key_counts: [(AtomicUsize, AtomicUsize); DATABASES],
}

impl Stats {
    pub fn count_requests(&self, parsed: u64) {
        if parsed > 0 {
            self.parsed_requests.fetch_add(parsed, Relaxed);
        }
    }

    /// Copies the numbers that INFO reads, since it may not access the store.
    pub fn batch_applied(&self, machine: &StateMachine, is_restored: bool) {
        let advance = |total: &AtomicU64, last: &AtomicU64, count: u64| {
            let earlier = if is_restored { 0 } else { last.load(Relaxed) };
            last.store(count, Relaxed);
            total.fetch_add(count - earlier, Relaxed);
        };
        advance(&self.expired_keys, &self.expirations, machine.expirations());
        advance(&self.expired_leases, &self.lease_expirations, machine.lease_expirations());
        // A database stays in use once it is, also in a later snapshot, so no count is left behind.
        for (database, store) in machine.databases() {
            let (keys, expiring) = &self.key_counts[usize::from(database.number())];
            keys.store(store.len(), Relaxed);
            expiring.store(store.expiring() - (store.len_with_expired() - store.len()), Relaxed);
        }
    }

    /// Samples the totals from which INFO derives its rates.
    pub fn tick(&self, now: Instant) {
        let totals = [&self.parsed_requests, &self.input_bytes, &self.output_bytes];
        self.rates.lock().sample(now, totals.map(|total| total.load(Relaxed)));
    }
}
