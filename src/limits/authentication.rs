//! Limits on passwords, on attempts to authenticate, and on connections that have not.

use std::ops::RangeInclusive;

/// Iterations of PBKDF2-HMAC-SHA256 for a new password. Each stored hash has its own count.
pub const PASSWORD_HASH_ITERATIONS: u32 = 600_000;

/// Maximum number of attempts on their way to the authenticator. A connection has one at a time.
pub(crate) const ATTEMPT_QUEUE_MAX: usize = super::CONNECTIONS_MAX;

/// One thread computes slow hashes for each four processors, within this range.
pub(crate) const HASH_THREADS: RangeInclusive<usize> = 1..=4;

/// Maximum number of slow hashes that wait for a thread. Further attempts get TRYAGAIN, unless
/// their password has been verified before or is already waiting.
pub(crate) const HASH_QUEUE_MAX: usize = 1024;

/// How many of [`HASH_QUEUE_MAX`] one address can take for one user.
pub(crate) const HASH_QUEUE_PER_REQUESTER_MAX: usize = 64;

/// How long AUTH waits for its linearizable read, before it uses this server's own users.
pub(crate) const AUTHENTICATION_READ_MS_MAX: u64 = 300;

/// How long the reply to a change of the users waits for the other servers to apply it.
pub(crate) const USER_CHANGE_SPREAD_MS_MAX: u64 = 1000;

/// The replies to an address are delayed while it has this many recent failures.
pub(crate) const FAILURES_BEFORE_THROTTLING: u32 = 5;

/// One of an address's failures is forgotten after each such interval.
pub(crate) const FAILURE_FORGOTTEN_MS: u64 = 5000;

/// The delay of a wrong password doubles with each failure, within this range. A right password
/// has the least delay.
pub(crate) const THROTTLE_DELAY_MS: RangeInclusive<u64> = 250..=1000;

/// Maximum number of addresses whose failures are counted. Beyond it all others are throttled.
pub(crate) const THROTTLED_ADDRESSES_MAX: usize = 16_384;

/// A connection is closed after this many failed attempts in a row.
pub(crate) const CONNECTION_FAILURES_MAX: u32 = 5;

/// The most that is read at once from a connection that has not authenticated.
pub(crate) const UNAUTHENTICATED_READ_BYTES_MAX: usize = 2 * 1024;

/// The server stops reading from such a connection once its unread replies reach this size.
pub(crate) const UNAUTHENTICATED_REPLY_BYTES_MAX: usize = 1024;

/// Such a connection is closed after this many requests. That bounds the replies in its socket.
pub(crate) const UNAUTHENTICATED_REQUESTS_MAX: u32 = 1024;
