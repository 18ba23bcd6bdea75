//! Paths and names of earlier releases.

use std::time::Duration;

use crate::raft::types::ServerId;
use crate::storage::directory::{
    DataDirectory, DirectoryError, Identity, KnownPeers, PeerIdentityError, PeerIncarnation,
};
use crate::storage::disk::{Disk, Throttle};
use crate::storage::journal::maintenance::SegmentTask;
use crate::storage::journal::reserve::{Reservation, Spare};
use crate::storage::journal::{Journal, JournalError};

pub use crate::storage::journal::{batch, reserve, scan};

#[deprecated(note = "use `journal::maintenance`")]
pub mod chores {
    pub use crate::storage::journal::maintenance::{SegmentTask as Chore, perform};

    pub use crate::storage::journal::is_spare;
}

pub mod dump {
    pub use crate::storage::journal::dump::{Format as Form, Verdict, dump};
}

pub mod error {
    pub use crate::storage::journal::{Damage, JournalError, REPLACEMENT_ADVICE as WITHOUT_IT};
}

pub mod identity {
    pub use crate::storage::directory::{
        DIRECTORY_FORMAT, DIRECTORY_FORMAT_WITHOUT_SNAPSHOTS, DataDirectory, DirectoryError,
        ExpectedIdentity as Expected, Identity, JOURNAL, Origin, SNAPSHOTS,
        check_layout as check_parts, lock_holder as in_use_by, random_id as random_number,
        read_identity,
    };
}

pub mod init {
    pub use crate::storage::directory::{
        init, restore, write_files as fill, write_snapshot_and_files as fill_behind,
    };
}

pub mod memory_disk {
    pub use crate::storage::disk::{MemoryDisk, MemoryFile};
}

#[deprecated(note = "use `disk`")]
pub mod pace {
    pub use crate::storage::disk::{Throttle as Pace, Urgency as Hurry};
}

pub mod peers_met {
    pub use crate::storage::directory::{
        KNOWN_PEERS as FILE_NAME, KnownPeers as PeersMet, PeerIdentityError,
        PeerIncarnation as Life,
    };
}

pub mod record {
    pub use crate::storage::journal::RecoveredState as Image;
    pub use crate::storage::journal::record::{
        Record, check_base, check_entry, check_hard_state as check_succession, encode, records,
    };
}

pub mod recording_disk {
    pub use crate::storage::disk::{Cuts, Files, RecordingDisk, RecordingFile};
}

pub mod recovery {
    pub use super::walk::{Found, Report, Walked, walk};
    pub use crate::storage::journal::recovery::{Recovered, apply, create, inspect as look, open};
}

pub(crate) mod snapshot {
    pub use crate::storage::snapshot::{Discovered as Found, is_temporary as is_draft};

    pub mod draft {
        pub use crate::storage::snapshot::{Receiver, Writer};
    }

    pub mod store {
        pub use crate::storage::snapshot::{
            Discovered as Found, Listing, Options, SnapshotFile, Snapshots, discover as look, list,
            open, verify,
        };
    }
}

pub mod walk {
    pub use crate::storage::journal::reader::{
        BatchRef as Found, ReadOutcome as Walked, Report, SEGMENT_FILE_BYTES_MAX,
        read_batches as walk,
    };
}

#[doc(hidden)]
impl Throttle {
    #[deprecated(note = "use `run`")]
    pub fn work<T>(&self, step: impl FnOnce() -> T) -> T {
        self.run(step)
    }

    deprecated!(fn piece_bytes(&self) -> u64 => sync_interval_bytes);
    deprecated!(fn is_hurried(&self) -> bool => is_urgent);
}

impl<D: Disk> Journal<D> {
    deprecated!(fn take_chore(&mut self) -> Option<SegmentTask> => take_task);
    deprecated!(
        fn finish_chore(&mut self, result: Result<Option<Spare<D::File>>, JournalError>)
            -> Result<(), JournalError> => finish_task
    );
    deprecated!(fn do_chore(&mut self) -> Result<bool, JournalError> => run_next_task);
    deprecated!(fn room_bytes(&self) -> u64 => available_bytes);
    deprecated!(fn keep_reserved(&mut self, options: Reservation) => enable_reservation);
}

impl Identity {
    deprecated!(fn name_among_peers(&self) -> String => peer_cluster_name);
}

impl DataDirectory {
    deprecated!(fn peers_met(&self) -> Result<KnownPeers, DirectoryError> => known_peers);
    deprecated!(fn time_a_sync(&self) -> Result<Duration, DirectoryError> => measure_sync_latency);
}

#[doc(hidden)]
impl<D: Disk> KnownPeers<D> {
    deprecated!(fn last_met(&self, peer: ServerId) -> Option<&PeerIncarnation> => last_seen);
    deprecated!(
        fn check_and_remember(&mut self, peer: ServerId, current: PeerIncarnation)
            -> Result<(), PeerIdentityError> => check_and_record
    );

    deprecated!(
        fn recognise_ourselves(
            &mut self, ours: ServerId, current: (u64, u64), peer: ServerId, seen: Option<(u64, u64)>
        ) -> Result<(), PeerIdentityError> => check_own_history
    );
}
