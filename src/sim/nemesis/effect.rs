//! What a strike does once it has fired: one to three effects on the servers that are involved.

use std::fmt;

use super::fault::{Links, links_between, links_from, write_links};
use super::{CrashKind, Fault, FaultKind, Kinds, Strike};
use crate::sim::base::{HostId, HostSet, Micros, Random, all_hosts, id_of};

/// The circumstances of the event at which a strike fires.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Scene {
    pub(crate) now: Micros,
    pub(crate) servers: usize,
    /// The server that has caused the event.
    pub(crate) actor: HostId,
    /// The receiver, if the event is a message.
    pub(crate) peer: Option<HostId>,
    pub(crate) leader: HostId,
    pub(crate) round_trip: Micros,
    pub(crate) election_timeout: Micros,
    pub(crate) request_deadline: Micros,
    /// The shortest and the longest tick interval that the run may have.
    pub(crate) tick_percents: (u64, u64),
    pub(crate) loses_disks: bool,
}

/// One thing that a strike does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Effect {
    /// A fault like those of the schedule. It may start a little later.
    Fault(Fault),
    /// The messages in flight are lost.
    Drop(Links),
    /// The messages in flight arrive no earlier than this. Datagrams that follow overtake them.
    Delay(Links, Micros),
    /// No message arrives before this time, and none is lost.
    Stall(Links, Micros),
    /// The leader transfers its leadership, to this host or to any.
    Transfer(Option<HostId>),
    StepDown,
    Snapshot(HostId),
    StepWallClock(HostId),
    LoseDisk(HostId),
}

#[derive(Clone, Copy)]
enum Group {
    Crash,
    Partition,
    Message,
    Freeze,
    Clock,
    Disk,
    Operator,
}

impl Strike {
    /// The effects, in the order in which they apply.
    pub(crate) fn effects(&self, scene: &Scene) -> Vec<Effect> {
        let mut random = Random::new(self.seed);
        let groups = groups(self.kinds);
        let other = (usize::from(scene.actor) + 1 + random.position(scene.servers.max(2) - 1))
            % scene.servers;
        let peer = scene.peer.unwrap_or(other as HostId);
        let mut draw = Draw { random, scene, peer };
        let mut effects = Vec::new();
        for number in 0..draw.random.pick(&[1, 1, 2, 2, 3]) {
            let group = draw.random.pick(&groups);
            let effect = draw.effect(group, number == 0);
            // A partition affects only later messages, but the event's own may have left already.
            if let Effect::Fault(Fault { at, kind: FaultKind::Partition(links), .. }) = effect
                && at == scene.now
                && draw.random.chance(5_000)
            {
                effects.push(Effect::Drop(links));
            }
            effects.push(effect);
        }
        effects
    }
}

/// The allowed groups, each as often as its weight.
fn groups(kinds: Kinds) -> Vec<Group> {
    let weights = [
        (kinds.crashes, Group::Crash, 4),
        (kinds.partitions, Group::Partition, 4),
        (kinds.messages, Group::Message, 4),
        (kinds.freezes, Group::Freeze, 2),
        (kinds.clocks, Group::Clock, 2),
        (kinds.disks, Group::Disk, 1),
        (true, Group::Operator, 2),
    ];
    let allowed = weights.into_iter().filter(|(is_allowed, ..)| *is_allowed);
    allowed.flat_map(|(_, group, weight)| std::iter::repeat_n(group, weight)).collect()
}

struct Draw<'a> {
    random: Random,
    scene: &'a Scene,
    peer: HostId,
}

impl Draw<'_> {
    fn effect(&mut self, group: Group, is_first: bool) -> Effect {
        let &Scene { now, actor, leader, round_trip, election_timeout, .. } = self.scene;
        let victim = match is_first {
            true => self.random.pick(&[actor, actor, actor, actor, self.peer, leader]),
            false => self.random.pick(&[actor, self.peer, leader]),
        };
        let other = if victim == self.peer { actor } else { self.peer };
        let to_peer = links_from(1 << actor, 1 << self.peer);
        let lasts = self.duration();
        let kind = match (group, self.random.below(6)) {
            (Group::Crash, _) => self.crash(victim),
            (Group::Partition, _) => FaultKind::Partition(self.links(victim, other)),
            (Group::Message, 0) => return Effect::Drop(to_peer),
            (Group::Message, 1 | 2) => return Effect::Delay(to_peer, now + lasts),
            (Group::Message, _) => return Effect::Stall(self.links(victim, other), now + lasts),
            (Group::Freeze, _) => FaultKind::Freeze(victim),
            (Group::Clock, 0 | 1) => return Effect::StepWallClock(victim),
            (Group::Clock, choice) => {
                let (fastest, slowest) = self.scene.tick_percents;
                let percent = if choice == 2 { fastest } else { slowest };
                FaultKind::Clock(victim, u32::try_from(percent).expect("a percentage"))
            }
            (Group::Disk, 0..3) if self.scene.loses_disks => return Effect::LoseDisk(victim),
            (Group::Disk, 3) => FaultKind::BadDisk(victim),
            (Group::Disk, 4) => FaultKind::FullDisk(victim),
            (Group::Disk, _) => FaultKind::HungDisk(victim),
            (Group::Operator, 0) => return Effect::StepDown,
            (Group::Operator, 1 | 2) => return Effect::Snapshot(victim),
            (Group::Operator, 3) => return Effect::Transfer(None),
            (Group::Operator, _) => {
                return Effect::Transfer(Some(if victim == leader { other } else { victim }));
            }
        };
        let delays = [0, 0, round_trip, if is_first { 0 } else { election_timeout }];
        let delay_max = self.random.pick(&delays);
        Effect::Fault(Fault { at: now + self.random.between(0, delay_max), lasts, kind })
    }

    /// Near one of the protocol's own times, so that the fault ends before or after a timeout.
    fn duration(&mut self) -> Micros {
        let &Scene { round_trip, election_timeout: election, request_deadline, .. } = self.scene;
        let scales = [2_000, round_trip, election / 2, election, 2 * election, request_deadline];
        let scale = self.random.pick(&scales).max(2_000);
        self.random.between(scale / 2, scale * 3 / 2)
    }

    fn crash(&mut self, victim: HostId) -> FaultKind {
        let one = 1 << victim;
        let all = all_hosts(self.scene.servers);
        let hosts = self.random.pick(&[one, one, one, one, one, all]);
        FaultKind::Crash(hosts, self.random.pick(&[CrashKind::Killed, CrashKind::PowerLost]))
    }

    /// Separates `victim` from some hosts, in one direction or in both.
    fn links(&mut self, victim: HostId, other: HostId) -> Links {
        let one = 1 << victim;
        let other = 1 << other;
        let all = all_hosts(self.scene.servers);
        let (inside, outside): (HostSet, HostSet) = match self.random.below(6) {
            0 => (one, other),
            1 => (one, all & !one & !other),
            2 => (one | other, all & !one & !other),
            _ => (one, all & !one),
        };
        match self.random.below(4) {
            0 | 1 => links_between(inside, outside),
            2 => links_from(inside, outside),
            _ => links_from(outside, inside),
        }
    }
}

impl fmt::Display for Effect {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let seconds = |time: Micros| time as f64 / 1e6;
        match *self {
            Effect::Fault(fault) => fault.fmt(out),
            Effect::Drop(links) => {
                write!(out, "the messages in flight are lost")?;
                write_links(out, links)
            }
            Effect::Delay(links, until) => {
                write!(out, "the messages in flight are delayed until {:.6}", seconds(until))?;
                write_links(out, links)
            }
            Effect::Stall(links, until) => {
                write!(out, "all messages are delayed until {:.6}", seconds(until))?;
                write_links(out, links)
            }
            Effect::Transfer(None) => write!(out, "the leader is told to transfer leadership"),
            Effect::Transfer(Some(to)) => {
                write!(out, "the leader is told to transfer leadership to {}", id_of(to))
            }
            Effect::StepDown => write!(out, "the leader is told to step down"),
            Effect::Snapshot(host) => write!(out, "{} is told to take a snapshot", id_of(host)),
            Effect::StepWallClock(host) => write!(out, "the wall clock of {} steps", id_of(host)),
            Effect::LoseDisk(host) => write!(out, "{} loses its disk", id_of(host)),
        }
    }
}
