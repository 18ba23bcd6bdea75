//! `[auth] password_file`: the first password of the user `default`.
//!
//! The file matters only until the cluster has stored a password. From then on the replicated users
//! decide, and a file that is missing or different does not keep a server from starting.

use super::{Digest, Parameters};
use crate::config::{ConfigError, Password};
use crate::kv::users::{PasswordHash, Users};
use crate::node::services::auth::passwords;

/// What a server has made of its password file.
#[derive(Clone, Copy)]
pub enum PasswordFile {
    None,
    Read {
        password: Digest,
        hash: PasswordHash,
    },
    /// The file cannot be read, and the recovered log has a password.
    Unreadable,
}

impl PasswordFile {
    /// Computes the slow hash of what was read from the file. `users` are those of the recovered
    /// log.
    pub fn new(
        read: Option<Result<Password, ConfigError>>,
        users: &Users,
    ) -> Result<PasswordFile, ConfigError> {
        let Some(read) = read else { return Ok(PasswordFile::None) };
        match read {
            Ok(password) => {
                let password = Digest::of(password.as_bytes());
                let hash = Parameters::for_user(Some(users.default_user())).hash(&password);
                Ok(PasswordFile::Read { password, hash })
            }
            Err(error) if users.was_ever_protected() => {
                log::info!("[auth] password_file is ignored, the cluster has its users: {error}");
                Ok(PasswordFile::Unreadable)
            }
            Err(error) => Err(error),
        }
    }

    /// The hash that is in force while the replicated users have never had a password. That can be
    /// so even without a readable file, if the recovered entry turns out not to be committed.
    pub fn hash_in_force(&self) -> Option<PasswordHash> {
        match self {
            PasswordFile::None => None,
            PasswordFile::Read { hash, .. } => Some(*hash),
            PasswordFile::Unreadable => Some(passwords::unmatchable()),
        }
    }
}
