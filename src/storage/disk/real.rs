//! A [`Disk`] backed by the operating system.
//!
//! All syncs go through `File::sync_data` and `File::sync_all`. On Linux these are `fdatasync` and
//! `fsync`. On macOS, where `fsync` does not flush the drive's write cache, the standard library
//! implements both with `F_FULLFSYNC`. Calling `fsync` directly would lose durability there.
//! The result of every write and sync passes through `failure`.

use std::fs::{self, File, OpenOptions};
use std::io;
use std::os::unix::fs::{FileExt, OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};

use super::{Disk, DiskFile, DiskReader, Throttle, failure};
use crate::config::limits::TRUNCATE_STEP_BYTES;

/// A directory of the operating system.
#[derive(Debug)]
pub struct RealDisk {
    directory: PathBuf,
    /// The open directory, for `sync_directory`.
    handle: File,
}

impl RealDisk {
    /// Opens an existing directory.
    pub fn open(directory: &Path) -> io::Result<RealDisk> {
        Ok(RealDisk { directory: directory.to_path_buf(), handle: File::open(directory)? })
    }
}

impl Disk for RealDisk {
    type File = RealFile;
    type Reader = RealFile;

    fn list(&self) -> io::Result<Vec<String>> {
        let entries = fs::read_dir(&self.directory)?;
        entries.map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned())).collect()
    }

    fn length_bytes(&self, name: &str) -> io::Result<u64> {
        Ok(fs::metadata(self.path(name))?.len())
    }

    fn read(&self, name: &str) -> io::Result<Vec<u8>> {
        fs::read(self.path(name))
    }

    fn open(&self, name: &str) -> io::Result<RealFile> {
        Ok(RealFile { file: File::open(self.path(name))?, path: self.path(name) })
    }

    fn create(&self, name: &str) -> io::Result<RealFile> {
        let options = OpenOptions::new().write(true).create_new(true).mode(0o600).to_owned();
        let file = options.open(self.path(name))?;
        // The umask may have cleared bits of the mode (S97). Some network file systems refuse every
        // chmod, which leaves the file no less private.
        let _ = file.set_permissions(fs::Permissions::from_mode(0o600));
        Ok(RealFile { file, path: self.path(name) })
    }

    fn reopen(&self, name: &str) -> io::Result<RealFile> {
        let path = self.path(name);
        Ok(RealFile { file: OpenOptions::new().write(true).open(&path)?, path })
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        fs::rename(self.path(from), self.path(to))
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        fs::remove_file(self.path(name))
    }

    fn remove_unread(&self, name: &str, throttle: &Throttle) -> io::Result<()> {
        let opened = self.reopen(name);
        self.remove(name)?;
        // Otherwise a crash could bring the name back, with a truncated file behind it.
        self.sync_directory()?;
        // The file is already unlinked. After an error its space is still freed, only all at once.
        if let Err(error) = opened.and_then(|file| free_in_steps(&file, throttle)) {
            log::warn!("cannot free the space of {name} gradually, freeing it at once: {error}");
        }
        Ok(())
    }

    fn sync_directory(&self) -> io::Result<()> {
        failure::synced(&self.directory, self.handle.sync_all())
    }

    fn path(&self, name: &str) -> PathBuf {
        self.directory.join(name)
    }
}

/// Truncates a file to zero in steps. A file system frees all blocks of a file in one transaction,
/// and if it is mounted with `discard`, the journal's syncs wait for that transaction. Syncing
/// after each step splits it into short ones.
fn free_in_steps(RealFile { file, path }: &RealFile, throttle: &Throttle) -> io::Result<()> {
    let mut length_bytes = file.metadata()?.len();
    while length_bytes > 0 {
        length_bytes = length_bytes.saturating_sub(TRUNCATE_STEP_BYTES);
        throttle.run(|| {
            file.set_len(length_bytes)?;
            failure::synced(path, file.sync_all())
        })?;
    }
    Ok(())
}

/// An open file of a [`RealDisk`].
#[derive(Debug)]
pub struct RealFile {
    file: File,
    /// The path under which it was opened.
    path: PathBuf,
}

impl DiskFile for RealFile {
    fn write_at(&mut self, offset_bytes: u64, bytes: &[u8]) -> io::Result<()> {
        failure::written(&self.path, self.file.write_all_at(bytes, offset_bytes))
    }

    fn sync(&mut self) -> io::Result<()> {
        failure::synced(&self.path, self.file.sync_data()) // includes the file length
    }
}

impl DiskReader for RealFile {
    fn length_bytes(&self) -> io::Result<u64> {
        Ok(self.file.metadata()?.len())
    }

    fn read_at(&self, offset_bytes: u64, bytes: &mut [u8]) -> io::Result<()> {
        self.file.read_exact_at(bytes, offset_bytes)
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    /// S33, S36: a test cannot cut the power, and written bytes survive the process without a sync.
    /// But the kernel refuses to sync some files, so the error proves that the call was made.
    #[test]
    fn syncs_reach_the_kernel() {
        let devices = RealDisk::open(Path::new("/dev")).expect("exists on Linux");
        let mut null = devices.reopen("null").expect("/dev/null is writable");
        null.write_at(0, b"x").expect("/dev/null accepts writes");
        null.sync().expect_err("/dev/null cannot be synced");
        let processes = RealDisk::open(Path::new("/proc")).expect("exists on Linux");
        processes.sync_directory().expect_err("/proc cannot be synced");
    }
}
