//! Notices that the backups have vanished, usually because their volume is not mounted.
//!
//! An empty mount point looks like a new backup directory. So the data directory records the paths
//! of the newest backups, as a JSON array. While those are missing the record stays as it is, so
//! that backups on the wrong disk do not hide the problem, even after a restart.

use std::fs;
use std::path::{Path, PathBuf};

use super::BackupDirectory;
use crate::storage::archive::file;
use crate::storage::archive::place::Place;
use crate::storage::directory::{LAST_BACKUPS, LAST_BACKUPS_NEW, replace_for_owner};

/// More than one, so that deleting a single backup is no problem.
const RECORDED_BACKUPS: usize = 2;

/// Whether the recorded backups have vanished. If not, it records the newest of `place`.
pub fn check(data: &Path, directory: &BackupDirectory, place: &Place) -> bool {
    let record = data.join(LAST_BACKUPS);
    let parsed = fs::read(&record).ok().and_then(|json| serde_json::from_slice(&json).ok());
    let mut recorded: Vec<PathBuf> = parsed.unwrap_or_default();
    recorded.retain(|path| path.parent() == Some(&directory.path)); // the setting may have changed
    let is_accounted_for = |path: &PathBuf| path.exists() || was_moved(directory, path);
    if !recorded.is_empty() && !recorded.iter().any(is_accounted_for) {
        return true;
    }
    let newest = place.backups.iter().rev().take(RECORDED_BACKUPS);
    let newest: Vec<PathBuf> = newest.map(|backup| backup.path.clone()).collect();
    if !newest.is_empty()
        && newest != recorded
        && let Ok(json) = serde_json::to_vec(&newest)
        && replace_for_owner(data, LAST_BACKUPS_NEW, LAST_BACKUPS, &json).is_err()
    {
        // An outdated record would raise a false alarm once retention has removed its backups.
        let _best_effort = fs::remove_file(record);
    }
    false
}

/// Whether the log that was archived up to a backup is still there, and so is the volume.
fn was_moved(directory: &BackupDirectory, backup: &Path) -> bool {
    let log = directory.path.join(directory.names.log_directory());
    let spans_backup = || {
        let index = directory.names.parse_backup(backup.file_name()?.to_str()?)?.index;
        let header = file::read_header(&file::list(&log).ok()?.last()?.path_in(&log)).ok()?;
        Some(header.chain.previous.last.index < index && index <= header.last.index())
    };
    spans_backup() == Some(true)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::storage::archive::place::Scope;

    #[test]
    fn the_record_of_format_1_is_read_and_concerns_only_its_own_directory() {
        let [data, other] = [(); 2].map(|()| tempfile::tempdir().expect("a directory"));
        let fixture =
            Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data/formats/backups-1.json");
        fs::copy(fixture, data.path().join(LAST_BACKUPS)).expect("the fixture");
        let other = BackupDirectory::new(other.path(), "formats", 1);
        let empty = other.read(Scope::Backups, 0).expect("readable");
        let recorded = BackupDirectory::new(Path::new("/no/such/volume"), "formats", 1);
        assert!(check(data.path(), &recorded, &empty));
        assert!(!check(data.path(), &other, &empty));
    }
}
