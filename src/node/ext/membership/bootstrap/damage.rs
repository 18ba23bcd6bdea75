//! Decides whether a server that cannot start from its files rejoins as a replacement.
//!
//! Only missing or corrupt data qualifies. After any other error the files may be intact, and a new
//! server would fail in the same way or hide an operator's mistake.

use std::path::Path;

use super::{Unnamed, WhenEmpty};
use crate::config::ServerConfig;
use crate::kv::snapshot::RestoreError;
use crate::node::error::ServeError;
use crate::node::ext::rollback;
use crate::node::lifecycle::recovery::wait_for_lock;
use crate::node::peers::addresses;
use crate::server::bootstrap::{Answer, Former};
use crate::storage::directory::{
    self, CommittedFile, DamagedDirectory, DirectoryError, read_identity,
};
use crate::storage::journal::{Damage, JournalError};
use crate::storage::snapshot::SnapshotError;
use crate::storage::state_file::StateFileError;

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
    rollback::check_may_start(&config.data).inspect_err(|_| log::error!("{}", finding(&error)))?;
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
    log::error!("{}", finding(&error));
    log::warn!(
        "the data directory is damaged: asking the other servers to admit a replacement. The files \
         stay where they are until the others have done so"
    );
    Ok(Unnamed::Damaged(directory))
}

/// What is damaged, without the error's advice, which is for a server that exits.
fn finding(error: &ServeError) -> String {
    match error {
        ServeError::Journal(JournalError::Damaged { file, offset_bytes, damage }) => {
            format!("{} is damaged at byte {offset_bytes}: {damage}", file.display())
        }
        ServeError::Directory(DirectoryError::Damaged { file, source }) => {
            format!("{} is missing or damaged: {source}", file.display())
        }
        ServeError::Directory(DirectoryError::NotInitialized { directory, found }) => {
            format!("{} {found}", directory.display())
        }
        other => other.to_string(),
    }
}

/// What the damaged directory still says about its server.
pub(super) fn former(config: &ServerConfig) -> Former {
    Former {
        cluster: config.cluster.clone(),
        server: read_identity(&config.data).ok().map(|identity| identity.server_id),
        committed: CommittedFile::in_directory(&config.data).read(),
        was_voter: false,
    }
}

/// Fails, and keeps the server from starting again, if the cluster has lost a committed entry.
pub(super) fn check_answer(
    config: &ServerConfig,
    former: &mut Former,
    answer: &Answer,
) -> Result<(), ServeError> {
    let Some(((leader, theirs), committed)) = former.observe(answer).zip(former.committed) else {
        return Ok(());
    };
    let evidence = format!(
        "the log of this damaged server is committed up to {committed}, but the leader {leader} \
         has an entry that rules that out, {theirs}"
    );
    Err(rollback::keep_out(&config.data, evidence).into())
}

pub(super) fn report_set_aside(aside: &Path) {
    log::warn!(
        "the damaged files were set aside in {}. Nothing was deleted: check the disk. Keep that \
         directory if another server's volume may have been rolled back, because it may then have \
         the only copy of some writes",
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
