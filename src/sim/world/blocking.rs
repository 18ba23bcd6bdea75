//! Clients that send blocking pops.
//!
//! Each has a link of its own, and sends one command at a time. It may leave at any moment, in any
//! way, and after a reply it may also stay silent or show that it has the reply.

use super::World;
use super::links::{Leaving, Purpose, Role};
use super::locks::LockWait;
use crate::kv::cluster::ClusterVersion;
use crate::kv::commands::BlockingCall;
use crate::kv::reply::Reply;
use crate::server::coverage::{self, Branch};
use crate::server::gateway::answer::Answer;
use crate::server::gateway::{ClientId, Slot};
use crate::server::waiters::Order;
use crate::sim::base::{CheckResult, Feature, HostId, PerTenThousand, Random, id_of, stream};
use crate::sim::workload::{Emphasis, client_of, line_of};

/// The most consumers at one server.
const CONSUMERS_MAX: usize = 6;

/// The probability, per tick, that a server's consumer is disturbed.
const DISTURBANCE: PerTenThousand = 1_000;

/// Decides when clients start and stop waiting.
#[derive(Debug)]
pub(super) struct Consumers {
    random: Random,
    /// The probability, per tick, that a server gets a blocking pop.
    rate: PerTenThousand,
    /// Whether clients also vanish, which their servers never notice.
    pub(super) may_vanish: bool,
}

impl Consumers {
    pub(super) fn new(seed: u64, emphasis: Emphasis) -> Consumers {
        let mut random = Random::stream(seed, stream::WAITERS);
        let rates: &[_] = if emphasis == Emphasis::Jobs { &[500, 2_000, 6_000] } else { &[100] };
        Consumers { rate: random.pick(rates), may_vanish: random.chance(1_000), random }
    }
}

impl World {
    /// Call at each tick of `host`, so that servers which are cut off get waiters too.
    pub(super) fn run_consumers(&mut self, host: HostId, now_ms: u64) -> CheckResult {
        self.follow_orders(host, Vec::new())?;
        self.waits.after_tick(host, now_ms)?;
        let Consumers { random, rate, .. } = &mut self.consumers;
        let pops = random.chance(*rate);
        let is_disturbed = random.chance(DISTURBANCE);
        if !pops && !is_disturbed
            || self.server(host).cluster().version() < ClusterVersion::OLDEST_SERVED
        {
            return Ok(());
        }
        let open = self.links.open_at(host, |role| matches!(role, Role::Consumer(_)));
        let idle = open.iter().copied().find(|it| self.links.all[it].awaited.is_empty());
        match idle {
            Some(number) if self.nemesis.stopped => self.leave_link(number, Leaving::Closes),
            _ if self.nemesis.stopped => Ok(()),
            _ if is_disturbed && !open.is_empty() => {
                let number = self.consumers.random.pick(&open);
                self.disturb(host, number)
            }
            Some(number) if pops => self.send_pop(host, number),
            None if pops && open.len() < CONSUMERS_MAX => {
                let number = self.open_link(host, Role::Consumer(None));
                self.send_pop(host, number)
            }
            _ => Ok(()),
        }
    }

    fn send_pop(&mut self, host: HostId, number: u32) -> CheckResult {
        let pop = self.clients.typed.blocking_pop(&mut self.consumers.random);
        self.trace(|| format!("connection {number} sends to {}: {}", id_of(host), pop.statement));
        let step = self.stats.steps;
        let link = self.link(number);
        link.select(pop.statement.database);
        link.send(&line_of(&pop.statement), Purpose::Wait(Box::new(pop), step, None));
        self.flush_link(number)
    }

    /// The client leaves, sends a PING, or is the target of CLIENT UNBLOCK.
    fn disturb(&mut self, host: HostId, number: u32) -> CheckResult {
        let Consumers { random, may_vanish, .. } = &mut self.consumers;
        let link = self.links.all.get_mut(&number).expect("the link exists");
        let how = match (random.below(8), &link.role) {
            (0, _) if *may_vanish => Leaving::Vanishes,
            (0 | 1, _) => Leaving::Closes,
            (2 | 3, _) => Leaving::Resets,
            (4, &Role::Consumer(Some(wait))) => {
                let client = link.id;
                let with_error = random.chance(5_000);
                self.trace(|| format!("waiter {wait} is unblocked"));
                self.waits.on_unblock(wait);
                self.with_node(host, |node| node.unblock(client, with_error));
                return self.follow_node(host);
            }
            _ if link.awaited.is_empty() => {
                link.send("PING", Purpose::Setup);
                return self.flush_link(number);
            }
            _ => return Ok(()),
        };
        self.trace(|| format!("connection {number}: {how:?}"));
        self.leave_link(number, how)
    }

    pub(super) fn on_wait_begun(&mut self, host: HostId, client: ClientId, slot: Slot) {
        let number = self.link_at(host, client).expect("a link outlasts its connection");
        let wait = self.waits.all().len();
        let now_ms = self.process(host).clock / 1000;
        let link = self.links.all.get_mut(&number).expect("the link exists");
        if let Role::Locker(wait) = &mut link.role {
            return *wait = Some(LockWait::Requesting);
        }
        let purpose = link.awaited.back_mut().map(|it| &mut it.purpose);
        let Some(Purpose::Wait(pop, sent_at, begun)) = purpose else {
            unreachable!("it has sent a pop")
        };
        let call = BlockingCall::of(&pop.statement.action).expect("the command blocks");
        let announces = call.announcing_consumer().announces_consumer();
        self.waits.on_join(host, (**pop).clone(), announces, now_ms, *sent_at);
        *begun = Some(wait);
        link.role = Role::Consumer(Some(wait));
        let origin = (client_of(wait), Slot(0));
        link.unproven.push(origin);
        self.process(host).origins.insert((client, slot), origin);
        self.trace(|| format!("connection {number} is waiter {wait}"));
    }

    pub(super) fn on_answer_for_wait(&mut self, wait: usize, answer: &Answer) {
        self.waits.on_answer(wait);
        if !answer.is_done() {
            coverage::reached(Branch::PopFailed);
        }
    }

    pub(super) fn on_wait_left(&mut self, host: HostId, client: ClientId) {
        let number = self.link_at(host, client).expect("a link outlasts its connection");
        if let Role::Locker(wait) = &mut self.link(number).role {
            *wait = None;
        } else if let Role::Consumer(Some(wait)) =
            std::mem::replace(&mut self.link(number).role, Role::Consumer(None))
        {
            self.waits.on_leave(wait);
            self.waits.deliveries.in_doubt.insert((client_of(wait), Slot(0)));
        }
    }

    /// Call with what the waiters of `host` have decided, and without orders after each batch.
    pub(super) fn follow_orders(
        &mut self,
        host: HostId,
        orders: Vec<(ClientId, Order)>,
    ) -> CheckResult {
        let mut numbered = Vec::new();
        for (client, order) in orders {
            let number = self.link_at(host, client).expect("a link outlasts its connection");
            if let Role::Locker(wait @ Some(_)) = &mut self.link(number).role {
                *wait = LockWait::after(&order);
            }
            let Role::Consumer(Some(wait)) = self.link(number).role else { continue };
            self.trace(|| format!("for waiter {wait}: {order:?}"));
            if let Order::Finish(answer) = &order {
                self.link(number).finish_wait(answer.clone());
                let was_woken = !self.waits.all()[wait].attempts.is_empty();
                match answer {
                    Answer::Done(Reply::Keyed(_)) if self.waits.all()[wait].pop.group.is_some() => {
                        self.coverage.exercise(Feature::Streams)
                    }
                    Answer::Done(Reply::List(_)) if was_woken => {
                        self.coverage.exercise(Feature::BlockingPops)
                    }
                    _ => {}
                }
            }
            if matches!(order, Order::Finish(_) | Order::Dismiss(_)) {
                self.link(number).role = Role::Consumer(None);
            }
            numbered.push((wait, order));
        }
        let process = self.hosts[usize::from(host)].running();
        let when = (process.clock / 1000, self.stats.steps);
        self.waits.on_orders(host, &numbered, &process.state, when)
    }
}
