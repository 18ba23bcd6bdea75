//! The steps that scenarios are made of.

use std::collections::BTreeMap;
use std::ops::Range;

use serde_json::Value;

use crate::lab::course::engine::{Action, Packet};
use crate::lab::course::scratch::clients::is_small_set;
use crate::lab::course::scratch::cluster::{Cluster, Server};
use crate::lab::course::scratch::properties::Check;
use crate::lab::course::scratch::protocol::Role;
use crate::lab::course::scratch::schedule::Stage;
use crate::raft::types::ServerId;

/// Enough for a candidate to catch up with the terms of its voters.
const TIMEOUTS_MAX: u32 = 6;
/// Servers may exchange messages for as long as a write is pending.
const DELIVERIES_MAX: u32 = 200;

/// Messages need not name their type, so their number of fields tells them apart too.
pub type Shape = (&'static str, Option<usize>);

pub fn shape(packet: &Packet<Value>) -> Shape {
    (packet.kind, packet.message.as_object().map(|fields| fields.len()))
}

impl Cluster<'_, '_> {
    /// Ends as soon as the candidate has won, before its first entries arrive anywhere.
    pub(super) fn elect(&mut self, group: &[ServerId]) -> Check {
        let term = self.servers[&group[0]].term;
        self.time_out_until(group, |it| it.role == Role::Leader && it.term > term)
    }

    /// The first server campaigns, or sends heartbeats, until it reaches the goal.
    pub(super) fn time_out_until(
        &mut self,
        group: &[ServerId],
        goal: impl Fn(&Server) -> bool,
    ) -> Check {
        for attempt in 0..TIMEOUTS_MAX {
            if goal(&self.servers[&group[0]]) {
                break;
            } else if attempt == 2 && self.servers[&group[0]].role != Role::Leader {
                self.forget_leader(&group[1..])?;
            }
            self.next((group[0], Action::Timeout))?;
            self.deliver(group, &goal)?;
        }
        Ok(())
    }

    /// Voters may ignore candidates until they miss their leader themselves (§6).
    pub(super) fn forget_leader(&mut self, voters: &[ServerId]) -> Check {
        voters.iter().try_for_each(|&voter| self.time_out(&[voter]))
    }

    /// Some designs send entries only with heartbeats. Others step down after a few heartbeats
    /// that reach no majority.
    pub(super) fn replicate(&mut self, group: &[ServerId], sets: usize) -> Check {
        let sets = if self.stage == Stage::Election { 0 } else { sets };
        self.at_each(&vec![group[0]; sets], Action::Propose)?;
        self.deliver(group, |_| false)?;
        (0..self.rng(group[0]).pick(&[1, 2, 5])).try_for_each(|_| self.time_out(group))
    }

    pub(super) fn time_out(&mut self, group: &[ServerId]) -> Check {
        self.next((group[0], Action::Timeout))?;
        self.deliver(group, |_| false)
    }

    /// Ends when the first server reaches the goal.
    pub(super) fn deliver(&mut self, group: &[ServerId], goal: impl Fn(&Server) -> bool) -> Check {
        self.deliver_until(group, |it| goal(&it.servers[&group[0]]))
    }

    /// Messages go before writes, so that a crash afterwards loses as much as possible.
    pub(super) fn deliver_until(
        &mut self,
        group: &[ServerId],
        goal: impl Fn(&Self) -> bool,
    ) -> Check {
        // Some designs collect their writes or messages until the next tick.
        let mut ticks = group.iter().map(|&id| (id, Action::Tick));
        for _ in 0..DELIVERIES_MAX {
            if !goal(self)
                && let Some(step) =
                    self.next_packet(group).or(self.next_sync(group)).or_else(|| ticks.next())
            {
                self.next(step)?;
            }
        }
        Ok(())
    }

    /// Loses what is in flight, and delivers all that `sender` has ever sent to these servers.
    /// The newest message comes first, because the reply to an older one may end a campaign.
    pub(super) fn repeat_messages(&mut self, sender: ServerId, receivers: &[ServerId]) -> Check {
        self.delivered = self.network.len();
        let sent = self.network.iter().filter(|it| it.from == sender && receivers.contains(&it.to));
        Vec::from_iter(sent.rev().map(Packet::receive)).into_iter().try_for_each(|it| self.next(it))
    }

    /// Delivers these packets of `sender` in order, whether or not they have arrived before.
    pub(super) fn pass(
        &mut self,
        sender: ServerId,
        to: &[ServerId],
        packets: Range<usize>,
    ) -> Check {
        let sent =
            self.network[packets].iter().filter(|it| it.from == sender && to.contains(&it.to));
        Vec::from_iter(sent.map(Packet::receive)).into_iter().try_for_each(|it| self.next(it))?;
        to.iter().try_for_each(|&id| self.deliver(&[id], |_| false))
    }

    /// Delivers an old message of each type on each link again.
    pub fn repeat_every_type(&mut self) -> Check {
        let mut types = BTreeMap::<_, Vec<_>>::new();
        for it in &self.network {
            types.entry((it.to, it.from, shape(it))).or_default().push(it.receive());
        }
        types.into_iter().try_for_each(|((to, ..), old)| self.next(self.rng(to).pick(&old)))?;
        self.deliver(&self.ids(), |_| false)
    }

    pub(super) fn set(&mut self, leader: ServerId) -> Check {
        let seed = self.seed;
        self.request(leader, Action::Propose, |id| is_small_set(seed, id))
    }

    /// Sends as many of the two as the stage has.
    pub(super) fn set_and_get(&mut self, leader: ServerId) -> Check {
        if self.stage >= Stage::Replication {
            self.set(leader)?;
        }
        if self.stage >= Stage::Reads { self.next((leader, Action::Read(leader))) } else { Ok(()) }
    }

    /// The follower gets a heartbeat, and the packets since `sent`. The leader gets its replies.
    pub(super) fn round_trip(
        &mut self,
        leader: ServerId,
        follower: ServerId,
        sent: usize,
    ) -> Check {
        self.time_out(&[leader])?;
        self.pass(leader, &[follower], sent..self.network.len())?;
        self.pass(follower, &[leader], sent..self.network.len())
    }

    /// Only the oldest pending write becomes durable, as in every step with an odd number.
    pub(super) fn sync_one(&mut self, id: ServerId) -> Check {
        self.request(id, Action::Sync, |number| number % 2 == 1)
    }

    pub(super) fn with_stalled_disk(
        &mut self,
        id: ServerId,
        steps: impl Fn(&mut Self) -> Check,
    ) -> Check {
        self.servers.entry(id).or_default().is_stalled = true;
        let result = steps(self);
        self.servers.entry(id).or_default().is_stalled = false;
        result
    }

    /// Takes turns among the seeds of one scenario, so that the default seeds have every variant.
    pub(super) fn variant(&self, count: usize) -> usize {
        (self.seed / 12) as usize % count
    }
}
