//! Replaces the contents of a data directory, for `restore --replace` and for a damaged server.
//!
//! The directory may be a mount point, which cannot be renamed and whose parent is on another file
//! system. So everything happens inside it:
//!
//! 1. The new directory is built in `restoring/new`. A failure up to here has changed nothing.
//! 2. The old entries move to `restoring/old`, `identity.json` first.
//! 3. That becomes `.replaced-N`. Servers ignore hidden names.
//! 4. The new entries move up, `identity.json` last, and `restoring` is removed.
//!
//! A server starts only if there is an identity, so never on a mixture. Between the two identities,
//! `restoring` keeps the directory from passing for an empty one, and the next attempt completes
//! the remaining steps first.
//!
//! A damaged server uses the names `healing` and `.damaged-N` instead (`damaged.rs`).

use std::ffi::OsStr;
use std::fs::{self, File};
use std::path::{Path, PathBuf};

use super::create::check_unused;
use super::error::{DirectoryError, io_error};
use super::fs::{check_access, create_directory, entries, sync_directory, sync_with_ancestors};
use super::identity::{Identity, read_identity};
use super::layout::{IDENTITY, JOURNAL, LOCK, SNAPSHOTS, TMP};
use super::lock::lock;
use crate::storage::disk::replace::ignore_not_found;

/// The names that one kind of replacement uses.
#[derive(Debug)]
pub(super) struct Names {
    pub(super) staging: &'static str,
    /// Followed by a number.
    aside_prefix: &'static str,
}

const RESTORING: Names = Names { staging: "restoring", aside_prefix: ".replaced-" };
pub(super) const HEALING: Names = Names { staging: "healing", aside_prefix: ".damaged-" };

/// Whether an entry of a data directory holds the files from before a replacement.
pub(crate) fn is_set_aside(name: &OsStr) -> bool {
    let name = name.as_encoded_bytes();
    [RESTORING, HEALING].iter().any(|names| name.starts_with(names.aside_prefix.as_bytes()))
}

/// A locked data directory whose contents are to be replaced.
#[derive(Debug)]
pub struct Replacement {
    path: PathBuf,
    names: &'static Names,
    /// Canonical paths that stay where they are.
    kept: Vec<PathBuf>,
    aside: Option<PathBuf>,
    pub(super) lock: File,
}

impl Replacement {
    /// Locks the directory, and completes or discards an interrupted replacement. `kept` names
    /// files that may be in the directory without belonging to the server, such as the backup.
    pub fn begin(path: &Path, kept: &[&Path]) -> Result<Replacement, DirectoryError> {
        Replacement::begin_with(path, kept, &RESTORING)
    }

    pub(super) fn begin_with(
        path: &Path,
        kept: &[&Path],
        names: &'static Names,
    ) -> Result<Replacement, DirectoryError> {
        create_directory(path)?;
        check_access(path)?;
        let kept: Vec<PathBuf> = kept.iter().filter_map(|it| it.canonicalize().ok()).collect();
        // A mistyped path must not have its files moved. `/var/log` has a `journal` too.
        let is_servers = [IDENTITY, LOCK].iter().any(|name| path.join(name).is_file())
            || [JOURNAL, SNAPSHOTS].iter().all(|name| path.join(name).is_dir());
        if !is_servers && let Some(entry) = movable_entries(path, &kept, names)?.first() {
            let found = entry.file_name().unwrap_or_default().to_string_lossy().into_owned();
            return Err(DirectoryError::NotEmpty { directory: path.to_path_buf(), found });
        }
        let mut this =
            Replacement { path: path.into(), names, kept, aside: None, lock: lock(path)? };
        if !exists(&path.join(IDENTITY))? && exists(&this.new_path().join(IDENTITY))? {
            this.commit()?;
        }
        this.discard()?;
        Ok(this)
    }

    /// Whether a replacement of this directory may have been interrupted.
    pub fn is_unfinished(path: &Path) -> bool {
        path.join(RESTORING.staging).exists()
    }

    /// If no server has started on what a restore has put into this directory: the last contents
    /// that a server has run on.
    pub(crate) fn replaced_contents(path: &Path) -> Option<PathBuf> {
        read_identity(path).ok()?.restored.filter(|_| is_unused(path))?;
        let listed = fs::read_dir(path).ok()?.flatten().map(|entry| entry.path());
        let used = listed.filter(|it| RESTORING.number_of(it).is_some() && !is_unused(it));
        used.max_by_key(|it| RESTORING.number_of(it))
    }

    /// The identity of the current contents, if no server has ever started on them.
    pub fn unused_identity(&self) -> Option<Identity> {
        read_identity(&self.path).ok().filter(|_| is_unused(&self.path))
    }

    /// Whether a server of this cluster has run here, on the current contents or on earlier ones.
    pub fn has_served(&self, cluster_id: &str) -> bool {
        let listed = fs::read_dir(&self.path).into_iter().flatten().flatten();
        let is_aside =
            |it: &PathBuf| [&RESTORING, &HEALING].iter().any(|names| names.number_of(it).is_some());
        let earlier = listed.map(|it| it.path()).filter(is_aside);
        earlier.chain([self.path.clone()]).any(|path| {
            read_identity(&path).is_ok_and(|it| it.cluster_id == cluster_id) && !is_unused(&path)
        })
    }

    /// Returns the path at which the caller must create the new data directory.
    pub fn stage(&self) -> Result<PathBuf, DirectoryError> {
        create_directory(&self.staging_path())?;
        create_directory(&self.old_path())?;
        sync_with_ancestors(&self.old_path())?;
        Ok(self.new_path())
    }

    /// Moves the old contents aside, and the staged ones into their place.
    pub fn commit(&mut self) -> Result<(), DirectoryError> {
        while self.step()? {}
        self.discard()
    }

    /// Removes what has been staged.
    pub fn discard(&self) -> Result<(), DirectoryError> {
        let [new, old, staging] = [self.new_path(), self.old_path(), self.staging_path()];
        // `old` is empty here, and `remove_dir` fails if it is not.
        let results = [fs::remove_dir_all(new), fs::remove_dir(old), fs::remove_dir(&staging)];
        results.into_iter().try_for_each(ignore_not_found).map_err(io_error("removing", &staging))
    }

    /// Where the old contents have been moved, if there were any.
    pub fn aside(&self) -> Option<&Path> {
        self.aside.as_deref()
    }

    fn staging_path(&self) -> PathBuf {
        self.path.join(self.names.staging)
    }

    fn new_path(&self) -> PathBuf {
        self.staging_path().join("new")
    }

    fn old_path(&self) -> PathBuf {
        self.staging_path().join("old")
    }

    /// Makes one durable change, which it derives from the files alone. Returns false at the end.
    pub(super) fn step(&mut self) -> Result<bool, DirectoryError> {
        let new = self.new_path();
        let old = self.old_path();
        let is_identity = |entry: &&PathBuf| entry.ends_with(IDENTITY);
        if !exists(&old)? {
            let staged = movable_entries(&new, &[], self.names)?;
            let Some(entry) = staged.iter().min_by_key(is_identity) else { return Ok(false) };
            move_into(entry, &self.path)?;
        } else if let Some(entry) =
            movable_entries(&self.path, &self.kept, self.names)?.iter().max_by_key(is_identity)
        {
            move_into(entry, &old)?;
        } else if entries(&old)?.is_empty() {
            fs::remove_dir(&old).map_err(io_error("removing", &old))?;
            sync_with_ancestors(&self.staging_path())?;
        } else {
            let listed = fs::read_dir(&self.path).map_err(io_error("listing", &self.path))?;
            let last =
                listed.flatten().filter_map(|entry| self.names.number_of(&entry.path())).max();
            let number = last.map_or(1, |last| u64::from(last) + 1);
            let aside = self.path.join(format!("{}{number}", self.names.aside_prefix));
            rename(&old, &aside)?;
            self.aside = Some(aside);
        }
        Ok(true)
    }
}

/// The lock file stays, because its lock must keep excluding servers.
fn movable_entries(
    path: &Path,
    kept: &[PathBuf],
    names: &Names,
) -> Result<Vec<PathBuf>, DirectoryError> {
    let stays = |entry: &PathBuf| {
        let is_any_of = |names: &[&str]| names.iter().any(|name| entry.ends_with(name));
        let holds_kept = |entry: PathBuf| kept.iter().any(|kept| kept.starts_with(&entry));
        is_any_of(&[LOCK, names.staging])
            || !is_any_of(&[JOURNAL, SNAPSHOTS, TMP]) && entry.canonicalize().is_ok_and(holds_kept)
    };
    Ok(entries(path)?.into_iter().filter(|entry| !stays(entry)).collect())
}

impl Names {
    /// The number of the old contents at `path`, if that is what they are.
    fn number_of(&self, path: &Path) -> Option<u32> {
        path.file_name()?.to_str()?.strip_prefix(self.aside_prefix)?.parse().ok()
    }
}

fn is_unused(path: &Path) -> bool {
    check_unused(path, &path.join(JOURNAL)).is_ok()
}

fn exists(path: &Path) -> Result<bool, DirectoryError> {
    path.try_exists().map_err(io_error("checking for", path))
}

fn move_into(entry: &Path, directory: &Path) -> Result<(), DirectoryError> {
    rename(entry, &directory.join(entry.file_name().unwrap_or_default()))
}

fn rename(from: &Path, to: &Path) -> Result<(), DirectoryError> {
    fs::rename(from, to).map_err(io_error("moving", from))?;
    let mut parents = [to, from].into_iter().filter_map(Path::parent);
    parents.try_for_each(|parent| sync_directory(parent).map_err(io_error("syncing", parent)))
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::super::{ExpectedIdentity, init};
    use super::*;
    use crate::raft::types::ServerId;

    fn create(path: &Path, cluster: &str) -> Result<Identity, DirectoryError> {
        let cluster_id = cluster.to_owned();
        let server_id = ServerId(1);
        let identity = init(path, &ExpectedIdentity { cluster_id, server_id, membership: vec![] })?;
        fs::write(path.join(SNAPSHOTS).join(cluster), "").expect("a writable directory");
        Ok(identity)
    }

    /// The cluster that a server would start as, after checking that all parts are from it.
    fn owner(path: &Path) -> Option<String> {
        let identity = read_identity(path).ok()?;
        super::super::check_layout(path, &identity).expect("a complete directory");
        assert!(path.join(SNAPSHOTS).join(&identity.cluster_id).exists());
        Some(identity.cluster_id)
    }

    #[test]
    fn a_foreign_directory_with_a_journal_is_refused() {
        let directory = tempfile::tempdir().expect("a temporary directory");
        fs::create_dir(directory.path().join(JOURNAL)).expect("a writable directory");
        let begun = Replacement::begin(directory.path(), &[]);
        assert_matches!(begun, Err(DirectoryError::NotEmpty { .. }));
    }

    #[test]
    fn an_interruption_at_any_step_leaves_the_old_or_the_new_server_and_loses_nothing() {
        for steps in 0.. {
            let directory = tempfile::tempdir().expect("a temporary directory");
            let path = directory.path();
            let backup = directory.path().join("backup");
            create(path, "old").expect("init");
            fs::write(&backup, "").expect("a writable directory");
            let mut first = Replacement::begin(path, &[&backup]).expect("begin");
            create(&first.stage().expect("stage"), "new").expect("init");
            let is_unfinished = (0..steps).all(|_| first.step().expect("a step"));
            drop(first);

            if owner(path).is_none() {
                assert!(create(path, "other").is_err(), "it is empty after {steps} steps");
            }
            Replacement::begin(path, &[&backup]).expect("the second attempt");
            let owners = [path, &path.join(".replaced-1")].map(owner);
            let expected =
                if steps == 0 { [Some("old"), None] } else { [Some("new"), Some("old")] };
            assert_eq!(owners.each_ref().map(Option::as_deref), expected, "after {steps} steps");
            assert!(backup.exists() && !Replacement::is_unfinished(path));
            if !is_unfinished {
                break;
            }
        }
    }
}
