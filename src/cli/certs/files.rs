//! Locks the directory of the certificates, and compares the paths in it.

use std::fs::{self, File, TryLockError};
use std::io;
use std::path::{Path, PathBuf};

use crate::cli::exit::{FAILED, Failure, cannot};
use crate::cli::files::parent;
use crate::cli::temp_file::create_directory;

/// Creates the directory if necessary, and keeps other runs out of it until the result is dropped.
pub fn lock(directory: &Path) -> Result<File, Failure> {
    create_directory(directory).map_err(cannot("create", directory))?;
    let file = File::open(directory).map_err(cannot("open", directory))?;
    match file.try_lock() {
        Err(TryLockError::WouldBlock) => {
            let text = format!("another `raft-server certs` is using {}", directory.display());
            Err(Failure::new(FAILED, text))
        }
        // Some network file systems cannot lock a directory.
        Ok(()) | Err(TryLockError::Error(_)) => Ok(file),
    }
}

/// In doubt a file exists, so that it is not overwritten.
pub fn exists(path: &Path) -> bool {
    !path.symlink_metadata().is_err_and(|error| error.kind() == io::ErrorKind::NotFound)
}

/// One spelling for each file, even if it does not exist yet.
pub fn resolve(path: &Path) -> PathBuf {
    fs::canonicalize(path).unwrap_or_else(|_| match path.file_name() {
        Some(name) => resolve(parent(path)).join(name),
        None => path.to_owned(),
    })
}
