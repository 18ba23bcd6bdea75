//! The last phases of a run: the faults stop, and the cluster runs until it has recovered.
//!
//! `check::liveness` and `check::expiry` define what must hold by when. This file drives the
//! cluster and polls them.

use super::World;
use crate::sim::base::{CheckResult, Micros, Violation, hosts_in};
use crate::sim::check::{ExpiryChecker, identity, liveness, read_replicas};
use crate::sim::nemesis::Outage;

const POLL_INTERVAL: Micros = 20_000;

/// This many steps within one poll interval is a livelock: servers that answer each other endlessly
/// barely advance the clock, so the time bound alone would not end the run.
const STEPS_PER_POLL_MAX: u64 = 200_000;

/// The id of an outage's partition. Those of faults are their positions in the schedule.
const OUTAGE_PARTITION: u16 = u16::MAX;

impl World {
    /// Stops the faults and checks that the cluster recovers in time.
    pub fn recover(&mut self) -> CheckResult {
        self.stop_faults()?;
        self.run_until_bulk_clients_finish()?;
        let Some(outage) = self.plan.absence else {
            self.run_until_converged()?;
            self.run_until_pops_settle()?;
            return self.check_loss();
        };
        self.start_outage(outage);
        self.run_until_converged()?;
        self.run_until_pops_settle()?;
        self.run_with_stable_leader()?;
        let leader = self.view().leader_with_quorum();
        let is_harmless = self.end_outage(outage)?;
        self.run_until_converged()?;
        if is_harmless { liveness::check_leader_unchanged(&self.view(), leader) } else { Ok(()) }
    }

    /// Runs the recovered, idle cluster until the keys that are about to expire must be gone.
    pub(in crate::sim) fn run_until_keys_expire(&mut self) -> CheckResult {
        // A server can count as recovered while its disk still hangs, but it then receives no more
        // entries than its leader sends without an acknowledgement. So can one whose current write
        // began while its disk was slow, or one whose messages are still held back.
        while self.hosts.iter().any(|host| {
            let is_slow = host.disk.busy_until > self.now + self.plan.entry_latency_max();
            is_slow || host.disk.hangs_until > self.now
        }) || self.network.last_hold_end() > self.now
        {
            self.step()?;
        }
        let Some(checker) = ExpiryChecker::start(&self.view()) else { return Ok(()) };
        self.run_until(self.now + ExpiryChecker::duration(&self.view()))?;
        checker.finish(&self.view())
    }

    fn stop_faults(&mut self) -> CheckResult {
        self.nemesis.stopped = true;
        self.plan.stabilize();
        self.links.stabilize();
        self.note_remaining_damage();
        self.trace(|| "RECOVERY: no more faults".to_owned());
        for number in 0..self.plan.faults.len() as u16 {
            self.network.heal(number);
        }
        self.narrate_phase("The faults stop, and the cluster must recover.");
        self.heal_hosts()
    }

    /// Call after each event, in every phase. Most phases end at a time, which must therefore come.
    pub(super) fn check_time_advances(&mut self) -> CheckResult {
        let (since, steps) = self.interval_start;
        if self.now >= since + POLL_INTERVAL {
            self.interval_start = (self.now, self.stats.steps);
        } else if self.stats.steps - steps >= STEPS_PER_POLL_MAX {
            return Err(liveness::not_recovered(&self.view()));
        }
        Ok(())
    }

    pub(super) fn run_until(&mut self, time: Micros) -> CheckResult {
        while self.now < time {
            self.step()?;
        }
        Ok(())
    }

    /// Runs until the available servers have served every client and applied the same log, or
    /// the majority is reported lost.
    pub(super) fn run_until_converged(&mut self) -> CheckResult {
        let faults_over = self.last_fault_effect();
        let mut deadline =
            faults_over + liveness::recovery_time_max(&self.view()) + self.bootstrap_time_max();
        self.clients.expect_service();
        let mut next_poll = self.now;
        loop {
            self.step()?;
            if self.now < next_poll {
                continue;
            }
            next_poll = self.now + POLL_INTERVAL;
            self.freeze_minority_until(next_poll + POLL_INTERVAL);
            if self.clients.all_served() && !self.clients.quiet {
                self.clients.quiet = true;
                deadline = deadline.max(self.now) + liveness::catch_up_time_max(&self.view());
            }
            // An outage is followed by the check for a stable leader, so wait for the last effects
            // of the faults: a leader whose disk still hangs is right to step down.
            let is_calm = self.nemesis.outage.is_none() || self.now >= faults_over;
            let is_settled = self.clients.quiet && is_calm && self.is_complete();
            if is_settled && liveness::has_converged(&self.view()) {
                identity::check_identities(&self.view())?;
                read_replicas::check_membership_precedes(&self.safety)?;
                read_replicas::check_converged(&self.view(), self.read_replica_hosts())?;
                return self.check_states();
            }
            if self.has_lost_majority() {
                return self.check_states();
            }
            if self.now >= deadline {
                return Err(liveness::not_recovered(&self.view()));
            }
        }
    }

    /// When the last freeze, hung disk and late message is over.
    pub(super) fn last_fault_effect(&self) -> Micros {
        let ends = self
            .hosts
            .iter()
            .flat_map(|host| [host.frozen_until, host.disk.hangs_until, host.disk.busy_until]);
        let late_end = self.now + self.plan.network.late_max;
        ends.fold(late_end.max(self.network.last_hold_end()), Micros::max)
    }

    fn check_states(&mut self) -> CheckResult {
        for (id, host) in (0..).zip(&self.hosts) {
            if let Some(process) = &host.process {
                self.safety.check_state(id, &process.state)?;
            }
        }
        Ok(())
    }

    fn start_outage(&mut self, outage: Outage) {
        self.trace(|| format!("OUTAGE: {outage}"));
        self.nemesis.outage = Some(outage);
        self.stats.absences += 1;
        match outage {
            Outage::Down(hosts, kind) => hosts_in(hosts).for_each(|host| self.crash(host, kind)),
            Outage::Frozen(_) => {} // each poll extends the freeze
            Outage::CutOff(blocked) => self.network.partition(OUTAGE_PARTITION, blocked),
        }
        self.record_outage(outage);
    }

    pub(super) fn freeze_minority_until(&mut self, until: Micros) {
        if let Some(Outage::Frozen(hosts)) = self.nemesis.outage {
            hosts_in(hosts).for_each(|host| self.host_mut(host).frozen_until = until);
        }
    }

    /// Runs for a few election timeouts, during which the minority must not disrupt the leader.
    fn run_with_stable_leader(&mut self) -> CheckResult {
        let view = self.view();
        let leader = view.leader_with_quorum();
        let term = view.highest_term();
        let until = self.now + liveness::stability_time(&view);
        while self.now < until {
            self.freeze_minority_until(self.now + 2 * POLL_INTERVAL);
            self.run_until(self.now + POLL_INTERVAL)?;
            liveness::check_leader_unchanged(&self.view(), leader)?;
            liveness::check_term_unchanged(&self.view(), term)?;
        }
        Ok(())
    }

    /// Lets the minority rejoin. Returns whether the leader must stay unchanged.
    fn end_outage(&mut self, outage: Outage) -> Result<bool, Violation> {
        self.trace(|| "OUTAGE ENDS".to_owned());
        self.freeze_minority_until(self.now);
        self.nemesis.outage = None;
        self.network.heal(OUTAGE_PARTITION);
        self.narrate_phase("The minority returns.");
        self.heal_hosts()?;
        let awaits_timeout_now = |host| self.network.has_timeout_now_for(host);
        Ok(liveness::rejoin_is_harmless(&self.view(), outage, awaits_timeout_now))
    }
}
