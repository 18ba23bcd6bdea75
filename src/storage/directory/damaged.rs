//! The directory of a server that cannot start from its files, and rejoins under a new id.
//!
//! Nothing in it changes until the cluster has admitted the new id. Then a new directory is built
//! and swapped in as by `restore --replace` (`replace.rs`), and the old files end up in
//! `.damaged-N`. The directory is never empty in between, so a crash cannot turn it into one that
//! founds a cluster. Files that are not the server's stay where they are.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use super::create::{check_unused, fill};
use super::error::{DirectoryError, known_peers_error};
use super::fatal_entry::read_skipped;
use super::fs::{create_directory, entries, open_disk};
use super::identity::{ExpectedIdentity, has_later_format, random_id, read_identity};
use super::known_peers::{self, is_corruption};
use super::layout::{IDENTITY, JOURNAL, KNOWN_PEERS, OWN_NAMES, SNAPSHOTS};
use super::open::DataDirectory;
use super::replace::{HEALING, Replacement};
use crate::storage::journal::JournalError;

/// A locked directory whose data is damaged.
#[derive(Debug)]
pub(crate) struct DamagedDirectory {
    path: PathBuf,
    replacement: Replacement,
    /// The id of the new directory. After a crash, the next token simply gets another server id.
    token: u64,
}

impl DamagedDirectory {
    /// Locks the directory.
    pub(crate) fn open(path: &Path) -> Result<DamagedDirectory, DirectoryError> {
        let is_own = |entry: &PathBuf| {
            let name = entry.file_name().unwrap_or_default().to_string_lossy();
            OWN_NAMES.contains(&name.trim_end_matches(".new"))
        };
        let mut kept = entries(path)?;
        kept.retain(|entry| !is_own(entry));
        let kept: Vec<&Path> = kept.iter().map(PathBuf::as_path).collect();
        let replacement = Replacement::begin_with(path, &kept, &HEALING)?;
        Ok(DamagedDirectory { path: path.to_path_buf(), replacement, token: random_id()? })
    }

    /// Completes an interrupted swap, or discards one that had not begun. Returns where the old
    /// files are, if it has moved them.
    pub(crate) fn resume(path: &Path) -> Result<Option<PathBuf>, DirectoryError> {
        if !path.join(HEALING.staging).is_dir() || !is_servers(path) {
            return Ok(None);
        }
        Ok(DamagedDirectory::open(path)?.replacement.aside().map(Path::to_path_buf))
    }

    /// A part of the directory that is a link or a mount point. It cannot be moved, or the new
    /// server would silently use another disk.
    pub(crate) fn immovable_part(path: &Path) -> Option<PathBuf> {
        let device = |path: &Path| fs::metadata(path).ok().map(|it| it.dev());
        let mut parts = [JOURNAL, SNAPSHOTS].map(|name| path.join(name)).into_iter();
        parts.find(|part| part.is_symlink() || part.exists() && device(part) != device(path))
    }

    pub(crate) fn token(&self) -> u64 {
        self.token
    }

    /// Replaces the token. To the cluster, this is then another directory.
    pub(crate) fn renew_token(&mut self) -> Result<(), DirectoryError> {
        self.token = random_id()?;
        Ok(())
    }

    /// Creates the place of the new directory, into which the caller may write.
    pub(crate) fn stage(&self) -> Result<PathBuf, DirectoryError> {
        let staged = self.replacement.stage()?;
        create_directory(&staged)?;
        Ok(staged)
    }

    /// Sets the old files aside and opens the new directory, without releasing the lock. Also
    /// returns where the old files are.
    pub(crate) fn replace(
        mut self,
        expected: &ExpectedIdentity,
    ) -> Result<(DataDirectory, PathBuf), DirectoryError> {
        self.fill(expected)?;
        self.replacement.commit()?;
        let aside = self.replacement.aside().unwrap_or(&self.path).to_path_buf();
        Ok((DataDirectory::open_locked(&self.path, expected, self.replacement.lock)?, aside))
    }

    fn fill(&self, expected: &ExpectedIdentity) -> Result<(), DirectoryError> {
        fill(&self.stage()?, expected, self.token, None, |_| Ok(())).map(drop)
    }
}

/// Whether the error shows that the server's own files at `path` are missing or corrupt. It does
/// not if they cannot be read, have a later format, or belong to something else.
pub(crate) fn is_damage(error: &DirectoryError, path: &Path) -> bool {
    match error {
        DirectoryError::Damaged { source, .. } => {
            is_corruption(source) && is_servers(path) && !has_later_format(path)
        }
        // An interrupted `init` or `restore` has no identity either, but no server has run on it.
        DirectoryError::NotInitialized { .. } => {
            let is_used = matches!(
                check_unused(path, &path.join(JOURNAL)),
                Err(DirectoryError::NotEmpty { .. }
                    | DirectoryError::Journal(JournalError::Damaged { .. }))
            );
            is_used && is_servers(path) && !Replacement::is_unfinished(path)
        }
        _ => false,
    }
}

/// A mistyped path must not have its files moved, and any one of these names may be a coincidence.
fn is_servers(path: &Path) -> bool {
    let count = |path: &Path| {
        let names = [IDENTITY, KNOWN_PEERS, JOURNAL, SNAPSHOTS];
        names.iter().filter(|name| path.join(name).exists()).count()
    };
    count(path) + count(&path.join(HEALING.staging).join("new")) >= 2
}

/// Checks the small files that a start depends on. The server may be running.
pub(crate) fn check_metadata(path: &Path) -> Result<(), DirectoryError> {
    read_identity(path)?;
    read_skipped(path)?;
    known_peers::verify(&open_disk(path)?).map_err(known_peers_error)
}

#[cfg(test)]
mod tests {
    use std::io;

    use tempfile::TempDir;

    use super::super::{EmptyDirectory, init};
    use super::*;
    use crate::raft::types::ServerId;

    fn expected(server: u32) -> ExpectedIdentity {
        let cluster_id = "blue".to_owned();
        let server_id = ServerId(server);
        ExpectedIdentity { cluster_id, server_id, membership: vec![] }
    }

    /// A directory of this server, with a file among its snapshots that tells whose they are.
    fn create(path: &Path, server: u32) {
        init(path, &expected(server)).expect("a writable directory");
        fs::write(path.join(SNAPSHOTS).join("old"), "").expect("a writable directory");
    }

    #[test]
    fn a_crash_at_any_step_of_the_swap_loses_nothing_and_never_looks_empty() {
        for (steps, has_identity) in (0..30).flat_map(|steps| [(steps, true), (steps, false)]) {
            let root = TempDir::new().expect("a temporary directory");
            let path = root.path();
            create(path, 1);
            if !has_identity {
                fs::remove_file(path.join(IDENTITY)).expect("it exists");
            }
            fs::write(path.join("cluster.toml"), "").expect("a writable directory");
            let mut first = DamagedDirectory::open(path).expect("it is not locked");
            first.fill(&expected(1001)).expect("a writable directory");
            let is_unfinished = (0..steps).all(|_| first.replacement.step().expect("a step"));
            assert!(steps < 29 || !is_unfinished, "the test covers all steps");
            drop(first);

            assert!(!matches!(EmptyDirectory::open(path, "blue", 1), Ok(Some(_))), "{steps}");
            DamagedDirectory::resume(path).expect("a writable directory");
            let is_swapped = steps > 0 || !has_identity;
            let server = if is_swapped { 1001 } else { 1 };
            DataDirectory::open(path, &expected(server)).expect("a complete directory");
            let marker = |path: &Path| path.join(SNAPSHOTS).join("old").exists();
            assert_eq!([marker(path), marker(&path.join(".damaged-1"))], [!is_swapped, is_swapped]);
            assert!(path.join("cluster.toml").exists() && !path.join("healing").exists());
        }
    }

    #[test]
    fn repeated_damage_overwrites_no_earlier_copy() {
        let root = TempDir::new().expect("a temporary directory");
        create(root.path(), 1);
        for server in [1001, 2001] {
            let damaged = DamagedDirectory::open(root.path()).expect("it is not locked");
            damaged.replace(&expected(server)).expect("a writable directory");
        }
        let owner = |name| read_identity(&root.path().join(name)).expect(name).server_id.0;
        assert_eq!([".damaged-1", ".damaged-2", ""].map(owner), [1, 1001, 2001]);
    }

    #[test]
    fn unreadable_later_and_foreign_files_are_not_damage() {
        let root = TempDir::new().expect("a temporary directory");
        let path = root.path();
        let verdict = || {
            is_damage(&DataDirectory::open(path, &expected(1)).expect_err("it is refused"), path)
        };
        let write = |text| fs::write(path.join(IDENTITY), text).expect("a writable directory");
        write("{}");
        assert!(!verdict(), "another program's file");
        fs::remove_file(path.join(IDENTITY)).expect("it exists");
        create(path, 2);
        assert!(!verdict(), "another server's directory");
        write("{}");
        assert!(verdict());
        write(r#"{"format": 99}"#);
        assert!(!verdict(), "a later format");
        fs::remove_file(path.join(IDENTITY)).expect("it exists");
        assert!(!verdict(), "an interrupted init");
        let source = io::ErrorKind::PermissionDenied.into();
        assert!(!is_damage(&DirectoryError::Damaged { file: path.join(JOURNAL), source }, path));
    }
}
