//! The simulator's random number generator, the only source of nondeterminism in a run.
//!
//! It is defined here, and not taken from a crate, because recorded seeds are valid only while the
//! sequence of numbers stays the same.

/// The numbers of a seed's independent random streams. Changing one invalidates recorded seeds.
pub(crate) mod stream {
    pub(crate) const PLAN: u64 = 1;
    pub(crate) const NETWORK: u64 = 2;
    pub(crate) const CLIENTS: u64 = 3;
    pub(crate) const WORLD: u64 = 4;
    pub(crate) const OUTAGE: u64 = 5;
    pub(crate) const STATEFUL_REQUESTS: u64 = 8;
    pub(crate) const SNAPSHOT_OPTIONS: u64 = 10;
    pub(crate) const SNAPSHOT_TIME: u64 = 11;
    pub(crate) const OPERATOR: u64 = 12;
    pub(crate) const RESERVATION: u64 = 13;
    pub(crate) const MEMBERSHIP: u64 = 14;
    pub(crate) const COMMIT_NOTICES: u64 = 15;
    pub(crate) const ROLLOUT: u64 = 29;
    pub(crate) const WALL_CLOCKS: u64 = 30;
    pub(crate) const TIME_TRIAL: u64 = 31;
    pub(crate) const BOOTSTRAP_PLAN: u64 = 32;
    pub(crate) const BOOTSTRAP: u64 = 33;
    pub(crate) const WAITERS: u64 = 34;
    pub(crate) const MODE: u64 = 35;
    pub(crate) const BUDGETS: u64 = 2_214;
    pub(crate) const READ_REPLICAS: u64 = 4_210;
    pub(crate) const STRIKES: u64 = 36;
    pub(crate) const RESPITE: u64 = 37;
    pub(crate) const DAMAGE: u64 = 4_113_475;
    pub(crate) const USERS: u64 = 107_115;
    pub(crate) const TYPES: u64 = 12_151_523;
    pub(crate) const LOCKS: u64 = 8_600;

    pub(crate) const SOCKETS: u64 = 39;
    pub(crate) const LARGE_WRITES: u64 = 40;
    pub(crate) const DIALOGS: u64 = 41;
    pub(crate) const COMPACTION: u64 = 42;
    pub(crate) const MEMORY: u64 = 43;
    pub(crate) const REDELIVERY: u64 = 44;
    pub(crate) const UPGRADE_INTERRUPTION: u64 = 45;

    // One stream per feature: add its number.
    pub(crate) const FEATURES: u64 = 1_000;

    // One stream per host: add the host's number.
    pub(crate) const DISK: u64 = 100;
    pub(crate) const CORRUPTION: u64 = 200;
    pub(crate) const SEGMENT_WORKER: u64 = 300;
    pub(crate) const WALL_CLOCK: u64 = 700;
}

/// SplitMix64 (Steele, Lea, Flood 2014): fast, and any seed is a good one.
#[derive(Clone, Debug)]
pub struct Random {
    state: u64,
}

/// A probability in ten-thousandths. Integers give the same result on every platform.
pub type PerTenThousand = u32;

impl Random {
    /// A generator whose output is determined by `seed`.
    pub fn new(seed: u64) -> Random {
        Random { state: seed }
    }

    /// One of the independent streams of `seed`. Each component has its own, so that removing a
    /// fault from the schedule does not change what the clients do.
    pub fn stream(seed: u64, stream: u64) -> Random {
        let mut random = Random::new(seed ^ stream.wrapping_mul(0xd6e8_feb8_6659_fd93));
        random.bits();
        random
    }

    /// 64 random bits.
    pub fn bits(&mut self) -> u64 {
        self.state = self.state.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut z = self.state;
        z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        z ^ (z >> 31)
    }

    /// A number in `0..count`. Panics if `count` is 0.
    pub fn below(&mut self, count: u64) -> u64 {
        assert!(count > 0, "the range is empty");
        // The high half of a 64-by-64-bit product: no division, and unbiased enough.
        ((u128::from(self.bits()) * u128::from(count)) >> 64) as u64
    }

    /// An index into a list of `count` elements.
    pub fn position(&mut self, count: usize) -> usize {
        usize::try_from(self.below(count as u64)).expect("count is a usize")
    }

    /// A number in `low..=high`.
    pub fn between(&mut self, low: u64, high: u64) -> u64 {
        low + self.below(high - low + 1)
    }

    /// Like [`Random::between`], for the core's 32-bit options.
    pub fn ticks(&mut self, low: u32, high: u32) -> u32 {
        low + u32::try_from(self.below(u64::from(high - low) + 1)).expect("the bounds are u32")
    }

    /// Returns true with the given probability. Draws nothing if it is 0.
    pub fn chance(&mut self, probability: PerTenThousand) -> bool {
        probability > 0 && self.below(10_000) < u64::from(probability)
    }

    /// One of `choices`, uniformly.
    pub fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.position(choices.len())]
    }
}
