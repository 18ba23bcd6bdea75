//! The two files that lead past a log entry which kills the server.
//!
//! `applying.json` names the entry that a restarted server is applying. It is never synced, because
//! it only has to outlive the process. `skipped.json` lists the entries that an operator has
//! decided to skip. That decision determines the state, so a damaged list stops the server.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use super::error::{DirectoryError, io_error};
use super::layout::{APPLYING, SKIPPED, SKIPPED_NEW};
use super::small_files::{create_private, read_json, replace_for_owner};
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
            self.file = create_private(&self.path).ok();
        }
        let _ignored = self.file.as_ref().map(|file| file.write_all_at(&record, 0));
    }

    /// The record of an earlier process stays.
    pub(crate) fn remove_if_written(&self) {
        if self.file.is_some() {
            self.remove();
        }
    }

    pub(crate) fn remove(&self) {
        let _usually_absent = fs::remove_file(&self.path);
    }
}

/// The entries that the server of this data directory skips.
pub(crate) fn read_skipped(directory: &Path) -> Result<BTreeSet<EntryId>, DirectoryError> {
    Ok(read_json(&directory.join(SKIPPED))?.unwrap_or_default())
}

/// Replaces that list durably.
pub(crate) fn write_skipped(
    directory: &Path,
    entries: &BTreeSet<EntryId>,
) -> Result<(), DirectoryError> {
    let json = serde_json::to_vec(entries).expect("numbers serialize to JSON");
    let replaced = replace_for_owner(directory, SKIPPED_NEW, SKIPPED, &json);
    replaced.map_err(io_error("writing", &directory.join(SKIPPED)))
}
