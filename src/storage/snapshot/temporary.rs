//! The temporary file behind a `Writer` or a `Receiver`, and its atomic publication.
//!
//! Publishing syncs the file, reads all of it back with the code that startup uses, renames it, and
//! syncs the directory. A crash before the rename is durable leaves a temporary file, which the
//! next start removes. A crash after it leaves a complete snapshot.
//!
//! On any failure, most likely a full disk, the file is removed and nothing else changes. Snapshots
//! only save space, so the server can go on without a new one.

use std::io;
use std::sync::Arc;

use super::error::{SnapshotError, io_error};
use super::file::SnapshotFile;
use super::names::{file_name, is_temporary_with, temporary_name};
use crate::raft::types::SnapshotId;
use crate::storage::disk::{Disk, DiskFile, Throttle};

/// A `build` for [`TemporaryFile::publish`] that relies on the checksums alone.
pub(super) fn no_validation<D: Disk>(_file: &SnapshotFile<D>) -> Result<(), SnapshotError> {
    Ok(())
}

/// An unfinished snapshot file.
#[derive(Debug)]
pub(super) struct TemporaryFile<D: Disk> {
    disk: Arc<D>,
    name: String,
    file: D::File,
    length_bytes: u64,
    unsynced_bytes: u64,
    throttle: Throttle,
    /// The file has been removed.
    discarded: bool,
}

impl<D: Disk> TemporaryFile<D> {
    /// Creates a file with this prefix, after removing any earlier one.
    pub(super) fn create(
        disk: &Arc<D>,
        prefix: &str,
        number: u64,
        throttle: Throttle,
    ) -> Result<TemporaryFile<D>, SnapshotError> {
        let names = disk.list().map_err(io_error(&**disk, "listing", ""))?;
        for leftover in names.iter().filter(|name| is_temporary_with(name, prefix)) {
            disk.remove(leftover).map_err(io_error(&**disk, "removing", leftover))?;
        }
        let name = temporary_name(prefix, number);
        let file = disk.create(&name).map_err(io_error(&**disk, "creating", &name))?;
        let disk = disk.clone();
        Ok(TemporaryFile {
            disk,
            name,
            file,
            length_bytes: 0,
            unsynced_bytes: 0,
            throttle,
            discarded: false,
        })
    }

    pub(super) fn length_bytes(&self) -> u64 {
        self.length_bytes
    }

    pub(super) fn append(&mut self, bytes: &[u8]) -> Result<(), SnapshotError> {
        self.check_not_discarded()?;
        let written = self.file.write_at(self.length_bytes, bytes);
        self.or_discard("writing", written)?;
        self.length_bytes += bytes.len() as u64;
        self.unsynced_bytes += bytes.len() as u64;
        // A single sync at the end would block the journal's syncs for seconds.
        if self.unsynced_bytes >= self.throttle.sync_interval_bytes() {
            let synced = self.throttle.run(|| self.file.sync());
            self.or_discard("syncing", synced)?;
            self.unsynced_bytes = 0;
        }
        Ok(())
    }

    /// Syncs and verifies the file, runs `build` on it, and gives it its final name.
    pub(super) fn publish<T, E: From<SnapshotError>>(
        mut self,
        id: SnapshotId,
        cluster_id: &str,
        build: impl FnOnce(&SnapshotFile<D>) -> Result<T, E>,
    ) -> Result<(SnapshotFile<D>, T), E> {
        self.check_not_discarded()?;
        let published = self.sync_and_verify(id, cluster_id).map_err(E::from).and_then(|file| {
            let built = build(&file)?;
            Ok((self.rename(file, cluster_id)?, built))
        });
        if published.is_err() {
            self.discard();
        }
        published
    }

    fn sync_and_verify(
        &mut self,
        id: SnapshotId,
        cluster_id: &str,
    ) -> Result<SnapshotFile<D>, SnapshotError> {
        let disk = &*self.disk;
        self.file.sync().map_err(io_error(disk, "syncing", &self.name))?;
        let file = SnapshotFile::verified(disk, &self.name, id.last, cluster_id)?;
        if file.id() != id {
            return Err(SnapshotError::Damaged {
                file: disk.path(&self.name),
                offset_bytes: 0,
                reason: "it is not the snapshot that was announced",
            });
        }
        Ok(file)
    }

    fn rename(
        &mut self,
        file: SnapshotFile<D>,
        cluster_id: &str,
    ) -> Result<SnapshotFile<D>, SnapshotError> {
        let disk = self.disk.clone();
        let last = file.id().last;
        let name = file_name(last);
        // Never replace an intact snapshot: it may be the only copy of the compacted log.
        let names = disk.list().map_err(io_error(&*disk, "listing", ""))?;
        if names.contains(&name)
            && let Ok(existing) = SnapshotFile::verified(&*disk, &name, last, cluster_id)
        {
            if existing.header() != file.header() {
                return Err(SnapshotError::Differs { file: disk.path(&name) });
            }
            self.discard();
            return Ok(existing);
        }
        disk.rename(&self.name, &name).map_err(io_error(&*disk, "renaming", &self.name))?;
        if let Err(source) = disk.sync_directory() {
            // The rename may not be durable, so the next start must not compact the log for it.
            let _ = disk.remove(&name);
            return Err(io_error(&*disk, "syncing the directory of", &name)(source));
        }
        Ok(file.renamed(disk.path(&name)))
    }

    fn check_not_discarded(&self) -> Result<(), SnapshotError> {
        if !self.discarded {
            return Ok(());
        }
        let error = io::Error::other("it was discarded after an earlier error");
        Err(io_error(&*self.disk, "writing", &self.name)(error))
    }

    fn or_discard(
        &mut self,
        doing: &'static str,
        result: io::Result<()>,
    ) -> Result<(), SnapshotError> {
        result.map_err(|source| {
            self.discard();
            io_error(&*self.disk, doing, &self.name)(source)
        })
    }

    /// Removes the file. If that fails too, the next `create` or the next start removes it.
    pub(super) fn discard(&mut self) {
        if !self.discarded {
            self.discarded = true;
            let _ = self.disk.remove(&self.name);
        }
    }
}
