//! A host and the server process on it: starting, crashing, and the process's own clock.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use super::World;
use super::disk::{Disk, Startup};
use super::memory::MemoryModel;
use super::moments::Noticed;
use super::node::Job;
use super::queue::Event;
use super::snapshotter::Snapshotter;
use super::wall_clock::WallClock;
use crate::kv::StateMachine;
use crate::node::simulated::{ApplyBatch, Loan, SimulatedNode};
use crate::raft::event::Event as RaftEvent;
use crate::raft::types::{EntryId, Index, ServerId};
use crate::server::gateway::{ClientId, Slot};
use crate::server::{RemovalNotice, Restart, Server};
use crate::sim::base::{
    CheckResult, HOSTS_MAX, HostId, Micros, PerTenThousand, Random, TICK, Violation, ensure, id_of,
    stream,
};
use crate::sim::check::budget::{own_budget, own_limits};
use crate::sim::check::identity::directory_of;
use crate::sim::check::{Origin, ServerChecker, check_recovered_users};
use crate::sim::nemesis::{Act, CrashKind, Moment};
use crate::sim::plan::Plan;

/// In this share of the runs, a leader treats a write above this size as large.
const LARGE_WRITE_RUNS: PerTenThousand = 1_200;
const LARGE_WRITE_BYTES: usize = 50;

/// In this share of the runs, a restart applies what the server had compacted early.
const COMPACTION_RUNS: PerTenThousand = 5_000;

/// A simulated machine. It survives the crashes of its process.
#[derive(Debug)]
pub(super) struct Host {
    pub(super) id: ServerId,
    /// The id of the data directory.
    pub(super) directory: u64,
    pub(super) disk: Disk,
    pub(super) process: Option<Process>,
    /// The number of crashes so far. Events carry it, so that those of a dead process are dropped.
    pub(super) incarnation: u32,
    /// The number of active crash faults. The server restarts when the last one ends.
    pub(super) crash_faults: u32,
    pub(super) frozen_until: Micros,
    /// The tick interval as a percentage of the nominal one.
    pub(super) tick_percent: u64,
    pub(super) wall_clock: WallClock,
    /// The last result of `take_clock_offset`.
    pub(super) clock_offset_ms: Option<i64>,
    /// The highest `last_durable_commit` at any tick.
    pub(super) committed: Index,
    /// The latest result of `last_compacted` at any tick.
    pub(super) compacted: Option<EntryId>,
    /// The highest base that the log had at any crash.
    log_base: Index,
}

/// A running server: everything that a crash destroys.
#[derive(Debug)]
pub(super) struct Process {
    pub(super) server: Box<Server>,
    pub(super) state: StateMachine,
    pub(super) node: SimulatedNode,
    pub(super) memory: MemoryModel,
    /// The number of each client's link, and the clients whose sockets have changed.
    pub(super) links: BTreeMap<ClientId, u32>,
    pub(super) ready_sockets: Vec<ClientId>,
    /// The clients that have no link, and whether any request has failed during a dialog.
    pub(super) scripted: Vec<ClientId>,
    pub(super) has_failed_request: bool,
    /// What the checkers call each request that a connection has submitted.
    pub(super) origins: BTreeMap<(ClientId, Slot), Origin>,
    /// The unanswered requests of the server itself.
    pub(super) jobs: BTreeMap<ClientId, Job>,
    pub(super) jobs_begun: u64,
    /// The core's events that the checkers have yet to see.
    pub(super) events: Vec<RaftEvent>,
    pub(super) snapshotter: Snapshotter,
    pub(super) checker: ServerChecker,
    pub(super) noticed: Noticed,
    /// The batch that waits for the applier, and the indexes of the commands yet to be applied.
    pub(super) batch: Option<ApplyBatch>,
    pub(super) commands: VecDeque<u64>,
    /// The workers that have a wake-up scheduled, one bit each.
    pub(super) notified: u32,
    /// The process's own clock, which starts at 0 and may drift.
    pub(super) clock: Micros,
    /// The virtual time at which `clock` was last advanced.
    clock_synced_at: Micros,
    pub(super) ticks: u64,
    /// When the socket to each peer accepts the next batch.
    pub(super) socket_free_at: [Micros; HOSTS_MAX],
    /// The removal notice on its way to each peer.
    pub(super) held_notices: [Option<RemovalNotice>; HOSTS_MAX],
}

impl Process {
    /// What its clock reads at the virtual time `now`.
    pub(super) fn clock_at(&self, now: Micros, tick_percent: u64) -> Micros {
        self.clock + (now - self.clock_synced_at) * 100 / tick_percent
    }
}

impl Host {
    pub(super) fn new(plan: &Plan, host: HostId) -> Host {
        Host {
            id: id_of(host),
            directory: directory_of(id_of(host)),
            disk: Disk::new(plan.seed, host.into(), &plan.disk),
            process: None,
            incarnation: 0,
            crash_faults: 0,
            frozen_until: 0,
            tick_percent: plan.tick_percent[usize::from(host)],
            wall_clock: WallClock::new(plan.seed, host),
            clock_offset_ms: None,
            committed: Index::ZERO,
            compacted: None,
            log_base: Index::ZERO,
        }
    }

    /// Panics if the server is down.
    pub(super) fn running(&mut self) -> &mut Process {
        self.process.as_mut().expect("the server is running")
    }
}

impl World {
    /// Starts a server from its disk, unless it is running or a fault keeps it down.
    pub(super) fn start(&mut self, host: HostId) -> CheckResult {
        let in_outage = self.nemesis.outage.is_some_and(|outage| outage.keeps_down(host));
        if self.is_up(host) || self.host(host).crash_faults > 0 || in_outage {
            return Ok(());
        }
        if self.is_empty(host) {
            self.start_empty(host);
            return Ok(());
        }
        let Some(startup) = self.recover_disk(host)? else { return Ok(()) };
        let Startup { mut recovered, incarnation, mut state, membership, snapshotter } = startup;
        let entries = std::mem::take(&mut recovered.entries);
        let membership = membership.unwrap_or_else(|| self.initial_membership(host));
        // In the other runs, each crash loses the record of the compaction.
        let is_kept = Random::stream(self.plan.seed, stream::COMPACTION).chance(COMPACTION_RUNS);
        let mut restart =
            Restart::new(recovered, membership, self.host(host).compacted.filter(|_| is_kept));
        self.check_replayed(host, state.clone(), &entries, restart.compacted)?;
        entries.into_iter().for_each(|entry| restart.push(entry, &mut state, ()));
        let options = self.plan.raft.clone();
        let gateway = self.plan.gateway.clone();
        let id = self.id(host);
        let seed = self.random.bits();
        let mut server = restart.finish(|members, recovered| {
            Server::new(id, members, options, gateway, recovered, incarnation, seed)
        });
        let version = self.rollout.start(host);
        server.support_version(version);
        if Random::stream(self.plan.seed, stream::LARGE_WRITES).chance(LARGE_WRITE_RUNS) {
            server.take_turns_above(LARGE_WRITE_BYTES);
        }
        if self.plan.takes_read_leases(host.into()) {
            server.enable_lease_reads();
        }
        server.set_own_budget(own_budget(self.plan.seed, self.id(host), incarnation));
        server.set_own_limits(own_limits(self.plan.seed, self.id(host), incarnation));
        server.observe_cluster(state.cluster());
        server.report_directory(self.id(host), self.host(host).directory, true);
        self.report_places(host, &mut server);
        let unix_ms = self.read_wall_clock(host);
        server.init_log_time(unix_ms);
        server.set_time_of_day(unix_ms);
        if let Some(offset_ms) = self.host(host).clock_offset_ms {
            server.restore_clock_offset(offset_ms);
        }
        self.restore_commit_index(host, &mut server)?;
        self.check_recovered_base(host, &server)?;
        check_recovered_users(&server, &state)?;
        self.true_time.on_start(host, self.now, server.raft());
        let mut server = Box::new(server);
        let loan =
            Loan { server: &mut server, machine: &mut state, elapsed: Duration::ZERO, unix_ms };
        let has_joined = self.initial_membership(host).servers().next().is_none();
        let memory = MemoryModel::new(self.plan.seed, seed);
        let node = SimulatedNode::new(loan, has_joined, self.redeliver_pops(), memory.is_scarce());
        self.host_mut(host).process = Some(Process {
            checker: ServerChecker::new(server.raft()),
            noticed: Noticed::at_start(server.raft()),
            server,
            state,
            node,
            memory,
            links: BTreeMap::new(),
            ready_sockets: Vec::new(),
            scripted: Vec::new(),
            has_failed_request: false,
            origins: BTreeMap::new(),
            jobs: BTreeMap::new(),
            jobs_begun: 0,
            events: Vec::new(),
            snapshotter,
            batch: None,
            commands: VecDeque::new(),
            notified: 0,
            clock: 0,
            clock_synced_at: self.now,
            ticks: 0,
            socket_free_at: [0; HOSTS_MAX],
            held_notices: [None; HOSTS_MAX],
        });
        self.report_free_space(host);

        self.trace(|| format!("{} starts, incarnation {incarnation}", id_of(host)));
        if incarnation > 1 {
            self.narrate(host, "fault", "restarts from its disk");
            self.notice(host, None, Moment::Act(Act::Started));
        }
        let first_tick = self.now + self.random.between(1, TICK);
        self.queue.push(first_tick, Event::Tick(host, self.host(host).incarnation));
        for peer in self.host_ids().filter(|&peer| peer != host) {
            self.schedule_dial(host, peer);
        }
        self.finish_step(host)
    }

    /// A follower may need any entry that the running server has kept in memory.
    fn check_recovered_base(&self, host: HostId, server: &Server) -> CheckResult {
        let base = server.raft().log().base();
        let snapshot = server.raft().snapshots().newest();
        let dropped = self.host(host).log_base.max(snapshot.last.index);
        ensure(base.index <= dropped, "Compaction keeps what a follower needs", || {
            format!("{} had compacted up to {dropped}, but restarts after {base}", id_of(host))
        })
    }

    /// A real server would take a shorter log for damage.
    fn restore_commit_index(&self, host: HostId, server: &mut Server) -> CheckResult {
        let committed = self.host(host).committed;
        let last = server.raft().log().last_index();
        server.restore_commit_index(committed);
        ensure(committed <= last, "A crashed server can restart", || {
            format!(
                "{} has recorded the commit index {committed}, and recovers {last}",
                id_of(host)
            )
        })
    }

    /// Runs crash recovery and checks its result. Returns `None` if the disk is too full to start;
    /// the end of that fault starts the server again.
    fn recover_disk(&mut self, host: HostId) -> Result<Option<Startup>, Violation> {
        let journal_id = u64::from(host) + 1;
        let disk = &mut self.hosts[usize::from(host)].disk;
        disk.check_corruption_is_detected(journal_id)?;
        match disk.recover(journal_id) {
            Ok(startup) => {
                self.safety.after_recovery(host, disk.durable(), &startup.recovered)?;
                disk.reset_durable(&startup.recovered);
                Ok(Some(startup))
            }
            Err(_) if disk.is_full() => {
                self.trace(|| format!("{} cannot start: its disk is full", id_of(host)));
                self.narrate(host, "fault", "cannot start: its disk is full");
                Ok(None)
            }
            Err(error) => Err(Violation {
                property: "A crashed server can restart",
                detail: format!("{}: {error}", id_of(host)),
            }),
        }
    }

    /// Ends a server's process and breaks its connections. Synced data survives.
    pub(super) fn crash(&mut self, host: HostId, kind: CrashKind) {
        self.stop_empty(host);
        let machine = &mut self.hosts[usize::from(host)];
        let Some(process) = machine.process.take() else {
            if kind == CrashKind::PowerLost {
                // The unsynced writes of a process that was killed earlier can still be lost.
                machine.disk.crash(kind, || ());
            }
            return;
        };
        self.stats.crashes += 1;
        machine.incarnation += 1;
        machine.log_base = machine.log_base.max(process.server.raft().log().base().index);
        machine.frozen_until = 0;
        self.network.on_crash(host);
        self.waits.on_crash(host);
        let members = process.server.raft().snapshots().membership_being_written();
        machine.disk.crash(kind, || process.snapshotter.interrupt(members));
        self.drop_links(process.links.into_values());
        for peer in self.host_ids().filter(|&peer| peer != host) {
            self.break_connection(host, peer);
            self.break_connection(peer, host);
        }
    }

    /// Advances a server's own clock to the current virtual time, and returns its reading in
    /// milliseconds. The clock may drift, and keeps running while the process is frozen.
    pub(super) fn advance_clock(&mut self, host: HostId) -> u64 {
        let now = self.now;
        let percent = self.host(host).tick_percent;
        let unix_ms = self.read_wall_clock(host);
        let process = self.process(host);
        process.clock = process.clock_at(now, percent);
        process.clock_synced_at = now;
        let now_ms = process.clock / 1000;
        process.server.set_time(now_ms);
        process.server.set_time_of_day(unix_ms);
        now_ms
    }

    /// Wall clocks stay wrong after the faults have stopped, but step no more.
    fn read_wall_clock(&mut self, host: HostId) -> u64 {
        let now = self.now;
        let may_step = !self.nemesis.stopped;
        self.host_mut(host).wall_clock.read(now, may_step)
    }
}
