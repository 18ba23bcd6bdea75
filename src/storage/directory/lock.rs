//! The advisory lock that keeps two processes from using one data directory (S46).

use std::fs::{self, File, OpenOptions, TryLockError};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::thread;
use std::time::Duration;

use super::error::{DirectoryError, io_error};
use super::layout::LOCK;

/// Locks the directory until the returned file is closed, and records this process's id.
pub(super) fn lock(path: &Path) -> Result<File, DirectoryError> {
    let file = path.join(LOCK);
    let options = OpenOptions::new().read(true).write(true).create(true).mode(0o600).to_owned();
    let mut lock = options.open(&file).map_err(io_error("opening", &file))?;
    match try_lock(&lock) {
        Ok(()) => {}
        Err(TryLockError::WouldBlock) => {
            let process = fs::read_to_string(&file).unwrap_or_default().trim().to_owned();
            return Err(DirectoryError::Locked { directory: path.to_path_buf(), process });
        }
        Err(TryLockError::Error(source)) => return Err(io_error("locking", &file)(source)),
    }
    let written = lock.set_len(0).and_then(|()| writeln!(lock, "{}", std::process::id()));
    written.map_err(io_error("writing", &file))?;
    Ok(lock)
}

/// Retries, because [`lock_holder`] takes the lock briefly and must not make a start fail.
fn try_lock(lock: &File) -> Result<(), TryLockError> {
    for _ in 0..3 {
        match lock.try_lock() {
            Err(TryLockError::WouldBlock) => thread::sleep(Duration::from_millis(10)),
            result => return result,
        }
    }
    lock.try_lock()
}

/// The id of the process that holds the lock, if any. While one does, files in the directory may
/// change or end in an unfinished write.
pub fn lock_holder(path: &Path) -> Result<Option<String>, DirectoryError> {
    let file = path.join(LOCK);
    let lock = match File::open(&file) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        opened => opened.map_err(io_error("opening", &file))?,
    };
    match lock.try_lock_shared() {
        Ok(()) => Ok(None), // closing the file releases the lock
        Err(TryLockError::WouldBlock) => {
            Ok(Some(fs::read_to_string(&file).unwrap_or_default().trim().to_owned()))
        }
        Err(TryLockError::Error(source)) => Err(io_error("locking", &file)(source)),
    }
}
