//! Authentication: the users in force at this server, and what it takes to check a password.
//!
//! The users are [replicated state](crate::kv::users). The applier publishes them here, and each
//! connection follows them (`client/connection/rights.rs`). An AUTH takes this path:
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
//! | a restarted server has outdated users | *recovered users* stand in (`directory.rs`) |
//! | those hold a grant that never commits | they are *provisional* (`connection/confirm.rs`) |
//! | a lagging server accepts a removed password | the login is *unconfirmed* (the same file) |
//! | the first password is not stored yet | the *password file* is in force (`directory.rs`) |
//!
//! | file | contents |
//! |---|---|
//! | `passwords/` | hashing and checking passwords, the first password, and a reset |
//! | `authenticator.rs` | the thread that decides each AUTH |
//! | `directory.rs`, `users.rs` | the users in force; publishing and changing them |
//! | `peer_secret.rs` | what the servers prove to each other |
//! | `unauthenticated.rs` | the connections that have yet to authenticate |
//! | `commands.rs`, `denials.rs` | ACL, and its log |
//!
//! The syntax of ACL is in `protocol/acl` and `protocol/commands/acl*.rs`, the password file in
//! `config/password.rs`, and the password options of the tools in `cli/connection.rs`.

pub mod authenticator;
pub(crate) mod commands;
mod denials;
mod directory;
pub mod passwords;
pub mod peer_secret;
pub mod unauthenticated;
pub mod users;

use std::net::SocketAddr;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use crossbeam_channel::{Sender, bounded};

use self::denials::Denials;
pub use self::directory::{Accounts, Directory};
pub use self::passwords::cache::{Fingerprint, Lookup, PasswordCache};
use self::passwords::file::PasswordFile;
pub use self::passwords::hash_queue::{HashQueue, Requester};
pub use self::passwords::throttle::LoginThrottle;
use self::passwords::{Digest, default_password};
pub use self::unauthenticated::{Registration, Unauthenticated};
use crate::config::limits::ATTEMPT_QUEUE_MAX;
use crate::config::{ConfigError, Password};
use crate::kv::bytes::Bytes;
use crate::kv::reply::Reply;
use crate::kv::users::{PasswordHash, User};
use crate::node::client::Client;
use crate::node::client::callers::Callers;
use crate::node::client::connection::LoginRequest;
use crate::node::client::connection::login::LoginVerdict;
use crate::node::context::{Node, Setup};
use crate::node::error::ServeError;
use crate::node::lifecycle::inputs::unusable_password;
use crate::node::notifier::{Notifier, notifier};
use crate::node::spawner::{LazyThread, Spawner};
use crate::server::RecoveredUsers;
use crate::server::gateway::ClientId;

/// `password` is what was read from `[auth] password_file`.
pub fn start(
    setup: &Setup,
    password: Option<Result<Password, ConfigError>>,
) -> Result<Arc<Auth>, ServeError> {
    let recovered = setup.server.read(|server| server.recovered_users(setup.machine));
    let file = PasswordFile::new(password, &recovered.users).map_err(unusable_password)?;
    let timeout = Duration::from_millis(setup.config.auth.timeout_ms);
    let auth = Auth::new(recovered, file, timeout, setup.threads);
    auth.prepare_for_logins();
    let has_file = matches!(file, PasswordFile::Read { .. });
    auth.default_password
        .start_if(|| has_file || passwords::reset::is_requested(&setup.config.data));
    Ok(Arc::new(auth))
}

/// Passes an AUTH to the authenticator.
pub fn authenticate(node: &Node, client: &Client, credentials: LoginRequest, now: Instant) {
    let attempt = Attempt {
        client: client.id,
        address: client.address,
        user: credentials.user,
        password: Digest::of(credentials.password.as_bytes()),
        is_retry: client.with_connection(|connection| connection.has_failed_attempt()),
        received: now,
    };
    if !node.auth.submit(attempt) {
        let verdict = LoginVerdict::Refused(Reply::busy("too many clients are authenticating"));
        client.with_connection(|connection| connection.complete_authentication(verdict, now));
    }
}

/// What the threads share for authentication. Each part has a lock of its own, and no other lock is
/// taken while one of these is held.
pub struct Auth {
    pub directory: Directory,
    /// The password from this server's configuration.
    pub password_file: PasswordFile,
    /// Set by [`compare_password_file`](Self::compare_password_file): the stored hash of that
    /// password, if there is one.
    stored_file_password: OnceLock<Option<PasswordHash>>,
    pub cache: PasswordCache,
    /// The slow hashes that wait for a thread.
    hash_queue: HashQueue,
    /// The connections that have yet to authenticate.
    pub unauthenticated: Arc<Unauthenticated>,
    pub denials: Denials,
    /// The users of the recovered log are still in force, in place of the state machine's.
    has_recovered_users: AtomicBool,
    /// The attempts of HTTP requests, which have no connection.
    own_logins: Callers<LoginVerdict>,
    attempts: Sender<Attempt>,
    authenticator: LazyThread,
    hashers: Vec<LazyThread>,
    default_password: LazyThread,
    /// Makes `default_password` look for a [reset](passwords::reset) file.
    reset_check: Notifier,
}

/// One AUTH, or HELLO with AUTH.
pub struct Attempt {
    /// Only the id, so that a waiting attempt does not keep a closed socket open.
    pub client: ClientId,
    pub address: SocketAddr,
    /// The user's name, which may be anything.
    pub user: Bytes,
    pub password: Digest,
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
        threads: &Spawner<Node>,
    ) -> Auth {
        let (attempts, arrivals) = bounded(ATTEMPT_QUEUE_MAX);
        let (reset_check, sighups) = notifier();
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
            has_recovered_users: AtomicBool::new(true),
            own_logins: Callers::new(),
            attempts,
            authenticator: threads
                .lazy("authenticator", move |node| authenticator::run(node, &arrivals)),
            hashers: passwords::hasher::prepare(threads),
            default_password: threads
                .lazy("default-password", move |node| default_password::run(node, &sighups)),
            reset_check,
        }
    }

    pub fn has_recovered_users(&self) -> bool {
        self.has_recovered_users.load(Relaxed)
    }

    /// An operator must be able to log in even if the system refuses further threads by then.
    fn prepare_for_logins(&self) {
        if self.directory.requires_authentication() {
            self.authenticator.start();
            self.hashers();
        }
    }

    /// The authenticator closes the connections that do not authenticate in time.
    pub fn tick(&self) {
        self.authenticator.start_if(|| self.unauthenticated.count() > 0);
    }

    /// Returns `false` if the authenticator cannot take the attempt.
    fn submit(&self, attempt: Attempt) -> bool {
        self.authenticator.start() && self.attempts.try_send(attempt).is_ok()
    }

    /// The queue of slow hashes, unless no thread can be started to work on it.
    fn hashers(&self) -> Option<&HashQueue> {
        (self.hashers.iter().filter(|it| it.start()).count() > 0).then_some(&self.hash_queue)
    }

    /// Checks the password of a caller that has no client connection. It takes the same way as an
    /// AUTH, with its cache and its throttle. `None` if there is no verdict in time.
    pub fn check_login(
        &self,
        address: SocketAddr,
        user: &[u8],
        password: &[u8],
        timeout: Duration,
    ) -> Option<LoginVerdict> {
        let caller = self.own_logins.register();
        let user = user.into();
        let password = Digest::of(password);
        let received = Instant::now();
        let attempt =
            Attempt { client: caller.id, address, user, password, is_retry: false, received };
        self.submit(attempt).then(|| caller.wait(timeout))?
    }

    /// Whether the replicated `default` has the password from this server's file. Another server
    /// may have stored it, under another salt. Computes a slow hash, so it is for a hashing thread.
    pub fn compare_password_file(&self) -> bool {
        let default = Arc::clone(self.directory.current().users.default_user());
        let mut hash = None;
        if let PasswordFile::Read { password, .. } = &self.password_file
            && self.cache.verify(password, default.passwords())
            && let Lookup::Right(stored) = self.cache.look_up(password, default.passwords())
        {
            hash = Some(stored);
        }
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
