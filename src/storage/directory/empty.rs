//! The directory of a server that has yet to found or join its cluster (`serve --bootstrap`).
//!
//! It holds only a random *token*, by which the cluster hands a server id to exactly this
//! directory. The token becomes the directory's id, and survives a crash at any step before that.
//!
//! # Invariants
//!
//! - The token is durable before anyone learns it, and the directory is locked from then on.
//! - `token.json` is gone before the server first runs. Otherwise a directory that lost its other
//!   files could claim the same server id again, having forgotten its votes.
//! - `founders.json` is durable before the identity. The other founders may depend on it.

use std::collections::BTreeMap;
use std::fs::File;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use super::create::{check_initializable, fill, names};
use super::error::DirectoryError;
use super::fs::{check_access, create_directory, remove_durably, sync_with_ancestors};
use super::identity::{ExpectedIdentity, Identity, random_id};
use super::layout::{FOUNDERS, FOUNDERS_NEW, IDENTITY, LOCK, TOKEN, TOKEN_NEW};
use super::lock::lock;
use super::open::DataDirectory;
use super::small_files::{read_json, write_json};
use super::volume::check_not_redis;

/// The tokens of a cluster's initial members, by place.
pub(crate) type Founders = BTreeMap<u32, u64>;

/// `token.json`.
#[derive(Debug, Serialize, Deserialize)]
struct Token {
    cluster: String,
    place: u32,
    token: u64,
}

/// A locked directory that no server has ever used.
#[derive(Debug)]
pub(crate) struct EmptyDirectory {
    path: PathBuf,
    token: Token,
    lock: File,
}

impl EmptyDirectory {
    /// Creates and locks the directory, and gives it a token for this place unless it has one.
    /// Returns `None` if it is initialized, and fails if it holds anything else.
    pub(crate) fn open(
        path: &Path,
        cluster: &str,
        place: u32,
    ) -> Result<Option<EmptyDirectory>, DirectoryError> {
        create_directory(path)?;
        check_access(path)?;
        // Before creating a lock file in a foreign directory, and again once nobody can change it.
        if !is_empty(path)? {
            return Ok(None);
        }
        let lock = lock(path)?;
        if !is_empty(path)? {
            return Ok(None);
        }
        let token = match read_json::<Token>(&path.join(TOKEN))? {
            Some(found) if found.cluster == cluster && found.place == place => found.token,
            _ => random_id()?,
        };
        // Written even if it was found: a killed process may not have synced it.
        let token = Token { cluster: cluster.to_owned(), place, token };
        write_json(path, TOKEN_NEW, TOKEN, &token)?;
        sync_with_ancestors(path)?;
        Ok(Some(EmptyDirectory { path: path.to_path_buf(), token, lock }))
    }

    pub(crate) fn token(&self) -> u64 {
        self.token.token
    }

    /// Replaces the token. To the cluster, this is then another directory.
    pub(crate) fn renew_token(&mut self) -> Result<(), DirectoryError> {
        self.token.token = random_id()?;
        write_json(&self.path, TOKEN_NEW, TOKEN, &self.token)
    }

    /// Initializes the directory and opens it, without releasing the lock. A server that joins a
    /// running cluster has no `founders`.
    pub(crate) fn initialize(
        self,
        expected: &ExpectedIdentity,
        founders: Option<&Founders>,
    ) -> Result<DataDirectory, DirectoryError> {
        let EmptyDirectory { path, token, lock } = self;
        match founders {
            Some(founders) => write_json(&path, FOUNDERS_NEW, FOUNDERS, founders)?,
            None => remove_durably(&path, FOUNDERS)?,
        }
        fill::<DirectoryError>(&path, expected, token.token, None, |_| Ok(()))?;
        DataDirectory::open_locked(&path, expected, lock)
    }
}

/// The founders, if the directory at `path` is one of them.
pub(super) fn read_founders(
    path: &Path,
    identity: &Identity,
) -> Result<Option<Founders>, DirectoryError> {
    let is_ours = |founders: &Founders| {
        founders.get(&identity.server_id.0) == Some(&identity.journal_id)
            && founders.keys().eq(identity.membership.iter().map(|member| &member.0))
    };
    Ok(read_json(&path.join(FOUNDERS))?.filter(is_ours))
}

/// `false` if the directory is initialized. Without a token, even the remains of an interrupted
/// `init` or `restore` are an error: they may just as well be those of a server's data.
pub(super) fn is_empty(path: &Path) -> Result<bool, DirectoryError> {
    let names = names(path)?;
    if names.iter().any(|name| name == IDENTITY) {
        return Ok(false);
    }
    if names.iter().any(|name| name == TOKEN) {
        return match check_initializable(path, None) {
            Err(DirectoryError::AlreadyInitialized(_)) => Ok(false),
            checked => checked.map(|()| true),
        };
    }
    if names.iter().all(|name| name == LOCK || name == TOKEN_NEW) {
        return Ok(true);
    }
    check_not_redis(path)?;
    let found = "has no identity.json, but is not empty";
    Err(DirectoryError::NotInitialized { directory: path.to_path_buf(), found })
}

#[cfg(test)]
mod tests {
    use std::assert_matches;
    use std::fs;

    use tempfile::TempDir;

    use super::super::layout::JOURNAL;
    use super::super::{init, lock_holder};
    use super::*;
    use crate::raft::types::ServerId;

    fn open(path: &Path) -> Result<Option<EmptyDirectory>, DirectoryError> {
        EmptyDirectory::open(path, "blue", 1)
    }

    fn empty(path: &Path) -> EmptyDirectory {
        open(path).expect("a usable directory").expect("it is empty")
    }

    fn expected() -> ExpectedIdentity {
        let server_id = ServerId(1);
        ExpectedIdentity { cluster_id: "blue".to_owned(), server_id, membership: vec![server_id] }
    }

    fn found(directory: EmptyDirectory) -> DataDirectory {
        let founders = Founders::from([(1, directory.token())]);
        directory.initialize(&expected(), Some(&founders)).expect("a writable directory")
    }

    #[test]
    fn the_token_outlasts_a_crash_at_any_step_and_becomes_the_directorys_id() {
        let root = TempDir::new().expect("a temporary directory");
        let path = root.path();
        fs::create_dir(path.join("lost+found")).expect("a writable directory");
        let token = empty(path).token();
        // A crash before the last step, after which any earlier file may be missing too.
        fill::<DirectoryError>(path, &expected(), token, None, |_| Ok(())).expect("it is writable");
        for name in [IDENTITY, "met.json", "README", "journal/00000001.seg"] {
            fs::remove_file(path.join(name)).expect(name);
            assert_eq!(empty(path).token(), token, "without {name}");
        }
        let directory = empty(path);
        assert_matches!(open(path), Err(DirectoryError::Locked { .. }));
        let directory = found(directory);
        assert!(lock_holder(path).expect("a readable lock").is_some());
        assert_eq!(directory.identity().journal_id, token);
        assert_eq!(directory.founders(), Some(Founders::from([(1, token)])));
        assert!(open(path).expect("it is initialized").is_none());
    }

    #[test]
    fn a_directory_that_has_lost_files_is_never_empty_again() {
        let root = TempDir::new().expect("a temporary directory");
        drop(found(empty(root.path())));
        fs::remove_file(root.path().join(IDENTITY)).expect("it exists");
        assert_matches!(open(root.path()), Err(DirectoryError::NotInitialized { .. }));
        fs::remove_dir_all(root.path().join(JOURNAL)).expect("it exists");
        assert_matches!(open(root.path()), Err(DirectoryError::NotInitialized { .. }));
    }

    #[test]
    fn a_token_serves_neither_another_place_nor_a_directory_made_by_init() {
        let root = TempDir::new().expect("a temporary directory");
        let token = empty(root.path()).token();
        let other = EmptyDirectory::open(root.path(), "blue", 2).expect("a usable directory");
        assert_ne!(other.map(|it| it.token()).expect("it is empty"), token);
        init(root.path(), &expected()).expect("a token is no obstacle");
        assert!(!root.path().join(TOKEN).exists());
    }
}
