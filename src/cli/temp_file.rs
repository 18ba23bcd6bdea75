//! Writes small files so that a reader sees the old or the new content, and nobody else sees a
//! secret.

use std::fs::{self, DirBuilder, File, Metadata, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt, PermissionsExt, fchown};
use std::path::{Path, PathBuf};

use super::exit::{Failure, cannot};
use super::files::parent;

/// A complete and durable file under a temporary name. It is removed unless it is published.
pub struct TempFile {
    temporary: PathBuf,
    path: PathBuf,
}

impl TempFile {
    pub fn private(path: &Path, text: &str) -> Result<TempFile, Failure> {
        TempFile::new(path, text, 0o600).map_err(cannot("write", path))
    }

    pub fn public(path: &Path, text: &str) -> Result<TempFile, Failure> {
        TempFile::new(path, text, 0o644).map_err(cannot("write", path))
    }

    fn new(path: &Path, text: &str, mode: u32) -> io::Result<TempFile> {
        create_directory(parent(path))?;
        // A link stays a link: what it points to is replaced.
        let path = fs::canonicalize(path).unwrap_or_else(|_| path.to_owned());
        let temporary = path.with_added_extension(format!("{:016x}.tmp", fastrand::u64(..)));
        let mut file = File::options().write(true).create_new(true).mode(mode).open(&temporary)?;
        let temp_file = TempFile { temporary, path };
        if let Ok(old) = fs::metadata(&temp_file.path) {
            keep_access(&file, &old)?;
        }
        file.write_all(text.as_bytes())?;
        file.sync_all().map(|()| temp_file)
    }
}

/// A server must still be able to read a file that someone else has renewed, as its owner or
/// through its group. A different group gets no access.
fn keep_access(file: &File, old: &Metadata) -> io::Result<()> {
    const GROUP_READ: u32 = 0o040;
    let _only_members_can = fchown(file, None, Some(old.gid()));
    let new = file.metadata()?;
    if new.gid() == old.gid() && old.mode() & GROUP_READ != 0 {
        file.set_permissions(Permissions::from_mode(new.mode() | GROUP_READ))?;
    }
    let _only_root_can = fchown(file, Some(old.uid()), None);
    Ok(())
}

impl Drop for TempFile {
    fn drop(&mut self) {
        let _already_renamed = fs::remove_file(&self.temporary);
    }
}

/// Gives the files their names, in order. A full disk cannot separate a key from its certificate,
/// because both are written before either is renamed.
pub fn publish<const N: usize>(files: [TempFile; N]) -> Result<(), Failure> {
    files.iter().try_for_each(|temp_file| rename(&temp_file.temporary, &temp_file.path))
}

pub fn rename(from: &Path, to: &Path) -> Result<(), Failure> {
    fs::rename(from, to).and_then(|()| sync_parent(to)).map_err(cannot("write", to))
}

pub fn remove(path: &Path) -> Result<(), Failure> {
    fs::remove_file(path).and_then(|()| sync_parent(path)).map_err(cannot("remove", path))
}

pub fn create_directory(directory: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(directory)
}

fn sync_parent(path: &Path) -> io::Result<()> {
    File::open(parent(path))?.sync_all()
}
