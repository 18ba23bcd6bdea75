//! Runs in which the servers start from empty disks, and lose their disks.
//!
//! A host is one place. While its disk is empty, it runs the real [`Bootstrap`] rule instead of a
//! server. Its server id changes with each replacement, but the trace keeps calling the host by its
//! first id, except where it says which id the host has got. A damaged host counts as empty here,
//! except to the rule: it runs no server either, and gets a new disk when it joins.
//!
//! | file | job |
//! |---|---|
//! | `mod.rs` | starts empty servers, and creates their data directories |
//! | `rounds.rs` | carries inquiries and answers |
//! | `wipes.rs` | replaces disks with empty ones, or damages them |
//! | `read_replicas.rs` | makes some of the hosts read replicas |
//! | `recovery.rs` | the operator, and how such a run ends |

mod read_replicas;
mod recovery;
mod rounds;
#[cfg(test)]
mod tests;
mod wipes;

use std::collections::BTreeMap;

use self::read_replicas::ReadReplicas;
use super::queue::Event;
use super::{CLUSTER, World};
use crate::config::naming;
use crate::kv::roster::Addresses;
use crate::raft::quorum::Membership;
use crate::raft::types::ServerId;
use crate::server::Server;
use crate::server::bootstrap::{
    Answer, Bootstrap, Decision, FoundingRecord, Inquiry, Mode, Setup, Target,
};
use crate::server::coverage::{self, Branch};
use crate::sim::base::{
    CheckResult, Feature, HostId, HostSet, Micros, PerTenThousand, Random, id_of, stream,
};
use crate::sim::check::BootstrapChecker;
use crate::sim::check::bootstrap::check_set_aside;
use crate::sim::nemesis::Wipes;
use crate::sim::plan::{BootstrapPlan, Plan};

/// What such a run adds to the world.
#[derive(Debug)]
pub(super) struct BootstrapRun {
    plan: BootstrapPlan,
    wipes: Wipes,
    replicas: ReadReplicas,
    random: Random,
    /// The probability that a disk with data is damaged instead of lost.
    damage_rate: PerTenThousand,
    damage_random: Random,
    /// A disk was lost or damaged although the majority may have needed it.
    has_risked_majority: bool,
    /// That has happened, and a server was still damaged when the faults stopped.
    may_wait_forever: bool,
    places: Vec<Place>,
    /// Future events, by time and then in order. The world's queue has an `Event::Poll` for each.
    timers: BTreeMap<(Micros, u64), Timer>,
    /// Numbers timers and rounds.
    sequence: u64,
    pub(super) checker: BootstrapChecker,
}

/// A host's file, and the part of its data directory that is not the journal.
#[derive(Debug)]
struct Place {
    /// The number of places in the file.
    file_places: usize,
    mode: Mode,
    is_empty: bool,
    is_damaged: bool,
    founding: Option<FoundingRecord>,
    process: Option<EmptyServer>,
    has_reported_loss: bool,
}

/// The process on a host whose disk is empty.
#[derive(Debug)]
struct EmptyServer {
    rule: Bootstrap,
    /// The number of the current round or pause. Timers with another number are outdated.
    round: u64,
    awaited: usize,
    answers: Vec<(Target, Answer)>,
    /// It has decided to found or to join, and answers no more inquiries.
    has_decided: bool,
    /// What it last decided, for the trace.
    last_decision: Option<Decision>,
}

#[derive(Debug)]
enum Timer {
    /// A step of the empty server on this host, in the round with this number.
    Empty(HostId, u64, Step),
    /// An inquiry of that round arrives.
    Inquiry { from: HostId, round: u64, target: Target, inquiry: Inquiry },
    /// These hosts lose their disks. With `None`, the victims are drawn then.
    Wipe(Option<HostSet>),
}

#[derive(Debug)]
enum Step {
    StartRound,
    /// An answer arrives, or the connection is refused.
    Receive(Option<(Target, Answer)>),
    EndRound,
    /// The data directory becomes durable.
    Create(ServerId, Option<FoundingRecord>),
}

impl BootstrapRun {
    /// `None` unless the plan's seed is for such a run.
    pub(super) fn new(world: &Plan) -> Option<BootstrapRun> {
        let plan = BootstrapPlan::draw(world.seed, world.servers)?;
        let mut random = Random::stream(world.seed, stream::BOOTSTRAP);
        let mut wipes = Wipes::draw(&mut random);
        wipes.left *= u32::from(world.members.loses_disks());
        let replicas = ReadReplicas::draw(world.seed, plan.founders, world.servers);
        let place = |host| match host < plan.founders {
            true => Place::empty(plan.founders, Mode::Bootstrap),
            false if replicas.contains(host as HostId) => Place::empty(world.servers, Mode::Join),
            false => Place::empty(world.servers, draw_mode(&mut random, &plan)),
        };
        let places = (0..world.servers).map(place).collect();
        let timers = Default::default();
        let checker = Default::default();
        let mut damage_random = Random::stream(world.seed, stream::DAMAGE);
        let damage_rate =
            Feature::Repair.choose(world.seed, damage_random.pick(&[7_000, 10_000]), 0);
        Some(BootstrapRun {
            plan,
            wipes,
            replicas,
            random,
            damage_rate,
            damage_random,
            has_risked_majority: false,
            may_wait_forever: false,
            places,
            timers,
            sequence: 0,
            checker,
        })
    }
}

impl Place {
    fn empty(file_places: usize, mode: Mode) -> Place {
        let founding = None;
        let process = None;
        Place {
            file_places,
            mode,
            is_empty: true,
            is_damaged: false,
            founding,
            process,
            has_reported_loss: false,
        }
    }

    fn file(&self) -> BTreeMap<u32, Addresses> {
        (1..=self.file_places as u32).map(|place| (place, addresses_of(place))).collect()
    }
}

fn draw_mode(random: &mut Random, plan: &BootstrapPlan) -> Mode {
    if random.chance(plan.only_joins) { Mode::Join } else { Mode::Bootstrap }
}

fn addresses_of(place: u32) -> Addresses {
    Addresses { client: format!("h{place}:1"), peer: format!("h{place}:2"), http: None }
}

impl World {
    /// Panics unless this run starts from empty disks.
    fn run(&mut self) -> &mut BootstrapRun {
        self.bootstrap.as_mut().expect("the run starts from empty disks")
    }

    fn place(&self, host: HostId) -> Option<&Place> {
        self.bootstrap.as_ref().map(|run| &run.places[usize::from(host)])
    }

    fn empty_server(&mut self, host: HostId) -> Option<&mut EmptyServer> {
        self.bootstrap.as_mut()?.places[usize::from(host)].process.as_mut()
    }

    pub(super) fn is_empty(&self, host: HostId) -> bool {
        self.place(host).is_some_and(|place| place.is_empty)
    }

    pub(super) fn is_damaged(&self, host: HostId) -> bool {
        self.place(host).is_some_and(|place| place.is_damaged)
    }

    /// Whether a process runs on the empty disk of `host`.
    pub(super) fn runs_empty(&self, host: HostId) -> bool {
        self.place(host).is_some_and(|place| place.process.is_some())
    }

    /// The monotonic clock of the empty servers.
    fn empty_clock_ms(&self) -> u64 {
        self.bootstrap.as_ref().map_or(0, |run| self.now * run.plan.clock_speed / 1000)
    }

    fn set_timer(&mut self, delay: Micros, timer: Timer) {
        let at = self.now + delay;
        let run = self.run();
        run.sequence += 1;
        run.timers.insert((at, run.sequence), timer);
        self.queue.push(at, Event::Poll);
    }

    pub(super) fn fire_timer(&mut self) -> CheckResult {
        let (_, timer) = self.run().timers.pop_first().expect("each `Poll` has a timer");
        let host = match &timer {
            Timer::Empty(host, ..) => Some(*host),
            Timer::Inquiry { target, .. } => Some(rounds::host_at(target)),
            Timer::Wipe(_) => None,
        };
        if let Some(until) = host.and_then(|host| self.frozen_until(host)) {
            self.set_timer(until - self.now, timer);
            return Ok(());
        }
        match timer {
            Timer::Empty(host, round, step) => self.step_empty(host, round, step),
            Timer::Inquiry { from, round, target, inquiry } => {
                self.deliver_inquiry((from, round), target, &inquiry)
            }
            Timer::Wipe(victims) => {
                self.wipe_all(victims);
                Ok(())
            }
        }
    }

    /// Starts the process of a host whose disk is empty, unless it is running.
    pub(super) fn start_empty(&mut self, host: HostId) {
        if self.runs_empty(host) {
            return;
        }
        let is_damaged = self.is_damaged(host);
        if is_damaged {
            // Its token is not durable.
            let token = self.run().damage_random.bits();
            self.run().checker.on_new_token(token);
            self.host_mut(host).directory = token;
        }
        let token = self.host(host).directory;
        let now_ms = self.empty_clock_ms();
        let place = &mut self.run().places[usize::from(host)];
        let cluster = CLUSTER.to_owned();
        let mode = place.mode;
        let file = place.file();
        let setup = Setup { mode, cluster, place: id_of(host).0, token, file, is_damaged };
        place.process = Some(EmptyServer {
            rule: Bootstrap::new(setup, now_ms),
            round: 0,
            awaited: 0,
            answers: Vec::new(),
            has_decided: false,
            last_decision: None,
        });
        let (state, how) = match is_damaged {
            true => ("damaged", "starts with a damaged disk"),
            false => ("empty", "starts with an empty disk"),
        };
        self.trace(|| format!("{} starts {state}, in mode {mode:?}", id_of(host)));
        self.narrate(host, "membership", how);
        self.pause_then(host, 0, Step::StartRound);
    }

    /// Ends the process of a host whose disk is empty, if there is one.
    pub(super) fn stop_empty(&mut self, host: HostId) {
        if let Some(run) = &mut self.bootstrap {
            run.places[usize::from(host)].process = None;
        }
    }

    /// Gives an empty disk its identity, and starts the server.
    fn create_directory(
        &mut self,
        host: HostId,
        id: ServerId,
        founding: Option<FoundingRecord>,
    ) -> CheckResult {
        let how = if founding.is_some() { "founds the cluster" } else { "joins" };
        self.trace(|| format!("{} {how} as {id}", id_of(host)));
        if self.is_damaged(host) {
            coverage::reached(Branch::DamageSetAside);
            self.coverage.exercise(Feature::Repair);
            check_set_aside(id, self.host(host).directory, &self.safety)?;
        }
        if naming::generation(id.0) > 0 {
            self.coverage.exercise(Feature::Replacement);
        }
        let token = self.host(host).directory;
        let run = self.run();
        run.checker.on_created(id, token, founding.is_some())?;
        let place = &mut run.places[usize::from(host)];
        place.is_empty = false;
        place.founding = founding;
        place.process = None;
        place.is_damaged = false;
        // A message names its sender and receiver by their hosts.
        self.network.discard_messages(host);
        for process in self.hosts.iter_mut().flat_map(|it| &mut it.process) {
            process.held_notices[usize::from(host)] = None;
        }
        self.host_mut(host).id = id;
        self.narrate(host, "membership", how);
        self.aim_wipe(host);
        self.start(host)
    }

    /// The membership that a server without a snapshot starts from. Empty if it joins later.
    pub(super) fn initial_membership(&self, host: HostId) -> Membership {
        match self.place(host).map(|place| &place.founding) {
            None => self.plan.members.initial_for(host),
            Some(None) => Membership::default(),
            Some(Some(record)) => Membership::new(record.members()),
        }
    }

    /// Gives a starting server the addresses in its host's file, and the initial members.
    pub(super) fn report_places(&self, host: HostId, server: &mut Server) {
        for (place, addresses) in self.place(host).into_iter().flat_map(Place::file) {
            server.report_addresses(ServerId(place), addresses);
        }
        let founding = self.place(host).and_then(|place| place.founding.as_ref());
        founding
            .into_iter()
            .flat_map(FoundingRecord::members)
            .for_each(|it| server.report_used_id(it));
    }
}
