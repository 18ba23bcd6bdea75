//! Opens an existing data directory.
//!
//! What is visible at startup may not be durable: nothing has synced the files of a killed `init`,
//! or of a directory that was copied here with `cp`. A power loss could remove them, along with the
//! writes acknowledged since. So `open` first syncs every file, the directories, and their parents.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use super::empty::{Founders, read_founders};
use super::error::{DirectoryError, io_error, known_peers_error};
use super::fs::{
    check_access, create_directory, entries, open_disk, own_paths, remove_durably, sync_files,
    sync_with_ancestors,
};
use super::identity::{
    ExpectedIdentity, Identity, check_identity, check_membership, not_initialized,
    read_identity_file, to_json,
};
use super::known_peers::KnownPeers;
use super::layout::{
    DIRECTORY_FORMAT_WITHOUT_SNAPSHOTS, FOUNDERS, IDENTITY, IDENTITY_NEW, JOURNAL, SNAPSHOTS, TMP,
    TOKEN,
};
use super::lock::lock;
use super::volume::{check_not_redis, warnings};
use crate::storage::disk::replace::replace;
use crate::storage::disk::{Disk, DiskFile, RealDisk};

/// An open data directory. Dropping it releases the lock.
#[derive(Debug)]
pub struct DataDirectory {
    path: PathBuf,
    identity: Identity,
    _lock: File,
}

impl DataDirectory {
    /// Opens and locks the directory, and checks that it belongs to the configured server.
    pub fn open(path: &Path, expected: &ExpectedIdentity) -> Result<DataDirectory, DirectoryError> {
        let file = path.join(IDENTITY);
        let found = file.try_exists();
        if found.is_err() {
            check_access(path)?; // probably another user owns it, which is a clearer error
        }
        if !found.map_err(io_error("checking for", &file))? {
            check_not_redis(path)?;
            return Err(not_initialized(path));
        }
        own_paths(path).iter().try_for_each(|path| check_access(path))?;
        DataDirectory::open_locked(path, expected, lock(path)?)
    }

    /// The rest of [`open`](Self::open), for the holder of the lock.
    pub(super) fn open_locked(
        path: &Path,
        expected: &ExpectedIdentity,
        lock: File,
    ) -> Result<DataDirectory, DirectoryError> {
        let (identity, has_checksum) = check_owner(path, expected)?;
        check_layout(path, &identity)?;
        warnings(path).iter().for_each(|warning| log::warn!("{warning}"));
        create_directory(&path.join(TMP))?; // a copy of the directory may omit it
        if identity.format == DIRECTORY_FORMAT_WITHOUT_SNAPSHOTS {
            create_directory(&path.join(SNAPSHOTS))?;
        }
        for part in ["", JOURNAL, SNAPSHOTS] {
            sync_files(&path.join(part))?;
        }
        remove_durably(path, TOKEN)?; // it has served its purpose, and must not do so twice
        sync_with_ancestors(path)?;
        clear_temporary(&path.join(TMP))?;
        if !has_checksum {
            let root = open_disk(path)?;
            let replaced = replace(&root, IDENTITY_NEW, IDENTITY, &to_json(&identity));
            if let Err(error) = replaced {
                log::warn!(
                    "cannot add a checksum to {IDENTITY}, retrying at the next start: {error}"
                );
            }
        }
        Ok(DataDirectory { path: path.to_path_buf(), identity, _lock: lock })
    }

    /// The owner of the directory.
    pub fn identity(&self) -> &Identity {
        &self.identity
    }

    /// The directories that founded the cluster, if this is one of them. The server does not need
    /// them for itself, so a damaged file does not stop it.
    pub(crate) fn founders(&self) -> Option<Founders> {
        let read = read_founders(&self.path, &self.identity);
        read.inspect_err(|_| log::warn!("{FOUNDERS} cannot be read: ignoring it")).ok().flatten()
    }

    /// The directory of the journal.
    pub fn journal_disk(&self) -> Result<RealDisk, DirectoryError> {
        open_disk(&self.path.join(JOURNAL))
    }

    /// The directory of the snapshots.
    pub fn snapshots_disk(&self) -> Result<RealDisk, DirectoryError> {
        open_disk(&self.path.join(SNAPSHOTS))
    }

    /// Times one sync of 4 KiB, a lower bound on the latency of every write.
    pub fn measure_sync_latency(&self) -> Result<Duration, DirectoryError> {
        let disk = open_disk(&self.path.join(TMP))?;
        let path = disk.path("sync-probe");
        let mut file = disk.create("sync-probe").map_err(io_error("creating", &path))?;
        let started = Instant::now();
        let synced = file.write_at(0, &[0; 4096]).and_then(|()| file.sync());
        let latency = started.elapsed();
        synced.and_then(|()| fs::remove_file(&path)).map_err(io_error("writing", &path))?;
        Ok(latency)
    }

    /// Loads the peers that this server has seen.
    pub fn known_peers(&self) -> Result<KnownPeers, DirectoryError> {
        read_known_peers(&self.path)
    }
}

/// Checks that the directory belongs to the configured server. Returns its identity, and whether
/// that has a checksum.
pub(super) fn check_owner(
    path: &Path,
    expected: &ExpectedIdentity,
) -> Result<(Identity, bool), DirectoryError> {
    let (identity, has_checksum) = read_identity_file(path)?;
    check_identity(path, &identity, expected)?;
    if !has_checksum {
        check_membership(path, &identity, expected)?;
    }
    Ok((identity, has_checksum))
}

/// Checks that all parts of the directory exist. Does not read the journal or the snapshots.
/// Changes nothing and needs no lock.
pub fn check_layout(path: &Path, identity: &Identity) -> Result<(), DirectoryError> {
    for name in [JOURNAL, SNAPSHOTS] {
        let part = path.join(name);
        match fs::metadata(&part) {
            Ok(_) => {}
            Err(_)
                if name == SNAPSHOTS && identity.format == DIRECTORY_FORMAT_WITHOUT_SNAPSHOTS => {}
            Err(source) => return Err(DirectoryError::Damaged { file: part, source }),
        }
    }
    read_known_peers(path).map(drop)
}

fn read_known_peers(path: &Path) -> Result<KnownPeers, DirectoryError> {
    KnownPeers::open(open_disk(path)?).map_err(known_peers_error)
}

/// Empties `tmp/`, and checks that it is writable (S47).
fn clear_temporary(path: &Path) -> Result<(), DirectoryError> {
    let probe = path.join("probe");
    fs::write(&probe, b"").map_err(io_error("writing", &probe))?;
    for file in entries(path)? {
        if !file.is_dir() {
            fs::remove_file(&file).map_err(io_error("removing", &file))?;
        }
    }
    Ok(())
}
