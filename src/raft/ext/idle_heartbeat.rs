//! Idle heartbeats: fewer wake-ups while nothing is written or read.
//!
//! When every follower has the whole log, heartbeats have nothing to retransmit and only restart
//! election timers. They are also nearly all that an idle server does. So the interval may double,
//! and only every other heartbeat requests an ack, which is enough for check-quorum.

use crate::raft::progress::{Mode, Progress};
use crate::raft::{Options, Raft, Role};

impl Options {
    /// The heartbeat interval of an idle leader: up to twice `heartbeat_ticks`, provided that three
    /// intervals fit into the minimum election timeout, so that two heartbeats can be lost.
    pub fn idle_heartbeat_ticks(&self) -> u32 {
        ((self.election_min_ticks - 1) / 3).clamp(self.heartbeat_ticks, 2 * self.heartbeat_ticks)
    }
}

impl Raft {
    pub(in crate::raft) fn heartbeat_interval_ticks(&self) -> u32 {
        let options = &self.options;
        if self.is_idle() { options.idle_heartbeat_ticks() } else { options.heartbeat_ticks }
    }

    /// A heartbeat requests an ack from followers that have been silent for longer than this.
    pub(in crate::raft) fn heartbeat_ack_after_ticks(&self) -> u32 {
        if self.is_idle() { self.options.idle_heartbeat_ticks() } else { 0 }
    }

    fn is_idle(&self) -> bool {
        let Role::Leader(leader) = &self.role else { return false };
        let is_caught_up = |progress: &Progress| {
            progress.mode == Mode::Stream && progress.match_index == self.log.last_index()
        };
        leader.reads.is_empty()
            && leader.transfer.is_none()
            && leader.progress.values().all(is_caught_up)
    }
}
