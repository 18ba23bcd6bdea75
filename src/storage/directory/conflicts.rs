//! `conflicts.json`: the peers that have shown a new server that its cluster exists already.
//!
//! The file exists only while there are such peers. Without it, the server could be restarted while
//! they are unreachable, and found a second cluster after all.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use super::error::{DirectoryError, io_error};
use super::fs::open_disk;
use super::layout::{CONFLICTS, CONFLICTS_NEW};
use super::small_files::read_json;
use crate::raft::types::ServerId;
use crate::storage::disk::replace::replace;
use crate::storage::disk::{Disk, RealDisk};

/// The conflicting peers of one data directory, each with the voters that it has reported.
#[derive(Debug)]
pub(crate) struct Conflicts {
    disk: RealDisk,
    peers: BTreeMap<ServerId, BTreeSet<ServerId>>,
}

impl Conflicts {
    /// Reads the file, if the data directory at `path` has one.
    pub(crate) fn open(path: &Path) -> Result<Conflicts, DirectoryError> {
        let disk = open_disk(path)?;
        let peers = read_json(&disk.path(CONFLICTS))?.unwrap_or_default();
        Ok(Conflicts { disk, peers })
    }

    pub(crate) fn path(&self) -> PathBuf {
        self.disk.path(CONFLICTS)
    }

    pub(crate) fn peers(&self) -> &BTreeMap<ServerId, BTreeSet<ServerId>> {
        &self.peers
    }

    /// Replaces the peers. They change in memory even if they cannot be written.
    pub(crate) fn set(
        &mut self,
        peers: BTreeMap<ServerId, BTreeSet<ServerId>>,
    ) -> Result<(), DirectoryError> {
        self.peers = peers;
        let written = if self.peers.is_empty() {
            self.disk.remove(CONFLICTS).and_then(|()| self.disk.sync_directory())
        } else {
            let bytes = serde_json::to_vec(&self.peers).expect("numbers serialize to JSON");
            replace(&self.disk, CONFLICTS_NEW, CONFLICTS, &bytes)
        };
        written.map_err(io_error("writing", &self.path()))
    }
}
