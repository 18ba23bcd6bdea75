//! The runs with lease reads.

use std::ops::{Range, RangeInclusive};

use super::Plan;
use super::mode::Mode;
use crate::sim::nemesis::{FaultKind, LeaderFault};

/// With all of these seeds, the servers take leases, and their clocks drift as far as leases allow.
pub const LEASE_SEEDS: Range<u64> = 2_000_000_000_000_000..3_000_000_000_000_000;

/// The fastest clock gains just under a tenth on the slowest.
const TICK_PERCENTS: RangeInclusive<u32> = 96..=105;

/// The seed of the run with leases that has this number. Such a seed itself is returned unchanged.
pub fn lease_seed(number: u64) -> u64 {
    LEASE_SEEDS.start + number % (LEASE_SEEDS.end - LEASE_SEEDS.start)
}

impl Plan {
    /// Whether the run has lease reads.
    pub(crate) fn has_read_leases(&self) -> bool {
        Mode::of(self.seed) == Mode::ReadLeases
    }

    /// Whether this host takes leases. In some runs one does not, as during a change of settings.
    pub(crate) fn takes_read_leases(&self, host: usize) -> bool {
        self.has_read_leases() && self.seed % 16 != host as u64
    }

    pub(super) fn limit_drift_for_read_leases(&mut self) {
        let (low, high) = TICK_PERCENTS.into_inner();
        self.tick_percent = self.tick_percent.map(|it| it.clamp(low.into(), high.into()));
        for fault in &mut self.faults {
            if let FaultKind::Clock(_, percent)
            | FaultKind::Leader(_, LeaderFault::Clock(percent)) = &mut fault.kind
            {
                *percent = (*percent).clamp(low, high);
            }
        }
    }
}
