//! Opens the directories that hold snapshots and backups.

use std::io;
use std::path::Path;

use crate::raft::types::SnapshotId;
use crate::storage::archive::Catalog;
use crate::storage::directory::{self, DirectoryError, SNAPSHOTS};
use crate::storage::disk::RealDisk;
use crate::storage::snapshot::{self, SnapshotError};

use super::exit::{FAILED, Failure, failure};
use super::output;

/// Opens the directory that contains `file`, and returns it with the file's name.
pub fn open_parent(file: &Path) -> Result<(RealDisk, String), Failure> {
    let Some(name) = file.file_name().and_then(|name| name.to_str()) else {
        return Err(Failure::usage(format!("{} is not a valid file name", file.display())));
    };
    let parent = match file.parent() {
        Some(parent) if parent.as_os_str().is_empty() => Path::new("."),
        Some(parent) => parent,
        None => Path::new("/"),
    };
    match RealDisk::open(parent) {
        Ok(disk) => Ok((disk, name.to_owned())),
        Err(error) => {
            let text = format!("cannot open the directory {}: {error}", parent.display());
            Err(Failure::new(FAILED, text))
        }
    }
}

/// Opens the snapshot directory of a data directory. Returns `None` if there is none: the data
/// directory has a format without snapshots, and no server has upgraded it.
pub fn open_snapshots(directory: &Path) -> Result<Option<RealDisk>, Failure> {
    let path = directory.join(SNAPSHOTS);
    match RealDisk::open(&path) {
        Ok(disk) => Ok(Some(disk)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(source) => Err(failure(DirectoryError::Io { doing: "opening", path, source })),
    }
}

/// The snapshot that startup would load, and the errors of the damaged ones that it would skip.
pub fn newest_snapshot(
    directory: &Path,
    cluster_id: &str,
) -> Result<(SnapshotId, Vec<String>), Failure> {
    let Some(disk) = open_snapshots(directory)? else {
        return Ok((SnapshotId::NONE, Vec::new()));
    };
    let found = snapshot::discover(&disk, cluster_id).map_err(failure)?;
    Ok((found.id(), found.damaged.iter().map(SnapshotError::to_string).collect()))
}

/// Lists a backup directory. Given one backup, it lists the log that belongs to that backup.
pub fn read_catalog(path: &Path) -> Result<Catalog, Failure> {
    let (directory, backup) = match path.parent().zip(path.file_name()).filter(|_| path.is_file()) {
        Some((parent, name)) if parent.as_os_str().is_empty() => (Path::new("."), Some(name)),
        Some((parent, name)) => (parent, Some(name)),
        None => (path, None),
    };
    let backup = backup.map(|name| name.to_string_lossy());
    Catalog::read(directory, backup.as_deref()).map_err(|source| {
        failure(DirectoryError::Io { doing: "listing", path: directory.to_owned(), source })
    })
}

/// Prints what an operator should know about a new data directory.
pub fn print_warnings(directory: &Path) {
    for warning in directory::warnings(directory) {
        output::note(&format!("raft-server: warning: {warning}"));
    }
}

/// Creates the directories above a data directory.
pub fn create_parents(directory: &Path) -> Result<(), Failure> {
    let Some(parent) = directory.parent() else { return Ok(()) };
    std::fs::create_dir_all(parent).map_err(|source| {
        failure(DirectoryError::Io { doing: "creating", path: parent.to_owned(), source })
    })
}
