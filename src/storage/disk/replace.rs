//! Atomic replacement of a small file: write a temporary file, sync, rename, sync the directory.

use std::io;

use super::{Disk, DiskFile};

/// Replaces a file so that a crash leaves either the old or the new content. Durable on return.
pub fn replace<D: Disk>(disk: &D, temporary: &str, name: &str, bytes: &[u8]) -> io::Result<()> {
    write_temporary(disk, temporary, bytes)?;
    rename_durably(disk, temporary, name)
}

/// Writes and syncs a temporary file, replacing any that a crash left behind.
pub fn write_temporary<D: Disk>(disk: &D, temporary: &str, bytes: &[u8]) -> io::Result<()> {
    ignore_not_found(disk.remove(temporary))?;
    let mut file = disk.create(temporary)?;
    file.write_at(0, bytes)?;
    file.sync()
}

/// Renames a file and syncs the directory.
pub fn rename_durably<D: Disk>(disk: &D, from: &str, to: &str) -> io::Result<()> {
    disk.rename(from, to)?;
    disk.sync_directory()
}

/// For a removal, which has reached its goal if the file is already gone.
pub(crate) fn ignore_not_found(result: io::Result<()>) -> io::Result<()> {
    result
        .or_else(|error| if error.kind() == io::ErrorKind::NotFound { Ok(()) } else { Err(error) })
}
