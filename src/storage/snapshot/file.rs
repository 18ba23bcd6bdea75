//! Opening and verifying one finished snapshot file.

use std::fmt;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::error::{SnapshotError, io_error};
use super::format::Header;
use super::names::file_name;
use super::reader::{Reader, Summary};
use crate::raft::types::{EntryId, SnapshotId};
use crate::storage::disk::{Disk, DiskReader};

/// Reads and verifies the whole snapshot that ends with `last`.
pub fn verify<D: Disk>(
    disk: &D,
    last: EntryId,
    cluster_id: &str,
) -> Result<Summary, SnapshotError> {
    let name = file_name(last);
    let summary = open(disk, &name)?.verify()?;
    check_header(&summary.header, disk.path(&name), last, cluster_id)?;
    Ok(summary)
}

/// Opens a snapshot file, whatever its name.
pub fn open<D: Disk>(disk: &D, name: &str) -> Result<Reader<D::Reader>, SnapshotError> {
    let source = disk.open(name).map_err(io_error(disk, "opening", name))?;
    Reader::open(source, &disk.path(name))
}

/// A snapshot that was intact when it was opened. Clones share one open file, which stays readable
/// after a newer snapshot has replaced it.
pub struct SnapshotFile<D: Disk> {
    source: Arc<D::Reader>,
    metadata: Arc<Metadata>,
}

#[derive(Debug)]
struct Metadata {
    file: PathBuf,
    header: Header,
    length_bytes: u64,
}

impl<D: Disk> SnapshotFile<D> {
    /// Opens a file, reads all of it, and checks that it is the expected snapshot.
    pub(super) fn verified(
        disk: &D,
        name: &str,
        last: EntryId,
        cluster_id: &str,
    ) -> Result<SnapshotFile<D>, SnapshotError> {
        let file = disk.path(name);
        let source = Arc::new(disk.open(name).map_err(io_error(disk, "opening", name))?);
        let summary = Reader::open(source.clone(), &file)?.verify()?;
        check_header(&summary.header, file.clone(), last, cluster_id)?;
        let Summary { header, file_bytes, .. } = summary;
        Ok(SnapshotFile {
            source,
            metadata: Arc::new(Metadata { file, header, length_bytes: file_bytes }),
        })
    }

    /// Updates the path after a rename.
    pub(super) fn renamed(self, file: PathBuf) -> SnapshotFile<D> {
        let Metadata { header, length_bytes, .. } = &*self.metadata;
        let metadata = Metadata { file, header: header.clone(), length_bytes: *length_bytes };
        SnapshotFile { source: self.source, metadata: Arc::new(metadata) }
    }

    /// The snapshot's id.
    pub fn id(&self) -> SnapshotId {
        self.metadata.header.id
    }

    /// The snapshot's header.
    pub fn header(&self) -> &Header {
        &self.metadata.header
    }

    /// The file's path.
    pub fn path(&self) -> &Path {
        &self.metadata.file
    }

    /// The file's length.
    pub fn length_bytes(&self) -> u64 {
        self.metadata.length_bytes
    }

    /// A raw chunk of up to `bytes_max` bytes, for InstallSnapshot.
    pub fn chunk(&self, offset_bytes: u64, bytes_max: usize) -> io::Result<Vec<u8>> {
        let left = self.length_bytes().saturating_sub(offset_bytes);
        let length = usize::try_from(left).map_or(bytes_max, |left| left.min(bytes_max));
        let mut bytes = vec![0; length];
        self.source.read_at(offset_bytes, &mut bytes)?;
        Ok(bytes)
    }

    /// A reader for its items, which verifies them again.
    pub fn read(&self) -> Result<Reader<Arc<D::Reader>>, SnapshotError> {
        Reader::open(self.source.clone(), &self.metadata.file)
    }
}

impl<D: Disk> Clone for SnapshotFile<D> {
    fn clone(&self) -> SnapshotFile<D> {
        SnapshotFile { source: self.source.clone(), metadata: self.metadata.clone() }
    }
}

impl<D: Disk> fmt::Debug for SnapshotFile<D> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.metadata.fmt(formatter)
    }
}

/// Checks a header against the file's name and the cluster.
pub(super) fn check_header(
    header: &Header,
    file: PathBuf,
    last: EntryId,
    cluster_id: &str,
) -> Result<(), SnapshotError> {
    let reason = if header.cluster_id != cluster_id {
        "it belongs to another cluster"
    } else if header.id.last != last {
        "its last entry does not match its name"
    } else {
        return Ok(());
    };
    Err(SnapshotError::Damaged { file, offset_bytes: 0, reason })
}
