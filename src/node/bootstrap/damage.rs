//! Decides whether a server that cannot start from its files rejoins as a replacement.
//!
//! Only missing or corrupt data qualifies. After any other error the files may be intact, and a new
//! server would fail in the same way or hide an operator's mistake.

use std::path::Path;

use super::{Unnamed, WhenEmpty};
use crate::config::ServerConfig;
use crate::kv::snapshot::RestoreError;
use crate::node::addresses;
use crate::node::error::{RolledBack, ServeError};
use crate::node::lifecycle::recovery::wait_for_lock;
use crate::state_file::StateFileError;
use crate::storage::directory::{self, DamagedDirectory, read_rollback};
use crate::storage::journal::{Damage, JournalError};
use crate::storage::snapshot::SnapshotError;

/// Finishes setting damaged files aside, if a crash has interrupted that. Returns the settings that
/// follow from the directory.
pub(super) fn resume(config: &ServerConfig) -> Result<ServerConfig, ServeError> {
    if let Some(aside) = wait_for_lock(|| DamagedDirectory::resume(&config.data))? {
        report_set_aside(&aside);
    }
    Ok(addresses::adopt(config))
}

/// Locks the directory if `error` is damage that the cluster may repair. Otherwise returns `error`.
pub(super) fn accept(
    config: &ServerConfig,
    when_empty: WhenEmpty,
    error: ServeError,
) -> Result<Unnamed, ServeError> {
    if when_empty != WhenEmpty::Bootstrap || !is_damage(&error, &config.data) {
        return Err(error);
    }
    // What is left may be the only copy of entries that the cluster has lost.
    if let Some((file, evidence)) = read_rollback(&config.data)? {
        log::error!("{error}");
        return Err(RolledBack { evidence, file }.into());
    }
    if config.members.len() < 2 {
        log::warn!("this server cannot rejoin as a replacement: it knows of no other server");
        return Err(error);
    }
    if let Some(part) = DamagedDirectory::immovable_part(&config.data) {
        log::warn!(
            "this server cannot rejoin as a replacement: {} is a link or a mount point, and cannot \
             be set aside",
            part.display()
        );
        return Err(error);
    }
    let directory = wait_for_lock(|| DamagedDirectory::open(&config.data))?;
    log::error!("{error}");
    log::warn!(
        "the data directory is damaged: asking the other servers to admit a replacement. The files \
         stay where they are until the others have done so"
    );
    Ok(Unnamed::Damaged(directory))
}

pub(super) fn report_set_aside(aside: &Path) {
    log::warn!(
        "the damaged files were set aside in {}. Nothing was deleted: check the disk, and remove \
         that directory when it is no longer needed",
        aside.display()
    );
}

fn is_damage(error: &ServeError, data: &Path) -> bool {
    match error {
        ServeError::Directory(error) => directory::is_damage(error, data),
        ServeError::Journal(JournalError::Damaged { damage, .. }) => {
            !matches!(damage, Damage::Foreign { .. })
        }
        ServeError::Snapshot(error) => match error {
            StateFileError::File(error) => matches!(error, SnapshotError::Damaged { .. }),
            StateFileError::State { source, .. } => {
                !matches!(source, RestoreError::Encoding { .. })
            }
            StateFileError::Differs { .. } => true,
        },
        _ => false,
    }
}
