//! `raft-server restore`: creates a server of a *new* cluster from a backup, or from the data
//! directory of a server that survived the loss of its cluster.

use std::path::{Path, PathBuf};

use raft_server::config::{Effective, is_standard_stream};
use raft_server::kv::{StateMachine, restore_index};
use raft_server::node::{self, ServeError};
use raft_server::raft::types::{Entry, EntryId, Index, Payload, SnapshotId};
use raft_server::state_file;
use raft_server::storage::directory::{
    self, DIRECTORY_FORMAT_MAX, DirectoryError, JOURNAL, Origin, SNAPSHOTS,
};
use raft_server::storage::disk::RealDisk;
use raft_server::storage::journal::recovery;
use raft_server::storage::snapshot::{self, Header, SnapshotFile};

use super::exit::{CONFIG, DAMAGED, FAILED, Failure, OK, failure};
use super::spool::Spool;
use super::{files, output};

pub const EXIT_CODES: &str = "\
Exit codes: 0 the server can be started, 1 no such file, 2 usage error, 3 the configuration is
invalid or has the backup's cluster id, 4 the data directory is not empty, or the source server is
running, 5 the source is damaged or from a newer version, 7 disk error, 8 disk full. After any
failure it is safe to run the same command again.";

/// The source is read and verified in full before anything is created.
pub fn run(source: &Path, config: &Effective) -> Result<i32, Failure> {
    let is_directory = !is_standard_stream(source) && source.is_dir();
    let (header, mut state) = match is_directory {
        true => read_directory(source, config)?,
        false => read_backup(source, config)?,
    };
    let from = header.cluster_id.clone();
    let expected = node::expected(config);
    state.reset_for_new_cluster_at(first_index(&header, config)?);
    let last = EntryId::new(header.id.last.term, Index(state.applied_index()));
    let id = SnapshotId { last, ..header.id };
    let origin = Origin { cluster_id: from.clone(), snapshot: id, state_hash: header.state_hash };
    files::create_parents(&config.data)?;
    let write = |snapshots: RealDisk| -> Result<(), ServeError> {
        let (cluster, members) = (&expected.cluster_id, expected.membership.clone());
        state_file::save_restored(snapshots, cluster, members, id, &state)?;
        Ok(())
    };
    directory::restore(&config.data, &expected, origin, write).map_err(failure)?;
    output::confirm(&format!(
        "restored server {} of cluster {} from cluster {from} up to index {} in {}: keys={}; its \
         log continues after index {}; restore all other servers from the same {}",
        config.id,
        config.cluster,
        header.id.last.index,
        config.data.display(),
        header.keys,
        last.index,
        if is_directory { "directory" } else { "file" },
    ));
    if state.users().requires_authentication() {
        output::confirm(&format!(
            "the users of cluster {from} were restored too, with their passwords: users={}",
            state.users().iter().len()
        ));
    }
    Ok(OK)
}

/// The index after which the new cluster continues.
///
/// Its servers are restored separately and must all get the same index, so it follows from the
/// backup and the new cluster's id and members. A single server needs no agreement, and gets a new
/// index even if its cluster id has been used before.
fn first_index(backup: &Header, config: &Effective) -> Result<u64, Failure> {
    let members = node::expected(config).membership;
    let mut seed = format!("{} {:016x}", config.cluster, backup.state_hash).into_bytes();
    seed.extend(members.iter().flat_map(|member| member.0.to_le_bytes()));
    if members.len() == 1 {
        if let Some(index) = index_of_interrupted_restore(backup, config) {
            return Ok(index);
        }
        seed.extend(directory::random_id().map_err(failure)?.to_le_bytes());
    }
    Ok(restore_index(backup.id.last.index.0, &seed))
}

/// A second attempt must write the same snapshot as the first, or it finds the directory occupied.
fn index_of_interrupted_restore(backup: &Header, config: &Effective) -> Option<u64> {
    let disk = RealDisk::open(&config.data.join(SNAPSHOTS)).ok()?;
    let SnapshotId { last, stamp } = snapshot::discover(&disk, &config.cluster).ok()?.newest?.id();
    let is_same = (last.term, stamp) == (backup.id.last.term, backup.id.stamp);
    (is_same && last.index > backup.id.last.index).then_some(last.index.0)
}

fn read_backup(file: &Path, config: &Effective) -> Result<(Header, StateMachine), Failure> {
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
    check_is_new(&reader.header().cluster_id, file, config)?;
    state_file::read_backup(reader).map_err(failure)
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
fn read_directory(directory: &Path, config: &Effective) -> Result<(Header, StateMachine), Failure> {
    let owner = directory::read_identity(directory).map_err(failure)?;
    check_is_new(&owner.cluster_id, directory, config)?;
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
    let (recovered, report) = recovery::inspect(&journal, &options, snapshot_id, &mut |_| {});
    report.map_err(failure)?;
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
        keys: state.store().len() as u64,
    };
    Ok((header, state))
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

/// Servers of two clusters with the same id would accept each other as peers.
fn check_is_new(from: &str, source: &Path, config: &Effective) -> Result<(), Failure> {
    if from != config.cluster {
        return Ok(());
    }
    let text = format!(
        "{} is from cluster {from}: give the new cluster a different id in {}",
        source.display(),
        config.file.display()
    );
    Err(Failure::new(CONFIG, text))
}
