//! Redelivery: the element of a blocking pop returns to its key unless its client has received it.
//! [`rule`] says which requests that applies to, for each value of `redis.redeliver_pops`.
//!
//! The store holds each popped element until this server confirms or returns it, by the rules in
//! [`server::pop_ledger`](crate::server::pop_ledger).
//!
//! | file | contents |
//! |---|---|
//! | [`rule`] | which pops are held |
//! | [`verdict`] | whether a held pop was received, or is delivered again |
//! | [`connection`] | follows the reply to each pop, and collects the evidence |
//! | [`receipts`] | asks the socket what TCP has acknowledged |
//! | [`confirmations`] | lets a connection's next write make its pops final |
//! | [`resets`] | with `true`, limits the deliveries to clients that always close with a reset |
//! | [`removal`] | lets a server confirm its pops before it is removed |
//! | [`stopping`] | lets servers confirm their pops before they stop |
//! | [`settler`] | the thread that proposes confirmations and returns |

mod confirmations;
pub(crate) mod connection;
pub(crate) mod receipts;
pub(crate) mod removal;
mod resets;
mod rule;
pub mod settler;
pub(crate) mod stopping;
mod verdict;

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, LazyLock};

use self::resets::Reset;
use crate::config::RedeliverPops;
use crate::config::memory::Pool;
use crate::kv::StateMachine;
use crate::kv::store::Host;
use crate::locks::Mutex;
use crate::node::context::{Node, Setup};
use crate::node::services::memory::shares::PoolLimit;
use crate::node::services::stats::scrape::Scrape;
use crate::node::spawner::LazyThread;
use crate::server::pop_ledger::PopLedger;
use crate::transport::send_queue::SendQueues;

pub fn start(setup: &Setup) -> Redelivery {
    let open = if setup.is_simulated() { SendQueues::default } else { open_send_queues };
    let send_queues = LazyLock::new(open);
    let limit = setup.limit(Pool::Pops);
    let ledger = SharedLedger { limit, send_queues, pops: Mutex::default() };
    let redelivery = Redelivery {
        setting: setup.config.redis.redeliver_pops,
        host: setup.host,
        ledger: Arc::new(ledger),
        settler: setup.threads.lazy("pop-settler", |node| settler::run(node)),
        resets: Mutex::default(),
        reset_count_bytes: AtomicU64::new(0),
        held_elements: AtomicU64::new(0),
        returned_elements: AtomicU64::new(0),
        dropped_elements: AtomicU64::new(0),
    };
    redelivery.start_settler_if_needed(setup.machine);
    redelivery
}

fn open_send_queues() -> SendQueues {
    SendQueues::open().unwrap_or_else(|error| {
        log::info!(
            "the redelivery of pops cannot see TCP acknowledgements on this system, so a reply \
             that is lost in the network may count as received: {error}"
        );
        SendQueues::default()
    })
}

/// The ticker never waits for the applier. A batch that keeps the lock for long checks for itself.
pub fn tick(node: &Node) {
    if !node.redelivery.settler.is_started()
        && let Some(machine) = node.state_machine.try_lock()
    {
        node.redelivery.start_settler_if_needed(&machine);
    }
}

pub struct Redelivery {
    /// Even with `false`, a server returns the pops of other servers and incarnations.
    setting: RedeliverPops,
    host: Host,
    ledger: Arc<SharedLedger>,
    settler: LazyThread,
    /// The pops that the settler has yet to count.
    resets: Mutex<Vec<Reset>>,
    /// The counts of resets use the part of the pool that the pops in transit leave free.
    reset_count_bytes: AtomicU64,
    /// The elements that the cluster held at the settler's last check.
    pub held_elements: AtomicU64,
    /// The elements that this server has returned.
    pub returned_elements: AtomicU64,
    /// The elements whose key had expired or changed its type, or that reached the limit of resets.
    pub dropped_elements: AtomicU64,
}

/// What the connections share.
#[derive(Default)]
pub struct SharedLedger {
    /// While this much is in transit, further pops are not held, or under the strict rule refused.
    limit: PoolLimit,
    send_queues: LazyLock<SendQueues>,
    /// No other lock is taken while this one is held.
    pops: Mutex<PopLedger>,
}

impl Redelivery {
    pub fn used_bytes(&self) -> u64 {
        self.ledger.pops.lock().in_transit_bytes() as u64 + self.reset_count_bytes.load(Relaxed)
    }

    pub fn start_settler_if_needed(&self, machine: &StateMachine) {
        let has_pops = || !machine.held_pops().is_empty() || self.ledger.pops.lock().was_used();
        self.settler.start_if(has_pops);
    }
}

pub fn collect_metrics(node: &Node, out: &mut Scrape) {
    let redelivery = &node.redelivery;
    let help = "Popped elements that the cluster holds until their clients have them.";
    out.gauge("pops_held", help, redelivery.held_elements.load(Relaxed));
    let help = "Popped elements that this server has returned to their keys.";
    out.counter("pops_returned", help, redelivery.returned_elements.load(Relaxed));
    let help = "Popped elements that were neither confirmed nor returned. The log says why.";
    out.counter("pops_dropped", help, redelivery.dropped_elements.load(Relaxed));
}
