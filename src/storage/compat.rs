//! Paths and names of earlier releases.

#![allow(missing_docs)]

use super::disk::Throttle;

#[deprecated(note = "use `storage::disk`")]
pub mod memory_disk {
    pub use crate::storage::disk::{MemoryDisk, MemoryFile};
}

#[deprecated(note = "use `storage::disk`")]
pub mod recording_disk {
    pub use crate::storage::disk::{Cuts, Files, RecordingDisk, RecordingFile};
}

#[deprecated(note = "use `storage::disk::{Throttle, Urgency}`")]
pub mod pace {
    pub use crate::storage::disk::{Throttle as Pace, Urgency as Hurry};
}

#[doc(hidden)]
impl Throttle {
    #[deprecated(note = "use `run`")]
    pub fn work<T>(&self, step: impl FnOnce() -> T) -> T {
        self.run(step)
    }

    #[deprecated(note = "use `sync_interval_bytes`")]
    pub fn piece_bytes(&self) -> u64 {
        self.sync_interval_bytes()
    }

    #[deprecated(note = "use `is_urgent`")]
    pub fn is_hurried(&self) -> bool {
        self.is_urgent()
    }
}
