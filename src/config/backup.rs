//! The section `[backup]`.

use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use super::paths::real_path;
use super::validate::within;
use super::{ClusterConfig, ConfigError};

/// A year. A longer interval indicates a wrong unit.
const BACKUP_INTERVAL_S_MAX: u64 = 366 * 24 * 3600;

/// An hour. A longer interval indicates a wrong unit.
const ARCHIVE_INTERVAL_MS_MAX: u64 = 3_600_000;

/// The directory is listed after every backup.
const BACKUPS_KEPT_MAX: usize = 100_000;

/// `[backup]`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Backup {
    /// Where scheduled backups go; `None` turns them off. `{id}` stands for the server's place.
    pub directory: Option<PathBuf>,
    /// The time between two backups, in seconds.
    pub interval_s: u64,
    /// How many backups are kept.
    pub keep: usize,
    /// How often new log entries are copied to the directory, in milliseconds. 0 turns that off.
    pub archive_interval_ms: u64,
    /// An empty server founds no cluster while the directory has backups of this cluster.
    pub(crate) wait_for_restore: bool,
}

impl Default for Backup {
    fn default() -> Backup {
        Backup {
            directory: None,
            interval_s: 3600,
            keep: 24,
            archive_interval_ms: 1000,
            wait_for_restore: true,
        }
    }
}

impl ClusterConfig {
    /// `[backup]`, with the path that the server in this place uses.
    pub fn backup_of(&self, id: u32) -> Result<Backup, ConfigError> {
        let directory = self.backup.directory.as_ref();
        let directory = directory.map(|it| self.path_of(id, "[backup] directory", it));
        Ok(Backup { directory: directory.transpose()?, ..self.backup })
    }
}

impl Backup {
    /// Whether the server archives its log.
    pub(crate) fn is_archiving(&self) -> bool {
        self.directory.is_some() && self.archive_interval_ms > 0
    }

    pub(super) fn check(&self) -> Result<(), String> {
        let archive_ms = self.archive_interval_ms;
        within("[backup] interval_s", self.interval_s, 1..=BACKUP_INTERVAL_S_MAX)?;
        within("[backup] keep", self.keep as u64, 1..=BACKUPS_KEPT_MAX as u64)?;
        within("[backup] archive_interval_ms", archive_ms, 0..=ARCHIVE_INTERVAL_MS_MAX)?;
        let default = Backup { wait_for_restore: self.wait_for_restore, ..Backup::default() };
        if self.directory.is_none() && *self != default {
            return Err("[backup] has no `directory`, so no backups would be taken".to_owned());
        }
        Ok(())
    }

    /// Checks that the directory is not `data`, nor inside it. Neither need exist yet.
    pub(super) fn check_outside(&self, data: &Path) -> Result<(), String> {
        match &self.directory {
            Some(directory) if real_path(directory).starts_with(real_path(data)) => Err(format!(
                "[backup] directory {directory:?} is inside the data directory {data:?}, and would \
                 be lost with it; choose another one, preferably on another disk"
            )),
            _ => Ok(()),
        }
    }
}
