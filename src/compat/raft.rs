//! Former names in the core.
//!
//! The small server compiles the core without them, so `mini/lib.rs` has an empty module for each
//! of the inner modules here.

use std::hash::Hasher;

use crate::raft::log::Log;
use crate::raft::message::HeartbeatSeq;
use crate::raft::progress::{Progress, SnapshotTransfer};
use crate::raft::quorum::Membership;
use crate::raft::timer::Rng;
use crate::raft::types::{Index, ServerId, Timestamp};
use crate::raft::{
    DISK_STALL_TIMEOUTS, ElectionTimer, Options, Raft, ReadOutcome, Refused, Snapshots,
};

pub use crate::raft::{
    PendingReplies as Owed, PendingSnapshotReply as OwedInstall, ReadOutcome as DoneRead,
};

deprecated!(pub const DISK_PATIENCE: u32 => DISK_STALL_TIMEOUTS);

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

    pub mod sharing {
        #[deprecated(note = "commands are always copied; call `read` directly")]
        pub fn sharing<T>(_memory: &byteview::ByteView, read: impl FnOnce() -> T) -> T {
            read()
        }
    }
}

impl Raft {
    deprecated!(fn set_room(&mut self, bytes: u64) => set_free_space);
    deprecated!(fn room_bytes(&self) -> u64 => free_bytes);
    deprecated!(fn asks_for_room(&self) -> bool => wants_more_space);
    deprecated!(fn waits_for_room(&self) -> bool => is_blocked_on_space);
    deprecated!(
        fn ran_out_of_room(&mut self, follower: ServerId, store_bytes: u64) => follower_out_of_space
    );
    deprecated!(fn resign(&mut self) -> Result<(), Refused> => request_step_down);
    deprecated!(fn is_handing_over(&self) -> bool => is_transferring_leadership);
    deprecated!(fn joining(&self) -> Option<ServerId> => learner);
    deprecated!(fn last_stamp(&self) -> Timestamp => last_timestamp);
    deprecated!(fn hash_essence(&self, hasher: &mut impl Hasher) => hash_protocol_state);
    deprecated!(fn next_read_of_others(&mut self) -> Option<ReadOutcome> => take_remote_read);
    deprecated!(fn round_awaited(&self) -> Option<HeartbeatSeq> => awaited_heartbeat_seq);
    deprecated!(fn has_snapshot_part(&self, to: ServerId) -> bool => has_snapshot_chunk);
}

impl Options {
    deprecated!(fn heartbeat_at_rest_ticks(&self) -> u32 => idle_heartbeat_ticks);
}

impl Log {
    deprecated!(fn last_stamp(&self) -> Timestamp => last_timestamp);
}

impl Snapshots {
    deprecated!(fn members_frozen(&self) -> &Membership => membership_being_written);
}

impl Progress {
    deprecated!(
        fn room_bytes(&self, entry_bytes: usize, window_bytes_max: usize)
            -> Option<usize> => window_bytes_left
    );
    deprecated!(fn told(&mut self, commit_index: Index, round: HeartbeatSeq) => message_sent);
}

impl SnapshotTransfer {
    deprecated!(
        fn next_part(&self, chunk_bytes: u64, window_bytes_max: u64)
            -> Option<(u64, u64)> => next_chunk
    );
    deprecated!(fn begin_again(&mut self) => rewind);
}

impl ElectionTimer {
    deprecated!(fn hurry(&mut self, rng: &mut Rng) => fast_retry);
    deprecated!(fn may_hurry(&self) -> bool => has_fast_retries);
    deprecated!(fn is_far(&self) -> bool => fast_retry_is_sooner);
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
