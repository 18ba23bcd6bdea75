//! Pub/sub: SUBSCRIBE, PUBLISH and keyspace notifications.
//!
//! ```text
//! SUBSCRIBE, PUBLISH ──▶ log ──▶ applier ──▶ [ queue ] ──▶ `publisher` ──▶ connections
//!                         ▲
//!                         └── `subscription-reporter` ◀── [ closed connections ]
//! ```
//!
//! A change of subscriptions goes through the log like a message, and both leave the queue in log
//! order. A subscriber gets the messages from the read index of its SUBSCRIBE ([`connection`]) up
//! to the entry of its UNSUBSCRIBE. Replayed entries lie before every subscription of this process.

pub(crate) mod arrival_order;
pub(crate) mod connection;
mod index;
pub(crate) mod notifications;
pub mod publisher;
pub mod reporter;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU16, AtomicU64, AtomicUsize};
use std::time::{Duration, Instant};

pub use self::index::SubscriberIndex;
use self::index::{Listener, Requested};
use crate::config::limits::MESSAGE_OVERHEAD_BYTES;
use crate::config::memory::Pool;
use crate::kv::StateMachine;
use crate::kv::store::{Effect, Event, Host};
use crate::locks::Mutex;
use crate::node::client::Client;
use crate::node::clock;
use crate::node::context::{Node, Setup};
use crate::node::notifier::{Notifier, notifier};
use crate::node::services::memory::shares::PoolLimit;
use crate::node::spawner::LazyThread;
use crate::server::Unhealthy;
use crate::server::gateway::ClientId;

/// For how long the applier waits for a publisher whose pool is full. After that messages are
/// dropped, so that slow patterns cannot hold up the whole server.
const BACKLOG_WAIT_MAX: Duration = Duration::from_millis(250);

pub fn start(setup: &Setup) -> PubSub {
    let (has_items, items) = notifier();
    let (has_closed, closed) = notifier();
    PubSub {
        status: Arc::new(PubSubStatus { host: setup.host, ..PubSubStatus::default() }),
        names: Default::default(),
        delivered: AtomicU64::new(0),
        disconnected: AtomicU64::new(0),
        undelivered_bytes: AtomicUsize::new(0),
        limit: setup.limit(Pool::Subscribers),
        queue: Mutex::default(),
        closed: Mutex::default(),
        hosts: Mutex::new(setup.machine.channels().hosts()),
        notifications: setup.machine.notifications().bits().into(),
        publisher: setup.threads.lazy("publisher", move |node| publisher::run(node, &items)),
        has_items,
        reporter: setup
            .threads
            .lazy("subscription-reporter", move |node| reporter::run(node, &closed)),
        has_closed,
    }
}

/// Starts the threads once they have work. The server `has_other_listeners` if another feature
/// follows the event `health_lost`.
pub fn tick(node: &Node, has_other_listeners: bool) {
    let PubSub { status, queue, closed, hosts, publisher, reporter, .. } = &node.pubsub;
    let must_disconnect = || match node.health() {
        Ok(()) => false,
        Err(Unhealthy::Excluded(_)) => true,
        Err(_) => has_other_listeners,
    };
    let has_items = || queue.try_lock().is_some_and(|queue| !queue.items.is_empty());
    let has_unrecorded = || status.has_provisional.load(Relaxed) || status.is_collecting();
    publisher.start_if(|| must_disconnect() || has_unrecorded() || has_items());
    reporter.start_if(|| !hosts.lock().is_empty() || !closed.lock().is_empty());
}

pub fn connection_closed(node: &Node, client: &Client) {
    if client.with_connection(|connection| connection.with_subscriber(|it, _| it.has_subscribed()))
    {
        node.pubsub.report_closed(client.id);
    }
}

/// The state that the threads share.
pub struct PubSub {
    pub status: Arc<PubSubStatus>,
    /// The numbers of channels, patterns and shard channels with subscribers at this server.
    pub names: [AtomicU64; 3],
    /// Messages that were passed to connections, once for each subscription.
    pub delivered: AtomicU64,
    /// Subscribers that were disconnected because they would have missed a message.
    pub disconnected: AtomicU64,
    /// The messages in the queue, and those that the publisher has taken and not yet passed on.
    pub undelivered_bytes: AtomicUsize,
    limit: PoolLimit,
    queue: Mutex<Queue>,
    /// The closed connections whose subscriptions the cluster may still count.
    closed: Mutex<BTreeSet<u64>>,
    /// The servers with subscriptions in the applied state, and whether each is absent.
    hosts: Mutex<Vec<(Host, bool)>>,
    /// `notify-keyspace-events`, as of the last batch of entries.
    notifications: AtomicU16,
    publisher: LazyThread,
    has_items: Notifier,
    reporter: LazyThread,
    has_closed: Notifier,
}

/// The part that every connection refers to.
#[derive(Default)]
pub struct PubSubStatus {
    pub host: Host,
    /// The server has been without a leader for longer than an election takes.
    pub is_unavailable: AtomicBool,
    /// There was a live leader at the last tick.
    pub has_master: AtomicBool,
    /// Cluster mode is on, and another server is the master.
    pub is_cluster_replica: AtomicBool,
    /// A connection may have a pattern that the cluster has not recorded.
    pub has_provisional: AtomicBool,
    /// The subscriptions that have been read, until the publisher adds them to its index.
    requested: Mutex<Vec<(Listener, Requested)>>,
    /// The number of requests that wait for their entries, in `requested` or in the index.
    unrecorded: AtomicUsize,
}

impl PubSubStatus {
    /// From now on, the publisher passes these subscriptions' messages to the connection.
    fn listen(&self, listener: Listener, requested: Requested) {
        self.unrecorded.fetch_add(1, Relaxed);
        self.requested.lock().push((listener, requested));
    }

    fn is_collecting(&self) -> bool {
        self.unrecorded.load(Relaxed) > 0
    }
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
    /// Since when the pool has been full.
    full_since: Option<Instant>,
}

impl PubSub {
    fn is_full(&self) -> bool {
        !self.limit.allows(self.undelivered_bytes.load(Relaxed))
    }

    /// Whether the applier should give the publisher time to catch up.
    pub fn is_backlogged(&self) -> bool {
        let full_since = || *self.queue.lock().full_since.get_or_insert_with(clock::now);
        self.is_full() && clock::since(full_since()) < BACKLOG_WAIT_MAX
    }

    /// Call it before the next batch can start.
    pub fn batch_applied(
        &self,
        machine: &StateMachine,
        events: &mut Vec<Event>,
        restored_at: Option<u64>,
    ) {
        self.notifications.store(machine.notifications().bits(), Relaxed);
        if restored_at.is_some() || events.iter().any(Event::is_message) {
            self.append(events, machine, restored_at);
        }
    }

    /// Moves the messages and the changes of subscriptions from `events` to the queue.
    fn append(&self, events: &mut Vec<Event>, machine: &StateMachine, restored_at: Option<u64>) {
        let channels = machine.channels();
        let offset = machine.cluster().index_offset();
        let host_of = |event: &Event| match &event.effect {
            Effect::Subscriptions(change) => Some(change.host),
            _ => None,
        };
        if restored_at.is_some() || events.iter().any(|event| host_of(event).is_some()) {
            *self.hosts.lock() = channels.hosts();
        }
        let own = self.status.host;
        let concerns_a_subscriber = channels.clients(own).next().is_some()
            || self.status.is_collecting()
            || events.iter().any(|event| host_of(event) == Some(own))
            || restored_at.is_some() && self.publisher.is_started();
        if !concerns_a_subscriber {
            return events.retain(|event| !event.is_message());
        }
        let mut queue = self.queue.lock();
        let mut restore = restored_at;
        // A batch is admitted whole, so that one large entry does not overflow the queue.
        let is_full = self.is_full();
        let earlier_bytes = queue.bytes;
        if !is_full {
            queue.full_since = None;
        }
        for mut event in events.extract_if(.., |event| event.is_message()) {
            queue.items.extend(restore.take_if(|at| *at < event.index).map(|_| Item::Restored));
            event.index = event.index.saturating_sub(offset); // a read index has no offset
            match &event.effect {
                Effect::Subscriptions(change) if change.host != own => {}
                Effect::Subscriptions(_) => queue.items.push(Item::Event(event)),
                _ if is_full => queue.push_gap(event),
                _ => {
                    queue.bytes += MESSAGE_OVERHEAD_BYTES + event.bytes();
                    queue.items.push(Item::Event(event));
                }
            }
        }
        queue.items.extend(restore.map(|_| Item::Restored));
        if restored_at.is_some() {
            let mut clients: Vec<u64> = channels.clients(own).collect();
            clients.dedup();
            queue.items.push(Item::Recorded(clients));
        }
        self.undelivered_bytes.fetch_add(queue.bytes - earlier_bytes, Relaxed);
        let has_items = !queue.items.is_empty();
        drop(queue);
        if has_items {
            self.publisher.start();
            self.has_items.notify();
        }
    }

    /// Has the subscriptions of this connection removed from the replicated table.
    pub fn report_closed(&self, client: ClientId) {
        self.closed.lock().insert(client.0);
        self.has_closed.notify();
    }
}

impl Queue {
    /// Empties the queue. Returns the items and their size.
    fn take(&mut self) -> (Vec<Item>, usize) {
        (std::mem::take(&mut self.items), std::mem::take(&mut self.bytes))
    }

    /// Drops a message. Consecutive ones leave one gap.
    fn push_gap(&mut self, mut event: Event) {
        let last = self.items.last();
        if !matches!(last, Some(Item::Event(Event { effect: Effect::MessageGap, .. }))) {
            event.key = Default::default();
            event.effect = Effect::MessageGap;
            self.items.push(Item::Event(event));
        }
    }
}
