//! `identity.json`: the cluster and the server that a data directory belongs to.

use std::fs;
use std::io;
use std::path::Path;

use serde::{Deserialize, Serialize};

use super::error::{DirectoryError, io_error};
use super::layout::{
    DIRECTORY_FORMAT_MAX, DIRECTORY_FORMAT_OF_VERSION_6, DIRECTORY_FORMAT_WITHOUT_SNAPSHOTS,
    IDENTITY,
};
use super::small_files;
use crate::config::naming::list;
use crate::raft::types::{EntryId, ServerId, SnapshotId};
use crate::storage::journal;

/// The key of the checksum over all other fields. Files from earlier versions have none.
const CHECKSUM: &str = "crc32";

const FIELDS_BEFORE_CHECKSUMS: [&str; 6] =
    ["format", "cluster_id", "server_id", "membership", "journal_id", "restored"];

/// The owner of a data directory. `init` writes it, and only its format ever changes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Identity {
    /// The format of the directory.
    pub format: u32,
    /// The cluster's unique id.
    pub cluster_id: String,
    /// The server's id.
    pub server_id: ServerId,
    /// The cluster's initial members, in order; empty if this server joined later.
    pub membership: Vec<ServerId>,
    /// Random. Every batch of the journal contains it.
    pub journal_id: u64,
    /// The backup that the server was restored from; `None` after `init`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restored: Option<Origin>,
}

/// The source of a restored server's initial state.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Origin {
    /// The cluster that the backup was taken from.
    pub cluster_id: String,
    /// The server's initial snapshot. Its index is higher than the backup's.
    pub snapshot: SnapshotId,
    /// The hash of the backup's state.
    pub state_hash: u64,
}

impl Identity {
    /// The cluster's name in the peer handshake: its id, then `+` and the backup if it was
    /// restored. Only servers with the same initial state may connect. Otherwise a server made by
    /// `init`, or restored from another backup, would count in majorities despite a different
    /// history, and two of them could replace the restored state with an empty one.
    pub fn peer_cluster_name(&self) -> String {
        match &self.restored {
            None => self.cluster_id.clone(),
            Some(Origin { snapshot, state_hash, .. }) => {
                let EntryId { term, index } = snapshot.last;
                format!("{}+{}.{}.{state_hash:016x}", self.cluster_id, index.0, term.0)
            }
        }
    }

    /// The options for opening this directory's journal in the given run.
    pub fn journal_options(&self, run_id: u64) -> journal::Options {
        let mut options = journal::Options::new(self.journal_id, run_id);
        if let Some(origin) = &self.restored {
            options.restored_at = origin.snapshot.last.index;
        }
        options
    }
}

/// The directory's owner according to the configuration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExpectedIdentity {
    /// The cluster's id.
    pub cluster_id: String,
    /// The server's id.
    pub server_id: ServerId,
    /// The initial members for a new directory; empty if this server will join a running cluster.
    /// An existing directory has its own record of them.
    pub membership: Vec<ServerId>,
}

/// Reads a directory's identity, without taking the lock.
pub fn read_identity(path: &Path) -> Result<Identity, DirectoryError> {
    read_identity_file(path).map(|(identity, _)| identity)
}

/// Encodes `identity.json`. It needs a checksum because the initial voters are recorded nowhere
/// else.
pub(super) fn to_json(identity: &Identity) -> Vec<u8> {
    let mut recorded = serde_json::to_value(identity).expect("an identity serializes to JSON");
    recorded[CHECKSUM] = checksum(&recorded).into();
    serde_json::to_vec_pretty(&recorded).expect("an identity serializes to JSON")
}

/// The checksum of all fields in sorted order, including any that only a later version knows.
fn checksum(recorded: &serde_json::Value) -> u32 {
    crc32fast::hash(recorded.to_string().as_bytes())
}

/// The identity, and whether the file has a checksum.
pub(super) fn read_identity_file(path: &Path) -> Result<(Identity, bool), DirectoryError> {
    let file = path.join(IDENTITY);
    let bytes = small_files::read(&file)?.ok_or_else(|| not_initialized(path))?;
    parse(&bytes).map_err(|source| DirectoryError::Damaged { file, source })
}

fn parse(bytes: &[u8]) -> io::Result<(Identity, bool)> {
    let (recorded, has_checksum) = verify(bytes)?;
    // Damage to the checksum's name must not make the file pass for one from before checksums.
    let mut names = recorded.as_object().into_iter().flat_map(|fields| fields.keys());
    if !has_checksum && names.any(|name| !FIELDS_BEFORE_CHECKSUMS.contains(&name.as_str())) {
        return Err(io::Error::new(io::ErrorKind::InvalidData, "its checksum is missing"));
    }
    Ok((serde_json::from_value(recorded)?, has_checksum))
}

/// The file's fields, whatever its format, and whether it has a checksum.
fn verify(bytes: &[u8]) -> io::Result<(serde_json::Value, bool)> {
    let mut recorded: serde_json::Value = serde_json::from_slice(bytes)?;
    let crc32 = recorded.as_object_mut().and_then(|fields| fields.remove(CHECKSUM));
    if crc32.as_ref().is_some_and(|crc32| *crc32 != checksum(&recorded)) {
        return Err(io::Error::new(io::ErrorKind::InvalidData, "its checksum is wrong"));
    }
    Ok((recorded, crc32.is_some()))
}

/// Whether the file is intact and from a later version, whose fields may be unknown to this one.
pub(super) fn has_later_format(path: &Path) -> bool {
    let verified = fs::read(path.join(IDENTITY)).and_then(|bytes| verify(&bytes));
    let format = verified.ok().and_then(|(recorded, _)| recorded["format"].as_u64());
    format.is_some_and(|format| format > u64::from(DIRECTORY_FORMAT_MAX))
}

pub(super) fn not_initialized(path: &Path) -> DirectoryError {
    let found = match fs::read_dir(path).map(|mut names| names.next().is_none()) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => "does not exist",
        Ok(true) => "is empty",
        _ => "holds no server's data (or its init was interrupted)",
    };
    DirectoryError::NotInitialized { directory: path.to_path_buf(), found }
}

/// A random number from the operating system, for run ids and journal ids.
pub fn random_id() -> Result<u64, DirectoryError> {
    getrandom::u64().map_err(|error| io_error("calling", Path::new("getrandom"))(error.into()))
}

/// Refuses the formats that only development builds wrote.
fn check_format_is_released(path: &Path, identity: &Identity) -> Result<(), DirectoryError> {
    match identity.format {
        format @ 3..DIRECTORY_FORMAT_OF_VERSION_6 => Err(unreleased_version(path, format - 1)),
        _ => Ok(()),
    }
}

/// The refusal of a directory with entries or a snapshot of a cluster version from 2 to 5.
pub(crate) fn unreleased_version(path: &Path, cluster_version: u32) -> DirectoryError {
    DirectoryError::NotOurs {
        directory: path.to_path_buf(),
        what: "data of cluster version",
        recorded: cluster_version.to_string(),
        configured: "1, or 6 and above".to_owned(),
        advice: "a development build wrote it, and nothing was changed. To convert it, run \
                 raft-server 0.1.1 on all servers until `raft-server status` shows cluster version \
                 6, send RAFT SNAPSHOT to each server, wait for the new file in its snapshots/, \
                 and then start this version",
    }
}

/// Checks that the directory has a supported format and belongs to the configured server.
pub(super) fn check_identity(
    path: &Path,
    identity: &Identity,
    expected: &ExpectedIdentity,
) -> Result<(), DirectoryError> {
    check_format_is_released(path, identity)?;
    let format = identity.format.clamp(DIRECTORY_FORMAT_WITHOUT_SNAPSHOTS, DIRECTORY_FORMAT_MAX);
    let rows = [
        (
            "directory format",
            identity.format.to_string(),
            format.to_string(),
            "start the version of raft-server that wrote it, or a later one",
        ),
        (
            "cluster id",
            identity.cluster_id.clone(),
            expected.cluster_id.clone(),
            "check the directory's path, and the id in cluster.toml",
        ),
        (
            "server id",
            identity.server_id.to_string(),
            expected.server_id.to_string(),
            "check --id, and the directory's path",
        ),
    ];
    for (what, recorded, configured, advice) in rows {
        if recorded != configured {
            let directory = path.to_path_buf();
            return Err(DirectoryError::NotOurs { directory, what, recorded, configured, advice });
        }
    }
    Ok(())
}

/// For a file without a checksum: validates the recorded membership against `cluster.toml`.
pub(super) fn check_membership(
    path: &Path,
    identity: &Identity,
    expected: &ExpectedIdentity,
) -> Result<(), DirectoryError> {
    if identity.membership == expected.membership {
        return Ok(());
    }
    Err(DirectoryError::NotOurs {
        directory: path.to_path_buf(),
        what: "the membership",
        recorded: list(&identity.membership, " "),
        configured: list(&expected.membership, " "),
        advice: "start this version once with the original cluster.toml; then it may change",
    })
}

#[cfg(test)]
mod tests {
    use super::{parse, to_json};

    /// JSON stores the names of fields, including those of the core's `SnapshotId`.
    #[test]
    fn the_identity_of_a_restored_server_keeps_its_keys() {
        let stored = serde_json::json!({
            "format": 2, "cluster_id": "c", "server_id": 1, "membership": [1], "journal_id": 7,
            "restored": {
                "cluster_id": "b",
                "snapshot": { "last": { "term": 2, "index": 400 }, "stamp": 1000 },
                "state_hash": 9,
            },
            "crc32": 2_384_610_741_u32,
        });
        let (identity, _) = parse(stored.to_string().as_bytes()).expect("an intact identity");
        assert_eq!(serde_json::from_slice(&to_json(&identity)).ok(), Some(stored));
    }
}
