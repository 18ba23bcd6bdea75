//! A data directory may be the root of a volume, whose contents and permissions the platform sets.
//!
//! Such a root holds entries of the file system, often belongs to root, and is writable by a group
//! or by everybody. The operator may be unable to change any of that, so none of it stops a server.

use std::ffi::OsStr;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use super::error::DirectoryError;
use super::fs::{entries, own_paths};
use super::layout::JOURNAL;

const LOST_AND_FOUND: &str = "lost+found";

/// What file systems and storage appliances create, besides hidden names such as `.snapshot`.
const VOLUME_ENTRIES: [&str; 10] = [
    LOST_AND_FOUND,
    "aquota.user",
    "aquota.group",
    "System Volume Information",
    "$RECYCLE.BIN",
    "#recycle",
    "#snapshot",
    "~snapshot",
    "@eaDir",
    "@Recycle",
];

/// Whether a name belongs to the volume. A server never reads, changes or counts such an entry.
pub(crate) fn is_volume_entry(name: &OsStr) -> bool {
    name.as_encoded_bytes().starts_with(b".") || VOLUME_ENTRIES.iter().any(|known| name == *known)
}

/// Redis loads the files that it finds in its directory, so its users copy them into this one.
fn redis_data(path: &Path) -> Option<PathBuf> {
    let endings = [".rdb", ".aof", "appendonlydir"];
    let is_redis = |file: &PathBuf| endings.iter().any(|it| file.to_string_lossy().ends_with(it));
    entries(path).ok()?.into_iter().find(is_redis)
}

/// Refuses a directory that holds the data of Redis, and nothing of a server.
pub(super) fn check_not_redis(path: &Path) -> Result<(), DirectoryError> {
    let file = redis_data(path).filter(|_| !path.join(JOURNAL).exists());
    file.map_or(Ok(()), |file| Err(DirectoryError::RedisData(file)))
}

/// What an operator should know about a usable data directory, one line each (S47).
pub fn warnings(path: &Path) -> Vec<String> {
    let user = rustix::process::geteuid().as_raw();
    let exposed = own_paths(path).into_iter().find_map(|path| {
        let metadata = fs::metadata(&path).ok()?;
        let owner = metadata.uid();
        let mode = metadata.mode() & 0o7777;
        // A group with the user's own number has no other members. Kubernetes' `fsGroup` is one.
        let is_own_group = user != 0 && metadata.gid() == user;
        let others_write = mode & if is_own_group { 0o002 } else { 0o022 } != 0;
        // Root can write to every file anyway.
        let is_exposed = others_write || ![0, user].contains(&owner);
        is_exposed.then(|| {
            format!(
                "{} can be written by other users (owner {owner}, mode {mode:03o}; the server runs \
                 as user {user}): unless the volume is private to this server, use chown -R and \
                 chmod -R go-w",
                path.display()
            )
        })
    });
    let lost = path.join(LOST_AND_FOUND);
    let recovered = fs::read_dir(&lost).is_ok_and(|mut entries| entries.next().is_some()).then(|| {
        format!(
            "{} is not empty: fsck has repaired this volume. A server that lost files there must \
             be replaced by one with a new id",
            lost.display()
        )
    });
    let ignored = redis_data(path).map(|file| DirectoryError::RedisData(file).to_string());
    exposed.into_iter().chain(recovered).chain(ignored).collect()
}
