//! A dry run of opening a data directory, for `serve --check-config`. It changes nothing and takes
//! no lock, so the server may be running.

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use rustix::fs::{Access, AtFlags, CWD};

use super::empty::is_empty;
use super::error::{DirectoryError, io_error};
use super::fatal_entry::read_skipped;
use super::fs::{check_access, own_paths};
use super::identity::ExpectedIdentity;
use super::layout::{IDENTITY, JOURNAL};
use super::lock::lock_holder;
use super::open::{check_layout, check_owner};

/// What a start would find.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Occupancy {
    /// The directory is empty, or can be created.
    Empty,
    /// It has the data of the expected server.
    Stopped,
    /// A server is running on that data.
    Running,
}

/// Fails where opening the directory would. Does not read the journal or the snapshots.
pub(crate) fn check(path: &Path, expected: &ExpectedIdentity) -> Result<Occupancy, DirectoryError> {
    own_paths(path).iter().try_for_each(|path| check_access(path))?;
    check_writable(path).map_err(io_error("writing into", path))?;
    if !path.exists() {
        return Ok(Occupancy::Empty);
    }
    // An empty server holds the lock too, while it waits for the others.
    let is_running = lock_holder(path)?.is_some();
    if !is_running && is_empty(path)? {
        return Ok(Occupancy::Empty);
    }
    if !is_running || path.join(IDENTITY).exists() {
        let (identity, _) = check_owner(path, expected)?;
        // A running server replaces files, so their absence would be a false alarm.
        if !is_running {
            check_layout(path, &identity)?;
        }
        read_skipped(path)?;
    }
    Ok(if is_running { Occupancy::Running } else { Occupancy::Stopped })
}

/// Checks that this process could create files in a directory, after creating that if necessary.
pub(crate) fn check_writable(directory: &Path) -> io::Result<()> {
    let directory = std::path::absolute(directory)?;
    let is_missing = |path: &&Path| {
        path.symlink_metadata().is_err_and(|error| error.kind() == ErrorKind::NotFound)
    };
    let existing = directory.ancestors().find(|path| !is_missing(path)).unwrap_or(&directory);
    if !existing.metadata()?.is_dir() {
        return Err(ErrorKind::NotADirectory.into());
    }
    let listing = if existing == directory { Access::READ_OK } else { Access::empty() };
    let needed = listing | Access::WRITE_OK | Access::EXEC_OK;
    Ok(rustix::fs::accessat(CWD, existing, needed, AtFlags::EACCESS)?)
}

/// The data directory that contains `path`, which need not exist.
pub(crate) fn enclosing(path: &Path) -> Option<PathBuf> {
    let path = std::path::absolute(path).ok()?;
    let existing = path.ancestors().find_map(|it| it.canonicalize().ok())?;
    let has_data = |it: &&Path| it.join(IDENTITY).is_file() && it.join(JOURNAL).is_dir();
    existing.ancestors().skip(usize::from(path.exists())).find(has_data).map(Path::to_owned)
}
