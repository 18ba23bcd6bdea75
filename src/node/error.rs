//! Why a server stops or cannot start.

use std::error::Error;
use std::io;
use std::path::{Path, PathBuf};

use thiserror::Error;

use crate::config::naming::list;
use crate::raft::types::{Index, ServerId};
use crate::storage::directory::{self, DirectoryError};
use crate::storage::journal::JournalError;
use crate::storage::snapshot::SnapshotError;
use crate::storage::state_file::StateFileError;
use crate::transport::listener::BindError;

/// Why a running server must stop. Any thread can send one to the main thread.
#[derive(Debug)]
pub(crate) enum ShutdownReason {
    /// The process received this signal.
    Signal(i32),
    /// A write or sync failed, so the contents of the disk are no longer known.
    Disk(JournalError),
    /// The state machine differs from that of a majority.
    Diverged(Diverged),
    /// The leader lacks entries that this server knows to be committed.
    RolledBack(RolledBack),
    /// The old state has been freed, and the leader's snapshot cannot be loaded.
    NoState(ServeError),
}

impl ShutdownReason {
    /// What the server exits with.
    pub(crate) fn into_result(self) -> Result<(), ServeError> {
        match self {
            ShutdownReason::Signal(_) => Ok(()),
            ShutdownReason::Disk(error) => Err(error.into()),
            ShutdownReason::Diverged(error) => Err(error.into()),
            ShutdownReason::RolledBack(error) => Err(error.into()),
            ShutdownReason::NoState(error) => Err(error),
        }
    }
}

/// Why a server keeps out of a cluster that has lost committed entries. It is the source of a
/// [`ServeError::System`].
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error(
    "{evidence}. The volumes of other servers were probably rolled back, or have lost synced \
     writes. This server keeps its copy, which may be the only one, and does not start while {} \
     exists. Stop the clients, and see \"A rolled-back volume\" in the manual: either restore the \
     cluster from this data directory, or move it aside and give up those entries",
    file.display()
)]
pub(crate) struct RolledBack {
    pub(crate) evidence: String,
    pub(crate) file: PathBuf,
}

impl From<RolledBack> for ServeError {
    fn from(error: RolledBack) -> ServeError {
        ServeError::other("committed entries are missing from the cluster", error)
    }
}

/// This server's state machine differs from that of a majority.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error(
    "the state of this server is not that of a majority of the others (at index {index} its hash \
     is {ours:016x}, theirs {theirs:016x}), so it stops. Restart it to rebuild the state from its \
     snapshot and log. If it stops again, the snapshot is wrong: keep the data directory for \
     analysis and replace this server"
)]
pub struct Diverged {
    /// The log index at which the hashes were compared.
    pub index: Index,
    /// This server's hash.
    pub ours: u64,
    /// The majority's hash.
    pub theirs: u64,
}

/// Why an empty server gives up. It is the source of a [`ServeError::System`].
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error(
    "the data directories of the places {} are empty, and the servers that still have data ({}) \
     can never elect a leader. No new cluster was founded. Stop all servers. Then either run \
     `raft-server restore BACKUP --replace` on every host; or, on the ONE survivor with the \
     longest log, run `raft-server restore ITS_DATA_DIRECTORY --replace --alone`, and empty the \
     data directories of the other survivors. Start all with `raft-server serve --bootstrap`. \
     Writes that are not in the backup or on that survivor are lost",
    list(empty, ", "),
    list(running, ", ")
)]
pub struct MajorityLost {
    /// The places whose data is gone.
    pub empty: Vec<u32>,
    /// The servers that have data.
    pub running: Vec<ServerId>,
}

/// Why no cluster is founded in a directory. It is the source of a [`ServeError::System`].
#[derive(Debug, Error)]
#[error(
    "{} is inside {}, which holds a server's data. To continue with that data, give its directory \
     with --data or in cluster.toml. For a new cluster, choose a directory outside it",
    inner.display(),
    outer.display()
)]
pub(crate) struct NestedDirectory {
    inner: PathBuf,
    outer: PathBuf,
}

impl NestedDirectory {
    /// A cluster founded inside a data directory would hide the data that its operator meant.
    pub(crate) fn check(path: &Path) -> Result<(), ServeError> {
        let Some(outer) = directory::enclosing(path) else { return Ok(()) };
        let error = NestedDirectory { inner: path.to_owned(), outer };
        Err(ServeError::other("no cluster was founded", error))
    }
}

/// Why a server could not start or cannot continue.
#[derive(Debug, Error)]
pub enum ServeError {
    /// The data directory is missing, in use, or belongs to another server.
    #[error(transparent)]
    Directory(#[from] DirectoryError),
    /// The journal is corrupt or cannot be written.
    #[error(transparent)]
    Journal(#[from] JournalError),
    /// A snapshot cannot be loaded.
    #[error(transparent)]
    Snapshot(#[from] StateFileError),
    /// The state machine differs from that of a majority.
    #[error(transparent)]
    Diverged(#[from] Diverged),
    /// A listen address cannot be bound.
    #[error(transparent)]
    Bind(#[from] BindError),
    /// The operating system refused a resource, such as a thread.
    #[error("cannot {}: {doing}: {source}", if is_rolled_back(source) { "serve" } else { "start" })]
    System {
        /// The step that failed.
        doing: &'static str,
        /// The operating system's error.
        source: io::Error,
    },
}

impl ServeError {
    /// A step has failed with an error that is not the operating system's.
    pub(crate) fn other(doing: &'static str, error: impl Error + Send + Sync + 'static) -> Self {
        ServeError::System { doing, source: io::Error::other(error) }
    }
}

impl From<SnapshotError> for ServeError {
    fn from(error: SnapshotError) -> ServeError {
        ServeError::Snapshot(error.into())
    }
}

/// Whether this source of a [`ServeError::System`] is a `RolledBack`.
pub(crate) fn is_rolled_back(source: &io::Error) -> bool {
    source.get_ref().is_some_and(|error| error.is::<RolledBack>())
}
