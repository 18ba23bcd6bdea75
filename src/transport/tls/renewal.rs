//! Notices that a server's certificate files have been replaced, by polling their metadata.
//!
//! Polling follows links, so it also sees Kubernetes swap the directory behind them, and it works
//! on network file systems. Three files are not replaced in one step, so they are read only when
//! two polls in a row find the same versions. Files that cannot be used are tried at every poll:
//! a certificate that is not valid yet becomes usable without a change.

use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::Arc;

use super::{Settings, TlsCredentials, TlsError};

/// Differs after any change of a file's contents, owner or mode.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Version {
    Missing,
    /// Such as a pipe, which cannot be read twice.
    Special,
    File {
        inode: (u64, u64),
        bytes: u64,
        changed: (i64, i64),
    },
}

impl Version {
    fn of(path: &Path) -> Version {
        match path.metadata() {
            Err(_) => Version::Missing,
            Ok(it) if !it.is_file() && !it.is_dir() => Version::Special,
            Ok(it) => Version::File {
                inode: (it.dev(), it.ino()),
                bytes: it.len(),
                changed: (it.ctime(), it.ctime_nsec()),
            },
        }
    }
}

/// The versions of a server's three files.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Versions([Version; 3]);

impl Versions {
    pub(super) fn of(settings: &Settings) -> Versions {
        let files = [&settings.ca_file, &settings.cert_file, &settings.key_file];
        Versions(files.map(|file| Version::of(file)))
    }
}

/// Reloads credentials whose files have changed.
pub(crate) struct RenewalWatch {
    credentials: Arc<TlsCredentials>,
    /// What the last poll has found.
    seen: Versions,
    /// Whether a failure to load `seen` has been returned.
    is_reported: bool,
}

impl RenewalWatch {
    pub(crate) fn new(credentials: Arc<TlsCredentials>) -> RenewalWatch {
        RenewalWatch { seen: credentials.loaded_versions(), credentials, is_reported: false }
    }

    /// The result of a reload, if there was one. A failure is returned only once for the same
    /// files.
    pub(crate) fn poll(&mut self) -> Option<Result<(), TlsError>> {
        let versions = Versions::of(self.credentials.settings());
        if versions != self.seen {
            self.seen = versions;
            self.is_reported = false;
            *self.credentials.reload_error.lock() = None;
            return None;
        }
        if versions == self.credentials.loaded_versions() || versions.0.contains(&Version::Special)
        {
            return None;
        }
        let result = self.credentials.reload();
        let is_repeated = result.is_err() && std::mem::replace(&mut self.is_reported, true);
        (!is_repeated).then_some(result)
    }
}
