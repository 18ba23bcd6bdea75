//! Postponed candidacy: the caller can keep a server from campaigning for a while.
//!
//! The server still votes. This is all that lease reads (`server/ext/read_lease.rs`) need from the
//! core, which cannot time a lease itself: its ticks stop while the process is paused.

use super::fast_retry::FAST_RETRY_TICKS_MAX;
use crate::raft::Raft;

impl Raft {
    /// While this is set, the server starts no pre-vote and ignores `TimeoutNow`.
    pub(crate) fn postpone_candidacy(&mut self, is_postponed: bool) {
        self.timer.is_postponed = is_postponed;
    }

    pub(crate) fn is_candidacy_postponed(&self) -> bool {
        self.timer.is_postponed
    }

    /// Sets a short timeout, without using up a fast retry. It is random, because servers whose
    /// waits end together would otherwise split the vote.
    pub(super) fn campaign_later(&mut self) {
        self.timer.elapsed_ticks = 0;
        self.timer.timeout_ticks = self.rng.between(1, FAST_RETRY_TICKS_MAX);
    }
}
