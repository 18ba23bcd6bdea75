//! File system operations beyond the `Disk` trait: permissions, subdirectories, parent syncs.

use std::fs::{self, DirBuilder, File};
use std::io;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, PermissionsExt};
use std::path::Path;

use super::error::{DirectoryError, io_error};
use crate::storage::disk::RealDisk;

/// Fails if another user owns the path or can write to it (S47).
pub(super) fn check_permissions(path: &Path) -> Result<(), DirectoryError> {
    check_permissions_for(rustix::process::geteuid().as_raw(), path)
}

/// Follows symbolic links.
fn check_permissions_for(user: u32, path: &Path) -> Result<(), DirectoryError> {
    let metadata = fs::metadata(path).map_err(io_error("inspecting", path))?;
    let owner = metadata.uid();
    let problem = if owner != user {
        format!("belongs to user {owner}, but the server runs as user {user}")
    } else if metadata.mode() & 0o022 != 0 {
        format!("can be written by others (mode {:03o})", metadata.mode() & 0o777)
    } else {
        return Ok(());
    };
    Err(DirectoryError::NotSafe { path: path.to_path_buf(), problem })
}

/// Creates a directory with mode 700, unless it exists.
pub(super) fn create_directory(path: &Path) -> Result<(), DirectoryError> {
    match DirBuilder::new().mode(0o700).create(path) {
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => Ok(()),
        Err(error) => Err(io_error("creating", path)(error)),
        Ok(()) => fs::set_permissions(path, fs::Permissions::from_mode(0o700))
            .map_err(io_error("setting the mode of", path)),
    }
}

/// Checks the permissions of a directory and of each file in it.
pub(super) fn check_file_permissions(path: &Path, user: u32) -> Result<(), DirectoryError> {
    check_permissions_for(user, path)?;
    for entry in fs::read_dir(path).map_err(io_error("listing", path))? {
        check_permissions_for(user, &entry.map_err(io_error("listing", path))?.path())?;
    }
    Ok(())
}

/// Makes a directory and each file in it durable.
pub(super) fn sync_files(path: &Path) -> Result<(), DirectoryError> {
    for entry in fs::read_dir(path).map_err(io_error("listing", path))? {
        let file = entry.map_err(io_error("listing", path))?.path();
        if file.is_file() {
            let synced = File::open(&file).and_then(|file| file.sync_all());
            synced.map_err(io_error("syncing", &file))?;
        }
    }
    let synced = File::open(path).and_then(|directory| directory.sync_all());
    synced.map_err(io_error("syncing", path))
}

/// Syncs a directory and its ancestors up to the mount point, which makes its whole path durable.
/// Ancestors that are unreadable or read-only are skipped: this server did not change them.
pub(super) fn sync_with_ancestors(path: &Path) -> Result<(), DirectoryError> {
    let absolute = path.canonicalize().map_err(io_error("resolving", path))?;
    let device = fs::metadata(&absolute).map_err(io_error("inspecting", &absolute))?.dev();
    for ancestor in absolute.ancestors() {
        let directory = match File::open(ancestor) {
            Err(error) if error.kind() == io::ErrorKind::PermissionDenied => continue,
            opened => opened.map_err(io_error("opening", ancestor))?,
        };
        if directory.metadata().map_err(io_error("inspecting", ancestor))?.dev() != device {
            break;
        }
        let is_parent = ancestor != absolute;
        match directory.sync_all() {
            // On macOS, a path on the data volume has ancestors on the read-only system volume.
            Err(error) if is_parent && error.kind() == io::ErrorKind::ReadOnlyFilesystem => {}
            synced => synced.map_err(io_error("syncing", ancestor))?,
        }
    }
    Ok(())
}

pub(super) fn open_disk(path: &Path) -> Result<RealDisk, DirectoryError> {
    RealDisk::open(path).map_err(io_error("opening", path))
}
