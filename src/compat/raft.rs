//! Names from earlier releases. Nothing else in the crate uses them.
//!
//! Each inner module is re-exported, hidden, by the module that used to define its items.

use std::hash::Hasher;

use crate::raft::log::Log;
use crate::raft::message::HeartbeatSeq;
use crate::raft::progress::{Progress, SnapshotTransfer};
use crate::raft::quorum::Membership;
use crate::raft::timer::Rng;
use crate::raft::types::{Index, ServerId, Timestamp};
use crate::raft::{ElectionTimer, Options, Raft, ReadOutcome, Refused, Snapshots};

pub use crate::raft::{
    PendingReplies as Owed, PendingSnapshotReply as OwedInstall, ReadOutcome as DoneRead,
};

#[deprecated(note = "use `DISK_STALL_TIMEOUTS`")]
#[doc(hidden)]
pub const DISK_PATIENCE: u32 = crate::raft::DISK_STALL_TIMEOUTS;

pub(crate) mod membership {
    pub use crate::raft::membership::Learner as Joining;
}

pub(crate) mod message {
    pub use crate::raft::message::{FullyReplicated as Settled, HeartbeatSeq as Round};
}

pub(crate) mod read_index {
    pub use crate::raft::read_index::ReadOutcome as DoneRead;
}

pub(crate) mod types {
    pub use crate::raft::types::Timestamp as Stamp;

    #[doc(hidden)]
    pub mod sharing {
        #[deprecated(note = "commands are always copied; call `read` directly")]
        pub fn sharing<T>(_memory: &byteview::ByteView, read: impl FnOnce() -> T) -> T {
            read()
        }
    }
}

#[doc(hidden)]
impl Raft {
    #[deprecated(note = "use `set_free_space`")]
    pub fn set_room(&mut self, bytes: u64) {
        self.set_free_space(bytes);
    }

    #[deprecated(note = "use `free_bytes`")]
    pub fn room_bytes(&self) -> u64 {
        self.free_bytes()
    }

    #[deprecated(note = "use `wants_more_space`")]
    pub fn asks_for_room(&self) -> bool {
        self.wants_more_space()
    }

    #[deprecated(note = "use `is_blocked_on_space`")]
    pub fn waits_for_room(&self) -> bool {
        self.is_blocked_on_space()
    }

    #[deprecated(note = "use `follower_out_of_space`")]
    pub fn ran_out_of_room(&mut self, follower: ServerId, store_bytes: u64) {
        self.follower_out_of_space(follower, store_bytes);
    }

    #[deprecated(note = "use `request_step_down`")]
    pub fn resign(&mut self) -> Result<(), Refused> {
        self.request_step_down()
    }

    #[deprecated(note = "use `is_transferring_leadership`")]
    pub fn is_handing_over(&self) -> bool {
        self.is_transferring_leadership()
    }

    #[deprecated(note = "use `learner`")]
    pub fn joining(&self) -> Option<ServerId> {
        self.learner()
    }

    #[deprecated(note = "use `last_timestamp`")]
    pub fn last_stamp(&self) -> Timestamp {
        self.last_timestamp()
    }

    #[deprecated(note = "use `hash_protocol_state`")]
    pub fn hash_essence(&self, hasher: &mut impl Hasher) {
        self.hash_protocol_state(hasher);
    }

    #[deprecated(note = "use `take_remote_read`")]
    pub fn next_read_of_others(&mut self) -> Option<ReadOutcome> {
        self.take_remote_read()
    }

    #[deprecated(note = "use `awaited_heartbeat_seq`")]
    pub fn round_awaited(&self) -> Option<HeartbeatSeq> {
        self.awaited_heartbeat_seq()
    }

    #[deprecated(note = "use `has_snapshot_chunk`")]
    pub fn has_snapshot_part(&self, to: ServerId) -> bool {
        self.has_snapshot_chunk(to)
    }
}

#[doc(hidden)]
impl Options {
    #[deprecated(note = "use `idle_heartbeat_ticks`")]
    pub fn heartbeat_at_rest_ticks(&self) -> u32 {
        self.idle_heartbeat_ticks()
    }
}

#[doc(hidden)]
impl Log {
    #[deprecated(note = "use `last_timestamp`")]
    pub fn last_stamp(&self) -> Timestamp {
        self.last_timestamp()
    }
}

#[doc(hidden)]
impl Snapshots {
    #[deprecated(note = "use `membership_being_written`")]
    pub fn members_frozen(&self) -> &Membership {
        self.membership_being_written()
    }
}

#[doc(hidden)]
impl Progress {
    #[deprecated(note = "use `window_bytes_left`")]
    pub fn room_bytes(&self, entry_bytes: usize, window_bytes_max: usize) -> Option<usize> {
        self.window_bytes_left(entry_bytes, window_bytes_max)
    }

    #[deprecated(note = "use `message_sent`")]
    pub fn told(&mut self, commit_index: Index, round: HeartbeatSeq) {
        self.message_sent(commit_index, round);
    }
}

#[doc(hidden)]
impl SnapshotTransfer {
    #[deprecated(note = "use `next_chunk`")]
    pub fn next_part(&self, chunk_bytes: u64, window_bytes_max: u64) -> Option<(u64, u64)> {
        self.next_chunk(chunk_bytes, window_bytes_max)
    }

    #[deprecated(note = "use `rewind`")]
    pub fn begin_again(&mut self) {
        self.rewind();
    }
}

#[doc(hidden)]
impl ElectionTimer {
    #[deprecated(note = "use `fast_retry`")]
    pub fn hurry(&mut self, rng: &mut Rng) {
        self.fast_retry(rng);
    }

    #[deprecated(note = "use `has_fast_retries`")]
    pub fn may_hurry(&self) -> bool {
        self.has_fast_retries()
    }

    #[deprecated(note = "use `fast_retry_is_sooner`")]
    pub fn is_far(&self) -> bool {
        self.fast_retry_is_sooner()
    }
}

#[cfg(test)]
mod tests {
    use byteview::ByteView;

    use crate::raft::types::Command;

    #[test]
    #[allow(deprecated)]
    fn commands_read_through_sharing_are_equal_copies() {
        let commands = [[1; 100], [2; 100]].map(|bytes| Command::from(&bytes[..]));
        let frame = ByteView::new(&postcard::to_stdvec(&commands).expect("commands serialize"));
        let read = || postcard::from_bytes::<[Command; 2]>(&frame).expect("they deserialize");
        let copies = crate::raft::types::sharing::sharing(&frame, read);
        assert_eq!(copies, commands);
        assert!(copies.iter().all(|copy| !frame.as_ptr_range().contains(&copy.0.as_ptr())));
    }
}
