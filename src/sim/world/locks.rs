//! The runs in which clients have leases and take locks.
//!
//! The clients share a pool of links at each server, with one request at a time on each link. They
//! all go silent when the faults stop, and their leases must then end.

use super::World;
use super::links::{Leaving, Purpose, Role};
use crate::kv::cluster::ClusterVersion;
use crate::kv::store::leases::LEASE_GRACE_MS;
use crate::server::waiters::Order;
use crate::sim::base::{
    CheckResult, Feature, HostId, Micros, PerTenThousand, Random, ensure, id_of, stream,
};
use crate::sim::check::{DEAD_LEASE_ENDS, LockChecker, liveness};
use crate::sim::workload::{LockClient, LockReply, TTL_MS_MAX, lock_database, words_of};

/// The most links at one server.
const LINKS_MAX: usize = 8;

/// The time in which any lease ends, if the cluster is available.
const LIFETIME_MAX: Micros = (TTL_MS_MAX + LEASE_GRACE_MS) * 1_000;

/// The time between the elections at the end of a run. It is shorter than the grace period.
const ELECTION_INTERVAL: Micros = 1_500_000;

#[derive(Debug)]
pub(super) struct LockRun {
    random: Random,
    /// The probability, per tick, that a server gets a request.
    rate: PerTenThousand,
    clients: [LockClient; 4],
    pub(super) checker: LockChecker,
}

/// A request in flight.
#[derive(Debug)]
pub(super) struct LockCall {
    client: usize,
    line: String,
    /// The commit index when it was sent.
    since: u64,
}

/// What a server is doing for a client that waits in LOCK.
#[derive(Debug)]
pub(super) enum LockWait {
    Requesting,
    Blocked,
}

impl LockWait {
    pub(super) fn after(order: &Order) -> Option<LockWait> {
        match order {
            Order::Submit(_) => Some(LockWait::Requesting),
            Order::Block => Some(LockWait::Blocked),
            Order::Finish(_) | Order::Dismiss(_) => None,
        }
    }
}

impl LockRun {
    pub(super) fn new(seed: u64, servers: usize) -> Option<LockRun> {
        let mut random = Random::stream(seed, stream::LOCKS);
        Feature::Locks.is_high(seed).then(|| LockRun {
            rate: random.pick(&[6_000, 15_000]) / servers as PerTenThousand,
            random,
            clients: Default::default(),
            checker: LockChecker::default(),
        })
    }
}

impl World {
    /// Call at each tick of `host`.
    pub(super) fn run_lock_clients(&mut self, host: HostId) -> CheckResult {
        let Some(LockRun { random, rate, clients, .. }) = &mut self.locks else { return Ok(()) };
        let process = self.hosts[usize::from(host)].running();
        let open = self.links.open_at(host, |role| matches!(role, Role::Locker(_)));
        for link in open.iter().map(|number| &self.links.all[number]) {
            if let Role::Locker(Some(LockWait::Blocked)) = link.role
                && let Some(Purpose::Lock(call)) = link.awaited.front().map(|it| &it.purpose)
            {
                LockChecker::check_blocked(&Vec::from_iter(words_of(&call.line)), &process.state)?;
            }
        }
        let has_version = process.server.cluster().version() >= ClusterVersion::OLDEST_SERVED;
        if self.nemesis.stopped || !has_version || !random.chance(*rate) {
            return Ok(());
        }
        if !open.is_empty() && random.chance(300) {
            let how = random.pick(&[Leaving::Closes, Leaving::Resets, Leaving::Vanishes]);
            let number = random.pick(&open);
            return self.leave_link(number, how);
        }
        let client = random.position(clients.len());
        let line = clients[client].draw(random);
        let number = match open.iter().find(|it| self.links.all[*it].awaited.is_empty()) {
            Some(number) => *number,
            None if open.len() >= LINKS_MAX => return Ok(()),
            None => self.open_link(host, Role::Locker(None)),
        };
        self.trace(|| format!("connection {number} sends to {}: {line}", id_of(host)));
        let since = self.safety.committed_count() as u64;
        let link = self.link(number);
        link.select(lock_database());
        link.send(&line, Purpose::Lock(LockCall { client, line: line.clone(), since }));
        self.flush_link(number)
    }

    pub(super) fn finish_lock_call(&mut self, call: &LockCall, bytes: &[u8]) -> CheckResult {
        self.trace(|| format!("{} returns {}", call.line, bytes.escape_ascii()));
        let Some((run, reply)) = self.locks.as_mut().zip(LockReply::parse(bytes)) else {
            return Ok(());
        };
        let words = Vec::from_iter(words_of(&call.line));
        if let (["LOCK", ..], LockReply::Number(_)) = (&words[..], reply) {
            self.coverage.exercise(Feature::Locks);
        }
        run.clients[call.client].on_reply(&words, reply);
        run.checker.check_reply(&words, call.since, reply)
    }

    /// Runs the recovered cluster until it has no lease. Random faults rarely outlast a lease, so
    /// some runs with faults add a long outage or a series of elections.
    pub(in crate::sim) fn run_until_leases_end(&mut self) -> CheckResult {
        let Some(run) = self.locks.as_mut().filter(|it| it.checker.has_leases()) else {
            return Ok(());
        };
        let has_faults = !self.plan.faults.is_empty();
        let [has_outage, has_elections] =
            [4_000, 5_000].map(|it| run.random.chance(it) && has_faults);
        if has_outage {
            self.trace(|| "TRIAL: all servers freeze for longer than any lease".to_owned());
            self.hosts.iter_mut().for_each(|host| host.frozen_until = self.now + LIFETIME_MAX);
            self.run_until(self.now + LIFETIME_MAX)?;
        }
        // The checker has the exact bound, but only for a leader that appends ticks.
        let deadline = self.now + 3 * LIFETIME_MAX + liveness::recovery_time_max(&self.view());
        while self.locks.as_ref().is_some_and(|it| it.checker.has_leases()) {
            ensure(self.now < deadline, DEAD_LEASE_ENDS, || "lease time stands still".to_owned())?;
            let leader = self.view().leader_with_quorum().filter(|_| has_elections);
            if let Some((host, _)) = leader.filter(|it| self.frozen_until(it.0).is_none()) {
                self.advance_clock(host);
                self.step_down(host);
                self.finish_step(host)?;
            }
            self.run_until(self.now + ELECTION_INTERVAL)?;
        }
        self.run_until_converged()
    }
}
