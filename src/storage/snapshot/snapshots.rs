//! The `snapshots/` directory: choosing a snapshot at startup, and removing old ones.
//!
//! Startup takes the newest snapshot that verifies in full. A corrupt one is left in place for the
//! operator, and the next older one is tried. Journal recovery then decides whether that one is
//! recent enough.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use super::error::{SnapshotError, io_error};
use super::file::{SnapshotFile, check_header, open};
use super::format::Header;
use super::names::{RECEIVED, WRITTEN, entry_of_name, file_name, is_temporary};
use super::reader::Reader;
use super::receiver::Receiver;
use super::temporary::TemporaryFile;
use super::writer::Writer;
use crate::config::limits::SNAPSHOT_BLOCK_BYTES;
use crate::raft::types::{EntryId, SnapshotId};
use crate::storage::disk::{Disk, Throttle};

/// The parameters for opening the directory.
#[derive(Clone, Debug)]
pub struct Options {
    /// The cluster's unique id. Snapshots of another cluster are refused.
    pub cluster_id: String,
    /// Items are grouped into blocks of about this size.
    pub block_bytes: usize,
    /// The throttle for writing and removing snapshots. Receiving is never throttled, because the
    /// follower is useless until it has the snapshot.
    pub pace: Throttle,
}

impl Options {
    /// Options with the default block size and no throttling.
    pub fn new(cluster_id: String) -> Options {
        Options { cluster_id, block_bytes: SNAPSHOT_BLOCK_BYTES, pace: Throttle::Full }
    }
}

/// The open `snapshots/` directory.
#[derive(Debug)]
pub struct Snapshots<D: Disk> {
    disk: Arc<D>,
    options: Options,
    /// The number in the name of the next temporary file.
    next_temporary: AtomicU64,
}

/// The result of searching for the newest intact snapshot.
#[derive(Debug)]
pub struct Discovered<D: Disk> {
    /// The newest intact snapshot.
    pub newest: Option<SnapshotFile<D>>,
    /// The errors of the newer, corrupt ones.
    pub damaged: Vec<SnapshotError>,
    /// Files that the server did not create. They are left alone.
    pub unrecognised: Vec<String>,
}

impl<D: Disk> Discovered<D> {
    /// The id of the newest snapshot; `NONE` if there is none.
    pub fn id(&self) -> SnapshotId {
        self.newest.as_ref().map_or(SnapshotId::NONE, SnapshotFile::id)
    }
}

impl<D: Disk> Snapshots<D> {
    /// Opens the directory at startup and removes temporary files. The snapshots that it finds are
    /// durable on return.
    pub fn open(disk: D, options: Options) -> Result<(Snapshots<D>, Discovered<D>), SnapshotError> {
        let names = disk.list().map_err(io_error(&disk, "listing", ""))?;
        for leftover in names.iter().filter(|name| is_temporary(name)) {
            disk.remove(leftover).map_err(io_error(&disk, "removing", leftover))?;
        }
        // After `kill -9`, a rename may be visible but not yet durable.
        disk.sync_directory().map_err(io_error(&disk, "syncing the directory of", ""))?;
        let found = discover(&disk, &options.cluster_id)?;
        Ok((Snapshots { disk: Arc::new(disk), options, next_temporary: AtomicU64::new(1) }, found))
    }

    /// Starts writing a snapshot, discarding any unfinished one.
    pub fn begin(&self, header: Header) -> Result<Writer<D>, SnapshotError> {
        assert_eq!(header.cluster_id, self.options.cluster_id, "the snapshot is of this cluster");
        let file = self.create(WRITTEN, self.options.pace.clone())?;
        Writer::begin(file, header, self.options.block_bytes)
    }

    /// Starts receiving a snapshot, discarding any partly received one.
    pub fn receive(&self, id: SnapshotId, total_bytes: u64) -> Result<Receiver<D>, SnapshotError> {
        let temporary = self.create(RECEIVED, Throttle::Full)?;
        Ok(Receiver { temporary, id, cluster_id: self.options.cluster_id.clone(), total_bytes })
    }

    /// Opens a snapshot without verifying it first. The reader verifies items as it returns them.
    pub fn read(&self, id: SnapshotId) -> Result<Reader<D::Reader>, SnapshotError> {
        let name = file_name(id.last);
        let reader = open(&*self.disk, &name)?;
        check_header(reader.header(), self.disk.path(&name), id.last, &self.options.cluster_id)?;
        Ok(reader)
    }

    /// Removes all snapshots older than `newest` and returns their number. Taking a
    /// [`SnapshotFile`] ensures that the one that remains has been verified.
    ///
    /// A file is only unlinked. Truncating it in steps would spare the disk a long transaction, but
    /// it may have another name, or a reader in another process.
    pub fn keep_only(&self, newest: &SnapshotFile<D>) -> Result<usize, SnapshotError> {
        let disk = &*self.disk;
        let kept = newest.id().last.index;
        let names = disk.list().map_err(io_error(disk, "listing", ""))?;
        let snapshots = names.iter().filter_map(|name| Some((name, entry_of_name(name)?)));
        let older: Vec<_> = snapshots.filter(|(_, last)| last.index < kept).collect();
        for (name, _) in &older {
            disk.remove(name).map_err(io_error(disk, "removing", name))?;
        }
        if !older.is_empty() {
            disk.sync_directory().map_err(io_error(disk, "syncing the directory of", ""))?;
        }
        Ok(older.len())
    }

    fn create(&self, prefix: &str, pace: Throttle) -> Result<TemporaryFile<D>, SnapshotError> {
        let number = self.next_temporary.fetch_add(1, Ordering::Relaxed);
        TemporaryFile::create(&self.disk, prefix, number, pace)
    }
}

/// Finds the newest intact snapshot, as startup does. Changes nothing.
pub fn discover<D: Disk>(disk: &D, cluster_id: &str) -> Result<Discovered<D>, SnapshotError> {
    let Listing { snapshots, unrecognised } = list(disk)?;
    let mut found = Discovered { newest: None, damaged: Vec::new(), unrecognised };
    for last in snapshots {
        match SnapshotFile::verified(disk, &file_name(last), last, cluster_id) {
            Ok(file) => {
                found.newest = Some(file);
                break;
            }
            Err(error @ SnapshotError::Damaged { .. }) => found.damaged.push(error),
            Err(error) => return Err(error),
        }
    }
    Ok(found)
}

/// The files of the directory, classified by name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Listing {
    /// The snapshots, highest index first (S39).
    pub snapshots: Vec<EntryId>,
    /// Files that the server did not create.
    pub unrecognised: Vec<String>,
}

/// Lists the directory.
pub fn list<D: Disk>(disk: &D) -> Result<Listing, SnapshotError> {
    let mut listing = Listing::default();
    for name in disk.list().map_err(io_error(disk, "listing", ""))? {
        match entry_of_name(&name) {
            Some(last) => listing.snapshots.push(last),
            None if is_temporary(&name) => {}
            None => listing.unrecognised.push(name),
        }
    }
    listing.snapshots.sort_by_key(|last| std::cmp::Reverse((last.index, last.term)));
    listing.unrecognised.sort();
    Ok(listing)
}
