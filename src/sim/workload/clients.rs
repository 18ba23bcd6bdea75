//! The clients' connections, pipelines and timeouts.

use std::collections::VecDeque;

use super::pipelines::{CurrentPipeline, Pipelines};
use super::stateful::ClientState;
use super::{ClientProfile, ClientRequest, Counts, HistoryEntry, TypedProfile, plain};
use crate::kv::request::{Proposal, ScriptDigest};
use crate::server::gateway::answer::{Answer, Answered};
use crate::server::gateway::request::Request;
use crate::server::gateway::{ClientId, Slot};
use crate::sim::base::{
    CheckResult, HOSTS_MAX, HostId, HostSet, Micros, PerTenThousand, Random, Violation, ensure,
    stream,
};

/// A reply may arrive this long after its deadline: only the next tick notices the deadline, and
/// the worker that delivers the reply may wake up late.
const GRACE_TICKS: u64 = 4;

/// During recovery, a client stops after this many successful requests.
const SERVED_MAX: u64 = 20;

/// How long a client waits after a request that was refused or whose outcome is unknown.
const BACKOFF: Micros = 100_000;

/// A client that is going to disconnect does so at most this long after it has sent its requests.
const HANG_UP_DELAY_MAX: Micros = 30_000;

/// The probability that more of a pipeline arrives after all its earlier requests were answered.
const LATE_SEGMENT: PerTenThousand = 3_000;

/// The probability that a typed write is submitted although the cluster version does not allow it.
const IGNORES_VERSION: PerTenThousand = 200;

/// All clients of a run.
#[derive(Debug)]
pub(crate) struct Clients {
    random: Random,
    clients: Vec<Client>,
    connections: u64,
    /// Every request sent so far, indexed by operation id.
    pub history: Vec<HistoryEntry>,
    pub(crate) pipelines: Pipelines,
    pub(crate) typed: TypedProfile,
    /// The hosts whose servers accept typed statements, because they have applied version 6.
    pub(crate) typed_hosts: HostSet,
    /// The scripts in each host's applied state.
    pub(crate) known_scripts: [Vec<ScriptDigest>; HOSTS_MAX],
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
    pipeline: CurrentPipeline,
    /// A pipeline has ended, and the server has not been told.
    has_ended_pipeline: bool,
}

#[derive(Clone, Copy, Debug)]
struct InFlight {
    position: Slot,
    op_id: usize,
    sent: Micros,
    /// The server's tick count when the request was sent.
    sent_tick: u64,
    is_write: bool,
}

/// What a client does next.
#[derive(Debug)]
pub(crate) enum ClientAction {
    /// Nothing.
    Wait,
    /// Closes its connection to this incarnation of this host.
    HangUp(HostId, u32, ClientId),
    /// Sends requests on its connection to this incarnation of this host.
    Submit(HostId, u32, ClientId, Vec<(Slot, Request)>),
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
            pipelines: Pipelines::default(),
            typed: TypedProfile::draw(seed),
            typed_hosts: 0,
            known_scripts: Default::default(),
            limited: false,
            quiet: false,
            counts: Counts::default(),
        }
    }

    /// Decides what a client does next. `servers` has, for each server that accepts connections,
    /// its incarnation and tick count.
    pub fn act(
        &mut self,
        client_index: u16,
        (now, step): (Micros, u64),
        profile: &ClientProfile,
        servers: &[Option<(u32, u64)>],
        deadline_ticks: u64,
    ) -> Result<ClientAction, Violation> {
        let client = &mut self.clients[usize::from(client_index)];
        if let Some(connection) = &client.connection {
            let server = servers[usize::from(connection.host)];
            let server = server.filter(|(incarnation, _)| *incarnation == connection.incarnation);
            if let (Some(oldest), Some((_, tick))) = (connection.in_flight.front(), server) {
                let waited = tick - oldest.sent_tick;
                ensure(
                    waited <= deadline_ticks + GRACE_TICKS,
                    "Every request is answered",
                    || format!("{:?} has waited for {waited} ticks", self.history[oldest.op_id]),
                )?;
            }
            let timed_out = connection.has_timed_out(now, profile);
            let switches = connection.in_flight.is_empty() && self.random.chance(profile.hop);
            let hangs_up = connection.hangs_up_at.is_some_and(|at| at <= now && !self.limited);
            if server.is_none() || timed_out || switches || hangs_up {
                let close =
                    ClientAction::HangUp(connection.host, connection.incarnation, connection.id);
                self.counts.unknown += connection.in_flight.len() as u64;
                client.is_probing |= !connection.in_flight.is_empty();
                client.connection = None;
                client.state.on_disconnect();
                return Ok(if server.is_some() { close } else { ClientAction::Wait });
            }
        }
        let is_done = self.limited && client.served >= SERVED_MAX && client.wrote && client.read;
        if self.quiet || is_done || now < client.backoff_until {
            return Ok(ClientAction::Wait);
        }
        if client.connection.is_none() {
            let host = self.random.position(servers.len());
            let Some((incarnation, _)) = servers[host] else { return Ok(ClientAction::Wait) };
            self.connections += 1;
            client.connection = Some(Connection {
                id: ClientId(self.connections),
                host: host as HostId,
                incarnation,
                next_position: 0,
                hangs_up_at: None,
                in_flight: VecDeque::new(),
                pipeline: CurrentPipeline::default(),
                has_ended_pipeline: false,
            });
        }
        Ok(self.send(client_index, (now, step), profile, servers))
    }

    /// Draws as many requests as fit into a connected client's pipeline, or fewer.
    fn send(
        &mut self,
        client_index: u16,
        (now, step): (Micros, u64),
        profile: &ClientProfile,
        servers: &[Option<(u32, u64)>],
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
        let has_read_refusal = connection.pipeline.is_refused && connection.in_flight.is_empty();
        if has_read_refusal && (self.limited || !self.random.chance(LATE_SEGMENT)) {
            (connection.pipeline, connection.has_ended_pipeline) = (Default::default(), true);
        }
        let sent_tick = servers[usize::from(connection.host)].map_or(0, |(_, tick)| tick);
        // Recovery waits for a write and a read of every client, so make both likely.
        let reads = if self.limited { 5_000 } else { profile.reads };
        let has_version = self.typed_hosts & (1 << connection.host) != 0;
        let beyond_plain = if self.typed.flushes_first { 10_000 } else { profile.beyond_plain };
        let count = self.random.position(capacity) + 1;
        let mut requests = Vec::with_capacity(count);
        for _ in 0..count {
            let op_id = self.history.len();
            let random = &mut self.random;
            let request = match random.chance(self.typed.share).then_some(&self.typed) {
                Some(typed) if has_version => client.state.draw(random, op_id, Some(typed)),
                Some(typed) if !self.limited && random.chance(IGNORES_VERSION) => {
                    ClientRequest::Write(Proposal::Single(typed.write_with_id(random, op_id)))
                }
                _ if random.chance(beyond_plain) => client.state.draw(random, op_id, None),
                _ => plain::draw(random, profile, reads, op_id),
            };
            let position = Slot(connection.next_position);
            connection.next_position += 1;
            let is_write = matches!(request, ClientRequest::Write(_));
            connection.in_flight.push_back(InFlight {
                position,
                op_id,
                sent: now,
                sent_tick,
                is_write,
            });
            requests.push((
                position,
                request.to_gateway(&self.known_scripts[usize::from(connection.host)]),
            ));
            self.pipelines.on_send(&mut connection.pipeline);
            self.history.push(HistoryEntry {
                client: u64::from(client_index),
                connection: connection.id.0,
                asked: request,
                call: step,
                ret: None,
                outcome: None,
                refused: false,
            });
        }
        ClientAction::Submit(connection.host, connection.incarnation, connection.id, requests)
    }

    /// Whether the requests that the client has just drawn follow the end of a refused pipeline.
    pub(crate) fn take_pipeline_end(&mut self, client_index: u16) -> bool {
        let connection = self.clients[usize::from(client_index)].connection.as_mut();
        connection.is_some_and(|connection| std::mem::take(&mut connection.has_ended_pipeline))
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

    /// Delivers a reply from `host` and records it in the history.
    pub fn on_reply(
        &mut self,
        (now, step): (Micros, u64),
        host: HostId,
        reply: Answered,
    ) -> CheckResult {
        let owner = self.clients.iter_mut().find(|client| {
            let connection = client.connection.as_ref();
            connection.is_some_and(|it| it.id == reply.client && it.host == host)
        });
        let Some(client) = owner else { return Ok(()) }; // it has disconnected
        let connection =
            client.connection.as_mut().expect("the client was found by its connection");
        let position = connection.in_flight.iter().position(|it| it.position == reply.slot);
        ensure(position.is_some(), "A request is answered once", || format!("{reply:?}"))?;
        let found = position.and_then(|at| connection.in_flight.remove(at));
        let Some(InFlight { op_id, is_write, .. }) = found else { return Ok(()) };
        // Only reads may overtake each other.
        let is_done = reply.answer.is_done();
        let mut before = connection.in_flight.iter().take(position.unwrap_or(0));
        let overtakes = is_done && before.any(|earlier| earlier.is_write || is_write);
        ensure(!overtakes, "A connection's requests are executed in order", || {
            format!("{reply:?} overtook the reply to an earlier request")
        })?;
        self.pipelines.on_reply(&mut connection.pipeline, op_id, &reply.answer);
        let entry = &mut self.history[op_id];
        client.state.on_reply(op_id, &entry.asked, &reply.answer);
        client.is_probing = !is_done;
        let outcome = match reply.answer {
            Answer::Done(outcome) => outcome,
            Answer::Deferred(query) => query.run(),
            Answer::Refused(_) => {
                entry.refused = true;
                client.backoff_until = now + BACKOFF;
                self.counts.refused += 1;
                return Ok(());
            }
            Answer::Unknown => {
                client.backoff_until = now + BACKOFF;
                self.counts.unknown += 1;
                return Ok(());
            }
        };
        self.typed.remember_ids(&outcome);
        entry.ret = Some(step);
        entry.outcome = Some(outcome);
        client.served += 1;
        client.wrote |= is_write;
        client.read |= !is_write;
        self.counts.done += 1;
        Ok(())
    }

    /// Starts a recovery phase, in which every client must complete a write and a read.
    pub fn expect_service(&mut self) {
        self.limited = true;
        self.quiet = false;
        for client in &mut self.clients {
            (client.served, client.wrote, client.read) = (0, false, false);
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
