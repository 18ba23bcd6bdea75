//! The runs that hold pops: each server's settler, and what has become of the replies.

use super::World;
use super::host::Process;
use super::links::{Link, Role};
use super::node::Job;
use crate::kv::cluster::since;
use crate::kv::commands::Settlement;
use crate::kv::store::Host;
use crate::node::simulated::{RedeliverPops, SimulatedNode};
use crate::server::redelivery::HELD_MS_MAX;
use crate::sim::base::{CheckResult, Feature, HostId, Micros, Random, TICK, ensure, stream};
use crate::sim::check::liveness;
use crate::sim::nemesis::Outage;

const SETTLE_EVERY_TICKS: u64 = 5;

/// A client that says nothing for this long has received its reply.
const SILENCE_MAX: Micros = 4_000_000;

impl World {
    pub(super) fn redelivers_pops(&self) -> bool {
        Feature::Redelivery.is_high(self.plan.seed)
    }

    /// The setting of all servers.
    pub(super) fn redeliver_pops(&self) -> RedeliverPops {
        let choices = [RedeliverPops::OnFailure, RedeliverPops::InDoubt];
        let choice = Random::stream(self.plan.seed, stream::REDELIVERY).pick(&choices);
        Feature::Redelivery.choose(self.plan.seed, choice, RedeliverPops::Never)
    }

    /// One end has closed the link, so its server may doubt that its replies have arrived.
    pub(super) fn note_end_of_link(&mut self, number: u32) {
        let link = &self.links.all[&number];
        let is_receipt = self.redeliver_pops() == RedeliverPops::OnFailure && link.was_closed();
        let is_certain = is_receipt && self.has_read_everything_in_time(link);
        let deliveries = &mut self.waits.deliveries;
        deliveries.in_doubt.extend(link.unproven.iter().filter(|_| !is_certain));
        // A close can cross a reply.
        deliveries.received.extend(link.unproven.iter().filter(|_| is_receipt));
        // A server cannot always tell a pipelined request from one that follows a reply.
        let followed = link.awaited.iter().rev().skip(1);
        deliveries.received.extend(followed.filter_map(|it| link.origin_of(&it.purpose)));
    }

    /// Whether a worker has had all its replies at once, from a server that holds pops by default
    /// and has no reason to expect a failure.
    fn has_read_everything_in_time(&self, link: &Link) -> bool {
        let is_serving = |process: &Process| {
            process.server.raft().leader().is_some()
                && process.server.health().is_ok()
                && link.opened_at_version >= since::DISCARDED_POPS
        };
        matches!(link.role, Role::Consumer(_))
            && link.awaited.is_empty()
            && !Feature::SlowSockets.is_high(self.plan.seed)
            && self.hosts[usize::from(link.host)].process.as_ref().is_some_and(is_serving)
    }

    /// Call at each tick of `host`.
    pub(super) fn run_redelivery(&mut self, host: HostId) -> CheckResult {
        let process = self.process(host);
        let is_settling = process.jobs.values().any(|job| matches!(job, Job::Settlement));
        let is_due = process.ticks.is_multiple_of(SETTLE_EVERY_TICKS) && !is_settling;
        if !is_due || !self.redelivers_pops() {
            return Ok(());
        }
        for number in Vec::from_iter(self.process(host).links.values().copied()) {
            if self.link(number).has_ended() {
                self.note_end_of_link(number);
            }
        }
        let dropped = self.process(host).node.dropped_elements();
        let (held, settlements) = self.with_node(host, SimulatedNode::settle_pops);
        let (process, deliveries) =
            (self.hosts[usize::from(host)].running(), &mut self.waits.deliveries);
        if process.node.dropped_elements() > dropped {
            // After three resets a job is confirmed on purpose.
            deliveries.received.extend(&deliveries.in_doubt);
        }
        let server = &process.server;
        let own =
            Host { server: server.raft().id().0, incarnation: server.gateway().incarnation() };
        deliveries.check_settlements(&settlements, &held, own, server)?;
        let has_leader = server.raft().leader().is_some();
        for settlement in settlements.into_iter().filter(|_| has_leader) {
            if matches!(settlement, Settlement::Return(_)) {
                self.coverage.exercise(Feature::Redelivery);
            }
            self.clean_up(host, &settlement.into_proposal(), Job::Settlement);
        }
        Ok(())
    }

    /// Runs the recovered cluster until it holds no pop, even if a minority is still down.
    pub(super) fn run_until_pops_settle(&mut self) -> CheckResult {
        if !self.redelivers_pops() {
            return Ok(());
        }
        let needs_timeout =
            self.consumers.may_vanish || matches!(self.nemesis.outage, Some(Outage::CutOff(_)));
        let timeout = if needs_timeout { HELD_MS_MAX * 1_000 } else { SILENCE_MAX };
        // A blocked client that has vanished can take a returned element, which is then held again.
        let is_waiting = |link: &&Link| matches!(link.role, Role::Consumer(Some(_)));
        let vanished =
            self.links.all.values().filter(is_waiting).filter(|it| it.has_left()).count();
        let timeout = timeout * (1 + vanished as Micros);
        let deadline = self.now + timeout + liveness::recovery_time_max(&self.view());
        while !self.has_lost_majority() {
            let leader = self.view().leader_with_quorum();
            let held = leader.map(|(host, _)| self.process(host).state.held_pops());
            if held.as_ref().is_some_and(Vec::is_empty) {
                return self.run_until_converged();
            }
            ensure(self.now < deadline, "Every held pop is settled", || {
                format!("the leader still holds {held:?}")
            })?;
            self.freeze_minority_until(self.now + 4 * TICK);
            self.run_until(self.now + TICK)?;
        }
        Ok(())
    }
}
