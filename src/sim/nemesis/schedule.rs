//! Draws the fault schedule of a run: which faults, when, for how long, and on which hosts.

use super::{CrashKind, Fault, FaultKind, Kinds, LeaderFault, Trigger};
use crate::sim::base::{HOSTS_MAX, HostId, HostSet, Random, all_hosts};

/// The length of a schedule. A run ends after a number of steps, so it may not use every fault.
const FAULTS_MAX: usize = 400;

/// Limits how many faults overlap, so that a respite can begin soon.
const GAPS_PER_FAULT_MAX: u64 = 10;

/// Draws the faults of a run, ordered by start time.
pub(crate) fn draw_schedule(random: &mut Random, servers: usize, kinds: Kinds) -> Vec<Fault> {
    let gap_max = random.pick(&[50_000, 300_000, 1_000_000]);
    let duration_max = random.pick(&[10_000, 300_000, 2_000_000]).min(GAPS_PER_FAULT_MAX * gap_max);
    let enabled = [
        (kinds.crashes, FaultGroup::Crash),
        (kinds.partitions, FaultGroup::Partition),
        (kinds.messages, FaultGroup::Break),
        (kinds.freezes, FaultGroup::Freeze),
        (kinds.clocks, FaultGroup::Clock),
        (kinds.disks, FaultGroup::Disk),
    ];
    let groups: Vec<FaultGroup> =
        enabled.into_iter().filter_map(|(on, group)| on.then_some(group)).collect();
    let targets_leader = random.pick(&[0, 2_000, 7_000]);
    let mut faults = Vec::new();
    let mut at = 0;
    while !groups.is_empty() && faults.len() < FAULTS_MAX {
        at += random.between(1, gap_max);
        let group = random.pick(&groups);
        let kind = if random.chance(targets_leader) {
            group.draw_for_leader(random, servers)
        } else {
            group.draw(random, servers)
        };
        faults.push(Fault { at, lasts: random.between(1_000, duration_max), kind });
    }
    faults
}

#[derive(Clone, Copy)]
enum FaultGroup {
    Crash,
    Partition,
    Break,
    Freeze,
    Clock,
    Disk,
}

impl FaultGroup {
    fn draw_for_leader(self, random: &mut Random, servers: usize) -> FaultKind {
        let fault = match self {
            FaultGroup::Crash => {
                LeaderFault::Crash(random.pick(&[CrashKind::Killed, CrashKind::PowerLost]))
            }
            FaultGroup::Partition => match random.below(3) {
                0 => LeaderFault::Isolate,
                1 => LeaderFault::Silence,
                _ => LeaderFault::OneFriend(random.below(servers as u64) as HostId),
            },
            FaultGroup::Freeze => LeaderFault::Freeze,
            FaultGroup::Disk => LeaderFault::HungDisk,
            FaultGroup::Clock => LeaderFault::Clock(random.pick(&[150, 400, 1_000])),
            FaultGroup::Break => return self.draw(random, servers),
        };
        let triggers =
            [Trigger::Now, Trigger::Elected, Trigger::Synced, Trigger::Sent, Trigger::Committed];
        FaultKind::Leader(random.pick(&triggers), fault)
    }

    fn draw(self, random: &mut Random, servers: usize) -> FaultKind {
        let host = |random: &mut Random| random.below(servers as u64) as HostId;
        let all = all_hosts(servers);
        match self {
            FaultGroup::Crash => {
                let hosts = match random.below(8) {
                    0 => all,
                    1 | 2 => (random.bits() as HostSet & all) | 1 << host(random),
                    _ => 1 << host(random),
                };
                FaultKind::Crash(hosts, random.pick(&[CrashKind::Killed, CrashKind::PowerLost]))
            }
            FaultGroup::Partition => FaultKind::Partition(draw_partition(random, servers)),
            FaultGroup::Break => FaultKind::Break(host(random), host(random)),
            FaultGroup::Freeze => FaultKind::Freeze(host(random)),
            FaultGroup::Clock => {
                FaultKind::Clock(host(random), random.pick(&[25, 50, 90, 110, 200, 400]))
            }
            FaultGroup::Disk => match random.below(4) {
                0 => FaultKind::SlowDisk(host(random), random.pick(&[3, 30, 300])),
                1 => FaultKind::HungDisk(host(random)),
                2 => FaultKind::FullDisk(host(random)),
                _ => FaultKind::BadDisk(host(random)),
            },
        }
    }
}

/// Draws a partition: for each host, the hosts that its messages cannot reach.
fn draw_partition(random: &mut Random, servers: usize) -> [HostSet; HOSTS_MAX] {
    let all = all_hosts(servers);
    let side = random.bits() as HostSet & all;
    let one = random.position(servers);
    let other = random.position(servers);
    let shape = random.below(6);
    let mut partition = [0; HOSTS_MAX];
    for (from, blocked) in partition.iter_mut().enumerate().take(servers) {
        let bit = 1 << from;
        let in_side = side & bit != 0;
        let across = if in_side { !side } else { side };
        let unreachable = match shape {
            // Two groups.
            0 => across,
            // Two groups, in one direction only.
            1 if in_side => across,
            1 => 0,
            // One link, in one direction only.
            2 if from == one => 1 << other,
            2 => 0,
            // One host is isolated.
            3 if from == one => !bit,
            3 => 1 << one,
            // A bridge: two groups that both reach `one`.
            4 if from == one => 0,
            4 => across & !(1 << one),
            _ => !ring_neighbours(from, servers),
        };
        *blocked = unreachable & all & !bit;
    }
    partition
}

/// The two hosts next to `host` when all are arranged in a ring.
pub(super) fn ring_neighbours(host: usize, servers: usize) -> HostSet {
    1 << ((host + 1) % servers) | 1 << ((host + servers - 1) % servers)
}
