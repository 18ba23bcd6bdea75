//! `conflicts.json`: the peers that have shown a new server that its cluster exists already.
//!
//! The file exists only while there are such peers. Without it, the server could be restarted while
//! they are unreachable, and found a second cluster after all.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};

use super::error::{DirectoryError, io_error};
use super::fs::open_disk;
use super::layout::{CONFLICTS, CONFLICTS_NEW};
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
        let file = disk.path(CONFLICTS);
        let peers = match disk.read(CONFLICTS) {
            Ok(bytes) => serde_json::from_slice(&bytes)
                .map_err(|error| DirectoryError::Damaged { file, source: error.into() })?,
            Err(error) if error.kind() == io::ErrorKind::NotFound => BTreeMap::new(),
            Err(error) => return Err(io_error("reading", &file)(error)),
        };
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
