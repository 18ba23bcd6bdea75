//! Former public names.

mod results;

mod tasks;

pub use self::results::*;
pub use self::tasks::*;

use super::Server;
use super::clock::LogClock;
use super::divergence::{Divergence, StateHash};
pub use super::{
    ApplyLimits as AnswerBounds, LocalHandoff as Shelf, SnapshotHandoff as SnapshotShelf,
    StoreStats as StoreFacts,
};
use crate::raft::Refused;
use crate::raft::quorum::Membership;
use crate::raft::types::{ServerId, SnapshotId, Timestamp};

#[doc(hidden)]
impl Server {
    #[deprecated(note = "use `init_log_time`")]
    pub fn begin_log_time(&mut self, unix_ms: u64) {
        self.init_log_time(unix_ms)
    }

    #[deprecated(note = "use `request_step_down`")]
    pub fn resign(&mut self) -> Result<(), Refused> {
        self.request_step_down()
    }

    #[deprecated(note = "use `set_free_space`")]
    pub fn set_room(&mut self, bytes: u64) {
        self.set_free_space(bytes)
    }
}

#[doc(hidden)]
impl Shelf {
    #[deprecated(note = "use `discard_unused`")]
    pub fn take_back(&mut self, snapshot: SnapshotId) {
        self.discard_unused(snapshot)
    }
}

#[doc(hidden)]
impl LogClock {
    #[deprecated(note = "use `observe_discard`")]
    pub fn forget(&mut self, last_timestamp: Timestamp) {
        self.observe_discard(last_timestamp)
    }

    #[deprecated(note = "use `idle_ms`")]
    pub fn quiet_ms(&self) -> u64 {
        self.idle_ms()
    }
}

#[doc(hidden)]
impl Divergence {
    #[deprecated(note = "use `record_own`")]
    pub fn ours(&mut self, id: ServerId, state: StateHash, membership: &Membership) {
        self.record_own(id, state, membership)
    }

    #[deprecated(note = "use `record_peer`")]
    pub fn theirs(&mut self, id: ServerId, from: ServerId, state: StateHash, all: &Membership) {
        self.record_peer(id, from, state, all)
    }
}
