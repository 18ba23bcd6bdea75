//! Simulated servers that are a student's processes, with their disks and their network.
//!
//! As for the core, a step gives one server one input, and the network keeps every message forever.

use std::collections::{BTreeMap, VecDeque};

use serde_json::Value;

use super::clients::{key, next_write};
use super::limits::{SCRATCH_RUN_BYTES_MAX, SCRATCH_RUN_MESSAGES_MAX, SCRATCH_TIMEOUT_TICKS_MAX};
use super::program::{Echo, Exchange, Process, Program};
use super::properties::{Check, History, LINEARIZABILITY, VALID_ANSWER, Violation, padding};
use super::protocol::{Answer, Event, Input, Outgoing, RANDOM_BOUND, Request, Role};
use super::recovery::Recovery;
use super::replay;
use super::rules::Rules;
use super::scenarios::Deviation;
use super::schedule::Stage;
use super::state::State;
use crate::lab::course::engine::recording::Scene;
use crate::lab::course::engine::scheduler::Rng;
use crate::lab::course::engine::{Action, Packet, Step};
use crate::raft::types::ServerId;

/// Ends the `Timeout` of a leader that sends nothing, because it has no peer or waits for its disk.
const LEADER_TICKS_MAX: u32 = 20;

/// The processes outlive a run, because starting an interpreter takes as long as a whole run.
pub struct Pool<'a> {
    pub program: &'a Program,
    pub echo: Echo,
    pub processes: BTreeMap<ServerId, Process>,
}

#[derive(Clone, Copy, PartialEq)]
pub enum Mode {
    Quiet,
    /// Keeps a `Scene` of each step, except for ticks without an effect.
    Record,
}

#[derive(Default)]
pub struct Server {
    pub role: Role,
    pub term: u64,
    pub state: State,
    /// `state` without the changes that wait for a write.
    pub durable: State,
    /// The sets and appends that its keys contain.
    pub applied: usize,
    pub disk: Vec<Value>,
    /// The records that have been replaced since it started. A `durable` event still counts them.
    replaced: usize,
    pub writes: VecDeque<Write>,
    /// Its writes stay pending in a scenario.
    pub is_stalled: bool,
    /// The snapshots that it has restored, or that have made its disk smaller.
    pub snapshots: usize,
    /// The scene in which it has last restored a snapshot since it started.
    restored_at: Option<usize>,
    /// Positions in `Cluster::network`.
    pub received: Vec<usize>,
    /// The packets that it has first received as a candidate. Its votes are among them.
    pub ballots: Vec<usize>,
    pub has_just_started: bool,
    /// The sets and appends that it has been sent in its term.
    pub proposals: usize,
    /// The sets and appends that it has been the first to apply in its term.
    pub commits: usize,
}

impl Server {
    pub fn disk_bytes(&self) -> usize {
        self.disk.iter().map(|it| it.to_string().len()).sum()
    }
}

/// The records of one answer, while they are not yet durable.
pub struct Write {
    records: Vec<Value>,
    replaces: bool,
    state: State,
}

/// What has happened in a run.
#[derive(Default)]
pub struct Trace {
    pub steps: Vec<Step>,
    /// The same steps with one `Timeout` for the ticks that lead up to each reaction.
    pub condensed: Vec<Step>,
    pub exchanges: Vec<Exchange>,
    pub scenes: Vec<Scene>,
    answer_bytes: usize,
    /// What the current step has done, in words.
    effects: Vec<String>,
    /// The numbers of the steps that have begun a write, and whether it replaces the disk.
    pub writes: BTreeMap<u32, bool>,
    /// How many steps and packets there were at each mark of a scenario.
    pub marks: Vec<(usize, usize)>,
    pub deviations: Vec<Deviation>,
    pub recovery: Recovery,
    pub cost: Cost,
    rules: Rules,
    /// The first broken rule, and the number of its scene.
    pub mistake: Option<(String, usize)>,
}

/// What the servers have sent to each other, and how many writes they have committed.
#[derive(Clone, Copy, Default)]
pub struct Cost {
    pub messages: usize,
    pub bytes: usize,
    pub writes: usize,
}

pub struct Cluster<'a, 'b> {
    pool: &'a mut Pool<'b>,
    mode: Mode,
    pub stage: Stage,
    pub seed: u64,
    pub servers: BTreeMap<ServerId, Server>,
    pub network: Vec<Packet<Value>>,
    /// The packets before this position have been delivered or lost by `next_packet`.
    pub delivered: usize,
    pub history: History,
    pub trace: Trace,
    /// The number of the current step.
    pub now: u32,
}

impl<'a, 'b> Cluster<'a, 'b> {
    pub fn new(pool: &'a mut Pool<'b>, mode: Mode, stage: Stage, seed: u64, size: u32) -> Self {
        let servers = (1..=size).map(|id| (ServerId(id), Server::default())).collect();
        let network = Default::default();
        let history = Default::default();
        let trace = Default::default();
        Cluster { pool, mode, stage, seed, servers, network, delivered: 0, history, trace, now: 0 }
    }

    pub fn ids(&self) -> Vec<ServerId> {
        self.servers.keys().copied().collect()
    }

    /// Starts the servers. That is part of every run, so shrinking does not see these steps.
    pub fn start(&mut self) -> Check {
        let start = |server| Step { number: 0, server, action: Action::Restart };
        let result = self.ids().into_iter().try_for_each(|id| self.execute(start(id)));
        (self.trace.steps, self.trace.condensed) = Default::default();
        result
    }

    /// Random numbers for this step and server, which stay the same when other steps are removed.
    pub fn rng(&self, id: ServerId) -> Rng {
        Rng(self.seed.rotate_left(32) ^ u64::from(self.now * 8 + id.0))
    }

    pub fn next(&mut self, (server, action): (ServerId, Action)) -> Check {
        self.execute(Step { number: self.now + 1, server, action })
    }

    /// A request depends on the number of its step, so this skips numbers to choose one.
    pub fn request(&mut self, id: ServerId, action: Action, suits: impl Fn(u64) -> bool) -> Check {
        while !suits(u64::from(self.now) + 1) {
            self.now += 1;
        }
        self.next((id, action))
    }

    pub fn at_each(&mut self, ids: &[ServerId], action: Action) -> Check {
        ids.iter().try_for_each(|&id| self.next((id, action)))
    }

    /// Executes a step and checks it. A step that is impossible in this state is skipped.
    pub fn execute(&mut self, step: Step) -> Check {
        let id = step.server;
        let received = step.find_packet(&self.network);
        let Some(event) = self.begin(step, received) else { return Ok(()) };
        self.now = step.number;
        let look = |it: &Self| (it.servers[&id].role, it.servers[&id].term, it.network.len());
        let before @ (role, _, sent_from) = look(self);
        // The timers are hidden, so a `Timeout` ticks until the server reacts.
        let count_max = match step.action {
            Action::Timeout if role == Role::Leader => LEADER_TICKS_MAX,
            Action::Timeout => SCRATCH_TIMEOUT_TICKS_MAX,
            _ => 1,
        };
        let mut rng = self.rng(id);
        let mut count = 0;
        let mut result = Ok(());
        while count < count_max && result.is_ok() && look(self) == before {
            result = self.exchange(id, &event, &mut rng).and_then(|it| self.perform(id, it));
            count += 1;
        }
        self.trace.steps.push(step);
        let effects = std::mem::take(&mut self.trace.effects);
        let is_idle = look(self) == before && effects.is_empty() && result.is_ok();
        match step.action {
            Action::Tick if is_idle => return Ok(()),
            Action::Tick => self.trace.condensed.push(Step { action: Action::Timeout, ..step }),
            _ => self.trace.condensed.push(step),
        }
        if self.mode == Mode::Record {
            let sentence = replay::sentence(step, &event, count, effects);
            let state = replay::picture(id, &self.servers[&id], self.servers.len() as u32);
            let sent =
                self.network[sent_from..].iter().map(|it| it.with(replay::label(&it.message)));
            let topic = replay::topic(step, self.servers[&id].role);
            let sent = sent.collect();
            self.trace.scenes.push(Scene { server: id, topic, sentence, state, received, sent });
        }
        result
    }

    /// Does what happens outside the program, and returns the event that the program gets.
    fn begin(&mut self, step: Step, received: Option<usize>) -> Option<Event> {
        let size = self.servers.len() as u32;
        let id = step.number.into();
        let server = self.servers.get_mut(&step.server)?;
        server.has_just_started = step.action == Action::Restart;
        Some(match step.action {
            Action::Tick | Action::Timeout => Event::Tick,
            Action::Receive(from, ..) => {
                if server.role == Role::Candidate && !server.received.contains(&received?) {
                    server.ballots.push(received?);
                }
                server.received.push(received?);
                Event::Message { from, message: self.network[received?].message.clone() }
            }
            Action::Sync if server.writes.is_empty() => return None,
            Action::Sync => {
                let count = if step.number.is_multiple_of(2) { server.writes.len() } else { 1 };
                let replaces = server.writes.iter().take(count).any(|it| it.replaces);
                let old_bytes = replaces.then(|| server.disk_bytes());
                for write in server.writes.drain(..count) {
                    if write.replaces {
                        server.replaced += std::mem::take(&mut server.disk).len();
                    }
                    server.disk.extend(write.records);
                    server.durable = write.state;
                }
                // Some designs replace their disk with every write.
                if old_bytes.is_some_and(|it| it > server.disk_bytes() + padding().len() / 2) {
                    server.snapshots += 1;
                }
                Event::Durable { count: server.replaced + server.disk.len() }
            }
            Action::Restart => {
                if self.mode == Mode::Record && !server.writes.is_empty() {
                    self.trace.effects.push("loses the records that were not durable".into());
                }
                (server.writes, server.replaced, server.applied) = Default::default();
                server.restored_at = None;
                server.state = server.durable.clone();
                let disk = server.disk.clone();
                let picture = self.mode == Mode::Record;
                Event::Start { id: step.server, servers: (1..=size).collect(), disk, picture }
            }
            Action::Propose => {
                server.proposals += 1;
                let request = next_write(&mut self.history, self.stage, self.seed, id);
                self.history.send(request)
            }
            Action::Read(_) => self.history.send(Request::Get { id, key: key(id) }),
            Action::Snapshot | Action::Install | Action::Remove(_) | Action::Add(_) => return None,
        })
    }

    fn exchange(&mut self, id: ServerId, event: &Event, rng: &mut Rng) -> Check<Answer> {
        let Pool { program, echo, processes } = self.pool;
        let mut process = processes.remove(&id).map_or_else(|| program.spawn(*echo), Ok)?;
        let seq = self.trace.exchanges.len() + 1;
        let random = rng.below(RANDOM_BOUND);
        let (answer, exchange) = process.exchange(&Input { seq, random, event })?;
        processes.insert(id, process);
        self.trace.answer_bytes += exchange.answer.len();
        self.trace.exchanges.push(exchange);
        let bytes = self.trace.answer_bytes;
        let messages = self.network.len();
        if bytes > SCRATCH_RUN_BYTES_MAX || messages > SCRATCH_RUN_MESSAGES_MAX {
            let detail = "the answers of one run exceed 32 MiB or 100,000 messages";
            return Err(Violation::new(VALID_ANSWER, detail.into()));
        }
        Ok(answer)
    }

    fn perform(&mut self, id: ServerId, mut answer: Answer) -> Check {
        let server = self.servers.get_mut(&id).expect("the server has answered");
        let old = std::mem::take(&mut server.state);
        if self.mode == Mode::Record {
            let committed = &self.trace.rules.committed;
            server.state = old.updated(answer.term, answer.state.as_ref(), committed);
            self.trace.effects.extend(replay::effects(server, &old, &answer));
        }
        if answer.term != server.term {
            server.proposals = 0;
            server.commits = 0;
        }
        server.role = answer.role;
        server.term = answer.term;
        if let Some(records) = answer.write.take().filter(|it| !it.is_empty()) {
            let replaces = answer.replace == Some(true);
            self.trace.writes.insert(self.now, replaces);
            server.writes.push_back(Write { records, replaces, state: server.state.clone() });
        }
        // A program may delay a write until it next sends. Without crashes, it needs no disk.
        let is_written = server.has_just_started || answer.send.iter().any(|it| !it.is_empty());
        if is_written && server.writes.is_empty() || self.stage < Stage::Persistence {
            server.durable = server.state.clone();
        }
        for (position, Outgoing { to, message }) in
            (0..).zip(answer.send.take().unwrap_or_default())
        {
            let kind = replay::kind(&message);
            let serial = (self.now, position);
            self.trace.cost.messages += 1;
            self.trace.cost.bytes += message.to_string().len();
            self.network.push(Packet { from: id, to, kind, serial, message });
        }
        if self.mode == Mode::Record {
            self.trace.rules.note_packets(id, &self.servers[&id], self.network.len());
            if let Some(mistake) = self.trace.rules.check(id, &old, &self.servers) {
                self.trace.mistake.get_or_insert((mistake, self.trace.scenes.len() + 1));
            }
        }
        self.check_properties(id, answer)
    }

    fn check_properties(&mut self, id: ServerId, answer: Answer) -> Check {
        let Cluster { servers, history, trace, mode, .. } = self;
        let server = servers.get_mut(&id).expect("the server has answered");
        if server.role == Role::Leader {
            history.check_leader(id, server.term)?;
        }
        if let Some(count) = answer.restore {
            server.snapshots += 1;
            server.restored_at = (count > 0).then_some(trace.scenes.len() + 1);
        }
        // No reported state shows what a snapshot contains, so only the damage points to it.
        let mut blame_snapshot = |is_likely: bool, result: &str| {
            if let Some(scene) = server.restored_at.filter(|_| is_likely && *mode == Mode::Record) {
                trace.mistake.get_or_insert((format!("{id} restores a snapshot {result}"), scene));
            }
        };
        if let Some(count) = answer.restore {
            let checked = history.check_restore(id, server.applied, count);
            blame_snapshot(checked.is_err(), "that does not fit what has been applied (§7)");
            server.applied = checked?;
        }
        let known = history.applied.len();
        for request in answer.apply.unwrap_or_default() {
            history.check_apply(id, &mut server.applied, request).inspect_err(|_| {
                let is_known = history.applied.iter().any(|it| it.0 == request);
                blame_snapshot(is_known, "after which it repeats or skips a request (§7, §8)");
            })?;
        }
        server.commits += history.applied.len() - known;
        trace.cost.writes = history.applied.len();
        let is_current = server.applied == history.applied.len();
        for reply in answer.reply.iter().flatten() {
            let Err(violation) = history.check_reply(id, reply) else { continue };
            let has_wrong_value = is_current && violation.property == LINEARIZABILITY;
            blame_snapshot(has_wrong_value, "after which a key or a saved reply is wrong (§7)");
            if *mode == Mode::Record {
                trace.mistake.get_or_insert((violation.detail.clone(), trace.scenes.len() + 1));
            }
            return Err(violation);
        }
        Ok(())
    }
}
