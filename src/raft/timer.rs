//! The randomized election timeout (§5.2).
//!
//! Each server draws its own timeout, so one of them usually times out first and wins before the
//! others start. After a split vote, they all draw again.
//!
//! Unlike in the paper, the timeout backs off exponentially while terms pass without a leader.
//! Suppose an fsync takes longer than the timeout on every server. A vote is sent only when it is
//! on disk, and by then its candidate has moved to the next term. With a fixed timeout, no leader
//! would ever be elected although all servers are up.

use super::Options;
use super::ext::fast_retry::FAST_RETRIES_MAX;
use super::quorum::Membership;

/// Consecutive terms without a leader that are tolerated before the timeout backs off.
const TERMS_BEFORE_BACKOFF: u32 = 2;

const BACKOFF_DOUBLINGS_MAX: u32 = 3;

/// Counts the ticks until the next election.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ElectionTimer {
    pub(super) elapsed_ticks: u32,
    pub(super) timeout_ticks: u32,
    /// Terms started since a leader was last known, less those cut short by a fast retry.
    pub(super) leaderless_terms: u32,
    /// See `ext::fast_retry`.
    pub(super) fast_retries_left: u8,
    pub(super) allows_fast_retries: bool,
    /// See `ext::postponed_candidacy`.
    pub(super) is_postponed: bool,
}

impl ElectionTimer {
    /// The timer of a server that has just started. A sole voter has no leader to wait for.
    pub fn at_start(membership: &Membership, options: &Options, rng: &mut Rng) -> ElectionTimer {
        let mut timer = ElectionTimer {
            elapsed_ticks: 0,
            timeout_ticks: 0,
            leaderless_terms: 0,
            fast_retries_left: FAST_RETRIES_MAX,
            allows_fast_retries: true,
            is_postponed: false,
        };
        match membership.servers().count() {
            1 => timer.fast_retry(rng), // ext::fast_retry
            _ => timer.restart(options, rng),
        }
        timer
    }

    /// Restarts the timer with a new random timeout.
    pub fn restart(&mut self, options: &Options, rng: &mut Rng) {
        let timeout_ticks = rng.between(options.election_min_ticks, options.election_max_ticks);
        let doublings = self.leaderless_terms.saturating_sub(TERMS_BEFORE_BACKOFF);
        let backoff = 1 << doublings.min(BACKOFF_DOUBLINGS_MAX);
        self.elapsed_ticks = 0;
        self.timeout_ticks = timeout_ticks.saturating_mul(backoff);
    }

    /// Advances by one tick and returns whether the timeout has elapsed.
    pub fn tick(&mut self) -> bool {
        self.elapsed_ticks += 1;
        self.elapsed_ticks >= self.timeout_ticks
    }

    /// Ticks until the timeout elapses.
    pub fn ticks_left(&self) -> u32 {
        self.timeout_ticks.saturating_sub(self.elapsed_ticks)
    }

    /// Counts a new term, which has no leader yet, towards the backoff.
    pub fn term_begins(&mut self) {
        self.leaderless_terms = self.leaderless_terms.saturating_add(1);
    }

    /// Resets the backoff and the budget of fast retries.
    pub fn leader_is_known(&mut self) {
        self.leaderless_terms = 0;
        self.fast_retries_left = FAST_RETRIES_MAX;
    }
}

/// The core's only source of randomness: SplitMix64 (Steele, Lea and Flood, 2014). It is seeded by
/// the caller and is part of the hashed state, so that a run can be replayed.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Rng {
    state: u64,
}

impl Rng {
    pub(super) fn new(seed: u64) -> Rng {
        Rng { state: seed }
    }

    /// A number in `low..=high`.
    pub(super) fn between(&mut self, low: u32, high: u32) -> u32 {
        assert!(low <= high, "the range is not empty");
        let span = u64::from(high - low) + 1;
        // Multiply and shift. The bias is negligible for spans of a few hundred.
        let offset = ((self.next() >> 32) * span) >> 32;
        low + u32::try_from(offset).expect("the offset is below a 33-bit span")
    }

    fn next(&mut self) -> u64 {
        self.state = self.state.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut z = self.state;
        z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        z ^ (z >> 31)
    }
}
