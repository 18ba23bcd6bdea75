//! Errors of the journal, divided by how the caller must react.

use std::io;
use std::path::PathBuf;

use thiserror::Error;

use crate::raft::types::{Index, SnapshotId};
use crate::storage::disk::Disk;

/// How to replace a server whose data is lost. Several error messages end with it.
pub const REPLACEMENT_ADVICE: &str = "the others keep running while they are a majority. To \
    replace it, move its data directory aside and start it with `serve --bootstrap`, which joins \
    under a new id (or RAFT REMOVE it, and use `init --join` and RAFT ADD)";

/// Why the journal cannot be opened or written.
#[derive(Debug, Error)]
pub enum JournalError {
    /// Data that was once durable is corrupt. Starting would lose acknowledged writes.
    #[error(
        "{} is damaged at byte {offset_bytes}: {damage}. The server refuses to start because it \
         would lose acknowledged writes. Nothing was changed. Keep the directory and inspect it \
         with `raft-server log verify`. If this server is lost, {REPLACEMENT_ADVICE}",
        file.display()
    )]
    Damaged {
        /// The corrupt file.
        file: PathBuf,
        /// The offset of the first byte that cannot be trusted.
        offset_bytes: u64,
        /// What is wrong there.
        damage: Damage,
    },
    /// The data is intact, but this binary cannot read its format.
    #[error(
        "{} has journal format {found}, but this binary supports format {known}: start the version \
         of raft-server that wrote it, or a later one",
        file.display()
    )]
    UnknownFormat {
        /// The file.
        file: PathBuf,
        /// The file's format version.
        found: u16,
        /// The newest version that this binary supports.
        known: u16,
    },
    /// An I/O operation failed. The journal is unusable and the process must exit (exit code 7).
    #[error("{doing} {} failed: {source}. Fix the disk, then restart the server", file.display())]
    Io {
        /// The operation, for example "writing".
        doing: &'static str,
        /// The file.
        file: PathBuf,
        /// The operating system's error.
        source: io::Error,
    },
    /// The write does not fit in the reserved space, and no more can be reserved. Nothing was
    /// written, so it can be retried.
    #[error("the disk is full: no space for {bytes} bytes of journal")]
    NoSpace {
        /// An upper bound on the size of the write.
        bytes: u64,
    },
    /// An earlier write or sync failed, so nothing may be appended.
    #[error("the journal failed earlier and accepts no writes until the process restarts")]
    Poisoned,
}

/// The kind of corruption in a journal.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum Damage {
    /// A batch is invalid although a later one exists, so it is not a torn write.
    #[error(
        "batch {batch} is invalid, but batch {later} follows at byte {later_offset_bytes} of {}",
        later_file.display()
    )]
    BeforeBatch {
        /// The number of the invalid batch.
        batch: u64,
        /// The number of the later batch.
        later: u64,
        /// The file that holds the later batch.
        later_file: PathBuf,
        /// Its offset in that file.
        later_offset_bytes: u64,
    },
    /// An older segment ends in invalid bytes, and the next one does not continue the chain.
    #[error("batch {batch} is invalid, but a later segment exists")]
    BeforeSegment {
        /// The number of the invalid batch.
        batch: u64,
    },
    /// An intact batch has the expected number, but does not continue the chain of checksums.
    #[error(
        "batch {batch} is intact but does not follow the previous batch: files from two copies of \
         the directory were mixed"
    )]
    Mixed {
        /// The number of the batch.
        batch: u64,
    },
    /// The journal has no first batch, although every journal is created with one.
    #[error("the first batch of the journal is missing")]
    NoBeginning,
    /// The segment with this number is missing.
    #[error("the preceding segment {0} is missing")]
    MissingSegment(u64),
    /// A prefix of the log is neither in the journal nor in a snapshot.
    #[error(
        "the entries up to index {needed} are not in the journal, and the newest readable snapshot \
         only reaches index {} (a snapshot or an earlier segment is missing or damaged)",
        snapshot.last.index
    )]
    Uncovered {
        /// The index that a snapshot must reach.
        needed: Index,
        /// The newest readable snapshot.
        snapshot: SnapshotId,
    },
    /// The segment belongs to another server's journal.
    #[error("it belongs to another journal ({found:016x}, expected {expected:016x})")]
    Foreign {
        /// The journal id in the file.
        found: u64,
        /// This server's journal id.
        expected: u64,
    },
    /// The file is too large to be a segment.
    #[error("the file has {0} bytes, too many for a segment")]
    TooLong(u64),
    /// A batch has valid checksums, but no correct server writes its content.
    #[error("batch {batch} has a valid checksum but invalid content: {reason}")]
    Impossible {
        /// The number of the batch.
        batch: u64,
        /// The rule that it violates.
        reason: &'static str,
    },
}

/// For `map_err`: adds the operation and the file to an I/O error.
pub(super) fn io_error<'a, D: Disk>(
    disk: &'a D,
    doing: &'static str,
    name: &'a str,
) -> impl FnOnce(io::Error) -> JournalError + 'a {
    move |source| JournalError::Io { doing, file: disk.path(name), source }
}
