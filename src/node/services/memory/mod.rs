//! Keeps the server within its [memory plan](crate::config::memory).
//!
//! The [`gauge`] measures, the [`policy`] decides, and the other files act. Memory is *short* if
//! less is free than one entry may need, and what is free beyond that is *spare*. The whole policy:
//!
//! 1. A pool may always use its share, and borrows what is spare. When none is left, the pool that
//!    has borrowed most gives way ([`shares`]).
//! 2. The requests in progress take turns within the share of the clients ([`budget`]). What only
//!    waits for a slow client is borrowed instead, and the kernel holds little of it
//!    ([`socket_buffers`]). A client with many unread replies must read before it gets more.
//! 3. Slow clients and one of the [`slow_reads`] may even use the memory of an entry, until an
//!    entry or a large request *recalls* it. The read then starts again.
//! 4. A client that has stalled for a second is evicted if its memory cannot be borrowed and others
//!    need it ([`enforcer`]).
//! 5. While memory is short, the applier waits for whatever is freed without its help: unread
//!    replies, slow reads, a snapshot, or the garbage of the [`reclaimer`]. After a second, it
//!    evicts the clients with the most unread replies. Reads and short commands need less memory,
//!    and wait later ([`pressure`]).
//! 6. A large request waits until its copies fit. Connections beyond their share are refused while
//!    memory is short for good.
//! 7. Writes slow down if they use up memory faster than a snapshot progresses ([`pacing`]).
//! 8. If much memory belongs to no pool, the [`defragmenter`] copies the store. If that does not
//!    help, writes that need memory are refused.
//! 9. The leader's snapshot is loaded beside the old state if both fit, and otherwise in its place
//!    ([`loading`]).
//!
//! [`available`] finds the size of the server, and [`store_limit`] puts the store's limit into the
//! entries that need it. A pool that drops or refuses is counted by its own feature.

pub(crate) mod available;
pub(crate) mod budget;
mod cgroup;
pub(crate) mod defragmenter;
pub mod enforcer;
pub(crate) mod gauge;
pub(crate) mod loading;
pub(crate) mod pacing;
pub(crate) mod policy;
pub(crate) mod pressure;
mod problems;
pub mod reclaimer;
pub(crate) mod shares;
pub(crate) mod slow_reads;
pub(crate) mod socket_buffers;
pub(crate) mod store_limit;

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use self::budget::ClientBudget;
use self::gauge::Gauge;
pub use self::problems::problems;
use self::reclaimer::Reclaimer;
use self::shares::{PoolLimit, Shares};
use self::slow_reads::SlowReads;
use crate::config::limits::LOG_TAIL_BYTES;
use crate::config::memory::Pool;
use crate::kv::StateMachine;
use crate::node::client::Clients;
use crate::node::context::{Node, Setup};
use crate::node::error::ServeError;
use crate::node::notifier::notifier;
use crate::node::spawner::LazyThread;
use crate::server::{LogRetention, Server};
use crate::storage::disk::Urgency;

/// A follower that has been sent a snapshot may lag by the size of the store, or else by this much.
/// Otherwise a busy cluster with a small store would send it one snapshot after another.
const SMALL_STORE_LAG_BYTES: u64 = 1 << 30;

/// The log's tail takes at most this fraction of the server's memory.
const LOG_TAIL_DIVISOR: u64 = 32;

const STATE_WAIT_MAX: Duration = Duration::from_millis(5);

/// Reports every pool. The features own many of the pools, so the caller of `start` supplies this.
type CountPools = fn(&Node, ServerBytes) -> Vec<PoolReport>;

pub fn start(
    setup: &Setup,
    snapshot_urgency: Urgency,
    count_pools: CountPools,
) -> Result<Memory, ServeError> {
    let new_gauge = if setup.is_simulated() { Gauge::unmeasured } else { Gauge::new };
    let (gauge, (notify_enforcer, wakeups)) = (Arc::new(new_gauge(setup.plan.clone())), notifier());
    let is_explicit = setup.config.limits.client_memory_bytes > 0;
    Ok(Memory {
        budget: ClientBudget::new(setup.limit(Pool::Clients), is_explicit, notify_enforcer, &gauge),
        defragmenter: defragmenter::Defragmenter::default(),
        pacing: pacing::Pacing::default(),
        reclaimer: Reclaimer::start(setup, &gauge)?,
        slow_reads: Arc::new(SlowReads::new(setup, Arc::clone(&gauge))),
        enforcer: setup.threads.lazy("client-memory", move |node| enforcer::run(node, &wakeups)),
        shares: Arc::clone(setup.shares),
        log: setup.limit(Pool::Log),
        snapshot_urgency,
        count_pools,
        state_bytes: Mutex::default(),
        gauge,
    })
}

/// While memory is spare, the log keeps a longer tail, and the entries that a member lacks.
pub fn lend_to_log(node: &Node) {
    let (plan, set_tail_bytes) = (&node.memory.gauge.plan, node.config.storage.log_tail_bytes);
    let tail_bytes_max = set_tail_bytes.min(plan.memory_bytes / LOG_TAIL_DIVISOR);
    node.server.take(|server| {
        let bytes = node.memory.log.bytes_max(ServerBytes::of(server).log_bytes as usize) as u64;
        let borrowed_bytes = bytes - plan.bytes(Pool::Log);
        server.set_log_retention(LogRetention {
            tail_bytes: tail_bytes_max.min(borrowed_bytes),
            catch_up_bytes: bytes.min(server.store_memory_bytes().max(SMALL_STORE_LAG_BYTES)),
            // The snapshot that frees these entries needs the other half. An operator who has
            // lowered the tail wants little to be kept.
            lag_bytes: if set_tail_bytes < LOG_TAIL_BYTES { 0 } else { borrowed_bytes / 2 },
        });
    });
}

pub struct Memory {
    pub gauge: Arc<Gauge>,
    pub budget: Arc<ClientBudget>,
    pub defragmenter: defragmenter::Defragmenter,
    pub pacing: pacing::Pacing,
    pub reclaimer: Reclaimer,
    pub slow_reads: Arc<SlowReads>,
    shares: Arc<Shares>,
    count_pools: CountPools,
    log: PoolLimit,
    enforcer: LazyThread,
    snapshot_urgency: Urgency,
    /// The last result of [`state_bytes`](Self::state_bytes).
    state_bytes: Mutex<[u64; 2]>,
}

/// The pools that are counted under the server mutex.
#[derive(Clone, Copy)]
pub struct ServerBytes {
    pub store_bytes: u64,
    pub log_bytes: u64,
}

impl ServerBytes {
    pub fn of(server: &Server) -> ServerBytes {
        let log = server.raft().log();
        let log_bytes = log.bytes_between(log.base().index, log.last_index());
        ServerBytes { store_bytes: server.store_memory_bytes(), log_bytes }
    }
}

/// One pool as INFO, the metrics and the dashboard show it.
#[derive(Clone, Serialize, Deserialize)]
pub struct PoolReport {
    pub name: String,
    pub used_bytes: u64,
    pub limit_bytes: u64,
    pub when_full: String,
}

impl Memory {
    pub fn tick(&self) {
        self.slow_reads.tick();
        let (memory, wanted_bytes) =
            (self.gauge.measure(), self.gauge.wanted_bytes.swap(0, Relaxed));
        self.shares.tick(memory.spare_bytes(wanted_bytes.max(memory.plan.bytes(Pool::Entry))));
        self.budget.follow(&memory);
        self.enforcer.start_if(|| self.budget.needs_enforcer());
    }

    /// The budget, divided evenly among the connections.
    pub fn share_bytes(&self, clients: &Clients) -> usize {
        self.budget.limit_bytes / clients.count().max(1)
    }

    /// The memory of ONCE and of the tombstones. While the applier is busy, these are the numbers
    /// from the last call.
    pub fn state_bytes(&self, machine: &Mutex<StateMachine>) -> [u64; 2] {
        if let Some(it) = machine.try_lock_for(STATE_WAIT_MAX) {
            *self.state_bytes.lock() = [it.once_memory_bytes(), it.tombstone_memory_bytes()];
        }
        *self.state_bytes.lock()
    }

    /// Every pool. The process is charged with all memory that no other pool has.
    pub fn report(&self, used_bytes: impl Fn(Pool) -> u64) -> Vec<PoolReport> {
        let report = |pool: Pool| PoolReport {
            name: pool.name().to_owned(),
            used_bytes: used_bytes(pool),
            limit_bytes: self.gauge.plan.bytes(pool),
            when_full: pool.when_full().name().to_owned(),
        };
        let mut pools: Vec<_> = Pool::all().map(report).collect();
        let counted_bytes = pools.iter().map(|pool| pool.used_bytes).sum();
        pools[Pool::Process as usize].used_bytes =
            self.gauge.used_bytes().saturating_sub(counted_bytes);
        pools
    }
}
