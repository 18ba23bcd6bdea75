//! Respites: no new fault starts while a cluster that has stopped committing recovers.
//!
//! How many faults a cluster can take depends on its size, its timeouts and its network, so no
//! fixed rate suits every run. A cluster that never commits tests little: its requests time out,
//! which any history allows, and it never gets to a lease or an admission.

use crate::sim::base::{Micros, PerTenThousand, Random, stream};

/// The share of runs without respites. They pile faults on a cluster that is already down.
const RELENTLESS: PerTenThousand = 1_500;

/// A seed picks the length of the periods in which progress is measured.
const PERIODS: [Micros; 3] = [200_000, 500_000, 1_000_000];

/// A period in which fewer entries commit is followed by a respite, until this many have.
const ENTRIES_MIN: usize = 25;

/// Lost messages and slow disks can keep a cluster from committing without any further fault.
const RESPITE_MAX: Micros = 3_000_000;

/// Whether the fault injector is holding back.
#[derive(Debug)]
pub(crate) struct Respite {
    period: Micros,
    is_granted: bool,
    /// When the current period or respite began, and how many entries were committed then.
    since: (Micros, usize),
}

impl Respite {
    pub(crate) fn draw(seed: u64) -> Respite {
        let mut random = Random::stream(seed, stream::RESPITE);
        let period = if random.chance(RELENTLESS) { Micros::MAX } else { random.pick(&PERIODS) };
        Respite { period, is_granted: false, since: (0, 0) }
    }

    /// Call at each step, with the number of entries that the cluster has committed.
    pub(crate) fn observe(&mut self, now: Micros, committed: usize) {
        let elapsed = now - self.since.0;
        let has_progressed = committed >= self.since.1 + ENTRIES_MIN;
        let is_over = match self.is_granted {
            true => has_progressed || elapsed >= RESPITE_MAX,
            false => elapsed >= self.period,
        };
        if is_over {
            self.is_granted = !self.is_granted && !has_progressed;
            self.since = (now, committed);
        }
    }

    pub(crate) fn is_granted(&self) -> bool {
        self.is_granted
    }
}
