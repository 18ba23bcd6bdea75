//! What passes between the applier, the connections and the two threads of pub/sub.
//!
//! ```text
//! SUBSCRIBE, PUBLISH ──▶ log ──▶ applier ──▶ [ queue ] ──▶ `publisher` ──▶ connections
//!                         ▲
//!                         └── `subscription-reporter` ◀── [ closed connections ]
//! ```
//!
//! A change of subscriptions goes through the log like a message, and both leave the queue in log
//! order. A subscriber therefore gets exactly the messages whose entries lie between those of its
//! SUBSCRIBE and its UNSUBSCRIBE. Replayed entries lie before every subscription of this process.

pub(crate) mod arrival_order;
pub(crate) mod connection;
mod index;
pub(crate) mod notifications;
pub mod publisher;
pub mod reporter;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::time::Duration;

use parking_lot::Mutex;

pub use self::index::SubscriberIndex;
use crate::config::limits::{
    CLOSED_SUBSCRIBERS_PER_ENTRY_MAX, MESSAGE_OVERHEAD_BYTES, UNDELIVERED_BYTES_MAX,
};
use crate::kv::StateMachine;
use crate::kv::store::{Channels, Effect, Event, Host};
use crate::node::notifier::{Notifier, Wakeups, notifier};
use crate::server::gateway::ClientId;

/// The state that the threads share.
pub struct PubSub {
    pub status: Arc<PubSubStatus>,
    /// The numbers of channels, patterns and shard channels with subscribers at this server.
    pub names: [AtomicU64; 3],
    /// Messages that were passed to connections, once for each subscription.
    pub delivered: AtomicU64,
    /// Subscribers that were disconnected because they would have missed a message.
    pub disconnected: AtomicU64,
    queue: Mutex<Queue>,
    /// The closed connections whose subscriptions the cluster may still count.
    closed: Mutex<BTreeSet<u64>>,
    /// The servers with subscriptions in the applied state, and whether each is absent.
    hosts: Mutex<Vec<(Host, bool)>>,
    publisher: (Notifier, Wakeups),
    reporter: (Notifier, Wakeups),
}

/// The part that every connection refers to.
#[derive(Default)]
pub struct PubSubStatus {
    /// This server.
    pub host: Host,
    /// The server has been without a leader for longer than an election takes.
    pub is_unavailable: AtomicBool,
    /// Cluster mode is on, and another server is the master.
    pub is_cluster_replica: AtomicBool,
    /// A connection may have a pattern that the cluster has not recorded.
    pub has_provisional: AtomicBool,
}

/// What the publisher takes from the queue.
pub enum Item {
    /// A message, a gap in the messages, or a change to this server's subscriptions.
    Event(Event),
    /// A snapshot has replaced the state, so entries were skipped.
    Restored,
    /// The connections that have subscriptions in the state, some entries after a restore.
    Recorded(Vec<u64>),
}

#[derive(Default)]
struct Queue {
    items: Vec<Item>,
    /// The size of the messages among them.
    bytes: usize,
}

impl PubSub {
    pub fn new(host: Host, machine: &StateMachine) -> PubSub {
        PubSub {
            status: Arc::new(PubSubStatus { host, ..PubSubStatus::default() }),
            names: Default::default(),
            delivered: AtomicU64::new(0),
            disconnected: AtomicU64::new(0),
            queue: Mutex::default(),
            closed: Mutex::default(),
            hosts: Mutex::new(machine.channels().hosts()),
            publisher: notifier(),
            reporter: notifier(),
        }
    }

    /// Moves the messages and the changes of subscriptions from `events` to the queue. `channels`
    /// is the table after the events. Call it before the next batch can start.
    pub fn append(&self, events: &mut Vec<Event>, channels: &Channels, restored_at: Option<u64>) {
        let is_change = |event: &Event| matches!(event.effect, Effect::Subscriptions(_));
        let is_unchanged = restored_at.is_none() && !events.iter().any(is_change);
        if is_unchanged && channels.clients(self.status.host).next().is_none() {
            return events.retain(|event| !event.is_message()); // nobody here subscribes
        }
        let mut queue = self.queue.lock();
        let (mut restore, mut has_changed) = (restored_at, restored_at.is_some());
        // A batch is admitted whole, so that one large entry does not overflow the queue.
        let is_full = queue.bytes > UNDELIVERED_BYTES_MAX;
        for event in events.extract_if(.., |event| event.is_message()) {
            queue.items.extend(restore.take_if(|at| *at < event.index).map(|_| Item::Restored));
            match &event.effect {
                Effect::Subscriptions(change) => {
                    has_changed = true;
                    if change.host == self.status.host {
                        queue.items.push(Item::Event(event));
                    }
                }
                _ if is_full => queue.push_gap(event),
                _ => {
                    queue.bytes += MESSAGE_OVERHEAD_BYTES + event.bytes();
                    queue.items.push(Item::Event(event));
                }
            }
        }
        queue.items.extend(restore.map(|_| Item::Restored));
        if restored_at.is_some() {
            let mut clients: Vec<u64> = channels.clients(self.status.host).collect();
            clients.dedup();
            queue.items.push(Item::Recorded(clients));
        }
        let has_items = !queue.items.is_empty();
        drop(queue);
        if has_items {
            self.publisher.0.notify();
        }
        if has_changed {
            *self.hosts.lock() = channels.hosts();
        }
    }

    /// Takes all items, after waiting for some for at most `timeout`.
    pub fn take_items(&self, timeout: Duration) -> Vec<Item> {
        self.publisher.1.wait_timeout(timeout);
        std::mem::take(&mut *self.queue.lock()).items
    }

    /// Has the subscriptions of this connection removed from the replicated table.
    pub fn report_closed(&self, client: ClientId) {
        self.closed.lock().insert(client.0);
        self.reporter.0.notify();
    }

    /// Takes as many closed connections as one entry reports, after waiting for at most `timeout`.
    pub fn take_closed(&self, timeout: Duration) -> Vec<u64> {
        if self.closed.lock().is_empty() {
            self.reporter.1.wait_timeout(timeout);
        }
        let mut closed = self.closed.lock();
        std::iter::from_fn(|| closed.pop_first()).take(CLOSED_SUBSCRIBERS_PER_ENTRY_MAX).collect()
    }

    /// The servers with subscriptions in the applied state, and whether each is absent.
    pub fn hosts(&self) -> Vec<(Host, bool)> {
        self.hosts.lock().clone()
    }
}

impl Queue {
    /// Drops a message. Consecutive ones leave one gap.
    fn push_gap(&mut self, mut event: Event) {
        let last = self.items.last();
        if !matches!(last, Some(Item::Event(Event { effect: Effect::MessageGap, .. }))) {
            (event.key, event.effect) = (Default::default(), Effect::MessageGap);
            self.items.push(Item::Event(event));
        }
    }
}
