//! A [`Node`] without threads, files or peer sockets, for the simulator.
//!
//! It has the real connections, polling driver, applier and features. Each method does what one
//! thread would do next. The simulator owns the [`Server`] and the state machine, and lends them
//! for each call, together with the time.
//!
//! A thread that waits for an answer of the gateway cannot run like this. So the
//! [probe](super::probe) hands AUTH and the commands that block to the simulator, which completes
//! them here.

mod memory;

use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, LazyLock};
use std::time::{Duration, Instant};
use std::{fmt, mem};

pub use self::memory::{MemoryUse, SMALL_MEMORY_BYTES};
use super::apply::Execution;
pub use super::client::socket::SimulatedSocket;
pub use super::client::to_reply;
use super::client::{Client, ClientSocket, LoginVerdict, PollQueue, wake_all};
use super::clock::{self, Reading};
use super::context::{Node, Setup};
use super::ext::blocking;
use super::ext::pubsub::publisher::Publisher;
use super::ext::pubsub::reporter;
use super::ext::redelivery::settler::Settler;
use super::notifier::{Wakeups, notifier};
use super::probe::Probe;
pub use super::probe::{Observation, Submitted};
use super::services::memory::socket_buffers;
pub use super::shared_server::ApplyBatch;
use super::shared_server::{Channels, Outputs, SharedServer};
use super::snapshots::handoff::SharedHandoff;
pub use super::snapshots::incoming::{Incoming, Received, receive};
use super::spawner::Spawner;
use super::start::assemble;
use super::threads::client_poller::Poller;
use super::threads::{client_acceptor, client_timer, ticker};
pub use crate::config::RedeliverPops;
use crate::config::ServerConfig;
use crate::config::memory::MemoryPlan;
use crate::kv::StateMachine;
use crate::kv::commands::{Settlement, SubscriptionUpdate};
use crate::kv::reply::Reply;
use crate::kv::store::{HeldPops, Host};
use crate::kv::users::PasswordHash;
use crate::raft::types::ServerId;
use crate::server::Server;
use crate::server::gateway::ClientId;

/// Enough that no pool is ever full.
const MEMORY_BYTES: u64 = 16 << 30;
const CONNECTIONS_MAX: usize = 10_000;

pub struct SimulatedNode {
    node: Arc<Node>,
    started: Instant,
    batches: Wakeups<ApplyBatch>,
    execution: Option<Execution>,
    poller: Poller,
    poll_queue: Arc<PollQueue>,
    publisher: Publisher,
    settler: Settler,
    memory: memory::Threads,
}

/// What the simulator lends to a node.
pub struct Loan<'a> {
    pub server: &'a mut Box<Server>,
    pub machine: &'a mut StateMachine,
    /// The time since the start, by the server's own clock.
    pub elapsed: Duration,
    pub unix_ms: u64,
}

impl SimulatedNode {
    /// `has_joined` says that the server has joined a running cluster.
    pub fn new(
        loan: Loan<'_>,
        has_joined: bool,
        redeliver_pops: RedeliverPops,
        is_small: bool,
    ) -> SimulatedNode {
        static DEFAULTS: LazyLock<ServerConfig> = LazyLock::new(ServerConfig::by_default);
        let mut config = DEFAULTS.clone();
        config.tuning.fast_paths = false;
        config.redis.redeliver_pops = redeliver_pops;
        let started = Instant::now();
        clock::SIMULATED.set(Some(Reading { now: started, unix_ms: loan.unix_ms }));

        let (applier, batches) = notifier();
        let channels = Channels {
            log_writer: notifier().0,
            links: Arc::default(),
            applier,
            snapshotter: notifier().0,
            shutdown: crossbeam_channel::bounded(0).0,
        };
        // This copy only holds the place of the server between two loans.
        let mut shared = SharedServer::new(Server::clone(loan.server), channels);
        shared.probe = Probe::on();
        let id = loan.server.raft().id();
        let incarnation = loan.server.gateway().incarnation();
        let setup = Setup {
            shares: &Arc::default(),
            config: &config,
            plan: &MemoryPlan::new(
                if is_small { SMALL_MEMORY_BYTES } else { MEMORY_BYTES },
                &config,
            ),
            host: Host { server: id.0, incarnation },
            has_joined,
            server: &Arc::new(shared),
            machine: loan.machine,
            threads: &Arc::new(Spawner::simulated()),
        };
        let node = assemble(&setup, CONNECTIONS_MAX, Default::default(), None);
        let node = Arc::new(node.expect("it opens no file and starts no thread"));
        let poll_queue = PollQueue::new(None, setup.threads.lazy("client-poller", |_| ()));
        let poller = Poller::new(None, Arc::clone(&poll_queue));
        let publisher = Publisher::new(&node);
        clock::SIMULATED.set(None);
        let execution = Default::default();
        let settler = Default::default();
        let memory = Default::default();

        SimulatedNode {
            node,
            started,
            batches,
            execution,
            poller,
            poll_queue,
            publisher,
            settler,
            memory,
        }
    }

    /// Calls `work`, which may use the methods that need a loan.
    pub fn with_loan<R>(&mut self, loan: Loan<'_>, work: impl FnOnce(&mut Self) -> R) -> R {
        mem::swap(&mut *self.node.state_machine.lock(), loan.machine);
        let result = self.with_server(loan.server, (loan.elapsed, loan.unix_ms), work);
        mem::swap(&mut *self.node.state_machine.lock(), loan.machine);
        result
    }

    fn with_server<R>(
        &mut self,
        server: &mut Box<Server>,
        (elapsed, unix_ms): (Duration, u64),
        work: impl FnOnce(&mut Self) -> R,
    ) -> R {
        clock::SIMULATED.set(Some(Reading { now: self.started + elapsed, unix_ms }));
        self.node.server.swap(server);
        let result = work(self);
        self.node.server.swap(server);
        clock::SIMULATED.set(None);
        result
    }

    /// The step that follows every input: collects the work for the other threads. It does without
    /// the state machine, which is slow to move.
    pub fn collect_work(&mut self, loan: Loan<'_>) -> Outputs {
        self.with_server(loan.server, (loan.elapsed, loan.unix_ms), |this| {
            let ((), mut outputs) = this.node.server.update_and_collect(|_| ());
            outputs.apply = outputs.apply.or_else(|| this.batches.try_receive());
            outputs
        })
    }

    pub fn take_observations(&self) -> Vec<Observation> {
        self.node.server.probe.take()
    }

    pub fn handoff(&self) -> &SharedHandoff {
        &self.node.snapshot_handoff
    }

    /// Whether the polling thread has work, `elapsed` after the start.
    pub fn has_poll_work(&self, elapsed: Duration) -> bool {
        let is_due = |deadline| deadline <= self.started + elapsed;
        self.poller.is_busy() || self.poller.next_deadline().is_some_and(is_due)
    }

    /// The elements that were dropped after too many resets.
    pub fn dropped_elements(&self) -> u64 {
        self.node.redelivery.dropped_elements.load(Relaxed)
    }

    // ---- The methods below need a loan. ----

    pub fn begin_batch(&mut self, batch: ApplyBatch) {
        self.execution = Some(Execution::begin(&self.node, batch, &wake));
    }

    /// Executes the next part of the batch. Returns whether that was the last.
    pub fn run_part(&mut self) -> bool {
        let mut execution = self.execution.take().expect("a batch has begun");
        let is_last = execution.run_part(&self.node, &wake);
        self.execution = (!is_last).then_some(execution);
        is_last
    }

    /// What follows a tick of the server. The publisher and the slow reads get their turn too.
    pub fn after_tick(&mut self) {
        let answers = self.node.server.take_answers_behind_batch();
        let due = ticker::after_tick(&self.node, clock::now(), true);
        if !answers.is_empty() || !due.is_empty() {
            client_timer::serve(&self.node, answers, due);
        }
        self.node.blocking.update_if_any(|waiters| waiters.check_invariants());
        self.publisher.pass_on_queue();
        self.run_memory_threads();
    }

    pub fn accept(&mut self, socket: Arc<dyn SimulatedSocket>) -> ClientId {
        let socket = ClientSocket::simulated(socket);
        let address = ([192, 0, 2, 1], 1).into();
        let client = client_acceptor::create_client(&self.node, socket, address);
        socket_buffers::divide(&self.node, &client);
        assert!(self.node.clients.add(&client), "no run has that many connections");
        client.use_polling_driver(&self.poll_queue);
        client.id
    }

    /// One round of the polling thread. The sockets of the `ready` clients have changed.
    pub fn poll(&mut self, ready: &[ClientId]) {
        for client in ready.iter().filter_map(|id| self.node.clients.get(*id)) {
            let Client { id, socket, .. } = &*client;
            self.poller.take_socket_event(*id, socket.has_input(), socket.is_read_closed());
        }
        self.poller.run_round(&self.node);
    }

    /// Completes an [`Observation::Command`].
    pub fn complete_command(&mut self, client: ClientId, reply: Reply) {
        let client = self.node.clients.get(client).expect("it stays until its command ends");
        client.with_connection(|connection| connection.complete_command(reply));
        client.wake();
    }

    /// Completes an [`Observation::Login`]. It `is_confirmed` after a linearizable read.
    pub fn complete_login(
        &mut self,
        client: ClientId,
        (name, password): (&[u8], PasswordHash),
        is_confirmed: bool,
    ) {
        let Some(client) = self.node.clients.get(client) else { return };
        let accounts = self.node.auth.directory.current();
        let user = accounts.users.get(name);
        let is_right = user.is_some_and(|it| it.is_enabled() && it.passwords().contains(&password));
        let verdict = match accounts.rights(name).cloned().filter(|_| is_right) {
            Some(rights) => {
                LoginVerdict::Accepted { rights, password: Some(password), is_confirmed }
            }
            None => LoginVerdict::Wrong { is_known_user: user.is_some() },
        };
        client.with_connection(|it| it.complete_authentication(verdict, clock::now()));
        client.wake_or_abort();
    }

    /// CLIENT UNBLOCK.
    pub fn unblock(&mut self, client: ClientId, with_error: bool) -> bool {
        blocking::unblock(&self.node, client, with_error)
    }

    /// One check of the pop settler: the held pops, and what it wants to propose. Nothing listens
    /// on the ports of the `refusing` servers.
    pub fn settle_pops(&mut self, refusing: &[ServerId]) -> (Vec<HeldPops>, Vec<Settlement>) {
        self.settler.check(&self.node, refusing)
    }

    /// The settler's [`Settlement::Barrier`] is applied.
    pub fn observe_pop_barrier(&mut self) {
        self.settler.observe_barrier();
    }

    /// What the subscription reporter proposes now.
    pub fn subscription_updates(&mut self) -> Vec<(Host, SubscriptionUpdate)> {
        let may_propose = reporter::may_propose(&self.node);
        if may_propose { reporter::take_updates(&self.node) } else { Vec::new() }
    }

    pub fn subscription_update_failed(&mut self, update: SubscriptionUpdate) {
        reporter::repeat_later(&self.node, update);
    }
}

impl fmt::Debug for SimulatedNode {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("SimulatedNode")
    }
}

fn wake(clients: &[Arc<Client>]) {
    wake_all(clients.iter().map(Arc::as_ref));
}
