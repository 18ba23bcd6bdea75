//! Clients that send blocking pops.
//!
//! Each connects, sends one command, and disconnects after its reply or before. Its server's
//! [`Waiters`](crate::server::blocking::Waiters) are driven as in a real node.

use super::{World, describe};
use crate::kv::cluster::since;
use crate::kv::commands::BlockingCall;
use crate::kv::request::Annotations;
use crate::server::blocking::{Order, WaiterRequest};
use crate::server::gateway::Slot;
use crate::sim::base::{CheckResult, HostId, PerTenThousand, Random, id_of, stream};
use crate::sim::workload::{Emphasis, client_of, wait_of};

/// The most clients that wait at one server.
const WAITING_MAX: usize = 6;

/// The probability, per tick, that one of a server's waits is cut short.
const CUT_SHORT: PerTenThousand = 300;

/// Decides when clients start and stop waiting.
#[derive(Debug)]
pub(super) struct Consumers {
    random: Random,
    /// The probability, per tick, that a server gets a blocking pop.
    rate: PerTenThousand,
}

impl Consumers {
    pub(super) fn new(seed: u64, emphasis: Emphasis) -> Consumers {
        let mut random = Random::stream(seed, stream::WAITERS);
        let rates: &[_] = if emphasis == Emphasis::Jobs { &[300, 2_000, 6_000] } else { &[100] };
        Consumers { rate: random.pick(rates), random }
    }
}

impl World {
    /// Call at each tick of `host`, so that servers which are cut off get waiters too.
    pub(super) fn run_consumers(&mut self, host: HostId, now_ms: u64) -> CheckResult {
        if self.server(host).cluster().version() < since::CALLS {
            return Ok(());
        }
        let process = self.process(host);
        process.waiters.tick(now_ms, process.server.health());
        if !self.nemesis.stopped {
            let waiting = self.waits.waiting_at(host).to_vec();
            let Consumers { random, rate } = &mut self.consumers;
            if waiting.len() < WAITING_MAX && random.chance(*rate) {
                self.start_wait(host, now_ms);
            } else if !waiting.is_empty() && random.chance(CUT_SHORT) {
                let number = random.pick(&waiting);
                self.cut_short(host, number);
            }
        }
        self.follow_orders(host)?;
        self.waits.after_tick(host, now_ms)
    }

    fn start_wait(&mut self, host: HostId, now_ms: u64) {
        let number = self.waits.all().len();
        let pop = self.clients.typed.blocking_pop(&mut self.consumers.random);
        self.trace(|| format!("waiter {number} sends to {}: {}", id_of(host), pop.statement));
        let call = BlockingCall::of(&pop.statement.action).expect("the command blocks");
        // A real node always announces. The other runs keep the stricter check of attempts.
        let call = if self.deliveries.is_some() { call.announcing_consumer() } else { call };
        let announces = call.announces_consumer();
        let waiters = &mut self.process(host).waiters;
        let request = waiters.join(client_of(number), pop.statement.database, call, now_ms);
        self.waits.on_join(host, pop, announces, now_ms, self.stats.steps);
        self.submit_for_waiter(host, number, request);
    }

    /// The client disconnects, or is the target of CLIENT UNBLOCK.
    fn cut_short(&mut self, host: HostId, number: usize) {
        let client = client_of(number);
        if self.consumers.random.chance(5_000) {
            self.trace(|| format!("waiter {number} disconnects"));
            self.process(host).waiters.leave(client);
            self.server(host).hang_up(client);
            self.waits.on_leave(number);
            self.end_pop(host, client, None);
        } else {
            self.trace(|| format!("waiter {number} is unblocked"));
            let with_error = self.consumers.random.chance(5_000);
            self.process(host).waiters.unblock(client, with_error);
            self.waits.on_unblock(number);
        }
    }

    /// Call after every input to the waiters of `host`.
    pub(super) fn follow_orders(&mut self, host: HostId) -> CheckResult {
        if self.process(host).waiters.is_empty() {
            return Ok(());
        }
        let (now_ms, orders) = (self.advance_clock(host), self.process(host).waiters.take_orders());
        let orders = orders
            .into_iter()
            .map(|(client, order)| (wait_of(client).expect("only these clients wait"), order));
        let orders: Vec<(usize, Order)> = orders.collect();
        let state = &self.hosts[usize::from(host)].running().state;
        let checked = self.waits.on_orders(host, &orders, state, (now_ms, self.stats.steps));
        for (number, order) in orders {
            match order {
                Order::Submit(request) => self.submit_for_waiter(host, number, request),
                Order::Block => self.trace(|| format!("waiter {number} is blocked")),
                Order::Finish(_) | Order::Dismiss(_) => {
                    self.trace(|| format!("waiter {number} ends: {order:?}"));
                    self.server(host).hang_up(client_of(number));
                    let answer =
                        if let Order::Finish(answer) = &order { Some(answer) } else { None };
                    self.end_pop(host, client_of(number), answer);
                }
            }
        }
        checked
    }

    fn submit_for_waiter(&mut self, host: HostId, number: usize, request: WaiterRequest) {
        let hold = self.begin_pop(host, client_of(number), &request.statement);
        let annotations = Annotations { hold, limit: None };
        let request = [(Slot(0), request.encode(0, annotations))];
        self.trace(|| format!("for waiter {number}: {}", describe::requests(&request)));
        self.server(host).submit_requests(request.map(|(slot, it)| (client_of(number), slot, it)));
    }
}
