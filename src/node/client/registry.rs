//! The table of open client connections.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use parking_lot::RwLock;

use super::own_requests::OwnRequests;
use super::settings::{AppliedVersion, RuntimeSettings};
use super::{Client, ClientIds, ClientSocket, Connection};
use crate::config::LimitsSection;
use crate::config::limits::CONNECTIONS_FOR_OPERATORS;
use crate::node::ext::auth::Auth;
use crate::node::ext::auth::own_logins::OwnLogins;
use crate::node::ext::memory::budget::MemoryBudget;
use crate::node::ext::pubsub::PubSubStatus;
use crate::node::ext::redelivery::Redelivery;
use crate::node::ext::scripts::cache::Scripts;
use crate::node::ext::stats::Activity;
use crate::node::ext::stats::requests::RequestStats;
use crate::protocol::{self, Session};
use crate::server::gateway::ClientId;
use crate::server::gateway::answer::Answered;

/// All open client connections.
pub struct Clients {
    /// What CONFIG SET has changed.
    pub settings: Arc<RuntimeSettings>,
    pub redelivery: Arc<Redelivery>,
    table: RwLock<Table>,
    own_requests: OwnRequests,
    own_logins: OwnLogins,
    connections_max: usize,
    limits: LimitsSection,
    memory: Arc<MemoryBudget>,
    scripts: Arc<Scripts>,
    pubsub: Arc<PubSubStatus>,
    is_cluster_mode: bool,
    activity: Arc<Activity>,
    ids: ClientIds,
    connections_total: AtomicU64,
    requests_total: AtomicU64,
}

#[derive(Default)]
struct Table {
    open: BTreeMap<ClientId, Arc<Client>>,
    /// Those in `open` that have lost their places, and that their drivers have yet to close.
    evicted: BTreeSet<ClientId>,
}

impl Table {
    fn places_taken(&self) -> usize {
        self.open.len() - self.evicted.len()
    }
}

impl Clients {
    /// An empty table. `connections_max` may be lower than configured, for lack of descriptors.
    pub fn new(
        limits: LimitsSection,
        connections_max: usize,
        memory: Arc<MemoryBudget>,
    ) -> Clients {
        Clients {
            settings: Arc::default(),
            redelivery: Arc::default(),
            table: RwLock::default(),
            own_requests: OwnRequests::default(),
            own_logins: OwnLogins::default(),
            connections_max,
            limits,
            memory,
            scripts: Arc::default(),
            pubsub: Arc::default(),
            is_cluster_mode: false,
            activity: Arc::default(),
            ids: ClientIds::default(),
            connections_total: AtomicU64::new(0),
            requests_total: AtomicU64::new(0),
        }
    }

    /// Sets the ids that the connections get.
    pub fn with_ids(self, ids: ClientIds) -> Clients {
        Clients { ids, ..self }
    }

    /// Sets whether HELLO reports a Redis Cluster.
    pub fn with_cluster_mode(self, is_cluster_mode: bool) -> Clients {
        Clients { is_cluster_mode, ..self }
    }

    /// Sets the server through which the connections subscribe.
    pub fn with_pubsub(self, status: &Arc<PubSubStatus>) -> Clients {
        Clients { pubsub: Arc::clone(status), ..self }
    }

    /// Wraps an accepted socket.
    pub fn create(
        &self,
        socket: ClientSocket,
        address: SocketAddr,
        auth: &Arc<Auth>,
    ) -> Arc<Client> {
        let id = self.ids.nth(self.connections_total.fetch_add(1, Ordering::Relaxed) + 1);
        let mut session = self.session(id, address, socket.is_relayed());
        if socket.is_sentinel {
            session.act_as_sentinel();
        } else if self.is_cluster_mode {
            session.report_cluster_mode();
        }
        let Clients { limits, memory, settings, activity, .. } = self;
        let connection = Connection::new(id, session, limits, memory, settings, activity)
            .with_users(auth)
            .with_redelivery(&self.redelivery)
            .with_pubsub(&self.pubsub);
        Arc::new(Client::new(id, address, socket, connection, Arc::clone(&self.activity)))
    }

    /// The session of a new connection, not yet subject to the users.
    pub fn session(&self, id: ClientId, address: SocketAddr, is_relayed: bool) -> Session {
        let (mut limits, scripts) = (protocol_limits(&self.limits), Arc::clone(&self.scripts));
        if is_relayed {
            // The console has only lines, even for long values. A line may take twice its size.
            limits.line_bytes = limits.line_bytes.max(limits.request_bytes / 2);
        }
        let mut session = Session::new(id.0, address.to_string(), limits, scripts);
        session.set_cluster_version(self.settings.version.get());
        session
    }

    /// Adds a client unless the table is full. The last few places are reserved, so that an
    /// operator can still connect: for this host, or for a client that has yet to show who it is.
    pub fn add(&self, client: &Arc<Client>) -> bool {
        let may_be_operator =
            client.is_local || client.with_connection(|it| it.is_unauthenticated());
        let reserved = if may_be_operator { 0 } else { CONNECTIONS_FOR_OPERATORS };
        let mut table = self.table.write();
        let has_capacity = table.places_taken() + reserved < self.connections_max;
        if has_capacity {
            table.open.insert(client.id, Arc::clone(client));
        }
        has_capacity
    }

    /// Removes a closed connection.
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
        let (mut clients, now) = (Vec::with_capacity(answers.len()), Instant::now());
        let mut answers = answers.into_iter().peekable();
        while let Some(id) = answers.peek().map(|answered| answered.client) {
            let consecutive = std::iter::from_fn(|| answers.next_if(|next| next.client == id));
            match self.get(id) {
                Some(client) => {
                    client.deliver_answers(consecutive.map(|it| (it.slot, it.answer)), now);
                    clients.push(client);
                }
                None => consecutive.for_each(|it| self.own_requests.resolve(id, it.answer)),
            }
        }
        clients
    }

    /// Tells FEED subscribers of new changes. Returns those clients, whose drivers must be woken.
    pub fn announce_changes(&self, subscribers: Vec<ClientId>) -> Vec<Arc<Client>> {
        let clients: Vec<_> = subscribers.into_iter().filter_map(|id| self.get(id)).collect();
        clients.iter().for_each(|client| client.with_connection(Connection::changes_available));
        clients
    }

    /// The client with this id, unless it has been closed.
    pub fn get(&self, client: ClientId) -> Option<Arc<Client>> {
        self.table.read().open.get(&client).cloned()
    }

    /// All clients, ordered by id.
    pub fn all(&self) -> Vec<Arc<Client>> {
        self.table.read().open.values().cloned().collect()
    }

    /// The cluster version that the connections go by.
    pub fn version(&self) -> &AppliedVersion {
        &self.settings.version
    }

    /// The server's own requests to its gateway.
    pub fn own_requests(&self) -> &OwnRequests {
        &self.own_requests
    }

    /// The passwords that are being checked for HTTP requests.
    pub fn own_logins(&self) -> &OwnLogins {
        &self.own_logins
    }

    /// How many connections are open, including the evicted ones.
    pub fn count(&self) -> usize {
        self.table.read().open.len()
    }

    /// How many connections may be open.
    pub fn connections_max(&self) -> usize {
        self.connections_max
    }

    /// The memory budget of all connections.
    pub fn memory(&self) -> &MemoryBudget {
        &self.memory
    }

    /// That budget, divided evenly among the connections.
    pub fn memory_share_bytes(&self) -> usize {
        self.memory.limit_bytes() / self.count().max(1)
    }

    /// The finished requests, by command.
    pub fn stats(&self) -> &RequestStats {
        &self.activity.requests
    }

    /// The traffic, the errors and the slow log.
    pub fn activity(&self) -> &Activity {
        &self.activity
    }

    /// Samples the totals from which INFO derives its rates.
    pub fn sample_rates(&self, now: Instant) {
        let Activity { input_bytes, output_bytes, rates, .. } = &*self.activity;
        let totals = [&self.requests_total, input_bytes, output_bytes];
        rates.lock().sample(now, totals.map(|total| total.load(Ordering::Relaxed)));
    }

    /// Adds to the total of requests.
    pub fn count_requests(&self, requests: u64) {
        self.requests_total.fetch_add(requests, Ordering::Relaxed);
    }

    /// The numbers of connections and of requests since the start.
    pub fn totals(&self) -> (u64, u64) {
        let [connections, requests] = [&self.connections_total, &self.requests_total];
        (connections.load(Ordering::Relaxed), requests.load(Ordering::Relaxed))
    }
}

fn protocol_limits(limits: &LimitsSection) -> protocol::Limits {
    protocol::Limits {
        line_bytes: limits.line_bytes,
        key_bytes: limits.key_bytes,
        value_bytes: limits.value_bytes,
        arguments: limits.arguments,
        request_bytes: limits.request_bytes,
        transaction_commands: limits.transaction_commands,
        transaction_bytes: limits.transaction_bytes,
    }
}
