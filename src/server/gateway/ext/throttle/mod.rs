//! Keeps slow writes from piling up in the log.
//!
//! Every server applies the log in order, so a request waits for all entries before it. One entry
//! has a budget of two seconds, so three in a row would outlast everybody's deadline.
//! So a write that may be slow stays in its connection's queue until its *lane* has capacity, while
//! other connections' cheap requests go ahead. The waiting connections take turns.
//!
//! The lane depends on how long recent writes of the same [`WorkKind`] took to apply:
//!
//! | lane | for | writes in flight |
//! |---|---|---|
//! | slow | all kinds that take 50 ms or more | one, and then a pause for other requests |
//! | untried | all kinds that have not been measured | one of each kind, within a window |
//! | its own | any other kind | about 100 ms of work, within a window |
//!
//! A script that was fast may be slow with other arguments. So lanes and connections also have a
//! window, as in TCP's slow start: twice as many writes as were recently in flight and proved fast.
//!
//! The servers take turns too, without any message. Each applies every slow entry, so each pauses
//! after it, the longer the more recently it has had its own turn. The first to end its pause sends
//! a slow write, and the others wait because they see their appliers busy.
//!
//! The measurements only decide when a write is sent, so they may differ between servers.
//!
//! The estimate can be wrong. If a script that a client has been pipelining suddenly becomes slow,
//! the calls that are already in the log all run, each within its budget.

use std::collections::{BTreeMap, VecDeque};

use crate::config::limits::TICK_MS;
use crate::kv::request::encoding::decode_untagged;
use crate::kv::request::{Action, Statement, WorkKind};
use crate::raft::types::{Index, ServerId};
use crate::server::gateway::{Answer, RequestKind};
use crate::server::gateway::{ClientId, Gateway, Refusal, Slot};

/// The writes in flight of one kind should take about this long in total.
const IN_FLIGHT_US: u64 = 100_000;

/// A kind is slow if no more than two of its writes would fit in that time.
const SLOW_US: u64 = 50_000;

/// The pause after a slow write is this fraction of its time. Without a pause, a client that sends
/// one request at a time would get only one answer for each slow write.
const PAUSE_DIVISOR: u64 = 4;

/// The pauses of two servers differ by this fraction of that time, which should suffice to commit
/// an entry and to notice that it is slow.
const STAGGER_DIVISOR: u64 = 8;

/// A write that takes this long restarts the deadlines of the requests behind it.
const NOTICEABLE_US: u64 = 1_000;

/// A window shrinks if it has not been filled for this long.
const WINDOW_MEMORY_TICKS: u64 = 30_000 / TICK_MS;

/// With more kinds than this, those without a write in flight are forgotten.
const KINDS_MAX: usize = 4096;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(in crate::server::gateway) struct WriteThrottle {
    /// The connections that wait for a lane, in the order of their turns.
    pub(in crate::server::gateway) turns: VecDeque<ClientId>,
    /// The writes in flight that have a lane.
    pub(in crate::server::gateway) started: BTreeMap<(ClientId, Slot), (WorkKind, LaneId)>,
    kinds: BTreeMap<WorkKind, Lane>,
    untried: Lane,
    slow: Lane,
    /// The tick at which the next slow write may start.
    paused_until: u64,
    /// The servers that have recently sent a slow entry, with its tick, oldest first.
    slow_senders: Vec<(ServerId, u64)>,
    /// The committed entry that the applier is busy with, and since which tick.
    applying: Option<(Index, u64)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::server::gateway) enum LaneId {
    Slow,
    Untried,
    Own(WorkKind),
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Lane {
    window: Window,
    /// The longest time that a recent write took. Each faster write lowers it by up to a quarter.
    estimate_us: u64,
}

/// Limits the writes in flight to twice the number that were recently in flight and turned out to
/// be fast.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(in crate::server::gateway) struct Window {
    pub(in crate::server::gateway) in_flight: u64,
    proven: u64,
    proven_at: u64,
}

impl Window {
    fn is_open(&self, now: u64) -> bool {
        let proven = if now - self.proven_at > WINDOW_MEMORY_TICKS { 0 } else { self.proven };
        self.in_flight < 2 * proven.max(1)
    }

    /// Records how long one of the writes in flight took to apply.
    fn observe(&mut self, elapsed_us: u64, now: u64) {
        if elapsed_us >= SLOW_US {
            self.proven = 0;
        } else if self.in_flight >= self.proven || now - self.proven_at > WINDOW_MEMORY_TICKS / 2 {
            self.proven = self.in_flight;
            self.proven_at = now;
        }
    }
}

impl Lane {
    fn is_open(&self, now: u64) -> bool {
        self.window.is_open(now) && self.estimate_us * self.window.in_flight < IN_FLIGHT_US
    }

    fn observe(&mut self, elapsed_us: u64, now: u64) {
        self.window.observe(elapsed_us, now);
        self.estimate_us = elapsed_us.max(self.estimate_us - self.estimate_us / 4);
    }
}

impl WriteThrottle {
    /// The lane that a write of this kind would take now, and its estimated time.
    fn lane_of(&self, kind: WorkKind) -> (LaneId, u64) {
        match self.kinds.get(&kind) {
            Some(lane) if lane.estimate_us >= SLOW_US => (LaneId::Slow, lane.estimate_us),
            Some(lane) => (LaneId::Own(kind), lane.estimate_us),
            None => (LaneId::Untried, self.untried.estimate_us),
        }
    }

    fn lane(&mut self, id: LaneId) -> &mut Lane {
        match id {
            LaneId::Slow => &mut self.slow,
            LaneId::Untried => &mut self.untried,
            LaneId::Own(kind) => self.kinds.entry(kind).or_default(),
        }
    }

    /// Takes a place in the write's lane and in its connection's `window`, if both have one.
    pub(in crate::server::gateway) fn try_start(
        &mut self,
        request: (ClientId, Slot),
        kind: WorkKind,
        window: &mut Window,
        now: u64,
    ) -> bool {
        let (id, _) = self.lane_of(kind);
        let is_open = window.is_open(now)
            && match id {
                LaneId::Slow => self.slow.window.in_flight == 0 && now >= self.paused_until,
                LaneId::Untried => {
                    let is_paused = self.untried.estimate_us >= SLOW_US && now < self.paused_until;
                    !is_paused
                        && self.untried.is_open(now)
                        && self.started.values().all(|it| it.0 != kind)
                }
                LaneId::Own(_) => self.lane(id).is_open(now),
            };
        if is_open {
            window.in_flight += 1;
            self.lane(id).window.in_flight += 1;
            self.started.insert(request, (kind, id));
        }
        is_open
    }

    /// A write has been answered, whatever the answer.
    pub(in crate::server::gateway) fn finish(
        &mut self,
        request: (ClientId, Slot),
        window: &mut Window,
    ) {
        if let Some((_, id)) = self.started.remove(&request) {
            window.in_flight -= 1;
            self.lane(id).window.in_flight -= 1;
        }
    }

    /// A lane that counted a write too many would stay closed.
    pub(in crate::server::gateway) fn check_invariants(&self) {
        let own = self.kinds.iter().map(|(kind, lane)| (LaneId::Own(*kind), lane));
        for (id, lane) in own.chain([(LaneId::Slow, &self.slow), (LaneId::Untried, &self.untried)])
        {
            let writes = self.started.values().filter(|(_, it)| *it == id).count() as u64;
            assert_eq!(lane.window.in_flight, writes, "a lane counts its writes in flight");
        }
    }

    fn observe(&mut self, kind: WorkKind, elapsed_us: u64, now: u64) {
        if !self.kinds.contains_key(&kind) {
            self.untried.observe(elapsed_us, now);
            if self.kinds.len() >= KINDS_MAX {
                self.kinds.retain(|_, lane| lane.window.in_flight > 0);
            }
        }
        self.lane(LaneId::Own(kind)).observe(elapsed_us, now);
    }
}

fn ticks(time_us: u64) -> u64 {
    time_us / 1000 / TICK_MS
}

impl Gateway {
    /// The state machine has taken `elapsed_us` to apply a write that any server has sent.
    #[inline]
    pub(in crate::server::gateway) fn observe_entry_time(
        &mut self,
        sender: ServerId,
        elapsed_us: u64,
    ) {
        if elapsed_us < SLOW_US {
            return;
        }
        let senders = &mut self.throttle.slow_senders;
        senders.retain(|&(server, at)| server != sender && self.now - at <= WINDOW_MEMORY_TICKS);
        senders.push((sender, self.now));
        let turn = senders.iter().position(|it| it.0 == self.id).unwrap_or(0) as u64;
        let pause_us = elapsed_us / PAUSE_DIVISOR + turn * elapsed_us / STAGGER_DIVISOR;
        self.throttle.paused_until = self.throttle.paused_until.max(self.now + ticks(pause_us));
    }

    /// Call this before each tick, with the first committed entry that is not applied, if any.
    pub(crate) fn observe_applier(&mut self, next: Option<Index>) {
        let throttle = &mut self.throttle;
        let Some(next) = next.filter(|_| !throttle.slow_senders.is_empty()) else {
            return throttle.applying = None;
        };
        let since = throttle.applying.filter(|it| it.0 == next).map_or(self.now, |it| it.1);
        throttle.applying = Some((next, since));
        if self.now - since >= ticks(SLOW_US) {
            throttle.paused_until = throttle.paused_until.max(self.now + 2); // past the next tick
        }
    }

    /// The state machine has taken `elapsed_us` to apply a write, which is about to be answered.
    pub(in crate::server::gateway) fn observe_write_time(
        &mut self,
        client: ClientId,
        slot: Slot,
        elapsed_us: u64,
    ) {
        let Some(&(kind, _)) = self.throttle.started.get(&(client, slot)) else { return };
        self.throttle.observe(kind, elapsed_us, self.now);
        let state = self.clients.get_mut(&client).expect("it has a pending write");
        state.window.observe(elapsed_us, self.now);
        // A pipeline that makes progress is not refused merely for being long.
        if elapsed_us >= NOTICEABLE_US && state.is_throttled && !state.closed {
            for later in state.pending.values_mut() {
                later.extension_ticks = later.extension_ticks.max(self.now - later.accepted_at);
            }
        }
    }

    /// The first request that is dropped when the client hangs up. A client may send writes and
    /// close at once, so those that only the throttle has kept from starting still take their
    /// turns. A blocking command does not, because it would take an element for nobody.
    pub(in crate::server::gateway) fn first_dropped_slot(&self, client: ClientId) -> Slot {
        let may_block = |it: &Statement| matches!(&it.action, Action::Call(it) if it.may_block());
        let continues = |(_, request): &&(Slot, RequestKind)| {
            let RequestKind::Write(command) = request else { return false };
            decode_untagged(&command.0).is_none_or(|it| !it.statements().iter().any(may_block))
        };
        let last = self.clients[&client].queue.iter().take_while(continues).last();
        last.map_or(Slot(0), |(slot, _)| Slot(slot.0 + 1))
    }

    /// Gives each waiting connection a turn. One that starts a write goes to the end of the line.
    pub(crate) fn start_throttled_writes(&mut self) {
        let mut served = Vec::new();
        for client in std::mem::take(&mut self.throttle.turns) {
            let Some(state) = self.clients.get_mut(&client) else { continue };
            state.is_throttled = false;
            let started = self.throttle.started.len();
            self.refuse_if_too_late(client);
            self.start_queued(client);
            if self.throttle.started.len() > started {
                served.extend(self.throttle.turns.pop_back_if(|last| *last == client));
            }
        }
        self.throttle.turns.extend(served);
    }

    /// A write that is sent too late ends as unknown, which is worse for its client than a refusal.
    fn refuse_if_too_late(&mut self, client: ClientId) {
        let state = &self.clients[&client];
        let Some(&(slot, _)) = state.queue.front() else { return };
        let request = state.pending.get(slot).expect("a queued request is pending");
        let (_, estimate_us) = self.throttle.lane_of(request.footprint.kind);
        let deadline_ticks = self.options.deadline_ticks;
        let needed_ticks = (ticks(estimate_us) * 3 / 2).min(deadline_ticks / 2);
        let deadline = request.accepted_at + deadline_ticks + request.extension_ticks;
        if request.footprint.kind != WorkKind::NONE && self.now + needed_ticks > deadline {
            self.answer(client, slot, Answer::Refused(Refusal::NotInTime));
        }
    }
}

#[cfg(test)]
mod tests;
