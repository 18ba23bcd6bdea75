//! The log in a data directory, as `restore` and `log dump` read it. Nothing is changed.

use std::path::Path;

use super::exit::{Failure, failure};
use crate::raft::types::{Index, Payload, SnapshotId};
use crate::storage::directory::{CommittedFile, Identity, JOURNAL, io_error};
use crate::storage::disk::RealDisk;
use crate::storage::journal::{JournalError, RecoveredState, recovery};

/// The log after `snapshot`. If the journal is damaged or does not continue that snapshot, the
/// result has the reason, and all entries up to the damage.
pub fn read(
    directory: &Path,
    owner: &Identity,
    snapshot: SnapshotId,
) -> Result<(RecoveredState, Option<JournalError>), Failure> {
    let path = directory.join(JOURNAL);
    let journal = RealDisk::open(&path).map_err(io_error("opening", &path)).map_err(failure)?;
    let (log, report) =
        recovery::inspect(&journal, &owner.journal_options(0), snapshot, &mut |_| {});
    Ok((log, report.err()))
}

/// The index up to which `log` is known to be committed. `snapshot` is the newest one.
pub fn committed_index(
    directory: &Path,
    owner: &Identity,
    log: &RecoveredState,
    snapshot: SnapshotId,
) -> Index {
    // The only voter commits whatever reaches its journal.
    let has_others = log.entries.iter().any(|it| matches!(it.payload, Payload::Membership(_)));
    let is_whole =
        log.base.index <= owner.restored.as_ref().map_or(Index::ZERO, |it| it.snapshot.last.index);
    if owner.membership == [owner.server_id] && is_whole && !has_others {
        return log.last().index;
    }
    let known = CommittedFile::in_directory(directory).read().into_iter().chain([snapshot.last]);
    known.filter(|id| log.contains(*id)).map(|id| id.index).max().unwrap_or(log.base.index)
}
