//! A leader whose disk hangs steps down.
//!
//! Heartbeats do not wait for the disk, so such a leader would remain leader. The followers' disks
//! can commit entries without it for a while, but its unsynced backlog grows until it has to refuse
//! all writes.
//!
//! Stepping down helps only if other disks are faster. So the leader counts the time during which a
//! majority *without* it already has what it is still writing. The simpler test "my write is old
//! and others have more" fails when all disks are slow: if the leader's write ends at entry 5 and
//! the followers' later writes end at entry 7, they have more until its next write completes.

use crate::raft::Raft;
use crate::raft::event::StepDownReason;
use crate::raft::types::Index;

/// For how many election timeouts a leader's disk may lag behind a majority before it steps down.
/// One timeout would be too short: when all disks are slow, a leader can fall one more fsync
/// behind, for example while it starts a new segment file.
pub const DISK_STALL_TIMEOUTS: u32 = 2;

impl Raft {
    /// A write that has not been taken yet counts too, because the log writer can hang elsewhere,
    /// such as in reserving space.
    pub(super) fn measure_disk_stall(&mut self) {
        let is_behind =
            self.waits_for_disk() && self.is_on_follower_majority(self.durable.awaited_index());
        let ticks = self.durable.behind_ticks.saturating_add(1);
        self.durable.behind_ticks = if is_behind { ticks } else { 0 };
    }

    pub(super) fn check_disk_stall(&mut self) {
        let ticks_max = DISK_STALL_TIMEOUTS * self.options.election_max_ticks;
        if self.is_leader() && self.durable.behind_ticks > ticks_max {
            self.step_down(StepDownReason::HungDisk);
        }
    }

    /// Whether this server is the leader and `index` is on a majority of disks besides its own.
    fn is_on_follower_majority(&self, index: Index) -> bool {
        let has_it = |server| self.progress(server).is_some_and(|it| it.match_index >= index);
        self.is_leader() && self.log.membership().has_majority(has_it)
    }
}
