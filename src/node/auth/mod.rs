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

mod cache;
mod denials;
mod directory;
mod hash_queue;
pub mod password;
pub mod password_file;
pub mod reset;
mod throttle;
mod unauthenticated;

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use crossbeam_channel::Sender;

pub use self::cache::{Fingerprint, Lookup, PasswordCache};
use self::denials::Denials;
pub use self::directory::{Accounts, Directory};
pub use self::hash_queue::{HashQueue, Requester};
use self::password_file::FirstPassword;
pub use self::throttle::{Source, Throttle};
pub use self::unauthenticated::{Registration, Unauthenticated};
use super::shared::notifier::Notifier;
use crate::gateway::ClientId;
use crate::kv::command::Bytes;
use crate::kv::users::{PasswordHash, User, Users};
use crate::server::RecoveredUsers;

/// What the threads share for authentication. Each part has a lock of its own, and no other lock is
/// taken while one of these is held.
pub struct Auth {
    /// The users in force.
    pub directory: Directory,
    /// The password from this server's configuration.
    pub first_password: FirstPassword,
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
    pub password: password::Digest,
    /// An earlier attempt on this connection has failed.
    pub is_retry: bool,
    /// When it left the connection.
    pub received: Instant,
}

impl Auth {
    /// `timeout` is the time that a connection has to authenticate.
    pub fn new(
        recovered: RecoveredUsers,
        first_password: FirstPassword,
        timeout: Duration,
        attempts: Sender<Attempt>,
        reset_check: Notifier,
    ) -> Auth {
        let directory = Directory::new(recovered, first_password.hash_in_force());
        let cache = PasswordCache::new();
        if let FirstPassword::Read { password, hash } = &first_password {
            cache.remember(password, hash, directory.current().users.default_user().passwords());
        }
        Auth {
            directory,
            first_password,
            cache,
            hash_queue: HashQueue::default(),
            unauthenticated: Arc::new(Unauthenticated::new(timeout)),
            denials: Denials::default(),
            attempts,
            reset_check,
        }
    }

    /// Finds out whether the replicated `default` has the password from this server's file. Another
    /// server may have stored it, under another salt. Blocks for a slow hash.
    pub fn compare_first_password(self: &Arc<Self>, users: &Users) -> Option<bool> {
        let FirstPassword::Read { password, .. } = self.first_password else { return None };
        let (auth, default) = (Arc::clone(self), Arc::clone(users.default_user()));
        match self.cache.look_up(&password, default.passwords()) {
            Lookup::Right(_) => Some(true),
            Lookup::Wrong => Some(false),
            Lookup::Unknown => {
                self.hash_queue.run(move || auth.cache.verify(&password, default.passwords()))
            }
        }
    }

    /// Whether `user` still has the password that has matched `hash`.
    pub fn has_password(&self, user: &User, hash: &PasswordHash) -> bool {
        match &self.first_password {
            _ if user.passwords().contains(hash) => true,
            FirstPassword::Read { password, hash: first } if first == hash => {
                matches!(self.cache.look_up(password, user.passwords()), Lookup::Right(_))
            }
            _ => false,
        }
    }
}
