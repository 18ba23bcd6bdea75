//! Redelivery of pops: an element that may not have reached its client returns to its key.
//!
//! A pop commits before its reply is sent, so a server that fails in between would lose the
//! element. So the entry of a pop carries a number from its server's [`PopLedger`], and every state
//! machine *holds* the popped elements under that number.
//!
//! ```text
//!         begin               mark_received             the next pop, or `settle`
//! ledger ──────▶ in transit ───────────────▶ received ──────────────────────────▶ confirmed
//!                     │ abandon, or a crash
//!                     └────────────────────▶ not in the ledger ───── `settle` ──▶ returned
//! ```
//!
//! No message reports a lost reply. Instead, [`PopLedger::settle`] periodically compares the held
//! pops with the ledger, and returns those that the ledger does not know. That one rule covers a
//! closed connection, a restart, and a pop that commits long after its client got `UNKNOWN`. The
//! leader returns the pops of the servers that cannot do so themselves.
//!
//! Invariants:
//!
//! - Only a pop that was marked as received is confirmed. So no element is lost.
//! - The ledger knows a received pop for as long as it is held. So only a failure returns one.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use super::{Contact, Server};
use crate::kv::commands::Settlement;
use crate::kv::request::{PopHold, Statement};
use crate::kv::store::{HeldPop, HeldPops, Host, PopId};
use crate::raft::types::ServerId;
use crate::server::gateway::ClientId;

/// The leader returns any pop that has been held for this long. Its server may be in contact and
/// yet unable to settle it, for example because its disk hangs.
pub(crate) const HELD_MS_MAX: u64 = 30_000;

/// A server renews a pop of a slow reader at this age, so that the leader does not return it.
const RENEWED_AFTER_MS: u64 = HELD_MS_MAX / 3;

/// The most confirmations that ride on one pop.
const CONFIRMATIONS_PER_POP_MAX: usize = 256;

/// One settlement takes no further pop once it has this much, which keeps its entry fast.
const SETTLED_BYTES_MAX: u64 = 4 * 1024 * 1024;

/// What one incarnation of a server knows about the pops of its clients.
#[derive(Debug, Default)]
pub(crate) struct PopLedger {
    last_number: u64,
    /// The pops whose replies may yet reach their clients, each with its size.
    in_transit: BTreeMap<u64, (ClientId, usize)>,
    in_transit_bytes: usize,
    /// The pops that were received since the last call to `settle`.
    newly_received: BTreeSet<u64>,
    /// Those that were received earlier, and may still be held.
    received: BTreeSet<u64>,
    /// The confirmations that wait for the next pop.
    unsent: Vec<u64>,
}

/// What a server knows about its cluster when it settles pops.
pub(crate) struct SettlementContext {
    own: Host,
    now_ms: u64,
    /// On the leader, the members that have not fallen silent.
    pub(super) live_servers: Option<BTreeSet<u32>>,
    /// The clients that can still get their replies, however long that takes.
    pub(crate) reachable_clients: BTreeSet<ClientId>,
}

impl PopLedger {
    /// Numbers a client's pop. Returns what its entry must carry.
    pub(crate) fn begin(&mut self, client: ClientId, statements: &[Statement]) -> PopHold {
        let pops = statements.iter().filter(|it| it.pops());
        let bytes = pops.map(|it| HeldPop::OVERHEAD_BYTES + it.bytes()).sum();
        self.in_transit_bytes += bytes;
        self.last_number += 1;
        self.in_transit.insert(self.last_number, (client, bytes));
        let first = self.unsent.len().saturating_sub(CONFIRMATIONS_PER_POP_MAX);
        PopHold { number: self.last_number, confirmed: self.unsent.drain(first..).collect() }
    }

    /// The memory of the pops in transit, here and in the store, apart from their elements.
    pub(crate) fn in_transit_bytes(&self) -> usize {
        self.in_transit_bytes
    }

    /// The client has received the reply, or the pop is dropped for a reason that was logged.
    pub(crate) fn mark_received(&mut self, number: u64) {
        self.end_transit(number);
        self.newly_received.insert(number);
        self.unsent.push(number);
    }

    /// The client will get no element from this pop, or nobody can know whether it has.
    pub(crate) fn abandon(&mut self, number: u64) {
        self.end_transit(number);
    }

    fn end_transit(&mut self, number: u64) {
        self.in_transit_bytes -= self.in_transit.remove(&number).map_or(0, |(_, bytes)| bytes);
    }

    /// Whether any pop has begun.
    pub(crate) fn was_used(&self) -> bool {
        self.last_number > 0
    }

    /// The clients that have pops in transit.
    pub(crate) fn clients(&self) -> BTreeSet<ClientId> {
        self.in_transit.values().map(|(client, _)| *client).collect()
    }

    /// What to propose, in order. `held` must have been read after the previous call, so that it
    /// shows every pop that was received before that call and is not settled.
    pub(crate) fn settle(
        &mut self,
        held: &[HeldPops],
        context: &SettlementContext,
    ) -> Vec<Settlement> {
        let (mut confirmed, mut returned, mut renewed) = (Vec::new(), Vec::new(), Vec::new());
        for (id, pop) in held.iter().flat_map(HeldPops::iter) {
            let is_own = id.host == context.own;
            if is_own && self.received.contains(&id.number) {
                confirmed.push((id, pop));
            } else if is_own && self.newly_received.contains(&id.number) {
                // Its confirmation will probably ride on another pop.
            } else if is_own && self.can_still_arrive(id.number, context) {
                if context.now_ms.saturating_sub(pop.popped_ms) > RENEWED_AFTER_MS {
                    renewed.push((id, pop));
                }
            } else if self.is_abandoned(id, context.own) || context.leader_must_return(id, pop) {
                returned.push((id, pop));
            }
        }
        self.unsent.retain(|number| self.newly_received.contains(number));
        self.received = std::mem::take(&mut self.newly_received);
        self.received.extend(confirmed.iter().map(|(id, _)| id.number));
        let confirm = next_batch(confirmed).map(Settlement::Confirm);
        let renew = next_batch(renewed).map(Settlement::Renew);
        [confirm, next_batch(returned).map(Settlement::Return), renew]
            .into_iter()
            .flatten()
            .collect()
    }

    fn can_still_arrive(&self, number: u64, context: &SettlementContext) -> bool {
        let pop = self.in_transit.get(&number);
        pop.is_some_and(|(client, _)| context.reachable_clients.contains(client))
    }

    /// Whether a pop that was not received is one of this server's that never will be.
    fn is_abandoned(&self, PopId { host, number }: PopId, own: Host) -> bool {
        let is_in_transit = host == own && self.in_transit.contains_key(&number);
        host.server == own.server && !is_in_transit
    }
}

impl SettlementContext {
    fn leader_must_return(&self, id: PopId, pop: &HeldPop) -> bool {
        let Some(live_servers) = &self.live_servers else { return false };
        let is_overdue = self.now_ms.saturating_sub(pop.popped_ms) > HELD_MS_MAX;
        is_overdue || !live_servers.contains(&id.host.server)
    }
}

impl Server {
    pub(crate) fn settlement_context(&self) -> SettlementContext {
        let id = self.raft.id();
        let is_live = |server: &_| self.contact(*server).is_some_and(|it| it != Contact::Silent);
        // A new leader has yet to make peers of the servers that do not vote.
        let placed = self.roster().iter().map(|record| ServerId(record.server));
        let live =
            || self.raft.peers().chain([id]).chain(placed).filter(is_live).map(|it| it.0).collect();
        SettlementContext {
            own: Host { server: id.0, incarnation: self.gateway.incarnation() },
            now_ms: self.log_time().0,
            live_servers: self.raft.is_leader().then(live),
            reachable_clients: BTreeSet::new(),
        }
    }
}

/// The pops for one entry. The latest go first, because that is the order in which pops are undone.
fn next_batch(mut pops: Vec<(PopId, &HeldPop)>) -> Option<Vec<PopId>> {
    pops.sort_by_key(|(_, pop)| Reverse(pop.index));
    let (mut ids, mut bytes) = (Vec::new(), 0);
    for (id, pop) in pops {
        ids.push(id);
        bytes += pop.memory_bytes();
        if bytes >= SETTLED_BYTES_MAX {
            break;
        }
    }
    ids.dedup();
    (!ids.is_empty()).then_some(ids)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kv::request::{Action, Call};

    /// Each held pop has a copy of its key.
    #[test]
    fn the_pops_in_transit_are_counted_with_their_keys() {
        let call = Call::new(b"LPOP", vec![vec![0; 100_000].into()], 0);
        let pop = [Statement::in_first(Action::Call(call.expect("it is in the table")))];
        let mut ledger = PopLedger::default();
        (0..3).for_each(|_| drop(ledger.begin(ClientId(1), &pop)));
        assert_eq!(ledger.in_transit_bytes() / 100_000, 3);
        ledger.mark_received(1);
        ledger.abandon(2);
        assert_eq!(ledger.in_transit_bytes() / 100_000, 1);
    }
}
