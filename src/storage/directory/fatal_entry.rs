//! The two files that lead past a log entry which kills the server.
//!
//! `applying.json` names the entry that a restarted server is applying. It is never synced, because
//! it only has to outlive the process. `skipped.json` lists the entries that an operator has
//! decided to skip. That decision determines the state, so a damaged list stops the server.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::{FileExt, MetadataExt, OpenOptionsExt, fchown};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use super::error::{DirectoryError, io_error};
use super::layout::{APPLYING, SKIPPED, SKIPPED_NEW};
use crate::raft::types::EntryId;

/// Every record is padded to this length, so that it overwrites the one before.
const RECORD_BYTES: usize = 128;

/// What the applier is doing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Applying {
    /// It is applying this entry.
    Entry(EntryId),
    /// It is applying this entry or one of the short entries that follow it.
    From(EntryId),
}

/// `applying.json`. It only helps with a diagnosis, so errors such as a full disk are ignored.
#[derive(Debug)]
pub(crate) struct ApplyingFile {
    path: PathBuf,
    file: Option<File>,
}

impl ApplyingFile {
    pub(crate) fn in_directory(directory: &Path) -> ApplyingFile {
        ApplyingFile { path: directory.join(APPLYING), file: None }
    }

    pub(crate) fn read(&self) -> Option<Applying> {
        serde_json::from_slice(&fs::read(&self.path).ok()?).ok()?
    }

    pub(crate) fn write(&mut self, applying: Option<Applying>) {
        let mut record = [b' '; RECORD_BYTES];
        serde_json::to_writer(&mut record[..], &applying).expect("two numbers fit");
        if self.file.is_none() {
            self.file = create(&self.path).ok();
        }
        let _ignored = self.file.as_ref().map(|file| file.write_all_at(&record, 0));
    }

    pub(crate) fn remove(&self) {
        let _usually_absent = fs::remove_file(&self.path);
    }
}

/// The entries that the server of this data directory skips.
pub(crate) fn read_skipped(directory: &Path) -> Result<BTreeSet<EntryId>, DirectoryError> {
    let file = directory.join(SKIPPED);
    match fs::read(&file) {
        Ok(bytes) => serde_json::from_slice(&bytes)
            .map_err(|error| DirectoryError::Damaged { file, source: error.into() }),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(BTreeSet::new()),
        Err(error) => Err(io_error("reading", &file)(error)),
    }
}

/// Replaces that list durably.
pub(crate) fn write_skipped(
    directory: &Path,
    entries: &BTreeSet<EntryId>,
) -> Result<(), DirectoryError> {
    let (new, path) = (directory.join(SKIPPED_NEW), directory.join(SKIPPED));
    let write = || {
        let mut file = create(&new)?;
        // Root may do this for a server that runs as another user.
        let owner = fs::metadata(directory)?.uid();
        if file.metadata()?.uid() == 0 && owner != 0 {
            fchown(&file, Some(owner), None)?;
        }
        file.write_all(&serde_json::to_vec(entries)?)?;
        file.sync_all()?;
        fs::rename(&new, &path)?;
        File::open(directory)?.sync_all()
    };
    write().map_err(io_error("writing", &path))
}

fn create(path: &Path) -> io::Result<File> {
    let _usually_absent = fs::remove_file(path);
    File::options().write(true).create_new(true).mode(0o600).open(path)
}
