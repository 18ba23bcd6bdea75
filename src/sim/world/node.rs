//! Drives the [`SimulatedNode`] of a server, and shows what happens in it to the checkers.
//!
//! A real thread that needs a request of its own blocks for the answer. Here such a request is a
//! [`Job`], which goes on when the answer arrives.

use std::time::Duration;

use super::World;
use super::host::Process;
use super::moments::notice_answer;
use super::queue::{Event, Worker};
use super::time_trials::TRIAL_CLIENT;
use super::workers::bit;
use crate::kv::bytes::Bytes;
use crate::kv::commands::SubscriptionUpdate;
use crate::kv::reply::Reply;
use crate::kv::request::{Action, Proposal, Query, Statement};
use crate::node::simulated::{Loan, Observation, SimulatedNode, to_reply};
use crate::server::gateway::answer::{Answer, Answered};
use crate::server::gateway::request::{Request, RequestKind};
use crate::server::gateway::{ClientId, Refusal, Slot};
use crate::sim::base::{CheckResult, Feature, HostId, ensure, id_of};
use crate::sim::workload::password_hash;

/// How often the subscription reporter looks at its table.
const REPORT_EVERY_TICKS: u64 = 20;

/// What a request of the server itself is for.
#[derive(Debug)]
pub(super) enum Job {
    /// The read with which this client learns the cluster version.
    LearnVersion(ClientId),
    /// The read before this client's AUTH, with the user and the password.
    Login(ClientId, Bytes, u8),
    Settlement,
    /// The settlement that precedes a return.
    PopBarrier,
    Subscriptions(SubscriptionUpdate),
}

impl Process {
    /// The time since the start, by its own clock.
    pub(super) fn elapsed(&self) -> Duration {
        Duration::from_micros(self.clock)
    }

    /// Whether only a new input or an answer of the gateway could make it send to a client.
    pub(super) fn is_idle_for_clients(&self) -> bool {
        let has_deadline = self.node.has_poll_work(self.elapsed() + Duration::from_secs(3));
        let awaits_memory = self.memory.is_scarce() && self.node.memory_use().has_waiting_client;
        self.jobs.is_empty() && self.ready_sockets.is_empty() && !has_deadline && !awaits_memory
    }
}

impl World {
    /// Calls the node of a running server. [`follow_node`](Self::follow_node) must come next.
    pub(super) fn with_node<R>(
        &mut self,
        host: HostId,
        work: impl FnOnce(&mut SimulatedNode) -> R,
    ) -> R {
        let (node, loan) = self.lend(host);
        node.with_loan(loan, work)
    }

    pub(super) fn lend(&mut self, host: HostId) -> (&mut SimulatedNode, Loan<'_>) {
        let unix_ms = self.host(host).wall_clock.last_reading_ms();
        let process = self.process(host);
        let elapsed = process.elapsed();
        let Process { node, server, state: machine, .. } = process;
        (node, Loan { server, machine, elapsed, unix_ms })
    }

    /// Shows the checkers what has happened in the node.
    pub(super) fn follow_node(&mut self, host: HostId) -> CheckResult {
        while let observations = self.process(host).node.take_observations()
            && !observations.is_empty()
        {
            observations.into_iter().try_for_each(|it| self.follow(host, it))?;
        }
        Ok(())
    }

    fn follow(&mut self, host: HostId, observation: Observation) -> CheckResult {
        match observation {
            Observation::Events(events) => self.process(host).events.extend(events),
            Observation::Difference => ensure(false, "State Machine Safety", || {
                format!("the state of {} differs from that of its peers", id_of(host))
            })?,
            Observation::Parsed { client, count, submitted } => {
                for it in &submitted {
                    self.on_submit(host, (client, it.slot), &it.request);
                }
                if !self.process(host).scripted.contains(&client) {
                    self.follow_requests((host, client), count, submitted);
                }
            }
            Observation::Command(client) => self.catch_up(host, Job::LearnVersion(client)),
            Observation::Login { client, user, password } => {
                let job = Job::Login(client, user, password[0] - b'0');
                // A real server does without the read if that takes too long.
                match self.links.random.chance(5_000) {
                    true => self.catch_up(host, job),
                    false => self.finish_job(host, job, Answer::Unknown),
                }
            }
            Observation::Executed(executed, events) => {
                self.expect_pushes(host, executed.restored_at, &events);
                self.check_executed(host, &executed, &events)?;
            }
            Observation::Answers(answers) => {
                answers.into_iter().try_for_each(|it| self.take_answer(host, it))?;
            }
            Observation::WaitBegun(client, _) | Observation::WaitLeft(client)
                if self.process(host).scripted.contains(&client) => {}
            Observation::WaitBegun(client, slot) => self.on_wait_begun(host, client, slot),
            Observation::Orders(mut orders) => {
                orders.retain(|(client, _)| !self.process(host).scripted.contains(client));
                self.follow_orders(host, orders)?;
            }
            Observation::WaitLeft(client) => self.on_wait_left(host, client),
        }
        Ok(())
    }

    fn on_submit(&mut self, host: HostId, (client, slot): (ClientId, Slot), request: &Request) {
        if self.read_lease_of(host).is_some() && matches!(request.kind, RequestKind::Read(_)) {
            self.coverage.exercise(Feature::ReadLeases);
        }
        self.rules(host).on_submit(client, slot, request);
    }

    fn take_answer(&mut self, host: HostId, answered: Answered) -> CheckResult {
        self.trace(|| format!("{} answers {answered:?}", id_of(host)));
        notice_answer(&answered.answer);
        self.process(host).has_failed_request |= !answered.answer.is_done();
        self.rules(host).on_answer(&answered);
        self.follow_answer(host, &answered)?;
        let Answered { client, slot, answer } = &answered;
        match answer {
            Answer::Deferred(_) => self.coverage.exercise(Feature::DeferredReads),
            Answer::Refused(Refusal::StoreFull { .. }) => {
                self.coverage.exercise(Feature::FullStore)
            }
            _ => {}
        }
        if let Some(&origin) = self.process(host).origins.get(&(*client, *slot))
            && !answer.is_done()
        {
            self.waits.deliveries.in_doubt.insert(origin);
        }
        if let Some(job) = self.process(host).jobs.remove(client) {
            self.server(host).hang_up(*client);
            self.finish_job(host, job, answered.answer);
        } else if *client == TRIAL_CLIENT {
            self.trial_reply = Some(answered);
        }
        Ok(())
    }

    /// The system reports a change of this client's socket to the polling thread.
    pub(super) fn report_socket(&mut self, host: HostId, client: ClientId) {
        self.process(host).ready_sockets.push(client);
        if self.process(host).notified & bit(Worker::Answer) == 0 {
            let at = self.now + self.random.between(0, self.plan.wake_max);
            self.process(host).notified |= bit(Worker::Answer);
            self.queue.push(at, Event::Wake(host, self.host(host).incarnation, Worker::Answer));
        }
    }

    /// One round of the polling thread.
    pub(super) fn poll_clients(&mut self, host: HostId) -> CheckResult {
        self.advance_clock(host);
        let ready = std::mem::take(&mut self.process(host).ready_sockets);
        self.with_node(host, |node| node.poll(&ready));
        self.follow_node(host)?;
        self.flush_links(host)
    }

    /// What the other threads of a node do after a tick.
    pub(super) fn tick_node(&mut self, host: HostId) -> CheckResult {
        self.with_node(host, SimulatedNode::after_tick);
        self.follow_node(host)?;
        self.flush_links(host)?;
        self.check_links(host)?;
        let process = self.process(host);
        let is_reporting = process.jobs.values().any(|it| matches!(it, Job::Subscriptions(_)));
        if process.ticks.is_multiple_of(REPORT_EVERY_TICKS) && !is_reporting {
            for (about, update) in self.with_node(host, SimulatedNode::subscription_updates) {
                self.clean_up(
                    host,
                    &update.clone().into_proposal(about),
                    Job::Subscriptions(update),
                );
            }
        }
        Ok(())
    }

    fn begin_job(&mut self, host: HostId, job: Job) -> ClientId {
        let process = self.process(host);
        process.jobs_begun += 1;
        let client = ClientId(u64::MAX / 2 + process.jobs_begun);
        process.jobs.insert(client, job);
        client
    }

    fn catch_up(&mut self, host: HostId, job: Job) {
        let client = self.begin_job(host, job);
        let request = Request::read(Statement::in_first(Action::Query(Query::AppliedIndex)));
        self.on_submit(host, (client, Slot(0)), &request);
        self.server(host).submit_requests([(client, Slot(0), request)]);
    }

    /// Submits a write with which the server cleans up after its clients.
    pub(super) fn clean_up(&mut self, host: HostId, proposal: &Proposal, job: Job) {
        self.trace(|| format!("{} proposes {proposal}", id_of(host)));
        let client = self.begin_job(host, job);
        self.server(host).submit_cleanup(client, Request::write(proposal, 0));
    }

    fn finish_job(&mut self, host: HostId, job: Job, answer: Answer) {
        let is_done = answer.is_done();
        self.with_node(host, |node| match job {
            Job::LearnVersion(client) if is_done => node.complete_command(client, Reply::Ok),
            Job::LearnVersion(client) => node.complete_command(client, to_reply(answer)),
            Job::Login(client, user, password) => {
                node.complete_login(client, (&user, password_hash(password)), is_done);
            }
            Job::Subscriptions(update) if !is_done => node.subscription_update_failed(update),
            Job::PopBarrier if is_done => node.observe_pop_barrier(),
            Job::Subscriptions(_) | Job::Settlement | Job::PopBarrier => {}
        });
    }
}
