//! File system operations beyond the `Disk` trait: permissions, subdirectories, parent syncs.

use std::fs::{self, DirBuilder, File};
use std::io;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};

use rustix::fs::{Access, AtFlags, CWD};
use rustix::io::Errno;

use super::error::{DirectoryError, io_error};
use super::layout::{IDENTITY, JOURNAL, KNOWN_PEERS, KNOWN_PEERS_NEW, LOCK, SNAPSHOTS, TMP};
use super::volume::is_volume_entry;
use crate::storage::disk::RealDisk;

/// Fails if the path's owner and mode keep this process from using it (S47). Other errors are left
/// to the operation that meets them. Follows symbolic links.
pub(super) fn check_access(path: &Path) -> Result<(), DirectoryError> {
    let Ok(metadata) = fs::metadata(path) else { return Ok(()) };
    let needed = match metadata.is_dir() {
        true => Access::READ_OK | Access::WRITE_OK | Access::EXEC_OK,
        false => Access::READ_OK,
    };
    let owner = metadata.uid();
    let user = rustix::process::geteuid().as_raw();
    if owner == user
        || rustix::fs::accessat(CWD, path, needed, AtFlags::EACCESS) != Err(Errno::ACCESS)
    {
        return Ok(());
    }
    let problem = format!(
        "belongs to user {owner} and group {} with mode {:03o}, so user {user} cannot use it",
        metadata.gid(),
        metadata.mode() & 0o7777
    );
    Err(DirectoryError::NotSafe { path: path.to_path_buf(), problem })
}

/// A data directory and the paths in it that a server uses. Some may not exist.
pub(super) fn own_paths(path: &Path) -> Vec<PathBuf> {
    let names = [IDENTITY, KNOWN_PEERS, KNOWN_PEERS_NEW, LOCK, TMP, JOURNAL, SNAPSHOTS];
    let mut paths = vec![path.to_path_buf()];
    paths.extend(names.map(|name| path.join(name)));
    for part in [JOURNAL, SNAPSHOTS] {
        paths.extend(entries(&path.join(part)).unwrap_or_default());
    }
    paths
}

/// The paths in a directory, without those that belong to the volume.
pub(super) fn entries(path: &Path) -> Result<Vec<PathBuf>, DirectoryError> {
    let listed = fs::read_dir(path).and_then(Iterator::collect::<io::Result<Vec<_>>>);
    let listed = listed.map_err(io_error("listing", path))?;
    Ok(listed.iter().filter(|it| !is_volume_entry(&it.file_name())).map(|it| it.path()).collect())
}

/// Creates a directory with mode 700, unless it exists.
pub(super) fn create_directory(path: &Path) -> Result<(), DirectoryError> {
    match DirBuilder::new().mode(0o700).create(path) {
        // For a mount point or below an unwritable parent, the error may be any other.
        Err(_) if path.is_dir() => return Ok(()),
        Err(_) if path.is_symlink() && !path.exists() => {
            return fs::metadata(path).map(drop).map_err(io_error("following the link", path));
        }
        created => created.map_err(io_error("creating", path))?,
    }
    // The umask may have cleared the owner's bits (S97). An inherited setgid bit must stay, and
    // some network file systems refuse every chmod.
    let mode = fs::metadata(path).map_err(io_error("inspecting", path))?.mode() & 0o7777;
    if mode & 0o700 != 0o700 {
        let _ = fs::set_permissions(path, fs::Permissions::from_mode(mode | 0o700));
    }
    Ok(())
}

/// Removes a file from a directory, if it is there.
pub(super) fn remove_durably(path: &Path, name: &str) -> Result<(), DirectoryError> {
    let file = path.join(name);
    match fs::remove_file(&file) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed.and_then(|()| sync_directory(path)).map_err(io_error("removing", &file)),
    }
}

/// Makes a directory and each file in it durable.
pub(super) fn sync_files(path: &Path) -> Result<(), DirectoryError> {
    for file in entries(path)?.iter().filter(|file| file.is_file()) {
        match File::open(file) {
            // A server never depends on a file that it cannot read.
            Err(error) if error.kind() == io::ErrorKind::PermissionDenied => {}
            opened => opened.and_then(|it| it.sync_all()).map_err(io_error("syncing", file))?,
        }
    }
    sync_directory(path).map_err(io_error("syncing", path))
}

pub(super) fn sync_directory(path: &Path) -> io::Result<()> {
    File::open(path)?.sync_all()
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
