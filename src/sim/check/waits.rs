//! Follows the clients that wait for a blocking pop, and checks their order and their timeouts.
//!
//! Whether a key had elements is for the reference model to say. So this checker also records at
//! which log indexes a server let a client sleep or made an attempt for it, and `history/waits.rs`
//! checks those decisions at the end of the run.

use super::deliveries::DeliveryChecker;
use crate::kv::StateMachine;
use crate::kv::reply::Reply;
use crate::kv::request::{Action, Query, Statement};
use crate::server::gateway::answer::Answer;
use crate::server::waiters::Order;
use crate::sim::base::{CheckResult, HOSTS_MAX, HostId, ensure, id_of};
use crate::sim::workload::BlockingPop;

/// A timeout is rounded up twice: when it is parsed, and because a clock has whole milliseconds.
const ROUNDING_MS: u64 = 2;

const TIMEOUT_IS_KEPT: &str = "A wait ends at its timeout";

/// Every wait of a run. The position of a wait is its *number*.
#[derive(Debug, Default)]
pub(crate) struct WaitChecker {
    waits: Vec<Wait>,
    /// The numbers of each host's unfinished waits, in the order of arrival.
    waiting: [Vec<usize>; HOSTS_MAX],
    pub(crate) deliveries: DeliveryChecker,
}

/// One blocking pop.
#[derive(Debug)]
pub(crate) struct Wait {
    pub(super) host: HostId,
    pub(crate) pop: BlockingPop,
    /// The step at which it was sent.
    pub(super) call: u64,
    /// The step of its reply, and the reply. `None` after a crash or a disconnection.
    pub(crate) ending: Option<(u64, Ending)>,
    /// The applied indexes at which neither it nor a competitor had a request in flight.
    pub(super) asleep_at: Vec<u64>,
    /// The applied index of each attempt before its timeout, and the number of elements that
    /// justifies it: one for itself, and one for each competitor that has been woken.
    pub(crate) attempts: Vec<(u64, usize)>,
    /// By its server's clock.
    deadline_ms: u64,
    /// Its next attempt announces a consumer, and so needs neither an element nor a turn.
    announces: bool,
    is_unblocked: bool,
    is_blocked: bool,
    is_in_flight: bool,
    /// It has only one key, and its request in flight is the attempt after a wake-up.
    is_woken: bool,
}

/// What a client was told.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Ending {
    Took(Reply),
    Null,
    /// An error or a refusal.
    Failed,
    Unknown,
}

impl Ending {
    pub(super) fn of(outcome: &Reply) -> Ending {
        match outcome {
            Reply::Nothing | Reply::NullList => Ending::Null,
            _ if outcome.as_coded_error().is_some() => Ending::Failed,
            _ => Ending::Took(outcome.clone()),
        }
    }
}

impl WaitChecker {
    pub(crate) fn all(&self) -> &[Wait] {
        &self.waits
    }

    pub(crate) fn waiting_at(&self, host: HostId) -> &[usize] {
        &self.waiting[usize::from(host)]
    }

    /// Adds the next wait, whose first request is in flight.
    pub(crate) fn on_join(
        &mut self,
        host: HostId,
        pop: BlockingPop,
        announces: bool,
        now_ms: u64,
        step: u64,
    ) {
        self.waiting[usize::from(host)].push(self.waits.len());
        self.waits.push(Wait {
            host,
            deadline_ms: if pop.timeout_ms == 0 { u64::MAX } else { now_ms + pop.timeout_ms },
            pop,
            call: step,
            ending: None,
            asleep_at: Vec::new(),
            attempts: Vec::new(),
            announces,
            is_unblocked: false,
            is_blocked: false,
            is_in_flight: true,
            is_woken: false,
        });
    }

    pub(crate) fn on_answer(&mut self, number: usize) {
        let wait = &mut self.waits[number];
        wait.is_in_flight = false;
        wait.is_woken = false;
    }

    pub(crate) fn on_unblock(&mut self, number: usize) {
        self.waits[number].is_unblocked = true;
    }

    pub(crate) fn on_leave(&mut self, number: usize) {
        self.waiting[usize::from(self.waits[number].host)].retain(|it| *it != number);
    }

    pub(crate) fn on_crash(&mut self, host: HostId) {
        self.waiting[usize::from(host)].clear();
    }

    /// Takes what a server has decided, in the order in which it acts.
    pub(crate) fn on_orders(
        &mut self,
        host: HostId,
        orders: &[(usize, Order)],
        state: &StateMachine,
        (now_ms, step): (u64, u64),
    ) -> CheckResult {
        for (number, order) in orders {
            let wait = &mut self.waits[*number];
            let is_over = wait.is_unblocked || now_ms >= wait.deadline_ms;
            let ending = match order {
                Order::Block => {
                    wait.is_blocked = true;
                    continue;
                }
                Order::Submit(request) => {
                    wait.is_in_flight = true;
                    // After the timeout, an attempt may be the only way to learn that null is true.
                    if matches!(request.statement.action, Action::Call(_))
                        && !std::mem::take(&mut wait.announces)
                        && !is_over
                    {
                        self.on_attempt(*number, state)?;
                    }
                    continue;
                }
                Order::Finish(Answer::Done(outcome)) => Ending::of(outcome),
                Order::Finish(Answer::Deferred(_)) => {
                    unreachable!("a wait ends with a reply")
                }
                Order::Finish(Answer::Unknown) => Ending::Unknown,
                Order::Finish(Answer::Refused(_)) | Order::Dismiss(_) => Ending::Failed,
            };
            ensure(is_over || ending != Ending::Null, TIMEOUT_IS_KEPT, || {
                format!("waiter {number} gets null before its timeout: {}", wait.pop.statement)
            })?;
            wait.ending = Some((step, ending));
            self.on_leave(*number);
        }
        for number in self.waiting_at(host).to_vec() {
            let is_asleep = self.competitors(number).all(|(_, it)| !it.is_in_flight);
            let asleep_at = &mut self.waits[number].asleep_at;
            let index = state.applied_index();
            if is_asleep && asleep_at.last() != Some(&index) {
                asleep_at.push(index);
            }
        }
        Ok(())
    }

    /// Call once the orders of a tick have been taken.
    pub(crate) fn after_tick(&self, host: HostId, now_ms: u64) -> CheckResult {
        self.waiting_at(host).iter().try_for_each(|number| {
            let wait = &self.waits[*number];
            let is_over =
                wait.is_unblocked || now_ms.saturating_sub(ROUNDING_MS) >= wait.deadline_ms;
            ensure(wait.is_in_flight || !is_over, TIMEOUT_IS_KEPT, || {
                format!("waiter {number} sleeps after its timeout: {}", wait.pop.statement)
            })
        })
    }

    /// With several keys it is not known which of them the attempt is for, so less is checked.
    fn on_attempt(&mut self, number: usize, state: &StateMachine) -> CheckResult {
        let wait = &self.waits[number];
        let has_one_key = wait.pop.keys.len() == 1;
        let mut elements = 1;
        if has_one_key && (wait.is_blocked || !may_fail(&wait.pop, state)) {
            // A server only estimates how many entries of a stream are new to a group.
            let woken = |(_, it): &(usize, &Wait)| it.is_woken && it.pop.group.is_none();
            elements += self.competitors(number).filter(woken).count();
            let mut earlier = self.competitors(number).take_while(|(it, _)| *it < number);
            let overtaken = earlier.find(|(_, it)| !it.is_in_flight).map(|(it, _)| it);
            ensure(overtaken.is_none(), "Waiters are served in order", || {
                let id = id_of(wait.host);
                let first = overtaken.unwrap_or_default();
                format!("at {id}, waiter {number} overtakes waiter {first}: {}", wait.pop.statement)
            })?;
        }
        let wait = &mut self.waits[number];
        wait.is_woken = has_one_key && wait.is_blocked;
        wait.attempts.push((state.applied_index(), elements));
        Ok(())
    }

    /// The waits at the same server that could take an element of this one, and this one itself.
    fn competitors(&self, number: usize) -> impl Iterator<Item = (usize, &Wait)> {
        let wait = &self.waits[number];
        let all = self.waiting_at(wait.host).iter().map(|it| (*it, &self.waits[*it]));
        all.filter(|(_, it)| it.pop.competes_with(&wait.pop))
    }
}

/// Whether a new client's attempt may be one that only fetches an error, and so needs no turn.
fn may_fail(pop: &BlockingPop, state: &StateMachine) -> bool {
    let action = Action::Query(Query::Type { key: pop.keys[0].clone() });
    let read = Statement { database: pop.statement.database, action };
    pop.group.is_some()
        || state.clone().read_as_is(&read, 0, usize::MAX).into_reply() != Reply::Text(pop.kind)
}
