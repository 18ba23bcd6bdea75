//! Exit codes. Scripts and service managers rely on them to decide whether to retry.

use std::io;
use std::path::Path;
use std::process::ExitCode;

use crate::config::ConfigError;
use crate::node::logging::logger;
use crate::node::{MajorityLost, NestedDirectory, ServeError, is_rolled_back};
use crate::storage::directory::DirectoryError;
use crate::storage::journal::JournalError;
use crate::storage::snapshot::SnapshotError;
use crate::storage::state_file::StateFileError;
use crate::transport::listener::BindError;
use crate::transport::tls::TlsError;
use rustix::io::Errno;

/// Success, including a server stopped by a signal.
pub const OK: i32 = 0;
/// A runtime failure.
pub const FAILED: i32 = 1;
/// A usage error.
pub const USAGE: i32 = 2;
/// An invalid configuration.
pub const CONFIG: i32 = 3;
/// A data directory is locked, missing, or belongs to another server.
pub const DIRECTORY: i32 = 4;
pub const DAMAGED: i32 = 5;
pub const ADDRESS_IN_USE: i32 = 6;
const DISK_ERROR: i32 = 7;
const DISK_FULL: i32 = 8;
/// TLS or authentication failed, or the user lacks a right.
pub const DENIED: i32 = 9;
/// The request was not executed, and is safe to retry.
pub const REFUSED: i32 = 10;
/// The condition being tested or awaited is false.
pub const FALSE: i32 = 12;
pub const LOCK_LOST: i32 = 13;

/// For `--help`.
pub const TABLE: &str = "\
Exit codes:
   0  success; a server stopped by SIGTERM or SIGINT
   1  runtime failure
   2  usage error
   3  invalid configuration
   4  data directory locked, missing, or owned by another server; majority lost
   5  data damaged: the server refuses to start
   6  address in use
   7  disk error: a write or sync failed
   8  disk full: not enough space to start
   9  denied: TLS or authentication failed, or the user lacks a right
  10  refused, not executed: try again
  11  reserved: no command returns it
  12  not found, or the condition is false
  13  a lock was lost while its command ran, or its leftover processes had to be stopped";

/// A one-line error message and its exit code.
#[derive(Debug, thiserror::Error)]
#[error("{message}")]
pub struct Failure {
    pub code: i32,
    message: String,
}

impl Failure {
    pub fn new(code: i32, message: impl Into<String>) -> Failure {
        Failure { code, message: message.into() }
    }

    pub fn usage(message: impl Into<String>) -> Failure {
        Failure::new(USAGE, message)
    }

    /// Prints the message to stderr, if there is one, and returns the code.
    pub fn report(self) -> ExitCode {
        if !self.message.is_empty() {
            let program = if logger::is_json() { "" } else { "raft-server: " };
            logger::print(log::Level::Error, &format!("{program}{}", self.message));
        }
        code(self.code)
    }
}

impl From<ConfigError> for Failure {
    fn from(error: ConfigError) -> Failure {
        let code = if matches!(error, ConfigError::NoId { .. }) { USAGE } else { CONFIG };
        Failure::new(code, error.to_string())
    }
}

impl From<TlsError> for Failure {
    fn from(error: TlsError) -> Failure {
        Failure::new(CONFIG, error.to_string())
    }
}

/// A failed write to stdout. A closed pipe is not a failure.
impl From<io::Error> for Failure {
    fn from(error: io::Error) -> Failure {
        match error.kind() {
            io::ErrorKind::BrokenPipe => Failure::new(OK, ""),
            _ => Failure::new(FAILED, format!("cannot write to stdout: {error}")),
        }
    }
}

/// For `map_err`: says which operation on which file has failed.
pub fn cannot(verb: &str, path: &Path) -> impl FnOnce(io::Error) -> Failure {
    failed(format!("{verb} {}", path.display()))
}

/// Like [`cannot`], for an action that involves no file.
pub fn failed(action: impl Into<String>) -> impl FnOnce(io::Error) -> Failure {
    move |error| Failure::new(FAILED, format!("cannot {}: {error}", action.into()))
}

/// Converts an error that `serve` could also encounter, giving it the same exit code.
pub fn failure(error: impl Into<ServeError>) -> Failure {
    let error = error.into();
    Failure::new(serve_exit_code(&error), error.to_string())
}

/// The exit code of a server that failed to start or to keep running.
pub fn serve_exit_code(error: &ServeError) -> i32 {
    match error {
        ServeError::Directory(error) => directory_exit_code(error),
        ServeError::Journal(error) => journal_exit_code(error),
        ServeError::Snapshot(error) => state_file_exit_code(error),
        ServeError::Diverged(_) => DAMAGED,
        ServeError::Bind(BindError::InUse(_)) => ADDRESS_IN_USE,
        // An unusable certificate or password file.
        ServeError::System { source, .. } if wraps::<TlsError>(source) => CONFIG,
        ServeError::System { source, .. } if wraps::<ConfigError>(source) => CONFIG,
        ServeError::System { source, .. } if wraps::<MajorityLost>(source) => DIRECTORY,
        ServeError::System { source, .. } if wraps::<NestedDirectory>(source) => DIRECTORY,
        ServeError::System { source, .. } if is_rolled_back(source) => DAMAGED,
        ServeError::Bind(_) | ServeError::System { .. } => FAILED,
    }
}

fn wraps<E: std::error::Error + 'static>(error: &io::Error) -> bool {
    error.get_ref().is_some_and(|error| error.is::<E>())
}

fn directory_exit_code(error: &DirectoryError) -> i32 {
    match error {
        DirectoryError::NotInitialized { .. }
        | DirectoryError::AlreadyInitialized(_)
        | DirectoryError::NotEmpty { .. }
        | DirectoryError::RedisData(_)
        | DirectoryError::Locked { .. }
        | DirectoryError::NotOurs { .. }
        | DirectoryError::NotSafe { .. } => DIRECTORY,
        DirectoryError::Damaged { .. } => DAMAGED,
        DirectoryError::Io { source, .. } => disk_exit_code(source),
        DirectoryError::Journal(error) => journal_exit_code(error),
        DirectoryError::Peers(_) => DISK_ERROR,
    }
}

fn journal_exit_code(error: &JournalError) -> i32 {
    match error {
        JournalError::Damaged { .. } | JournalError::UnknownFormat { .. } => DAMAGED,
        JournalError::Io { source, .. } => disk_exit_code(source),
        JournalError::NoSpace { .. } => DISK_FULL,
        JournalError::Poisoned => DISK_ERROR,
    }
}

fn state_file_exit_code(error: &StateFileError) -> i32 {
    match error {
        StateFileError::File(SnapshotError::Io { source, .. }) => disk_exit_code(source),
        StateFileError::File(_) | StateFileError::State { .. } | StateFileError::Differs { .. } => {
            DAMAGED
        }
    }
}

/// Distinguishes a full disk from a failed one, because the remedies differ.
fn disk_exit_code(error: &io::Error) -> i32 {
    let is_full = matches!(Errno::from_io_error(error), Some(Errno::NOSPC | Errno::DQUOT));
    if is_full { DISK_FULL } else { DISK_ERROR }
}

pub fn code(code: i32) -> ExitCode {
    ExitCode::from(u8::try_from(code).unwrap_or(FAILED as u8))
}
