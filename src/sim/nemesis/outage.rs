//! A minority outage that continues after all other faults have stopped.
//!
//! Raft promises availability whenever a majority can communicate, not only once every server is
//! back. To test that, a run may recover in two phases. In the first, a minority is still down,
//! frozen or partitioned, or links stay cut so that some servers have no direct connection (S12,
//! S14, S18). Every server connected to a leader with a quorum must serve its clients, and that
//! leader must not be deposed. In the second phase the minority rejoins, and must not depose the
//! leader unless it brings a higher term.

use std::fmt;

use super::fault::write_hosts;
use super::schedule::ring_neighbours;
use super::{CrashKind, FaultKind, Kinds};
use crate::sim::base::{HOSTS_MAX, HostId, HostSet, Random, all_hosts, stream};

/// A fault that affects a minority and continues into the recovery phase.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outage {
    /// These hosts (one bit each) are down.
    Down(HostSet, CrashKind),
    /// These hosts (one bit each) are paused.
    Frozen(HostSet),
    /// A partition, as in [`FaultKind::Partition`].
    CutOff([HostSet; HOSTS_MAX]),
}

impl Outage {
    /// Draws an outage for half of the seeds whose cluster can tolerate one.
    pub fn draw(seed: u64, servers: usize, kinds: Kinds) -> Option<Outage> {
        let mut random = Random::stream(seed, stream::OUTAGE);
        if servers < 3 || random.chance(5_000) {
            return None;
        }
        let choices = [(kinds.crashes, 0), (kinds.freezes, 1), (kinds.partitions, 2)];
        let allowed: Vec<u8> =
            choices.into_iter().filter_map(|(on, choice)| on.then_some(choice)).collect();
        if allowed.is_empty() {
            return None;
        }
        let mut minority = 0;
        for _ in 0..random.between(1, (servers as u64 - 1) / 2) {
            minority |= 1 << random.position(servers); // a repeated host makes the set smaller
        }
        Some(match random.pick(&allowed) {
            0 => Outage::Down(minority, random.pick(&[CrashKind::Killed, CrashKind::PowerLost])),
            1 => Outage::Frozen(minority),
            _ => Outage::CutOff(draw_cuts(&mut random, servers, minority)),
        })
    }

    /// `host` and every host with which it can exchange messages in both directions.
    pub(crate) fn reachable_from(&self, host: HostId) -> HostSet {
        match *self {
            Outage::Down(minority, _) | Outage::Frozen(minority) => {
                if minority & (1 << host) != 0 {
                    0
                } else {
                    !minority
                }
            }
            Outage::CutOff(blocked) => (0..HOSTS_MAX).fold(0, |reachable, peer| {
                let is_cut = blocked[usize::from(host)] & (1 << peer) != 0
                    || blocked[peer] & (1 << host) != 0;
                reachable | HostSet::from(!is_cut) << peer
            }),
        }
    }

    pub(crate) fn keeps_down(&self, host: HostId) -> bool {
        matches!(self, Outage::Down(minority, _) if minority & (1 << host) != 0)
    }

    pub(crate) fn freezes(&self, host: HostId) -> bool {
        matches!(self, Outage::Frozen(minority) if minority & (1 << host) != 0)
    }
}

/// Draws a partition in which some server can still exchange messages with a majority.
fn draw_cuts(random: &mut Random, servers: usize, minority: HostSet) -> [HostSet; HOSTS_MAX] {
    let all = all_hosts(servers);
    let side = random.bits() as HostSet & all;
    let one = random.position(servers);
    let other = random.position(servers);
    let shape = random.below(6);
    std::array::from_fn(|from| {
        let bit = (1u16 << from) as HostSet;
        let in_minority = minority & bit != 0;
        let across = if side & bit != 0 { !side } else { side };
        let blocked = match shape {
            // The minority is isolated (0), cannot send (1), or cannot receive (2).
            0 | 1 if in_minority => !minority,
            0 => minority,
            1 => 0,
            2 if in_minority => 0,
            2 => minority,
            // A bridge: with the shared server, the larger group is a majority.
            3 if from == one => 0,
            3 => across & !(1 << one),
            // A ring: a server and its two neighbours are a majority of up to five.
            4 if servers <= 5 => !ring_neighbours(from, servers),
            // One link is cut. Both of its ends reach all other servers.
            _ if from == one => 1 << other,
            _ if from == other => 1 << one,
            _ => 0,
        };
        if from < servers { blocked & all & !bit } else { 0 }
    })
}

impl fmt::Display for Outage {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Outage::Down(hosts, crash) => FaultKind::Crash(hosts, crash).fmt(out),
            Outage::CutOff(blocked) => FaultKind::Partition(blocked).fmt(out),
            Outage::Frozen(hosts) => {
                write!(out, "frozen:")?;
                write_hosts(out, hosts)
            }
        }
    }
}
