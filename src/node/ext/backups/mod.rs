//! Backups: on request with BACKUP, and on the schedule of `[backup]` in `cluster.toml`.
//!
//! Each server with that setting backs up by itself, so backups continue whichever servers are
//! down. The directory is the only record of the schedule: a backup is due when the newest one is
//! older than the interval. A restart therefore causes no extra backup, which would push out an old
//! one.
//!
//! The archiver adds the [log](crate::storage::archive) between the backups. A backup is also due
//! when that log has none to start from. The tools are in `cli/backup` and `cli/restore`, the
//! settings in `config/backup.rs`, and the steps of a restore on the disk in `storage/directory`.
//!
//! | file | contents |
//! |---|---|
//! | `commands.rs` | BACKUP |
//! | `backup_writer.rs`, `directory.rs` | scheduled backups: the thread, and the files |
//! | `log_archiver.rs`, `log_directory.rs`, `archive_status.rs` | the same for the log archive |
//! | `space.rs` | how the two share their volume |
//! | `last_backups.rs` | notices that the volume has gone |
//! | `metrics.rs`, `problems.rs` | what an operator sees of them |

mod archive_status;
pub mod backup_writer;
pub mod commands;
mod directory;
mod last_backups;
pub mod log_archiver;
mod log_directory;
pub mod metrics;
mod problems;
pub(crate) mod space;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64};

pub use self::archive_status::ArchiveStatus;
pub use self::directory::BackupDirectory;
use self::log_archiver::LogArchiver;
pub use self::log_directory::LogDirectory;
pub use self::problems::problems;
use crate::locks::Mutex;
use crate::node::context::Setup;
use crate::node::error::ServeError;
use crate::node::notifier::notifier;
use crate::raft::types::Index;
use crate::server::gateway::ClientId;
use crate::storage::disk::RealDisk;
use crate::storage::snapshot::SnapshotFile;

pub fn start(setup: &Setup) -> Result<Backups, ServeError> {
    let Some(directory) = setup.config.backup.directory.clone() else {
        return Ok(Backups::default());
    };
    let (backup_writer, wakeups) = notifier();
    if setup.config.backup.is_archiving() {
        let archiver = LogArchiver::new(setup, &directory, backup_writer.clone());
        setup.threads.spawn("log-archiver", |node| archiver.run(node))?;
    }
    setup.threads.spawn("backup-writer", move |node| {
        let _keeps_the_channel_open = backup_writer;
        backup_writer::run(node, &directory, &wakeups);
    })?;
    Ok(Backups::default())
}

#[derive(Default)]
pub struct Backups {
    /// The snapshot that each client is reading; `None` while the client waits for it.
    downloads: Mutex<BTreeMap<ClientId, Option<SnapshotFile<RealDisk>>>>,
    /// The index in each client's last BACKUP BEGIN, and the index that its snapshot must reach.
    targets: Mutex<BTreeMap<ClientId, (Index, Index)>>,
    /// When the newest scheduled backup began, even if an earlier process wrote it; 0 if there is
    /// none.
    last_success_unix_s: AtomicU64,
    failures: AtomicU64,
    /// Why the last attempt at a scheduled backup failed, if it did.
    error: Mutex<Option<String>>,
    /// Why the expired files could not be removed after the last backup.
    retention_error: Mutex<Option<String>>,
    have_vanished: AtomicBool,
    archive: ArchiveStatus,
}
