//! The runs that start from empty disks, and what they draw in addition to a [`Plan`](super::Plan).

use std::ops::Range;

use super::mode::Mode;
use crate::sim::base::{Feature, Micros, PerTenThousand, Random, stream};

/// With all of these seeds, the servers start with empty disks, as with `serve --bootstrap`, and
/// lose their disks during the run.
pub const BOOTSTRAP_SEEDS: Range<u64> = 1_000_000_000_000_000..2_000_000_000_000_000;

/// The seed of the bootstrap run with this number. Such a seed itself is returned unchanged.
pub fn bootstrap_seed(number: u64) -> u64 {
    BOOTSTRAP_SEEDS.start + number % (BOOTSTRAP_SEEDS.end - BOOTSTRAP_SEEDS.start)
}

/// How empty servers behave.
#[derive(Clone, Debug)]
pub(crate) struct BootstrapPlan {
    /// The hosts that found the cluster. The others have a longer file, and make it grow.
    pub(crate) founders: usize,
    /// The probability that an empty server only joins, and an operator has its place admitted.
    pub(crate) only_joins: PerTenThousand,
    /// How much faster an empty server's clock runs, so that its waits do not use up the faults.
    pub(crate) clock_speed: u64,
    /// How long a round waits for answers.
    pub(crate) round_timeout: Micros,
    /// The probability that an inquiry or an answer takes up to twice that long.
    pub(crate) late: PerTenThousand,
    /// The longest time from a decision until the data directory exists.
    pub(crate) creation_max: Micros,
}

/// A server can be repaired only from a majority of the others, and a read replica comes on top.
pub(super) fn servers_min(seed: u64) -> usize {
    let voters = Feature::Repair.choose(seed, 3, 1);
    if Mode::of(seed) == Mode::Bootstrap {
        voters + Feature::ReadReplicas.choose(seed, 1, 0)
    } else {
        1
    }
}

impl BootstrapPlan {
    /// `None` unless the run starts from empty disks.
    pub(crate) fn draw(seed: u64, servers: usize) -> Option<BootstrapPlan> {
        let mut random = Random::stream(seed, stream::BOOTSTRAP_PLAN);
        let founders_min = if servers > 2 { Feature::Repair.choose(seed, 3, 1) } else { 1 };
        let grows =
            servers > founders_min && (Feature::ReadReplicas.is_high(seed) || random.chance(3_000));
        (Mode::of(seed) == Mode::Bootstrap).then(|| BootstrapPlan {
            founders: if grows {
                founders_min + random.position(servers - founders_min)
            } else {
                servers
            },
            only_joins: random.pick(&[0, 2_000, 7_000]),
            clock_speed: random.pick(&[10, 100]),
            round_timeout: random.pick(&[40_000, 100_000, 400_000]),
            late: random.pick(&[0, 300, 2_000]),
            creation_max: random.pick(&[100, 5_000, 100_000]),
        })
    }
}
