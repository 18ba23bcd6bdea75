//! The runs with `redeliver_pops`: the way of a reply to its client, and each server's settler.
//!
//! The reply to a blocking pop stays in transit for some ticks. It then arrives or is lost, and a
//! crash loses all that are in transit. Each [`PopLedger`] is driven as in a real node.

use std::collections::BTreeMap;

use super::World;
use crate::kv::cluster::since;
use crate::kv::reply::Reply;
use crate::kv::request::{PopHold, Statement};
use crate::kv::store::{HeldPops, Host, PopId};
use crate::server::gateway::answer::Answer;
use crate::server::gateway::request::Request;
use crate::server::gateway::{ClientId, Slot};
use crate::server::redelivery::{HELD_MS_MAX, PopLedger};
use crate::sim::base::{CheckResult, HostId, PerTenThousand, Random, TICK, ensure, id_of, stream};
use crate::sim::check::liveness;
use crate::sim::nemesis::Outage;
use crate::sim::workload::Emphasis;

/// The connection of a server's settlements.
pub(super) const SETTLER_CLIENT: ClientId = ClientId(u64::MAX - 7);

const SETTLE_EVERY_TICKS: u64 = 5;

/// The probability that a reply's connection breaks, while there are faults.
const REPLY_IS_LOST: PerTenThousand = 1_500;

/// Decides what becomes of the replies in a run with `redeliver_pops`.
#[derive(Debug)]
pub(super) struct Deliveries {
    random: Random,
    /// The probability, per tick, that a reply's transit ends.
    rate: PerTenThousand,
    /// The server never learns of a lost reply, as when the client's host has gone down.
    are_losses_unnoticed: bool,
}

/// One process' side of redelivery.
#[derive(Debug, Default)]
pub(super) struct Settler {
    ledger: PopLedger,
    /// The number of each waiting client's last attempt.
    attempts: BTreeMap<ClientId, u64>,
    /// The pops whose replies are on their way.
    in_transit: Vec<u64>,
    /// The held pops as of the previous tick: a real settler does not read them atomically.
    held: Vec<HeldPops>,
    pub(super) unanswered: usize,
}

impl Deliveries {
    /// `None` in the runs without `redeliver_pops`.
    pub(super) fn draw(seed: u64, emphasis: Emphasis) -> Option<Deliveries> {
        let mut random = Random::stream(seed, stream::REDELIVERY);
        (emphasis == Emphasis::Jobs && random.chance(5_000)).then(|| Deliveries {
            rate: random.pick(&[500, 3_000, 10_000]),
            are_losses_unnoticed: random.chance(1_500),
            random,
        })
    }
}

impl World {
    /// What the next attempt of a waiting client must carry.
    pub(super) fn begin_pop(
        &mut self,
        host: HostId,
        client: ClientId,
        attempt: &Statement,
    ) -> Option<PopHold> {
        let has_version = self.server(host).cluster().version() >= since::REDELIVERY;
        if self.deliveries.is_none() || !has_version || !attempt.pops() {
            return None;
        }
        self.end_pop(host, client, None);
        let settler = &mut self.process(host).settler;
        let hold = settler.ledger.begin(client, std::slice::from_ref(attempt));
        settler.attempts.insert(client, hold.number);
        Some(hold)
    }

    /// A client's last attempt is over, with this answer for the client or with none.
    pub(super) fn end_pop(&mut self, host: HostId, client: ClientId, answer: Option<&Answer>) {
        let settler = &mut self.process(host).settler;
        let Some(number) = settler.attempts.remove(&client) else { return };
        match answer {
            Some(Answer::Done(Reply::List(_))) => settler.in_transit.push(number),
            _ => self.lose_reply(host, number),
        }
    }

    /// Call at each tick of `host`.
    pub(super) fn run_redelivery(&mut self, host: HostId) -> CheckResult {
        if self.deliveries.is_none() {
            return Ok(());
        }
        for number in std::mem::take(&mut self.process(host).settler.in_transit) {
            self.carry_reply(host, number);
        }
        let process = self.process(host);
        let is_due = process.ticks.is_multiple_of(SETTLE_EVERY_TICKS);
        if is_due && process.settler.unanswered == 0 {
            return self.settle_pops(host);
        }
        process.settler.held = process.state.held_pops();
        Ok(())
    }

    fn carry_reply(&mut self, host: HostId, number: u64) {
        let Some(Deliveries { random, rate, are_losses_unnoticed }) = &mut self.deliveries else {
            return;
        };
        let has_faults = !self.nemesis.stopped;
        if has_faults && !random.chance(*rate) {
            self.process(host).settler.in_transit.push(number);
        } else if !has_faults || !random.chance(REPLY_IS_LOST) {
            self.trace(|| format!("the reply to pop {number} of {} arrives", id_of(host)));
            self.process(host).settler.ledger.mark_received(number);
            let host = self.incarnation_of(host);
            self.waits.deliveries.received.insert(PopId { host, number });
        } else if !*are_losses_unnoticed {
            self.trace(|| format!("the reply to pop {number} of {} is lost", id_of(host)));
            self.lose_reply(host, number);
        }
    }

    fn lose_reply(&mut self, host: HostId, number: u64) {
        self.process(host).settler.ledger.abandon(number);
        let host = self.incarnation_of(host);
        self.waits.deliveries.lost.insert(PopId { host, number });
    }

    fn settle_pops(&mut self, host: HostId) -> CheckResult {
        let own = self.incarnation_of(host);
        let process = self.hosts[usize::from(host)].running();
        let held = std::mem::take(&mut process.settler.held);
        let settlements =
            process.settler.ledger.settle(&held, &process.server.settlement_context());
        self.waits.deliveries.check_settlements(&settlements, &held, own, &process.server)?;
        for (slot, settlement) in (2 * self.stats.steps..).zip(settlements) {
            self.trace(|| format!("{} proposes {settlement:?}", id_of(host)));
            let process = self.process(host);
            let request = Request::write(&settlement.into_proposal(), 0);
            process.settler.unanswered += 1;
            process.server.end_pipeline(SETTLER_CLIENT);
            process.server.submit_requests([(SETTLER_CLIENT, Slot(slot), request)]);
        }
        Ok(())
    }

    /// Runs the recovered cluster until it holds no pop, even if a minority is still down.
    pub(super) fn run_until_pops_settle(&mut self) -> CheckResult {
        let Some(deliveries) = &self.deliveries else { return Ok(()) };
        let needs_timeout = deliveries.are_losses_unnoticed
            || matches!(self.nemesis.outage, Some(Outage::CutOff(_)));
        let timeout = if needs_timeout { HELD_MS_MAX * 1_000 } else { 0 };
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

    fn incarnation_of(&mut self, host: HostId) -> Host {
        Host { server: self.id(host).0, incarnation: self.server(host).gateway().incarnation() }
    }
}
