//! Shows the events of a step to the fault injector, and applies the strikes that they set off.

use super::moments::Occurrence;
use super::{World, progress};
use crate::sim::base::{CheckResult, HostId, TICK, hosts_in, id_of};
use crate::sim::nemesis::{Effect, Links, Moment, Scene, Stage, Strike, Subject};

impl World {
    /// Ends a step. An effect may cause further events, which are handled too.
    pub(super) fn react(&mut self) -> CheckResult {
        self.nemesis.respite.observe(self.now, self.safety.committed_count());
        let mut next = 0;
        while let Some(&occurrence) = self.occurrences.get(next) {
            next += 1;
            let Occurrence { moment, host, .. } = occurrence;
            if let Some(trigger) = moment.trigger() {
                self.on_trigger(host, trigger);
            }
            if moment == Moment::Entry(Stage::Appended, Subject::Version) {
                self.interrupt_upgrade(host);
            }
            let strike = self.nemesis.fire_strike(moment, self.stats.steps);
            self.coverage.count(moment, strike.is_some());
            if let Some(strike) = strike {
                self.strike(strike, occurrence)?;
            }
        }
        self.occurrences.clear();
        Ok(())
    }

    fn strike(&mut self, strike: Strike, occurrence: Occurrence) -> CheckResult {
        let Occurrence { moment, host, peer } = occurrence;
        progress::update(|copy| copy.strikes.push(strike));
        self.trace_strike(|| format!("STRIKE at {}: {moment}", id_of(host)));
        let scene = Scene {
            now: self.now,
            servers: self.plan.servers,
            actor: host,
            peer,
            leader: self.newest_leader(),
            round_trip: self.plan.entry_latency_max(),
            election_timeout: u64::from(self.plan.raft.election_max_ticks) * TICK,
            request_deadline: self.plan.gateway.deadline_ticks * TICK,
            tick_percents: self.true_time.tick_percents(),
            loses_disks: self.plan.members.loses_disks(),
        };
        strike.effects(&scene).into_iter().try_for_each(|effect| self.apply(effect))
    }

    fn apply(&mut self, effect: Effect) -> CheckResult {
        if !matches!(effect, Effect::Fault(_) | Effect::LoseDisk(_)) {
            self.trace_strike(|| format!("FAULT: {effect}"));
            self.stats.faults += 1;
        }
        match effect {
            Effect::Fault(fault) => self.add_to_schedule(fault),
            Effect::Drop(links) => self.drop_in_flight(links),
            Effect::Delay(links, until) if !self.plan.network.ordered => {
                pairs(links).for_each(|it| self.network.delay_in_flight(it, until));
            }
            Effect::Delay(links, until) | Effect::Stall(links, until) => {
                pairs(links).for_each(|it| self.network.stall(it, until));
            }
            Effect::StepWallClock(host) => self.host_mut(host).wall_clock.step_at_next_reading(),
            Effect::LoseDisk(host) => self.wipe_all(Some(1 << host)),
            Effect::Transfer(to) => {
                let to = to.map(|host| self.id(host));
                return self.operate(self.newest_leader(), |world, it| world.transfer(it, to));
            }
            Effect::StepDown => {
                return self.operate(self.newest_leader(), |world, it| _ = world.step_down(it));
            }
            Effect::Snapshot(host) => {
                return self.operate(host, |world, it| world.server(it).request_snapshot());
            }
        }
        Ok(())
    }

    /// Loses the messages that are on these links. An ordered connection breaks with them.
    pub(super) fn drop_in_flight(&mut self, links: Links) {
        for (from, to) in pairs(links) {
            if self.plan.network.ordered {
                self.break_connection(from, to);
            } else {
                self.network.lose_in_flight((from, to));
            }
        }
    }

    /// Gives `host` an admin command, if it can take one.
    fn operate(&mut self, host: HostId, command: impl FnOnce(&mut World, HostId)) -> CheckResult {
        if !self.is_up(host) || self.frozen_until(host).is_some() {
            return Ok(());
        }
        self.advance_clock(host);
        command(self, host);
        self.finish_step(host)
    }

    /// A failure report lists only faults, so its trace keeps these lines however early they are.
    fn trace_strike(&mut self, line: impl FnOnce() -> String) {
        if self.trace.is_ever_on() {
            self.add_to_trace(line());
        }
    }
}

fn pairs(links: Links) -> impl Iterator<Item = (HostId, HostId)> {
    (0..).zip(links).flat_map(|(from, to)| hosts_in(to).map(move |to| (from, to)))
}
