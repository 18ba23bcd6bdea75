//! Errors of snapshot files.

use std::io;
use std::path::PathBuf;

use thiserror::Error;

use crate::storage::disk::Disk;

/// Why a snapshot cannot be written, received or read.
#[derive(Debug, Error)]
pub enum SnapshotError {
    /// The file is corrupt, or is not the expected snapshot.
    #[error("snapshot {} is damaged at byte {offset_bytes}: {reason}", file.display())]
    Damaged {
        /// The file.
        file: PathBuf,
        /// The offset of the first byte that cannot be trusted.
        offset_bytes: u64,
        /// What is wrong there.
        reason: &'static str,
    },
    /// The file is intact, but this binary cannot read its format.
    #[error(
        "snapshot {} has format {found}, but this binary supports format {known}: start the \
         version of raft-server that wrote it, or a later one",
        file.display()
    )]
    UnknownFormat {
        /// The file.
        file: PathBuf,
        /// The file's format version.
        found: u16,
        /// The version that this binary supports.
        known: u16,
    },
    /// A different intact snapshot of the same entry exists. State machines are deterministic, so
    /// one of the two is wrong.
    #[error("snapshot {} differs from another snapshot of the same entry", file.display())]
    Differs {
        /// The existing file, which was kept.
        file: PathBuf,
    },
    /// A chunk is out of order or too long. The temporary file is unchanged.
    #[error(
        "unexpected snapshot chunk of {length_bytes} bytes at offset {offset_bytes}: \
         {stored_bytes} of {total_bytes} bytes are stored"
    )]
    Misplaced {
        /// The chunk's offset.
        offset_bytes: u64,
        /// The chunk's length.
        length_bytes: usize,
        /// How much has been stored.
        stored_bytes: u64,
        /// The size of the whole snapshot.
        total_bytes: u64,
    },
    /// An item exceeds the size limit.
    #[error("a snapshot item of {0} bytes exceeds the size limit")]
    ItemTooLong(usize),
    /// An I/O operation failed. Existing snapshots are unaffected.
    #[error("{doing} snapshot {} failed: {source}", file.display())]
    Io {
        /// The operation, for example "writing".
        doing: &'static str,
        /// The file.
        file: PathBuf,
        /// The operating system's error.
        source: io::Error,
    },
}

/// For `map_err`: adds the operation and the file to an I/O error.
pub(super) fn io_error<'a, D: Disk>(
    disk: &'a D,
    doing: &'static str,
    name: &'a str,
) -> impl FnOnce(io::Error) -> SnapshotError + 'a {
    move |source| SnapshotError::Io { doing, file: disk.path(name), source }
}
