//! Keeps the server within its [memory plan](crate::config::memory).
//!
//! The pools cannot count the old data that a view holds, so the server also measures its memory.
//! The [`gauge`] measures, the [`policy`] decides, and the other files act. Whoever lacks memory
//! waits if possible. A client is *evicted* (disconnected) only if others need its memory.
//!
//! # Terms
//!
//! - The plan divides the memory into *pools*, such as the clients and the log. A pool's *share* is
//!   what it may always use. The clients' share is also called the [`budget`].
//! - *Free* memory is the server's limit, minus what is in use, minus the share of the process,
//!   which serves as a margin. The server tries to keep the share of one log entry free, because a
//!   script may need that much. Memory is *short* if less is free. What is free beyond that is
//!   *spare*.
//! - What a pool holds beyond its share is *borrowed*.
//! - A connection is *stalled* while it waits for its client to read or to send, and the client
//!   makes next to no progress.
//! - A connection's memory is *slow* if it only waits for the client. That is its unsent replies
//!   once its socket is full, and all that it holds once it has stalled for 200 ms. (A *slow read*
//!   is something else: a query that runs too long for the applier.)
//! - A *recall* makes borrowers leave a given amount free. For the clients, it lasts at least until
//!   they are back within their share.
//! - The *overdraft* lets one holder at a time exceed a limit, so that holders who all wait for
//!   more cannot deadlock. The connections have one overdraft, and the slow reads have another.
//!
//! # Rules
//!
//! 1. A pool borrows what is spare. When nothing is spare, the pool that has borrowed most must
//!    shrink first ([`shares`]).
//! 2. Requests in progress must fit in the clients' share. A request that does not fit waits for
//!    its turn or for the overdraft, and is refused unexecuted if its deadline comes first. The
//!    clients borrow only for slow memory, which then does not count against their share. While
//!    other clients hold much memory, a client with many unread replies must read before it is
//!    served further. If `limits.client_memory_bytes` is set, a connection may borrow only a few
//!    MiB, and only for replies.
//! 3. Slow memory, and the slow read that has the overdraft, may even take the memory that is kept
//!    free for an entry, until an entry or a large request recalls it. A recalled read starts again
//!    ([`slow_reads`]).
//! 4. A client that has stalled for a second is evicted if the clients cannot borrow enough to
//!    cover its memory, and others need that memory. The largest go first ([`enforcer`]).
//! 5. While memory is short, the applier waits for memory that is freed without its help: unread
//!    replies (usually only beyond twice the clients' share), slow reads, a snapshot, or the
//!    garbage of the [`reclaimer`]. If nothing of that kind holds the memory, it goes on. After
//!    waiting a second for unread replies, it evicts the clients with the most, even if they are
//!    reading. Reads and short commands need less: for them, memory is short only if less than the
//!    share of the process is free ([`pressure`]).
//! 6. A *large request*, which exceeds a quarter of the clients' share, waits until three times its
//!    size is free for its copies. It is refused if its deadline comes first.
//! 7. New connections beyond their pool's share are refused if memory is short and the shortage
//!    will not pass by itself, or if nothing at all is free.
//! 8. Writes slow down if they use up memory faster than a snapshot progresses ([`pacing`]).
//! 9. If much memory belongs to no pool, the [`defragmenter`] copies the store. If that does not
//!    help and memory is nearly used up, writes that need memory are refused.
//!
//! # Example
//!
//! On a server with 256 MiB, the shares are 64 MiB for an entry, 32 MiB for the clients and 16 MiB
//! for the process. Suppose 186 MiB are in use, of which 90 MiB are replies to stalled clients.
//! Then 256 - 186 - 16 = 54 MiB are free, so memory is short. The clients have borrowed 58 MiB.
//! Rule 3 allows that, so nobody is evicted, and a GET is answered at once.
//!
//! Now a script commits. It may need 64 MiB, so the applier recalls that amount and waits. If the
//! clients read their replies, the script runs and nothing is lost. If they stay stalled, they are
//! evicted, the largest first. The script runs as soon as 64 MiB are free. [`policy::borrowing`]
//! has the arithmetic.
//!
//! # Other files
//!
//! [`available`] finds the size of the server, and [`socket_buffers`] limits what the kernel holds
//! for connections. [`loading`] loads the leader's snapshot beside the old state if both fit, and
//! otherwise in its place. [`store_limit`] puts the store's limits into the entries that need it.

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
use crate::locks::Mutex;
use crate::node::client::Clients;
use crate::node::context::{Node, Setup};
use crate::node::error::ServeError;
use crate::node::notifier::notifier;
use crate::node::spawner::LazyThread;
use crate::server::{LogRetention, Server};
use crate::storage::disk::Urgency;

/// A follower that has been sent a snapshot may lag by the size of the store, or by this much if
/// the store is smaller. Otherwise a busy cluster with a small store would send it one snapshot
/// after another.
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
    let gauge = Arc::new(new_gauge(setup.plan.clone()));
    let (notify_enforcer, wakeups) = notifier();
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
    let plan = &node.memory.gauge.plan;
    let set_tail_bytes = node.config.storage.log_tail_bytes;
    let tail_bytes_max = set_tail_bytes.min(plan.memory_bytes / LOG_TAIL_DIVISOR);
    node.server.take(|server| {
        let bytes = node.memory.log.bytes_max(ServerBytes::of(server).log_bytes as usize) as u64;
        let borrowed_bytes = bytes - plan.bytes(Pool::Log);
        server.set_log_retention(LogRetention {
            tail_bytes: tail_bytes_max.min(borrowed_bytes),
            catch_up_bytes: bytes.min(server.store_memory_bytes().max(SMALL_STORE_LAG_BYTES)),
            // A lagging member gets half of what is borrowed, because the snapshot that frees its
            // entries needs the other half. An operator who has lowered `log_tail_bytes` wants
            // little to be kept.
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
    state_bytes: Mutex<StateBytes>,
}

/// The pools that are counted under the state machine's mutex.
#[derive(Clone, Copy, Default)]
pub struct StateBytes {
    pub once_bytes: u64,
    pub tombstone_bytes: u64,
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
        let memory = self.gauge.measure();
        let wanted_bytes = self.gauge.wanted_bytes.swap(0, Relaxed);
        self.shares.tick(memory.spare_bytes(wanted_bytes.max(memory.plan.bytes(Pool::Entry))));
        self.budget.follow(&memory);
        self.enforcer.start_if(|| self.budget.needs_enforcer());
    }

    /// The budget, divided evenly among the connections.
    pub fn share_bytes(&self, clients: &Clients) -> usize {
        self.budget.limit_bytes / clients.count().max(1)
    }

    /// While the applier is busy, this returns the numbers from the last call.
    pub fn state_bytes(&self, machine: &Mutex<StateMachine>) -> StateBytes {
        if let Some(it) = machine.try_lock_for(STATE_WAIT_MAX) {
            *self.state_bytes.lock() = StateBytes {
                once_bytes: it.once_memory_bytes(),
                tombstone_bytes: it.tombstone_memory_bytes(),
            };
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
