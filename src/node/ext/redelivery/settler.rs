//! The pop settler: confirms the held pops whose confirmations no other entry has carried, and
//! returns those that their clients may not have received.
//!
//! [`server::pop_ledger`](crate::server::pop_ledger) has the rules.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering::Relaxed;
use std::thread;
use std::time::{Duration, Instant};

use super::connection::SilentSince;
use super::resets::ResetCounts;
use super::{receipts, stopping};
use crate::kv::commands::Settlement;
use crate::kv::reply::Reply;
use crate::kv::store::HeldPops;
use crate::node::clock;
use crate::node::context::Node;
use crate::raft::types::{Index, ServerId};
use crate::server::Unhealthy;
use crate::server::gateway::ClientId;
use crate::server::gateway::answer::Answer;
use crate::server::pop_ledger::Decisions;

const INTERVAL: Duration = Duration::from_millis(50);

/// A check visits every held pop, and new pops wait for it. So it is rarer while many are held and
/// none can be settled. Several checks must still fit into [`BACKUP_WAIT_MAX`].
const INTERVAL_PER_POP: Duration = Duration::from_nanos(2500);
const INTERVAL_MAX: Duration = Duration::from_millis(250);

/// A client that sends nothing for this long after a reply has arrived is working on its job.
const SILENCE: Duration = Duration::from_millis(100);

/// The silence under the strict rule. A stop or a removal waits for it, so it is shorter then.
const STRICT_SILENCE: Duration = Duration::from_secs(3);
const STRICT_SILENCE_WHILE_LEAVING: Duration = Duration::from_millis(500);

/// How long a backup waits for held pops. One that takes longer has not reached its client.
const BACKUP_WAIT_MAX: Duration = Duration::from_secs(2);

/// Pops grow older during an outage too. Afterwards their own servers get this long to settle them.
const GRACE_AFTER_OUTAGE: Duration = Duration::from_secs(2);

pub fn run(node: &Node) {
    let mut settler = Settler::default();
    let mut pause = INTERVAL;
    loop {
        thread::sleep(pause);
        let (held, settlements) = settler.check(node, &node.links.with_closed_ports());
        let count: usize = held.into_iter().map(|it| it.request_count()).sum();
        pause = match settlements.is_empty() {
            true => INTERVAL_PER_POP.mul_f64(count as f64).clamp(INTERVAL, INTERVAL_MAX),
            false => INTERVAL,
        };
        if !node.has_leader() {
            continue;
        }
        for settlement in settlements {
            let is_barrier = matches!(settlement, Settlement::Barrier(_));
            let answer = node.write_as_server(&settlement.into_proposal());
            if is_barrier && answer.is_done() {
                settler.observe_barrier();
                pause = Duration::ZERO;
            }
            count_returns(node, answer);
        }
    }
}

/// After a settlement has failed, the next check proposes it again.
#[derive(Default)]
pub struct Settler {
    /// Since when the server has been executing writes.
    serving_since: Option<Instant>,
    reset_counts: ResetCounts,
    /// A [`Settlement::Barrier`] has been applied since the last check.
    has_passed_barrier: bool,
    /// `None` if this server lagged at the last check, so that it may have missed some pops.
    last_check: Option<LastCheck>,
}

struct LastCheck {
    at: Instant,
    clients_with_old_pops: BTreeSet<ClientId>,
}

impl Settler {
    /// Returns the held pops, and what to propose for them. Nothing listens on the ports of the
    /// `refusing` servers.
    pub fn check(
        &mut self,
        node: &Node,
        refusing: &[ServerId],
    ) -> (Vec<HeldPops>, Vec<Settlement>) {
        let now = clock::now();
        let redelivery = &node.redelivery;
        let (has_leader, is_outage, keeps_pace) = node.server.read(|server| {
            (server.raft().leader().is_some(), server.lacks_leader_for_long(), server.keeps_pace())
        });
        self.serving_since = (!is_outage).then(|| self.serving_since.unwrap_or(now));
        let reachable_clients = self.check_clients(node, has_leader, now);

        let resets = std::mem::take(&mut *redelivery.resets.lock());
        let machine = node.state_machine.lock();
        let held = machine.held_pops();
        self.reset_counts.remove_finished(&machine, &held);
        drop(machine);
        resets.iter().for_each(|reset| self.reset_counts.settle(redelivery, &held, reset));
        let in_transit_bytes = redelivery.ledger.pops.lock().in_transit_bytes();
        let bytes_max = redelivery.ledger.limit.bytes_max(redelivery.used_bytes() as usize);
        self.reset_counts.shrink_to(bytes_max.saturating_sub(in_transit_bytes));
        redelivery.reset_count_bytes.store(self.reset_counts.bytes() as u64, Relaxed);
        let elements = held.iter().flat_map(HeldPops::iter).map(|(_, pop)| pop.element_count());
        redelivery.held_elements.store(elements.sum::<usize>() as u64, Relaxed);

        let mut context = node.server.read(|server| server.settlement_context(refusing));
        context.reachable_clients = reachable_clients;
        context.returns_overdue_pops &=
            self.serving_since.is_some_and(|since| now - since >= GRACE_AFTER_OUTAGE);
        let Decisions { mut settlements, clients_with_old_pops } =
            redelivery.ledger.pops.lock().settle(&held, &context);
        self.last_check = keeps_pace.then_some(LastCheck { at: now, clients_with_old_pops });

        // A list gets its order back only if its latest pops return first. While this server
        // replays its log, or has pops in flight, `held` lacks the latest ones.
        if !std::mem::take(&mut self.has_passed_barrier)
            && let Some(settlement @ Settlement::Return(_)) = settlements.last_mut()
        {
            *settlement = Settlement::Barrier(redelivery.host);
        }
        (held, settlements)
    }

    /// The barrier that the last check has returned is applied.
    pub fn observe_barrier(&mut self) {
        self.has_passed_barrier = true;
    }

    /// Returns the clients whose pops must stay held.
    fn check_clients(&self, node: &Node, has_leader: bool, now: Instant) -> BTreeSet<ClientId> {
        let silent_since = silent_since(node, self.serving_since.filter(|_| has_leader), now);
        let mut reachable_clients = BTreeSet::new();
        let ids = node.redelivery.ledger.pops.lock().clients();
        for client in ids.into_iter().filter_map(|id| node.clients.get(id)) {
            if let Some(check) = &self.last_check
                && !check.clients_with_old_pops.contains(&client.id)
            {
                client.with_connection(|it| it.with_pops(|pops, _| pops.observe_fresh(check.at)));
            }
            receipts::check(node, &client, silent_since, now);
            if client.with_connection(|it| it.with_pops(|pops, _| pops.waits_for_reader())) {
                reachable_clients.insert(client.id);
            }
        }
        reachable_clients
    }
}

/// Waits until the pops up to `index` are settled. A backup that reaches the returned index has no
/// element that a client had received before the entry at `index`.
pub fn wait_until_settled(node: &Node, index: Index) -> Index {
    let deadline = Instant::now() + BACKUP_WAIT_MAX;
    while node.redelivery.settler.is_started() {
        let machine = node.state_machine.lock();
        let applied = Index(machine.applied_index());
        let held = machine.held_pops();
        let visible_index = index.0 + machine.cluster().index_offset();
        drop(machine);
        let has_earlier =
            held.iter().flat_map(HeldPops::iter).any(|it| it.1.index <= visible_index);
        if applied >= index && !has_earlier || Instant::now() >= deadline {
            return applied.max(index);
        }
        thread::sleep(INTERVAL / 2);
    }
    index
}

/// Silence counts only while writes are executed. Otherwise the client may be waiting, on another
/// connection, for a write that is going to fail.
fn silent_since(node: &Node, serving_since: Option<Instant>, now: Instant) -> SilentSince {
    let since = |silence| serving_since.filter(|it| now - *it >= silence).map(|_| now - silence);
    let is_leaving =
        stopping::is_leaving(node) || node.server.read(|it| it.gateway().expects_removal());
    SilentSince {
        usual: since(SILENCE),
        strict: since(if is_leaving { STRICT_SILENCE_WHILE_LEAVING } else { STRICT_SILENCE }),
        is_stopping: node.health() == Err(Unhealthy::Stopping),
    }
}

/// Counts and logs what a [`Settlement::Return`] has done.
fn count_returns(node: &Node, answer: Answer) {
    let Answer::Done(Reply::List(counts)) = answer else { return };
    let [Reply::Integer(returned), Reply::Integer(dropped)] = counts[..] else { return };
    node.redelivery.returned_elements.fetch_add(returned.unsigned_abs(), Relaxed);
    node.redelivery.dropped_elements.fetch_add(dropped.unsigned_abs(), Relaxed);
    let sample = |topic| node.client_warnings.count(topic, clock::now());
    if returned > 0
        && let Some(times) = sample("pops are returned")
    {
        log::info!("returned unconfirmed pops to their keys: elements={returned} times={times}");
    }
    if dropped > 0
        && let Some(times) = sample("pops are dropped")
    {
        log::warn!(
            "dropped unconfirmed pops whose key has expired or changed its type: \
             elements={dropped} times={times}"
        );
    }
}
