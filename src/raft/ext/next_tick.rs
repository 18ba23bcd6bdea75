//! Predicting the next tick that has a visible effect.
//!
//! Most ticks only advance counters. A caller may deliver those late and in one batch, as long as
//! it does so before any other input. The server in this crate ticks at a fixed rate and does not
//! use this. The simulator checks the prediction on every tick, and tests use it to observe timers.

use crate::raft::{Leader, Raft, Role};

impl Raft {
    /// In how many ticks there may be work to do; 1 means the next tick. Any other input can bring
    /// that moment forward.
    pub fn ticks_until_due(&self) -> u32 {
        let role_ticks = match &self.role {
            Role::Follower(_) => self.timer.ticks_left(),
            Role::PreCandidate(_) | Role::Candidate(_) => 1,
            Role::Leader(leader) => self.ticks_until_leader_work(leader),
        };
        role_ticks.min(self.ticks_until_snapshot_work()).max(1)
    }

    fn ticks_until_leader_work(&self, leader: &Leader) -> u32 {
        let until_heartbeat =
            self.heartbeat_interval_ticks().saturating_sub(leader.heartbeat_elapsed_ticks);
        // A timer that has run for at most `slack_ticks` cannot expire before the next heartbeat.
        let slack_ticks = self.options.election_max_ticks.saturating_sub(until_heartbeat);
        let is_steady = leader.reads.is_empty()
            && self.heard_from_majority_within(slack_ticks)
            && self.durable.behind_ticks() <= slack_ticks
            && leader.transfer.is_none()
            && leader.learner.is_none();
        let has_deferred_message = leader.progress.iter().any(|(&to, progress)| {
            let has_entries = progress.has_unsent_entries(self.log.last_index());
            (self.has_unsent_commit(progress) && !progress.may_tell_commit)
                || (has_entries && self.defers_entries(leader, to))
        });
        if is_steady && !has_deferred_message { until_heartbeat } else { 1 }
    }

    fn ticks_until_snapshot_work(&self) -> u32 {
        let snapshots = &self.snapshots;
        if snapshots.backoff_ticks > 0 || self.has_compaction_work() {
            return 1;
        }
        if snapshots.is_being_written() || !snapshots.has_commands_after_newest() {
            return u32::MAX;
        }
        u32::try_from(self.ticks_until_snapshot_is_old()).unwrap_or(u32::MAX)
    }
}
