//! Opens the directories that hold snapshots and backups.

use std::io;
use std::path::{Path, PathBuf};

use crate::storage::archive::Catalog;
use crate::storage::directory::{self, DirectoryError, SNAPSHOTS, io_error};
use crate::storage::disk::RealDisk;
use crate::storage::snapshot::{self, Discovered};

use super::exit::{DIRECTORY, Failure, cannot, failure};
use super::output;

/// How many entries of each directory are examined for a hint.
const SEARCHED_ENTRIES_MAX: usize = 100;

/// The directory that contains `path`, which is `.` for a bare name.
pub fn parent(path: &Path) -> &Path {
    path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

/// Opens the directory that contains `file`, and returns it with the file's name.
pub fn open_parent(file: &Path) -> Result<(RealDisk, String), Failure> {
    let Some(name) = file.file_name().and_then(|name| name.to_str()) else {
        return Err(Failure::usage(format!("{} is not a valid file name", file.display())));
    };
    let disk = RealDisk::open(parent(file)).map_err(cannot("open the directory", parent(file)))?;
    Ok((disk, name.to_owned()))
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

/// The snapshot that startup would load, and the damaged ones that it would skip.
pub fn newest_snapshot(
    directory: &Path,
    cluster_id: &str,
) -> Result<Discovered<RealDisk>, Failure> {
    match open_snapshots(directory)? {
        Some(disk) => snapshot::discover(&disk, cluster_id).map_err(failure),
        None => Ok(Discovered { newest: None, damaged: Vec::new(), unrecognised: Vec::new() }),
    }
}

/// Fails if a server is running on the data directory.
pub fn check_stopped(directory: &Path) -> Result<(), Failure> {
    match directory::lock_holder(directory).map_err(failure)? {
        Some(process) => {
            Err(failure(DirectoryError::Locked { directory: directory.into(), process }))
        }
        None => Ok(()),
    }
}

/// Lists a backup directory. Given one backup, it lists the log that belongs to that backup.
pub fn read_catalog(path: &Path) -> Result<Catalog, Failure> {
    let backup = path.file_name().filter(|_| path.is_file()).map(|name| name.to_string_lossy());
    let directory = if backup.is_some() { parent(path) } else { path };
    let catalog = Catalog::read(directory, backup.as_deref());
    catalog.map_err(io_error("listing", directory)).map_err(failure)
}

/// Fails if `path`, which is no backup directory, is no data directory either. Whoever looks for
/// data there must not be advised to create an empty server.
pub fn check_has_data(path: &Path) -> Result<(), Failure> {
    let Err(DirectoryError::NotInitialized { found, .. }) = directory::read_identity(path) else {
        return Ok(());
    };
    let children = |path: &Path| -> Vec<PathBuf> {
        let entries = std::fs::read_dir(path).into_iter().flatten().flatten();
        entries.take(SEARCHED_ENTRIES_MAX).map(|entry| entry.path()).collect()
    };
    let mut nearby = children(path);
    nearby.extend(nearby.iter().flat_map(|child| children(child)).collect::<Vec<_>>());
    nearby.sort();
    nearby.extend(Some(parent(path).to_owned()).filter(|it| Catalog::is_backup_directory(it)));
    nearby.retain(|it| Catalog::is_backup_directory(it) || directory::read_identity(it).is_ok());
    let hint = nearby.first().map(|it| format!(" Did you mean {}?", crate::config::shell_word(it)));
    let path = path.display();
    let hint = hint.unwrap_or_default();
    let text = format!(
        "found no backups: {path} {found}. Is the path right, is the volume mounted?{hint}"
    );
    Err(Failure::new(DIRECTORY, text))
}

/// Prints what an operator should know about a new data directory.
pub fn print_warnings(directory: &Path) {
    directory::warnings(directory).iter().for_each(|warning| output::warn(warning));
}

/// Creates the directories above a data directory.
pub fn create_parents(directory: &Path) -> Result<(), Failure> {
    let Some(parent) = directory.parent() else { return Ok(()) };
    std::fs::create_dir_all(parent).map_err(io_error("creating", parent)).map_err(failure)
}
