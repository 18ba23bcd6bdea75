//! Authentication: the users in force at this server, and what it takes to check a password.
//!
//! The users are [replicated state](crate::kv::users). The applier publishes them here, and each
//! connection follows them (`client/connection/access.rs`). An AUTH takes this path:
//!
//! ```text
//! connection ── Attempt ──▶ authenticator ── linearizable read ──▶ gateway
//!      ▲                      │      ▲
//!      └─ reply, once the ────┘      └─ slow hash, unless the ───▶ password hasher
//!         throttle allows               password is in the cache
//! ```
//!
//! The users in force can differ from the committed ones. One mechanism covers each case:
//!
//! | case | mechanism |
//! |---|---|
//! | a lagging server allows a revoked right | the request's *revision* has ended (`kv::users`) |
//! | a restarted server has its snapshot's users | *recovered users* stand in (`directory.rs`) |
//! | those hold a grant that never commits | they are *provisional* (`connection/confirm.rs`) |
//! | a lagging server accepts a removed password | the login is *unconfirmed* (the same file) |
//! | the first password is not stored yet | the *password file* is in force (`directory.rs`) |
//!
//! | file | contents |
//! |---|---|
//! | `directory.rs` | the users in force, and their rights |
//! | `password.rs` | the slow hash |
//! | `cache.rs` | the passwords that have been verified |
//! | `hash_queue.rs` | the work of the hashing threads, in turns |
//! | `throttle.rs` | failed attempts per address |
//! | `unauthenticated.rs` | the connections that have yet to authenticate |
//! | `denials.rs` | ACL LOG |
//! | `password_file.rs` | the first password |
//! | `reset.rs` | the way out of a lost password |

pub mod authenticator;
pub(crate) mod commands;
pub(crate) mod connection;
mod denials;
mod directory;
pub(crate) mod own_logins;
pub mod passwords;
mod unauthenticated;

use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use crossbeam_channel::Sender;

use self::denials::Denials;
pub use self::directory::{Accounts, Directory};
pub use self::passwords::cache::{Fingerprint, Lookup, PasswordCache};
use self::passwords::file::PasswordFile;
pub use self::passwords::hash_queue::{HashQueue, Requester};
pub use self::passwords::throttle::{ClientHost, Throttle};
pub use self::unauthenticated::{Registration, Unauthenticated};
use crate::kv::bytes::Bytes;
use crate::kv::users::{PasswordHash, User};
use crate::node::notifier::Notifier;
use crate::server::RecoveredUsers;
use crate::server::gateway::ClientId;

/// What the threads share for authentication. Each part has a lock of its own, and no other lock is
/// taken while one of these is held.
pub struct Auth {
    /// The users in force.
    pub directory: Directory,
    /// The password from this server's configuration.
    pub password_file: PasswordFile,
    /// Set by [`compare_password_file`](Self::compare_password_file): the stored hash of that
    /// password, if there is one.
    stored_file_password: OnceLock<Option<PasswordHash>>,
    /// The passwords that have been verified.
    pub cache: PasswordCache,
    /// The slow hashes that wait for a thread.
    pub hash_queue: HashQueue,
    /// The connections that have yet to authenticate.
    pub unauthenticated: Arc<Unauthenticated>,
    /// ACL LOG.
    pub denials: Denials,
    /// The channel to the authenticator.
    pub attempts: Sender<Attempt>,
    /// Wakes the thread that looks for a [`reset`] file.
    pub reset_check: Notifier,
}

/// One AUTH, or HELLO with AUTH.
pub struct Attempt {
    /// Only the id, so that a waiting attempt does not keep a closed socket open.
    pub client: ClientId,
    /// The client's address.
    pub address: SocketAddr,
    /// The user's name, which may be anything.
    pub user: Bytes,
    /// The password's digest.
    pub password: passwords::Digest,
    /// An earlier attempt on this connection has failed.
    pub is_retry: bool,
    /// When it left the connection.
    pub received: Instant,
}

impl Auth {
    /// `timeout` is the time that a connection has to authenticate.
    pub fn new(
        recovered: RecoveredUsers,
        password_file: PasswordFile,
        timeout: Duration,
        attempts: Sender<Attempt>,
        reset_check: Notifier,
    ) -> Auth {
        let directory = Directory::new(recovered, password_file.hash_in_force());
        let cache = PasswordCache::new();
        if let PasswordFile::Read { password, hash } = &password_file {
            cache.remember(password, hash, directory.current().users.default_user().passwords());
        }
        Auth {
            directory,
            password_file,
            stored_file_password: OnceLock::new(),
            cache,
            hash_queue: HashQueue::default(),
            unauthenticated: Arc::new(Unauthenticated::new(timeout)),
            denials: Denials::default(),
            attempts,
            reset_check,
        }
    }

    /// Whether the replicated `default` has the password from this server's file. Another server
    /// may have stored it, under another salt. Computes a slow hash, so it is for a hashing thread.
    pub fn compare_password_file(&self) -> bool {
        let default = Arc::clone(self.directory.current().users.default_user());
        let stored = match &self.password_file {
            PasswordFile::Read { password, .. }
                if self.cache.verify(password, default.passwords()) =>
            {
                self.cache.look_up(password, default.passwords())
            }
            _ => Lookup::Wrong,
        };
        let hash = if let Lookup::Right(hash) = stored { Some(hash) } else { None };
        self.stored_file_password.get_or_init(|| hash).is_some()
    }

    /// Whether `user` still has the password that has matched `hash`. `None` if only
    /// [`compare_password_file`](Self::compare_password_file) can tell.
    pub fn has_password(&self, user: &User, hash: &PasswordHash) -> Option<bool> {
        match &self.password_file {
            _ if user.passwords().contains(hash) => Some(true),
            PasswordFile::Read { hash: local, .. } if local == hash => {
                let stored = self.stored_file_password.get()?;
                Some(stored.is_some_and(|stored| user.passwords().contains(&stored)))
            }
            _ => Some(false),
        }
    }
}
