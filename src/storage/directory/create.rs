//! Creates a data directory, for the `init` and `restore` commands.
//!
//! The steps are: directories, journal, README, `met.json`, and finally `identity.json`. Each is
//! durable before the next begins, so a directory with an identity is complete, and one without has
//! never been used by a server (S43). The parent directories are synced too. Otherwise a power loss
//! after the server's first vote could remove the whole directory, and a second `init` would create
//! a server that votes again in the same term.
//!
//! `restore` first writes the snapshot that the server starts from. The first start finds it next
//! to an unused journal, begins the log after it, and raises the term to the snapshot's.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use super::error::{DirectoryError, io_error};
use super::fs::{
    check_access, create_directory, entries, open_disk, remove_durably, sync_with_ancestors,
};
use super::identity::{self, ExpectedIdentity, Identity, Origin, random_id};
use super::known_peers;
use super::layout::{
    ADDRESSES, ADDRESSES_NEW, DIRECTORY_FORMAT, FOUNDERS, FOUNDERS_NEW, IDENTITY, IDENTITY_NEW,
    JOURNAL, KNOWN_PEERS, KNOWN_PEERS_NEW, LOCK, README, README_NEW, README_TEXT, SNAPSHOTS, TMP,
    TOKEN, TOKEN_NEW,
};
use super::lock::lock;
use super::volume::check_not_redis;
use crate::storage::disk::replace::{ignore_not_found, replace};
use crate::storage::disk::{Disk, RealDisk};
use crate::storage::journal::batch::Header;
use crate::storage::journal::reader::read_batches;
use crate::storage::journal::segment::TEMPORARY_SUFFIX;
use crate::storage::journal::{RecoveredState, recovery, segment_name, segment_number};
use crate::storage::snapshot;

/// What an interrupted `init` may have left.
const LEFTOVERS: [&str; 9] =
    [LOCK, README, README_NEW, IDENTITY_NEW, KNOWN_PEERS, KNOWN_PEERS_NEW, JOURNAL, SNAPSHOTS, TMP];

/// What a server that was stopped before it had an id may have left besides.
const BOOTSTRAP_LEFTOVERS: [&str; 6] =
    [ADDRESSES, ADDRESSES_NEW, FOUNDERS, FOUNDERS_NEW, TOKEN_NEW, TOKEN];

/// Creates a server's data directory. If interrupted at any point, it can be run again.
pub fn init(path: &Path, expected: &ExpectedIdentity) -> Result<Identity, DirectoryError> {
    create(path, expected, None, |_| Ok(()))
}

/// Like [`init`], for a server that starts from a backup. `write` must store the snapshot durably
/// on the disk that it is given. If interrupted, it can be run again only with the same backup.
pub fn restore<E: From<DirectoryError>>(
    path: &Path,
    expected: &ExpectedIdentity,
    origin: Origin,
    write: impl FnOnce(RealDisk) -> Result<(), E>,
) -> Result<Identity, E> {
    create(path, expected, Some(origin), write)
}

fn create<E: From<DirectoryError>>(
    path: &Path,
    expected: &ExpectedIdentity,
    restored: Option<Origin>,
    write: impl FnOnce(RealDisk) -> Result<(), E>,
) -> Result<Identity, E> {
    create_directory(path)?;
    check_access(path)?;
    let origin = restored.as_ref();
    check_initializable(path, origin)?; // before creating a lock file in a foreign directory
    let _lock = lock(path)?;
    check_initializable(path, origin)?; // another `init` may have run before we got the lock
    BOOTSTRAP_LEFTOVERS.iter().try_for_each(|name| remove_durably(path, name))?;
    fill(path, expected, random_id()?, restored, write)
}

/// Writes everything into a directory that is locked and may be initialized.
pub(super) fn fill<E: From<DirectoryError>>(
    path: &Path,
    expected: &ExpectedIdentity,
    journal_id: u64,
    restored: Option<Origin>,
    write: impl FnOnce(RealDisk) -> Result<(), E>,
) -> Result<Identity, E> {
    let origin = restored.as_ref();
    create_directory(&path.join(TMP))?;
    create_directory(&path.join(SNAPSHOTS))?;
    let journal_path = path.join(JOURNAL);
    create_directory(&journal_path)?;
    // Redo the work of an interrupted attempt, because the membership may have changed.
    let snapshot =
        origin.map(|it| path.join(SNAPSHOTS).join(snapshot::file_name(it.snapshot.last)));
    for unfinished in [Some(journal_path.join(segment_name(1))), snapshot].into_iter().flatten() {
        ignore_not_found(fs::remove_file(&unfinished))
            .map_err(io_error("removing", &unfinished))?;
    }
    sync_with_ancestors(path)?;
    let root = open_disk(path)?;
    let journal = open_disk(&journal_path)?;
    let identity = Identity {
        format: DIRECTORY_FORMAT,
        cluster_id: expected.cluster_id.clone(),
        server_id: expected.server_id,
        membership: expected.membership.clone(),
        journal_id,
        restored,
    };
    let snapshots = path.join(SNAPSHOTS);
    let snapshots = open_disk(&snapshots)?;
    write_snapshot_and_files(&root, &journal, snapshots, &identity, write)?;
    Ok(identity)
}

/// Writes the snapshot and then the other files, so that a restored directory with an identity
/// always has its snapshot.
pub fn write_snapshot_and_files<D: Disk, E: From<DirectoryError>>(
    root: &D,
    journal: &D,
    snapshots: D,
    identity: &Identity,
    write: impl FnOnce(D) -> Result<(), E>,
) -> Result<(), E> {
    write(snapshots)?;
    write_files(root, journal, identity)?;
    Ok(())
}

/// Writes the files of a new data directory. The identity comes last and marks it as complete.
pub fn write_files<D: Disk>(
    root: &D,
    journal: &D,
    identity: &Identity,
) -> Result<(), DirectoryError> {
    recovery::create(journal, identity.journal_id)?;
    let no_peers = known_peers::initial_content();
    let text = identity::to_json(identity);
    for (temporary, name, bytes) in [
        (README_NEW, README, README_TEXT.as_bytes()),
        (KNOWN_PEERS_NEW, KNOWN_PEERS, &no_peers),
        (IDENTITY_NEW, IDENTITY, &text),
    ] {
        let replaced = replace(root, temporary, name, bytes);
        replaced.map_err(io_error("writing", &root.path(name)))?;
    }
    Ok(())
}

/// Fails if the directory holds anything but the volume's own entries and the remains of an
/// interrupted `init`, above all a used journal. An unreadable file might be one, so every error
/// is fatal.
pub(super) fn check_initializable(
    path: &Path,
    origin: Option<&Origin>,
) -> Result<(), DirectoryError> {
    check_not_redis(path)?;
    for name in names(path)? {
        if name == IDENTITY {
            return Err(DirectoryError::AlreadyInitialized(path.to_path_buf()));
        }
        if !LEFTOVERS.iter().chain(&BOOTSTRAP_LEFTOVERS).any(|leftover| name == *leftover) {
            return Err(not_empty(path, name));
        }
    }
    // Only an interrupted restore of the same backup may have left files in `snapshots/`. Another
    // backup's snapshot might have a higher index, and the server would start from it.
    let is_leftover = |name: &String| {
        origin.is_some_and(|origin| {
            snapshot::is_temporary(name) || *name == snapshot::file_name(origin.snapshot.last)
        })
    };
    let snapshots = path.join(SNAPSHOTS);
    if snapshots.try_exists().map_err(io_error("inspecting", &snapshots))?
        && let Some(name) = names(&snapshots)?.iter().find(|name| !is_leftover(name))
    {
        return Err(not_empty(path, format!("{SNAPSHOTS}/{name}")));
    }
    let journal = path.join(JOURNAL);
    match fs::metadata(&journal) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        Err(error) => Err(io_error("inspecting", &journal)(error)),
        Ok(_) => check_unused(path, &journal),
    }
}

/// The journal of an interrupted `init` holds only its first `Start` record and a seal.
pub(super) fn check_unused(path: &Path, journal: &Path) -> Result<(), DirectoryError> {
    let names = names(journal)?;
    let first = segment_name(1);
    for name in &names {
        if segment_number(name.strip_suffix(TEMPORARY_SUFFIX).unwrap_or(name)) != Some(1) {
            return Err(not_empty(path, format!("journal/{name}")));
        }
    }
    if !names.contains(&first) {
        return Ok(());
    }
    let file = journal.join(&first);
    let bytes = fs::read(&file).map_err(io_error("reading", &file))?;
    let disk = open_disk(journal)?;
    let journal_id = Header::decode(&bytes).map_or(0, |header| header.journal_id);
    let mut state = RecoveredState::default();
    let outcome =
        read_batches(&disk, journal_id, &mut |batch| recovery::apply(&disk, &mut state, batch))?;
    let unused = RecoveredState { start: Some((0, 0)), ..RecoveredState::default() };
    if state != unused || outcome.report.cut_bytes != 0 {
        return Err(not_empty(path, "a journal that has been used".to_owned()));
    }
    Ok(())
}

fn not_empty(path: &Path, found: String) -> DirectoryError {
    DirectoryError::NotEmpty { directory: path.to_path_buf(), found }
}

pub(super) fn names(path: &Path) -> Result<Vec<String>, DirectoryError> {
    let name = |path: &PathBuf| path.file_name().unwrap_or_default().to_string_lossy().into_owned();
    Ok(entries(path)?.iter().map(name).collect())
}
