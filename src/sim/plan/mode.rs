//! Which seeds start from empty disks, and which have lease reads.
//!
//! Neither can be in every run: founding uses up steps, and leases forbid severe clock drift. So a
//! few of the ordinary seeds have each, and each has a range of seeds in which all do. A range,
//! unlike an option, keeps a seed enough to replay a run.

use super::bootstrap::BOOTSTRAP_SEEDS;
use super::read_leases::LEASE_SEEDS;
use crate::sim::base::{Random, stream};

/// How the servers of a run are started.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Mode {
    Default,
    Bootstrap,
    ReadLeases,
}

impl Mode {
    pub(super) fn of(seed: u64) -> Mode {
        match Random::stream(seed, stream::MODE).below(16) {
            _ if BOOTSTRAP_SEEDS.contains(&seed) => Mode::Bootstrap,
            _ if LEASE_SEEDS.contains(&seed) => Mode::ReadLeases,
            0..6 => Mode::Bootstrap,
            6..10 => Mode::ReadLeases,
            _ => Mode::Default,
        }
    }
}
