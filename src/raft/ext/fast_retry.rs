//! Fast retry: an election timeout of a few ticks when waiting for a full one is pointless.
//!
//! A server schedules a fast retry when:
//!
//! - it has lost an election, or the vote is split;
//! - its leader's connection has closed (`fast_failover`);
//! - a pre-vote was rejected only because the voter had not yet noticed that (`pre_vote`);
//! - its leader is gone, and it has rejected a pre-candidate whose log is behind its own;
//! - it is the only voter and has just started.
//!
//! The timeout is still random, so competing candidates still drift apart.

use crate::raft::timer::Rng;
use crate::raft::{ElectionTimer, Raft, Role};

/// Long enough that two servers rarely pick the same tick, and short enough to replace a killed
/// leader within tens of milliseconds.
pub(super) const FAST_RETRY_TICKS_MAX: u32 = 4;

/// Consecutive fast retries without a leader. With no bound, the halves of a cluster that cannot
/// elect anyone would exchange requests at full speed forever.
pub(in crate::raft) const FAST_RETRIES_MAX: u8 = 8;

impl ElectionTimer {
    /// Restarts the timer with a short timeout, unless the fast retries are used up. A term that
    /// ends this way did not end because of slow votes, so it does not count towards the backoff.
    pub fn fast_retry(&mut self, rng: &mut Rng) {
        if self.has_fast_retries() {
            self.fast_retries_left -= 1;
            self.leaderless_terms = self.leaderless_terms.saturating_sub(1);
            self.elapsed_ticks = 0;
            self.timeout_ticks = rng.between(1, FAST_RETRY_TICKS_MAX);
        }
    }

    /// Whether `fast_retry` would have any effect.
    pub fn has_fast_retries(&self) -> bool {
        self.allows_fast_retries && self.fast_retries_left > 0
    }

    /// Whether a fast retry would certainly expire before the current timeout.
    pub fn fast_retry_is_sooner(&self) -> bool {
        self.ticks_left() > FAST_RETRY_TICKS_MAX
    }
}

impl Raft {
    /// Without fast retries, every election waits for a full timeout, as in the paper. That suits
    /// slow motion, where a message takes more than a tick, so most fast retries would split the
    /// vote.
    pub(crate) fn allow_fast_retries(&mut self, is_allowed: bool) {
        self.timer.allows_fast_retries = is_allowed;
    }

    pub(in crate::raft) fn fast_retry(&mut self) {
        self.timer.fast_retry(&mut self.rng);
    }

    /// Retries soon if so many servers have rejected this candidate that it can no longer win.
    pub(in crate::raft) fn fast_retry_if_election_lost(&mut self) {
        let Role::Candidate(candidate) = &self.role else { return };
        if !self.log.membership().has_majority(|server| !candidate.rejected.contains(&server)) {
            self.fast_retry();
        }
    }

    /// Called on rejecting a pre-candidate whose log is behind. If the leader is gone, this server
    /// is the better candidate, and the cluster should not have to wait for its full timeout.
    pub(super) fn fast_retry_as_better_candidate(&mut self) {
        let leader_is_gone = self.leader().is_some() && !self.has_live_leader();
        if leader_is_gone && self.timer.fast_retry_is_sooner() {
            self.fast_retry();
        }
    }
}
