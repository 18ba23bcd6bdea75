//! Faults as data: each has a start time, a duration and a kind.

use std::fmt;

use crate::sim::base::{HOSTS_MAX, HostId, HostSet, Micros, all_hosts, hosts_in, id_of};

/// For each host, the hosts to which its messages are affected.
pub(crate) type Links = [HostSet; HOSTS_MAX];

/// How a server crashes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CrashKind {
    /// The process is killed. Unsynced writes survive in the page cache.
    Killed,
    /// The machine loses power. Unsynced writes may be lost or torn.
    PowerLost,
}

/// One entry of the fault schedule.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Fault {
    /// The start time.
    pub at: Micros,
    /// The duration.
    pub lasts: Micros,
    /// The effect.
    pub kind: FaultKind,
}

/// The effect of a fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FaultKind {
    /// These hosts (one bit each) crash. They restart when the fault ends.
    Crash(HostSet, CrashKind),
    /// Element `i` is the set of hosts (one bit each) that messages from host `i` cannot reach.
    Partition([HostSet; HOSTS_MAX]),
    /// The connections between two servers break, once.
    Break(HostId, HostId),
    /// A process is paused and later resumed, as by SIGSTOP or a suspended virtual machine.
    Freeze(HostId),
    /// A host's tick interval is scaled by this percentage.
    Clock(HostId, u32),
    /// A disk's syncs take this many times as long.
    SlowDisk(HostId, u32),
    /// A disk completes no operation.
    HungDisk(HostId),
    /// One of a disk's next operations fails. Later ones succeed, but unsynced writes are lost, so
    /// the server must shut down.
    BadDisk(HostId),
    /// No file on a disk can grow. A server that preallocates space keeps running, and accepts
    /// writes again once space is free. Any other server must shut down, and restarts then.
    FullDisk(HostId),
    /// A fault aimed at a leader. Untargeted faults mostly hit followers or idle leaders, but logs
    /// diverge only when a leader is lost between two steps of its work.
    Leader(Trigger, LeaderFault),
}

/// When a fault hits a leader: immediately, or the next time any leader reaches a given point.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Trigger {
    /// Immediately, whichever server is the leader.
    Now,
    /// The leader has just been elected, and no follower has its no-op.
    Elected,
    /// The leader has just synced an entry that is not yet committed.
    Synced,
    /// The leader has just sent entries to one follower, but not yet to the others.
    Sent,
    /// The leader has just advanced its commit index, and no follower knows.
    Committed,
}

/// What happens to a leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LeaderFault {
    /// The leader crashes.
    Crash(CrashKind),
    /// The leader can neither send nor receive.
    Isolate,
    /// The leader can receive but not send.
    Silence,
    /// The leader is connected to this one peer only.
    OneFriend(HostId),
    /// The leader's process is paused.
    Freeze,
    /// The leader's disk hangs.
    HungDisk,
    /// The leader's clock runs slow, so it still acts as leader long after it has been replaced.
    Clock(u32),
}

impl LeaderFault {
    /// The concrete fault, once the leader is known.
    pub fn at(self, leader: HostId, servers: usize) -> FaultKind {
        let one = 1 << leader;
        let others = all_hosts(servers) & !(1 << leader);
        match self {
            LeaderFault::Crash(crash) => FaultKind::Crash(one, crash),
            LeaderFault::Isolate => FaultKind::Partition(links_between(one, others)),
            LeaderFault::Silence => FaultKind::Partition(links_from(one, others)),
            LeaderFault::OneFriend(peer) => {
                FaultKind::Partition(links_between(one, others & !(1 << peer)))
            }
            LeaderFault::Freeze => FaultKind::Freeze(leader),
            LeaderFault::HungDisk => FaultKind::HungDisk(leader),
            LeaderFault::Clock(percent) => FaultKind::Clock(leader, percent),
        }
    }
}

/// The links from each of the `senders` to each of the `receivers`. No host has a link to itself.
pub(super) fn links_from(senders: HostSet, receivers: HostSet) -> Links {
    std::array::from_fn(|host| if senders & 1 << host != 0 { receivers & !(1 << host) } else { 0 })
}

/// The links between two sets of hosts, in both directions.
pub(super) fn links_between(one: HostSet, other: HostSet) -> Links {
    let there = links_from(one, other);
    let back = links_from(other, one);
    std::array::from_fn(|host| there[host] | back[host])
}

impl fmt::Display for Fault {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let from = self.at as f64 / 1e6;
        let to = (self.at + self.lasts) as f64 / 1e6;
        write!(out, "{from:.6} .. {to:.6}  {}", self.kind)
    }
}

impl fmt::Display for FaultKind {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            FaultKind::Crash(hosts, crash) => {
                write!(out, "{crash:?}:")?;
                write_hosts(out, hosts)
            }
            FaultKind::Partition(blocked) => {
                write!(out, "partition drops messages")?;
                write_links(out, blocked)
            }
            FaultKind::Break(a, b) => {
                write!(out, "the connections between {} and {} break", id_of(a), id_of(b))
            }
            FaultKind::Freeze(host) => write!(out, "{} freezes", id_of(host)),
            FaultKind::Clock(host, percent) => {
                write!(out, "the tick interval of {} is {percent}% of normal", id_of(host))
            }
            FaultKind::SlowDisk(host, times) => {
                write!(out, "the disk of {} is {times} times slower", id_of(host))
            }
            FaultKind::HungDisk(host) => write!(out, "the disk of {} hangs", id_of(host)),
            FaultKind::BadDisk(host) => write!(out, "the disk of {} fails once", id_of(host)),
            FaultKind::FullDisk(host) => write!(out, "the disk of {} is full", id_of(host)),
            FaultKind::Leader(Trigger::Now, fault) => write!(out, "the current leader: {fault:?}"),
            FaultKind::Leader(trigger, fault) => {
                write!(out, "the next leader to reach {trigger:?}: {fault:?}")
            }
        }
    }
}

pub(super) fn write_links(out: &mut fmt::Formatter<'_>, links: Links) -> fmt::Result {
    for (from, to) in (0..).zip(links).filter(|(_, to)| *to != 0) {
        write!(out, "; {} to", id_of(from))?;
        write_hosts(out, to)?;
    }
    Ok(())
}

pub(super) fn write_hosts(out: &mut fmt::Formatter<'_>, hosts: HostSet) -> fmt::Result {
    hosts_in(hosts).try_for_each(|host| write!(out, " {}", id_of(host)))
}
