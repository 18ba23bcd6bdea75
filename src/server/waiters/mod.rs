//! The clients that wait at this server: for BLPOP and its kin, or XREAD and XREADGROUP with BLOCK.
//! A client in LOCK has the same driver and timeouts, but takes the steps in `lock.rs`.
//!
//! Waiting is not replicated. Every server applies every push, so the client's own server sees when
//! a key has something. It then makes an *attempt*: it submits the command, which in the state
//! machine never blocks. The log alone decides who gets an element. If a client of another server
//! was first, the attempt returns null, and the waiter goes on waiting with its old place in line.
//!
//! ```text
//!           nothing there              nothing there             timeout, UNBLOCK
//! join ─▶ local read ───────▶ linearizable read ───────▶ blocked ────────────────▶ null
//!             │                       │                   │   ▲
//!             │ elements              │ elements          │   │ null
//!             └───────────────────────┴──────────▶ attempt ◀──┘
//!                                                     └───────────▶ its outcome, or unknown
//! ```
//!
//! The two reads return nothing of interest. Each makes the applier run, which reports the state of
//! the waiter's keys to [`Waiters::observe`]. The first is local, so a busy queue costs one entry
//! per pop and no ReadIndex round. The second makes sure that the keys are not empty merely because
//! this server lags: null is a linearizable answer like any other. An XREADGROUP that announces its
//! consumer makes an attempt in place of the second read.
//!
//! A waiter that is woken *claims* the elements that it will take. Only unclaimed elements wake the
//! next in line. So one element causes one attempt per server, and a hundred cause a hundred at
//! once.
//!
//! Invariants:
//!
//! - A waiter has at most one request in flight, and is not answered while it has. A timeout
//!   therefore never hides an element that an attempt has taken.
//! - After [`Waiters::take_orders`], no waiter without a claim has a key with unclaimed elements.
//!
//! Like the gateway, [`Waiters`] is a plain value without a clock or a socket. Its driver calls:
//!
//! | when | method |
//! |---|---|
//! | a client's blocking command is next, and its earlier requests are answered | `join` |
//! | tasks have been executed, before their answers are taken | `observe`, `observe_locks` |
//! | the gateway has an answer for a client that is waiting | `answered` |
//! | a tick has passed | `tick` |
//! | CLIENT UNBLOCK; the client has disconnected | `unblock`; `leave` |
//! | the server or a majority is about to stop | `pause_pops`, then `dismiss_paused` |
//! | after any of these | `take_orders` |

mod lock;
mod queues;
#[cfg(test)]
mod tests;
mod waiter;

use std::collections::{BTreeMap, BTreeSet};

use self::queues::{Queues, Ticket};
use self::waiter::{Interruption, Waiter};
use super::Unhealthy;
use crate::kv::StateMachine;
use crate::kv::commands::BlockingCall;
use crate::kv::database::Database;
use crate::kv::request::{Action, Annotations, Call, Cost, Proposal, Query, Statement};
use crate::kv::store::Event;
use crate::kv::store::leases::{LeaseId, LockName, LockResult};
use crate::server::gateway::{Answer, ClientId, Request};

/// What the driver must do for a client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Order {
    /// Submit this to the gateway for the client, and pass its answer to [`Waiters::answered`].
    Submit(WaiterRequest),
    /// Show the client as blocked: its keys have nothing for it.
    Block,
    /// The wait is over, and this is the answer to the client's command.
    Finish(Answer),
    /// The wait is over, because this server may never see the element. Nothing was taken. Make the
    /// client connect again, or to another server.
    Dismiss(Unhealthy),
}

/// A request that is made for a waiter.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct WaiterRequest {
    /// A read, or the attempt of a command that writes.
    pub(crate) statement: Statement,
    /// It is a read of the local state.
    pub(crate) is_stale: bool,
}

/// Which blocking pops go on waiting although their keys have elements. A refusal would be an error
/// for their programs, whereas a pause is not.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Pause {
    /// Those that are not pipelined behind a write.
    pub(crate) plain: bool,
    /// Those that are. If one is dismissed, a library may send its whole pipeline again.
    pub(crate) pipelined: bool,
}

impl Pause {
    fn applies_to(self, waiter: &Waiter) -> bool {
        if waiter.follows_write { self.pipelined } else { self.plain }
    }
}

/// The clients that wait at one server.
#[derive(Clone, Debug, Default)]
pub(crate) struct Waiters {
    waiters: BTreeMap<Ticket, Waiter>,
    tickets: BTreeMap<ClientId, Ticket>,
    last_ticket: Ticket,
    queues: Queues,
    /// The waiters in LOCK.
    locks: BTreeSet<((LeaseId, LockName), Ticket)>,
    /// The timeouts that have not passed, in the driver's milliseconds.
    deadlines: BTreeSet<(u64, Ticket)>,
    /// The waiters that may have a next step.
    runnable: BTreeSet<Ticket>,
    pause: Pause,
    /// The attempts that have not been submitted because of that. They count as in flight.
    paused_attempts: BTreeMap<Ticket, WaiterRequest>,
}

impl WaiterRequest {
    fn call(database: Database, call: Call, is_stale: bool) -> WaiterRequest {
        WaiterRequest { statement: Statement { database, action: Action::Call(call) }, is_stale }
    }

    /// A read that only makes the applier run.
    fn barrier(is_stale: bool) -> WaiterRequest {
        let action = Action::Query(Query::AppliedIndex);
        WaiterRequest { statement: Statement { database: Database::FIRST, action }, is_stale }
    }

    /// Whether it is an attempt that may take an element.
    pub(crate) fn writes(&self) -> bool {
        matches!(&self.statement.action, Action::Call(call) if call.writes())
    }

    /// The request as the gateway takes it. `revision` is that of the user who has authorized it.
    pub(crate) fn encode(self, revision: u64, mut annotations: Annotations) -> Request {
        if self.writes() {
            let proposal = Proposal::Single(self.statement);
            annotations.limit = annotations.limit.filter(|_| proposal.drains());
            Request::annotated(&proposal, revision, Cost::of(&proposal), &annotations)
        } else if self.is_stale {
            Request::stale_read(self.statement)
        } else {
            Request::read(self.statement)
        }
    }
}

impl Waiters {
    /// Whether nobody waits. No other method then needs to be called but `join`.
    pub(crate) fn is_empty(&self) -> bool {
        self.waiters.is_empty()
    }

    /// Whether any client has ever waited.
    pub(crate) fn was_used(&self) -> bool {
        self.last_ticket.0 > 0
    }

    /// Whether the client waits. The gateway's answers for it then belong to `answered`.
    pub(crate) fn contains(&self, client: ClientId) -> bool {
        self.tickets.contains_key(&client)
    }

    /// How many clients have had an [`Order::Block`] and still wait.
    pub(crate) fn blocked_count(&self) -> usize {
        self.waiters.values().filter(|waiter| waiter.is_blocked()).count()
    }

    /// Puts a client at the end of the line for its keys. Returns its first request, which is
    /// treated like an [`Order::Submit`].
    pub(crate) fn join(
        &mut self,
        client: ClientId,
        database: Database,
        call: BlockingCall,
        now_ms: u64,
    ) -> WaiterRequest {
        self.last_ticket.0 += 1;
        let ticket = self.last_ticket;
        assert!(self.tickets.insert(client, ticket).is_none(), "a client waits for one command");
        // The clock is rounded down, so the extra millisecond keeps a timeout from being early.
        let deadline_ms = call.timeout_ms().map(|timeout_ms| now_ms.saturating_add(timeout_ms + 1));
        self.deadlines.extend(deadline_ms.map(|deadline_ms| (deadline_ms, ticket)));
        let mut waiter = Waiter::new(ticket, client, database, call, deadline_ms);
        let request = waiter.start(&mut self.queues);
        self.locks.extend(waiter.lock.as_ref().map(|lock| (lock.subject(), ticket)));
        self.waiters.insert(ticket, waiter);
        request
    }

    /// Makes the client's answer the outcome of an attempt, even if its wait times out. The applier
    /// then sees the read that the answer comes from, as client-side caching needs.
    pub(crate) fn end_with_attempt(&mut self, client: ClientId) {
        if let Some(waiter) = self.tickets.get(&client).and_then(|it| self.waiters.get_mut(it)) {
            waiter.needs_last_attempt = true;
        }
    }

    /// Notes that the client's command is pipelined behind a write. See [`Pause::pipelined`].
    pub(crate) fn mark_as_pipelined(&mut self, client: ClientId) {
        if let Some(waiter) = self.tickets.get(&client).and_then(|it| self.waiters.get_mut(it)) {
            waiter.follows_write = true;
        }
    }

    /// Takes the state after a batch of tasks, with the events of that batch. `is_restored` says
    /// that a snapshot has replaced the state, which changes keys without events.
    pub(crate) fn observe(&mut self, machine: &StateMachine, events: &[Event], is_restored: bool) {
        if is_restored {
            self.queues.invalidate(|_| true);
            let subjects = self.locks.iter().map(|(subject, _)| subject);
            let results = subjects.filter_map(|(lease, lock)| machine.lock_result(lock, *lease));
            self.observe_locks(&results.collect::<Vec<_>>());
        }
        self.queues.observe_events(events);
        self.queues.refresh(machine, &mut self.runnable);
    }

    /// Takes what a batch of tasks has decided about locks. Call it before `observe`.
    pub(crate) fn observe_locks(&mut self, results: &[LockResult]) {
        for result in results {
            let with = |ticket| ((result.lease, result.lock.clone()), Ticket(ticket));
            for (_, ticket) in self.locks.range(with(0)..=with(u64::MAX)) {
                let lock = self.waiters.get_mut(ticket).and_then(|waiter| waiter.lock.as_mut());
                lock.expect("a waiter leaves nothing behind").observe(result);
                self.runnable.insert(*ticket);
            }
        }
    }

    /// Takes the gateway's answer to the request that the client has in flight.
    pub(crate) fn answered(&mut self, client: ClientId, answer: Answer) {
        let Some(ticket) = self.tickets.get(&client) else { return };
        let waiter = self.waiters.get_mut(ticket).expect("a ticket belongs to a waiter");
        waiter.answered(answer, &mut self.queues);
        self.runnable.insert(*ticket);
        // What the waiter had claimed goes to the first in line, who may be an earlier one.
        waiter.pass_on(&self.queues, &mut self.runnable);
    }

    /// Ends the waits whose timeout has passed, and all of them if the server is unhealthy: the
    /// cluster may have elements that it does not learn of. Returns whether there may be orders.
    pub(crate) fn tick(&mut self, now_ms: u64, health: Result<(), Unhealthy>) -> bool {
        let has_paused_attempts = !self.paused_attempts.is_empty();
        let mut has_ended = false;
        while let Some(&(deadline_ms, ticket)) = self.deadlines.first()
            && deadline_ms <= now_ms
        {
            self.deadlines.pop_first();
            has_ended |= self.interrupt(ticket, Interruption::Timeout);
        }
        if let Err(unhealthy) = health {
            self.dismiss_paused(unhealthy);
            // The request of a waiter that is not blocked yet has a deadline of its own.
            let blocked = self.waiters.iter().filter(|(_, waiter)| waiter.is_blocked());
            for ticket in blocked.map(|(ticket, _)| *ticket).collect::<Vec<_>>() {
                has_ended |= self.interrupt(ticket, Interruption::Unhealthy(unhealthy));
            }
        }
        has_ended || has_paused_attempts
    }

    /// The attempts that are held back are submitted once no pop is paused any more.
    pub(crate) fn pause_pops(&mut self, pause: Pause) {
        self.pause = pause;
    }

    /// Ends the waits that would have popped by now, so that their clients pop at another server.
    pub(crate) fn dismiss_paused(&mut self, unhealthy: Unhealthy) {
        for ticket in std::mem::take(&mut self.paused_attempts).into_keys() {
            let waiter = self.waiters.get_mut(&ticket).expect("a waiter leaves nothing behind");
            waiter.withdraw_attempt(unhealthy);
            self.runnable.insert(ticket);
        }
    }

    /// CLIENT UNBLOCK: ends a wait like a timeout, or with an error. Returns whether the client was
    /// waiting.
    pub(crate) fn unblock(&mut self, client: ClientId, with_error: bool) -> bool {
        let interruption = if with_error { Interruption::Error } else { Interruption::Timeout };
        let ticket = self.tickets.get(&client).copied();
        ticket.is_some_and(|ticket| self.interrupt(ticket, interruption))
    }

    /// Forgets a client that has disconnected, or whose [`Order::Submit`] the driver has declined.
    /// The elements that it has claimed go to the next in line.
    pub(crate) fn leave(&mut self, client: ClientId) {
        let Some(ticket) = self.tickets.remove(&client) else { return };
        let mut waiter = self.waiters.remove(&ticket).expect("a ticket belongs to a waiter");
        if let Some(deadline_ms) = waiter.deadline_ms {
            self.deadlines.remove(&(deadline_ms, ticket));
        }
        if let Some(lock) = &waiter.lock {
            self.locks.remove(&(lock.subject(), ticket));
        }
        self.runnable.remove(&ticket);
        self.paused_attempts.remove(&ticket);
        waiter.leave(&mut self.queues, &mut self.runnable);
    }

    /// Decides the next step of each waiter that has one, in the order of their arrival. Requests
    /// must be submitted in the order of the result.
    pub(crate) fn take_orders(&mut self) -> Vec<(ClientId, Order)> {
        let mut orders = Vec::new();
        if self.pause == Pause::default() {
            while let Some((ticket, attempt)) = self.paused_attempts.pop_first() {
                orders.push((self.waiters[&ticket].client, Order::Submit(attempt)));
            }
        }
        while let Some(ticket) = self.runnable.pop_first() {
            let waiter = self.waiters.get_mut(&ticket).expect("only a waiter is runnable");
            let client = waiter.client;
            let is_paused = self.pause.applies_to(waiter);
            let order = waiter.step(&mut self.queues);
            waiter.pass_on(&self.queues, &mut self.runnable);
            if matches!(order, Some(Order::Finish(_) | Order::Dismiss(_))) {
                self.leave(client);
            }
            match order {
                Some(Order::Submit(attempt)) if is_paused && attempt.statement.pops() => {
                    self.paused_attempts.insert(ticket, attempt);
                }
                Some(order) => orders.push((client, order)),
                None => {}
            }
        }
        orders
    }

    /// Panics unless the indexes and the queues agree with the waiters. It visits every waiter.
    pub(crate) fn check_invariants(&self) {
        assert_eq!(self.tickets.len(), self.waiters.len(), "every waiter has one ticket");
        let mut tickets = self.runnable.iter().chain(self.deadlines.iter().map(|(_, it)| it));
        assert!(tickets.all(|it| self.waiters.contains_key(it)), "a waiter leaves nothing behind");
        self.queues.check_invariants(self.waiters.values().flat_map(Waiter::claims));
    }

    /// Returns `false` if the wait has been interrupted before.
    fn interrupt(&mut self, ticket: Ticket, interruption: Interruption) -> bool {
        let waiter = self.waiters.get_mut(&ticket).expect("a ticket belongs to a waiter");
        let is_first = waiter.interrupt(interruption);
        self.runnable.extend(is_first.then_some(ticket));
        is_first
    }
}
