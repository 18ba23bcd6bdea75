//! Saves and loads state machines as snapshot files (§7).
//!
//! `kv` encodes and validates a state, and `storage` writes and verifies a file. Neither depends on
//! the other, and this module joins them.

use std::collections::BTreeSet;
use std::path::Path;

use thiserror::Error;

use crate::kv::StateMachine;
use crate::kv::cluster::{ClusterState, ClusterVersion, Control};
use crate::kv::reply::Reply;
use crate::kv::request::encoding;
use crate::kv::snapshot::{self, Restore, RestoreError, Verifier};
use crate::kv::users::Users;
use crate::raft::types::{Entry, EntryId, Payload, ServerId, SnapshotId};
use crate::storage::directory::{DirectoryError, unreleased_version};
use crate::storage::disk::{Disk, DiskReader};
use crate::storage::snapshot::{
    Header, Options, Reader, Receiver, SnapshotError, SnapshotFile, Snapshots, Writer,
};

/// Why a state cannot be saved to a file or loaded from one.
#[derive(Debug, Error)]
pub enum StateFileError {
    /// The file cannot be written or read.
    #[error(transparent)]
    File(#[from] SnapshotError),
    /// The file is intact, but this binary cannot decode the state in it.
    #[error("snapshot {id} cannot be used: {source}")]
    State {
        /// The snapshot.
        id: SnapshotId,
        /// The decoding error.
        source: RestoreError,
    },
    /// The state does not match the header.
    #[error("snapshot {id} does not match its header: {what} differs")]
    Differs {
        /// The snapshot.
        id: SnapshotId,
        /// The field that differs.
        what: &'static str,
    },
}

/// Checks that this build can execute the log after the snapshot of the data directory at `path`.
pub fn check_log_versions(path: &Path, entries: &[Entry]) -> Result<(), DirectoryError> {
    for entry in entries {
        if let Payload::Command(command) = &entry.payload
            && let Some(Control::RaiseVersion(version)) = encoding::decode_control(&command.0)
            && !version.is_supported()
        {
            let refusal = if version.is_too_new() { newer_version } else { unreleased_version };
            return Err(refusal(path, version.0));
        }
    }
    Ok(())
}

fn newer_version(path: &Path, cluster_version: u32) -> DirectoryError {
    DirectoryError::NotOurs {
        directory: path.to_path_buf(),
        what: "data of cluster version",
        recorded: cluster_version.to_string(),
        configured: format!("at most {}", ClusterVersion::LATEST),
        advice: "start the version of raft-server that wrote it, or a later one. To go back to \
                 this one, restore a backup from before the upgrade",
    }
}

/// Replaces the entry by a request that fails, if `raft-server skip-entry` has named it. Returns
/// whether it did. The journal keeps the original.
///
/// A leader replicates the log that it has in memory. So a server that gets such an entry later
/// gets the replacement, and needs to know nothing about the decision.
pub(crate) fn replace_if_skipped(skipped: &BTreeSet<EntryId>, entry: &mut Entry) -> bool {
    if skipped.contains(&entry.id)
        && let Payload::Command(command) = &mut entry.payload
        && let Some(failed) = encoding::failed_in_place_of(&command.0)
    {
        command.0 = failed;
        return true;
    }
    false
}

/// Applies a committed entry outside a server, where nobody needs its events.
pub(crate) fn replay(state: &mut StateMachine, entry: &Entry) -> Option<Reply> {
    let index = entry.id.index.0;
    let timestamp_ms = entry.timestamp.0;
    let events = &mut Vec::new();
    let Payload::Command(command) = &entry.payload else {
        state.apply_leader_entry(index, timestamp_ms, None, events);
        return None;
    };
    let body = encoding::decode_committed(index, &command.0);
    state.apply_body(index, timestamp_ms, body, events)?.reply
}

/// Writes a state to a new snapshot file. On success the file is durable under its final name and
/// has been read back. On error nothing is left of it.
///
/// Panics if the state is corrupt in memory (see [`snapshot::write`]).
pub fn save<D: Disk>(
    snapshots: &Snapshots<D>,
    cluster_id: &str,
    membership: Vec<ServerId>,
    id: SnapshotId,
    state: &StateMachine,
) -> Result<SnapshotFile<D>, StateFileError> {
    Ok(write(snapshots, cluster_id, membership, id, state, &|_| {})?.finish()?)
}

/// The part of [`save`] that needs the state. `report` gets the number of bytes written so far.
pub(crate) fn write<D: Disk>(
    snapshots: &Snapshots<D>,
    cluster_id: &str,
    membership: Vec<ServerId>,
    id: SnapshotId,
    state: &StateMachine,
    report: &dyn Fn(u64),
) -> Result<Writer<D>, SnapshotError> {
    assert_eq!(state.applied_index(), id.last.index.0, "a snapshot ends at the applied index");
    let header = Header {
        cluster_id: cluster_id.to_owned(),
        membership,
        id,
        state_hash: state.state_hash(),
        keys: state.key_count() as u64,
    };
    let mut writer = snapshots.begin(header)?;
    let mut bytes = 0;
    snapshot::write(state, &mut |item: &[u8]| {
        bytes += item.len() as u64;
        report(bytes);
        writer.item(item)
    })?;
    Ok(writer)
}

/// Loads the state from a received file, then gives the file its final name. On success the file is
/// durable. On error nothing is left of it.
pub fn install<D: Disk>(
    receiver: Receiver<D>,
) -> Result<(SnapshotFile<D>, StateMachine), StateFileError> {
    receiver.finish_if(load)
}

/// Loads the state from a snapshot file.
pub fn load<D: Disk>(file: &SnapshotFile<D>) -> Result<StateMachine, StateFileError> {
    build(file.read()?)
}

/// Reads the header and the state of a backup.
pub fn read_backup<R: DiskReader>(
    reader: Reader<R>,
) -> Result<(Header, StateMachine), StateFileError> {
    let header = reader.header().clone();
    Ok((header, build(reader)?))
}

/// Reads the facts about the cluster at the beginning of a snapshot, without loading its keys.
pub(crate) fn read_cluster<R: DiskReader>(
    reader: Reader<R>,
) -> Result<ClusterState, StateFileError> {
    read_beginning(reader).map(Restore::into_cluster)
}

/// Reads the users of a snapshot, without loading its keys.
pub(crate) fn read_users<R: DiskReader>(reader: Reader<R>) -> Result<Users, StateFileError> {
    read_beginning(reader).map(Restore::into_users)
}

fn read_beginning<R: DiskReader>(mut reader: Reader<R>) -> Result<Restore, StateFileError> {
    let id = reader.header().id;
    let mut restore = Restore::default();
    let mut is_last = false;
    while !is_last && let Some(item) = reader.next_item()? {
        is_last = restore.has_reached_keys();
        restore.item(item).map_err(|source| StateFileError::State { id, source })?;
    }
    Ok(restore)
}

/// Writes the initial snapshot of a server that is restored from a backup, into a directory without
/// snapshots. All servers of the new cluster write the same file.
pub fn save_restored<D: Disk>(
    disk: D,
    cluster_id: &str,
    membership: Vec<ServerId>,
    id: SnapshotId,
    state: &StateMachine,
) -> Result<SnapshotFile<D>, StateFileError> {
    let (snapshots, _) = Snapshots::open(disk, Options::new(cluster_id.to_owned()))?;
    save(&snapshots, cluster_id, membership, id, state)
}

/// Builds the state from a snapshot's items, and checks it against the header.
pub fn build<R: DiskReader>(reader: Reader<R>) -> Result<StateMachine, StateFileError> {
    build_while(reader, &mut |_| Ok(()))
}

/// Like [`build`], but stops if `check` fails. It is called after each item, with their total size.
pub(crate) fn build_while<R: DiskReader, E: From<StateFileError> + From<SnapshotError>>(
    mut reader: Reader<R>,
    check: &mut dyn FnMut(u64) -> Result<(), E>,
) -> Result<StateMachine, E> {
    let id = reader.header().id;
    let invalid = |source| StateFileError::State { id, source };
    let mut restore = Restore::default();
    let mut read_bytes = 0;
    while let Some(item) = reader.next_item()? {
        restore.item(item).map_err(invalid)?;
        read_bytes += item.len() as u64;
        check(read_bytes)?;
    }
    let state = restore.finish().map_err(invalid)?;
    check_header(reader.header(), state.applied_index(), state.clock_ms(), state.state_hash())?;
    Ok(state)
}

/// Validates a snapshot as [`build`] does, with little memory.
pub(crate) fn verify<R: DiskReader>(mut reader: Reader<R>) -> Result<(), StateFileError> {
    let id = reader.header().id;
    let mut verifier = Verifier::new(false);
    let invalid = |source| StateFileError::State { id, source };
    while let Some(item) = reader.next_item()? {
        verifier.item(item).map_err(invalid)?;
    }
    let state = verifier.finish().map_err(invalid)?;
    check_header(reader.header(), state.applied_index, state.clock_ms, state.state_hash)
}

pub(crate) fn check_header(
    header: &Header,
    applied_index: u64,
    clock_ms: u64,
    state_hash: u64,
) -> Result<(), StateFileError> {
    let checks = [
        ("the index", applied_index == header.id.last.index.0),
        ("the log time", clock_ms == header.id.timestamp.0),
        ("the hash", state_hash == header.state_hash),
    ];
    let differing = checks.into_iter().find(|(_, agrees)| !agrees);
    differing.map_or(Ok(()), |(what, _)| Err(StateFileError::Differs { id: header.id, what }))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::types::{Command, EntryId, Index, Term, Timestamp};
    use crate::storage::disk::MemoryDisk;

    #[test]
    fn the_log_of_a_newer_release_is_not_blamed_on_a_development_build() {
        let raise = Control::RaiseVersion(ClusterVersion(ClusterVersion::LATEST.0 + 1));
        let payload = Payload::Command(Command(encoding::encode_control(&raise)));
        let entry = Entry { id: EntryId::new(Term(1), Index(1)), timestamp: Timestamp(1), payload };
        let error = check_log_versions(Path::new("data"), &[entry]).expect_err("too new");
        assert!(error.to_string().contains("start the version of raft-server that"), "{error}");
    }

    /// S31: a state that is corrupt in memory never replaces an intact snapshot.
    #[test]
    fn a_state_that_is_corrupt_in_memory_is_not_saved() {
        let disk = MemoryDisk::new();
        let options = Options::new("c".to_owned());
        let (snapshots, _) = Snapshots::open(disk.clone(), options).expect("memory");
        let mut state = StateMachine::default();
        let save_at = |state: &mut StateMachine, index: u64| {
            state.apply_leader_entry(index, index, None, &mut Vec::new());
            let last = EntryId::new(Term(1), Index(index));
            let id = SnapshotId { last, timestamp: Timestamp(index) };
            save(&snapshots, "c", vec![ServerId(1)], id, state).expect("memory").length_bytes()
        };
        save_at(&mut state, 1);
        state.damage();
        let unwind = std::panic::AssertUnwindSafe(|| save_at(&mut state, 2));
        assert!(std::panic::catch_unwind(unwind).is_err(), "saving must panic");
        // The unfinished file keeps its temporary name, so the next start removes it.
        let (temporary, saved): (Vec<_>, Vec<_>) =
            disk.list().expect("memory").into_iter().partition(|name| name.starts_with("written"));
        assert_eq!((temporary.len(), saved.len()), (1, 1));
    }
}
