//! Turns the requests of the history's clients into lines on their links.

use super::World;
use super::links::{Leaving, Purpose, Role};
use super::queue::Event;
use crate::kv::bytes::Bytes;
use crate::kv::cluster::ClusterVersion;
use crate::kv::reply::Reply;
use crate::kv::request::{Action, Command, Proposal, Query, Statement};
use crate::server::gateway::{ClientId, Slot};
use crate::sim::base::{
    CheckResult, Feature, HOSTS_MAX, HostId, HostSet, PerTenThousand, Violation, id_of,
};
use crate::sim::workload::{ClientAction, ClientRequest, Outcome, PAGED_OFFSET, is_for_table};

/// The probability that another client of the same server sends at the same instant.
const JOINS_BATCH: PerTenThousand = 2_000;

/// A hash, set or sorted set is no longer packed after a command with more words, or a longer one.
const PACKED_ELEMENTS_MAX: usize = 2 * 128 + 1;
const PACKED_BYTES_MAX: usize = 64;

impl World {
    /// Lets a client act, and schedules its next turn.
    pub(super) fn run_client(&mut self, client: u16) -> CheckResult {
        let think_time = self.random.between(100, self.plan.clients.think_max);
        self.queue.push(self.now + think_time, Event::Client(client));
        let Some(host) = self.take_turn(client)? else { return Ok(()) };
        // The polling thread then submits the requests of several clients together.
        for other in (0..self.clients.count()).filter(|other| *other != client) {
            let is_there = self.clients.host_of(other, self.now, &self.plan.clients) == Some(host);
            if is_there && self.random.chance(JOINS_BATCH) {
                self.take_turn(other)?;
            }
        }
        self.stats.steps += 1;
        Ok(())
    }

    /// Lets a client disconnect or send requests. Returns its host if it has sent any.
    fn take_turn(&mut self, client: u16) -> Result<Option<HostId>, Violation> {
        let (host, connection, requests) = match self.next_action(client) {
            ClientAction::Wait => return Ok(None),
            ClientAction::Submit(host, connection, requests) => (host, connection, requests),
            ClientAction::HangUp(host, connection) => {
                self.trace(|| format!("client {client} disconnects from {}", id_of(host)));
                let how = self.links.random.pick(&[Leaving::Closes, Leaving::Resets]);
                self.link_of(connection).map_or(Ok(()), |number| self.leave_link(number, how))?;
                return Ok(None);
            }
        };
        let number = self.link_of(connection);
        let number = number.unwrap_or_else(|| self.open_link(host, Role::Client(connection)));
        let asked = || requests.iter().map(|(_, op_id)| &self.clients.history[*op_id].asked);
        let is_shown = self.is_recording || self.trace.is_on(self.stats.steps);
        let text = is_shown.then(|| Vec::from_iter(asked().map(ToString::to_string)).join(" · "));
        if let Some(text) = text {
            self.trace(|| format!("client {client} sends to {}: {text}", id_of(host)));
            self.record_requests(&format!("Client {client}"), host, &text);
        }
        self.link(number).forget_refused_select();
        requests
            .into_iter()
            .for_each(|(position, op_id)| self.send_operation(number, op_id, position));
        self.flush_link(number)?;
        Ok(Some(host))
    }

    fn link_of(&self, connection: ClientId) -> Option<u32> {
        let mut links = self.links.all.iter();
        links
            .find(|(_, it)| matches!(it.role, Role::Client(id) if id == connection))
            .map(|it| *it.0)
    }

    fn send_operation(&mut self, number: u32, op_id: usize, position: Slot) {
        let link = self.links.all.get_mut(&number).expect("the link exists");
        let asked = &self.clients.history[op_id].asked;
        let (is_watch, is_unguarded) = match asked {
            ClientRequest::Read(read) => {
                (matches!(read.action, Action::Query(Query::Watch { .. })), false)
            }
            ClientRequest::Write(Proposal::Transaction { watches, .. }) => {
                (false, watches.is_empty())
            }
            _ => (false, false),
        };
        // A failed WATCH or EXEC may have left watches behind.
        if (is_watch || is_unguarded) && link.has_watched {
            link.send("UNWATCH", Purpose::Setup);
        }
        link.has_watched |= is_watch;
        let (database, mut lines) = asked.lines();
        let last = lines.pop().expect("a request has a line");
        link.select(database);
        lines.iter().for_each(|line| link.send(line, Purpose::Setup));
        link.send(&last, Purpose::Operation(op_id, position));
        // A SELECT within a transaction takes effect only if that is executed.
        if lines.iter().any(|line| line.starts_with("SELECT")) {
            link.database = None;
        }
    }

    fn next_action(&mut self, client: u16) -> ClientAction {
        let avoided = self.avoided_hosts();
        // The first client prefers the read replicas.
        let replicas = self.read_replica_hosts() & self.hosts_at(ClusterVersion::LATEST) & !avoided;
        let is_picky = client == 0 && replicas != 0 && self.links.random.chance(7_000);
        let avoided = if is_picky { !replicas } else { avoided };
        let mut servers = [None; HOSTS_MAX];
        for (id, host) in self.hosts.iter().enumerate().filter(|(id, _)| avoided & (1 << id) == 0) {
            servers[id] = host.process.as_ref().map(|_| host.incarnation);
        }
        self.clients.typed_hosts = self.hosts_at(ClusterVersion::OLDEST_SERVED);
        self.clients.latest_hosts = self.hosts_at(ClusterVersion::LATEST);
        let when = (self.now, self.stats.steps);
        self.clients.act(client, when, &self.plan.clients, &servers[..self.plan.servers])
    }

    /// The hosts that clients treat as down, because an outage keeps them from serving.
    fn avoided_hosts(&self) -> HostSet {
        if self.nemesis.outage.is_some() { self.view().unavailable() } else { 0 }
    }

    /// A client has read the reply to a request.
    pub(super) fn finish_operation(&mut self, host: HostId, op_id: usize, outcome: Outcome) {
        let entry = &self.clients.history[op_id];
        if self.trace.is_on(self.stats.steps) {
            self.add_to_trace(format!(
                "client {} gets for {:?}: {outcome:?}",
                entry.client, entry.asked
            ));
        }
        self.record_reply(host, op_id, &outcome);
        if let Outcome::Done(reply) = &outcome {
            self.note_features(host, op_id, reply);
        }
        self.clients.on_reply((self.now, self.stats.steps), op_id, outcome);
    }

    fn note_features(&mut self, host: HostId, op_id: usize, reply: &Reply) {
        let is_replica = self.read_replica_hosts() & 1 << host != 0;
        let (Statement { database, action }, is_read) = match &self.clients.history[op_id].asked {
            ClientRequest::Read(it) => (it, true),
            ClientRequest::Write(Proposal::Single(it)) => (it, false),
            _ => return,
        };
        self.table_commands += u64::from(is_for_table(*database));
        let is_named = |name| matches!(action, Action::Call(call) if call.name() == name);
        let is_large = |words: &[Bytes]| {
            words.len() > PACKED_ELEMENTS_MAX || words.iter().any(|it| it.len() > PACKED_BYTES_MAX)
        };
        let adds = ["HSET", "SADD", "ZADD"].into_iter().any(is_named);
        let has_large_call = matches!(action, Action::Call(it) if adds && is_large(it.arguments()));
        let is_paged = match action {
            Action::Command(Command::SetRange { offset, .. }) => *offset >= PAGED_OFFSET,
            _ => false,
        };
        let features = [
            (Feature::ReadReplicas, is_read && is_replica),
            (Feature::Table, self.table_commands >= 10),
            (Feature::Collections, has_large_call && reply.as_error().is_none()),
            (Feature::Streams, is_named("XREADGROUP") && matches!(reply, Reply::Keyed(_))),
            (Feature::Scripts, matches!(action, Action::Script(_)) && reply.as_error().is_none()),
            (Feature::PagedStrings, is_paged),
        ];
        features.into_iter().filter(|it| it.1).for_each(|it| self.coverage.exercise(it.0));
    }
}
