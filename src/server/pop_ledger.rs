//! Redelivery of pops: an element that may not have reached its client returns to its key.
//!
//! A pop commits before its reply is sent, so a server that fails in between would lose the
//! element. So the entry of a pop carries a number from its server's [`PopLedger`], and every state
//! machine *holds* the popped elements under that number.
//!
//! ```text
//!         begin               mark_received            the next write, or `settle`
//! ledger ──────▶ in transit ───────────────▶ received ──────────────────────────▶ confirmed
//!                     │ abandon, or a crash
//!                     └────────────────────▶ not in the ledger ───── `settle` ──▶ returned
//! ```
//!
//! No message reports a lost reply. Instead, [`PopLedger::settle`] periodically compares the held
//! pops with the ledger, and returns those that the ledger does not know. That one rule covers a
//! closed connection, a restart, and a pop that commits long after its client got `UNKNOWN`. The
//! leader returns the pops of a server that has died, and after [`HELD_MS_MAX`] those of a server
//! that is merely silent. A silent server may only be stalled, and still deliver its replies.
//!
//! Invariants:
//!
//! - Only a pop that was marked as received is confirmed. So no element is lost.
//! - The ledger knows a received pop for as long as it is held. So only a failure returns one.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use super::{Contact, Server};
use crate::kv::commands::Settlement;
use crate::kv::request::Statement;
use crate::kv::store::{HeldPop, HeldPops, Host, PopId};
use crate::raft::types::ServerId;
use crate::server::gateway::ClientId;

/// The leader returns the pops of another server once they have all been held for this long. That
/// server may be frozen or cut off, or in contact and yet unable to settle them.
pub(crate) const HELD_MS_MAX: u64 = 30_000;

/// A server renews a pop of a slow reader at this age, so that the leader does not return it.
pub(crate) const RENEWED_AFTER_MS: u64 = HELD_MS_MAX / 3;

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
}

/// What a server knows about its cluster when it settles pops.
pub(crate) struct SettlementContext {
    own: Host,
    now_ms: u64,
    /// On the leader, the servers whose processes have ended.
    dead_servers: BTreeSet<u32>,
    /// This server leads, and the others have had time to settle their pops since the last outage.
    pub(crate) returns_overdue_pops: bool,
    /// The clients that can still get their replies, however long that takes.
    pub(crate) reachable_clients: BTreeSet<ClientId>,
}

/// The result of [`PopLedger::settle`].
pub(crate) struct Decisions {
    /// What to propose, in order.
    pub(crate) settlements: Vec<Settlement>,
    /// The clients with a pop in transit that is older than [`RENEWED_AFTER_MS`].
    pub(crate) clients_with_old_pops: BTreeSet<ClientId>,
}

impl PopLedger {
    /// Returns the number under which a client's pop is to be held. The first is 1.
    pub(crate) fn begin(&mut self, client: ClientId, statements: &[Statement]) -> u64 {
        let pops = statements.iter().filter(|it| it.pops());
        let bytes = pops.map(|it| HeldPop::OVERHEAD_BYTES + it.bytes()).sum();
        self.in_transit_bytes += bytes;
        self.last_number += 1;
        self.in_transit.insert(self.last_number, (client, bytes));
        self.last_number
    }

    /// The memory of the pops in transit, here and in the store, apart from their elements.
    pub(crate) fn in_transit_bytes(&self) -> usize {
        self.in_transit_bytes
    }

    /// The client has received the reply, or the pop is dropped for a reason that was logged.
    pub(crate) fn mark_received(&mut self, number: u64) {
        self.end_transit(number);
        self.newly_received.insert(number);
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

    /// Decides about each held pop. `held` must have been read after the previous call, so that it
    /// shows every pop that was received before that call and is not settled.
    pub(crate) fn settle(&mut self, held: &[HeldPops], context: &SettlementContext) -> Decisions {
        let mut confirmed = Vec::new();
        let mut renewed = Vec::new();
        let mut returned = Vec::new();
        let mut clients_with_old_pops = BTreeSet::new();
        let overdue_hosts = context.overdue_hosts(held);
        for (id, pop) in held.iter().flat_map(HeldPops::iter) {
            let is_own = id.host == context.own;
            if is_own && self.received.contains(&id.number) {
                confirmed.push((id, pop));
            } else if is_own && self.newly_received.contains(&id.number) {
                // The next write of its connection will probably carry the confirmation.
            } else if is_own && let Some(client) = self.client_in_transit(id.number) {
                if context.age_ms(pop) > RENEWED_AFTER_MS {
                    clients_with_old_pops.insert(client);
                    if context.reachable_clients.contains(&client) {
                        renewed.push((id, pop));
                    }
                }
            } else {
                let is_abandoned = id.host.server == context.own.server;
                let has_died = context.dead_servers.contains(&id.host.server);
                if is_abandoned || has_died || overdue_hosts.contains(&id.host) {
                    returned.push((id, pop));
                }
            }
        }
        self.received = std::mem::take(&mut self.newly_received);
        self.received.extend(confirmed.iter().map(|(id, _)| id.number));
        let settlements = [
            next_batch(confirmed).map(Settlement::Confirm),
            next_batch(renewed).map(Settlement::Renew),
            next_batch(returned).map(Settlement::Return),
        ];
        Decisions {
            settlements: settlements.into_iter().flatten().collect(),
            clients_with_old_pops,
        }
    }

    fn client_in_transit(&self, number: u64) -> Option<ClientId> {
        self.in_transit.get(&number).map(|(client, _)| *client)
    }
}

impl SettlementContext {
    fn age_ms(&self, pop: &HeldPop) -> u64 {
        self.now_ms.saturating_sub(pop.popped_ms)
    }

    /// The servers whose newest pop is overdue. If each pop returned as soon as it was overdue, the
    /// oldest would return first, and a list would get its elements back in reverse.
    fn overdue_hosts(&self, held: &[HeldPops]) -> BTreeSet<Host> {
        let mut is_overdue: BTreeMap<Host, bool> = BTreeMap::new();
        if self.returns_overdue_pops {
            for (id, pop) in held.iter().flat_map(HeldPops::iter) {
                *is_overdue.entry(id.host).or_insert(true) &= self.age_ms(pop) > HELD_MS_MAX;
            }
        }
        is_overdue.into_iter().filter(|(_, is_overdue)| *is_overdue).map(|(host, _)| host).collect()
    }
}

impl Server {
    /// The hosts of the `refusing` servers have refused the last attempt to connect to them.
    pub(crate) fn settlement_context(&self, refusing: &[ServerId]) -> SettlementContext {
        let is_leader = self.raft.is_leader();
        // A server whose own connection still works is alive, whatever a firewall has answered.
        let is_silent = |server| self.contact(server).is_none_or(|it| it == Contact::Silent);
        let suspects = refusing.to_vec();
        let dead_servers = suspects.into_iter().filter(|server| is_leader && is_silent(*server));
        SettlementContext {
            own: Host { server: self.raft.id().0, incarnation: self.gateway.incarnation() },
            now_ms: self.log_time().0,
            dead_servers: dead_servers.map(|server| server.0).collect(),
            returns_overdue_pops: is_leader,
            reachable_clients: BTreeSet::new(),
        }
    }
}

/// The pops for one entry. The latest go first, because that is the order in which pops are undone.
fn next_batch(mut pops: Vec<(PopId, &HeldPop)>) -> Option<Vec<PopId>> {
    pops.sort_by_key(|(_, pop)| Reverse(pop.index));
    let mut ids = Vec::new();
    let mut bytes = 0;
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
        assert_eq!([(); 3].map(|()| ledger.begin(ClientId(1), &pop)), [1, 2, 3]);
        assert_eq!(ledger.in_transit_bytes() / 100_000, 3);
        ledger.mark_received(1);
        ledger.abandon(2);
        assert_eq!(ledger.in_transit_bytes() / 100_000, 1);
    }
}
