//! The log in a data directory, as `restore` and `log dump` read it. Nothing is changed. The log
//! can be as large as the store, so its entries stay on disk.

use std::path::Path;

use super::exit::{Failure, failure};
use crate::raft::types::{Entry, Index, Payload, SnapshotId};
use crate::storage::directory::{CommittedFile, Identity, JOURNAL, io_error};
use crate::storage::disk::RealDisk;
use crate::storage::journal::outline::Outline;
use crate::storage::journal::{JournalError, recovery};

pub struct StoredLog<'a> {
    pub outline: Outline,
    directory: &'a Path,
    owner: &'a Identity,
    disk: RealDisk,
}

/// The log after `snapshot`. If the journal is damaged or does not continue that snapshot, the
/// result has the reason, and all entries up to the damage.
pub fn read<'a>(
    directory: &'a Path,
    owner: &'a Identity,
    snapshot: SnapshotId,
) -> Result<(StoredLog<'a>, Option<JournalError>), Failure> {
    let path = directory.join(JOURNAL);
    let disk = RealDisk::open(&path).map_err(io_error("opening", &path)).map_err(failure)?;
    let (outline, report) =
        recovery::outline(&disk, &owner.journal_options(0), snapshot, &mut |_| {});
    Ok((StoredLog { outline, directory, owner, disk }, report.err()))
}

impl StoredLog<'_> {
    pub fn for_each(&self, mut visit: impl FnMut(Entry)) -> Result<(), Failure> {
        self.outline.read_entries(&self.disk, self.owner.journal_id, &mut visit).map_err(failure)
    }

    /// Shows `visit` no further entry once it has failed.
    pub fn try_for_each(
        &self,
        mut visit: impl FnMut(Entry) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        let mut result = Ok(());
        self.for_each(|entry| {
            if result.is_ok() {
                result = visit(entry);
            }
        })?;
        result
    }

    /// The index up to which the log is known to be committed. `snapshot` is the newest one.
    pub fn committed_index(&self, snapshot: SnapshotId) -> Result<Index, Failure> {
        let StoredLog { outline: log, directory, owner, .. } = self;
        let first = owner.restored.as_ref().map_or(Index::ZERO, |it| it.snapshot.last.index);
        // The only voter commits whatever reaches its journal.
        if owner.membership == [owner.server_id] && log.base().index <= first {
            let mut has_others = false;
            self.for_each(|entry| has_others |= matches!(entry.payload, Payload::Membership(_)))?;
            if !has_others {
                return Ok(log.last().index);
            }
        }
        let known =
            CommittedFile::in_directory(directory).read().into_iter().chain([snapshot.last]);
        Ok(known
            .filter(|id| log.contains(*id))
            .map(|id| id.index)
            .max()
            .unwrap_or(log.base().index))
    }
}
