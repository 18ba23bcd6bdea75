//! The state machine of one waiting client.

use std::collections::BTreeSet;

use super::lock::LockWait;
use super::queues::{Queues, Source, Ticket};
use super::{Order, WaiterRequest};
use crate::kv::commands::{BlockingCall, LockRequest, Supply};
use crate::kv::database::Database;
use crate::kv::reply::Reply;
use crate::server::Unhealthy;
use crate::server::coverage::{self, Branch};
use crate::server::gateway::Answer;
use crate::server::gateway::{ClientId, Refusal};

pub(super) const UNBLOCKED: &str = "UNBLOCKED client unblocked via CLIENT UNBLOCK";
const GROUP_IS_GONE: &str =
    "NOGROUP the consumer group this client was blocked on no longer exists";

/// Why a wait must end although there is no element.
#[derive(Clone, Copy, Debug)]
pub(super) enum Interruption {
    /// The timeout, or CLIENT UNBLOCK.
    Timeout,
    /// CLIENT UNBLOCK ERROR
    Error,
    Unhealthy(Unhealthy),
}

/// The request that a waiter has at the gateway.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum InFlight {
    /// The linearizable read of what `$` stands for.
    LastIds,
    LocalRead,
    LinearizableRead,
    Attempt,
}

/// One client, from its command to the answer.
#[derive(Clone, Debug)]
pub(super) struct Waiter {
    pub(super) client: ClientId,
    pub(super) deadline_ms: Option<u64>,
    ticket: Ticket,
    database: Database,
    call: BlockingCall,
    /// For LOCK. It decides the steps of such a waiter, which has no sources.
    pub(super) lock: Option<LockWait>,
    /// One for each key of the call, once every `$` is resolved.
    sources: Vec<Source>,
    in_flight: Option<InFlight>,
    /// A position in `sources`, and the number of elements claimed there.
    claim: Option<(usize, usize)>,
    /// This server has applied every write that had completed when the command arrived.
    is_up_to_date: bool,
    /// The keys have all been empty at some moment since the command arrived, so null is a
    /// linearizable answer.
    has_seen_empty: bool,
    /// [`Order::Block`] has been given.
    is_blocked: bool,
    /// The local state has shown no reason for the call to fail.
    was_valid: bool,
    /// A timeout must not end the wait before one more attempt.
    pub(super) needs_last_attempt: bool,
    /// The command is pipelined behind a write.
    pub(super) follows_write: bool,
    interruption: Option<Interruption>,
    /// The answer for the client, once a request has decided it.
    answer: Option<Answer>,
}

impl Waiter {
    pub(super) fn new(
        ticket: Ticket,
        client: ClientId,
        database: Database,
        call: BlockingCall,
        deadline_ms: Option<u64>,
    ) -> Waiter {
        Waiter {
            client,
            deadline_ms,
            ticket,
            database,
            lock: LockRequest::of(call.call()).map(|request| LockWait::new(database, request)),
            call,
            sources: Vec::new(),
            in_flight: None,
            claim: None,
            is_up_to_date: false,
            has_seen_empty: false,
            is_blocked: false,
            was_valid: false,
            needs_last_attempt: false,
            follows_write: false,
            interruption: None,
            answer: None,
        }
    }

    pub(super) fn is_blocked(&self) -> bool {
        self.is_blocked
    }

    /// Each queue that the waiter has entered, and how many of its elements it has claimed.
    pub(super) fn claims(&self) -> impl Iterator<Item = (&Source, usize)> {
        let claimed = |at| self.claim.filter(|claim| claim.0 == at).map_or(0, |claim| claim.1);
        self.sources.iter().enumerate().map(move |(at, source)| (source, claimed(at)))
    }

    /// Enters the queues, unless a `$` must be resolved first. Returns the request to submit.
    pub(super) fn start(&mut self, queues: &mut Queues) -> WaiterRequest {
        if let Some(read) = self.call.unresolved() {
            self.in_flight = Some(InFlight::LastIds);
            return WaiterRequest::call(self.database, read, false);
        }
        let sources = self.call.demands().map(|(key, it)| Source::new(self.database, key, it));
        self.sources = sources.collect();
        self.sources.iter().for_each(|source| queues.enter(source, self.ticket));
        self.in_flight = Some(InFlight::LocalRead);
        WaiterRequest::barrier(true)
    }

    /// Returns `false` if the wait has been interrupted before.
    pub(super) fn interrupt(&mut self, interruption: Interruption) -> bool {
        let is_first = self.interruption.is_none();
        self.interruption.get_or_insert(interruption);
        is_first
    }

    /// The attempt will never be submitted, so the next step ends the wait.
    pub(super) fn withdraw_attempt(&mut self, unhealthy: Unhealthy) {
        self.in_flight = None;
        self.interruption = Some(Interruption::Unhealthy(unhealthy));
    }

    /// Takes the answer to the request in flight.
    pub(super) fn answered(&mut self, answer: Answer, queues: &mut Queues) {
        if let Some(lock) = &mut self.lock {
            return lock.answered(answer);
        }
        let Some(request) = self.in_flight.take() else { return };
        self.release_claim(queues);
        let answer = match answer {
            Answer::Deferred(read) => Answer::Done(read.run()),
            answer => answer,
        };
        // An attempt with an unknown outcome may have taken an element, so it is never repeated.
        let Answer::Done(outcome) = answer else { return self.answer = Some(answer) };
        match (request, outcome) {
            (InFlight::LastIds, outcome) => self.resolve(outcome),
            (InFlight::LocalRead, _) => {}
            (InFlight::LinearizableRead, _) => self.is_up_to_date = true,
            (InFlight::Attempt, Reply::Nothing | Reply::NullList) => {
                coverage::reached(Branch::PopFoundNothing);
                self.is_up_to_date = true;
                self.has_seen_empty = true;
            }
            (InFlight::Attempt, outcome) => {
                self.answer = self.final_outcome(outcome, queues).map(Answer::Done);
            }
        }
    }

    fn resolve(&mut self, last_ids: Reply) {
        match &last_ids {
            Reply::List(ids) => self.call.resolve(ids),
            _ => self.answer = Some(Answer::Done(last_ids)),
        }
        self.is_up_to_date = true;
    }

    /// What the client gets for an attempt that has not returned null. `None` if it goes on
    /// waiting, because a key has changed its type between the wake-up and the attempt.
    fn final_outcome(&self, outcome: Reply, queues: &Queues) -> Option<Reply> {
        let Some(error) = outcome.as_coded_error() else {
            return Some(outcome);
        };
        let is_wrong_type = error.starts_with(b"WRONGTYPE");
        if !self.is_blocked || !is_wrong_type && !error.starts_with(b"NOGROUP") {
            return Some(outcome);
        }
        let blames_destination = self.call.is_move() && !self.is_empty(queues);
        blames_destination.then_some(outcome)
    }

    /// Decides what happens next. Waiters must take their steps in the order of their tickets.
    pub(super) fn step(&mut self, queues: &mut Queues) -> Option<Order> {
        if let Some(lock) = &mut self.lock {
            let order = lock.step(self.interruption)?;
            return if order == Order::Block { self.block() } else { Some(order) };
        }
        if self.in_flight.is_some() {
            // A waiter that is busy with a read keeps its turn.
            self.claim(queues);
            return None;
        }
        if let Some(order) = self.ending(queues) {
            return Some(order);
        }
        if self.sources.is_empty() {
            return Some(Order::Submit(self.start(queues)));
        }
        let is_valid = self.supplies(queues).all(|supply| matches!(supply, Supply::Elements(_)));
        self.was_valid |= is_valid;
        // Until the client is blocked, a key of the wrong type is an error, which the attempt gets.
        if self.claim(queues) || !is_valid && !self.is_blocked && !self.has_seen_empty {
            return Some(self.attempt(queues));
        }
        if !self.is_up_to_date {
            if self.call.announces_consumer() {
                return Some(self.attempt(queues));
            }
            self.in_flight = Some(InFlight::LinearizableRead);
            return Some(Order::Submit(WaiterRequest::barrier(false)));
        }
        self.has_seen_empty |= self.is_empty(queues);
        if self.interruption.is_some() {
            // Elements that others have claimed are still there, so only an attempt can say null.
            return self.ending(queues).or_else(|| Some(self.attempt(queues)));
        }
        self.block()
    }

    fn block(&mut self) -> Option<Order> {
        (!std::mem::replace(&mut self.is_blocked, true)).then_some(Order::Block)
    }

    /// The order that ends the wait, if it is over. No request may be in flight.
    fn ending(&mut self, queues: &Queues) -> Option<Order> {
        let done = |outcome| Some(Order::Finish(Answer::Done(outcome)));
        if let Some(answer) = self.answer.take() {
            let trouble = trouble_behind(&answer).filter(|_| self.is_blocked);
            return Some(trouble.map_or(Order::Finish(answer), Order::Dismiss));
        }
        let is_gone = |supply: &Supply| matches!(supply, Supply::NotStream | Supply::NoGroup);
        match (self.supplies(queues).find(is_gone), self.interruption) {
            (Some(Supply::NotStream), _) if self.is_blocked => done(Reply::wrong_type()),
            // A client that is not blocked yet may only have seen an old state, so it gets the code
            // that a new command would get.
            (Some(_), _) if self.is_blocked || self.was_valid && self.is_up_to_date => {
                done(Reply::error(GROUP_IS_GONE))
            }
            (_, Some(Interruption::Timeout)) if self.has_seen_empty && !self.needs_last_attempt => {
                done(Reply::NullList)
            }
            (_, Some(Interruption::Error)) => done(Reply::error(UNBLOCKED)),
            (_, Some(Interruption::Unhealthy(unhealthy))) => Some(Order::Dismiss(unhealthy)),
            (_, Some(Interruption::Timeout) | None) => None,
        }
    }

    /// A blocked client ignores the keys that have another type, so its attempt leaves them out.
    fn attempt(&mut self, queues: &mut Queues) -> Order {
        self.in_flight = Some(InFlight::Attempt);
        self.needs_last_attempt &= self.interruption.is_none();
        self.set_in_line(queues, false);
        let is_kept: Vec<bool> = self.supplies(queues).map(|it| it != Supply::WrongType).collect();
        let call = match self.is_blocked && is_kept.contains(&false) && is_kept.contains(&true) {
            true => self.call.narrowed(&is_kept),
            false => self.call.call().clone(),
        };
        // An XREAD of a state that is up to date is linearizable.
        Order::Submit(WaiterRequest::call(self.database, call, self.is_up_to_date))
    }

    /// Claims elements of the first key that has unclaimed ones. Returns whether it has a claim.
    fn claim(&mut self, queues: &mut Queues) -> bool {
        if self.claim.is_none() && self.in_flight != Some(InFlight::Attempt) {
            let claim = |(at, source)| Some((at, queues.claim(source, self.call.count())?));
            self.claim = self.sources.iter().enumerate().find_map(claim);
            if self.claim.is_some() {
                self.set_in_line(queues, false);
            }
        }
        self.claim.is_some()
    }

    /// Returns to the line, at the place that the waiter has had from the start.
    fn release_claim(&mut self, queues: &mut Queues) {
        if let Some((at, claimed)) = self.claim.take() {
            queues.release(&self.sources[at], claimed);
        }
        self.set_in_line(queues, true);
    }

    /// Wakes the first in line for each of this waiter's keys that has unclaimed elements.
    pub(super) fn pass_on(&self, queues: &Queues, woken: &mut BTreeSet<Ticket>) {
        woken.extend(self.sources.iter().filter_map(|source| queues.next_to_wake(source)));
    }

    /// Leaves all queues.
    pub(super) fn leave(&mut self, queues: &mut Queues, woken: &mut BTreeSet<Ticket>) {
        self.release_claim(queues);
        self.sources.iter().for_each(|source| queues.leave(source, self.ticket));
        self.pass_on(queues, woken);
    }

    fn set_in_line(&self, queues: &mut Queues, is_in_line: bool) {
        self.sources.iter().for_each(|it| queues.set_in_line(it, self.ticket, is_in_line));
    }

    fn supplies(&self, queues: &Queues) -> impl Iterator<Item = Supply> {
        self.sources.iter().map(|source| queues.supply(source))
    }

    fn is_empty(&self, queues: &Queues) -> bool {
        self.supplies(queues).all(|supply| supply.elements() == 0)
    }
}

/// A refusal can show that the server is unhealthy before a tick does.
fn trouble_behind(answer: &Answer) -> Option<Unhealthy> {
    match answer {
        Answer::Refused(Refusal::Stopping) => Some(Unhealthy::Stopping),
        Answer::Refused(Refusal::NoLeader { .. }) => Some(Unhealthy::CutOff),
        Answer::Refused(Refusal::Behind) => Some(Unhealthy::Behind),
        _ => None,
    }
}
