//! `FILE.new`: the temporary file that a backup or an export is written to.

use std::fs::{self, File, OpenOptions, TryLockError};
use std::io;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, PermissionsExt};
use std::path::Path;

use crate::storage::disk::{Disk, RealDisk};
use crate::storage::snapshot::SnapshotError;

use crate::cli::exit::{FAILED, Failure, failure};
use crate::cli::spool::Spool;
use crate::cli::{files, output};

/// Locked while it exists, and removed on drop unless it was published.
pub struct TempFile {
    pub spool: Spool,
    file: File,
    directory: RealDisk,
    name: String,
    final_name: String,
    is_published: bool,
}

impl TempFile {
    /// Creates the file, or reuses the one that an interrupted backup left behind.
    pub fn create(destination: &Path) -> Result<TempFile, Failure> {
        let (directory, final_name) = files::open_parent(destination)?;
        let name = format!("{final_name}.new");
        let path = directory.path(&name);
        let failed = |source| io_failure("creating", &path, source);
        let mut options = OpenOptions::new();
        options.read(true).write(true).create(true).truncate(false).mode(0o600);
        let file = options.open(&path).map_err(failed)?;
        let busy = || {
            let text = format!("{} is being written by another command", path.display());
            Failure::new(FAILED, text)
        };
        match file.try_lock() {
            Err(TryLockError::WouldBlock) => return Err(busy()),
            Err(TryLockError::Error(source)) => return Err(failed(source)),
            Ok(()) => {}
        }
        // Another backup may have published this file between our open and our lock. Writing to it
        // would destroy that backup.
        let inode = |metadata: fs::Metadata| (metadata.dev(), metadata.ino());
        let ours = file.metadata().map(inode).map_err(failed)?;
        if fs::metadata(&path).map(inode).ok() != Some(ours) {
            return Err(busy());
        }
        // Some network file systems refuse every chmod.
        if let Err(error) = file.set_permissions(fs::Permissions::from_mode(0o600)) {
            let path = path.display();
            output::note(&format!("raft-server: warning: cannot make {path} private: {error}"));
        }
        let spool = Spool::of(file.try_clone().map_err(failed)?, path.clone());
        Ok(TempFile { spool, file, directory, name, final_name, is_published: false })
    }

    /// Durably renames the file to its final name, and returns its length in bytes.
    pub fn publish(&mut self) -> Result<u64, Failure> {
        let failed = |doing| {
            let path = self.directory.path(&self.final_name);
            move |source| io_failure(doing, &path, source)
        };
        let bytes = self.file.metadata().map_err(failed("reading the length of"))?.len();
        self.file.sync_all().map_err(failed("syncing"))?;
        self.directory.rename(&self.name, &self.final_name).map_err(failed("renaming"))?;
        self.is_published = true;
        self.directory.sync_directory().map_err(failed("syncing the directory of"))?;
        Ok(bytes)
    }
}

impl Drop for TempFile {
    fn drop(&mut self) {
        // After publishing, a file with the temporary name belongs to another backup.
        if !self.is_published {
            let _ = self.directory.remove(&self.name);
        }
    }
}

fn io_failure(doing: &'static str, file: &Path, source: io::Error) -> Failure {
    failure(SnapshotError::Io { doing, file: file.to_path_buf(), source })
}
