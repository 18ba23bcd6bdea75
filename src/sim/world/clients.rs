//! Carries the clients' requests to the servers.

use super::queue::Event;
use super::{World, describe};
use crate::kv::cluster::since;
use crate::server::gateway::request::Request;
use crate::server::gateway::{ClientId, Slot};
use crate::sim::base::{
    CheckResult, HOSTS_MAX, HostId, HostSet, Micros, PerTenThousand, Violation, id_of,
};
use crate::sim::workload::{ClientAction, Script};

/// The probability that another client of the same server adds its requests to a batch.
const JOINS_BATCH: PerTenThousand = 2_000;

type Batch = Vec<(ClientId, Slot, Request)>;

impl World {
    /// Lets a client act, and schedules its next turn.
    pub(super) fn run_client(&mut self, client: u16) -> CheckResult {
        if let Some(until) = self.blocked_until(client) {
            self.queue.push(until, Event::Client(client)); // its bytes wait in the socket
            return Ok(());
        }
        let think_time = self.random.between(100, self.plan.clients.think_max);
        self.queue.push(self.now + think_time, Event::Client(client));
        let mut batch = Batch::new();
        let Some(host) = self.take_turn(client, &mut batch)? else { return Ok(()) };
        if !batch.is_empty() {
            self.add_other_clients(client, host, &mut batch)?;
            self.advance_clock(host);
            self.server(host).submit_requests(batch);
        }
        self.finish_step(host)
    }

    /// Lets other clients of `host` act at the same instant, as when an event loop reads several
    /// sockets and submits their requests together.
    fn add_other_clients(&mut self, first: u16, host: HostId, batch: &mut Batch) -> CheckResult {
        for client in 0..self.clients.count() {
            let same_host =
                self.clients.host_of(client, self.now, &self.plan.clients) == Some(host);
            if client != first && same_host && self.random.chance(JOINS_BATCH) {
                self.take_turn(client, batch)?;
            }
        }
        Ok(())
    }

    /// Lets a client disconnect or add requests to `batch`. Returns its host, unless it waits.
    fn take_turn(&mut self, client: u16, batch: &mut Batch) -> Result<Option<HostId>, Violation> {
        match self.next_action(client)? {
            ClientAction::Wait => Ok(None),
            ClientAction::HangUp(host, _, connection) => {
                self.trace(|| format!("client {client} disconnects from {}", id_of(host)));
                self.server(host).hang_up(connection);
                Ok(Some(host))
            }
            ClientAction::Submit(host, _, connection, requests) => {
                let text = || describe::requests(&requests);
                self.trace(|| match batch.is_empty() {
                    true => format!("client {client} sends to {}: {}", id_of(host), text()),
                    false => format!("client {client} also sends: {}", text()),
                });
                self.record_requests(Some(client), host, &requests);
                batch.extend(requests.into_iter().map(|(slot, it)| (connection, slot, it)));
                Ok(Some(host))
            }
        }
    }

    fn next_action(&mut self, client: u16) -> Result<ClientAction, Violation> {
        let avoided = self.avoided_hosts();
        let mut servers = [None; HOSTS_MAX];
        for (id, host) in self.hosts.iter().enumerate().filter(|(id, _)| avoided & (1 << id) == 0) {
            servers[id] = host.process.as_ref().map(|process| (host.incarnation, process.ticks));
        }
        self.clients.typed_hosts = self.hosts_at(since::CALLS);
        let action = self.clients.act(
            client,
            (self.now, self.stats.steps),
            &self.plan.clients,
            &servers[..self.plan.servers],
            self.plan.gateway.deadline_ticks,
        )?;
        if let ClientAction::Submit(host, _, connection, _) = action
            && self.clients.take_pipeline_end(client)
        {
            self.trace(|| format!("client {client} starts a new pipeline"));
            self.server(host).end_pipeline(connection);
        }
        Ok(action)
    }

    /// Call whenever the state of `host` has changed.
    pub(super) fn report_scripts(&mut self, host: HostId) {
        let scripts = self.process(host).state.scripts();
        let known = Script::ALL.map(Script::digest).into_iter().filter(|it| scripts.contains(it));
        self.clients.known_scripts[usize::from(host)] = known.collect();
    }

    /// When the client's server resumes, if it is frozen and the client is still waiting for it.
    fn blocked_until(&self, client: u16) -> Option<Micros> {
        let host = self.clients.host_of(client, self.now, &self.plan.clients)?;
        self.frozen_until(host).filter(|_| self.avoided_hosts() & (1 << host) == 0)
    }

    /// The hosts that clients treat as down, because an outage keeps them from serving.
    fn avoided_hosts(&self) -> HostSet {
        if self.nemesis.outage.is_some() { self.view().unavailable() } else { 0 }
    }
}
