//! The runs that start from empty disks, and what they draw in addition to a [`Plan`](super::Plan).

use std::ops::Range;

use super::mode::Mode;
use crate::sim::base::{Micros, PerTenThousand, Random, stream};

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

impl BootstrapPlan {
    /// `None` unless the run starts from empty disks.
    pub(crate) fn draw(seed: u64, servers: usize) -> Option<BootstrapPlan> {
        let mut random = Random::stream(seed, stream::BOOTSTRAP_PLAN);
        (Mode::of(seed) == Mode::Bootstrap).then(|| BootstrapPlan {
            founders: if random.chance(5_000) { 1 + random.position(servers) } else { servers },
            only_joins: random.pick(&[0, 2_000, 7_000]),
            clock_speed: random.pick(&[10, 100]),
            round_timeout: random.pick(&[40_000, 100_000, 400_000]),
            late: random.pick(&[0, 300, 2_000]),
            creation_max: random.pick(&[100, 5_000, 100_000]),
        })
    }
}
