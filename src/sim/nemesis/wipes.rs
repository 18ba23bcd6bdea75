//! Lost disks, in the runs that start from empty ones.
//!
//! A wipe at a random time rarely hits a server that is founding or joining. So wipes are not in
//! the schedule: they are drawn as the run reaches such moments.

use crate::sim::base::{HostId, HostSet, Micros, PerTenThousand, Random, all_hosts};

/// How often a run loses disks.
#[derive(Clone, Debug)]
pub(crate) struct Wipes {
    /// The number of disks that may still be lost.
    pub(crate) left: u32,
    /// Whether only disks are lost without which a majority remains.
    pub(crate) spares_majority: bool,
    /// The probability of a wipe when a server decides, gets its directory, or is promoted.
    aimed: PerTenThousand,
    /// The longest time from such a moment to the wipe.
    delay_max: Micros,
    /// The longest time between two wipes that are not aimed.
    interval_max: Micros,
    /// The longest time until a server restarts after its wipe.
    downtime_max: Micros,
}

impl Wipes {
    pub(crate) fn draw(random: &mut Random) -> Wipes {
        Wipes {
            left: random.pick(&[3, 10, 10, 30]),
            spares_majority: random.chance(7_500),
            aimed: random.pick(&[0, 1_000, 3_000]),
            delay_max: random.pick(&[1_000, 30_000, 300_000]),
            interval_max: random.pick(&[500_000, 1_000_000, 3_000_000]),
            downtime_max: random.pick(&[1_000, 50_000, 1_000_000]),
        }
    }

    /// The time until a server that is at a delicate moment loses its disk, if it does.
    pub(crate) fn aim(&self, random: &mut Random) -> Option<Micros> {
        random.chance(self.aimed).then(|| random.between(0, self.delay_max))
    }

    /// The time until the next wipe that is not aimed.
    pub(crate) fn interval(&self, random: &mut Random) -> Micros {
        random.between(1, self.interval_max)
    }

    pub(crate) fn downtime(&self, random: &mut Random) -> Micros {
        random.between(1, self.downtime_max)
    }

    /// The victims of a wipe that is not aimed: the leader, any one host, or several at once.
    pub(crate) fn victims(random: &mut Random, servers: usize, leader: HostId) -> HostSet {
        match random.below(3) {
            0 => 1 << leader,
            1 => 1 << random.position(servers),
            _ => random.bits() as HostSet & all_hosts(servers),
        }
    }
}
