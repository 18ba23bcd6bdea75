//! Scheduled backups: `[backup]` in `cluster.toml`. `threads/backup_writer.rs` takes them.
//!
//! Each server with the setting backs up by itself, so backups continue whichever servers are down.
//! The directory is the only record of the schedule: a backup is due when the newest one is older
//! than the interval. A restart therefore causes no extra backup, which would push out an old one.
//!
//! `threads/log_archiver.rs` adds the [log](crate::storage::archive) between the backups. A backup
//! is also due when that log has none to start from.

mod archive_status;
pub mod backup_writer;
pub mod commands;
mod directory;
pub mod log_archiver;
mod log_directory;
mod names;
pub(crate) mod space;

use std::sync::atomic::{AtomicU64, Ordering};

pub use self::archive_status::ArchiveStatus;
pub use self::directory::BackupDirectory;
pub use self::log_directory::LogDirectory;
pub use self::names::{Entry, Kind};

/// The results of the scheduled backups, for monitoring.
#[derive(Debug, Default)]
pub struct BackupStats {
    /// 0 if there is none.
    last_success_unix_s: AtomicU64,
    failures: AtomicU64,
}

impl BackupStats {
    /// When the newest backup began, even if an earlier process wrote it.
    pub fn last_success_unix_s(&self) -> Option<u64> {
        Some(self.last_success_unix_s.load(Ordering::Relaxed)).filter(|&time| time > 0)
    }

    /// The attempts that have failed since the start.
    pub fn failures(&self) -> u64 {
        self.failures.load(Ordering::Relaxed)
    }

    /// Records the time of the newest backup.
    pub fn record_success(&self, unix_s: u64) {
        self.last_success_unix_s.store(unix_s, Ordering::Relaxed);
    }

    /// Counts a failed attempt.
    pub fn record_failure(&self) {
        self.failures.fetch_add(1, Ordering::Relaxed);
    }
}
