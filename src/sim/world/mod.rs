//! The simulated cluster: one thread, a virtual clock, and a queue of future events.
//!
//! A *step* gives one input to one server: a tick, a message, a completed sync, executed tasks, or
//! client requests. After each step, the node collects the work for its threads. The simulated
//! workers take that work, and schedule the resulting events. Then the checkers examine what
//! changed. The clock jumps from event to event, so idle time costs nothing.
//!
//! The servers, their client connections, journals, snapshots and state machines are the real
//! code. Only the network, the sockets, the file system, the clocks and the threads are simulated.
//!
//! Invariant: the next step depends only on the [`Plan`] and the previous steps, never on real time
//! or on the order of a hash map.

mod blocking;
mod bootstrap;
mod checking;
mod clients;
mod connections;
mod counts;
mod describe;
mod disk;
mod faults;
mod files;
mod host;
mod inputs;
mod interruption;
mod links;
mod locks;
mod log_writer;
mod memory;
mod moments;
mod network;
mod node;
mod notices;
mod progress;
mod queue;
mod read_leases;
mod recovery;
mod redelivery;
mod release;
mod replay;
mod rollout;
mod snapshotter;
mod stale_bytes;
mod strikes;
#[cfg(test)]
mod tests;
mod time_trials;
mod users;
mod wall_clock;
mod workers;

use network::Network;
use queue::{Event, Queue};

pub(crate) use counts::Coverage;
pub(super) use progress::Progress;
pub(super) use replay::{Capture, Window};

use super::base::{CheckResult, HostId, Micros, Random, Stats, Trace, Violation, stream};
use super::check::{
    MembershipChecker, Origins, OutcomeChecker, ReadIndexChecker, RuleChecker, SafetyChecker,
    TrueTimeChecker, UsersChecker, WaitChecker,
};
use super::nemesis::Nemesis;
use super::plan::{Plan, Scenario};
use super::workload::{Clients, UserRequests};
use crate::raft::types::{Command, ServerId};
use crate::server::Server;
use crate::server::coverage;
use crate::server::gateway::answer::Answered;
use blocking::Consumers;
use bootstrap::BootstrapRun;
use host::{Host, Process};
use links::Links;
use locks::LockRun;
use moments::Occurrence;

use rollout::Rollout;

/// The id of every simulated cluster.
const CLUSTER: &str = "simulated";

/// A simulated cluster with its clients, its network and its faults.
#[derive(Debug)]
pub struct World {
    plan: Plan,
    now: Micros,
    /// The time and the step from which steps are counted to detect a livelock.
    interval_start: (Micros, u64),
    queue: Queue,
    random: Random,
    hosts: Vec<Host>,
    network: Network,
    clients: Clients,
    user_requests: UserRequests,
    consumers: Consumers,
    locks: Option<LockRun>,
    links: Links,
    /// How many commands from the table have run, and how the users' writes have ended.
    table_commands: u64,
    user_writes: [bool; 2],
    nemesis: Nemesis,
    /// The faults from this position on were added to the plan during the run.
    planned_faults: usize,
    rollout: Rollout,
    bootstrap: Option<BootstrapRun>,
    /// The server that has opened each connection, in the order of their numbers.
    diallers: Vec<ServerId>,
    /// What the servers have done in the current step.
    occurrences: Vec<Occurrence>,
    coverage: Coverage,
    /// Every write that has left its gateway.
    sent_writes: Vec<Command>,
    origins: Origins,
    safety: SafetyChecker,
    memberships: MembershipChecker,
    read_indexes: ReadIndexChecker,
    rules: RuleChecker,
    true_time: TrueTimeChecker,
    users: UsersChecker,
    outcomes: OutcomeChecker,
    /// How many requests no server had executed before a restart did.
    first_replayed: u64,
    waits: WaitChecker,
    /// A violation that clients may not notice. It is reported at the end of the run, unless the
    /// history then shows one of its consequences.
    latent: Option<Violation>,
    /// The last reply to the client of `time_trials`.
    trial_reply: Option<Answered>,
    /// The server that crashes at the end of this step.
    crashing: Option<HostId>,
    stats: Stats,
    trace: Trace,
    /// The part of the run that a replay shows, and whether the current event is in it.
    window: Option<Window>,
    is_recording: bool,
}

impl World {
    /// A cluster with only the plan's faults, and no strikes at events.
    #[cfg(test)]
    fn new(plan: Plan, trace: Trace) -> World {
        World::of(Scenario { plan, strikes: Vec::new() }, trace)
    }

    /// A cluster at time 0, with the start of every server, client and fault scheduled.
    pub(super) fn of(Scenario { plan, strikes }: Scenario, trace: Trace) -> World {
        let servers = plan.servers;
        let mut queue = Queue::default();
        for host in 0..servers as HostId {
            queue.push(0, Event::Restart(host));
        }
        for client in 0..plan.clients.count as u16 {
            queue.push(u64::from(client) * 1_000, Event::Client(client));
        }
        for (number, fault) in plan.faults.iter().enumerate() {
            queue.push(fault.at, Event::Fault(number as u16));
        }
        let user_requests = UserRequests::draw(plan.seed);
        let bootstrap = BootstrapRun::new(&plan);
        let clients = Clients::new(plan.seed, plan.clients.count);
        let rollout = match bootstrap {
            Some(_) => Rollout::completed(&plan),
            None => Rollout::new(&plan),
        };
        let mut world = World {
            now: 0,
            interval_start: (0, 0),
            queue,
            random: Random::stream(plan.seed, stream::WORLD),
            hosts: (0..servers as HostId).map(|host| Host::new(&plan, host)).collect(),
            network: Network::new(servers, plan.seed),
            consumers: Consumers::new(plan.seed, clients.typed.emphasis),
            locks: LockRun::new(plan.seed, servers),
            links: Links::new(plan.seed, !plan.faults.is_empty()),
            table_commands: 0,
            user_writes: [false; 2],
            clients,
            nemesis: Nemesis::new(plan.seed, &strikes),
            planned_faults: plan.faults.len(),
            rollout,
            bootstrap,
            diallers: Vec::new(),
            user_requests,
            occurrences: Vec::new(),
            coverage: Coverage::default(),
            sent_writes: Vec::new(),
            origins: Origins::new(),
            safety: SafetyChecker::new(servers),
            memberships: MembershipChecker::new(plan.members.initial().clone()),
            read_indexes: ReadIndexChecker::default(),
            rules: RuleChecker::default(),
            true_time: TrueTimeChecker::new(&plan),
            users: UsersChecker::default(),
            outcomes: OutcomeChecker::default(),
            first_replayed: 0,
            waits: WaitChecker::default(),
            latent: None,
            trial_reply: None,
            crashing: None,
            stats: Stats::default(),
            trace,
            window: None,
            is_recording: false,
            plan,
        };
        world.schedule_wipe();
        world
    }

    /// Advances the clock to the next event and handles it.
    pub fn step(&mut self) -> CheckResult {
        let (at, event) = self.queue.pop();
        self.now = at;
        if let Some(until) = self.postponed_until(event) {
            self.queue.push(until, event);
            return Ok(());
        }
        self.stats.mix(at);
        self.begin_recorded_step();
        _ = coverage::take_reached(); // other code may have run on this thread
        self.dispatch(event)?;
        self.react()?;
        self.crash_if_due();
        self.record_cluster();
        self.check_time_advances()
    }

    pub(super) fn stats(&self) -> &Stats {
        &self.stats
    }

    fn dispatch(&mut self, event: Event) -> CheckResult {
        if event.process().is_some_and(|(host, incarnation)| !self.runs(host, incarnation)) {
            return Ok(());
        }
        match event {
            Event::Tick(host, _) => self.tick(host),
            Event::Deliver(packet) => self.deliver(packet),
            Event::Synced(host, _) => self.finish_write(host),
            Event::Executed(host, _) => self.execute_tasks(host),
            Event::Snapshot(host, _) => self.finish_snapshot_job(host),
            Event::Wake(host, _, worker) => self.wake(host, worker),
            Event::Client(client) => self.run_client(client),
            Event::Fault(number) if self.may_start(number) => {
                self.start_fault(number);
                Ok(())
            }
            Event::FaultEnds(number) => self.end_fault(number),
            Event::Restart(host) => self.start(host),
            Event::Dial(from, to) => self.dial(from, to),
            Event::HungUp { at, from, connection, .. } => self.notice_close(at, from, connection),
            Event::Part { at, from, connection, .. }
                if self.network.connection(from, at) == Some(connection) =>
            {
                self.deliver_part(at, from)
            }
            Event::Socket(link) => self.carry_bytes(link),
            Event::Poll => self.fire_timer(),
            _ => Ok(()), // the event's connection is gone, or the faults have stopped
        }
    }

    /// When `event` can be handled, if its process is frozen or its message is delayed.
    fn postponed_until(&self, event: Event) -> Option<Micros> {
        let Event::Deliver(number) = event else {
            return event.process().and_then(|(host, _)| self.frozen_until(host));
        };
        let held_until = Some(self.network.held_until(number)).filter(|until| *until > self.now);
        held_until.or(self.frozen_until(self.network.peek(number).to))
    }

    /// When the host resumes, if it is frozen now.
    fn frozen_until(&self, host: HostId) -> Option<Micros> {
        Some(self.host(host).frozen_until).filter(|until| *until > self.now)
    }

    /// Whether this incarnation is the one running on `host`.
    fn runs(&self, host: HostId, incarnation: u32) -> bool {
        self.is_up(host) && self.host(host).incarnation == incarnation
    }

    fn is_up(&self, host: HostId) -> bool {
        self.host(host).process.is_some()
    }

    fn host_ids(&self) -> std::ops::Range<HostId> {
        0..self.plan.servers as HostId
    }

    /// The id of the server that runs on `host`, or that did so last.
    fn id(&self, host: HostId) -> ServerId {
        self.host(host).id
    }

    fn host(&self, host: HostId) -> &Host {
        &self.hosts[usize::from(host)]
    }

    fn host_mut(&mut self, host: HostId) -> &mut Host {
        &mut self.hosts[usize::from(host)]
    }

    /// Panics if the server is down.
    fn process(&mut self, host: HostId) -> &mut Process {
        self.host_mut(host).running()
    }

    /// Panics if the server is down.
    fn server(&mut self, host: HostId) -> &mut Server {
        &mut self.process(host).server
    }

    /// Adds a line to the trace, if it is on.
    fn trace(&mut self, line: impl FnOnce() -> String) {
        if self.trace.is_on(self.stats.steps) {
            self.add_to_trace(line());
        }
    }

    fn add_to_trace(&mut self, line: String) {
        self.trace.record(self.now, self.stats.steps, line);
        progress::update(|copy| copy.transcript.extend(self.trace.lines().last().cloned()));
    }
}
