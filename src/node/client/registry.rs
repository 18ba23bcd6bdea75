//! The table of open client connections.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use super::callers::Callers;
use super::{Client, ClientIds, Connection};
use crate::config::limits::CONNECTIONS_FOR_OPERATORS;
use crate::locks::RwLock;
use crate::node::clock;
use crate::node::services::memory::slow_reads::SlowReads;
use crate::server::gateway::answer::{Answer, Answered};
use crate::server::gateway::{ClientId, Slot};

pub struct Clients {
    /// It may be lower than `limits.connections`, for lack of descriptors.
    pub connections_max: usize,
    /// The connections that have been accepted since the start.
    pub accepted: AtomicU64,
    pub own_requests: Callers<Answer>,
    /// There are several polling threads, so they encode the replies. A single one is busier than
    /// the applier.
    pub leaves_answers: bool,
    ids: ClientIds,
    slow_reads: Arc<SlowReads>,
    table: RwLock<Table>,
}

#[derive(Default)]
struct Table {
    open: BTreeMap<ClientId, Arc<Client>>,
    /// The clients in `open` that have lost their places, and that their drivers have yet to close.
    evicted: BTreeSet<ClientId>,
}

impl Clients {
    pub fn new(connections_max: usize, ids: ClientIds, slow_reads: Arc<SlowReads>) -> Clients {
        let accepted = Default::default();
        let leaves_answers = Default::default();
        let table = Default::default();
        let own_requests = Callers::new();
        Clients { connections_max, accepted, own_requests, leaves_answers, ids, slow_reads, table }
    }

    pub fn next_id(&self) -> ClientId {
        self.ids.nth(self.accepted.fetch_add(1, Ordering::Relaxed) + 1)
    }

    /// Adds a client unless the table is full. The last few places are reserved, so that an
    /// operator can still connect: for this host, or for a client that has yet to show who it is.
    pub fn add(&self, client: &Arc<Client>) -> bool {
        let may_be_operator =
            client.is_local || client.with_connection(|it| it.is_unauthenticated());
        let reserved = if may_be_operator { 0 } else { CONNECTIONS_FOR_OPERATORS };
        let mut table = self.table.write();
        let places_taken = table.open.len() - table.evicted.len();
        let has_capacity = places_taken + reserved < self.connections_max;
        if has_capacity {
            table.open.insert(client.id, Arc::clone(client));
        }
        has_capacity
    }

    pub fn remove(&self, client: ClientId) {
        let mut table = self.table.write();
        table.open.remove(&client);
        table.evicted.remove(&client);
    }

    /// Aborts a connection and frees its place at once. Its driver closes it later.
    pub fn evict(&self, client: &Client) {
        client.abort();
        let mut table = self.table.write();
        if table.open.contains_key(&client.id) {
            table.evicted.insert(client.id);
        }
    }

    /// The evicted connections that are not closed yet.
    pub fn evicted(&self) -> BTreeSet<ClientId> {
        self.table.read().evicted.clone()
    }

    /// Gives each answer to its connection. Returns those clients, whose drivers must be woken.
    pub fn route_answers(&self, answers: Vec<Answered>) -> Vec<Arc<Client>> {
        if answers.is_empty() {
            return Vec::new();
        }
        let mut clients = Vec::with_capacity(answers.len());
        let now = clock::now();
        let mut answers = answers.into_iter().peekable();
        while let Some(id) = answers.peek().map(|answered| answered.client) {
            let consecutive = std::iter::from_fn(|| answers.next_if(|next| next.client == id));
            match self.get(id) {
                Some(client) => {
                    if self.deliver(&client, consecutive.map(|it| (it.slot, it.answer)), now) {
                        self.slow_reads.submit(&client);
                    }
                    clients.push(client);
                }
                None => consecutive.for_each(|it| self.own_requests.resolve(id, it.answer)),
            }
        }
        clients
    }

    /// See [`Client::deliver_answers`]. Only a single answer is left to the polling thread, but
    /// that covers pipelined GETs or SETs, which are merged.
    fn deliver(
        &self,
        client: &Client,
        answers: impl Iterator<Item = (Slot, Answer)>,
        now: Instant,
    ) -> bool {
        if !self.leaves_answers {
            return client.deliver_answers(answers, now);
        }
        let mut answers = answers.peekable();
        let first = match answers.next() {
            Some((slot, answer)) if answers.peek().is_none() => {
                client.leave_answer(slot, answer, now)
            }
            first => first,
        };
        first.is_some() && client.deliver_answers(first.into_iter().chain(answers), now)
    }

    /// The client with this id, unless it has been closed.
    pub fn get(&self, client: ClientId) -> Option<Arc<Client>> {
        self.table.read().open.get(&client).cloned()
    }

    /// All clients, ordered by id.
    pub fn all(&self) -> Vec<Arc<Client>> {
        self.table.read().open.values().cloned().collect()
    }

    pub fn ids_where(&self, holds: fn(&mut Connection) -> bool) -> BTreeSet<ClientId> {
        self.all().iter().filter(|client| client.with_connection(holds)).map(|it| it.id).collect()
    }

    /// How many connections are open, including the evicted ones.
    pub fn count(&self) -> usize {
        self.table.read().open.len()
    }
}
