//! Limits on users, passwords, authentication and TLS.

// Users and their rules. These limits affect the result of an entry.

/// Maximum number of users, including `default`.
pub const USERS_MAX: usize = 10_000;

/// Maximum total size of all users in a snapshot. Every server keeps them in memory.
pub const USERS_BYTES_MAX: usize = 16 * 1024 * 1024;

/// Maximum size of one user in a snapshot. It bounds the cost of checking a key against the user's
/// patterns.
pub const USER_BYTES_MAX: usize = 128 * 1024;

/// Maximum length of a user's name.
pub const USER_NAME_BYTES_MAX: usize = 256;

/// Maximum number of passwords of one user. A rotation needs two.
pub const USER_PASSWORDS_MAX: usize = 64;

/// Maximum number of key patterns of one user, and also of channel patterns and of command rules.
pub const USER_RULES_MAX: usize = 1024;

/// Maximum length of a pattern, or of the name in a command rule.
pub const USER_RULE_BYTES_MAX: usize = 4096;

/// Maximum number of rules in one ACL SETUSER: enough to define any user at once.
pub const USER_CHANGE_RULES_MAX: usize = 4096;

/// Maximum number of iterations in a stored password hash, which bounds the time to verify it.
pub const STORED_HASH_ITERATIONS_MAX: u32 = 10_000_000;

/// For how long after the first password a write without a revision is still executed. It covers
/// the writes in flight of clients that have authenticated with a server's password file.
pub const FIRST_PASSWORD_GRACE_MS: u64 = 10_000;

/// Number of resets of `default` that are recognized when a server submits them again.
pub const RESETS_REMEMBERED: usize = 16;

// The ACL commands, and requests before authentication.

/// Largest request of a connection that has not authenticated: a line, or the arguments of an
/// array. `HELLO 3 AUTH name password SETNAME name` fits with each argument at its own limit.
pub const UNAUTHENTICATED_REQUEST_BYTES_MAX: usize = 4096;

/// Maximum number of arguments in such a request, including the command name, as in Redis.
pub const UNAUTHENTICATED_ARGUMENTS_MAX: usize = 10;

/// Longest password that ACL SETUSER accepts. A much longer one could not be sent in AUTH.
pub const ACL_PASSWORD_BYTES_MAX: usize = 2048;

/// Most bits of a password from ACL GENPASS, as in Redis.
pub const GENERATED_PASSWORD_BITS_MAX: usize = 4096;

/// How many entries ACL LOG keeps, as in Redis. The oldest is dropped first.
pub const ACL_LOG_ENTRIES_MAX: usize = 128;

/// ACL LOG keeps this much of a key or of a user's name.
pub const ACL_LOG_TEXT_BYTES_MAX: usize = 1024;

/// Equal denials at most this far apart share an entry of ACL LOG.
pub const ACL_LOG_GROUPING_MS: u64 = 60_000;

// Passwords, and attempts to authenticate.

/// Iterations of PBKDF2-HMAC-SHA256 for a new password. Each stored hash has its own count.
pub const PASSWORD_HASH_ITERATIONS: u32 = 600_000;

/// Maximum number of attempts on their way to the authenticator. A connection has one at a time.
pub(crate) const ATTEMPT_QUEUE_MAX: usize = super::CONNECTIONS_MAX;

/// Maximum number of slow hashes that wait for a thread. Further attempts get TRYAGAIN, unless
/// their password has been verified before or is already waiting.
pub(crate) const HASH_QUEUE_MAX: usize = 1024;

/// How many of [`HASH_QUEUE_MAX`] one address can take for one user.
pub(crate) const HASH_QUEUE_PER_REQUESTER_MAX: usize = 64;

/// How long AUTH waits for its linearizable read, before it uses this server's own users.
pub(crate) const AUTHENTICATION_READ_MS_MAX: u64 = 300;

/// The delay of a wrong password doubles with each failure, within this range. A right password
/// has the least delay.
pub(crate) const THROTTLE_DELAY_MS: std::ops::RangeInclusive<u64> = 250..=1000;

/// A connection is closed after this many failed attempts in a row.
pub(crate) const CONNECTION_FAILURES_MAX: u32 = 5;

/// Reading from an unauthenticated connection stops once its unread replies reach this size.
pub(crate) const UNAUTHENTICATED_REPLY_BYTES_MAX: usize = 1024;

/// Such a connection is closed after this many requests. That bounds the replies in its socket.
pub(crate) const UNAUTHENTICATED_REQUESTS_MAX: u32 = 1024;

// Certificates and TLS handshakes.

/// The largest file of certificates or keys. A bundle of all public CAs has about 200 KiB.
pub const PEM_FILE_BYTES_MAX: u64 = 4 * 1024 * 1024;

/// Default time for a whole TLS handshake, which takes two round trips at most.
pub const TLS_HANDSHAKE_MS: u64 = 5000;

/// Maximum number of TLS handshakes pending on the client port. Further connections wait in the
/// listen backlog. A low `ulimit -n` lowers it.
pub(crate) const CLIENT_HANDSHAKES_MAX: usize = 4096;

/// At [`CLIENT_HANDSHAKES_MAX`], a handshake older than this is evicted for a new connection. It
/// covers two round trips between continents. Under a lower limit it shrinks in proportion.
pub(crate) const CLIENT_HANDSHAKE_GRACE_MS: u64 = 750;

/// A server warns about its certificate from this many days before it expires.
pub const CERTIFICATE_WARNING_DAYS: u64 = 30;
