//! What the scrubber shares with the log writer and the metrics.

pub mod scrubber;
pub(crate) mod space;

use std::sync::atomic::AtomicU64;

use parking_lot::Mutex;

use crate::storage::journal::scrub::Extent;

#[derive(Debug, Default)]
pub struct Scrub {
    /// The log writer sets it before it hands out a segment task.
    pub extent: Mutex<Option<Extent>>,
    /// How many of the metadata, the snapshot and the journal were damaged when last read.
    pub damaged_parts: AtomicU64,
    /// How often new damage was found.
    pub findings: AtomicU64,
    pub passes: AtomicU64,
    pub read_bytes: AtomicU64,
}
