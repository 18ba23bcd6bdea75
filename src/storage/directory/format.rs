//! Raises the format in `identity.json`, so that older binaries refuse to open the directory.

use std::path::Path;

use super::error::DirectoryError;
use super::fs::open_disk;
use super::identity::{Identity, to_json};
use super::layout::{IDENTITY, IDENTITY_NEW};
use crate::storage::disk::replace::{rename_durably, write_temporary};
use crate::storage::disk::{Disk, RealDisk};
use crate::storage::journal::JournalError;
use crate::storage::journal::reserve::is_no_space;

/// The right to rewrite the format of an open directory.
///
/// A binary that finds an unknown command in a committed entry can only crash. So before the
/// journal gets the entry that raises the cluster version, the directory gets a format that such a
/// binary refuses at startup, with a clear message and without touching a file.
#[derive(Debug)]
pub(crate) struct FormatMarker {
    root: RealDisk,
    identity: Identity,
    /// `raise_for` has nothing to do up to this cluster version.
    pub(crate) raised_for: u32,
}

impl FormatMarker {
    /// `path` must be the locked directory of `identity`.
    pub(crate) fn new(path: &Path, identity: &Identity) -> Result<FormatMarker, DirectoryError> {
        let raised_for = identity.format.saturating_sub(1).max(1);
        Ok(FormatMarker { root: open_disk(path)?, identity: identity.clone(), raised_for })
    }

    /// Durably records the format for a log of this cluster version, unless that has been done. On
    /// a full disk it does nothing, so that the server can still vote; the next call tries again.
    pub(crate) fn raise_for(&mut self, cluster_version: u32) -> Result<(), JournalError> {
        let format = cluster_version + 1;
        if cluster_version <= self.raised_for {
            return Ok(());
        }
        let raised = Identity { format, ..self.identity.clone() };
        let replaced = match write_temporary(&self.root, IDENTITY_NEW, &to_json(&raised)) {
            Err(error) if is_no_space(&error) => return Ok(()),
            written => written.and_then(|()| rename_durably(&self.root, IDENTITY_NEW, IDENTITY)),
        };
        let file = self.root.path(IDENTITY);
        replaced.map_err(|source| JournalError::Io { doing: "replacing", file, source })?;
        self.identity = raised;
        self.raised_for = cluster_version;
        Ok(())
    }
}
