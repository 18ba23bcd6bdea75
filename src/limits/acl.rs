//! Limits on what the ACL commands take and keep, and on requests before authentication.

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
