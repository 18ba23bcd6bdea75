//! The pop settler: confirms the held pops whose confirmations no other entry has carried, and
//! returns those that their clients may not have received.
//!
//! [`server::redelivery`](crate::server::redelivery) has the rules.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering::Relaxed;
use std::thread;
use std::time::{Duration, Instant};

use super::connection::SilentSince;
use super::receipts;
use super::resets::ResetCounts;
use crate::kv::commands::Settlement;
use crate::kv::reply::Reply;
use crate::kv::store::HeldPops;
use crate::node::clock;
use crate::node::context::Node;
use crate::raft::types::Index;
use crate::server::gateway::ClientId;
use crate::server::gateway::answer::Answer;
use crate::server::{Server, Unhealthy};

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

pub fn run(node: &Node) {
    let (mut settler, mut pause) = (Settler::default(), INTERVAL);
    loop {
        thread::sleep(pause);
        let (held, settlements) = settler.check(node);
        let count: usize = held.into_iter().map(|it| it.request_count()).sum();
        pause = match settlements.is_empty() {
            true => INTERVAL_PER_POP.mul_f64(count as f64).clamp(INTERVAL, INTERVAL_MAX),
            false => INTERVAL,
        };
        if node.has_leader() {
            settlements.into_iter().for_each(|settlement| propose(node, settlement));
        }
    }
}

#[derive(Default)]
pub struct Settler {
    /// Since when the server has been executing writes.
    serving_since: Option<Instant>,
    reset_counts: ResetCounts,
}

impl Settler {
    /// Returns the held pops, and what to propose for them.
    pub fn check(&mut self, node: &Node) -> (Vec<HeldPops>, Vec<Settlement>) {
        let redelivery = &node.redelivery;
        let (has_leader, is_outage) =
            node.server.read(|it| (it.raft().leader().is_some(), it.lacks_leader_for_long()));
        self.serving_since = (!is_outage).then(|| self.serving_since.unwrap_or_else(clock::now));
        let reachable_clients = check_clients(node, self.serving_since.filter(|_| has_leader));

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

        let mut context = node.server.read(Server::settlement_context);
        context.reachable_clients = reachable_clients;
        let settlements = redelivery.ledger.pops.lock().settle(&held, &context);
        (held, settlements)
    }
}

/// Whether a stop or a removal should wait, because a pop of this server's clients would otherwise
/// be delivered again.
pub fn has_unsettled_pops(node: &Node) -> bool {
    let is_own = |table: &HeldPops| table.iter().any(|(id, _)| id.host == node.redelivery.host);
    node.redelivery.settler.is_started()
        && node.has_leader()
        && node.state_machine.try_lock().is_none_or(|it| it.held_pops().iter().any(is_own))
}

/// Waits until the pops up to `index` are settled. A backup that reaches the returned index has no
/// element that a client had received before the entry at `index`.
pub fn wait_until_settled(node: &Node, index: Index) -> Index {
    let deadline = Instant::now() + BACKUP_WAIT_MAX;
    while node.redelivery.settler.is_started() {
        let machine = node.state_machine.lock();
        let (applied, held) = (Index(machine.applied_index()), machine.held_pops());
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
/// connection, for a write that is going to fail. Returns the clients whose pops must stay held.
fn check_clients(node: &Node, serving_since: Option<Instant>) -> BTreeSet<ClientId> {
    let (now, is_stopping) = (clock::now(), node.health() == Err(Unhealthy::Stopping));
    let since = |silence| serving_since.filter(|it| now - *it >= silence).map(|_| now - silence);
    let is_leaving = is_stopping || node.server.read(|it| it.gateway().expects_removal());
    let strict = since(if is_leaving { STRICT_SILENCE_WHILE_LEAVING } else { STRICT_SILENCE });
    let silent_since = SilentSince { usual: since(SILENCE), strict, is_stopping };
    let mut clients = node.redelivery.ledger.pops.lock().clients();
    clients.retain(|id| {
        node.clients.get(*id).is_some_and(|client| {
            receipts::check(node, &client, silent_since, now);
            client.with_connection(|it| it.waits_for_reader())
        })
    });
    clients
}

/// After a failure, the next check proposes the settlement again.
fn propose(node: &Node, settlement: Settlement) {
    let answer = node.write_as_server(&settlement.into_proposal());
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
