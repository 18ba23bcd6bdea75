//! The runs that hold pops: each server's settler, and what has become of the replies.

use super::World;
use super::host::Process;
use super::links::{Link, Role};
use super::node::Job;
use crate::kv::cluster::{ClusterVersion, since};
use crate::kv::commands::Settlement;
use crate::kv::request::RequestId;
use crate::kv::request::encoding::{self, EntryBody};
use crate::kv::store::{HeldPops, Host, PopId};
use crate::node::simulated::RedeliverPops;
use crate::raft::types::{Payload, ServerId};
use crate::server::pop_ledger::HELD_MS_MAX;
use crate::sim::base::{CheckResult, Feature, HostId, Micros, Random, TICK, ensure, id_of, stream};
use crate::sim::check::{Origin, liveness};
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
                && link.opened_at_version >= ClusterVersion::OLDEST_SERVED
        };
        matches!(link.role, Role::Consumer(_))
            && link.awaited.is_empty()
            && !Feature::SlowSockets.is_high(self.plan.seed)
            && self.hosts[usize::from(link.host)].process.as_ref().is_some_and(is_serving)
    }

    /// Call at each tick of `host`.
    pub(super) fn run_redelivery(&mut self, host: HostId) -> CheckResult {
        let process = self.process(host);
        let is_settling =
            process.jobs.values().any(|job| matches!(job, Job::Settlement | Job::PopBarrier));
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
        let down = self.host_ids().filter(|it| self.host(*it).process.is_none());
        let down: Vec<ServerId> = down.map(|it| self.id(it)).collect();
        let (held, settlements) = self.with_node(host, |node| node.settle_pops(&down));
        let process = self.hosts[usize::from(host)].running();
        let deliveries = &mut self.waits.deliveries;
        if process.node.dropped_elements() > dropped {
            // After three resets a job is confirmed on purpose.
            deliveries.received.extend(&deliveries.in_doubt);
        }
        let server = &process.server;
        let own =
            Host { server: server.raft().id().0, incarnation: server.gateway().incarnation() };
        deliveries.check_settlements(&settlements, &held, own, server, &down)?;
        let has_leader = server.raft().leader().is_some();
        for settlement in settlements.into_iter().filter(|_| has_leader) {
            if let Settlement::Return(ids) = &settlement {
                self.coverage.exercise(Feature::Redelivery);
                self.check_no_reply_can_arrive(host, ids)?;
                self.check_latest_pops_return_first(host, own, ids)?;
            }
            let is_barrier = matches!(settlement, Settlement::Barrier(_));
            let job = if is_barrier { Job::PopBarrier } else { Job::Settlement };
            self.clean_up(host, &settlement.into_proposal(), job);
        }
        Ok(())
    }

    /// `host` is about to return these pops.
    fn check_no_reply_can_arrive(&self, host: HostId, ids: &[PopId]) -> CheckResult {
        let links = self.links.all.values().filter(|link| link.host == host);
        let in_sockets: Vec<Origin> = links.filter_map(Link::reply_in_socket).collect();
        for id in ids {
            let origin = self.waits.deliveries.origins.get(id);
            let can_arrive = origin.is_some_and(|it| in_sockets.contains(it));
            ensure(!can_arrive, "The reply of a returned pop never arrives", || {
                format!("{} returns {id:?}, whose reply is still in its socket", id_of(host))
            })?;
        }
        Ok(())
    }

    /// A restarted server must know all pops of its earlier incarnation before it returns any.
    fn check_latest_pops_return_first(
        &mut self,
        host: HostId,
        own: Host,
        ids: &[PopId],
    ) -> CheckResult {
        let applied = self.process(host).state.applied_index();
        for entry in self.safety.committed().filter(|entry| entry.id.index.0 > applied) {
            if let Payload::Command(command) = &entry.payload
                && let Ok(EntryBody::Annotated(header, write)) = encoding::decode(&command.0)
                && write.annotations.hold.is_some()
                && self.safety.executed_at(&header.request) == Some(entry.id.index.0)
            {
                let RequestId { server, incarnation, .. } = header.request;
                let popper = Host { server, incarnation };
                let has_restarted = server == own.server && popper != own;
                let is_overtaken = has_restarted && ids.iter().any(|id| id.host == popper);
                ensure(!is_overtaken, "Returned elements keep their order", || {
                    format!("{} returns {ids:?} before the pop at {}", id_of(host), entry.id)
                })?;
            }
        }
        Ok(())
    }

    /// A consumer has got the reply to a write. It had received the `earlier` elements before it
    /// sent that write, so its server must have applied their confirmation.
    pub(super) fn check_pop_is_final(&self, number: u32, earlier: Option<Origin>) -> CheckResult {
        let link = &self.links.all[&number];
        let process = self.host(link.host).process.as_ref();
        let (Some(process), Some(earlier)) = (process, earlier) else { return Ok(()) };
        if link.opened_at_version < since::CONFIRMING_WRITES {
            return Ok(());
        }
        let origins = &self.waits.deliveries.origins;
        let held = process.state.held_pops();
        let mut ids = held.iter().flat_map(HeldPops::iter).map(|(id, _)| id);
        let still_held = ids.find(|id| origins.get(id) == Some(&earlier));
        ensure(still_held.is_none(), "A later write makes a pop final", || {
            format!("connection {number} has its next reply, and {still_held:?} can still return")
        })
    }

    /// Runs the recovered cluster until it holds no pop, even if a minority is still down.
    pub(super) fn run_until_pops_settle(&mut self) -> CheckResult {
        if !self.redelivers_pops() {
            return Ok(());
        }
        let needs_timeout = self.consumers.may_vanish
            || matches!(self.nemesis.outage, Some(Outage::CutOff(_) | Outage::Frozen(_)))
            || self.has_pops_of_former_members();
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

    /// Whether any server holds a pop of a server that it does not count as a voter.
    fn has_pops_of_former_members(&self) -> bool {
        self.hosts.iter().flat_map(|host| &host.process).any(|process| {
            let voters = process.server.raft().membership();
            let held = process.state.held_pops();
            let mut pops = held.iter().flat_map(HeldPops::iter);
            pops.any(|(id, _)| !voters.contains(ServerId(id.host.server)))
        })
    }
}
