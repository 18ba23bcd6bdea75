//! The memory of the client connections, and of values that the store has dropped.
//!
//! | file | contents |
//! |---|---|
//! | [`budget`] | the one budget of all connections, and each connection's account |
//! | [`connection`] | what a connection holds, and when it must wait for more |
//! | [`read_ahead`] | reading the socket of a connection that cannot parse yet |
//! | [`enforcer`] | the thread that grants reservations and evicts stalled clients |
//! | [`reclaimer`] | the thread that frees large values |
//! | [`cgroup`] | the limit that a container puts on the process |

pub(crate) mod budget;
pub(crate) mod cgroup;
pub(crate) mod connection;
pub mod enforcer;
pub(crate) mod read_ahead;
pub mod reclaimer;

use std::sync::Arc;

use crossbeam_channel::{Sender, bounded};

use self::budget::MemoryBudget;
use crate::kv::store::Garbage;
use crate::node::client::Clients;
use crate::node::context::Setup;
use crate::node::error::ServeError;
use crate::node::lifecycle::options;
use crate::node::notifier::notifier;
use crate::node::spawner::{LazyThread, spawn};

/// Maximum number of entries whose garbage waits to be freed. The applier frees any more itself.
const GARBAGE_QUEUE_MAX: usize = 4096;

pub fn start(setup: &Setup) -> Result<Memory, ServeError> {
    let ((garbage, queue), (notify_enforcer, wakeups)) = (bounded(GARBAGE_QUEUE_MAX), notifier());
    spawn("reclaimer", move || reclaimer::run(&queue))?;
    let budget = MemoryBudget::new(options::client_memory_bytes(setup.config), notify_enforcer);
    let enforcer = setup.threads.lazy("client-memory", move |node| enforcer::run(node, &wakeups));
    Ok(Memory { budget, garbage, enforcer })
}

pub struct Memory {
    pub budget: Arc<MemoryBudget>,
    pub garbage: Sender<Garbage>,
    enforcer: LazyThread,
}

impl Memory {
    pub fn tick(&self) {
        self.enforcer.start_if(|| !self.budget.is_plentiful(0) || self.budget.is_exhausted());
    }

    /// The budget, divided evenly among the connections.
    pub fn share_bytes(&self, clients: &Clients) -> usize {
        self.budget.limit_bytes / clients.count().max(1)
    }
}
