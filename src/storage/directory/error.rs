//! Errors of the data directory.

use std::io;
use std::path::{Path, PathBuf};

use thiserror::Error;

use crate::raft::types::ServerId;
use crate::storage::journal::{JournalError, REPLACEMENT_ADVICE};

/// Why a data directory cannot be created or opened.
#[derive(Debug, Error)]
pub enum DirectoryError {
    /// There is no data directory, or its `init` did not finish.
    #[error(
        "{} {found}. Is the path right, is the volume mounted? Only for a new server with an \
         empty directory, use `serve --bootstrap`, or `serve --join` after `raft-server member \
         add`; or run `raft-server init` once (`init --join` for a running cluster). If this \
         server had data and lost it, {REPLACEMENT_ADVICE}",
        directory.display()
    )]
    NotInitialized {
        /// The configured path.
        directory: PathBuf,
        /// What is there instead.
        found: &'static str,
    },
    /// `init` or `restore` found a server's data.
    #[error("{} already holds a server's data; nothing was changed", .0.display())]
    AlreadyInitialized(PathBuf),
    /// `init` or `restore` found something other than the remains of an interrupted attempt.
    #[error(
        "{} holds {found:?}, which is not left over from an interrupted init or restore. Use an \
         empty directory",
        directory.display()
    )]
    NotEmpty {
        /// The directory.
        directory: PathBuf,
        /// What was found.
        found: String,
    },
    /// The directory holds a dump or append-only data of Redis.
    #[error(
        "{} is data of Redis, which a server does not load: move it out of the data directory, \
         and copy its keys into the running cluster with `raft-server import`",
        .0.display()
    )]
    RedisData(PathBuf),
    /// Another process holds the lock (exit code 4).
    #[error("{} is in use by another server (process {process})", directory.display())]
    Locked {
        /// The directory.
        directory: PathBuf,
        /// The process id in the lock file.
        process: String,
    },
    /// The directory belongs to another server, or has an unknown format (exit code 4).
    #[error(
        "{} has {what} {recorded}, but {configured} is expected: {advice}",
        directory.display()
    )]
    NotOurs {
        /// The directory.
        directory: PathBuf,
        /// The field that differs.
        what: &'static str,
        /// Its value in the directory.
        recorded: String,
        /// Its value in the configuration.
        configured: String,
        /// What to do.
        advice: &'static str,
    },
    /// Another user owns the path, and its mode keeps this process out (exit code 4).
    #[error(
        "{} {problem}: use chown -R, and run init and serve as the same user (in Kubernetes: set \
         `fsGroup`)",
        path.display()
    )]
    NotSafe {
        /// The file or directory.
        path: PathBuf,
        /// What is wrong with it.
        problem: String,
    },
    /// A file that `init` created is missing or corrupt (exit code 5).
    #[error(
        "{} is missing or damaged: {source}. The server refuses to start without it. Keep the \
         directory. If this server is lost, {REPLACEMENT_ADVICE}",
        file.display()
    )]
    Damaged {
        /// The file.
        file: PathBuf,
        /// The error of the operating system or the decoder.
        source: io::Error,
    },
    /// An I/O operation failed (exit code 7).
    #[error("{doing} {} failed: {source}", path.display())]
    Io {
        /// The operation.
        doing: &'static str,
        /// The file or directory.
        path: PathBuf,
        /// The operating system's error.
        source: io::Error,
    },
    /// The journal cannot be created.
    #[error(transparent)]
    Journal(#[from] JournalError),
    /// The file of known peers cannot be read.
    #[error(transparent)]
    Peers(#[from] PeerIdentityError),
}

/// Why a peer is refused.
#[derive(Debug, Error)]
pub enum PeerIdentityError {
    /// The peer's data directory was recreated.
    #[error(
        "{peer} comes with another data directory than before: it was recreated under the same \
         id and has lost its votes and entries. Only the original may be used; if that is lost, \
         {REPLACEMENT_ADVICE}"
    )]
    MadeAnew {
        /// The peer.
        peer: ServerId,
    },
    /// The peer's incarnation has decreased.
    #[error(
        "{peer} comes with incarnation {shown}, but {met} was seen before: its data directory is \
         an old copy or was recreated. Only the newest one may be used; if that is lost, \
         {REPLACEMENT_ADVICE}"
    )]
    WentBack {
        /// The peer.
        peer: ServerId,
        /// Its incarnation now.
        shown: u64,
        /// Its incarnation when last seen.
        met: u64,
    },
    /// Two processes have claimed the same incarnation of one server.
    #[error(
        "{peer} comes twice with incarnation {incarnation}: first as run {met:016x}, now as \
         {shown:016x}. Its data directory was cloned or recreated. Stop the copy. Only the newest \
         directory may be used; if that is lost, {REPLACEMENT_ADVICE}"
    )]
    Cloned {
        /// The peer.
        peer: ServerId,
        /// The incarnation that both claim.
        incarnation: u64,
        /// Its run id now.
        shown: u64,
        /// Its run id when last seen.
        met: u64,
    },
    /// The peer has seen a run of this server that this server's directory has no record of.
    #[error(
        "{ours} runs on an old copy of its data directory: {peer} has seen its incarnation \
         {incarnation} as run {run_id:016x}, which the copy has no record of. Only the newest \
         directory may be used; if that is lost, {REPLACEMENT_ADVICE}"
    )]
    OldCopy {
        /// This server.
        ours: ServerId,
        /// The peer.
        peer: ServerId,
        /// The incarnation that the peer has seen.
        incarnation: u64,
        /// Its run id.
        run_id: u64,
    },
    /// The file of known peers is missing or corrupt.
    #[error("{} is missing or damaged: {source}", file.display())]
    Damaged {
        /// The file.
        file: PathBuf,
        /// The error of the operating system or the decoder.
        source: io::Error,
    },
    /// The file of known peers cannot be read or written.
    #[error("{doing} {} failed: {source}. The peer cannot be accepted", file.display())]
    Io {
        /// The operation.
        doing: &'static str,
        /// The file.
        file: PathBuf,
        /// The operating system's error.
        source: io::Error,
    },
}

/// For `map_err`: adds the operation and the path to an I/O error.
pub(crate) fn io_error<'a>(
    doing: &'static str,
    path: &'a Path,
) -> impl FnOnce(io::Error) -> DirectoryError + 'a {
    move |source| DirectoryError::Io { doing, path: path.to_path_buf(), source }
}

/// A damaged file of known peers counts as damage to the directory.
pub(super) fn known_peers_error(error: PeerIdentityError) -> DirectoryError {
    match error {
        PeerIdentityError::Damaged { file, source } => DirectoryError::Damaged { file, source },
        other => DirectoryError::Peers(other),
    }
}
