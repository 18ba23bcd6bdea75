//! Writes small files so that a reader sees the old or the new content, and nobody else sees a
//! secret.

use std::fs::{self, DirBuilder, File, Metadata, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::{DirBuilderExt, MetadataExt, PermissionsExt, fchown};
use std::path::{Path, PathBuf};

use tempfile::NamedTempFile;

use super::exit::{Failure, cannot};
use super::files::parent;
use super::output;

/// A complete and durable file under a temporary name. It is removed unless it is published.
pub struct TempFile {
    temporary: NamedTempFile,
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
        let temporary = tempfile::Builder::new()
            .permissions(Permissions::from_mode(mode))
            .tempfile_in(parent(&path))?;
        let mut file = temporary.as_file();
        if let Ok(old) = fs::metadata(&path) {
            keep_access(file, &path, &old)?;
        }
        file.write_all(text.as_bytes())?;
        file.sync_all()?;
        Ok(TempFile { temporary, path })
    }
}

/// A server must still be able to read a file that someone else has renewed, as its owner or
/// through its group. A different group gets no access.
fn keep_access(file: &File, path: &Path, old: &Metadata) -> io::Result<()> {
    const GROUP_READ: u32 = 0o040;
    let _only_members_can = fchown(file, None, Some(old.gid()));
    let new = file.metadata()?;
    // Shared folders and some network file systems refuse every chmod.
    if new.gid() == old.gid()
        && old.mode() & !new.mode() & GROUP_READ != 0
        && let Err(error) = file.set_permissions(Permissions::from_mode(new.mode() | GROUP_READ))
    {
        output::warn(&format!("the group can no longer read {}: chmod: {error}", path.display()));
    }
    let _only_root_can = fchown(file, Some(old.uid()), None);
    Ok(())
}

/// Gives the files their names, in order. A full disk cannot separate a key from its certificate,
/// because both are written before either is renamed.
pub fn publish<const N: usize>(files: [TempFile; N]) -> Result<(), Failure> {
    files.into_iter().try_for_each(|TempFile { temporary, path }| {
        let renamed = temporary.persist(&path).map_err(io::Error::from);
        renamed.and_then(|_| sync_parent(&path)).map_err(cannot("write", &path))
    })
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
