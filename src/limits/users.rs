//! Limits on users and their rules. They affect the result of an entry.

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
