//! The plan: everything about a run that is decided before it starts.
//!
//! Plans follow *swarm testing* (Groce et al., 2012). Many runs that each have a few severe kinds
//! of fault find more bugs than runs that have a little of everything: a cluster that keeps
//! crashing never fills a replication window, and one that keeps losing messages never has two
//! leaders with long logs. So each seed first draws which kinds of fault it has at all. It then
//! draws the servers' options, the behaviour of network, disks and clients, and the fault schedule.
//!
//! Invariant: the order of the draws defines what a seed means. Give a new parameter a random
//! stream of its own, or every recorded seed changes.

mod bootstrap;
mod mode;
mod profiles;
mod read_leases;

pub(super) use bootstrap::BootstrapPlan;
pub use bootstrap::bootstrap_seed;
pub use profiles::{DiskProfile, NetworkProfile};
pub use read_leases::lease_seed;

use super::base::{Feature, HOSTS_MAX, Micros, PerTenThousand, Random, TICK, stream};
use super::nemesis::{Fault, Kinds, MembershipPlan, Outage, Strike, draw_schedule, draw_strikes};
pub use super::workload::ClientProfile;
use crate::config::limits::REFUSED_PIPELINE_PAUSE_MS;
use crate::raft;
use crate::server::gateway;
use profiles::{draw_gateway_options, draw_raft_options, draw_reservation};

/// The parameters of one run.
#[derive(Clone, Debug)]
pub struct Plan {
    /// The seed it was drawn from.
    pub seed: u64,
    /// The number of servers.
    pub servers: usize,
    /// The options of the Raft core.
    pub raft: raft::Options,
    /// The options of the gateway.
    pub gateway: gateway::Options,
    /// How the network behaves.
    pub network: NetworkProfile,
    /// How disks behave.
    pub disk: DiskProfile,
    /// How clients behave.
    pub clients: ClientProfile,
    /// Clock drift: each host's tick interval as a percentage of the nominal one.
    pub tick_percent: [u64; HOSTS_MAX],
    /// The maximum scheduling delay of a worker thread.
    pub wake_max: Micros,
    /// The maximum time that each host's state machine takes for one batch of tasks (S24).
    pub apply_max: [Micros; HOSTS_MAX],
    /// The maximum time that a socket is busy with one batch of messages.
    pub socket_max: Micros,
    /// The maximum duration of one snapshotter job.
    pub snapshot_max: Micros,
    /// The probability, per tick, that a server receives an admin command.
    pub operator: PerTenThousand,
    /// The initial membership, and how often it changes.
    pub members: MembershipPlan,
    /// The kinds of fault with which the entry that upgrades the cluster is interrupted, if it is.
    pub upgrade_interruption: Option<Kinds>,
    /// The fault schedule, ordered by start time.
    pub faults: Vec<Fault>,
    /// A minority outage that continues into the recovery phase.
    pub absence: Option<Outage>,
}

/// A plan, and the faults that wait for events instead of a time.
#[derive(Clone, Debug)]
pub(super) struct Scenario {
    pub(super) plan: Plan,
    pub(super) strikes: Vec<Strike>,
}

impl Scenario {
    pub(super) fn draw(seed: u64, servers: Option<usize>, allowed: Kinds) -> Scenario {
        let mut random = Random::stream(seed, stream::PLAN);
        // Small odd sizes are the common case, but every size must work.
        let servers = servers.unwrap_or_else(|| {
            random.pick(&[1, 2, 3, 3, 3, 3, 4, 5, 5, 5, 6, 7]).max(bootstrap::servers_min(seed))
        });
        let kinds = draw_kinds(&mut random, allowed);
        let mut raft = draw_raft_options(&mut random, seed);
        if Feature::PagedStrings.is_high(seed) {
            // Such a string would take hundreds of the smallest chunks.
            raft.snapshots.chunk_bytes *= 20;
            raft.snapshots.window_bytes_max *= 20;
        }
        let gateway = draw_gateway_options(&mut random, seed);
        let network = NetworkProfile::draw(&mut random, kinds);
        let mut disk = DiskProfile::draw(&mut random, kinds);
        disk.reservation = draw_reservation(&mut Random::stream(seed, stream::RESERVATION));
        let mut clients = ClientProfile::draw(&mut random, kinds.clients);
        clients.beyond_plain =
            Random::stream(seed, stream::STATEFUL_REQUESTS).pick(&[0, 3_000, 7_000]);
        let drifts: &[u64] = if kinds.clocks { &[100, 90, 110, 50, 200, 400] } else { &[100] };
        let worst = random.position(drifts.len()) + 1;
        let tick_percent = std::array::from_fn(|_| random.pick(&drifts[..worst]));
        let wake_max = random.pick(&[0, 0, 50, 3_000]);
        let appliers: &[Micros] = if random.chance(5_000) { &[0] } else { &[0, 3_000, 50_000] };
        let apply_max = std::array::from_fn(|_| random.pick(appliers));
        let socket_max = random.pick(&[0, 30, 2_000]);
        let operator = Random::stream(seed, stream::OPERATOR).pick(&[0, 10, 100]);
        let faults = draw_schedule(&mut random, servers, kinds);
        let members = match BootstrapPlan::draw(seed, servers) {
            Some(bootstrap) => MembershipPlan::bootstrapped(bootstrap.founders, allowed),
            None => {
                let mut random = Random::stream(seed, stream::MEMBERSHIP);
                MembershipPlan::draw(&mut random, servers, kinds, allowed)
            }
        };
        let is_upgrade_interrupted =
            allowed.partitions && Random::stream(seed, stream::UPGRADE_INTERRUPTION).chance(6_000);
        let mut plan = Plan {
            seed,
            servers,
            raft,
            gateway,
            network,
            disk,
            clients,
            tick_percent,
            wake_max,
            apply_max,
            socket_max,
            snapshot_max: Random::stream(seed, stream::SNAPSHOT_TIME).pick(&[10, 3_000, 200_000]),
            operator: if kinds == Kinds::NONE { 0 } else { operator },
            upgrade_interruption: is_upgrade_interrupted.then_some(allowed),
            faults,
            absence: Outage::draw(seed, servers, kinds).filter(|_| members.is_fixed()),
            members,
        };
        if plan.has_read_leases() {
            plan.limit_drift_for_read_leases();
        }
        Scenario { plan, strikes: draw_strikes(seed, kinds) }
    }
}

impl Plan {
    /// Draws the plan of a seed. With `servers` of `None`, the cluster size is drawn too.
    #[cfg(test)]
    pub(crate) fn draw(seed: u64, servers: Option<usize>, allowed: Kinds) -> Plan {
        Scenario::draw(seed, servers, allowed).plan
    }

    /// Removes the faults and bounds the delays, so that liveness can be required.
    pub fn stabilize(&mut self) {
        self.network.loss = 0;
        self.network.twice = 0;
        self.network.stragglers = false;
        self.network.late = 0;
        self.clients.hang_up = 0;
        self.tick_percent = [100; HOSTS_MAX];
        // Liveness needs broadcastTime ≪ electionTimeout (§5.6). Grant that and no more: a message,
        // a wake-up and a busy socket each take at most a twentieth of the minimum timeout. A sync
        // may take two timeouts, because elections back off when votes arrive late.
        let timeout = u64::from(self.raft.election_min_ticks) * TICK;
        // One request from every client must also fit into a request deadline. An entry passes
        // through nine stages (`entry_latency_max`). If each takes an eighteenth of a client's
        // share of the deadline, all those requests together take half a deadline.
        let deadline = self.gateway.deadline_ticks * TICK;
        let clients = self.clients.count as u64;
        let stage_max = (timeout / 20).min(deadline / clients / 18);
        self.network.delay_max = self.network.delay_max.min(stage_max).max(self.network.delay_min);
        self.wake_max = self.wake_max.min(stage_max);
        self.socket_max = self.socket_max.min(stage_max);
        self.apply_max = self.apply_max.map(|apply_max| apply_max.min(stage_max));
        self.disk.sync_max = self.disk.sync_max.min(2 * timeout).min(deadline / clients / 18);
        self.disk.sync_min = self.disk.sync_min.min(self.disk.sync_max);
        // Limit the offered load too, since no cluster keeps up with an unbounded one. Deeper
        // pipelines would miss the deadline. A client that times out before its gateway does would
        // retry while its first request is still executing, which makes everyone wait longer.
        let in_flight_max = deadline / 2 / clients / self.entry_latency_max();
        self.clients.pipeline_max = self.clients.pipeline_max.min(in_flight_max.max(1) as usize);
        let refusal_delay = REFUSED_PIPELINE_PAUSE_MS * 1_000;
        self.clients.patience = self.clients.timeout().max(deadline * 5 / 4 + refusal_delay);
    }

    /// The worst-case time to replicate and apply one entry when windows are too small for
    /// batching: two messages with their wake-ups and sockets, a sync, and the slowest state
    /// machine.
    pub fn entry_latency_max(&self) -> Micros {
        2 * (self.network.delay_max + self.wake_max + self.socket_max)
            + self.wake_max
            + self.apply_max.into_iter().max().unwrap_or(0)
            + self.disk.sync_max
    }

    /// The worst-case time to send one snapshot chunk, store it and acknowledge it.
    pub fn chunk_latency_max(&self) -> Micros {
        2 * (self.network.delay_max + self.wake_max + self.socket_max)
            + self.wake_max
            + self.snapshot_max
    }
}

/// Enables each allowed kind with probability two thirds.
fn draw_kinds(random: &mut Random, allowed: Kinds) -> Kinds {
    let mut draw = |allowed: bool| random.chance(6_600) && allowed;
    Kinds {
        crashes: draw(allowed.crashes),
        partitions: draw(allowed.partitions),
        messages: draw(allowed.messages),
        freezes: draw(allowed.freezes),
        clocks: draw(allowed.clocks),
        disks: draw(allowed.disks),
        clients: draw(allowed.clients),
    }
}
