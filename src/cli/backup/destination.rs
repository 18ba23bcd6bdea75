//! Where a backup or an export goes: a file, or standard output.
//!
//! Neither gets a byte before the whole content is verified. A file is written as `FILE.new`,
//! synced and then renamed, so a file with the requested name is always complete.

use std::fs::{self, File, OpenOptions, TryLockError};
use std::io::{self, IsTerminal};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, PermissionsExt};
use std::path::Path;

use crate::config::is_standard_stream;
use crate::storage::disk::{Disk, RealDisk};
use crate::storage::snapshot::SnapshotError;

use super::spool::{Spool, TEMPORARY_NAME};
use crate::cli::exit::{FAILED, Failure, OK, failure};
use crate::cli::{files, output};

/// Calls `fill` to write and verify the content. Returns its result, and the length in bytes.
pub fn write<T>(
    path: &Path,
    force: bool,
    fill: impl FnOnce(&Spool) -> Result<T, Failure>,
) -> Result<(T, u64), Failure> {
    if is_standard_stream(path) {
        let spool = Spool::temporary(TEMPORARY_NAME);
        return Ok((fill(&spool)?, spool.copy_to_stdout()?));
    }
    check(path, force)?;
    let mut file = NewFile::create(path)?;
    let result = fill(&file.spool)?;
    check(path, force)?; // someone may have created it meanwhile
    Ok((result, file.publish()?))
}

/// Refuses to write `what`, which is binary, to a terminal.
pub fn check_not_terminal(path: &Path, what: &str) -> Result<(), Failure> {
    let text = format!("standard output is a terminal, but {what} is binary: use > FILE or a pipe");
    let is_terminal = is_standard_stream(path) && io::stdout().is_terminal();
    if is_terminal { Err(Failure::usage(text)) } else { Ok(()) }
}

/// Prints a command's report. It goes to standard error if the content has taken standard output.
pub fn report(path: &Path, lines: &[String]) -> Result<i32, Failure> {
    match is_standard_stream(path) {
        true => lines.iter().for_each(|line| output::note(line)),
        false => output::print_lines(lines)?,
    }
    Ok(OK)
}

/// Checks that `file` may be created or replaced. The rename would replace a device or a symlink
/// instead of writing through it, so those are always refused.
fn check(file: &Path, force: bool) -> Result<(), Failure> {
    let why = match file.symlink_metadata() {
        Err(_) => return Ok(()),
        Ok(metadata) if !metadata.is_file() => {
            "is not a regular file and will not be replaced; for standard output, use --to -"
        }
        Ok(_) if force => return Ok(()),
        Ok(_) => "already exists: use --force to replace it",
    };
    Err(Failure::new(FAILED, format!("{} {why}", file.display())))
}

/// `FILE.new`. It is locked while it exists, and removed on drop unless it was published.
struct NewFile {
    spool: Spool,
    file: File,
    directory: RealDisk,
    name: String,
    final_name: String,
    is_published: bool,
}

impl NewFile {
    /// Creates the file, or reuses the one that an interrupted backup left behind.
    fn create(destination: &Path) -> Result<NewFile, Failure> {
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
            output::warn(&format!("cannot make {} private: {error}", path.display()));
        }
        let spool = Spool::of(file.try_clone().map_err(failed)?, path.clone());
        Ok(NewFile { spool, file, directory, name, final_name, is_published: false })
    }

    /// Durably renames the file to its final name, and returns its length in bytes.
    fn publish(&mut self) -> Result<u64, Failure> {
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

impl Drop for NewFile {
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
