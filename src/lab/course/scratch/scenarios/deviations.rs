//! Repeats the run of a scenario with one deviation, at each point where one is possible.
//!
//! Such a run repeats the scenario's steps up to that point, and deviates. It then leaves the
//! scenario, whose later steps might repair the damage. The affected server gets one more write,
//! and then the majority that knows the least must go on alone.

use std::collections::BTreeMap;

use super::steps::{Shape, shape};
use crate::lab::course::engine::{Action, Packet, Step};
use crate::lab::course::scratch::cluster::Cluster;
use crate::lab::course::scratch::properties::Check;
use crate::lab::course::scratch::protocol::Role;
use crate::lab::course::scratch::recovery::Plan;
use crate::lab::course::scratch::schedule::Stage;
use crate::raft::types::ServerId;

/// The default grade takes the first deviation of each class, and then one in this many. It takes
/// slow writes only in the two stages that are about disks.
const SAMPLE_INTERVAL: usize = 24;

const WRITE_FAULTS: [Fault; 5] = [
    Fault::SlowWrite(Meanwhile::Heartbeat, End::CrashBefore),
    Fault::SlowWrite(Meanwhile::Nothing, End::CrashAfter),
    Fault::SlowWrite(Meanwhile::MissedMessages, End::Completes),
    Fault::SlowWrite(Meanwhile::Election, End::Completes),
    Fault::SlowWrite(Meanwhile::Election, End::CrashAfter),
];

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Fault {
    Lost,
    /// The message arrives after this many steps of the scenario.
    Late(usize),
    SlowWrite(Meanwhile, End),
}

/// What happens while a write is pending, apart from the arrival of the messages in flight.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Meanwhile {
    Nothing,
    /// The leader may send the same again.
    Heartbeat,
    MissedMessages,
    Election,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum End {
    Completes,
    CrashBefore,
    CrashAfter,
}

pub struct Deviation {
    fault: Fault,
    /// The step that receives the message, or begins the write.
    step: Step,
    /// How many steps of the scenario come first.
    prefix: usize,
    pub is_default: bool,
}

/// Deviations with the same fault and type of message are alike, unless they differ in whether the
/// step writes, and whether that write replaces the disk.
type Class = (Fault, Option<Shape>, Option<bool>);

impl Cluster<'_, '_> {
    /// Deviations begin at the first mark. Late messages arrive at each further one.
    pub(super) fn mark(&mut self) {
        self.trace.marks.push((self.trace.steps.len(), self.network.len()));
    }

    /// All deviations from the scenario that has just run.
    pub fn deviations(&self) -> Vec<Deviation> {
        let Some((&(first_step, first_packet), later)) = self.trace.marks.split_first() else {
            return Vec::new();
        };
        let mut deviations = Vec::new();
        let mut counts = BTreeMap::<Class, usize>::new();
        let mut add = |class: Class, step, prefix| {
            let count = counts.entry(class).or_default();
            let is_about_disks = matches!(self.stage, Stage::Persistence | Stage::Snapshots);
            let is_relevant = is_about_disks || !matches!(class.0, Fault::SlowWrite(..));
            let is_default = is_relevant && count.is_multiple_of(SAMPLE_INTERVAL);
            deviations.push(Deviation { fault: class.0, step, prefix, is_default });
            *count += 1;
        };
        let mut writes = BTreeMap::new();
        for (prefix, &step) in self.trace.steps.iter().enumerate().skip(first_step) {
            let write = self.trace.writes.get(&step.number).copied();
            let received = step.find_packet(&self.network);
            let shape = received.map(|at| shape(&self.network[at]));
            if let Some(position) = received {
                writes.entry(position).or_insert(write);
                add((Fault::Lost, shape, None), step, prefix);
            }
            for fault in WRITE_FAULTS.into_iter().filter(|_| write.is_some()) {
                let has_crash = !matches!(fault, Fault::SlowWrite(_, End::Completes));
                if !has_crash || self.stage >= Stage::Persistence {
                    add((fault, shape, write), step, prefix);
                }
            }
        }
        for &(prefix, sent) in later {
            for (position, packet) in self.network[..sent].iter().enumerate().skip(first_packet) {
                let (server, action) = packet.receive();
                let write = writes.get(&position).copied().flatten();
                let step = Step { number: self.trace.steps[prefix - 1].number + 1, server, action };
                add((Fault::Late(prefix), Some(shape(packet)), write), step, prefix);
            }
        }
        deviations
    }

    pub fn deviate(&mut self, scenario: &[Step], deviation: &Deviation) -> Check {
        let Deviation { fault, step, prefix, .. } = *deviation;
        scenario[..prefix].iter().try_for_each(|&it| self.execute(it))?;
        let id = step.server;
        let sent = self.network.len();
        let applied = self.history.applied.len();
        let received = step.find_packet(&self.network);
        let last_received = received.or(self.servers[&id].received.last().copied());
        let peer = last_received.map(|at| self.network[at].from).filter(|&it| it != id);
        let peer = peer.unwrap_or(ServerId(id.0 % self.servers.len() as u32 + 1));
        self.delivered = received.map_or(sent, |at| at + 1);
        match fault {
            Fault::Lost => self.deliver(&[id, peer], |_| false)?,
            Fault::Late(_) => {
                self.execute(step)?;
                self.finish_writes(id, sent)?;
                self.write_once(id, peer)?;
            }
            Fault::SlowWrite(meanwhile, end) => {
                self.execute(step)?;
                self.slow_write(id, peer, meanwhile, end)?;
            }
        }
        // A new leader would repair a follower that its leader has given up.
        let may_be_given_up = matches!(fault, Fault::Lost | Fault::SlowWrite(_, End::CrashBefore));
        let keeps_leader = may_be_given_up && self.history.applied.len() == applied;
        self.check_liveness(Plan::only_a_majority(keeps_leader))
    }

    /// Leaves the scenario at the same point, but without the deviation.
    pub fn omit(&mut self, scenario: &[Step], deviation: &Deviation, plan: Plan) -> Check {
        let count = deviation.prefix + usize::from(!matches!(deviation.fault, Fault::Late(_)));
        scenario[..count].iter().try_for_each(|&it| self.execute(it))?;
        self.check_liveness(plan)
    }

    fn slow_write(&mut self, id: ServerId, peer: ServerId, during: Meanwhile, end: End) -> Check {
        for _ in 1..self.servers[&id].writes.len() {
            self.sync_one(id)?;
        }
        self.with_stalled_disk(id, |cluster| {
            cluster.deliver(&[id, peer], |_| false)?;
            match during {
                Meanwhile::Nothing => Ok(()),
                Meanwhile::Heartbeat if cluster.servers[&peer].role != Role::Leader => Ok(()),
                Meanwhile::Heartbeat => cluster.time_out(&[peer, id]),
                Meanwhile::MissedMessages => cluster.deliver_missed(id),
                Meanwhile::Election => cluster.replace_leader(id, peer),
            }
        })?;
        let sent = self.network.len();
        match end {
            End::Completes => return self.finish_writes(id, sent),
            End::CrashBefore => {}
            End::CrashAfter => self.sync_one(id)?,
        }
        self.next((id, Action::Restart))?;
        self.finish_writes(id, sent)?;
        self.write_once(id, peer)
    }

    /// Delivers what has been sent to this server, and has never arrived.
    fn deliver_missed(&mut self, id: ServerId) -> Check {
        let is_missed = |at: &usize| !self.servers[&id].received.contains(at);
        let missed = (0..self.network.len()).filter(is_missed).map(|at| &self.network[at]);
        let missed = Vec::from_iter(missed.filter(|it| it.to == id).map(Packet::receive));
        missed.into_iter().try_for_each(|it| self.next(it))
    }

    /// The third server catches up, is elected, and sends a write only to `id`.
    fn replace_leader(&mut self, id: ServerId, peer: ServerId) -> Check {
        let third = self.ids().into_iter().find(|it| ![id, peer].contains(it));
        let third = third.expect("a scenario has three servers");
        self.time_out(&[peer, third])?;
        self.elect(&[third, peer, id])?;
        self.replicate(&[third, id], 1)
    }

    /// Also delivers what this server has sent since the packet `sent`. It gets no answers.
    fn finish_writes(&mut self, id: ServerId, sent: usize) -> Check {
        self.deliver(&[id], |_| false)?;
        let others = Vec::from_iter(self.ids().into_iter().filter(|&it| it != id));
        self.pass(id, &others, sent..self.network.len())
    }

    /// If one of them leads, it gets a write and a read. One round trip is too short for a repair.
    fn write_once(&mut self, id: ServerId, peer: ServerId) -> Check {
        let leads = |it: &[ServerId; 2]| self.servers[&it[0]].role == Role::Leader;
        let Some([leader, follower]) = [[id, peer], [peer, id]].into_iter().find(leads) else {
            return Ok(());
        };
        let sent = self.network.len();
        self.set_and_get(leader)?;
        self.round_trip(leader, follower, sent)
    }
}

impl Deviation {
    pub fn sentence(&self) -> String {
        let id = self.step.server;
        let cause = match self.step.action {
            Action::Receive(from, kind, _) => format!("one {kind} from {from}"),
            Action::Propose | Action::Read(_) => "a request".into(),
            Action::Sync => "an earlier write".into(),
            _ => "a tick".into(),
        };
        let (meanwhile, end) = match self.fault {
            Fault::Lost => return format!("{cause} to {id} is lost"),
            Fault::Late(_) => return format!("{cause} to {id} arrives much later"),
            Fault::SlowWrite(meanwhile, end) => (meanwhile, end),
        };
        let meanwhile = match meanwhile {
            Meanwhile::Nothing | Meanwhile::Heartbeat => "",
            Meanwhile::MissedMessages => " while older messages arrive",
            Meanwhile::Election => " while another leader is elected and replicates",
        };
        let end = match end {
            End::Completes => String::new(),
            End::CrashBefore => format!(", and {id} crashes just before it is durable"),
            End::CrashAfter => format!(", and {id} crashes just after it is durable"),
        };
        format!("the write that {id} begins after {cause} stays pending{meanwhile}{end}")
    }
}
