//! The clients' connections, pipelines and timeouts.

use std::collections::VecDeque;

use super::stateful::ClientState;
use super::table::TableProfile;
use super::{ClientProfile, ClientRequest, Counts, HistoryEntry, Outcome, TypedProfile, plain};
use crate::kv::request::Proposal;

use crate::server::gateway::{ClientId, Slot};
use crate::sim::base::{Feature, HostId, HostSet, Micros, PerTenThousand, Random, stream};

/// During recovery, a client stops after this many successful requests.
const SERVED_MAX: u64 = 20;

/// How long a client waits after a request that was refused or whose outcome is unknown.
const BACKOFF: Micros = 100_000;

/// A client that is going to disconnect does so at most this long after it has sent its requests.
const HANG_UP_DELAY_MAX: Micros = 30_000;

/// The probability that a typed write is sent although the cluster version does not allow it.
const IGNORES_VERSION: PerTenThousand = 200;

/// All clients of a run.
#[derive(Debug)]
pub(crate) struct Clients {
    random: Random,
    clients: Vec<Client>,
    connections: u64,
    /// Every request sent so far, indexed by operation id.
    pub history: Vec<HistoryEntry>,
    table: TableProfile,
    has_small_store: bool,
    pub(crate) typed: TypedProfile,
    /// The hosts whose servers accept typed statements, because they have applied version 6.
    pub(crate) typed_hosts: HostSet,
    /// The hosts whose servers accept every command, because they have applied the latest version.
    pub(crate) latest_hosts: HostSet,
    /// Clients stop at `SERVED_MAX`. Under unlimited load, a lagging server whose disk is no faster
    /// than the leader's would never catch up.
    limited: bool,
    /// Clients send no new requests.
    pub quiet: bool,
    /// How many requests were executed, refused, or ended as unknown.
    pub counts: Counts,
}

#[derive(Debug)]
struct Client {
    connection: Option<Connection>,
    backoff_until: Micros,
    /// Its last request has failed, so it sends one at a time until one is executed. Otherwise most
    /// of a history would be requests to a cluster that cannot answer, which constrain nothing.
    is_probing: bool,
    /// Requests executed since the last `expect_service`.
    served: u64,
    /// Whether those included a write, and a read.
    wrote: bool,
    read: bool,
    state: ClientState,
}

#[derive(Debug)]
struct Connection {
    id: ClientId,
    host: HostId,
    incarnation: u32,
    next_position: u64,
    hangs_up_at: Option<Micros>,
    /// Requests without a reply, oldest first.
    in_flight: VecDeque<InFlight>,
    /// The server has closed it.
    is_closed: bool,
}

#[derive(Clone, Copy, Debug)]
struct InFlight {
    position: Slot,
    op_id: usize,
    sent: Micros,
}

/// What a client does next.
#[derive(Debug)]
pub(crate) enum ClientAction {
    /// Nothing.
    Wait,
    /// Closes its connection to this host.
    HangUp(HostId, ClientId),
    /// Sends the requests with these operation ids on its connection to this host.
    Submit(HostId, ClientId, Vec<(Slot, usize)>),
}

impl Clients {
    /// Creates `count` clients, none of them connected.
    pub fn new(seed: u64, count: usize) -> Clients {
        let client = |number| Client {
            connection: None,
            backoff_until: 0,
            is_probing: false,
            served: 0,
            wrote: false,
            read: false,
            state: ClientState::new(number),
        };
        Clients {
            random: Random::stream(seed, stream::CLIENTS),
            clients: (0..count).map(client).collect(),
            connections: 0,
            history: Vec::new(),
            table: TableProfile::of(seed),
            typed: TypedProfile::draw(seed),
            typed_hosts: 0,
            latest_hosts: 0,
            has_small_store: Feature::FullStore.is_high(seed)
                || !super::database_limits(seed).is_empty(),
            limited: false,
            quiet: false,
            counts: Counts::default(),
        }
    }

    /// Decides what a client does next. `servers` has, for each server that accepts connections,
    /// its incarnation.
    pub fn act(
        &mut self,
        client_index: u16,
        (now, step): (Micros, u64),
        profile: &ClientProfile,
        servers: &[Option<u32>],
    ) -> ClientAction {
        let client = &mut self.clients[usize::from(client_index)];
        if let Some(connection) = &client.connection {
            let server = servers[usize::from(connection.host)];
            let server = server.filter(|incarnation| *incarnation == connection.incarnation);
            let timed_out = connection.has_timed_out(now, profile);
            let switches = connection.in_flight.is_empty() && self.random.chance(profile.hop);
            let hangs_up = connection.hangs_up_at.is_some_and(|at| at <= now && !self.limited);
            if server.is_none() || connection.is_closed || timed_out || switches || hangs_up {
                let close = ClientAction::HangUp(connection.host, connection.id);
                self.counts.unknown += connection.in_flight.len() as u64;
                client.is_probing |= !connection.in_flight.is_empty();
                client.connection = None;
                client.state.on_disconnect();
                return close;
            }
        }
        let is_done = self.limited && client.served >= SERVED_MAX && client.wrote && client.read;
        if self.quiet || is_done || now < client.backoff_until {
            return ClientAction::Wait;
        }
        if client.connection.is_none() {
            let host = self.random.position(servers.len());
            let Some(incarnation) = servers[host] else { return ClientAction::Wait };
            self.connections += 1;
            client.connection = Some(Connection {
                id: ClientId(self.connections),
                host: host as HostId,
                incarnation,
                next_position: 0,
                hangs_up_at: None,
                in_flight: VecDeque::new(),
                is_closed: false,
            });
        }
        self.send(client_index, (now, step), profile)
    }

    /// Draws as many requests as fit into a connected client's pipeline, or fewer.
    fn send(
        &mut self,
        client_index: u16,
        (now, step): (Micros, u64),
        profile: &ClientProfile,
    ) -> ClientAction {
        let client = &mut self.clients[usize::from(client_index)];
        let connection = client.connection.as_mut().expect("the client is connected");
        let pipeline_max = if client.is_probing { 1 } else { profile.pipeline_max };
        let capacity = pipeline_max.saturating_sub(connection.in_flight.len());
        if capacity == 0 {
            return ClientAction::Wait;
        }
        if self.random.chance(profile.hang_up) {
            connection.hangs_up_at = Some(now + self.random.between(0, HANG_UP_DELAY_MAX));
        }
        // Recovery waits for a write and a read of every client, so make both likely.
        let reads = if self.limited { 5_000 } else { profile.reads };
        let has_version = self.typed_hosts & (1 << connection.host) != 0;
        let has_latest = self.latest_hosts & (1 << connection.host) != 0;
        let beyond_plain = if self.typed.flushes_first { 10_000 } else { profile.beyond_plain };
        let count = self.random.position(capacity) + 1;
        let mut requests = Vec::with_capacity(count);
        for _ in 0..count {
            let op_id = self.history.len();
            let random = &mut self.random;
            let request = match random.chance(self.typed.share).then_some(&self.typed) {
                _ if has_latest && !self.limited && random.chance(self.table.share) => {
                    client.state.draw_from_table(random, &self.table)
                }
                Some(typed) if has_version => client.state.draw(random, op_id, Some(typed)),
                Some(typed) if !self.limited && random.chance(IGNORES_VERSION) => {
                    ClientRequest::Write(Proposal::Single(typed.write_in_first(random, op_id)))
                }
                _ if random.chance(beyond_plain) => client.state.draw(random, op_id, None),
                _ => plain::draw(random, profile, reads, op_id),
            };
            let position = Slot(connection.next_position);
            connection.next_position += 1;
            connection.in_flight.push_back(InFlight { position, op_id, sent: now });
            requests.push((position, op_id));
            self.history.push(HistoryEntry {
                client: u64::from(client_index),
                connection: connection.id.0,
                asked: request,
                call: step,
                ret: None,
                outcome: None,
                refused: false,
                follows_refusal: false,
            });
        }
        ClientAction::Submit(connection.host, connection.id, requests)
    }

    /// The number of clients. They are indexed from 0.
    pub fn count(&self) -> u16 {
        self.clients.len() as u16
    }

    /// The host that a client is connected to, unless the client has timed out.
    pub fn host_of(
        &self,
        client_index: u16,
        now: Micros,
        profile: &ClientProfile,
    ) -> Option<HostId> {
        let connection = self.clients[usize::from(client_index)].connection.as_ref()?;
        (!connection.has_timed_out(now, profile)).then_some(connection.host)
    }

    /// The operation id of a request in flight, unless its client has disconnected.
    pub(crate) fn op_id_of(&self, host: HostId, client: ClientId, slot: Slot) -> Option<usize> {
        let mut connections = self.clients.iter().filter_map(|client| client.connection.as_ref());
        let connection = connections.find(|it| it.id == client && it.host == host)?;
        connection.in_flight.iter().find(|it| it.position == slot).map(|it| it.op_id)
    }

    fn owner_of(clients: &mut [Client], connection: ClientId) -> Option<&mut Client> {
        clients.iter_mut().find(|it| it.connection.as_ref().is_some_and(|it| it.id == connection))
    }

    /// The server has closed this connection.
    pub(crate) fn on_close(&mut self, connection: ClientId) {
        let client = Clients::owner_of(&mut self.clients, connection);
        client.into_iter().flat_map(|it| &mut it.connection).for_each(|it| it.is_closed = true);
    }

    /// Records the outcome of a request in flight.
    pub(crate) fn on_reply(&mut self, (now, step): (Micros, u64), op_id: usize, outcome: Outcome) {
        let entry = &mut self.history[op_id];
        let client = Clients::owner_of(&mut self.clients, ClientId(entry.connection));
        let client = client.expect("only a connected client gets a reply");
        client.connection.iter_mut().for_each(|it| it.in_flight.retain(|it| it.op_id != op_id));
        client.state.on_reply(op_id, &entry.asked, &outcome);
        let is_write = entry.asked.proposal().is_some();
        client.is_probing = matches!(outcome, Outcome::Refused | Outcome::Unknown);
        if client.is_probing {
            client.backoff_until = now + BACKOFF;
        }
        // A store that is full stays so during recovery.
        let is_full = matches!(outcome, Outcome::Rejected) && self.has_small_store;
        if is_full || matches!(outcome, Outcome::Done(_)) {
            client.served += 1;
            client.wrote |= is_write;
            client.read |= !is_write;
        }
        match outcome {
            Outcome::Done(reply) => {
                self.typed.remember_ids(&reply);
                entry.ret = Some(step);
                entry.outcome = Some(reply);
                self.counts.done += 1;
            }
            Outcome::Refused | Outcome::Rejected => {
                entry.refused = true;
                self.counts.refused += 1;
            }
            Outcome::Unknown => self.counts.unknown += 1,
        }
    }

    /// Starts a recovery phase, in which every client must complete a write and a read.
    pub fn expect_service(&mut self) {
        self.limited = true;
        self.quiet = false;
        for client in &mut self.clients {
            client.served = 0;
            client.wrote = false;
            client.read = false;
        }
    }

    /// An upper bound on the requests that clients send in a recovery phase.
    pub fn remaining_requests_max(&self, profile: &ClientProfile) -> u64 {
        self.clients.len() as u64 * (SERVED_MAX + profile.pipeline_max as u64)
    }

    /// Whether every client has completed a write and a read in this recovery phase.
    pub fn all_served(&self) -> bool {
        self.clients.iter().all(|client| client.wrote && client.read)
    }

    /// Whether no request is in flight.
    pub fn is_idle(&self) -> bool {
        let waits = |client: &Client| {
            client.connection.as_ref().is_some_and(|connection| !connection.in_flight.is_empty())
        };
        !self.clients.iter().any(waits)
    }
}

impl Connection {
    fn has_timed_out(&self, now: Micros, profile: &ClientProfile) -> bool {
        self.in_flight.front().is_some_and(|oldest| now - oldest.sent > profile.timeout())
    }
}
