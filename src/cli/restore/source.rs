//! Reads and verifies what is to be restored: a backup, or the data directory of a stopped server.

use std::path::{Path, PathBuf};

use crate::config::is_standard_stream;
use crate::kv::StateMachine;
use crate::raft::types::{Entry, Payload, SnapshotId};
use crate::state_file;
use crate::storage::directory::{self, DIRECTORY_FORMAT_MAX, DirectoryError, JOURNAL, SNAPSHOTS};
use crate::storage::disk::RealDisk;
use crate::storage::journal::recovery;
use crate::storage::snapshot::{self, Header, SnapshotFile};

use crate::cli::exit::{DAMAGED, FAILED, Failure, failure};
use crate::cli::spool::Spool;
use crate::cli::{files, output};

/// A verified state, and where it is from.
pub struct Source {
    pub header: Header,
    pub state: StateMachine,
    pub is_directory: bool,
}

/// Examines the source's cluster id, before the state is loaded.
type Check<'a> = &'a dyn Fn(&str) -> Result<(), Failure>;

pub fn read(path: &Path, check: Check) -> Result<Source, Failure> {
    match !is_standard_stream(path) && path.is_dir() {
        true => read_directory(path, check),
        false => read_backup(path, check),
    }
}

fn read_backup(file: &Path, check: Check) -> Result<Source, Failure> {
    // etcd users expect to restore from a snapshot file, but that would lose the log after it.
    if let Some(directory) = directory_of(file).filter(|_| !is_standard_stream(file)) {
        let text = format!(
            "{} is part of the data directory {}, whose log has later writes: restore from that \
             directory; only if its journal is damaged, restore a copy of this file instead",
            file.display(),
            directory.display()
        );
        return Err(Failure::usage(text));
    }
    let spool = Spool::open(file)?;
    let reader = spool.reader().map_err(failure)?;
    check(&reader.header().cluster_id)?;
    let (header, state) = state_file::read_backup(reader).map_err(failure)?;
    Ok(Source { header, state, is_directory: false })
}

/// The data directory that `file` is a snapshot of, if any.
fn directory_of(file: &Path) -> Option<PathBuf> {
    let file = file.canonicalize().ok()?;
    let snapshots = file.parent().filter(|it| it.ends_with(SNAPSHOTS))?;
    let directory = snapshots.parent()?;
    directory::read_identity(directory).is_ok().then(|| directory.to_owned())
}

/// Reads the state of a stopped server: its newest snapshot plus its whole log.
///
/// Without a majority there is no way to tell which of the last entries were committed, so all are
/// applied. The last acknowledged writes may still be missing: they are on some majority, which
/// need not include this server.
fn read_directory(directory: &Path, check: Check) -> Result<Source, Failure> {
    let owner = directory::read_identity(directory).map_err(failure)?;
    check(&owner.cluster_id)?;
    if let Some(process) = directory::lock_holder(directory).map_err(failure)? {
        let directory = directory.to_owned();
        return Err(failure(DirectoryError::Locked { directory, process }));
    }
    if owner.format > DIRECTORY_FORMAT_MAX {
        let (directory, format) = (directory.display(), owner.format);
        let text = format!("{directory} has format {format}, written by a newer version");
        return Err(Failure::new(DAMAGED, text));
    }
    let found = match files::open_snapshots(directory)? {
        Some(disk) => Some(snapshot::discover(&disk, &owner.cluster_id).map_err(failure)?),
        None => None,
    };
    for error in found.iter().flat_map(|found| &found.damaged) {
        // Recovery fails below if the journal does not cover the damaged snapshot.
        output::note(&format!("raft-server: {error}; skipping it"));
    }
    let newest = found.and_then(|found| found.newest);
    let snapshot_id = newest.as_ref().map_or(SnapshotId::NONE, SnapshotFile::id);
    let state = newest.as_ref().map(state_file::load).transpose().map_err(failure)?;
    let mut state = state.unwrap_or_default();
    let path = directory.join(JOURNAL);
    let journal = RealDisk::open(&path)
        .map_err(|source| failure(DirectoryError::Io { doing: "opening", path, source }))?;
    let options = owner.journal_options(0);
    let (mut recovered, report) = recovery::inspect(&journal, &options, snapshot_id, &mut |_| {});
    report.map_err(failure)?;
    state_file::check_log_versions(directory, &recovered.entries).map_err(failure)?;
    state_file::replace_skipped(directory, &mut recovered.entries).map_err(failure)?;
    let id = replay(recovered.entries, &mut state).unwrap_or(snapshot_id);
    if id == SnapshotId::NONE {
        let text = format!("{} has no log entries and no snapshot", directory.display());
        return Err(Failure::new(FAILED, text));
    }
    let header = Header {
        cluster_id: owner.cluster_id,
        membership: owner.membership,
        id,
        state_hash: state.state_hash(),
        keys: state.key_count() as u64,
    };
    Ok(Source { header, state, is_directory: true })
}

/// Applies the entries, and returns the position of the last one.
fn replay(entries: Vec<Entry>, state: &mut StateMachine) -> Option<SnapshotId> {
    let mut id = None;
    for Entry { id: last, stamp, payload } in entries {
        let mut changes = Vec::new(); // no FEED is listening
        match payload {
            Payload::Noop | Payload::Membership(_) => {
                state.apply_noop(last.index.0, stamp.0, &mut changes);
            }
            Payload::Command(command) => {
                state.apply(last.index.0, stamp.0, &command.0, &mut changes);
            }
        }
        id = Some(SnapshotId { last, stamp });
    }
    id
}
