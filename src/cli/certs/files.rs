//! Writes files so that a reader sees the old or the new content, and nobody else sees a key.

use std::fs::{self, DirBuilder, File, TryLockError};
use std::io::{self, Write};
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt, fchown};
use std::path::{Path, PathBuf};

use crate::cli::exit::{FAILED, Failure};

/// A complete and durable file under a temporary name. It is removed unless it is published.
pub struct Draft {
    temporary: PathBuf,
    path: PathBuf,
}

impl Draft {
    pub fn key(path: &Path, text: &str) -> Result<Draft, Failure> {
        Draft::new(path, text, 0o600).map_err(failed("write", path))
    }

    pub fn certificates(path: &Path, text: &str) -> Result<Draft, Failure> {
        Draft::new(path, text, 0o644).map_err(failed("write", path))
    }

    fn new(path: &Path, text: &str, mode: u32) -> io::Result<Draft> {
        create_directory(parent(path))?;
        // A link stays a link: what it points to is replaced.
        let path = fs::canonicalize(path).unwrap_or_else(|_| path.to_owned());
        let temporary = path.with_added_extension(format!("{:016x}.tmp", fastrand::u64(..)));
        let mut file = File::options().write(true).create_new(true).mode(mode).open(&temporary)?;
        let draft = Draft { temporary, path };
        // A server must still be able to read a key that root has renewed.
        if let Ok(old) = fs::metadata(&draft.path) {
            let _only_root_can = fchown(&file, Some(old.uid()), Some(old.gid()));
        }
        file.write_all(text.as_bytes())?;
        file.sync_all().map(|()| draft)
    }
}

impl Drop for Draft {
    fn drop(&mut self) {
        let _already_renamed = fs::remove_file(&self.temporary);
    }
}

/// Gives the files their names, in order. A full disk cannot separate a key from its certificate,
/// because both are written before either is renamed.
pub fn publish<const N: usize>(drafts: [Draft; N]) -> Result<(), Failure> {
    drafts.iter().try_for_each(|draft| rename(&draft.temporary, &draft.path))
}

pub fn rename(from: &Path, to: &Path) -> Result<(), Failure> {
    fs::rename(from, to).and_then(|()| sync_parent(to)).map_err(failed("write", to))
}

pub fn remove(path: &Path) -> Result<(), Failure> {
    fs::remove_file(path).and_then(|()| sync_parent(path)).map_err(failed("remove", path))
}

/// Creates the directory if necessary, and keeps other runs out of it until the result is dropped.
pub fn lock(directory: &Path) -> Result<File, Failure> {
    create_directory(directory).map_err(failed("create", directory))?;
    let file = File::open(directory).map_err(failed("open", directory))?;
    match file.try_lock() {
        Err(TryLockError::WouldBlock) => {
            let text = format!("another `raft-server certs` is using {}", directory.display());
            Err(Failure::new(FAILED, text))
        }
        // Some network file systems cannot lock a directory.
        Ok(()) | Err(TryLockError::Error(_)) => Ok(file),
    }
}

/// In doubt a file exists, so that it is not overwritten.
pub fn exists(path: &Path) -> bool {
    !path.symlink_metadata().is_err_and(|error| error.kind() == io::ErrorKind::NotFound)
}

pub fn parent(path: &Path) -> &Path {
    path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

fn create_directory(directory: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(directory)
}

fn sync_parent(path: &Path) -> io::Result<()> {
    File::open(parent(path))?.sync_all()
}

fn failed(verb: &str, path: &Path) -> impl FnOnce(io::Error) -> Failure {
    move |error| Failure::new(FAILED, format!("cannot {verb} {}: {error}", path.display()))
}
