//! The connections that have yet to authenticate. They have a deadline, and give up their places
//! when the table of connections or the memory is full.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use crate::locks::Mutex;
use crate::node::client::Client;
use crate::node::context::Node;
use crate::server::gateway::ClientId;

/// The connections, ordered by deadline.
pub struct Unauthenticated {
    timeout: Duration,
    deadlines: Mutex<BTreeSet<(Instant, ClientId)>>,
    /// The length of `deadlines`, for the drivers, which ask at every read.
    count: AtomicUsize,
}

/// Keeps one connection listed, until it is dropped.
pub struct Registration {
    list: Arc<Unauthenticated>,
    entry: (Instant, ClientId),
}

impl Unauthenticated {
    pub(super) fn new(timeout: Duration) -> Unauthenticated {
        Unauthenticated { timeout, deadlines: Mutex::default(), count: AtomicUsize::new(0) }
    }

    /// Lists a connection. Its time starts now.
    pub fn register(self: &Arc<Self>, client: ClientId, now: Instant) -> Registration {
        let entry = (now + self.timeout, client);
        self.deadlines.lock().insert(entry);
        self.count.fetch_add(1, Ordering::Relaxed);
        Registration { list: Arc::clone(self), entry }
    }

    /// The connections whose deadline has passed.
    pub fn overdue(&self, now: Instant) -> Vec<ClientId> {
        let deadlines = self.deadlines.lock();
        deadlines.iter().take_while(|(at, _)| *at <= now).map(|(_, client)| *client).collect()
    }

    /// The connection that has had the most time, apart from `excluded`.
    pub fn oldest_except(&self, excluded: &BTreeSet<ClientId>) -> Option<ClientId> {
        self.deadlines.lock().iter().map(|(_, client)| *client).find(|it| !excluded.contains(it))
    }

    pub fn count(&self) -> usize {
        self.count.load(Ordering::Relaxed)
    }
}

impl Registration {
    /// When the connection must have authenticated.
    pub fn deadline(&self) -> Instant {
        self.entry.0
    }

    /// The time that it was given.
    pub fn timeout(&self) -> Duration {
        self.list.timeout
    }
}

impl Drop for Registration {
    fn drop(&mut self) {
        self.list.deadlines.lock().remove(&self.entry);
        self.list.count.fetch_sub(1, Ordering::Relaxed);
    }
}

/// Gives `client` the place of the oldest connection that has not authenticated.
pub fn replace_oldest(node: &Node, client: &Arc<Client>) -> bool {
    evict_oldest(node);
    node.clients.add(client) // another connection may have closed in the meantime
}

/// Closes the oldest connection that has not authenticated, so that such connections cannot keep
/// users out. Returns whether there was one. It must not wait: the handshake thread calls it.
pub fn evict_oldest(node: &Node) -> bool {
    let oldest = node.auth.unauthenticated.oldest_except(&node.clients.evicted());
    let Some(oldest) = oldest.and_then(|id| node.clients.get(id)) else { return false };
    let event = "evicted before authentication";
    if let Some(times) = node.client_warnings.count(event, Instant::now()) {
        log::warn!(
            "closing client {} times={times}: it has not authenticated, and limits.connections is \
             reached or the memory is used up",
            oldest.address
        );
    }
    node.clients.evict(&oldest);
    true
}
